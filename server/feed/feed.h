/* feed.h: delivers the changes of keys to followers: first from history, then live.
 *
 * A follower wants the events of one range, from some revision on. It gets each event once and in
 * order, and the events of one revision together. Live followers share one pass over the changes
 * that were just applied, and each event is encoded once. A client that takes no more events is
 * given none until it resumes. Meanwhile the feed remembers a revision for it, not events, and
 * reads history again from there.
 *
 * Owner:    the caller owns followers and clients; each must stay at its address until feed_remove,
 *           or until on_lost has run.
 * Thread:   the loop's. Data that is not in memory is read by jobs.
 * Bounds:   followers_max; the number of jobs and the size of what each reads are constants of
 *           feed.c. A turn works for half a millisecond on live events and as long on history,
 *           however many ranges match, and then asks for another one (I10). */
#ifndef SERVER_FEED_FEED_H
#define SERVER_FEED_FEED_H

#include "server/feed/batch.h"
#include "server/node/node.h"

enum { FEED_KEYS_BYTES_MAX = 512 << 20 }; /* of all watched ranges: a key may have a megabyte */

struct feed;
struct feed_group;

/* Takes the events for its followers: a stream of watches. Zero it, then call feed_client_init. */
struct feed_client {
    uint32_t behind_count; /* followers that lack events up to feed_revision */
    struct list parked;    /* followers that wait for feed_resume */
};

struct feed_follower {
    struct feed_client *client;
    struct feed_group *group;
    struct list link;
    int64_t next_revision; /* earlier events were delivered, or are not for this follower */
    bool is_live;
};

/* Events for one follower: whole revisions, ascending. */
struct feed_events {
    struct feed_event *const *events;
    size_t count;
    int64_t revision; /* there are no other events up to this revision */
};

struct feed_options {
    struct io *io;
    struct node *node;
    uint32_t followers_max;
    size_t memory_max; /* of the events of one revision */
    /* Takes whole revisions from the front, and returns the first revision that it did not take. It
     * must neither add nor remove followers. */
    int64_t (*on_events)(struct feed_follower *follower, const struct feed_events *events);
    /* The follower has been removed, because the events that it needs next were compacted.
     * compact_revision 0: because one revision is larger than memory_max. */
    void (*on_lost)(struct feed_follower *follower, int64_t compact_revision);
};

struct feed_counters {
    uint64_t followers;
    uint64_t behind;        /* followers that are behind */
    uint64_t lost;          /* followers whose next events were compacted */
    uint64_t events;        /* offered, counted once for each follower that wants one */
    uint64_t history_reads; /* each serves some of the followers that are behind */
};

/* NULL: no memory. */
struct feed *feed_open(const struct feed_options *options);
void feed_close(struct feed *feed); /* no follower and no view may be left; feed may be NULL */

void feed_client_init(struct feed_client *client);

/* Adds a follower from start_revision on; 0: only changes after now. range is copied and must not
 * be empty. kind: bits of enum feed_kind. False: followers_max is reached, the ranges take too much
 * memory, or there is none. */
bool feed_add(struct feed *feed, struct feed_follower *follower, struct feed_client *client,
              const struct key_range *range, uint32_t kind, int64_t start_revision)
    __attribute__((warn_unused_result));
void feed_remove(struct feed *feed, struct feed_follower *follower);

/* Valid as long as the follower. */
const struct key_range *feed_range_of(const struct feed_follower *follower);

/* Call when the client takes events again. */
void feed_resume(struct feed *feed, struct feed_client *client);

/* Call from on_events to keep its events valid: the feed does nothing more until feed_unpause. */
void feed_pause(struct feed *feed);
void feed_unpause(struct feed *feed);

/* Asks for another turn, right after this one. */
void feed_want_turn(struct feed *feed);

/* Call at the end of each turn, after node_turn_end. */
void feed_turn_end(struct feed *feed);

/* Followers that are not behind have got everything up to this revision. */
int64_t feed_revision(const struct feed *feed);

struct feed_counters feed_counters(const struct feed *feed);

#endif

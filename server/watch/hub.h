/* hub.h: delivers the changes of keys to followers: first from history, then live.
 *
 * A follower wants the events of one range, from some revision on. It gets each event once and in
 * order, and the events of one revision together. Live followers share one pass over the changes
 * that were just applied, and each event is encoded once. A client that takes no more events is
 * given none until it resumes. Meanwhile the feed remembers a revision for it, not events, and
 * reads history again from there.
 *
 * Owner:    the caller owns followers and clients; each must stay at its address until hub_remove,
 *           or until on_lost has run.
 * Thread:   the loop's. Data that is not in memory is read by jobs.
 * Bounds:   watchers_max; the number of jobs and the size of what each reads are constants of
 *           hub.c. A turn works for half a millisecond on live events and as long on history,
 *           however many ranges match, and then asks for another one (I10). */
#ifndef SERVER_WATCH_HUB_H
#define SERVER_WATCH_HUB_H

#include "server/node/node.h"
#include "server/watch/batch.h"

enum { HUB_KEYS_BYTES_MAX = 512 << 20 }; /* of all watched ranges: a key may have a megabyte */

struct hub;
struct hub_group;

/* Takes the events for its followers: a stream of watches. Zero it, then call hub_client_init. */
struct hub_client {
    uint32_t behind_count; /* followers that lack events up to hub_revision */
    struct list parked;    /* followers that wait for hub_resume */
};

struct watcher {
    struct hub_client *client;
    struct hub_group *group;
    struct list link;
    int64_t next_revision; /* earlier events were delivered, or are not for this follower */
    bool is_live;
};

/* Events for one follower: whole revisions, ascending. */
struct hub_events {
    struct hub_event *const *events;
    size_t count;
    int64_t revision; /* there are no other events up to this revision */
};

struct hub_options {
    struct io *io;
    struct node *node; /* for errors of the store */
    const struct keyspace *keyspace;
    uint32_t watchers_max;
    size_t memory_max; /* of the events of one revision */
    /* Takes whole revisions from the front, and returns the first revision that it did not take. It
     * must neither add nor remove followers. */
    int64_t (*on_events)(struct watcher *watcher, const struct hub_events *events);
    /* The follower has been removed, because the events that it needs next were compacted.
     * compact_revision 0: because one revision is larger than memory_max. */
    void (*on_lost)(struct watcher *watcher, int64_t compact_revision);
};

struct hub_counters {
    uint64_t watchers;
    uint64_t behind;        /* followers that are behind */
    uint64_t lost;          /* followers whose next events were compacted */
    uint64_t events;        /* offered, counted once for each follower that wants one */
    uint64_t history_reads; /* each serves some of the followers that are behind */
};

/* NULL: no memory. */
struct hub *hub_open(const struct hub_options *options);
void hub_close(struct hub *hub); /* no follower and no view may be left; feed may be NULL */

void hub_client_init(struct hub_client *client);

/* Adds a follower from start_revision on; 0: only changes after now. range is copied and must not
 * be empty. kind: bits of enum hub_kind. False: watchers_max is reached, the ranges take too much
 * memory, or there is none. */
bool hub_add(struct hub *hub, struct watcher *watcher, struct hub_client *client,
             const struct key_range *range, uint32_t kind, int64_t start_revision) MUST_USE;
void hub_remove(struct hub *hub, struct watcher *watcher);

/* Valid as long as the follower. */
const struct key_range *hub_range_of(const struct watcher *watcher);

/* Call when the client takes events again. */
void hub_resume(struct hub *hub, struct hub_client *client);

/* Call from on_events to keep its events valid: the feed does nothing more until hub_unpause. */
void hub_pause(struct hub *hub);
void hub_unpause(struct hub *hub);

/* Asks for another turn, right after this one. */
void hub_want_turn(struct hub *hub);

/* Call at the end of each turn, after node_turn_end. */
void hub_turn_end(struct hub *hub);

/* Followers that are not behind have got everything up to this revision. */
int64_t hub_revision(const struct hub *hub);

struct hub_counters hub_counters(const struct hub *hub);

#endif

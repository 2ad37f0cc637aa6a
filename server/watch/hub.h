/* hub.h: delivers key changes to watchers, first from history and then live.
 *
 * A watcher subscribes to the events of one range, starting at some revision. It receives each
 * event once and in order, with the events of one revision together. Live watchers share one pass
 * over the newly applied changes, and each event is encoded once. A client that cannot accept more
 * events gets none until it resumes. The hub does not buffer events for it, but remembers a
 * revision and later reads history from there.
 *
 * Owner:    the caller owns watchers and clients; each must stay at its address until hub_remove,
 *           or until on_dropped has run.
 * Thread:   the event loop. Jobs read data that is not in memory.
 * Bounds:   watchers_max; the number and size of jobs are constants in internal.h and history.c.
 *           Each turn spends half a millisecond on live events and as much on history, however many
 *           ranges match, and then requests another turn (I10). */
#ifndef SERVER_WATCH_HUB_H
#define SERVER_WATCH_HUB_H

#include "server/node/node.h"
#include "server/watch/batch.h"

struct hub;
struct hub_group;

/* A watch stream, which receives the events of its watchers. Zero it, then call hub_client_init. */
struct hub_client {
    uint32_t behind_count; /* watchers that lack events up to hub_revision */
    struct list parked;    /* watchers waiting for hub_resume */
};

struct watcher {
    struct hub_client *client;
    struct hub_group *group;
    struct list link;
    int64_t next_revision; /* earlier events were delivered or not requested */
    bool is_live;
    bool was_live;   /* at any time, so a compaction gives it time to catch up */
    bool reads_next; /* on_events sets this to have on_large called for the revision it returns */
};

/* Events for one watcher: whole revisions, in ascending order. */
struct hub_events {
    struct hub_event *const *events;
    size_t count;
    int64_t revision; /* there are no other events up to this revision */
};

enum { HUB_ALLOWANCE_PARTS = 8 };

struct hub_options {
    struct io *io;
    struct node *node; /* for reporting store errors */
    const struct keyspace *keyspace;
    uint32_t watchers_max;
    uint64_t keys_bytes_max; /* of all watched ranges together; a single key can be 1 MB */
    /* Each of the four reads of history, and the batch of new events, may use
     * 1/HUB_ALLOWANCE_PARTS of this. */
    size_t memory_max;
    /* Consumes whole revisions from the front, and returns the first revision that it did not
     * consume. Must not add or remove watchers. */
    int64_t (*on_events)(struct watcher *watcher, const struct hub_events *events);
    /* The watcher's next revision exceeds the allowance, or reads_next was set. Returns true if the
     * client will read it directly, and the hub then ignores the watcher until hub_continue.
     * Otherwise the watcher waits for hub_resume. */
    bool (*on_large)(struct watcher *watcher);
    /* Called after the watcher was removed because the events that it needs next were compacted or,
     * if compact_revision is 0, are damaged. */
    void (*on_dropped)(struct watcher *watcher, int64_t compact_revision);
};

struct hub_counters {
    uint64_t watchers;
    uint64_t behind;        /* lagging watchers */
    uint64_t lost;          /* watchers whose next events were compacted */
    uint64_t events;        /* offered, counted once per watcher */
    uint64_t history_reads; /* each serves several lagging watchers */
};

/* Returns NULL if out of memory. */
struct hub *hub_open(const struct hub_options *options);
void hub_close(struct hub *hub); /* no watchers or views may remain; accepts NULL */

void hub_client_init(struct hub_client *client);

/* Adds a watcher that starts at start_revision, or at the next change if that is 0. `range` is
 * copied and must not be empty. `kind` is a mask of enum hub_kind. Returns false if watchers_max or
 * keys_bytes_max is reached, or if out of memory. */
bool hub_add(struct hub *hub, struct watcher *watcher, struct hub_client *client,
             const struct key_range *range, uint32_t kind, int64_t start_revision) MUST_USE;
void hub_remove(struct hub *hub, struct watcher *watcher);

/* The result lives as long as the watcher. */
const struct key_range *hub_range_of(const struct watcher *watcher);

uint32_t hub_kind_of(const struct watcher *watcher);

/* Call when the revision from on_large has been delivered. */
void hub_continue(struct hub *hub, struct watcher *watcher);

/* Removes a watcher that cannot get its next events, and calls on_dropped. */
void hub_drop(struct hub *hub, struct watcher *watcher, int64_t compact_revision);

/* Call when the client can accept events again. */
void hub_resume(struct hub *hub, struct hub_client *client);

/* Call from on_events to keep its events valid. The hub then does nothing until hub_unpause. */
void hub_pause(struct hub *hub);
void hub_unpause(struct hub *hub);

/* Requests another turn right after this one. */
void hub_want_turn(struct hub *hub);

/* Call at the end of each turn, after node_turn_end. */
void hub_turn_end(struct hub *hub);

/* Returns the revision up to which live watchers have received all events. */
int64_t hub_revision(const struct hub *hub);

/* Returns the compact revision as it applies to watchers that have been live. It may lag the
 * keyspace's while they catch up, and a view that is opened now has the history since then. */
int64_t hub_history_start(const struct hub *hub);

struct hub_counters hub_counters(const struct hub *hub);

#endif

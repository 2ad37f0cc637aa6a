/* internal.h: shared by hub.c (watchers and live events), history.c (lagging watchers) and
 * retention.c (compactions). */
#ifndef SERVER_WATCH_INTERNAL_H
#define SERVER_WATCH_INTERNAL_H

#include "server/node/replica/read_pin.h"
#include "server/watch/hub.h"

enum {
    HUB_SLICE_US = 500, /* per turn, for live events and again for history (I10) */
    HUB_PASSES_MAX = 4, /* being read or delivered */
    HUB_PASS_WATCHERS_MAX = 256,
    HUB_MATCHES_MAX = 1 << 21, /* per batch; at most 64 MiB */
};

/* A time slice that reads the clock only every few steps. */
struct hub_slice {
    struct io *io;
    uint64_t end_us;
    uint64_t steps; /* since the clock was read */
};

struct hub_slice hub_slice_begin(const struct hub *hub);

/* Counts steps that were just taken (see watch_batch_fill). Returns true if the slice ran out. */
bool hub_slice_charge(struct hub_slice *slice, uint64_t steps);

/* Returns the cost in steps of hashing, comparing or freeing the group's keys. */
uint64_t hub_group_steps(const struct hub_group *group);

/* Returns the maximum cost in steps of delivering this batch to one watcher in the group. */
uint64_t hub_delivery_steps(const struct watch_batch *batch, const struct hub_group *group);

struct hub_pass_range;

/* All watchers with the same range and kind. */
struct hub_group {
    struct hub_range range; /* must be first; in hub->index */
    struct list link;       /* in hub->live_groups while it has live watchers */
    struct list live;
    struct list served;            /* live watchers that already have the current batch */
    uint32_t refs;                 /* from watchers, and from batches with events for them */
    struct hub_pass_range *chosen; /* set while a pass is being assembled */
    size_t keys_bytes;
    uint8_t keys[];
};

enum hub_live_phase {
    HUB_LIVE_IDLE,
    HUB_LIVE_MATCHING,
    HUB_LIVE_DELIVERING,
    HUB_LIVE_FALLING_BACK, /* events are dropped, and live watchers move to history */
};

/* Newly applied changes that are being delivered to live watchers, possibly over several turns. */
struct hub_live {
    enum hub_live_phase phase;
    struct kv_view *view;
    struct watch_batch batch;
    struct hub_group *group; /* being served now; NULL: take the next group */
};

struct hub_retention {
    struct read_pin pin;     /* held while there are watchers, unless it was just revoked */
    int64_t next_revision;   /* the compaction that it is delaying; 0: none */
    uint64_t compacted_ms;   /* when that took effect */
    uint64_t fell_behind_ms; /* when a live watcher last did; 0: never */
};

struct hub {
    struct hub_options options;
    struct hub_counters counters;
    struct range_index index;
    struct hub_live live;
    struct hub_retention retention;
    int64_t revision;
    size_t keys_bytes; /* of all groups */
    struct list live_groups;
    uint32_t live_count;
    /* FIFO queues of watchers that need history, which is mostly in memory for `near` but not for
     * `far`. */
    struct list near;
    struct list far;
    struct list oversize; /* watchers whose next revision did not fit in an ordinary pass */
    struct list resumed;  /* previously parked watchers, not yet enqueued */
    struct list ready;    /* passes whose events await delivery */
    uint32_t pass_count;
    bool has_oversize_pass;
    uint32_t oversize_watchers_max; /* per oversize pass; shrinks while revisions do not fit */
    bool is_paused;
};

/* Returns the revision up to which live watchers have received, or are about to receive, all
 * events. */
int64_t hub_live_upto(const struct hub *hub);

void hub_group_unref(struct hub *hub, struct hub_group *group);

/* Delivers the events found for the watcher's range, up to `revision`. The caller then moves the
 * watcher to the right list. Returns false if its client is full, so that it must be parked. */
bool hub_deliver(struct hub *hub, struct watcher *watcher, const struct hub_range *range,
                 int64_t revision);

/* Takes an unlinked watcher whose events were not all consumed, and leaves it to its client. */
void hub_park(struct hub *hub, struct watcher *watcher);

/* Puts an unlinked watcher on the live list if it is caught up, or else in a history queue. */
void hub_enqueue(struct hub *hub, struct watcher *watcher);

/* retention.c: takes the pin, or moves it on if no watcher needs it. There must be watchers. */
void hub_retention_advance(struct hub *hub);

/* history.c: reads history for some of the lagging watchers. */
void hub_history_advance(struct hub *hub);

/* Frees the passes that are ready. No watchers may remain. */
void hub_history_close(struct hub *hub);

#endif

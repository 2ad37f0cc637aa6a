/* internal.h: shared by hub.c (followers, live events) and history.c (those that are behind). */
#ifndef SERVER_WATCH_INTERNAL_H
#define SERVER_WATCH_INTERNAL_H

#include "server/watch/hub.h"

enum {
    HUB_SLICE_US = 500, /* in one turn, for live events and again for history (I10) */
    HUB_PASSES_MAX = 4, /* being read or handed out */
    HUB_PASS_WATCHERS_MAX = 256,
    HUB_MATCHES_MAX = 1 << 21, /* of one batch: at most 64 MiB */
};

/* A time slice, which reads the clock only after every few steps. */
struct hub_slice {
    struct io *io;
    uint64_t end_us;
    uint64_t steps; /* since the clock was read */
};

struct hub_slice hub_slice_begin(const struct hub *hub);

/* Counts steps that were just done (see watch_batch_fill). True: the slice is over. */
bool hub_slice_spend(struct hub_slice *slice, uint64_t steps);

/* The steps of hashing, checking or freeing the group's keys. */
uint64_t hub_group_steps(const struct hub_group *group);

/* The most steps that delivering events of this batch to one follower of the group can take. */
uint64_t hub_delivery_steps(const struct watch_batch *batch, const struct hub_group *group);

struct hub_pass_range;

/* All followers that want the same events of the same keys. */
struct hub_group {
    struct hub_range range; /* must be first; in feed->index */
    struct list link;       /* in feed->live_groups while it has live followers */
    struct list live;
    struct list served;            /* live followers that already got the events being handed out */
    uint32_t refs;                 /* by followers, and by objects that hold events for them */
    struct hub_pass_range *chosen; /* set while a pass is put together */
    size_t keys_bytes;
    uint8_t keys[];
};

enum hub_live_phase {
    HUB_LIVE_IDLE,
    HUB_LIVE_FINDING,
    HUB_LIVE_HANDING_OUT,
    HUB_LIVE_GIVING_UP, /* the events are dropped, and all live followers go to history */
};

/* The changes that were applied since the last time, on their way to live followers. This may take
 * several turns. */
struct hub_live {
    enum hub_live_phase phase;
    struct kv_view *view;
    struct watch_batch batch;
    struct hub_group *group; /* whose followers get events now; NULL: take the next group */
};

struct hub {
    struct hub_options options;
    struct hub_counters counters;
    struct range_index index;
    struct hub_live live;
    int64_t revision;
    size_t keys_bytes; /* of all groups */
    struct list live_groups;
    uint32_t live_count;
    /* Followers that need history: in `near` most of it is in memory, in `far` it is not. The first
     * in each has waited longest. */
    struct list near;
    struct list far;
    struct list resumed; /* followers that were parked, and are not placed yet */
    struct list ready;   /* passes whose events are to be handed out */
    uint32_t pass_count;
    uint32_t pass_watchers_max; /* shrinks while revisions do not fit into a pass */
    bool is_paused;
};

/* Live followers have got everything up to this revision, or will get it without further action. */
int64_t hub_live_to(const struct hub *hub);

void hub_group_unref(struct hub *hub, struct hub_group *group);

/* Gives the follower the events that were found for its range, up to `revision`. The caller then
 * puts the follower on the list where it belongs. False: its client takes no more, so it must be
 * parked. */
bool hub_deliver(struct hub *hub, struct watcher *watcher, const struct hub_range *range,
                 int64_t revision);

/* Places a follower that is on no list: among the live ones if it has everything, otherwise in a
 * queue for history. */
void hub_place(struct hub *hub, struct watcher *watcher);

/* history.c: reads history for some of the followers that are behind. */
void hub_history_advance(struct hub *hub);

/* Frees the passes that are ready. No follower may be left. */
void hub_history_close(struct hub *hub);

#endif

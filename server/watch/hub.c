#include "server/watch/internal.h"

#include <stdlib.h>

#include "base/assert.h"
#include "base/reclaim.h"

enum {
    POINT_BUCKETS = 1 << 18,  /* unused buckets take no physical memory */
    LIVE_RECORDS_MAX = 16384, /* per batch, rounded up to a whole revision */
    LIVE_BYTES_MAX = 4 << 20,
    CLOCK_POLL_STEPS = 128,
    STEPS_PER_DELIVERY = 8, /* excluding the per-byte cost */
    NEAR_REVISIONS = 256,
};

static struct hub_group *group_of(struct hub_range *range)
{
    return (struct hub_group *)range;
}

int64_t hub_revision(const struct hub *hub)
{
    return hub->revision;
}

int64_t hub_live_upto(const struct hub *hub)
{
    return hub->live.phase != HUB_LIVE_IDLE ? hub->live.batch.changes.last : hub->revision;
}

struct hub_counters hub_counters(const struct hub *hub)
{
    struct hub_counters counters = hub->counters;
    counters.behind = counters.watchers - hub->live_count;
    return counters;
}

void hub_want_turn(struct hub *hub)
{
    struct io *io = hub->options.io;
    io_wake_at(io, io_now_ms(io));
}

void hub_pause(struct hub *hub)
{
    hub->is_paused = true;
}

void hub_unpause(struct hub *hub)
{
    hub->is_paused = false;
    hub_want_turn(hub);
}

/* ---- time slices ---- */

struct hub_slice hub_slice_begin(const struct hub *hub)
{
    struct io *io = hub->options.io;
    return (struct hub_slice){ .io = io, .end_us = io->ops->now_us(io) + HUB_SLICE_US };
}

bool hub_slice_charge(struct hub_slice *slice, uint64_t steps)
{
    slice->steps += steps;
    if (slice->steps < CLOCK_POLL_STEPS)
        return false;
    slice->steps = 0;
    return slice->io->ops->now_us(slice->io) >= slice->end_us;
}

uint64_t hub_group_steps(const struct hub_group *group)
{
    return 1 + group->keys_bytes / HUB_BYTES_PER_STEP;
}

uint64_t hub_delivery_steps(const struct watch_batch *batch, const struct hub_group *group)
{
    return STEPS_PER_DELIVERY + (batch->bytes + group->keys_bytes) / HUB_BYTES_PER_STEP;
}

/* ---- groups ---- */

static struct hub_group *group_new(struct hub *hub, const struct key_range *range, uint32_t kind)
{
    size_t end_bytes = range->is_point || range->is_open ? 0 : range->end.size;
    size_t keys_bytes = range->start.size + end_bytes;
    bool fits = keys_bytes <= hub->options.keys_bytes_max - hub->keys_bytes;
    struct hub_group *group = fits ? calloc(1, sizeof *group + keys_bytes) : NULL;
    if (!group)
        return NULL;
    group->keys_bytes = keys_bytes;
    hub->keys_bytes += keys_bytes;
    slice_copy(group->keys, range->start);
    if (end_bytes > 0)
        memcpy(group->keys + range->start.size, range->end.data, end_bytes);
    struct slice start = slice_of(group->keys, range->start.size);
    group->range.node.range =
        range->is_point ? key_range_point(start)
                        : (struct key_range){ .start = start,
                                              .end = slice_of(group->keys + start.size, end_bytes),
                                              .is_open = range->is_open };
    group->range.node.kind = kind;
    list_init(&group->link);
    list_init(&group->live);
    list_init(&group->served);
    range_index_add(&hub->index, &group->range.node);
    return group;
}

static struct hub_group *group_ref(struct hub *hub, const struct key_range *range, uint32_t kind)
{
    struct range_node *node = range_index_find(&hub->index, range, kind);
    struct hub_group *group =
        node ? group_of((struct hub_range *)node) : group_new(hub, range, kind);
    if (group)
        group->refs++;
    return group;
}

void hub_group_unref(struct hub *hub, struct hub_group *group)
{
    ASSERT(group->refs > 0);
    if (--group->refs > 0)
        return;
    range_index_remove(&hub->index, &group->range.node);
    hub->keys_bytes -= group->keys_bytes;
    free(group);
}

/* ---- live watchers ---- */

static void live_enter(struct hub *hub, struct watcher *w)
{
    struct hub_group *group = w->group;
    w->is_live = w->was_live = true;
    w->client->behind_count--;
    hub->live_count++;
    list_push_back(&group->live, &w->link);
    if (list_is_empty(&group->link))
        list_push_back(&hub->live_groups, &group->link);
}

static void live_leave(struct hub *hub, struct watcher *w)
{
    struct hub_group *group = w->group;
    w->is_live = false;
    w->client->behind_count++;
    hub->live_count--;
    list_remove(&w->link);
    if (list_is_empty(&group->live) && list_is_empty(&group->served))
        list_remove(&group->link);
}

static void live_fall_behind(struct hub *hub, struct watcher *w)
{
    live_leave(hub, w);
    hub->retention.fell_behind_ms = io_now_ms(hub->options.io);
}

void hub_park(struct hub *hub, struct watcher *w)
{
    bool reads_next = w->reads_next;
    w->reads_next = false;
    if (!reads_next || !hub->options.on_large(w))
        list_push_back(&w->client->parked, &w->link);
}

void hub_enqueue(struct hub *hub, struct watcher *w)
{
    int64_t missing = hub_live_upto(hub) + 1 - w->next_revision;
    if (missing <= 0) {
        live_enter(hub, w);
        return;
    }
    list_push_back(missing <= NEAR_REVISIONS ? &hub->near : &hub->far, &w->link);
    hub_want_turn(hub);
}

bool hub_deliver(struct hub *hub, struct watcher *w, const struct hub_range *range,
                 int64_t revision)
{
    size_t skipped = 0;
    for (size_t end = range->event_count; skipped < end;) {
        size_t middle = skipped + (end - skipped) / 2;
        if (range->events[middle]->revision < w->next_revision)
            skipped = middle + 1;
        else
            end = middle;
    }
    struct hub_events events = { NULL, range->event_count - skipped, revision };
    if (events.count > 0) /* otherwise the range may have no array */
        events.events = range->events + skipped;
    hub->counters.events += events.count;
    int64_t next = events.count > 0 ? hub->options.on_events(w, &events) : revision + 1;
    if (next > w->next_revision)
        w->next_revision = next;
    return next > revision;
}

const struct key_range *hub_range_of(const struct watcher *watcher)
{
    return &watcher->group->range.node.range;
}

uint32_t hub_kind_of(const struct watcher *watcher)
{
    return watcher->group->range.node.kind;
}

/* ---- newly applied changes ---- */

/* Keeps the group alive until its events are delivered. */
static void on_first_event(struct hub_range *range)
{
    group_of(range)->refs++;
}

static void group_served(struct hub *hub, struct hub_group *group)
{
    list_splice_back(&group->live, &group->served);
    hub_range_clear(&group->range);
    hub_group_unref(hub, group);
}

/* Returns the next group that has events, or NULL. */
static struct hub_group *live_group(struct hub_live *live)
{
    if (!live->group)
        live->group = group_of(watch_batch_take(&live->batch));
    return live->group;
}

/* Releases the current group. Returns true if the time slice ran out. */
static bool live_group_end(struct hub *hub, struct hub_slice *slice)
{
    uint64_t steps = hub_group_steps(hub->live.group);
    group_served(hub, hub->live.group);
    hub->live.group = NULL;
    return hub_slice_charge(slice, steps);
}

static void live_view_close(struct hub_live *live)
{
    kv_view_close(live->view);
    live->view = NULL;
}

/* Delivery needs the view only for borrowed values. It never waits for a client, so no client can
 * keep the view open. */
static void live_match_end(struct hub_live *live, enum hub_live_phase next)
{
    if (next != HUB_LIVE_DELIVERING || live->batch.borrowed_bytes == 0)
        live_view_close(live);
    live->phase = next;
}

static void live_end(struct hub *hub, int64_t revision)
{
    reclaim_arena_if_large(hub->options.io, &hub->live.batch.events);
    watch_batch_end(&hub->live.batch);
    if (hub->live.view)
        live_view_close(&hub->live);
    hub->live.phase = HUB_LIVE_IDLE;
    hub->revision = revision;
}

/* This many watches per stream catch up first, ahead of the rest of a stream that has thousands. */
enum { PRIORITY_WATCHES_MAX = 16 };

/* Moves all live watchers to history, where each catches up at its own pace. Used when there are
 * too many changes, or they are no longer in memory (a snapshot replaced the state). */
static void live_fall_back(struct hub *hub, struct hub_slice *slice)
{
    while (live_group(&hub->live)) {
        if (live_group_end(hub, slice))
            return;
    }
    while (!list_is_empty(&hub->live_groups)) {
        if (hub_slice_charge(slice, 1))
            return;
        struct hub_group *group = LIST_ENTRY(hub->live_groups.next, struct hub_group, link);
        struct watcher *w = LIST_ENTRY(group->live.next, struct watcher, link);
        live_fall_behind(hub, w);
        if (w->next_revision <= hub->revision)
            w->next_revision = hub->revision + 1;
        if (w->client->behind_count <= PRIORITY_WATCHES_MAX)
            list_push_front(&hub->far, &w->link);
        else
            list_push_back(&hub->far, &w->link);
    }
    live_end(hub, hub->live.batch.changes.last);
}

/* Returns false if there is nothing to do now. */
static bool live_begin(struct hub *hub)
{
    struct hub_live *live = &hub->live;
    const struct keyspace_state *state = keyspace_gapless(hub->options.keyspace);
    if (state->revision <= hub->revision)
        return false;
    if (hub->live_count == 0) {
        hub->revision = state->revision;
        return false;
    }
    struct keyspace_read read;
    if (keyspace_read_begin(hub->options.keyspace, NULL, &read) != KEYSPACE_READ_OK) {
        hub_want_turn(hub);
        return false;
    }
    live->view = read.view;
    watch_batch_begin(&live->batch, &hub->index, live->view, hub->revision + 1, state->revision,
                      hub_history_start(hub));
    live->phase = HUB_LIVE_MATCHING;
    if (kv_changes_need_store(&live->batch.changes))
        live_match_end(live, HUB_LIVE_FALLING_BACK);
    return true;
}

static void live_match(struct hub *hub, struct hub_slice *slice)
{
    struct hub_live *live = &hub->live;
    enum watch_batch_result result;
    while ((result = watch_batch_fill(&live->batch, CLOCK_POLL_STEPS)) == WATCH_BATCH_MORE) {
        if (hub_slice_charge(slice, CLOCK_POLL_STEPS))
            return;
    }
    if (result == WATCH_BATCH_FAILED)
        node_read_error(hub->options.node, kv_view_kv(live->view), live->batch.kv_err);
    live_match_end(live, result == WATCH_BATCH_DONE ? HUB_LIVE_DELIVERING : HUB_LIVE_FALLING_BACK);
}

/* Returns true once all watchers in the group have received their events. */
static bool group_deliver(struct hub *hub, struct hub_group *group, struct hub_slice *slice)
{
    const struct watch_batch *batch = &hub->live.batch;
    struct list *node;
    while ((node = list_pop_front(&group->live))) {
        struct watcher *w = LIST_ENTRY(node, struct watcher, link);
        list_push_back(&group->served, node);
        if (!hub_deliver(hub, w, &group->range, batch->revision)) {
            live_fall_behind(hub, w);
            hub_park(hub, w);
        }
        if (hub_slice_charge(slice, hub_delivery_steps(batch, group)) || hub->is_paused)
            return false;
    }
    return true;
}

static void live_deliver(struct hub *hub, struct hub_slice *slice)
{
    for (struct hub_group *group; (group = live_group(&hub->live));) {
        if (!group_deliver(hub, group, slice) || live_group_end(hub, slice))
            return;
    }
    live_end(hub, hub->live.batch.revision);
}

static void live_advance(struct hub *hub)
{
    struct hub_live *live = &hub->live;
    if (live->phase == HUB_LIVE_IDLE && !live_begin(hub))
        return;
    struct hub_slice slice = hub_slice_begin(hub);
    if (live->phase == HUB_LIVE_MATCHING)
        live_match(hub, &slice);
    if (live->phase == HUB_LIVE_DELIVERING)
        live_deliver(hub, &slice);
    if (live->phase == HUB_LIVE_FALLING_BACK)
        live_fall_back(hub, &slice);
    if (live->phase != HUB_LIVE_IDLE ||
        hub->revision < keyspace_gapless(hub->options.keyspace)->revision)
        hub_want_turn(hub);
}

void hub_turn_end(struct hub *hub)
{
    if (!hub->is_paused)
        live_advance(hub);
    /* Watchers that caught up now would only be moved back to history. */
    if (hub->live.phase != HUB_LIVE_FALLING_BACK && !hub->is_paused)
        hub_history_advance(hub);
    if (hub->counters.watchers > 0)
        hub_retention_advance(hub);
}

/* ---- public interface ---- */

struct hub *hub_open(const struct hub_options *options)
{
    struct hub *hub = calloc(1, sizeof *hub);
    struct range_node **buckets = calloc(POINT_BUCKETS, sizeof(struct range_node *));
    if (!hub || !buckets) {
        free(hub);
        free(buckets);
        return NULL;
    }
    hub->options = *options;
    hub->revision = keyspace_gapless(options->keyspace)->revision;
    range_index_init(&hub->index, buckets, POINT_BUCKETS, hash_seed_random(options->io));
    watch_batch_init(&hub->live.batch, &(struct watch_batch_options){
                                           .records_max = LIVE_RECORDS_MAX,
                                           .matches_max = HUB_MATCHES_MAX,
                                           .bytes_max = LIVE_BYTES_MAX,
                                           .range_bytes_max = LIVE_BYTES_MAX,
                                           .memory_max = options->memory_max / HUB_ALLOWANCE_PARTS,
                                           .borrowed_bytes_max = LIVE_BYTES_MAX,
                                           .on_first_event = on_first_event });
    list_init(&hub->live_groups);
    list_init(&hub->near);
    list_init(&hub->far);
    list_init(&hub->oversize);
    list_init(&hub->resumed);
    list_init(&hub->ready);
    hub->oversize_watchers_max = HUB_PASS_WATCHERS_MAX;
    return hub;
}

void hub_close(struct hub *hub)
{
    if (!hub)
        return;
    ASSERT(hub->counters.watchers == 0);
    hub_history_close(hub);
    ASSERT(hub->pass_count == 0);
    if (hub->live.phase != HUB_LIVE_IDLE)
        live_fall_back(hub, &(struct hub_slice){ .io = hub->options.io, .end_us = UINT64_MAX });
    watch_batch_done(&hub->live.batch);
    free(hub->index.buckets);
    free(hub);
}

void hub_client_init(struct hub_client *client)
{
    *client = (struct hub_client){ 0 };
    list_init(&client->parked);
}

bool hub_add(struct hub *hub, struct watcher *w, struct hub_client *client,
             const struct key_range *range, uint32_t kind, int64_t start_revision)
{
    if (hub->counters.watchers == hub->options.watchers_max)
        return false;
    struct hub_group *group = group_ref(hub, range, kind);
    if (!group)
        return false;
    *w = (struct watcher){
        .client = client,
        .group = group,
        .next_revision = start_revision > 0 ? start_revision
                                            : keyspace_state(hub->options.keyspace)->revision + 1,
    };
    client->behind_count++;
    if (hub->counters.watchers++ == 0)
        hub_retention_advance(hub);
    hub_enqueue(hub, w);
    return true;
}

void hub_remove(struct hub *hub, struct watcher *w)
{
    if (w->is_live)
        live_leave(hub, w);
    else
        list_remove(&w->link);
    w->client->behind_count--;
    if (--hub->counters.watchers == 0)
        read_pin_release(&hub->retention.pin);
    hub_group_unref(hub, w->group);
    /* At shutdown, nothing else would close the view. */
    if (hub->live_count == 0 && hub->live.phase == HUB_LIVE_MATCHING)
        live_match_end(&hub->live, HUB_LIVE_FALLING_BACK);
    if (hub->live_count == 0 && hub->live.view) {
        watch_batch_detach(&hub->live.batch); /* a partial response may still need its events */
        live_view_close(&hub->live);
    }
}

void hub_continue(struct hub *hub, struct watcher *w)
{
    w->next_revision++;
    list_push_back(&hub->resumed, &w->link);
    hub_want_turn(hub);
}

void hub_drop(struct hub *hub, struct watcher *w, int64_t compact_revision)
{
    hub_remove(hub, w);
    hub->counters.lost++;
    hub->options.on_dropped(w, compact_revision);
}

void hub_resume(struct hub *hub, struct hub_client *client)
{
    list_splice_back(&hub->resumed, &client->parked);
    hub_want_turn(hub);
}

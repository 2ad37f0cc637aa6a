#include "server/feed/internal.h"

#include <stdlib.h>

#include "base/assert.h"
#include "base/reclaim.h"

enum {
    POINT_BUCKETS = 1 << 18,  /* those that are never used take no memory */
    LIVE_RECORDS_MAX = 16384, /* per batch; a batch ends with a whole revision */
    LIVE_BYTES_MAX = 4 << 20,
    STEPS_BETWEEN_CLOCKS = 128,
    STEPS_PER_DELIVERY = 8, /* without its bytes */
    NEAR_REVISIONS = 256,
};

static struct feed_group *group_of(struct feed_range *range)
{
    return (struct feed_group *)range;
}

int64_t feed_revision(const struct feed *feed)
{
    return feed->revision;
}

int64_t feed_live_to(const struct feed *feed)
{
    return feed->live.phase != FEED_LIVE_IDLE ? feed->live.batch.changes.last : feed->revision;
}

struct feed_counters feed_counters(const struct feed *feed)
{
    struct feed_counters counters = feed->counters;
    counters.behind = counters.followers - feed->live_count;
    return counters;
}

/* Does nothing: the timer only makes the next turn begin at once, and the work is done in that
 *               turn. */
static void on_turn(void *owner)
{
    (void)owner;
}

void feed_want_turn(struct feed *feed)
{
    struct io *io = feed->options.io;
    IGNORE(io_timer_set(io, &feed->turn, io_now_ms(io)), "another turn will come then");
}

void feed_pause(struct feed *feed)
{
    feed->is_paused = true;
}

void feed_unpause(struct feed *feed)
{
    feed->is_paused = false;
    feed_want_turn(feed);
}

/* ---- time slices ---- */

struct feed_slice feed_slice_begin(const struct feed *feed)
{
    struct io *io = feed->options.io;
    return (struct feed_slice){ .io = io, .end_us = io->ops->now_us(io) + FEED_SLICE_US };
}

bool feed_slice_spend(struct feed_slice *slice, uint64_t steps)
{
    slice->steps += steps;
    if (slice->steps < STEPS_BETWEEN_CLOCKS)
        return false;
    slice->steps = 0;
    return slice->io->ops->now_us(slice->io) >= slice->end_us;
}

uint64_t feed_group_steps(const struct feed_group *group)
{
    return 1 + group->keys_bytes / FEED_BYTES_PER_STEP;
}

uint64_t feed_delivery_steps(const struct feed_batch *batch, const struct feed_group *group)
{
    return STEPS_PER_DELIVERY + (batch->bytes + group->keys_bytes) / FEED_BYTES_PER_STEP;
}

/* ---- groups ---- */

static struct feed_group *group_new(struct feed *feed, const struct key_range *range, uint32_t kind)
{
    size_t end_bytes = range->is_point || range->is_open ? 0 : range->end.size;
    size_t keys_bytes = range->start.size + end_bytes;
    bool fits = keys_bytes <= FEED_KEYS_BYTES_MAX - feed->keys_bytes;
    struct feed_group *group = fits ? calloc(1, sizeof *group + keys_bytes) : NULL;
    if (!group)
        return NULL;
    group->keys_bytes = keys_bytes;
    feed->keys_bytes += keys_bytes;
    if (range->start.size > 0)
        memcpy(group->keys, range->start.data, range->start.size);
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
    range_index_add(&feed->index, &group->range.node);
    return group;
}

static struct feed_group *group_ref(struct feed *feed, const struct key_range *range, uint32_t kind)
{
    struct range_node *node = range_index_find(&feed->index, range, kind);
    struct feed_group *group =
        node ? group_of((struct feed_range *)node) : group_new(feed, range, kind);
    if (group)
        group->refs++;
    return group;
}

void feed_group_unref(struct feed *feed, struct feed_group *group)
{
    ASSERT(group->refs > 0);
    if (--group->refs > 0)
        return;
    range_index_remove(&feed->index, &group->range.node);
    feed->keys_bytes -= group->keys_bytes;
    free(group);
}

/* ---- live followers ---- */

static void live_enter(struct feed *feed, struct feed_follower *f)
{
    struct feed_group *group = f->group;
    f->is_live = true;
    f->client->behind_count--;
    feed->live_count++;
    list_push_back(&group->live, &f->link);
    if (list_is_empty(&group->link))
        list_push_back(&feed->live_groups, &group->link);
}

static void live_leave(struct feed *feed, struct feed_follower *f)
{
    struct feed_group *group = f->group;
    f->is_live = false;
    f->client->behind_count++;
    feed->live_count--;
    list_remove(&f->link);
    if (list_is_empty(&group->live) && list_is_empty(&group->served))
        list_remove(&group->link);
}

void feed_place(struct feed *feed, struct feed_follower *f)
{
    int64_t missing = feed_live_to(feed) + 1 - f->next_revision;
    if (missing <= 0) {
        live_enter(feed, f);
        return;
    }
    list_push_back(missing <= NEAR_REVISIONS ? &feed->near : &feed->far, &f->link);
    feed_want_turn(feed);
}

bool feed_deliver(struct feed *feed, struct feed_follower *f, const struct feed_range *range,
                  int64_t revision)
{
    size_t skipped = 0;
    for (size_t end = range->event_count; skipped < end;) {
        size_t middle = skipped + (end - skipped) / 2;
        if (range->events[middle]->revision < f->next_revision)
            skipped = middle + 1;
        else
            end = middle;
    }
    struct feed_events events = { NULL, range->event_count - skipped, revision };
    if (events.count > 0) /* else the range may have no array */
        events.events = range->events + skipped;
    feed->counters.events += events.count;
    int64_t next = events.count > 0 ? feed->options.on_events(f, &events) : revision + 1;
    if (next > f->next_revision)
        f->next_revision = next;
    return next > revision;
}

const struct key_range *feed_range_of(const struct feed_follower *follower)
{
    return &follower->group->range.node.range;
}

/* ---- what was just applied ---- */

/* Keeps the group until its events are handed out. */
static void on_found(struct feed_range *range)
{
    group_of(range)->refs++;
}

static void group_served(struct feed *feed, struct feed_group *group)
{
    list_splice_back(&group->live, &group->served);
    feed_range_clear(&group->range);
    feed_group_unref(feed, group);
}

/* The next group that has events; NULL: none is left. */
static struct feed_group *live_group(struct feed_live *live)
{
    if (!live->group)
        live->group = group_of(feed_batch_take(&live->batch));
    return live->group;
}

/* Releases the current group. True: the slice is over. */
static bool live_group_end(struct feed *feed, struct feed_slice *slice)
{
    uint64_t steps = feed_group_steps(feed->live.group);
    group_served(feed, feed->live.group);
    feed->live.group = NULL;
    return feed_slice_spend(slice, steps);
}

/* The events are copies, so only the search needs the view. */
static void live_find_end(struct feed_live *live, enum feed_live_phase next)
{
    kv_view_close(live->view);
    live->view = NULL;
    live->phase = next;
}

static void live_end(struct feed *feed, int64_t revision)
{
    reclaim_arena_if_large(feed->options.io, &feed->live.batch.events);
    feed_batch_end(&feed->live.batch);
    feed->live.phase = FEED_LIVE_IDLE;
    feed->revision = revision;
}

/* So many watches of each stream catch up first, ahead of the rest of a stream with thousands. */
enum { PRIORITY_WATCHES_MAX = 16 };

/* The applied changes are no longer in memory (a snapshot replaced the state), or there are too
 * many. So all live followers read them as history, each at its own pace. */
static void live_give_up(struct feed *feed, struct feed_slice *slice)
{
    while (live_group(&feed->live)) {
        if (live_group_end(feed, slice))
            return;
    }
    while (!list_is_empty(&feed->live_groups)) {
        if (feed_slice_spend(slice, 1))
            return;
        struct feed_group *group = LIST_ENTRY(feed->live_groups.next, struct feed_group, link);
        struct feed_follower *f = LIST_ENTRY(group->live.next, struct feed_follower, link);
        live_leave(feed, f);
        if (f->next_revision <= feed->revision)
            f->next_revision = feed->revision + 1;
        if (f->client->behind_count <= PRIORITY_WATCHES_MAX)
            list_push_front(&feed->far, &f->link);
        else
            list_push_back(&feed->far, &f->link);
    }
    live_end(feed, feed->live.batch.changes.last);
}

/* False: not now. */
static bool live_begin(struct feed *feed)
{
    struct feed_live *live = &feed->live;
    const struct machine_state *state = node_machine_state(feed->options.node);
    if (state->revision <= feed->revision)
        return false;
    if (feed->live_count == 0) {
        feed->revision = state->revision;
        return false;
    }
    enum kv_err err = kv_view_open(node_kv(feed->options.node), &live->view);
    if (err != KV_OK) {
        feed_want_turn(feed);
        return false;
    }
    feed_batch_begin(&live->batch, &feed->index, live->view, feed->revision + 1, state->revision,
                     state->compact_revision);
    live->phase = FEED_LIVE_FINDING;
    if (kv_changes_need_store(&live->batch.changes))
        live_find_end(live, FEED_LIVE_GIVING_UP);
    return true;
}

static void live_find(struct feed *feed, struct feed_slice *slice)
{
    struct feed_live *live = &feed->live;
    enum feed_batch_result result;
    while ((result = feed_batch_fill(&live->batch, STEPS_BETWEEN_CLOCKS)) == FEED_BATCH_MORE) {
        if (feed_slice_spend(slice, STEPS_BETWEEN_CLOCKS))
            return;
    }
    if (result == FEED_BATCH_FAILED)
        node_fail_store(feed->options.node, kv_view_kv(live->view), live->batch.kv_err);
    live_find_end(live, result == FEED_BATCH_DONE ? FEED_LIVE_HANDING_OUT : FEED_LIVE_GIVING_UP);
}

/* True: all followers of this group have got their events. */
static bool group_hand_out(struct feed *feed, struct feed_group *group, struct feed_slice *slice)
{
    const struct feed_batch *batch = &feed->live.batch;
    struct list *node;
    while ((node = list_pop_front(&group->live))) {
        struct feed_follower *f = LIST_ENTRY(node, struct feed_follower, link);
        list_push_back(&group->served, node);
        if (!feed_deliver(feed, f, &group->range, batch->revision)) {
            live_leave(feed, f);
            list_push_back(&f->client->parked, &f->link);
        }
        if (feed_slice_spend(slice, feed_delivery_steps(batch, group)) || feed->is_paused)
            return false;
    }
    return true;
}

static void live_hand_out(struct feed *feed, struct feed_slice *slice)
{
    for (struct feed_group *group; (group = live_group(&feed->live));) {
        if (!group_hand_out(feed, group, slice) || live_group_end(feed, slice))
            return;
    }
    live_end(feed, feed->live.batch.revision);
}

static void live_advance(struct feed *feed)
{
    struct feed_live *live = &feed->live;
    if (live->phase == FEED_LIVE_IDLE && !live_begin(feed))
        return;
    struct feed_slice slice = feed_slice_begin(feed);
    if (live->phase == FEED_LIVE_FINDING)
        live_find(feed, &slice);
    if (live->phase == FEED_LIVE_HANDING_OUT)
        live_hand_out(feed, &slice);
    if (live->phase == FEED_LIVE_GIVING_UP)
        live_give_up(feed, &slice);
    if (live->phase != FEED_LIVE_IDLE ||
        feed->revision < node_machine_state(feed->options.node)->revision)
        feed_want_turn(feed);
}

void feed_turn_end(struct feed *feed)
{
    if (!feed->is_paused)
        live_advance(feed);
    /* Followers that caught up now would only be sent back to history. */
    if (feed->live.phase != FEED_LIVE_GIVING_UP && !feed->is_paused)
        feed_history_advance(feed);
}

/* ---- for owners of followers ---- */

struct feed *feed_open(const struct feed_options *options)
{
    struct feed *feed = calloc(1, sizeof *feed);
    struct range_node **buckets = calloc(POINT_BUCKETS, sizeof(struct range_node *));
    if (!feed || !buckets) {
        free(feed);
        free(buckets);
        return NULL;
    }
    feed->options = *options;
    feed->revision = node_machine_state(options->node)->revision;
    range_index_init(&feed->index, buckets, POINT_BUCKETS, hash_seed_random(options->io));
    feed_batch_init(&feed->live.batch,
                    &(struct feed_batch_options){ .records_max = LIVE_RECORDS_MAX,
                                                  .matches_max = FEED_MATCHES_MAX,
                                                  .bytes_max = LIVE_BYTES_MAX,
                                                  .memory_max = options->memory_max,
                                                  .on_found = on_found });
    list_init(&feed->live_groups);
    list_init(&feed->near);
    list_init(&feed->far);
    list_init(&feed->resumed);
    list_init(&feed->ready);
    feed->pass_followers_max = FEED_PASS_FOLLOWERS_MAX;
    timer_init(&feed->turn, on_turn, feed);
    return feed;
}

void feed_close(struct feed *feed)
{
    if (!feed)
        return;
    ASSERT(feed->counters.followers == 0);
    feed_history_close(feed);
    ASSERT(feed->pass_count == 0);
    if (feed->live.phase != FEED_LIVE_IDLE)
        live_give_up(feed, &(struct feed_slice){ .io = feed->options.io, .end_us = UINT64_MAX });
    io_timer_cancel(feed->options.io, &feed->turn);
    feed_batch_done(&feed->live.batch);
    free(feed->index.buckets);
    free(feed);
}

void feed_client_init(struct feed_client *client)
{
    *client = (struct feed_client){ 0 };
    list_init(&client->parked);
}

bool feed_add(struct feed *feed, struct feed_follower *f, struct feed_client *client,
              const struct key_range *range, uint32_t kind, int64_t start_revision)
{
    if (feed->counters.followers == feed->options.followers_max)
        return false;
    struct feed_group *group = group_ref(feed, range, kind);
    if (!group)
        return false;
    *f = (struct feed_follower){
        .client = client,
        .group = group,
        .next_revision =
            start_revision > 0 ? start_revision : node_revision(feed->options.node) + 1,
    };
    client->behind_count++;
    feed->counters.followers++;
    feed_place(feed, f);
    return true;
}

void feed_remove(struct feed *feed, struct feed_follower *f)
{
    if (f->is_live)
        live_leave(feed, f);
    else
        list_remove(&f->link);
    f->client->behind_count--;
    feed->counters.followers--;
    feed_group_unref(feed, f->group);
    /* When the server ends, nothing else would close the view. */
    if (feed->live_count == 0 && feed->live.phase == FEED_LIVE_FINDING)
        live_find_end(&feed->live, FEED_LIVE_GIVING_UP);
}

void feed_resume(struct feed *feed, struct feed_client *client)
{
    list_splice_back(&feed->resumed, &client->parked);
    feed_want_turn(feed);
}

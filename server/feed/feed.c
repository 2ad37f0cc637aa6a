#include "server/feed/internal.h"

#include <stdlib.h>

#include "base/assert.h"

enum {
    POINT_BUCKETS = 1 << 18,  /* those that are never used take no memory */
    LIVE_RECORDS_MAX = 16384, /* per batch; a batch ends with a whole revision */
    LIVE_BYTES_MAX = 4 << 20,
    RECORDS_BETWEEN_CLOCKS = 32,
    FOLLOWERS_BETWEEN_CLOCKS = 16,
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
    return feed->live.is_active ? feed->live.batch.changes.last : feed->revision;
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
    while (skipped < range->event_count && range->events[skipped]->revision < f->next_revision)
        skipped++;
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
    struct list *node;
    while ((node = list_pop_front(&group->served)))
        list_push_back(&group->live, node);
    feed_range_clear(&group->range);
    feed_group_unref(feed, group);
}

static void live_end(struct feed *feed)
{
    struct feed_live *live = &feed->live;
    if (live->group)
        group_served(feed, live->group);
    live->group = NULL;
    for (struct feed_range *range; (range = feed_batch_take(&live->batch));)
        group_served(feed, group_of(range));
    feed_batch_end(&live->batch);
    kv_view_close(live->view);
    live->view = NULL;
    live->is_active = false;
}

/* The applied changes are no longer in memory (a snapshot replaced the state), or there are too
 * many. So all live followers read them as history, each at its own pace. */
static void live_give_up(struct feed *feed)
{
    while (!list_is_empty(&feed->live_groups)) {
        struct feed_group *group = LIST_ENTRY(feed->live_groups.next, struct feed_group, link);
        struct list *node = list_is_empty(&group->live) ? group->served.next : group->live.next;
        struct feed_follower *f = LIST_ENTRY(node, struct feed_follower, link);
        live_leave(feed, f);
        if (f->next_revision <= feed->revision)
            f->next_revision = feed->revision + 1;
        list_push_back(&feed->far, &f->link);
    }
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
    live->is_active = true;
    live->is_found = false;
    if (!kv_changes_need_store(&live->batch.changes))
        return true;
    live_end(feed);
    live_give_up(feed);
    feed->revision = state->revision;
    return false;
}

static bool is_over(struct feed *feed, uint64_t end_us)
{
    return feed->options.io->ops->now_us(feed->options.io) >= end_us;
}

/* True: all events are found. */
static bool live_find(struct feed *feed, uint64_t end_us)
{
    struct feed_live *live = &feed->live;
    enum feed_batch_result result = FEED_BATCH_MORE;
    while (result == FEED_BATCH_MORE) {
        result = feed_batch_fill(&live->batch, RECORDS_BETWEEN_CLOCKS);
        if (result == FEED_BATCH_MORE && is_over(feed, end_us))
            return false;
    }
    if (result == FEED_BATCH_DONE)
        return true;
    int64_t last = live->batch.changes.last;
    if (result == FEED_BATCH_FAILED)
        node_fail_store(feed->options.node, kv_view_kv(live->view), live->batch.kv_err);
    live_end(feed);
    live_give_up(feed);
    feed->revision = last;
    return false;
}

/* True: all followers of this group have got their events. */
static bool group_hand_out(struct feed *feed, struct feed_group *group, uint64_t end_us)
{
    int64_t revision = feed->live.batch.revision;
    struct list *node;
    for (uint32_t n = 1; (node = list_pop_front(&group->live)); n++) {
        struct feed_follower *f = LIST_ENTRY(node, struct feed_follower, link);
        list_push_back(&group->served, node);
        if (!feed_deliver(feed, f, &group->range, revision)) {
            live_leave(feed, f);
            list_push_back(&f->client->parked, &f->link);
        }
        if (n % FOLLOWERS_BETWEEN_CLOCKS == 0 && is_over(feed, end_us))
            return false;
    }
    return true;
}

static bool live_hand_out(struct feed *feed, uint64_t end_us)
{
    struct feed_live *live = &feed->live;
    for (;;) {
        if (!live->group) {
            struct feed_range *range = feed_batch_take(&live->batch);
            if (!range)
                return true;
            live->group = group_of(range);
        }
        if (!group_hand_out(feed, live->group, end_us))
            return false;
        group_served(feed, live->group);
        live->group = NULL;
    }
}

static void live_advance(struct feed *feed)
{
    struct feed_live *live = &feed->live;
    if (!live->is_active && !live_begin(feed))
        return;
    uint64_t end_us = feed->options.io->ops->now_us(feed->options.io) + FEED_SLICE_US;
    if (!live->is_found)
        live->is_found = live_find(feed, end_us);
    if (live->is_found && live_hand_out(feed, end_us)) {
        feed->revision = live->batch.revision;
        live_end(feed);
    }
    if (live->is_active || feed->revision < node_machine_state(feed->options.node)->revision)
        feed_want_turn(feed);
}

void feed_turn_end(struct feed *feed)
{
    live_advance(feed);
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
                                                  .bytes_max = LIVE_BYTES_MAX,
                                                  .memory_max = options->memory_max,
                                                  .on_found = on_found });
    list_init(&feed->live_groups);
    list_init(&feed->near);
    list_init(&feed->far);
    timer_init(&feed->turn, on_turn, feed);
    return feed;
}

void feed_close(struct feed *feed)
{
    if (!feed)
        return;
    ASSERT(feed->counters.followers == 0);
    ASSERT(feed->pass_count == 0);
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
    if (feed->live_count == 0 && feed->live.is_active)
        live_end(feed);
}

void feed_resume(struct feed *feed, struct feed_client *client)
{
    struct list *node;
    while ((node = list_pop_front(&client->parked)))
        feed_place(feed, LIST_ENTRY(node, struct feed_follower, link));
}

/* Followers that are behind read history together. One pass serves several followers that need
 * about the same revisions, and looks at these revisions once. A pass that is short and in memory
 * runs at once, any other as a job. The next pass begins at the revision that the follower with the
 * longest wait needs. */
#include <stdlib.h>

#include "base/assert.h"
#include "base/reclaim.h"
#include "server/feed/internal.h"

enum {
    PASS_KEYS_BYTES_MAX = 256 << 10, /* no further followers are taken beyond it */
    PASS_LOOKED_AT_MAX = 512,        /* followers examined to find those that fit together */
    PASS_RECORDS_MAX = 20000,
    PASS_BYTES_MAX = 256 << 10,
    PASS_STEPS_NOW = 2048, /* done on the loop, before the pass becomes a job */
    PASS_BUCKETS = 256,
    PASS_ARENA_BYTES_MAX = 1 << 20,
};

/* What a pass finds for one group, and the group's followers that get it. */
struct feed_pass_range {
    struct feed_range range; /* must be first */
    struct feed_group *group;
    struct list followers;
    struct feed_pass_range *next;
};

struct feed_pass {
    struct io_job job;
    struct list link; /* in feed->ready */
    struct feed *feed;
    struct kv_view *view;
    struct range_index index;
    struct range_node *buckets[PASS_BUCKETS];
    struct feed_pass_range *ranges;
    struct feed_pass_range *unserved; /* the rest of `ranges` that is to be handed out */
    uint32_t follower_count;
    size_t keys_bytes;
    int64_t first;
    struct arena arena; /* of ranges */
    struct feed_batch batch;
    enum feed_batch_result result;
};

/* ---- who takes part ---- */

static struct feed_pass_range *range_chosen(struct feed_pass *pass, struct feed_group *group)
{
    if (group->chosen)
        return group->chosen;
    struct feed_pass_range *r = arena_zalloc(&pass->arena, sizeof *r);
    if (!r)
        return NULL;
    r->range.node.range = group->range.node.range;
    r->range.node.kind = group->range.node.kind;
    r->group = group;
    list_init(&r->followers);
    r->next = pass->ranges;
    pass->ranges = r;
    pass->keys_bytes += group->keys_bytes;
    group->chosen = r;
    group->refs++; /* the keys of the range belong to the group */
    range_index_add(&pass->index, &r->range.node);
    return r;
}

static bool fits(const struct feed_pass *pass, const struct feed_follower *f)
{
    return pass->follower_count == 0 ||
           (f->next_revision >= pass->first && f->next_revision < pass->first + PASS_RECORDS_MAX);
}

static bool take(struct feed_pass *pass, struct feed_follower *f)
{
    struct feed_pass_range *r = fits(pass, f) ? range_chosen(pass, f->group) : NULL;
    if (!r)
        return false;
    if (pass->follower_count++ == 0)
        pass->first = f->next_revision;
    list_push_back(&r->followers, &f->link);
    return true;
}

static void lose(struct feed *feed, struct feed_follower *f, int64_t compact_revision)
{
    feed_remove(feed, f);
    feed->counters.lost++;
    feed->options.on_lost(f, compact_revision);
}

static bool has_capacity(const struct feed_pass *pass)
{
    return pass->follower_count < pass->feed->pass_followers_max &&
           pass->keys_bytes < PASS_KEYS_BYTES_MAX;
}

/* Chooses followers from the front of the queue, which have waited longest. Those that do not fit
 * go to its end. has_capacity bounds the work for those that are taken, and the slice for those
 * that are lost. */
static void choose(struct feed_pass *pass, struct list *queue, struct feed_slice *slice)
{
    struct feed *feed = pass->feed;
    int64_t compact_revision = node_machine_state(feed->options.node)->compact_revision;
    for (int i = 0; i < PASS_LOOKED_AT_MAX && has_capacity(pass); i++) {
        struct list *node = list_pop_front(queue);
        if (!node)
            break;
        struct feed_follower *f = LIST_ENTRY(node, struct feed_follower, link);
        if (f->next_revision < compact_revision) {
            uint64_t steps = feed_group_steps(f->group);
            lose(feed, f, compact_revision);
            if (feed_slice_spend(slice, steps))
                break;
        } else if (f->next_revision > feed_live_to(feed)) {
            feed_place(feed, f);
        } else if (!take(pass, f)) {
            list_push_back(queue, &f->link);
        }
    }
    for (struct feed_pass_range *r = pass->ranges; r; r = r->next)
        r->group->chosen = NULL;
}

/* ---- the end of a pass ---- */

/* Needs no slice: has_capacity has bounded the number of groups and the bytes of their keys. */
static void pass_free(struct feed_pass *pass)
{
    kv_view_close(pass->view);
    for (struct feed_pass_range *r = pass->ranges; r; r = r->next)
        feed_group_unref(pass->feed, r->group);
    reclaim_arena_if_large(pass->feed->options.io, &pass->batch.events);
    feed_batch_done(&pass->batch);
    arena_done(&pass->arena);
    free(pass);
}

static void hand_out(struct feed_pass *pass, struct feed_pass_range *r, struct feed_follower *f)
{
    struct feed *feed = pass->feed;
    if (pass->result == FEED_BATCH_FULL && pass->follower_count == 1)
        lose(feed, f, 0);
    else if (pass->result != FEED_BATCH_DONE ||
             feed_deliver(feed, f, &r->range, pass->batch.revision))
        feed_place(feed, f);
    else
        list_push_back(&f->client->parked, &f->link);
}

/* False: the slice is over, and followers may be left. */
static bool pass_hand_out(struct feed_pass *pass, struct feed_slice *slice)
{
    for (; pass->unserved; pass->unserved = pass->unserved->next) {
        struct list *node;
        while ((node = list_pop_front(&pass->unserved->followers))) {
            hand_out(pass, pass->unserved, LIST_ENTRY(node, struct feed_follower, link));
            uint64_t steps = feed_delivery_steps(&pass->batch, pass->unserved->group);
            if (feed_slice_spend(slice, steps) || pass->feed->is_paused)
                return false;
        }
    }
    return true;
}

/* False: the slice is over. */
static bool ready_hand_out(struct feed *feed, struct feed_slice *slice)
{
    while (!list_is_empty(&feed->ready)) {
        struct feed_pass *pass = LIST_ENTRY(feed->ready.next, struct feed_pass, link);
        if (!pass_hand_out(pass, slice))
            return false;
        list_remove(&pass->link);
        feed->pass_count--;
        pass_free(pass);
    }
    return true;
}

/* The pass has been read. Its events are copies, so it needs its view no longer. */
static void pass_end(struct feed_pass *pass)
{
    struct feed *feed = pass->feed;
    if (pass->result == FEED_BATCH_FAILED)
        node_fail_store(feed->options.node, kv_view_kv(pass->view), pass->batch.kv_err);
    kv_view_close(pass->view);
    pass->view = NULL;
    while (feed_batch_take(&pass->batch)) {
    }
    if (pass->result == FEED_BATCH_FULL)
        feed->pass_followers_max = (pass->follower_count + 1) / 2;
    else if (feed->pass_followers_max <= FEED_PASS_FOLLOWERS_MAX / 2)
        feed->pass_followers_max *= 2;
    else
        feed->pass_followers_max = FEED_PASS_FOLLOWERS_MAX;
    pass->unserved = pass->ranges;
    list_push_back(&feed->ready, &pass->link);
}

/* ---- its way ---- */

static void pass_run(struct io_job *job)
{
    struct feed_pass *pass = LIST_ENTRY(job, struct feed_pass, job);
    pass->result = feed_batch_fill(&pass->batch, UINT64_MAX);
}

static void pass_done(struct io_job *job)
{
    struct feed_pass *pass = LIST_ENTRY(job, struct feed_pass, job);
    pass_end(pass);
    feed_want_turn(pass->feed);
}

static struct feed_pass *pass_new(struct feed *feed)
{
    struct feed_pass *pass = calloc(1, sizeof *pass);
    if (!pass)
        return NULL;
    pass->feed = feed;
    pass->job = (struct io_job){ .run = pass_run, .done = pass_done, .lane = IO_LANE_PIECE };
    list_init(&pass->job.link);
    arena_init(&pass->arena, PASS_ARENA_BYTES_MAX);
    range_index_init(&pass->index, pass->buckets, PASS_BUCKETS, feed->index.seed);
    feed_batch_init(&pass->batch,
                    &(struct feed_batch_options){ .records_max = PASS_RECORDS_MAX,
                                                  .matches_max = FEED_MATCHES_MAX,
                                                  .bytes_max = PASS_BYTES_MAX,
                                                  .memory_max = feed->options.memory_max });
    return pass;
}

/* Returns all followers to their queue. */
static void pass_give_back(struct feed_pass *pass, struct list *queue)
{
    struct list *node;
    for (struct feed_pass_range *r = pass->ranges; r; r = r->next) {
        while ((node = list_pop_front(&r->followers)))
            list_push_back(queue, node);
    }
    pass_free(pass);
}

static void pass_begin(struct feed *feed, struct list *queue, struct feed_slice *slice)
{
    struct feed_pass *pass = pass_new(feed);
    if (!pass)
        return;
    choose(pass, queue, slice);
    if (pass->follower_count == 0 ||
        kv_view_open(node_kv(feed->options.node), &pass->view) != KV_OK) {
        pass_give_back(pass, queue);
        return;
    }
    feed->counters.history_reads++;
    feed_batch_begin(&pass->batch, &pass->index, pass->view, pass->first, feed_live_to(feed),
                     node_machine_state(feed->options.node)->compact_revision);
    pass->result = kv_changes_need_store(&pass->batch.changes)
                       ? FEED_BATCH_MORE
                       : feed_batch_fill(&pass->batch, PASS_STEPS_NOW);
    feed->pass_count++;
    if (pass->result == FEED_BATCH_MORE)
        io_offload(feed->options.io, &pass->job);
    else
        pass_end(pass);
}

/* False: the slice is over. */
static bool resumed_place(struct feed *feed, struct feed_slice *slice)
{
    struct list *node;
    while ((node = list_pop_front(&feed->resumed))) {
        feed_place(feed, LIST_ENTRY(node, struct feed_follower, link));
        if (feed_slice_spend(slice, 1))
            return false;
    }
    return true;
}

static bool may_begin(const struct feed *feed, const struct list *queue)
{
    return !list_is_empty(queue) && feed->pass_count < FEED_PASSES_MAX;
}

/* Each stage makes some progress even if an earlier one has used up the slice. */
void feed_history_advance(struct feed *feed)
{
    struct feed_slice slice = feed_slice_begin(feed);
    bool is_placed = resumed_place(feed, &slice);
    struct list *queues[] = { &feed->near, &feed->far };
    size_t first = feed->counters.history_reads % 2; /* they take turns at the last free pass */
    for (size_t i = first; i < first + 2; i++) {
        if (may_begin(feed, queues[i % 2]))
            pass_begin(feed, queues[i % 2], &slice);
    }
    if (!ready_hand_out(feed, &slice) || !is_placed || may_begin(feed, &feed->near) ||
        may_begin(feed, &feed->far))
        feed_want_turn(feed);
}

void feed_history_close(struct feed *feed)
{
    struct feed_slice unlimited = { .io = feed->options.io, .end_us = UINT64_MAX };
    bool is_done = ready_hand_out(feed, &unlimited);
    ASSERT(is_done);
}

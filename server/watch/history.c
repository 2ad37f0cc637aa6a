/* Followers that are behind read history together. One pass serves several followers that need
 * about the same revisions, and looks at these revisions once. A pass that is short and in memory
 * runs at once, any other as a job. The next pass begins at the revision that the follower with the
 * longest wait needs. */
#include <stdlib.h>

#include "base/assert.h"
#include "base/reclaim.h"
#include "server/watch/internal.h"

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
struct hub_pass_range {
    struct hub_range range; /* must be first */
    struct hub_group *group;
    struct list watchers;
    struct hub_pass_range *next;
};

struct hub_pass {
    struct io_job job;
    struct list link; /* in feed->ready */
    struct hub *hub;
    struct kv_view *view;
    struct range_index index;
    struct range_node *buckets[PASS_BUCKETS];
    struct hub_pass_range *ranges;
    struct hub_pass_range *unserved; /* the rest of `ranges` that is to be handed out */
    uint32_t watcher_count;
    size_t keys_bytes;
    int64_t first;
    struct arena arena; /* of ranges */
    struct watch_batch batch;
    enum watch_batch_result result;
};

/* ---- who takes part ---- */

static struct hub_pass_range *range_chosen(struct hub_pass *pass, struct hub_group *group)
{
    if (group->chosen)
        return group->chosen;
    struct hub_pass_range *r = arena_zalloc(&pass->arena, sizeof *r);
    if (!r)
        return NULL;
    r->range.node.range = group->range.node.range;
    r->range.node.kind = group->range.node.kind;
    r->group = group;
    list_init(&r->watchers);
    r->next = pass->ranges;
    pass->ranges = r;
    pass->keys_bytes += group->keys_bytes;
    group->chosen = r;
    group->refs++; /* the keys of the range belong to the group */
    range_index_add(&pass->index, &r->range.node);
    return r;
}

static bool fits(const struct hub_pass *pass, const struct watcher *f)
{
    return pass->watcher_count == 0 ||
           (f->next_revision >= pass->first && f->next_revision < pass->first + PASS_RECORDS_MAX);
}

static bool take(struct hub_pass *pass, struct watcher *f)
{
    struct hub_pass_range *r = fits(pass, f) ? range_chosen(pass, f->group) : NULL;
    if (!r)
        return false;
    if (pass->watcher_count++ == 0)
        pass->first = f->next_revision;
    list_push_back(&r->watchers, &f->link);
    return true;
}

static void lose(struct hub *hub, struct watcher *f, int64_t compact_revision)
{
    hub_remove(hub, f);
    hub->counters.lost++;
    hub->options.on_lost(f, compact_revision);
}

static bool has_capacity(const struct hub_pass *pass)
{
    return pass->watcher_count < pass->hub->pass_watchers_max &&
           pass->keys_bytes < PASS_KEYS_BYTES_MAX;
}

/* Chooses followers from the front of the queue, which have waited longest. Those that do not fit
 * go to its end. has_capacity bounds the work for those that are taken, and the slice for those
 * that are lost. */
static void choose(struct hub_pass *pass, struct list *queue, struct hub_slice *slice)
{
    struct hub *hub = pass->hub;
    int64_t compact_revision = keyspace_history(hub->options.keyspace)->compact_revision;
    for (int i = 0; i < PASS_LOOKED_AT_MAX && has_capacity(pass); i++) {
        struct list *node = list_pop_front(queue);
        if (!node)
            break;
        struct watcher *f = LIST_ENTRY(node, struct watcher, link);
        if (f->next_revision < compact_revision) {
            uint64_t steps = hub_group_steps(f->group);
            lose(hub, f, compact_revision);
            if (hub_slice_spend(slice, steps))
                break;
        } else if (f->next_revision > hub_live_to(hub)) {
            hub_place(hub, f);
        } else if (!take(pass, f)) {
            list_push_back(queue, &f->link);
        }
    }
    for (struct hub_pass_range *r = pass->ranges; r; r = r->next)
        r->group->chosen = NULL;
}

/* ---- the end of a pass ---- */

/* Needs no slice: has_capacity has bounded the number of groups and the bytes of their keys. */
static void pass_free(struct hub_pass *pass)
{
    kv_view_close(pass->view);
    for (struct hub_pass_range *r = pass->ranges; r; r = r->next)
        hub_group_unref(pass->hub, r->group);
    reclaim_arena_if_large(pass->hub->options.io, &pass->batch.events);
    watch_batch_done(&pass->batch);
    arena_done(&pass->arena);
    free(pass);
}

static void hand_out(struct hub_pass *pass, struct hub_pass_range *r, struct watcher *f)
{
    struct hub *hub = pass->hub;
    if (pass->result == WATCH_BATCH_FULL && pass->watcher_count == 1)
        lose(hub, f, 0);
    else if (pass->result != WATCH_BATCH_DONE ||
             hub_deliver(hub, f, &r->range, pass->batch.revision))
        hub_place(hub, f);
    else
        list_push_back(&f->client->parked, &f->link);
}

/* False: the slice is over, and followers may be left. */
static bool pass_hand_out(struct hub_pass *pass, struct hub_slice *slice)
{
    for (; pass->unserved; pass->unserved = pass->unserved->next) {
        struct list *node;
        while ((node = list_pop_front(&pass->unserved->watchers))) {
            hand_out(pass, pass->unserved, LIST_ENTRY(node, struct watcher, link));
            uint64_t steps = hub_delivery_steps(&pass->batch, pass->unserved->group);
            if (hub_slice_spend(slice, steps) || pass->hub->is_paused)
                return false;
        }
    }
    return true;
}

/* False: the slice is over. */
static bool ready_hand_out(struct hub *hub, struct hub_slice *slice)
{
    while (!list_is_empty(&hub->ready)) {
        struct hub_pass *pass = LIST_ENTRY(hub->ready.next, struct hub_pass, link);
        if (!pass_hand_out(pass, slice))
            return false;
        list_remove(&pass->link);
        hub->pass_count--;
        pass_free(pass);
    }
    return true;
}

/* The pass has been read. Its events are copies, so it needs its view no longer. */
static void pass_end(struct hub_pass *pass)
{
    struct hub *hub = pass->hub;
    if (pass->result == WATCH_BATCH_FAILED)
        node_fail_store(hub->options.node, kv_view_kv(pass->view), pass->batch.kv_err);
    kv_view_close(pass->view);
    pass->view = NULL;
    while (watch_batch_take(&pass->batch)) {
    }
    if (pass->result == WATCH_BATCH_FULL)
        hub->pass_watchers_max = (pass->watcher_count + 1) / 2;
    else if (hub->pass_watchers_max <= HUB_PASS_WATCHERS_MAX / 2)
        hub->pass_watchers_max *= 2;
    else
        hub->pass_watchers_max = HUB_PASS_WATCHERS_MAX;
    pass->unserved = pass->ranges;
    list_push_back(&hub->ready, &pass->link);
}

/* ---- its way ---- */

static void pass_run(struct io_job *job)
{
    struct hub_pass *pass = LIST_ENTRY(job, struct hub_pass, job);
    pass->result = watch_batch_fill(&pass->batch, UINT64_MAX);
}

static void pass_done(struct io_job *job)
{
    struct hub_pass *pass = LIST_ENTRY(job, struct hub_pass, job);
    pass_end(pass);
    hub_want_turn(pass->hub);
}

static struct hub_pass *pass_new(struct hub *hub)
{
    struct hub_pass *pass = calloc(1, sizeof *pass);
    if (!pass)
        return NULL;
    pass->hub = hub;
    pass->job = (struct io_job){ .run = pass_run, .done = pass_done, .lane = IO_LANE_CHUNK };
    list_init(&pass->job.link);
    arena_init(&pass->arena, PASS_ARENA_BYTES_MAX);
    range_index_init(&pass->index, pass->buckets, PASS_BUCKETS, hub->index.seed);
    watch_batch_init(&pass->batch,
                     &(struct watch_batch_options){ .records_max = PASS_RECORDS_MAX,
                                                    .matches_max = HUB_MATCHES_MAX,
                                                    .bytes_max = PASS_BYTES_MAX,
                                                    .memory_max = hub->options.memory_max });
    return pass;
}

/* Returns all followers to their queue. */
static void pass_reclaim(struct hub_pass *pass, struct list *queue)
{
    struct list *node;
    for (struct hub_pass_range *r = pass->ranges; r; r = r->next) {
        while ((node = list_pop_front(&r->watchers)))
            list_push_back(queue, node);
    }
    pass_free(pass);
}

static void pass_begin(struct hub *hub, struct list *queue, struct hub_slice *slice)
{
    struct hub_pass *pass = pass_new(hub);
    if (!pass)
        return;
    choose(pass, queue, slice);
    struct keyspace_read read;
    if (pass->watcher_count == 0 ||
        keyspace_read_begin(hub->options.keyspace, NULL, &read) != KEYSPACE_READ_OK) {
        pass_reclaim(pass, queue);
        return;
    }
    pass->view = read.view;
    hub->counters.history_reads++;
    watch_batch_begin(&pass->batch, &pass->index, pass->view, pass->first, hub_live_to(hub),
                      keyspace_history(hub->options.keyspace)->compact_revision);
    pass->result = kv_changes_need_store(&pass->batch.changes)
                       ? WATCH_BATCH_MORE
                       : watch_batch_fill(&pass->batch, PASS_STEPS_NOW);
    hub->pass_count++;
    if (pass->result == WATCH_BATCH_MORE)
        io_offload(hub->options.io, &pass->job);
    else
        pass_end(pass);
}

/* False: the slice is over. */
static bool resumed_place(struct hub *hub, struct hub_slice *slice)
{
    struct list *node;
    while ((node = list_pop_front(&hub->resumed))) {
        hub_place(hub, LIST_ENTRY(node, struct watcher, link));
        if (hub_slice_spend(slice, 1))
            return false;
    }
    return true;
}

static bool may_begin(const struct hub *hub, const struct list *queue)
{
    return !list_is_empty(queue) && hub->pass_count < HUB_PASSES_MAX;
}

/* Each stage makes some progress even if an earlier one has used up the slice. */
void hub_history_advance(struct hub *hub)
{
    struct hub_slice slice = hub_slice_begin(hub);
    bool is_placed = resumed_place(hub, &slice);
    struct list *queues[] = { &hub->near, &hub->far };
    size_t first = hub->counters.history_reads % 2; /* they take turns at the last free pass */
    for (size_t i = first; i < first + 2; i++) {
        if (may_begin(hub, queues[i % 2]))
            pass_begin(hub, queues[i % 2], &slice);
    }
    if (!ready_hand_out(hub, &slice) || !is_placed || may_begin(hub, &hub->near) ||
        may_begin(hub, &hub->far))
        hub_want_turn(hub);
}

void hub_history_close(struct hub *hub)
{
    struct hub_slice unlimited = { .io = hub->options.io, .end_us = UINT64_MAX };
    bool is_done = ready_hand_out(hub, &unlimited);
    ASSERT(is_done);
}

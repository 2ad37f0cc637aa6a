/* Serves lagging watchers from history. One pass serves several watchers that need roughly the same
 * revisions, and scans those revisions once. A short pass over data in memory runs inline; any
 * other runs as a job. Each pass starts at the revision needed by the watcher that has waited
 * longest.
 *
 * A pass never splits a revision. If one does not fit, the watchers wait for oversize passes, which
 * run one at a time and take ever fewer of them. A revision that is too large for a single range is
 * left to the watcher's client (hub_options.on_large). */
#include <stdlib.h>

#include "base/assert.h"
#include "base/reclaim.h"
#include "server/watch/internal.h"

enum {
    PASS_KEYS_BYTES_MAX = 256 << 10, /* no more watchers are added beyond this */
    PASS_EXAMINED_MAX = 512,         /* watchers examined when assembling a pass */
    PASS_RECORDS_MAX = 20000,
    /* A stream takes about this much at a time. Watchers of different ranges must not share it, or
     * they would each advance more slowly than large values are written, and never catch up. */
    PASS_RANGE_BYTES_MAX = 256 << 10,
    PASS_BYTES_MAX = 4 << 20,
    PASS_STEPS_INLINE = 2048, /* run inline before the pass becomes a job */
    PASS_BUCKETS = 256,
    PASS_ARENA_BYTES_MAX = 1 << 20,
};

/* The events that a pass finds for one group, and the watchers that receive them. */
struct hub_pass_range {
    struct hub_range range; /* must be first */
    struct hub_group *group;
    struct list watchers;
    struct hub_pass_range *next;
};

struct hub_pass {
    struct io_job job;
    struct list link; /* in hub->ready */
    struct hub *hub;
    struct kv_view *view;
    struct range_index index;
    struct range_node *buckets[PASS_BUCKETS];
    struct hub_pass_range *ranges;
    struct hub_pass_range *unserved; /* the part of `ranges` not yet delivered */
    uint32_t watcher_count;
    size_t keys_bytes;
    int64_t first;
    bool is_oversize;
    struct arena arena; /* of ranges */
    struct watch_batch batch;
    enum watch_batch_result result;
};

/* ---- selecting watchers ---- */

static struct hub_pass_range *pass_range_get(struct hub_pass *pass, struct hub_group *group)
{
    if (group->chosen)
        return group->chosen;
    struct hub_pass_range *r = arena_zalloc(&pass->arena, sizeof *r);
    if (!r)
        return NULL;
    r->range.node.range = group->range.node.range;
    r->range.node.kind = group->range.node.kind;
    r->range.first = INT64_MAX;
    r->group = group;
    list_init(&r->watchers);
    r->next = pass->ranges;
    pass->ranges = r;
    pass->keys_bytes += group->keys_bytes;
    group->chosen = r;
    group->refs++; /* the group owns the range's keys */
    range_index_add(&pass->index, &r->range.node);
    return r;
}

static bool fits(const struct hub_pass *pass, const struct watcher *w)
{
    return pass->watcher_count == 0 ||
           (w->next_revision >= pass->first && w->next_revision < pass->first + PASS_RECORDS_MAX);
}

static bool try_add(struct hub_pass *pass, struct watcher *w)
{
    struct hub_pass_range *r = fits(pass, w) ? pass_range_get(pass, w->group) : NULL;
    if (!r)
        return false;
    if (pass->watcher_count++ == 0)
        pass->first = w->next_revision;
    if (w->next_revision < r->range.first)
        r->range.first = w->next_revision;
    list_push_back(&r->watchers, &w->link);
    return true;
}

static bool has_capacity(const struct hub_pass *pass)
{
    uint32_t count_max =
        pass->is_oversize ? pass->hub->oversize_watchers_max : HUB_PASS_WATCHERS_MAX;
    return pass->watcher_count < count_max && pass->keys_bytes < PASS_KEYS_BYTES_MAX;
}

/* Selects watchers from the front of the queue, where they have waited longest. Those that do not
 * fit move to the back. has_capacity bounds the work for selected watchers, and the time slice
 * bounds it for cancelled ones. */
static void watchers_select(struct hub_pass *pass, struct list *queue, struct hub_slice *slice)
{
    struct hub *hub = pass->hub;
    int64_t compact_revision = keyspace_gapless(hub->options.keyspace)->compact_revision;
    for (int i = 0; i < PASS_EXAMINED_MAX && has_capacity(pass); i++) {
        struct list *node = list_pop_front(queue);
        if (!node)
            break;
        struct watcher *w = LIST_ENTRY(node, struct watcher, link);
        if (w->next_revision < (w->was_live ? hub_history_start(hub) : compact_revision)) {
            uint64_t steps = hub_group_steps(w->group);
            hub_drop(hub, w, compact_revision);
            if (hub_slice_charge(slice, steps))
                break;
        } else if (w->next_revision > hub_live_upto(hub)) {
            hub_enqueue(hub, w);
        } else if (!try_add(pass, w)) {
            list_push_back(queue, &w->link);
        }
    }
    for (struct hub_pass_range *r = pass->ranges; r; r = r->next)
        r->group->chosen = NULL;
}

/* ---- finishing a pass ---- */

/* Needs no time slice, since has_capacity bounds the number of groups and the size of their
 * keys. */
static void pass_free(struct hub_pass *pass)
{
    if (pass->is_oversize)
        pass->hub->has_oversize_pass = false;
    kv_view_close(pass->view);
    for (struct hub_pass_range *r = pass->ranges; r; r = r->next)
        hub_group_unref(pass->hub, r->group);
    reclaim_arena_if_large(pass->hub->options.io, &pass->batch.events);
    watch_batch_done(&pass->batch);
    arena_done(&pass->arena);
    free(pass);
}

/* Whether some watchers of the pass cannot be served. Ever smaller passes find out which. */
static bool pass_must_split(const struct hub_pass *pass)
{
    return pass->result == WATCH_BATCH_FULL ||
           (pass->result == WATCH_BATCH_FAILED && pass->batch.kv_err == KV_E_CORRUPT &&
            node_is_damaged(pass->hub->options.node));
}

static void deliver_one(struct hub_pass *pass, struct hub_pass_range *r, struct watcher *w)
{
    struct hub *hub = pass->hub;
    if (pass->result == WATCH_BATCH_FULL && !pass->ranges->next &&
        w->next_revision == pass->first) {
        w->reads_next = true;
        hub_park(hub, w);
        return;
    }
    if (pass_must_split(pass) && pass->is_oversize && pass->watcher_count == 1)
        hub_drop(hub, w, 0);
    else if (pass_must_split(pass))
        list_push_back(&hub->oversize, &w->link);
    else if (pass->result != WATCH_BATCH_DONE ||
             hub_deliver(hub, w, &r->range, pass->batch.revision))
        hub_enqueue(hub, w);
    else
        hub_park(hub, w);
}

/* Returns false if the time slice ran out, in which case watchers may remain. */
static bool pass_deliver(struct hub_pass *pass, struct hub_slice *slice)
{
    for (; pass->unserved; pass->unserved = pass->unserved->next) {
        struct list *node;
        while ((node = list_pop_front(&pass->unserved->watchers))) {
            deliver_one(pass, pass->unserved, LIST_ENTRY(node, struct watcher, link));
            uint64_t steps = hub_delivery_steps(&pass->batch, pass->unserved->group);
            if (hub_slice_charge(slice, steps) || pass->hub->is_paused)
                return false;
        }
    }
    return true;
}

/* Returns false if the time slice ran out. */
static bool ready_deliver(struct hub *hub, struct hub_slice *slice)
{
    while (!list_is_empty(&hub->ready)) {
        struct hub_pass *pass = LIST_ENTRY(hub->ready.next, struct hub_pass, link);
        if (!pass_deliver(pass, slice))
            return false;
        list_remove(&pass->link);
        hub->pass_count--;
        pass_free(pass);
    }
    return true;
}

/* A revision that does not fit for many watchers may still fit for fewer. */
static void oversize_width_adjust(const struct hub_pass *pass)
{
    struct hub *hub = pass->hub;
    if (pass_must_split(pass))
        hub->oversize_watchers_max = (pass->watcher_count + 1) / 2;
    else if (hub->oversize_watchers_max <= HUB_PASS_WATCHERS_MAX / 2)
        hub->oversize_watchers_max *= 2;
    else
        hub->oversize_watchers_max = HUB_PASS_WATCHERS_MAX;
}

/* Called once the pass has been read. Its events are copies, so the view can be closed. */
static void pass_end(struct hub_pass *pass)
{
    struct hub *hub = pass->hub;
    if (pass->result == WATCH_BATCH_FAILED)
        node_read_error(hub->options.node, kv_view_kv(pass->view), pass->batch.kv_err);
    kv_view_close(pass->view);
    pass->view = NULL;
    while (watch_batch_take(&pass->batch)) {
    }
    if (pass->is_oversize)
        oversize_width_adjust(pass);
    pass->unserved = pass->ranges;
    list_push_back(&hub->ready, &pass->link);
}

/* ---- running a pass ---- */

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

static struct hub_pass *pass_new(struct hub *hub, bool is_oversize)
{
    struct hub_pass *pass = calloc(1, sizeof *pass);
    if (!pass)
        return NULL;
    pass->hub = hub;
    pass->is_oversize = is_oversize;
    hub->has_oversize_pass |= is_oversize;
    size_t memory_max = hub->options.memory_max / HUB_ALLOWANCE_PARTS;
    pass->job = (struct io_job){ .run = pass_run, .done = pass_done, .pool = IO_POOL_CHUNK };
    list_init(&pass->job.link);
    arena_init(&pass->arena, PASS_ARENA_BYTES_MAX);
    range_index_init(&pass->index, pass->buckets, PASS_BUCKETS, hub->index.seed);
    watch_batch_init(&pass->batch,
                     &(struct watch_batch_options){ .records_max = PASS_RECORDS_MAX,
                                                    .matches_max = HUB_MATCHES_MAX,
                                                    .bytes_max = PASS_BYTES_MAX,
                                                    .range_bytes_max = PASS_RANGE_BYTES_MAX,
                                                    .memory_max = memory_max });
    return pass;
}

/* Returns all watchers to their queue, and frees the pass. */
static void pass_abort(struct hub_pass *pass, struct list *queue)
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
    struct hub_pass *pass = pass_new(hub, queue == &hub->oversize);
    if (!pass)
        return;
    watchers_select(pass, queue, slice);
    struct keyspace_read read;
    if (pass->watcher_count == 0 ||
        keyspace_read_begin(hub->options.keyspace, NULL, &read) != KEYSPACE_READ_OK) {
        pass_abort(pass, queue);
        return;
    }
    pass->view = read.view;
    hub->counters.history_reads++;
    watch_batch_begin(&pass->batch, &pass->index, pass->view, pass->first, hub_live_upto(hub),
                      hub_history_start(hub));
    pass->result = kv_changes_need_store(&pass->batch.changes)
                       ? WATCH_BATCH_MORE
                       : watch_batch_fill(&pass->batch, PASS_STEPS_INLINE);
    hub->pass_count++;
    if (pass->result == WATCH_BATCH_MORE)
        io_offload(hub->options.io, &pass->job);
    else
        pass_end(pass);
}

/* Returns false if the time slice ran out. */
static bool resumed_enqueue(struct hub *hub, struct hub_slice *slice)
{
    struct list *node;
    while ((node = list_pop_front(&hub->resumed))) {
        hub_enqueue(hub, LIST_ENTRY(node, struct watcher, link));
        if (hub_slice_charge(slice, 1))
            return false;
    }
    return true;
}

static bool may_begin(const struct hub *hub, const struct list *queue)
{
    return !list_is_empty(queue) && hub->pass_count < HUB_PASSES_MAX &&
           !(queue == &hub->oversize && hub->has_oversize_pass);
}

/* Each stage makes some progress even if an earlier one has used up the slice. */
void hub_history_advance(struct hub *hub)
{
    struct hub_slice slice = hub_slice_begin(hub);
    bool is_placed = resumed_enqueue(hub, &slice);
    if (may_begin(hub, &hub->oversize))
        pass_begin(hub, &hub->oversize, &slice);
    struct list *queues[] = { &hub->near, &hub->far };
    size_t first = hub->counters.history_reads % 2; /* alternate, to share the last free pass */
    for (size_t i = first; i < first + 2; i++) {
        if (may_begin(hub, queues[i % 2]))
            pass_begin(hub, queues[i % 2], &slice);
    }
    if (!ready_deliver(hub, &slice) || !is_placed || may_begin(hub, &hub->near) ||
        may_begin(hub, &hub->far) || may_begin(hub, &hub->oversize))
        hub_want_turn(hub);
}

void hub_history_close(struct hub *hub)
{
    struct hub_slice unlimited = { .io = hub->options.io, .end_us = UINT64_MAX };
    bool is_done = ready_deliver(hub, &unlimited);
    ASSERT(is_done);
}

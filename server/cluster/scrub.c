#include "server/cluster/scrub.h"

#include <stdlib.h>

#include "base/log.h"
#include "base/number.h"
#include "proto/pb_arena.h"
#include "server/cluster/leader_rpc.h"
#include "server/node/replica/repair.h"
#include "server/node/replica/state.h"
#include "storage/store/scrub.h"

enum {
    /* 8 MiB/s, or about an hour for 30 GB, which a disk that can serve Holdfast does not notice. */
    STEP_BYTES = 512 << 10,
    STEP_MS = 64,
    /* Passes are not recorded on disk, so one follows each start, once the cache is warm. */
    FIRST_PASS_MS = 10 * 60 * 1000,
    RETRY_MS = 5000,
    RPC_BYTES_MAX = 1 << 20,
};

struct node_scrub {
    struct node *node;
    struct timer timer;
    uint64_t began_ms; /* of the pass; 0: none is running */
    struct node_rpc rpc;
    /* Owned by the job while it runs. */
    struct io_job job;
    struct kv *kv; /* retained, which keeps `store` open */
    struct store *store;
    struct store_scrub pass;
    enum store_err err;
};

static void schedule(struct node_scrub *s, uint64_t delay_ms)
{
    struct node *node = s->node;
    if (!node->is_draining && !io_timer_set(node->io, &s->timer, io_now_ms(node->io) + delay_ms))
        node_fail(node, EXIT_CODE_FAILURE, "cannot set a timer", "out of memory");
}

/* ---- repairing ---- */

static bool others_keep_quorum(const struct node *node,
                               const Holdfastpb__ClusterStateResponse *state)
{
    size_t voters = 0;
    size_t others = 0;
    for (size_t i = 0; i < state->n_members; i++) {
        const Holdfastpb__MemberState *member = state->members[i];
        bool is_other = member->votes && member->id != node->identity.member_id;
        if (is_other && !member->is_caught_up)
            return false;
        voters += member->votes != 0;
        others += is_other;
    }
    return others > voters / 2;
}

static void on_cluster_state(struct node_rpc *rpc, enum etcd_error error, struct slice response)
{
    struct node_scrub *s = LIST_ENTRY(rpc, struct node_scrub, rpc);
    struct arena arena;
    arena_init(&arena, RPC_BYTES_MAX);
    const void *state =
        error == ETCD_OK
            ? pb_arena_unpack(&arena, &holdfastpb__cluster_state_response__descriptor, response)
            : NULL;
    bool may_repair = state && others_keep_quorum(s->node, state);
    arena_done(&arena);
    if (may_repair && s->kv == s->node->kv)
        node_fail_damaged(s->node, "the scrub has found damage", store_scrub_subject(&s->pass));
    else
        schedule(s, RETRY_MS); /* the step is repeated, since compaction may remove the row */
}

static void on_damage(struct node_scrub *s)
{
    /* A LeaderRequest with an empty cluster_state. */
    static const uint8_t request[] = { HOLDFASTPB__LEADER_REQUEST__BODY_CLUSTER_STATE << 3 | 2, 0 };
    struct node *node = s->node;
    if (!node->counters.scrub_is_damaged)
        LOG_ERRORF(
            "the store is damaged. This member will restart and repair itself as soon as the "
            "other voters can spare it; with fewer than three, replace it or restore a backup",
            log_text("in", store_scrub_subject(&s->pass)));
    node->counters.scrub_is_damaged = 1;
    if (node_is_read_only(node)) {
        schedule(s, RETRY_MS);
        return;
    }
    s->rpc =
        (struct node_rpc){ .request = slice_of(request, sizeof request), .done = on_cluster_state };
    node_call_leader(node, &s->rpc);
}

/* ---- passes ---- */

static void pass_end(struct node_scrub *s)
{
    struct node *node = s->node;
    uint64_t took_ms = io_now_ms(node->io) - s->began_ms;
    LOG_INFOF("scrubbed the store", log_number("bytes", s->pass.bytes),
              log_number("took_ms", took_ms));
    node->counters.scrub_completed_s = node->io->ops->wall_ms(node->io) / 1000;
    store_scrub_done(&s->pass);
    s->began_ms = 0;
    uint64_t interval_ms = node->options.scrub_interval_ms;
    if (interval_ms > 0)
        schedule(s, interval_ms - min_u64(took_ms, interval_ms));
}

static void step_run(struct io_job *job)
{
    struct node_scrub *s = LIST_ENTRY(job, struct node_scrub, job);
    s->err = store_scrub_step(s->store, &s->pass, STEP_BYTES);
}

static void step_done(struct io_job *job)
{
    struct node_scrub *s = LIST_ENTRY(job, struct node_scrub, job);
    struct node *node = s->node;
    bool is_current = s->kv == node->kv;
    kv_release(s->kv);
    work_end(&node->work, WORK_JOB);
    if (node->is_draining || node->has_failed)
        return;
    if (s->err == STORE_E_CORRUPT && is_current) {
        on_damage(s);
        return;
    }
    node->counters.scrub_is_damaged &= s->err != STORE_OK;
    if (s->pass.phase == STORE_SCRUB_COMPLETE)
        pass_end(s);
    else
        schedule(s, s->err == STORE_OK ? STEP_MS : RETRY_MS);
}

static void on_timer(void *owner)
{
    struct node_scrub *s = owner;
    struct node *node = s->node;
    if (node->has_failed)
        return;
    if (work_is_active(&node->work, WORK_INSTALL) || node_repair_is_needed(node)) {
        schedule(s, RETRY_MS);
        return;
    }
    if (s->began_ms == 0)
        s->began_ms = io_now_ms(node->io);
    s->kv = node->kv;
    s->store = node->store;
    kv_retain(s->kv);
    node_job_begin(node, &s->job, step_run, step_done);
}

/* ---- module hooks ---- */

/* Members that start together must not all decide to repair themselves at the same moment. */
static void scrub_begin(struct node *node)
{
    uint64_t first_ms = min_u64(node->options.scrub_interval_ms, FIRST_PASS_MS);
    if (first_ms > 0)
        schedule(node->scrub, first_ms + node->identity.member_id % first_ms);
}

/* Acts on damage that a snapshot or base backup has met, even if regular passes are disabled. */
static void scrub_on_turn(struct node *node)
{
    struct node_scrub *s = node->scrub;
    if (s->began_ms != 0 || work_is_active(&node->work, WORK_INSTALL) || !node->store ||
        !store_is_damaged(node->store))
        return;
    s->began_ms = io_now_ms(node->io);
    schedule(s, 0);
}

static bool scrub_open(struct node *node)
{
    node->scrub = calloc(1, sizeof *node->scrub);
    if (!node->scrub)
        return false;
    node->scrub->node = node;
    timer_init(&node->scrub->timer, on_timer, node->scrub);
    return true;
}

static void scrub_stop(struct node *node)
{
    io_timer_cancel(node->io, &node->scrub->timer);
    node_cancel_rpc(&node->scrub->rpc);
}

static void scrub_done(struct node *node)
{
    if (!node->scrub)
        return;
    io_timer_cancel(node->io, &node->scrub->timer);
    store_scrub_done(&node->scrub->pass);
    free(node->scrub);
}

const struct node_module node_scrub_module = {
    .open = scrub_open,
    .on_peers_open = scrub_begin,
    .on_turn = scrub_on_turn,
    .drain = scrub_stop,
    .done = scrub_done,
};

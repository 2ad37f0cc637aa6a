#include "server/quota/module.h"

#include <stdlib.h>

#include "base/log.h"
#include "proto/pb_arena.h"
#include "proto/pb_value.h"
#include "server/node/replica/module.h"
#include "server/node/replica/state.h"
#include "server/quota/meter.h"
#include "server/quota/verdict.h"
#include "state/keyspace/growth.h"

constexpr uint64_t RETRY_MS = 100;
constexpr uint64_t SWEEP_INTERVAL_MS = 1000;
constexpr size_t VERDICTS_MAX = 64; /* per entry */
/* A step of the scan takes a few milliseconds. Tests shorten it along with the slices of apply. */
constexpr uint64_t STEP_SLICES = 16;
/* The growth that the leader must have seen before it names a scope, as a part of the quota. */
constexpr uint64_t EVIDENCE_PER_QUOTA = 50;

struct node_quota {
    struct node *node;
    uint64_t margin_writes;
    /* The job, which is a sweep or else a step of the meter. */
    struct io_job job;
    struct keyspace_read read; /* no view: no job is running */
    enum kv_err err;
    uint64_t job_due_ms;
    bool may_have_unmeasured;
    struct meter meter;
    struct growth_sweep *sweep;
    bool is_sweep_outdated; /* by a snapshot */
    int64_t swept_revision;
    uint64_t swept_ms;
    /* The leader's verdicts. */
    bool needs_review;
    uint64_t reviewed_sample; /* growth->end when the leader last looked for a culprit */
    uint64_t review_due_ms;
    bool is_proposing;
    struct request request;
    struct arena arena;
};

/* ---- the margin ---- */

/* Deleting a runaway's small keys can take several margins until the next compaction, and the cure
 * must not stop the other writers. A scope admits no new keys, so its tombstones are bounded. */
static uint64_t margin_used_bytes(const struct node *node, uint64_t used_bytes)
{
    uint64_t exempt = node->options.quota_bytes + keyspace_quotas(node->keyspace)->tombstone_bytes;
    return used_bytes > exempt ? used_bytes - exempt : 0;
}

enum machine_alarm_type node_space_alarm(const struct node *node, uint64_t more_bytes)
{
    uint64_t quota = node->options.quota_bytes;
    uint64_t used = quota == 0 ? 0 : node_used_bytes(node) + more_bytes;
    if (quota == 0 || used < quota)
        return MACHINE_ALARM_NONE;
    bool has_margin = node_machine_state(node)->feature_level >= MACHINE_LEVEL_1_0 &&
                      !machine_alarm_is_on(node_alarms(node), 0, MACHINE_ALARM_DISK);
    uint64_t margin = has_margin ? verdict_margin_bytes(quota) : 0;
    uint64_t margin_used = margin_used_bytes(node, used);
    if (margin_used >= margin)
        return MACHINE_ALARM_NOSPACE;
    return margin_used >= margin / 2 ? MACHINE_ALARM_MARGIN : MACHINE_ALARM_FULL;
}

void node_margin_write_add(struct node *node)
{
    node->quota->margin_writes++;
}

uint64_t node_margin_writes(const struct node *node)
{
    return node->quota->margin_writes;
}

/* ---- measuring ---- */

static void job_run(struct io_job *job)
{
    struct node_quota *n = LIST_ENTRY(job, struct node_quota, job);
    n->err = n->sweep ? growth_sweep_run(n->sweep, &n->read) : meter_run(&n->meter, &n->read);
}

static void job_done(struct io_job *job)
{
    struct node_quota *n = LIST_ENTRY(job, struct node_quota, job);
    struct node *node = n->node;
    if (!n->sweep)
        meter_end(&n->meter, keyspace_quotas(node->keyspace), n->err != KV_OK);
    else if (!n->is_sweep_outdated)
        growth_sweep_end(n->sweep, keyspace_growth(node->keyspace));
    if (n->err != KV_OK) {
        IGNORE(node_read_error(node, kv_view_kv(n->read.view), n->err), "no request is waiting");
        n->job_due_ms = io_now_ms(node->io) + SWEEP_INTERVAL_MS;
    }
    free(n->sweep);
    n->sweep = nullptr;
    kv_view_close(n->read.view);
    n->read.view = nullptr;
    work_end(&node->work, WORK_JOB);
    node_want_turn(node);
}

/* While the store is less than half full, the samples will be replaced before they matter. */
static bool sweep_is_due(const struct node_quota *n)
{
    const struct node *node = n->node;
    return keyspace_state(node->keyspace)->compact_revision != n->swept_revision &&
           node->options.quota_bytes > 0 &&
           node_used_bytes(node) >= node->options.quota_bytes / 2 &&
           io_now_ms(node->io) >= n->swept_ms + SWEEP_INTERVAL_MS;
}

static bool sweep_begin(struct node_quota *n)
{
    n->sweep = malloc(sizeof *n->sweep);
    if (!n->sweep)
        return false;
    growth_sweep_begin(n->sweep, keyspace_growth(n->node->keyspace));
    n->is_sweep_outdated = false;
    n->swept_revision = n->read.compact_revision;
    n->swept_ms = io_now_ms(n->node->io);
    return true;
}

static void job_begin_if_due(struct node_quota *n, struct quotas *quotas)
{
    struct node *node = n->node;
    if (n->read.view || machine_has_partial_entry(node->machine))
        return;
    n->may_have_unmeasured = n->may_have_unmeasured && meter_has_work(quotas);
    if (!n->may_have_unmeasured && !sweep_is_due(n))
        return;
    struct keyspace_read read;
    if (io_now_ms(node->io) < n->job_due_ms ||
        keyspace_read_begin(node->keyspace, nullptr, &read) != KEYSPACE_READ_OK) {
        node_want_turn_in(node, RETRY_MS);
        return;
    }
    n->read = read;
    if (n->may_have_unmeasured) {
        meter_begin(&n->meter, quotas, STEP_SLICES * node->options.slices.delete_keys);
    } else if (!sweep_begin(n)) {
        kv_view_close(n->read.view);
        n->read.view = nullptr;
        return;
    }
    node_job_begin(node, &n->job, job_run, job_done);
}

/* ---- the leader's verdicts ---- */

struct draft {
    size_t count;
    Holdfastpb__QuotaVerdict verdicts[VERDICTS_MAX];
    Holdfastpb__QuotaVerdict *pointers[VERDICTS_MAX];
};

static void draft_add(struct draft *d, struct slice prefix, enum quota_kind kind,
                      struct quota_verdict verdict)
{
    if (d->count == VERDICTS_MAX) /* the rest follow in the next entry */
        return;
    Holdfastpb__QuotaVerdict *v = &d->verdicts[d->count];
    holdfastpb__quota_verdict__init(v);
    v->prefix = pb_of_slice(prefix);
    v->is_nospace = kind == QUOTA_SCOPE;
    v->refuses_keys = verdict.refuses_keys;
    v->cleanup_bytes_per_s = verdict.cleanup_bytes_per_s;
    d->pointers[d->count++] = v;
}

static void on_proposed(struct request *request)
{
    struct node_quota *n = LIST_ENTRY(request, struct node_quota, request);
    n->is_proposing = false;
    n->needs_review = true;
    n->reviewed_sample = 0;
    if (request->reply.error != ETCD_OK)
        n->review_due_ms = io_now_ms(n->node->io) + RETRY_MS;
    node_want_turn(n->node);
}

static void propose(struct node_quota *n, const Holdfastpb__Command *command)
{
    arena_reset(&n->arena);
    n->request = (struct request){ .reply.arena = &n->arena, .done = on_proposed };
    n->is_proposing = true;
    if (pb_arena_pack(&n->arena, &command->base, &n->request.command)) {
        node_submit(n->node, &n->request);
    } else {
        n->request.reply.error = ETCD_E_BUSY;
        on_proposed(&n->request);
    }
}

/* Raises it for a member that is full, which will clear it again. */
static void no_space_propose(struct node_quota *n)
{
    const struct machine_alarms *alarms = node_alarms(n->node);
    Holdfastpb__AlarmChange change = HOLDFASTPB__ALARM_CHANGE__INIT;
    for (const struct machine_alarm *a = alarms->items; a < alarms->items + alarms->count; a++)
        if (a->type == MACHINE_ALARM_FULL && change.member_id != n->node->record.member_id)
            change.member_id = a->member;
    change.type = MACHINE_ALARM_NOSPACE;
    change.is_on = true;
    LOG_WARNF("the store is full, and no prefix stands out; NOSPACE applies to all keys");
    propose(n, &PB_COMMAND(ALARM, alarm, &change));
}

/* Another scope is the last resort before the alarm covers everything: until then, a busy prefix is
 * entitled to the margin. */
static bool wants_scope(const struct node *node, const struct quotas *quotas)
{
    uint64_t quota = node->options.quota_bytes;
    if (machine_alarm_is_on(node_alarms(node), 0, MACHINE_ALARM_NOSPACE))
        return false;
    return quotas->scope_count == 0 ||
           (quotas->scope_count < QUOTA_SCOPES_MAX &&
            margin_used_bytes(node, node_used_bytes(node)) >= verdict_margin_bytes(quota) / 4 * 3);
}

/* Returns false if there is too little evidence, or none that is new. */
static bool culprit_find(struct node_quota *n, struct quotas *quotas, struct slice *ret_prefix)
{
    const struct growth *growth = keyspace_growth(n->node->keyspace);
    if (growth->end == n->reviewed_sample)
        return false;
    n->reviewed_sample = growth->end;
    struct growth_summary summary = growth_summarise(growth, quotas);
    *ret_prefix = summary.prefix;
    return summary.samples >= GROWTH_SAMPLES_MIN &&
           summary.bytes >= growth->quota_bytes / EVIDENCE_PER_QUOTA;
}

/* The alarm outlasts a full store, until it has been well below its quota for a while. */
static enum verdict_fill store_fill(const struct node *node)
{
    if (machine_alarm_is_on(node_alarms(node), 0, MACHINE_ALARM_MARGIN))
        return VERDICT_PAST_HALF_MARGIN;
    return node_space_alarm(node, 0) == MACHINE_ALARM_NONE ? VERDICT_BELOW_LIMIT
                                                           : VERDICT_IN_MARGIN;
}

static void review(struct node_quota *n, struct quotas *quotas, bool is_full)
{
    struct node *node = n->node;
    struct quota_verdict on_scope = verdict_on_scope(node->options.quota_bytes, store_fill(node));
    struct draft d;
    struct slice culprit;
    d.count = 0;
    n->needs_review = false;
    if (is_full && wants_scope(node, quotas) && culprit_find(n, quotas, &culprit)) {
        if (culprit.size > 0) {
            /* Logs are read more widely than keys, so the prefix is left to `doctor`. */
            LOG_WARNF("the store is full; NOSPACE applies to the prefix that is filling it",
                      log_text("hint", "holdfastctl doctor"));
            draft_add(&d, culprit, QUOTA_SCOPE, on_scope);
        } else if (quotas->scope_count == 0) {
            no_space_propose(n);
            return;
        }
    }
    for (struct quota *q = quotas->items; q < quotas->items + quotas->count; q++) {
        struct quota_verdict v = q->kind == QUOTA_SCOPE ? on_scope : verdict_on_limit(q);
        if (v.refuses_keys != q->verdict.refuses_keys ||
            v.cleanup_bytes_per_s != q->verdict.cleanup_bytes_per_s)
            draft_add(&d, quota_prefix(q), q->kind, v);
    }
    Holdfastpb__QuotaVerdicts message = HOLDFASTPB__QUOTA_VERDICTS__INIT;
    message.verdicts = d.pointers;
    message.n_verdicts = d.count;
    if (d.count > 0)
        propose(n, &PB_COMMAND(QUOTA_VERDICTS, quota_verdicts, &message));
}

static void review_if_due(struct node_quota *n, struct quotas *quotas)
{
    struct node *node = n->node;
    bool is_full = machine_alarm_is_on(node_alarms(node), 0, MACHINE_ALARM_FULL);
    if (!is_full)
        n->reviewed_sample = 0;
    if (!(n->needs_review || is_full) || n->is_proposing || !node_may_extend_log(node))
        return;
    if (io_now_ms(node->io) < n->review_due_ms)
        node_want_turn_in(node, RETRY_MS);
    else
        review(n, quotas, is_full);
}

/* ---- the module ---- */

static void quota_on_turn(struct node *node)
{
    struct node_quota *n = node->quota;
    struct quotas *quotas = keyspace_quotas(node->keyspace);
    if (node->is_draining || node->has_failed)
        return;
    n->needs_review |= quotas->has_news;
    n->may_have_unmeasured |= quotas->has_news;
    quotas->has_news = false;
    job_begin_if_due(n, quotas);
    review_if_due(n, quotas);
}

static void quota_on_status(struct node *node, const struct raft_status *before)
{
    struct quotas *quotas = keyspace_quotas(node->keyspace);
    (void)before;
    for (size_t i = 0; i < quotas->count; i++) /* only a leader keeps it up to date */
        quotas->items[i].meter.low_bytes = 0;
    node->quota->needs_review = true;
    node->quota->reviewed_sample = 0;
}

static void quota_on_snapshot_installed(struct node *node, struct raft_pos pos)
{
    (void)pos;
    node->quota->is_sweep_outdated = true;
}

static enum exit_code quota_after_recovery(struct node *node, struct error *error)
{
    (void)error;
    keyspace_growth(node->keyspace)->quota_bytes = node->options.quota_bytes;
    return EXIT_CODE_OK;
}

static void quota_open(struct node *node)
{
    node->quota->node = node;
    arena_init(&node->quota->arena, 4 * VERDICTS_MAX * QUOTA_PREFIX_BYTES_MAX);
}

static void quota_done(struct node *node)
{
    meter_done(&node->quota->meter);
    arena_done(&node->quota->arena);
}

const struct node_module node_quota_module = {
    .state = NODE_STATE(quota),
    .open = quota_open,
    .after_recovery = quota_after_recovery,
    .on_status = quota_on_status,
    .on_snapshot_installed = quota_on_snapshot_installed,
    .on_turn = quota_on_turn,
    .done = quota_done,
};

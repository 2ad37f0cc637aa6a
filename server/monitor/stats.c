#include "server/monitor/stats.h"

#include <stdlib.h>

#include "base/assert.h"
#include "operations.pb-c.h"
#include "proto/pb_arena.h"
#include "server/api/caller.h"
#include "server/backup/archiver/archives.h"
#include "server/monitor/history.h"
#include "server/monitor/metrics.h"

enum { ANSWER_BYTES_MAX = 512 << 10 }; /* memory for an answer, while it is written */

/* ---- one's own ---- */

static uint64_t failures_of(const struct grpc_method_counters *c)
{
    uint64_t count = 0;
    for (size_t status = GRPC_OK + 1; status < GRPC_STATUS_COUNT; status++)
        count += c->finished[status];
    return count;
}

static bool fill_methods(const struct pages *p, struct arena *a,
                         Holdfastpb__MemberStatsResponse *to)
{
    const struct grpc_method_counters *counters = grpc_server_method_counters(p->gateway.grpc);
    size_t count = p->gateway.method_count;
    Holdfastpb__MethodStats *methods = arena_alloc(a, count * sizeof *methods);
    Holdfastpb__Times *times = arena_alloc(a, count * sizeof *times);
    to->methods = arena_alloc(a, count * sizeof *to->methods);
    if (!methods || !times || !to->methods)
        return false;
    for (size_t i = 0; i < count; i++) {
        if (counters[i].started == 0)
            continue;
        holdfastpb__method_stats__init(&methods[i]);
        metrics_fill_times(&times[i], &counters[i].times);
        methods[i].path = (char *)(uintptr_t)p->gateway.methods[i].grpc_path;
        methods[i].started = counters[i].started;
        methods[i].failed = failures_of(&counters[i]);
        methods[i].times = &times[i];
        to->methods[to->n_methods++] = &methods[i];
    }
    return true;
}

static int compare_slowest(const void *a, const void *b)
{
    const Holdfastpb__SlowRequest *const *one = a;
    const Holdfastpb__SlowRequest *const *other = b;
    return ((*one)->took_us < (*other)->took_us) - ((*one)->took_us > (*other)->took_us);
}

static bool fill_slowest(const struct services *s, struct arena *a,
                         Holdfastpb__MemberStatsResponse *to)
{
    uint64_t now_ms = io_now_ms(s->options.io);
    Holdfastpb__SlowRequest *calls = arena_alloc(a, SLOW_CALLS_MAX * sizeof *calls);
    to->slowest = arena_alloc(a, SLOW_CALLS_MAX * sizeof *to->slowest);
    if (!calls || !to->slowest)
        return false;
    for (size_t i = 0; i < SLOW_CALLS_MAX; i++) {
        const struct slow_call *from = &s->slowest[i];
        if (!from->method || now_ms - from->at_ms > SLOW_CALL_KEPT_MS)
            continue;
        holdfastpb__slow_request__init(&calls[i]);
        calls[i].unix_ms = from->wall_ms;
        calls[i].method = (char *)(uintptr_t)from->method->grpc_path;
        calls[i].took_us = from->took_us;
        calls[i].waited_ms = from->waited_ms;
        calls[i].status = from->status;
        to->slowest[to->n_slowest++] = &calls[i];
    }
    qsort(to->slowest, to->n_slowest, sizeof *to->slowest, compare_slowest);
    return true;
}

static bool fill_backup(const struct archives *archive, struct arena *a,
                        Holdfastpb__MemberStatsResponse *to)
{
    if (!archive)
        return true;
    struct archive_status status = archives_status(archive);
    to->backup = arena_alloc(a, sizeof *to->backup);
    if (!to->backup)
        return false;
    holdfastpb__backup_stats__init(to->backup);
    to->backup->restorable_ms = status.restorable_ms;
    to->backup->behind_ms = status.behind_ms;
    to->backup->base_age_ms = status.base_age_ms;
    to->backup->verification_age_ms = status.verification_age_ms;
    to->backup->trouble = (char *)(uintptr_t)status.trouble;
    return true;
}

static bool fill(const struct pages *p, uint64_t after_ms, struct arena *a,
                 Holdfastpb__MemberStatsResponse *to)
{
    const struct services *s = p->services;
    to->id = node_status(s->options.node).member_id;
    to->unix_ms = s->options.io->ops->wall_ms(s->options.io);
    to->version = (char *)(uintptr_t)HOLDFAST_VERSION;
    return metrics_fill(p, a, to) && fill_methods(p, a, to) && fill_slowest(s, a, to) &&
           fill_backup(p->archive, a, to) && history_fill(p->history, after_ms, a, to);
}

static bool tell(void *owner, const Holdfastpb__MemberStatsRequest *request, struct arena *a,
                 struct slice *ret_bytes)
{
    Holdfastpb__MemberStatsResponse response = HOLDFASTPB__MEMBER_STATS_RESPONSE__INIT;
    return fill(owner, request->after_ms, a, &response) &&
           pb_arena_pack(a, &response.base, ret_bytes);
}

void stats_begin(struct pages *p)
{
    p->services->pages = p;
    node_tell_stats(p->services->options.node, tell, p);
}

void stats_end(struct pages *p)
{
    p->services->pages = NULL;
    if (p->services->options.node)
        node_tell_stats(p->services->options.node, NULL, NULL);
}

/* ---- for clients ---- */

/* Outlives a cancelled call, because the other member does the work anyway. */
struct question {
    struct node_rpc ask;
    struct api_call *call; /* NULL: it is gone */
    uint64_t member;
    struct budget_detached charge; /* of BUDGET_MEMBER_RPCS */
};

static void reply(struct api_call *call, Holdfastpb__MemberStatsResponse *response)
{
    Etcdserverpb__ResponseHeader header = ETCDSERVERPB__RESPONSE_HEADER__INIT;
    service_fill_header(call->services, &header);
    response->header = &header;
    api_call_reply(call, &response->base);
}

static void reply_own(struct api_call *call, uint64_t after_ms)
{
    struct arena a;
    Holdfastpb__MemberStatsResponse response = HOLDFASTPB__MEMBER_STATS_RESPONSE__INIT;
    arena_init(&a, ANSWER_BYTES_MAX);
    if (fill(call->services->pages, after_ms, &a, &response))
        reply(call, &response);
    else
        api_call_finish(call, ETCD_E_RESPONSE_TOO_LARGE);
    arena_done(&a);
}

static void reply_bytes(struct api_call *call, struct slice bytes)
{
    struct arena a;
    arena_init(&a, ANSWER_BYTES_MAX);
    Holdfastpb__MemberStatsResponse *response = (Holdfastpb__MemberStatsResponse *)pb_arena_unpack(
        &a, &holdfastpb__member_stats_response__descriptor, bytes);
    if (response)
        reply(call, response);
    else
        api_call_finish(call, ETCD_E_RESPONSE_TOO_LARGE);
    arena_done(&a);
}

static void reply_other(const struct question *q, enum etcd_error error, struct slice bytes)
{
    Holdfastpb__MemberStatsResponse silent = HOLDFASTPB__MEMBER_STATS_RESPONSE__INIT;
    silent.id = q->member;
    silent.is_silent = true;
    if (error == ETCD_OK)
        error = caller_check_again(q->call);
    if (error == ETCD_OK)
        reply_bytes(q->call, bytes);
    else if (error == ETCD_E_UNHEALTHY || error == ETCD_E_TIMEOUT)
        reply(q->call, &silent);
    else
        api_call_finish(q->call, error);
}

static void on_answered(struct node_rpc *ask, enum etcd_error error, struct slice bytes)
{
    struct question *q = LIST_ENTRY(ask, struct question, ask);
    budget_detached_release(&q->charge, 1);
    if (q->call)
        reply_other(q, error, bytes);
    free(q);
}

static void on_gone(void *owner, struct api_call *call)
{
    struct question *q = owner;
    ASSERT(q->call == call);
    q->call = NULL;
}

static void ask_other(struct api_call *call, const Holdfastpb__MemberStatsRequest *request)
{
    /* A copy, so that a client cannot load the peer link with unknown fields. */
    Holdfastpb__MemberStatsRequest known = HOLDFASTPB__MEMBER_STATS_REQUEST__INIT;
    known.id = request->id;
    known.after_ms = request->after_ms;
    Holdfastpb__Question question = HOLDFASTPB__QUESTION__INIT;
    question.question_case = HOLDFASTPB__QUESTION__QUESTION_MEMBER_STATS;
    question.member_stats = &known;
    struct budget_account *account = api_call_account(call);
    struct question *q = calloc(1, sizeof *q);
    if (!q || !pb_arena_pack(call->arena, &question.base, &q->ask.question) ||
        !budget_take(account, BUDGET_MEMBER_RPCS, 1)) {
        free(q);
        api_call_finish(call, ETCD_E_TOO_MANY_REQUESTS);
        return;
    }
    budget_detach(&q->charge, account, BUDGET_MEMBER_RPCS, 1);
    q->call = call;
    q->member = request->id;
    q->ask.done = on_answered;
    api_call_on_gone(call, on_gone, q);
    node_call_member(call->services->options.node, request->id, &q->ask);
}

void service_operations_member_stats(struct api_call *call, const ProtobufCMessage *request)
{
    const Holdfastpb__MemberStatsRequest *r = (const Holdfastpb__MemberStatsRequest *)request;
    const struct services *s = call->services;
    if (r->id != 0 && !membership_by_id(node_membership(s->options.node), r->id))
        api_call_finish(call, ETCD_E_MEMBER_NOT_FOUND);
    else if (r->id != 0 && r->id != node_status(s->options.node).member_id)
        ask_other(call, r);
    else
        reply_own(call, r->after_ms);
}

/* holdfastpb.Operations/MemberStats: the statistics of this member or another one. */
#include <stdlib.h>

#include "base/assert.h"
#include "proto/pb_arena.h"
#include "server/api/caller.h"
#include "server/cluster/leader_rpc.h"
#include "server/services/gather.h"
#include "server/services/handlers.h"

/* A request to another member. It outlives a cancelled call, because that member does the work
 * anyway. */
struct stats_query {
    struct node_rpc rpc;
    struct api_call *call; /* NULL: it has ended */
    uint64_t member;
    struct budget_detached charge; /* of BUDGET_MEMBER_RPCS */
};

static void reply(struct api_call *call, Holdfastpb__MemberStatsResponse *response)
{
    Etcdserverpb__ResponseHeader header = api_header(call->api);
    response->header = &header;
    service_report_redact(call, response);
    api_call_reply(call, &response->base);
}

static void reply_own(struct api_call *call, const Holdfastpb__MemberStatsRequest *request)
{
    struct arena a;
    Holdfastpb__MemberStatsResponse response = HOLDFASTPB__MEMBER_STATS_RESPONSE__INIT;
    arena_init(&a, SERVICE_REPORT_BYTES_MAX);
    if (services_of(call)->fill_stats(services_of(call)->stats_owner, request, &a, &response))
        reply(call, &response);
    else
        api_call_finish(call, ETCD_E_RESPONSE_TOO_LARGE);
    arena_done(&a);
}

static void reply_bytes(struct api_call *call, struct slice bytes)
{
    struct arena a;
    arena_init(&a, SERVICE_REPORT_BYTES_MAX);
    Holdfastpb__MemberStatsResponse *response = (Holdfastpb__MemberStatsResponse *)pb_arena_unpack(
        &a, &holdfastpb__member_stats_response__descriptor, bytes);
    if (response)
        reply(call, response);
    else
        api_call_finish(call, ETCD_E_RESPONSE_TOO_LARGE);
    arena_done(&a);
}

static void reply_other(const struct stats_query *q, enum etcd_error error, struct slice bytes)
{
    Holdfastpb__MemberStatsResponse unreachable = HOLDFASTPB__MEMBER_STATS_RESPONSE__INIT;
    unreachable.id = q->member;
    unreachable.is_unreachable = true;
    if (error == ETCD_OK)
        error = caller_check_again(q->call);
    if (error == ETCD_OK)
        reply_bytes(q->call, bytes);
    else if (error == ETCD_E_UNHEALTHY || error == ETCD_E_TIMEOUT)
        reply(q->call, &unreachable);
    else
        api_call_finish(q->call, error);
}

static void on_response(struct node_rpc *rpc, enum etcd_error error, struct slice bytes)
{
    struct stats_query *q = LIST_ENTRY(rpc, struct stats_query, rpc);
    budget_detached_release(&q->charge, 1);
    if (q->call)
        reply_other(q, error, bytes);
    free(q);
}

static void on_cancel(void *owner, struct api_call *call)
{
    struct stats_query *q = owner;
    ASSERT(q->call == call);
    q->call = NULL;
}

static void query_other(struct api_call *call, const Holdfastpb__MemberStatsRequest *request)
{
    /* Copy the known fields, so that a client cannot flood the peer link with unknown ones. */
    Holdfastpb__MemberStatsRequest known = HOLDFASTPB__MEMBER_STATS_REQUEST__INIT;
    known.id = request->id;
    known.after_ms = request->after_ms;
    known.probes_witness = request->probes_witness;
    known.lists_standbys = request->lists_standbys;
    known.lists_traffic = request->lists_traffic;
    known.lists_backups = request->lists_backups;
    Holdfastpb__LeaderRequest forwarded = HOLDFASTPB__LEADER_REQUEST__INIT;
    forwarded.body_case = HOLDFASTPB__LEADER_REQUEST__BODY_MEMBER_STATS;
    forwarded.member_stats = &known;
    struct budget_account *account = api_call_account(call);
    struct stats_query *q = calloc(1, sizeof *q);
    if (!q || !pb_arena_pack(call->arena, &forwarded.base, &q->rpc.request) ||
        !budget_take(account, BUDGET_MEMBER_RPCS, 1)) {
        free(q);
        api_call_finish(call, ETCD_E_TOO_MANY_REQUESTS);
        return;
    }
    budget_detach(&q->charge, account, BUDGET_MEMBER_RPCS, 1);
    q->call = call;
    q->member = request->id;
    q->rpc.done = on_response;
    api_call_on_cancel(call, on_cancel, q);
    node_call_member(call->api->options.node, request->id, &q->rpc);
}

void service_operations_member_stats(struct api_call *call, const ProtobufCMessage *request)
{
    const Holdfastpb__MemberStatsRequest *r = (const Holdfastpb__MemberStatsRequest *)request;
    const struct api *api = call->api;
    bool needs_root = r->lists_standbys || r->lists_backups || r->forgets_standby[0] != '\0' ||
                      (r->lists_traffic && !r->gathers && !r->assesses);
    enum etcd_error error = needs_root ? caller_check(call, ACCESS_ADMIN, NULL) : ETCD_OK;
    if (error != ETCD_OK)
        api_call_finish(call, error);
    else if (r->gathers || r->assesses)
        service_gather(call, r);
    else if (r->id != 0 && !membership_by_id(node_membership(api->options.node), r->id))
        api_call_finish(call, ETCD_E_MEMBER_NOT_FOUND);
    else if (r->id != 0 && r->id != node_status(api->options.node).member_id)
        query_other(call, r);
    else
        reply_own(call, r);
}

#include "server/services/gather.h"

#include <stdlib.h>

#include "base/number.h"
#include "proto/pb_arena.h"
#include "server/api/caller.h"
#include "server/cluster/leader_rpc.h"
#include "server/health/message.h"

struct gather_query {
    struct node_rpc rpc;
    struct gather *gather;
    Holdfastpb__ClockOffset clock;
};

struct gather {
    struct api_call *call; /* NULL: it has ended */
    struct io *io;
    bool assesses;
    uint64_t sent_wall_ms;
    uint32_t charged;
    uint32_t pending;
    struct budget_detached charge;
    struct arena arena;
    struct gather_query queries[RAFT_MEMBERS_MAX];
    Holdfastpb__MemberStatsRequest request;
    Holdfastpb__MemberStatsResponse *reports[RAFT_MEMBERS_MAX];
    size_t report_count;
};

/* ---- redaction ---- */

static char nothing[] = "";

static bool is_root(struct api_call *call)
{
    struct caller_perms perms;
    bool has_all = caller_perms_ref(call, &perms) == ETCD_OK && perms.has_all;
    caller_perms_unref(&perms);
    return has_all;
}

/* Keeps what any user can learn from the member list and the statistics. */
static void state_redact(Holdfastpb__ClusterStateResponse *state)
{
    state->n_spares = 0;
    if (state->witness)
        state->witness->problem = nothing;
    for (size_t i = 0; i < state->n_members; i++) {
        Holdfastpb__MemberState *m = state->members[i];
        m->zone = nothing;
        m->is_in_maintenance = false;
        m->leader_priority = 0;
        m->replaces = 0;
        m->n_links = 0;
    }
}

/* Removes what would help an attacker. A repository's errors may quote a URL with a password. */
void service_report_redact(struct api_call *call, Holdfastpb__MemberStatsResponse *report)
{
    static char redacted[] = "the details require the root role";
    Holdfastpb__BackupStats *backup = report->backup;
    if (is_root(call))
        return;
    report->security = NULL;
    report->traffic = nullptr;
    report->n_standbys = 0;
    report->n_nospace_prefixes = report->n_full_quotas = report->growing_prefix.len = 0;
    if (backup)
        backup->repository = nothing;
    if (backup && backup->error[0] != '\0')
        backup->error = redacted;
    if (backup && backup->fence_error[0] != '\0')
        backup->fence_error = redacted;
    if (report->view)
        report->view->is_restricted = true;
    if (report->view && report->view->state)
        state_redact(report->view->state);
}

/* ---- the response ---- */

static void reply_assessment(struct gather *g, const Holdfastpb__MemberStatsResponse *own)
{
    Holdfastpb__MemberStatsResponse response = HOLDFASTPB__MEMBER_STATS_RESPONSE__INIT;
    const struct health_source source = { .response = own };
    struct health *health = malloc(sizeof *health);
    if (health) {
        health_assess(&(struct health_input){ .sources = &source, .count = 1 }, health);
        response.assessment = health_message(health, &g->arena);
    }
    response.header = own->header;
    if (response.assessment)
        api_call_reply(g->call, &response.base);
    else
        api_call_finish(g->call, ETCD_E_RESPONSE_TOO_LARGE);
    free(health);
}

static void reply(struct gather *g)
{
    const struct services *s = services_of(g->call);
    Holdfastpb__MemberStatsResponse own = HOLDFASTPB__MEMBER_STATS_RESPONSE__INIT;
    Holdfastpb__ClockOffset clock = HOLDFASTPB__CLOCK_OFFSET__INIT;
    enum etcd_error error = s->fill_stats ? caller_check_again(g->call) : ETCD_E_STOPPED;
    if (error == ETCD_OK && !s->fill_stats(s->stats_owner, &g->request, &g->arena, &own))
        error = ETCD_E_RESPONSE_TOO_LARGE;
    if (error != ETCD_OK) {
        api_call_finish(g->call, error);
        return;
    }
    Etcdserverpb__ResponseHeader header = api_header(g->call->api);
    own.header = &header;
    own.clock = &clock;
    own.reports = g->reports;
    own.n_reports = g->report_count;
    service_report_redact(g->call, &own);
    for (size_t i = 0; i < g->report_count; i++)
        service_report_redact(g->call, g->reports[i]);
    if (g->assesses)
        reply_assessment(g, &own);
    else
        api_call_reply(g->call, &own.base);
}

/* ---- the requests ---- */

static void gather_unref(struct gather *g)
{
    if (--g->pending > 0)
        return;
    budget_detached_release(&g->charge, g->charged);
    if (g->call)
        reply(g);
    arena_done(&g->arena);
    free(g);
}

static void on_response(struct node_rpc *rpc, enum etcd_error error, struct slice bytes)
{
    struct gather_query *q = LIST_ENTRY(rpc, struct gather_query, rpc);
    struct gather *g = q->gather;
    Holdfastpb__MemberStatsResponse *report = NULL;
    if (error == ETCD_OK && g->call)
        report = (Holdfastpb__MemberStatsResponse *)pb_arena_unpack(
            &g->arena, &holdfastpb__member_stats_response__descriptor, bytes);
    if (report) { /* both clocks are rounded down to a millisecond */
        holdfastpb__clock_offset__init(&q->clock);
        q->clock.ms_min = (int64_t)(report->unix_ms - g->io->ops->wall_ms(g->io) - 1);
        q->clock.ms_max = (int64_t)(report->unix_ms - g->sent_wall_ms + 1);
        report->clock = &q->clock;
        g->reports[g->report_count++] = report;
    }
    if (error == ETCD_E_STOPPED && g->call) {
        api_call_finish(g->call, error);
        g->call = NULL;
    }
    gather_unref(g);
}

static void on_cancel(void *owner, struct api_call *call)
{
    struct gather *g = owner;
    ASSERT(g->call == call);
    g->call = NULL;
}

/* Copies the known fields, so that a client cannot flood the peer links with unknown ones. */
static bool request_pack(struct gather *g, const Holdfastpb__MemberStatsRequest *request,
                         bool for_root, struct slice *ret_bytes)
{
    Holdfastpb__LeaderRequest forwarded = HOLDFASTPB__LEADER_REQUEST__INIT;
    size_t size = strnlen(request->forgets_standby, PEER_URL_BYTES_MAX);
    char *address = arena_zalloc(&g->arena, size + 1);
    if (!address)
        return false;
    holdfastpb__member_stats_request__init(&g->request);
    g->request.gathers = g->request.lists_standbys = true;
    g->request.after_ms = request->assesses
                              ? g->sent_wall_ms - min_u64(g->sent_wall_ms, HEALTH_HISTORY_MS)
                              : request->after_ms;
    g->request.lists_traffic = for_root && (request->lists_traffic || request->assesses);
    g->request.probes_witness = request->probes_witness;
    g->request.forgets_standby = memcpy(address, request->forgets_standby, size);
    forwarded.body_case = HOLDFASTPB__LEADER_REQUEST__BODY_MEMBER_STATS;
    forwarded.member_stats = &g->request;
    return pb_arena_pack(&g->arena, &forwarded.base, ret_bytes);
}

void service_gather(struct api_call *call, const Holdfastpb__MemberStatsRequest *request)
{
    struct node *node = call->api->options.node;
    const struct membership *m = node_membership(node);
    struct budget_account *account = api_call_account(call);
    uint32_t count = m->member_count > 0 ? m->member_count : 1;
    struct gather *g = calloc(1, sizeof *g);
    if (!g || !budget_take(account, BUDGET_MEMBER_RPCS, count)) {
        free(g);
        api_call_finish(call, ETCD_E_TOO_MANY_REQUESTS);
        return;
    }
    budget_detach(&g->charge, account, BUDGET_MEMBER_RPCS, count);
    arena_init(&g->arena, (size_t)count * SERVICE_REPORT_BYTES_MAX);
    g->charged = count;
    g->pending = 1;
    g->io = call->api->options.io;
    g->assesses = request->assesses;
    g->sent_wall_ms = g->io->ops->wall_ms(g->io);
    struct slice bytes = { 0 };
    if (request_pack(g, request, is_root(call), &bytes)) {
        g->call = call;
        api_call_on_cancel(call, on_cancel, g);
    } else {
        api_call_finish(call, ETCD_E_TOO_MANY_REQUESTS);
    }
    for (uint32_t i = 0; i < m->member_count && g->call; i++) {
        if (m->members[i].id == node_status(node).member_id)
            continue;
        g->queries[i].gather = g;
        g->queries[i].rpc = (struct node_rpc){ .request = bytes, .done = on_response };
        g->pending++;
        node_call_member_within(node, m->members[i].id, &g->queries[i].rpc, SERVICE_GATHER_MS);
    }
    gather_unref(g);
}

#include "server/monitor/stats.h"
#include "server/cluster/forming.h"

#include <stdlib.h>

#include "operations.pb-c.h"
#include "proto/pb_arena.h"
#include "rpc/wire/tls.h"
#include "server/backup/archiver/archives.h"
#include "server/cluster/leader_rpc.h"
#include "server/monitor/history.h"
#include "server/monitor/metrics.h"
#include "server/node/witness.h"

static uint64_t failures_of(const struct grpc_method_counters *c)
{
    uint64_t count = 0;
    for (size_t status = GRPC_OK + 1; status < GRPC_STATUS_COUNT; status++)
        count += c->finished[status];
    return count;
}

static bool fill_methods(const struct monitor *p, struct arena *a,
                         Holdfastpb__MemberStatsResponse *to)
{
    const struct grpc_method_counters *counters = grpc_server_method_counters(p->gateway.grpc);
    size_t count = p->gateway.method_count;
    Holdfastpb__MethodStats *methods = arena_alloc(a, count * sizeof *methods);
    Holdfastpb__Histogram *times = arena_alloc(a, count * sizeof *times);
    to->methods = arena_alloc(a, count * sizeof *to->methods);
    if (!methods || !times || !to->methods)
        return false;
    for (size_t i = 0; i < count; i++) {
        if (counters[i].started == 0)
            continue;
        holdfastpb__method_stats__init(&methods[i]);
        metrics_fill_hist(&times[i], &counters[i].times);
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
    const Holdfastpb__SlowRequest *const *left = a;
    const Holdfastpb__SlowRequest *const *right = b;
    return ((*left)->took_us < (*right)->took_us) - ((*left)->took_us > (*right)->took_us);
}

static bool fill_slowest(const struct api *api, struct arena *a,
                         Holdfastpb__MemberStatsResponse *to)
{
    uint64_t now_ms = io_now_ms(api->options.io);
    Holdfastpb__SlowRequest *calls = arena_alloc(a, SLOW_CALLS_MAX * sizeof *calls);
    to->slowest = arena_alloc(a, SLOW_CALLS_MAX * sizeof *to->slowest);
    if (!calls || !to->slowest)
        return false;
    for (size_t i = 0; i < SLOW_CALLS_MAX; i++) {
        const struct slow_call *from = &api->slowest[i];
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
    to->backup->error = (char *)(uintptr_t)status.last_error;
    to->backup->fence_error = (char *)(uintptr_t)status.fence_error;
    return true;
}

static bool fill_certificate(const struct tls *tls, struct arena *a,
                             Holdfastpb__CertificateStats **ret_stats)
{
    int64_t days_left = tls ? tls_days_left(tls, TLS_EXPIRY_CERT) : TLS_NO_EXPIRY;
    if (days_left == TLS_NO_EXPIRY)
        return true;
    Holdfastpb__CertificateStats *stats = arena_alloc(a, sizeof *stats);
    if (!stats)
        return false;
    holdfastpb__certificate_stats__init(stats);
    stats->days_left = days_left;
    *ret_stats = stats;
    return true;
}

static bool fill_tls(const struct monitor *p, struct arena *a, Holdfastpb__MemberStatsResponse *to)
{
    to->tls = arena_alloc(a, sizeof *to->tls);
    if (!to->tls)
        return false;
    holdfastpb__tls_stats__init(to->tls);
    return fill_certificate(p->tls_clients, a, &to->tls->clients) &&
           fill_certificate(p->tls_members, a, &to->tls->peers);
}

static bool fill(void *owner, const Holdfastpb__MemberStatsRequest *request, struct arena *a,
                 Holdfastpb__MemberStatsResponse *to)
{
    const struct monitor *p = owner;
    const struct api *api = p->api;
    if (request->probes_witness)
        node_witness_refresh(api->options.node);
    to->id = node_status(api->options.node).member_id;
    to->history = node_history(api->options.node).id;
    to->unix_ms = api->options.io->ops->wall_ms(api->options.io);
    to->version = (char *)(uintptr_t)HOLDFAST_VERSION;
    return metrics_fill(p, a, to) && fill_methods(p, a, to) && fill_slowest(api, a, to) &&
           fill_backup(p->archive, a, to) && fill_tls(p, a, to) &&
           history_fill(p->history, request->after_ms, a, to);
}

static bool on_peer_request(void *owner, const Holdfastpb__MemberStatsRequest *request,
                            struct arena *a, struct slice *ret_bytes)
{
    Holdfastpb__MemberStatsResponse response = HOLDFASTPB__MEMBER_STATS_RESPONSE__INIT;
    return fill(owner, request, a, &response) && pb_arena_pack(a, &response.base, ret_bytes);
}

void stats_begin(struct monitor *p)
{
    p->services->fill_stats = fill;
    p->services->stats_owner = p;
    node_set_stats_handler(p->api->options.node, on_peer_request, p);
}

void stats_end(struct monitor *p)
{
    p->services->fill_stats = NULL;
    if (p->api->options.node)
        node_set_stats_handler(p->api->options.node, NULL, NULL);
}

#include "server/monitor/stats.h"
#include "server/api/sketch.h"
#include "server/cluster/forming.h"

#include <stdlib.h>

#include "backup/format/keys.h"
#include "base/number.h"
#include "operations.pb-c.h"
#include "proto/pb_arena.h"
#include "proto/pb_value.h"
#include "rpc/wire/tls.h"
#include "server/archiver/archives.h"
#include "server/archiver/inventory.h"
#include "server/cluster/cluster_state.h"
#include "server/cluster/leader_rpc.h"
#include "server/health/health.h"
#include "server/monitor/history.h"
#include "server/monitor/metrics.h"
#include "server/monitor/quotas.h"
#include "server/node/witness.h"
#include "server/standby/log_sender.h"
#include "server/standby/probe.h"
#include "server/standby/standby.h"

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

static bool fill_traffic(const struct api *api, struct arena *a,
                         Holdfastpb__MemberStatsResponse *to)
{
    to->traffic = sketch_summarize(api->sketch, io_now_ms(api->options.io), a);
    return to->traffic != nullptr;
}

static bool fill_settings(const struct monitor *p, struct arena *a, Holdfastpb__SecurityStats *to)
{
    const struct monitor_setting files[] = {
        { "trusted-ca-file", tls_file_status(p->tls_clients, TLS_FILE_CA).digest },
        { "peer-trusted-ca-file", tls_file_status(p->tls_members, TLS_FILE_CA).digest },
        { "client-crl-file", tls_file_status(p->tls_clients, TLS_FILE_CRL).digest },
        { "peer-crl-file", tls_file_status(p->tls_members, TLS_FILE_CRL).digest },
    };
    enum { FILES = sizeof files / sizeof files[0], COUNT = FILES + MONITOR_SETTINGS };
    Holdfastpb__SecuritySetting *settings = arena_alloc(a, COUNT * sizeof *settings);
    to->settings = arena_alloc(a, COUNT * sizeof *to->settings);
    if (!settings || !to->settings)
        return false;
    for (size_t i = 0; i < COUNT; i++) {
        const struct monitor_setting *from = i < FILES ? &files[i] : &p->settings[i - FILES];
        holdfastpb__security_setting__init(&settings[i]);
        settings[i].flag = (char *)(uintptr_t)from->flag;
        settings[i].value = from->value;
        to->settings[to->n_settings++] = &settings[i];
    }
    return true;
}

static bool fill_security(const struct monitor *p, struct arena *a,
                          Holdfastpb__MemberStatsResponse *to)
{
    const struct api *api = p->api;
    const struct backup_keys *keys = api->options.backup_keys;
    to->security = arena_alloc(a, sizeof *to->security);
    if (!to->security)
        return false;
    holdfastpb__security_stats__init(to->security);
    to->security->has_auth = api_auth(api)->is_enabled;
    to->security->accepts_any_peer = api->options.accepts_any_peer;
    to->security->has_backup_keys = keys && keys->recipient_count > 0;
    if (p->unsafe) /* packing only reads it */
        to->security->unsafe_settings = (char *)(uintptr_t)p->unsafe->message;
    if (keys)
        to->security->backup_recipients = pb_of_slice(
            slice_of(keys->recipients, keys->recipient_count * sizeof keys->recipients[0]));
    return fill_settings(p, a, to->security);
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
    to->backup->lacks_verification = status.lacks_verification;
    to->backup->failed_verification_age_ms = status.failed_verification_age_ms;
    to->backup->restore_ms = status.restore_ms;
    to->backup->drill_age_ms = status.drill_age_ms;
    to->backup->is_on_member_disk = archives_are_local(archive);
    to->backup->repository = (char *)(uintptr_t)archives_public_url(archive);
    to->backup->lacks_keys = status.lacks_keys;
    to->backup->error = (char *)(uintptr_t)status.last_error;
    to->backup->fence_error = (char *)(uintptr_t)status.fence_error;
    return true;
}

static bool fill_bases(const struct inventory_listing *l, struct arena *a,
                       Holdfastpb__BackupInventory *to)
{
    Holdfastpb__BaseBackupStats *bases = arena_alloc(a, INVENTORY_ITEMS_MAX * sizeof *bases);
    to->bases = arena_alloc(a, INVENTORY_ITEMS_MAX * sizeof *to->bases);
    if (!bases || !to->bases)
        return false;
    for (size_t i = 0; i < l->base_count; i++) {
        holdfastpb__base_backup_stats__init(&bases[i]);
        bases[i].unix_ms = l->bases[i].wall_ms;
        bases[i].revision = l->bases[i].revision;
        bases[i].bytes = l->bases[i].file_bytes;
        to->bases[to->n_bases++] = &bases[i];
    }
    to->bases_omitted = l->bases_omitted;
    return true;
}

static bool fill_restore_points(const struct inventory_listing *l, struct arena *a,
                                Holdfastpb__BackupInventory *to)
{
    Holdfastpb__RestorePointStats *points = arena_alloc(a, INVENTORY_ITEMS_MAX * sizeof *points);
    to->restore_points = arena_alloc(a, INVENTORY_ITEMS_MAX * sizeof *to->restore_points);
    if (!points || !to->restore_points)
        return false;
    for (size_t i = 0; i < l->restore_point_count; i++) {
        const struct restore_point *from = &l->restore_points[i];
        holdfastpb__restore_point_stats__init(&points[i]);
        points[i].name = (char *)(uintptr_t)from->name;
        points[i].revision = from->revision;
        points[i].created_ms = from->created_ms;
        points[i].is_authentic = from->is_authentic;
        to->restore_points[to->n_restore_points++] = &points[i];
    }
    to->restore_points_omitted = l->restore_points_omitted;
    return true;
}

static bool fill_inventory(struct archives *archive, struct arena *a,
                           Holdfastpb__MemberStatsResponse *to)
{
    if (!archive)
        return true;
    const struct inventory *inventory = archives_inventory(archive);
    const struct inventory_listing *l = inventory->latest;
    to->inventory = arena_alloc(a, sizeof *to->inventory);
    if (!to->inventory)
        return false;
    holdfastpb__backup_inventory__init(to->inventory);
    to->inventory->is_listing = inventory->job.is_running;
    if (!l)
        return true;
    to->inventory->unix_ms = l->wall_ms;
    to->inventory->timeline = (char *)(uintptr_t)l->timeline.name;
    to->inventory->since_ms = l->since_ms;
    to->inventory->error = (char *)(uintptr_t)l->error.message;
    return fill_bases(l, a, to->inventory) && fill_restore_points(l, a, to->inventory);
}

static bool fill_readiness(struct readiness_report report, struct arena *a,
                           Holdfastpb__Readiness **ret_readiness)
{
    *ret_readiness = arena_alloc(a, sizeof **ret_readiness);
    if (*ret_readiness)
        **ret_readiness = readiness_encode(&report);
    return *ret_readiness != NULL;
}

/* A standby that has stopped polling may be down, so its last report soon counts for nothing. */
static bool fill_relayed_readiness(const struct log_sender_standby *from, uint64_t now_ms,
                                   struct arena *a, Holdfastpb__StandbyStats *to)
{
    struct readiness_report report = from->readiness;
    uint64_t age_ms = now_ms - from->probed_ms;
    if (from->probed_ms == 0 || age_ms > 3 * PROBE_INTERVAL_MS)
        return true;
    report.behind_ms += age_ms;
    report.passed_age_ms += min_u64(age_ms, UINT64_MAX - report.passed_age_ms);
    return fill_readiness(report, a, &to->readiness);
}

static bool fill_standbys(const struct monitor *p, struct arena *a,
                          Holdfastpb__MemberStatsResponse *to)
{
    if (!p->log_sender)
        return true;
    const struct log_sender_standby *from = log_sender_standbys(p->log_sender);
    uint64_t now_ms = io_now_ms(p->api->options.io);
    uint64_t applied = node_machine_state(p->api->options.node)->applied.index;
    Holdfastpb__StandbyStats *standbys = arena_alloc(a, LOG_SENDER_STANDBYS_MAX * sizeof *standbys);
    to->standbys = arena_alloc(a, LOG_SENDER_STANDBYS_MAX * sizeof *to->standbys);
    if (!standbys || !to->standbys)
        return false;
    for (size_t i = 0; i < LOG_SENDER_STANDBYS_MAX; i++) {
        if (from[i].peer_url[0] == '\0')
            continue;
        holdfastpb__standby_stats__init(&standbys[i]);
        standbys[i].peer_url = (char *)(uintptr_t)from[i].peer_url;
        standbys[i].entries_behind = applied - min_u64(applied, from[i].index);
        standbys[i].silent_ms = from[i].served_ms != 0 ? now_ms - from[i].served_ms : UINT64_MAX;
        standbys[i].unseen_ms =
            from[i].seen_ms != 0 ? max_u64(now_ms - from[i].seen_ms, 1) : UINT64_MAX;
        standbys[i].is_promoting = from[i].is_promoting;
        if (from[i].timeline_in_doubt > node_lineage(p->api->options.node)->timeline)
            standbys[i].timeline_in_doubt = from[i].timeline_in_doubt;
        if (!fill_relayed_readiness(&from[i], now_ms, a, &standbys[i]))
            return false;
        to->standbys[to->n_standbys++] = &standbys[i];
    }
    return true;
}

static void standby_forget(struct log_sender *sender, const char *address)
{
    for (size_t i = 0; i < LOG_SENDER_STANDBYS_MAX; i++)
        if (slice_equal(health_address(slice_of_text(log_sender_standbys(sender)[i].peer_url)),
                        health_address(slice_of_text(address))))
            log_sender_forget(sender, i);
}

static bool fill_view(const struct monitor *p, struct arena *a, Holdfastpb__MemberStatsResponse *to)
{
    to->view = node_view(p->api->options.node, a);
    if (!to->view)
        return false;
    to->view->revision = api_header(p->api).revision;
    if (p->host_id)
        to->view->host = (char *)(uintptr_t)p->host_id;
    return true;
}

static bool fill_tls_file(const struct tls *tls, enum tls_file which, struct arena *a,
                          Holdfastpb__CertificateStats **ret_stats)
{
    struct tls_file_status status = tls_file_status(tls, which);
    if (!status.is_loaded)
        return true;
    Holdfastpb__CertificateStats *stats = arena_alloc(a, sizeof *stats);
    if (!stats)
        return false;
    holdfastpb__certificate_stats__init(stats);
    stats->days_left = status.days_left;
    stats->digest = status.digest;
    stats->is_due = status.urgency >= TLS_URGENCY_DUE;
    stats->is_critical = status.urgency == TLS_URGENCY_CRITICAL;
    *ret_stats = stats;
    return true;
}

static bool fill_tls(const struct monitor *p, struct arena *a, Holdfastpb__MemberStatsResponse *to)
{
    to->tls = arena_alloc(a, sizeof *to->tls);
    if (!to->tls)
        return false;
    holdfastpb__tls_stats__init(to->tls);
    return fill_tls_file(p->tls_clients, TLS_FILE_CERT, a, &to->tls->clients) &&
           fill_tls_file(p->tls_members, TLS_FILE_CERT, a, &to->tls->peers) &&
           fill_tls_file(p->tls_clients, TLS_FILE_CA, a, &to->tls->clients_ca) &&
           fill_tls_file(p->tls_members, TLS_FILE_CA, a, &to->tls->peers_ca) &&
           fill_tls_file(p->tls_clients, TLS_FILE_CRL, a, &to->tls->clients_crl) &&
           fill_tls_file(p->tls_members, TLS_FILE_CRL, a, &to->tls->peers_crl);
}

static bool fill(void *owner, const Holdfastpb__MemberStatsRequest *request, struct arena *a,
                 Holdfastpb__MemberStatsResponse *to)
{
    const struct monitor *p = owner;
    const struct api *api = p->api;
    if (request->probes_witness)
        node_witness_refresh(api->options.node);
    if (request->forgets_standby[0] != '\0' && p->log_sender)
        standby_forget(p->log_sender, request->forgets_standby);
    if (!fill_security(p, a, to))
        return false;
    to->id = node_status(api->options.node).member_id;
    to->history = node_history(api->options.node).id;
    to->unix_ms = api->options.io->ops->wall_ms(api->options.io);
    to->version = (char *)(uintptr_t)HOLDFAST_VERSION;
    return metrics_fill(p, a, to) && fill_methods(p, a, to) && fill_slowest(api, a, to) &&
           fill_backup(p->archive, a, to) && fill_tls(p, a, to) &&
           quotas_fill(api->options.node, a, to) &&
           (!p->standby ||
            fill_readiness(standby_status(p->standby).readiness, a, &to->readiness)) &&
           (!request->gathers || fill_view(p, a, to)) &&
           (!request->lists_standbys || fill_standbys(p, a, to)) &&
           (!request->lists_traffic || fill_traffic(api, a, to)) &&
           (!request->lists_backups || fill_inventory(p->archive, a, to)) &&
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

/* Metrics that exist only for compatibility with etcd's dashboards and alerts, including
 * third-party ones. */
#include <inttypes.h>

#include "server/monitor/metrics_internal.h"
#include "server/monitor/process.h"
#include "server/services/methods.h"

/* The bucket bound nearest to etcd's 100 ms threshold for a slow apply. */
enum { SLOW_APPLY_NS = 128000000 };

static const struct grpc_method_counters *calls_of(const struct monitor *p, const char *path)
{
    size_t count;
    const struct api_method *methods = service_methods(&count);
    size_t i = 0;
    while (i + 1 < count && strcmp(methods[i].grpc_path, path) != 0)
        i++;
    return &grpc_server_method_counters(p->gateway.grpc)[i];
}

static uint64_t calls_open(const struct grpc_method_counters *calls)
{
    uint64_t open = calls->started;
    for (size_t status = 0; status < GRPC_STATUS_COUNT; status++)
        open -= calls->finished[status];
    return open;
}

static uint64_t count_above(const struct histogram *h, uint64_t bound_ns)
{
    uint64_t count = 0;
    for (size_t i = 0; i <= HISTOGRAM_BOUNDS; i++)
        if ((uint64_t)HISTOGRAM_FIRST_NS << i > bound_ns)
            count += h->counts[i];
    return count;
}

/* Counts live keys one store block at a time, like a client's count-only request for all keys. */
static uint64_t keys_live(struct node *node)
{
    struct kv_view *view;
    struct kv_counting counting = { .on_loop = true, .steps_left = 1000 };
    const struct kv_range all = { .end_is_open = true,
                                  .revision = node_machine_state(node)->revision };
    uint64_t count = 0;
    bool is_known = false;
    if (kv_view_open(node_kv(node), &view) != KV_OK)
        return 0;
    enum kv_err err = kv_view_count(view, &all, &counting, &count, &is_known);
    kv_view_close(view);
    return err == KV_OK && is_known ? count : 0;
}

static void write_checks(FILE *out, const struct probes *p)
{
    metrics_write_help(out, "etcd_server_healthcheck", "gauge",
                       "Result of the most recent health check (1 or 0).");
    for (enum probe_endpoint endpoint = 0; endpoint < PROBE_HEALTH; endpoint++) {
        for (enum probe_check check = 0; check < PROBE_CHECK_COUNT; check++) {
            const struct probe_counts *t = &p->counts[endpoint][check];
            if (t->passed + t->failed > 0)
                fprintf(out, "etcd_server_healthcheck{name=\"%s\",type=\"%s\"} %d\n",
                        probe_check_name(check), probe_endpoint_name(endpoint), t->last_passed);
        }
    }
    metrics_write_help(out, "etcd_server_healthchecks_total", "counter",
                       "Health checks, by result.");
    for (enum probe_endpoint endpoint = 0; endpoint < PROBE_HEALTH; endpoint++) {
        for (enum probe_check check = 0; check < PROBE_CHECK_COUNT; check++) {
            const struct probe_counts *t = &p->counts[endpoint][check];
            const char *name = probe_check_name(check);
            const char *type = probe_endpoint_name(endpoint);
            if (t->passed > 0)
                fprintf(out,
                        "etcd_server_healthchecks_total{name=\"%s\",status=\"success\",type=\"%s\"}"
                        " %" PRIu64 "\n",
                        name, type, t->passed);
            if (t->failed > 0)
                fprintf(out,
                        "etcd_server_healthchecks_total{name=\"%s\",status=\"error\",type=\"%s\"}"
                        " %" PRIu64 "\n",
                        name, type, t->failed);
        }
    }
}

void metrics_write_etcd(const struct monitor *p, FILE *out)
{
    write_checks(out, &p->probes);
    struct node *node = p->api->options.node;
    const struct keyspace_counts *machine = keyspace_counts(node_keyspace(node));
    const struct node_counters counters = node_counters(node);
    const struct process_usage process = process_usage();
    const struct grpc_method_counters *ranges = calls_of(p, "/etcdserverpb.KV/Range");
    const struct {
        const char *name;
        const char *type;
        const char *help;
        uint64_t value;
    } rows[] = {
        { "etcd_mvcc_put_total", "counter", "Puts applied, including those in transactions.",
          machine->puts },
        { "etcd_mvcc_delete_total", "counter", "Deletes applied, including those in transactions.",
          machine->deletes },
        { "etcd_mvcc_txn_total", "counter", "Transactions applied.", machine->txns },
        { "etcd_mvcc_range_total", "counter", "Range requests served by this member.",
          ranges->finished[GRPC_OK] },
        { "etcd_debugging_mvcc_total_put_size_in_bytes", "gauge",
          "Total size of the keys and values put.", machine->put_bytes },
        { "etcd_debugging_mvcc_keys_total", "gauge", "Number of live keys.", keys_live(node) },
        { "etcd_debugging_mvcc_events_total", "counter", "Events delivered to watchers.",
          hub_counters(p->services->watches.hub).events },
        { "etcd_debugging_mvcc_watch_stream_total", "gauge", "Open watch streams.",
          calls_open(calls_of(p, "/etcdserverpb.Watch/Watch")) },
        { "etcd_debugging_lease_granted_total", "counter", "Leases granted.",
          machine->leases_granted },
        { "etcd_debugging_lease_revoked_total", "counter", "Leases revoked or expired.",
          machine->leases_ended },
        { "etcd_debugging_lease_renewed_total", "counter",
          "Lease keepalives served by this member.",
          calls_of(p, "/etcdserverpb.Lease/LeaseKeepAlive")->sent },
        { "etcd_debugging_server_lease_expired_total", "counter",
          "Leases that this member expired while it was the leader.", counters.leases_expired },
        { "etcd_server_slow_apply_total", "counter", "Applies that took longer than 128 ms.",
          count_above(&counters.apply_times, SLOW_APPLY_NS) },
        { "etcd_server_slow_read_indexes_total", "counter",
          "Linearizable reads that timed out waiting for the leader's confirmation.",
          counters.reads_timed_out },
        { "etcd_server_read_indexes_failed_total", "counter",
          "Linearizable reads that timed out waiting for the leader's confirmation.",
          counters.reads_timed_out },
        { "etcd_server_heartbeat_send_failures_total", "counter",
          "Heartbeats sent at least one interval late, which indicates an overloaded leader.",
          counters.heartbeats_late },
        { "os_fd_used", "gauge", "Number of open file descriptors.", process.fds_open },
        { "os_fd_limit", "gauge", "Maximum number of open file descriptors.", process.fds_max },
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        metrics_write_help(out, rows[i].name, rows[i].type, rows[i].help);
        fprintf(out, "%s %" PRIu64 "\n", rows[i].name, rows[i].value);
    }
}

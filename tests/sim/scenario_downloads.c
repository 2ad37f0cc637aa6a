/* Snapshot downloads: their rate limit, and clients that stop reading. */
#include "maintenance.pb-c.h"
#include "tests/sim/scenario.h"

constexpr uint64_t PAUSE_MS = 5 * 60 * 1000;

static void on_chunk(void *, struct slice)
{
}

/* Starts a download from node 0, which the client does not read. Other requests go to node 1. */
static struct scenario_op *download_begin(struct scenario_run *s)
{
    const Etcdserverpb__SnapshotRequest request = ETCDSERVERPB__SNAPSHOT_REQUEST__INIT;
    scenario_host(s, 1)->snapshot_bytes_per_s = 16 << 20; /* for values that do not compress */
    /* With the slices that a seed may draw, deleting all keys takes longer than a request may. */
    for (uint32_t i = 0; i < s->sim->options.node_count; i++)
        scenario_host(s, i)->slices = daemon_sizes_default().slices;
    scenario_start(s);
    scenario_write_bulk(s, 1);
    scenario_get(s, 0, "opens the connection");
    if (!scenario_has_failed(s))
        sim_client_set_window(s->clients[0], 0);
    s->patience_ms = 2 * PAUSE_MS;
    struct scenario_op *op =
        scenario_begin(s, 0, "/etcdserverpb.Maintenance/Snapshot", &request.base);
    op->call.message = on_chunk;
    scenario_advance(s, 10000);
    return op;
}

static void compact_all(struct scenario_run *s)
{
    const struct scenario_response *deleted =
        scenario_await(s, scenario_begin_delete(s, 1, "k", "l"));
    scenario_expect(s, deleted->is_ok, "the delete failed: %s", deleted->text);
    scenario_compact(s, 1, deleted->revision);
}

static const struct scenario_response *download_resume(struct scenario_run *s,
                                                       struct scenario_op *op)
{
    if (!scenario_has_failed(s))
        sim_client_set_window(s->clients[0], 4 << 20);
    return scenario_await(s, op);
}

static void test_paused_download(struct scenario_run *s)
{
    struct scenario_op *op = download_begin(s);
    scenario_advance(s, PAUSE_MS / 2);
    compact_all(s);
    scenario_advance(s, PAUSE_MS / 2);
    scenario_expect(s, download_resume(s, op)->is_ok, "the download failed: %s", op->response.text);
}

static uint64_t compaction_backlog(struct scenario_run *s)
{
    return node_counters(sim_host_node(scenario_host(s, 0))).compaction_backlog;
}

/* The quota holds all writes, but those during the pause take more than half of the free space. */
static void test_paused_download_space(struct scenario_run *s)
{
    scenario_host(s, 0)->flags.quota_bytes = 40 << 20;
    struct scenario_op *op = download_begin(s);
    compact_all(s);
    scenario_write_bulk(s, 1);
    scenario_write_bulk(s, 1);
    scenario_advance(s, 10000);
    scenario_expect(s, compaction_backlog(s) > 0, "the download did not delay the compaction");
    scenario_advance(s, PAUSE_MS / 2);
    scenario_expect(s, compaction_backlog(s) == 0, "the download still delays the compaction");
    scenario_expect(s, download_resume(s, op)->status == GRPC_UNAVAILABLE,
                    "the download ended with \"%s\"", op->response.text);
}

static void test_idle_download(struct scenario_run *s)
{
    const Etcdserverpb__SnapshotRequest request = ETCDSERVERPB__SNAPSHOT_REQUEST__INIT;
    scenario_host(s, 0)->snapshot_bytes_per_s = 128 << 10; /* a chunk per second */
    scenario_start(s);
    scenario_write_bulk(s, 0);
    s->patience_ms = 20000;
    struct scenario_op *op =
        scenario_begin(s, 0, "/etcdserverpb.Maintenance/Snapshot", &request.base);
    op->call.message = on_chunk;
    scenario_expect(s, scenario_await(s, op)->is_ok, "the download failed: %s", op->response.text);
}

const struct scenario scenarios_of_downloads[] = {
    { "idle-download", "the rate limit does not slow a snapshot while no client writes",
      test_idle_download, .nodes = 1, .is_long = true },
    { "paused-download", "a snapshot survives a long pause of its reader, and a compaction",
      test_paused_download, .nodes = 3, .is_long = true },
    { "paused-download-space", "a paused snapshot gives way once it holds too much space",
      test_paused_download_space, .nodes = 3, .is_long = true },
    {},
};

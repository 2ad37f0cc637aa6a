#include "server/monitor/history.h"

#include <stdlib.h>

#include "rpc/loop/loop.h"
#include "server/monitor/process.h"

/* The counters as of the last sample. */
struct totals {
    uint64_t now_us;
    uint64_t reads;
    uint64_t writes;
    uint64_t watch_events;
    uint64_t cpu_us;
    uint64_t refused;
    uint64_t timed_out;
    uint64_t connections_refused;
    struct histogram calls;
    struct histogram syncs;
    struct histogram rtts;
    struct histogram turns;
};

struct history {
    const struct loop_counters *loop;
    struct totals last;
    uint64_t sample_count; /* ever taken; the ring holds the newest */
    uint64_t change_count;
    Holdfastpb__Sample samples[HISTORY_SAMPLES];
    Holdfastpb__LeaderChange leader_changes[HISTORY_LEADER_CHANGES];
};

struct history *history_new(const struct loop_counters *loop)
{
    struct history *h = calloc(1, sizeof *h);
    if (h)
        h->loop = loop;
    return h;
}

void history_free(struct history *h)
{
    free(h);
}

/* ---- writing ---- */

static void histogram_merge(struct histogram *to, const struct histogram *from)
{
    for (size_t i = 0; i <= HISTOGRAM_BOUNDS; i++)
        to->counts[i] += from->counts[i];
}

static void read_calls(struct totals *t, const struct grpc_server *grpc)
{
    const struct grpc_method_counters *counters = grpc_server_method_counters(grpc);
    size_t count;
    const struct api_method *methods = service_methods(&count);
    for (size_t i = 0; i < count; i++) {
        static const char keys[] = "/etcdserverpb.KV/";
        if (strncmp(methods[i].grpc_path, keys, sizeof keys - 1) != 0)
            continue;
        *(methods[i].access == API_READS_KEYS ? &t->reads : &t->writes) += counters[i].started;
        if (!(methods[i].traits & API_SERVER_STREAMS))
            histogram_merge(&t->calls, &counters[i].times);
    }
}

static void add_sample(struct history *h, const struct services *s, const struct grpc_server *grpc,
                       uint64_t now_us)
{
    struct io *io = s->api.options.io;
    struct node_counters node = node_counters(s->api.options.node);
    const struct grpc_counters *calls = grpc_server_counters(grpc);
    struct totals now = {
        .now_us = now_us,
        .watch_events = hub_counters(s->watches.hub).events,
        .syncs = node.journal_times,
        .rtts = node.round_trips,
        .cpu_us = process_cpu_us(),
        .refused = node.requests_refused + calls->calls_busy + calls->calls_refused,
        .timed_out = node.requests_timed_out,
        .connections_refused = calls->connections.refused,
    };
    const struct totals *last = &h->last;
    read_calls(&now, grpc);
    if (h->loop)
        now.turns = h->loop->turn_times;
    Holdfastpb__Sample *sample = &h->samples[h->sample_count++ % HISTORY_SAMPLES];
    holdfastpb__sample__init(sample);
    sample->unix_ms = io->ops->wall_ms(io);
    sample->revision = api_header(&s->api).revision;
    sample->span_ms = (uint32_t)((now_us - last->now_us) / 1000);
    sample->reads = (uint32_t)(now.reads - last->reads);
    sample->writes = (uint32_t)(now.writes - last->writes);
    sample->watch_events = (uint32_t)(now.watch_events - last->watch_events);
    sample->call_p50_us = (uint32_t)histogram_quantile_us(&now.calls, &last->calls, 0.5);
    sample->call_p99_us = (uint32_t)histogram_quantile_us(&now.calls, &last->calls, 0.99);
    sample->sync_p99_us = (uint32_t)histogram_quantile_us(&now.syncs, &last->syncs, 0.99);
    sample->rtt_p99_us = (uint32_t)histogram_quantile_us(&now.rtts, &last->rtts, 0.99);
    sample->pause_us = (uint32_t)histogram_quantile_us(&now.turns, &last->turns, 1);
    sample->cpu_us = (uint32_t)(now.cpu_us - last->cpu_us);
    sample->refused = (uint32_t)(now.refused - last->refused);
    sample->timed_out = (uint32_t)(now.timed_out - last->timed_out);
    sample->connections_refused = (uint32_t)(now.connections_refused - last->connections_refused);
    sample->store_bytes = node_used_bytes(s->api.options.node);
    h->last = now;
}

static void add_leader_change(struct history *h, const struct services *s, struct raft_status raft)
{
    const Holdfastpb__LeaderChange *last =
        h->change_count > 0 ? &h->leader_changes[(h->change_count - 1) % HISTORY_LEADER_CHANGES]
                            : NULL;
    if (last ? last->term == raft.term && last->leader == raft.leader : raft.leader == 0)
        return;
    Holdfastpb__LeaderChange *change =
        &h->leader_changes[h->change_count++ % HISTORY_LEADER_CHANGES];
    holdfastpb__leader_change__init(change);
    change->unix_ms = s->api.options.io->ops->wall_ms(s->api.options.io);
    change->term = raft.term;
    change->leader = raft.leader;
}

void history_turn_end(struct history *h, const struct services *s, const struct grpc_server *grpc)
{
    struct io *io = s->api.options.io;
    uint64_t now_us = io_now_ms(io) * 1000;
    add_leader_change(h, s, node_status(s->api.options.node).raft);
    if (h->last.now_us == 0)
        h->last.now_us = now_us;
    else if (now_us - h->last.now_us >= HISTORY_STEP_MS * UINT64_C(1000))
        add_sample(h, s, grpc, now_us);
}

/* ---- reading ---- */

bool history_fill(const struct history *h, uint64_t after_ms, struct arena *a,
                  Holdfastpb__MemberStatsResponse *response)
{
    uint64_t sample = h->sample_count > HISTORY_SAMPLES ? h->sample_count - HISTORY_SAMPLES : 0;
    uint64_t change =
        h->change_count > HISTORY_LEADER_CHANGES ? h->change_count - HISTORY_LEADER_CHANGES : 0;
    response->samples = arena_alloc(a, HISTORY_SAMPLES * sizeof *response->samples);
    response->leader_changes =
        arena_alloc(a, HISTORY_LEADER_CHANGES * sizeof *response->leader_changes);
    if (!response->samples || !response->leader_changes)
        return false;
    for (; sample < h->sample_count; sample++) {
        const Holdfastpb__Sample *entry = &h->samples[sample % HISTORY_SAMPLES];
        if (entry->unix_ms > after_ms) /* packing only reads it */
            response->samples[response->n_samples++] = (Holdfastpb__Sample *)(uintptr_t)entry;
    }
    for (; change < h->change_count; change++)
        response->leader_changes[response->n_leader_changes++] =
            (Holdfastpb__LeaderChange *)(uintptr_t)&h
                ->leader_changes[change % HISTORY_LEADER_CHANGES];
    return true;
}

#include "server/cluster/leader_load.h"

#include "base/number.h"
#include "server/cluster/measure.h"
#include "server/node/replica/state.h"

enum {
    /* What a healthy CPU needs at most. Turns are bounded (I10). */
    US_PER_REQUEST = 20, /* for each request per second */
    BYTES_PER_REQUEST = 16 << 10,
    TURNS_MAX_US = 100 * 1000,
    LAGS_PER_PING = 4, /* a timer waits for half a turn, and a ping and its reply for two */
    /* Links that cannot carry this much are degraded, not overloaded. */
    QUEUE_BYTES_PER_S_MIN = 128 << 10,
    PROBE_VALID_MS = 4000, /* until its ping has left the figures */
};

static void rate_update(struct leader_rate *rate, uint64_t total)
{
    uint64_t added = rate->total != 0 && total > rate->total ? total - rate->total : 0;
    rate->per_s = (7 * rate->per_s + added * 1000 / MEASURE_INTERVAL_MS) / 8;
    rate->total = total;
}

void leader_load_update(struct leader_load *load, const struct node *node,
                        const struct placement_matrix *m, uint32_t leader,
                        const struct placement_verdict *verdict)
{
    const struct placement_score *best = &verdict->scores[verdict->successor];
    struct node_counters counters = node_counters(node);
    rate_update(&load->requests, raft_last_pos(node->raft).index + counters.reads_served);
    rate_update(&load->bytes, counters.peers.sent_bytes + counters.peers.received_bytes);
    bool has_probed =
        load->probe.ended_ms != 0 && io_now_ms(node->io) < load->probe.ended_ms + PROBE_VALID_MS;
    /* A probe holds back writes itself. */
    bool is_behind =
        !load->probe.is_running && !has_probed && placement_has_backlog(m, best->commit_us);
    if (!is_behind && !verdict->has_slow_links) {
        load->carried_per_s = load->bytes.per_s;
        load->has_collapsed = false;
    }
    /* Overload raises the delay, but does not lower the throughput. */
    load->has_collapsed |= is_behind && 2 * load->bytes.per_s < load->carried_per_s;

    uint32_t lag_peak_us;
    uint64_t lag_us = node_measure_lag_us(node, &lag_peak_us);
    uint64_t link_us = verdict->scores[leader].link_us;
    uint64_t requests_per_s = load->requests.per_s + load->bytes.per_s / BYTES_PER_REQUEST;
    load->is_throttled = is_behind && node_measure_majority_is_near(node, best->link_us);
    load->needs_probe = !has_probed && !load->is_throttled && !load->has_collapsed &&
                        load->bytes.per_s >= QUEUE_BYTES_PER_S_MIN;
    load->explained_us =
        min_u64(LAGS_PER_PING * lag_us, min_u64(requests_per_s * US_PER_REQUEST, TURNS_MAX_US));
    if (io_now_ms(node->io) < load->flooded_until_ms)
        load->explained_us = LAGS_PER_PING * (uint64_t)lag_peak_us;
    if (has_probed)
        load->explained_us +=
            link_us - min_u64(link_us, load->probe.rtt_us + LAGS_PER_PING * lag_us);
    if (load->is_throttled) /* a long turn also makes a slow ping */
        load->explained_us += LAGS_PER_PING * (lag_peak_us - lag_us);
}

#include "server/node/replica/snapshot_window.h"

#include "base/number.h"
#include "rpc/peer/peer.h"

enum {
    PAUSE_MS = 100,                                   /* for the receiver to write a batch */
    HEADROOM_BYTES_MAX = PEER_BULK_BYTES_MAX / 4 * 3, /* it may all wait in the link's queue */
};

static uint64_t bytes_before(const struct snapshot_window *w, uint64_t seq)
{
    uint64_t bytes = 0;
    for (uint64_t i = w->acked_seq; i < seq; i++)
        bytes += w->chunks[i % SNAPSHOT_WINDOW_MAX].bytes;
    return bytes;
}

bool snapshot_window_allows(const struct snapshot_window *w, uint64_t seq)
{
    uint64_t count = seq - w->acked_seq;
    if (count < SNAPSHOT_WINDOW_MIN)
        return true;
    return count < SNAPSHOT_WINDOW_MAX &&
           bytes_before(w, seq) < min_u64(w->link_bytes, w->peer_bytes);
}

void snapshot_window_on_sent(struct snapshot_window *w, uint64_t seq, size_t bytes, uint64_t now_ms)
{
    if (seq < w->sent_seq)
        return; /* the ack may be for the first copy, so timing this one would overrate the link */
    w->chunks[seq % SNAPSHOT_WINDOW_MAX] = (struct snapshot_window_chunk){
        .sent_ms = now_ms,
        .bytes = bytes,
        .inflight_bytes = bytes_before(w, seq) + bytes,
    };
    w->sent_seq = seq + 1;
}

void snapshot_window_on_acked(struct snapshot_window *w, uint64_t next_seq, uint64_t now_ms)
{
    ASSERT(w->acked_seq < next_seq && next_seq <= w->sent_seq);
    const struct snapshot_window_chunk *chunk = &w->chunks[(next_seq - 1) % SNAPSHOT_WINDOW_MAX];
    w->acked_seq = next_seq;
    w->rtt_ms = max_u64(now_ms - chunk->sent_ms, 1);
    if (w->rtt_ms_min == 0 || w->rtt_ms < w->rtt_ms_min)
        w->rtt_ms_min = w->rtt_ms;
    uint64_t path_bytes = chunk->inflight_bytes * w->rtt_ms_min / w->rtt_ms;
    uint64_t pause_bytes = chunk->inflight_bytes * PAUSE_MS / w->rtt_ms;
    w->link_bytes = path_bytes + min_u64(path_bytes + pause_bytes, HEADROOM_BYTES_MAX);
}

void snapshot_window_on_loss(struct snapshot_window *w)
{
    w->link_bytes = 0;
}

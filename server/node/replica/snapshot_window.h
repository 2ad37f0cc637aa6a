/* snapshot_window.h: limits the unacknowledged bytes of an outgoing snapshot to what the link
 * needs.
 *
 * Each acknowledgement measures the delivery rate, as in BBR (Cardwell et al., 2016). The window is
 * that rate times the shortest round trip, plus headroom that lets the rate grow and covers the
 * receiver's pauses for its disk. Sizes are those on the wire. A zeroed struct is ready for use.
 *
 * Bounds: SNAPSHOT_WINDOW_MIN to SNAPSHOT_WINDOW_MAX chunks. The last may exceed the byte limit. */
#ifndef SERVER_NODE_REPLICA_SNAPSHOT_WINDOW_H
#define SERVER_NODE_REPLICA_SNAPSHOT_WINDOW_H

#include "storage/snapshot/source.h"

enum { SNAPSHOT_WINDOW_MIN = 4 }; /* chunks that every receiver buffers */

struct snapshot_window {
    uint64_t peer_bytes; /* advertised by the receiver; set by the caller */
    uint64_t link_bytes;
    uint64_t rtt_ms; /* the latest, including time spent in queues */
    uint64_t rtt_ms_min;
    uint64_t acked_seq; /* the receiver has all chunks before this one */
    uint64_t sent_seq;  /* the first chunk that was never sent */
    struct snapshot_window_chunk {
        uint64_t sent_ms;
        uint64_t bytes;
        uint64_t inflight_bytes; /* when it was sent, including itself */
    } chunks[SNAPSHOT_WINDOW_MAX];
};

/* Whether chunk `seq` may be sent; acked_seq <= seq <= sent_seq. */
bool snapshot_window_allows(const struct snapshot_window *w, uint64_t seq);

void snapshot_window_on_sent(struct snapshot_window *w, uint64_t seq, size_t bytes,
                             uint64_t now_ms);

/* Requires acked_seq < next_seq <= sent_seq. */
void snapshot_window_on_acked(struct snapshot_window *w, uint64_t next_seq, uint64_t now_ms);

/* Shrinks the window to its minimum, until the next acknowledgement. */
void snapshot_window_on_loss(struct snapshot_window *w);

#endif

#include "server/node/replica/snapshot_window.h"

#include <criterion/criterion.h>

#include "base/number.h"

enum { CHUNK_BYTES = 256 << 10, CHUNKS = 1000 };

/* Returns the most chunks in flight on a link that carries one every chunk_ms. */
static uint64_t transfer(struct snapshot_window *w, uint64_t chunk_ms, uint64_t rtt_ms)
{
    uint64_t ack_ms[CHUNKS];
    uint64_t now_ms = 0;
    uint64_t free_ms = 0;
    uint64_t most = 0;
    while (w->sent_seq < CHUNKS) {
        if (snapshot_window_allows(w, w->sent_seq)) {
            free_ms = max_u64(free_ms, now_ms) + chunk_ms;
            ack_ms[w->sent_seq] = free_ms + rtt_ms;
            snapshot_window_on_sent(w, w->sent_seq, CHUNK_BYTES, now_ms);
            most = max_u64(most, w->sent_seq - w->acked_seq);
        } else {
            now_ms = ack_ms[w->acked_seq];
            snapshot_window_on_acked(w, w->acked_seq + 1, now_ms);
        }
    }
    return most;
}

Test(snapshot_window, follows_the_link_and_the_receiver)
{
    static const struct {
        const char *rule;
        uint64_t peer_bytes, chunk_ms, rtt_ms, chunks_min, chunks_max;
    } rows[] = {
        { "four chunks until the receiver states its limit", 0, 5, 200, 4, 4 },
        { "the receiver's limit holds", 2 << 20, 5, 200, 8, 8 },
        { "a long link is filled", 16 << 20, 5, 200, 41, 64 },
        { "a slow link is not flooded", 16 << 20, 500, 200, 4, 4 },
        { "the excess fits in the link's queue", 16 << 20, 1, 1, 4, 31 },
        { "the count is bounded", UINT32_MAX, 1, 1000, 64, 64 },
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct snapshot_window w = { .peer_bytes = rows[i].peer_bytes };
        uint64_t most = transfer(&w, rows[i].chunk_ms, rows[i].rtt_ms);
        cr_assert(most >= rows[i].chunks_min && most <= rows[i].chunks_max, "%s", rows[i].rule);
        snapshot_window_on_loss(&w);
        cr_assert_not(snapshot_window_allows(&w, w.acked_seq + SNAPSHOT_WINDOW_MIN));
    }
}

Test(snapshot_window, a_resent_chunk_is_timed_from_its_first_copy)
{
    struct snapshot_window w = { 0 };
    snapshot_window_on_sent(&w, 0, CHUNK_BYTES, 0);
    snapshot_window_on_sent(&w, 0, CHUNK_BYTES, 1000);
    snapshot_window_on_acked(&w, 1, 1001);
    cr_assert_eq(w.rtt_ms_min, 1001);
}

#include <criterion/criterion.h>
#include <stdlib.h>

#include "rpc/peer/codec.h"
#include "rpc/peer/frame.h"

Test(peer_ping, a_ping_has_one_figure_for_each_link)
{
    struct peer_ping ping = { .seq = 7,
                              .disk_us = 9,
                              .link_count = 2,
                              .link_ids = { 3, 4 },
                              .link_rtts_us = { 5, UINT32_MAX },
                              .move_left_ms = -6 };
    struct peer_out *out = peer_encode_timed_ping(&ping);
    struct arena a;
    arena_init(&a, 1 << 16);
    size_t head_bytes = out->size - PEER_FRAME_HEADER_BYTES;
    Holdfastpb__Ping *pb =
        peer_decode(slice_of(out->bytes + PEER_FRAME_HEADER_BYTES, head_bytes), &a)->ping;
    struct peer_ping got;
    cr_assert(peer_decode_timed_ping(pb, &got));
    cr_assert(got.seq == 7 && got.disk_us == 9 && got.move_left_ms == -6 && got.link_count == 2);
    cr_assert(got.link_ids[1] == 4 && got.link_rtts_us[1] == UINT32_MAX);
    pb->n_link_rtts_us = 1;
    cr_assert_not(peer_decode_timed_ping(pb, &got));
    pb->n_link_ids = pb->n_link_rtts_us = pb->n_link_disks_us = pb->n_link_peaks_us =
        RAFT_MEMBERS_MAX + 1;
    cr_assert_not(peer_decode_timed_ping(pb, &got));
    arena_done(&a);
    free(out);
}

Test(peer_ping, one_ping_in_five_exceeds_the_mtu)
{
    unsigned large = 0;
    for (uint64_t seq = 1; seq <= 5; seq++) {
        struct peer_out *out = peer_encode_timed_ping(&(struct peer_ping){ .seq = seq });
        large += out->size > 1500;
        free(out);
    }
    cr_assert_eq(large, 1);
}

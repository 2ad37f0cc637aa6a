/* The peer messages that tests/e2e/save_data.py has recorded from earlier releases. */
#include <criterion/criterion.h>
#include <stdio.h>
#include <stdlib.h>

#include "rpc/peer/codec.h"
#include "rpc/peer/frame.h"
#include "tests/support/peer_decode.h"

enum { BYTES_MAX = 1 << 20 };

/* A Raft message must also be encoded as before, or the earlier release might not understand it. */
static void frame_check(const uint8_t *bytes, const struct peer_frame *frame)
{
    struct slice head = slice_of(bytes + PEER_FRAME_HEADER_BYTES, frame->head_bytes);
    struct slice attachment = slice_of(head.data + head.size, frame->attachment_bytes);
    struct arena arena;
    arena_init(&arena, BYTES_MAX);
    cr_assert(peer_frame_body_is_intact(frame, slice_of(head.data, head.size + attachment.size)));
    const Holdfastpb__PeerMessage *m = peer_decode(head, &arena);
    cr_assert_not_null(m);
    if (m->message_case == HOLDFASTPB__PEER_MESSAGE__MESSAGE_RAFT) {
        struct raft_msg msg;
        cr_assert(peer_decode_raft(m->raft, NULL, attachment, &arena, &msg));
        struct peer_out *out = peer_encode_raft(&msg, BYTES_MAX);
        cr_assert_arr_eq(out->bytes, bytes, out->size);
        free(out);
    } else if (m->message_case != HOLDFASTPB__PEER_MESSAGE__MESSAGE_BOOTSTRAP) {
        cr_assert(peer_decode_all(head, attachment, &arena));
    }
    arena_done(&arena);
}

static void frames_check(const char *path)
{
    static uint8_t bytes[BYTES_MAX];
    FILE *file = fopen(path, "rb");
    cr_assert_not_null(file);
    size_t size = fread(bytes, 1, sizeof bytes, file);
    cr_assert(size > 0 && feof(file));
    fclose(file);
    for (size_t at = 0; at < size;) {
        struct peer_frame frame;
        cr_assert_eq(peer_frame_decode(bytes + at, (uint32_t)(size - at), &frame), PEER_FRAME_OK);
        frame_check(bytes + at, &frame);
        at += PEER_FRAME_HEADER_BYTES + frame.head_bytes + frame.attachment_bytes;
    }
}

Test(peer_codec, messages_of_earlier_releases_are_understood)
{
    frames_check("tests/e2e/data/1.0.frames");
}

/* Bad input is dropped, counted and reported once. The connection is closed, and the dialling side
 * reconnects. */
#include <criterion/criterion.h>
#include <stdlib.h>

#include "rpc/peer/codec.h"
#include "rpc/peer/frame.h"
#include "tests/support/peer_rig.h"

static struct peer_rig rig;
static struct peer_rig_node *const b = &rig.nodes[1];

enum { FAKE_MEMBER = 3 };

static void node_up(void)
{
    const char *nowhere = "http://127.0.0.1:1";
    peer_rig_open(&rig);
    peer_rig_node_open(b, 2);
    cr_assert_eq(peer_net_add(b->net, FAKE_MEMBER, &nowhere, 1), PEER_OK);
}

static void node_down(void)
{
    peer_rig_close(&rig);
}

static struct peer_hello fake_hello(void)
{
    struct peer_hello hello = b->options.self;
    hello.member_id = FAKE_MEMBER;
    hello.to_member_id = b->id;
    return hello;
}

static void send_out(struct peer_rig_raw *raw, struct peer_out *out)
{
    cr_assert_not_null(out);
    peer_rig_raw_send(raw, slice_of(out->bytes, out->size));
    free(out);
}

/* Sends `head` in a frame with valid checksums. */
static void send_head(struct peer_rig_raw *raw, const uint8_t *head, uint32_t size)
{
    uint8_t frame[PEER_FRAME_HEADER_BYTES + 256];
    cr_assert_leq(size, 256);
    memcpy(frame + PEER_FRAME_HEADER_BYTES, head, size);
    peer_frame_finalize(frame, size, 0);
    peer_rig_raw_send(raw, slice_of(frame, PEER_FRAME_HEADER_BYTES + size));
}

static void raw_up(struct peer_rig_raw *raw)
{
    peer_rig_raw_open(raw, b);
    struct peer_hello hello = fake_hello();
    send_out(raw, peer_encode_hello(&hello, NULL, false));
    peer_rig_raw_wait_bytes(raw, PEER_FRAME_HEADER_BYTES + 1);
}

/* ---- from a member ---- */

static void send_bad_magic(struct peer_rig_raw *raw)
{
    static const uint8_t noise[PEER_FRAME_HEADER_BYTES] = "GET / HTTP/1.1";
    peer_rig_raw_send(raw, slice_of(noise, sizeof noise));
}

static void send_newer_frame(struct peer_rig_raw *raw)
{
    uint8_t frame[PEER_FRAME_HEADER_BYTES];
    peer_frame_finalize(frame, 0, 0);
    frame[4]++;
    peer_rig_raw_send(raw, slice_of(frame, sizeof frame));
}

static void send_torn_body(struct peer_rig_raw *raw)
{
    struct raft_msg msg = { .type = RAFT_MSG_HEARTBEAT, .term = 1 };
    struct peer_out *out = peer_encode_raft(&msg, 1 << 20);
    out->bytes[out->size - 1] ^= 1;
    send_out(raw, out);
}

static void send_no_message(struct peer_rig_raw *raw)
{
    static const uint8_t head[] = { 0xff, 0xff, 0xff };
    send_head(raw, head, sizeof head);
}

/* Sends field 99 of PeerMessage, as a newer version might. */
static void send_unknown_type(struct peer_rig_raw *raw)
{
    static const uint8_t head[] = { 0x9a, 0x06, 0x00 };
    send_head(raw, head, sizeof head);
}

static void send_raft(struct peer_rig_raw *raw)
{
    struct raft_msg msg = { .type = RAFT_MSG_HEARTBEAT, .term = 1 };
    send_out(raw, peer_encode_raft(&msg, 1 << 20));
}

static void send_bootstrap(struct peer_rig_raw *raw)
{
    static const uint8_t bootstrap[] = { 0x08, 0x01 };
    send_out(raw, peer_encode_bootstrap(slice_of(bootstrap, sizeof bootstrap)));
}

static const struct {
    void (*send)(struct peer_rig_raw *raw);
    const char *why; /* expected substring */
} kinds[] = {
    { send_bad_magic, "not a peer protocol frame" },
    { send_newer_frame, "unknown peer protocol version" },
    { send_torn_body, "checksum" },
    { send_no_message, "malformed" },
    { send_unknown_type, "unknown message type" },
    { send_raft, "invalid Raft message" },
    { send_bootstrap, "invalid bootstrap announcement" },
};

static void send_bad_input(size_t kind)
{
    struct peer_rig_raw raw;
    raw_up(&raw);
    kinds[kind].send(&raw);
    peer_rig_raw_wait_end(&raw);
    peer_rig_raw_close(&raw);
}

Test(peer_bad_input, each_kind_is_reported_once, .init = node_up, .fini = node_down)
{
    const struct peer_counters *counters = peer_net_counters(b->net);
    enum { KINDS = sizeof kinds / sizeof kinds[0] };
    b->refuse_messages = true;
    for (uint32_t i = 0; i < KINDS; i++) {
        send_bad_input(i);
        cr_assert_eq(counters->frames_bad, 2 * i + 1);
        cr_assert_eq(b->link_errors, i + 1, "%s", kinds[i].why);
        cr_assert_not_null(strstr(b->link_error_why, kinds[i].why), "%s", b->link_error_why);
        cr_assert_eq(b->link_error_member, FAKE_MEMBER);
        send_bad_input(i);
        cr_assert_eq(counters->frames_bad, 2 * i + 2);
        cr_assert_eq(b->link_errors, i + 1, "a repeat is counted but not reported");
    }
}

Test(peer_bad_input, an_unexpected_attachment_never_reaches_a_handler, .init = node_up,
     .fini = node_down)
{
    Holdfastpb__ForwardRefused refused = { PB_OF(forward_refused), .request_id = 1, .term = 1,
                                           .reason = PEER_REFUSED_BUSY };
    Holdfastpb__ForwardQuery query = { PB_OF(forward_query), .term = 1 };
    Holdfastpb__ForwardQueryResult result = { PB_OF(forward_query_result), .term = 1 };
    Holdfastpb__LeaseRpc rpc = { PB_OF(lease_rpc), .context = 1 };
    Holdfastpb__LeaseResponse response = { PB_OF(lease_response), .context = 1 };
    Holdfastpb__SnapshotAck ack = { PB_OF(snapshot_ack), .snapshot_id = 1, .next_seq = 1,
                                    .status = PEER_SNAPSHOT_OK };
    const ProtobufCMessage *bodies[] = { &refused.base, &query.base,    &result.base,
                                         &rpc.base,     &response.base, &ack.base };
    for (size_t i = 0; i < sizeof bodies / sizeof bodies[0]; i++) {
        struct peer_rig_raw raw;
        raw_up(&raw);
        send_out(&raw, peer_encode(bodies[i], slice_of_text("x"), 1 << 20));
        peer_rig_raw_wait_end(&raw);
        peer_rig_raw_close(&raw);
        cr_assert_eq(peer_net_counters(b->net)->frames_bad, i + 1);
    }
    cr_assert_eq(b->forwards_refused + b->queries + b->query_results + b->acks, 0);
    cr_assert_eq(b->lease_rpcs + b->lease_responses, 0);
}

/* ---- Hellos ---- */

static void hello_expect(const struct peer_hello *hello, const char *why, uint64_t member)
{
    uint64_t refused = peer_net_counters(b->net)->hellos_refused;
    uint32_t complaints_before = b->link_errors;
    struct peer_rig_raw raw;
    peer_rig_raw_open(&raw, b);
    send_out(&raw, peer_encode_hello(hello, NULL, false));
    peer_rig_raw_wait_end(&raw);
    peer_rig_raw_close(&raw);
    cr_assert_eq(peer_net_counters(b->net)->hellos_refused, refused + 1);
    cr_assert_eq(b->link_errors, complaints_before + 1);
    cr_assert_not_null(strstr(b->link_error_why, why), "%s", b->link_error_why);
    cr_assert_eq(b->link_error_member, member);
}

Test(peer_bad_input, a_hello_from_another_cluster, .init = node_up, .fini = node_down)
{
    struct peer_hello hello = fake_hello();
    hello.cluster_id++;
    hello_expect(&hello, "another cluster", FAKE_MEMBER);
    cr_assert_eq(b->hellos, 0, "on_hello is not called");
}

Test(peer_bad_input, a_hello_that_the_owner_refuses, .init = node_up, .fini = node_down)
{
    struct peer_hello hello = fake_hello();
    b->refuse = "not you";
    hello_expect(&hello, "not you", FAKE_MEMBER);
}

/* The frame is valid, but the Hello inside it has a newer protocol version. */
Test(peer_bad_input, a_hello_with_another_version, .init = node_up, .fini = node_down)
{
    Holdfastpb__Hello pb = HOLDFASTPB__HELLO__INIT;
    Holdfastpb__PeerMessage message = HOLDFASTPB__PEER_MESSAGE__INIT;
    pb.protocol_version = PEER_PROTOCOL_VERSION + 1;
    pb.member_id = FAKE_MEMBER;
    message.message_case = HOLDFASTPB__PEER_MESSAGE__MESSAGE_HELLO;
    message.hello = &pb;
    uint8_t head[128];
    cr_assert_leq(holdfastpb__peer_message__get_packed_size(&message), sizeof head);
    size_t size = holdfastpb__peer_message__pack(&message, head);
    struct peer_rig_raw raw;
    peer_rig_raw_open(&raw, b);
    send_head(&raw, head, (uint32_t)size);
    peer_rig_raw_wait_end(&raw);
    peer_rig_raw_close(&raw);
    cr_assert_eq(peer_net_counters(b->net)->hellos_refused, 1);
    cr_assert_not_null(strstr(b->link_error_why, "different protocol version"), "%s",
                       b->link_error_why);
}

/* Anyone can connect repeatedly, so all unknown senders share one rate-limited report. */
Test(peer_bad_input, unknown_senders_share_one_report, .init = node_up, .fini = node_down)
{
    struct peer_hello hello = fake_hello();
    hello.member_id = 77;
    hello_expect(&hello, "does not know the sender", 0);
    struct peer_rig_raw raw;
    peer_rig_raw_open(&raw, b);
    send_bad_magic(&raw);
    peer_rig_raw_wait_end(&raw);
    peer_rig_raw_close(&raw);
    cr_assert_eq(b->link_errors, 1);
    cr_assert_eq(peer_net_counters(b->net)->frames_bad, 1);
}

/* ---- the dialling side ---- */

static bool a_is_up_again(struct peer_rig *r)
{
    return r->nodes[0].links_up == 2 && peer_net_is_up(r->nodes[0].net, b->id);
}

static bool a_is_up(struct peer_rig *r)
{
    return peer_net_is_up(r->nodes[0].net, b->id) && peer_net_is_up(b->net, r->nodes[0].id);
}

Test(peer_bad_input, the_link_is_reestablished)
{
    struct peer_rig_node *a = &rig.nodes[0];
    peer_rig_open(&rig);
    peer_rig_node_open(a, 1);
    peer_rig_node_open(b, 2);
    peer_rig_add(a, b);
    peer_rig_add(b, a);
    peer_rig_run(&rig, a_is_up);
    b->refuse_messages = true;
    struct raft_msg msg = { .type = RAFT_MSG_HEARTBEAT, .to = b->id, .term = 1 };
    peer_net_send_raft(a->net, &msg);
    peer_net_flush(a->net);
    peer_rig_run(&rig, a_is_up_again);
    cr_assert_eq(b->raft_count, 1);
    cr_assert_eq(b->link_errors, 1);
    cr_assert_eq(a->deaths + b->deaths, 0, "no process has died");
    peer_rig_close(&rig);
}

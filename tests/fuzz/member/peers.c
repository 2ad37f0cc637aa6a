#include "tests/fuzz/member/peers.h"

#include <stdlib.h>

#include "base/assert.h"
#include "operations.pb-c.h"
#include "rpc/peer/codec.h"
#include "rpc/peer/frame.h"
#include "server/cluster/change.h"
#include "tests/fuzz/member/clients.h"
#include "tests/fuzz/member/harness.h"

enum { LEARNER_ID = 2, LEARNER_HOST = 8, UNKNOWN_HOST = 9, FRAME_BYTES_MAX = 1 << 20 };

static struct peers {
    bool has_learner;
    int learner_fd;
    uint64_t last_id;
    struct member_change change;
    struct member_change_request add;
} peers;

void peers_open(void)
{
    peers = (struct peers){ .learner_fd = -1 };
}

static void out_send(enum harness_side side, int fd, struct peer_out *out)
{
    if (out)
        harness_send(side, fd, slice_of(out->bytes, out->size));
    free(out);
}

static void message_send(enum harness_side side, int fd, struct recipe *r)
{
    static struct fuzz_writer frame;
    struct slice head = recipe_message(r, &holdfastpb__peer_message__descriptor);
    harness_allow_stop(); /* without TLS, anyone can claim to be a member and report a removal */
    frame.size = PEER_FRAME_HEADER_BYTES;
    fuzz_put(&frame, head);
    peer_frame_finalize(frame.bytes, (uint32_t)head.size, 0);
    harness_send(side, fd, slice_of(frame.bytes, frame.size));
}

static void hello_send(enum harness_side side, int fd)
{
    struct node_status status = node_status(harness_node());
    struct peer_hello hello = { .cluster_id = status.cluster_id,
                                .member_id = LEARNER_ID,
                                .to_member_id = status.member_id,
                                .incarnation = { 1 },
                                .run_id = { 1 },
                                .feature_level_max = machine_level_max(),
                                .server_version = slice_of_text(HOLDFAST_VERSION) };
    out_send(side, fd, peer_encode_hello(&hello, NULL, PEER_REJECTION_TEMPORARY));
}

static void on_added(struct member_change_request *request, enum etcd_error error)
{
    (void)request, (void)error; /* earlier steps may make the add fail */
}

/* Adds the learner on first use, which keeps inputs without peers fast. */
static int learner_connection(void)
{
    if (!peers.has_learner) {
        peers.has_learner = true;
        peers.change = (struct member_change){ .type = MEMBER_ADD_LEARNER,
                                               .id = LEARNER_ID,
                                               .peer = { 1, { HARNESS_LEARNER_URL } } };
        peers.add = (struct member_change_request){ .changes = &peers.change,
                                                    .change_count = 1,
                                                    .done = on_added };
        node_change_members(harness_node(), &peers.add);
        harness_settle();
        harness_advance(100);
        hello_send(HARNESS_DIALLED, 0);
        harness_settle();
    }
    if (!harness_is_connected(HARNESS_PEERS, peers.learner_fd)) {
        peers.learner_fd = harness_connect(HARNESS_PEERS, LEARNER_HOST);
        hello_send(HARNESS_PEERS, peers.learner_fd);
    }
    return peers.learner_fd;
}

/* Returns the ID of the last RPC request that the member sent. */
static uint64_t last_request_id(void)
{
    struct fuzz_reader r = { harness_output(HARNESS_DIALLED, 0) };
    uint64_t id = 0;
    struct arena arena;
    arena_init(&arena, FRAME_BYTES_MAX);
    while (r.left.size >= PEER_FRAME_HEADER_BYTES) {
        struct peer_frame frame;
        const uint8_t *header = fuzz_take(&r, PEER_FRAME_HEADER_BYTES).data;
        ASSERT(peer_frame_decode(header, 8 * FRAME_BYTES_MAX, &frame) == PEER_FRAME_OK);
        const Holdfastpb__PeerMessage *m = peer_decode(fuzz_take(&r, frame.head_bytes), &arena);
        fuzz_take(&r, frame.attachment_bytes);
        if (m && m->message_case == HOLDFASTPB__PEER_MESSAGE__MESSAGE_RPC_REQUEST)
            id = m->rpc_request->id;
    }
    arena_done(&arena);
    return id;
}

/* Requests the learner's statistics from the member, as root. Returns the learner's connection. */
static int stats_request(void)
{
    static const uint8_t id[] = { 0, LEARNER_ID }; /* a recipe that sets the first field */
    int fd = learner_connection();
    client_begin(client_of(client_number(PRINCIPAL_ROOT, PROTOCOL_JSON)),
                 client_method_find("/MemberStats"),
                 &(struct recipe){ .bytes = { slice_of(id, sizeof id) } });
    harness_settle();
    return fd;
}

void peer_step_request(struct recipe *r)
{
    int fd = learner_connection();
    Holdfastpb__RpcRequest request = { PB_OF(rpc_request), .id = ++peers.last_id };
    struct slice payload = recipe_message(r, &holdfastpb__leader_request__descriptor);
    out_send(HARNESS_PEERS, fd, peer_encode(&request.base, payload, FRAME_BYTES_MAX));
}

void peer_step_forward(struct recipe *r)
{
    int fd = learner_connection();
    struct peer_forward forward = {
        .request_id = ++peers.last_id,
        .term = node_status(harness_node()).raft.term,
        .command = recipe_message(r, &holdfastpb__command__descriptor),
    };
    out_send(HARNESS_PEERS, fd, peer_encode_forward(&forward, FRAME_BYTES_MAX));
}

void peer_step_message(struct recipe *r)
{
    message_send(HARNESS_PEERS, learner_connection(), r);
}

void peer_step_unknown(struct recipe *r)
{
    message_send(HARNESS_PEERS, harness_connect(HARNESS_PEERS, UNKNOWN_HOST), r);
}

void peer_step_dialled(struct recipe *r)
{
    learner_connection();
    message_send(HARNESS_DIALLED, 0, r);
}

void peer_step_response(struct recipe *r)
{
    int fd = stats_request();
    Holdfastpb__RpcResponse response = { PB_OF(rpc_response), .id = last_request_id() };
    struct slice payload = recipe_message(r, &holdfastpb__member_stats_response__descriptor);
    out_send(HARNESS_PEERS, fd, peer_encode(&response.base, payload, FRAME_BYTES_MAX));
}

void peer_step_error(struct recipe *r)
{
    char text[64] = "";
    int fd = stats_request();
    struct slice bytes = fuzz_take(&r->bytes, sizeof text - 1);
    memcpy(text, bytes.data, bytes.size);
    Holdfastpb__RpcResponse response = { PB_OF(rpc_response), .id = last_request_id(),
                                         .error = text };
    out_send(HARNESS_PEERS, fd, peer_encode(&response.base, NO_BYTES, FRAME_BYTES_MAX));
}

/* Fuzzes the entire byte stream of a peer connection: frames, messages, and the Raft core,
 * bootstrap and validation code that consume them. A bad frame must always be counted and must
 * close its connection. */
#include <stdlib.h>

#include "base/assert.h"
#include "proto/entry.h"
#include "proto/pb_arena.h"
#include "rpc/peer/codec.h"
#include "rpc/peer/frame.h"
#include "rpc/peer/peer.h"
#include "state/keyspace/check.h"
#include "state/members/bootstrap.h"
#include "storage/snapshot/format.h"
#include "tests/fuzz/core.h"
#include "tests/fuzz/fuzz.h"
#include "tests/fuzz/reseal.h"
#include "tests/support/fake_net.h"
#include "tests/support/peer_entries.h"

enum { OWN = 1, CLUSTER = 7, FRAME_BYTES_MAX = 1 << 18, CHECK_BYTES = 1 << 20 };

/* An input is a sequence of operations, each starting with a type byte. */
enum op {
    OP_RAW,       /* length (2), then bytes to send unchanged */
    OP_FRAME,     /* head and attachment lengths (2 each), then both; sealed here */
    OP_EVENT,     /* kind, argument: a local event */
    OP_RECONNECT, /* as member 2 or 3; 0: without sending a Hello */
    OPS,
};

static struct fake_net net;
static struct peer_net *peers;
static struct core core;
static struct bootstrap bootstrap;
static bool closed;

/* ---- link callbacks ---- */

static const char *on_hello(void *owner, const struct peer_hello *hello,
                            enum peer_rejection *ret_why)
{
    (void)owner;
    if (hello->peer_url_count > 0)
        IGNORE(peer_net_add(peers, hello->member_id, hello->peer_urls, hello->peer_url_count) != 0,
               "either result is valid");
    bool is_final = false;
    struct bootstrap_effects effects;
    const char *refusal = bootstrap_on_hello(&bootstrap, hello->member_id, hello->incarnation,
                                             hello->initial_cluster_hash, &is_final, &effects);
    *ret_why = is_final ? PEER_REJECTION_DATA_DIR : PEER_REJECTION_TEMPORARY;
    return refusal;
}

static void on_refused(void *owner, uint64_t member, struct slice text, enum peer_rejection why)
{
    (void)owner, (void)text;
    struct bootstrap_effects effects;
    bootstrap_on_refused(&bootstrap, member, why == PEER_REJECTION_DATA_DIR, &effects);
}

static void on_link(void *owner, uint64_t member, bool up)
{
    (void)owner, (void)member, (void)up;
}

static void on_process_dead(void *owner, uint64_t member)
{
    (void)owner, (void)member;
}

static bool on_raft(void *owner, const struct raft_msg *msg)
{
    (void)owner;
    return core_message(&core, msg);
}

static bool on_bootstrap(void *owner, uint64_t member, struct slice bytes)
{
    (void)owner;
    struct bootstrap_effects effects;
    bool is_possible = bootstrap_on_announce(&bootstrap, member, bytes, &effects);
    if (effects.save)
        bootstrap_on_saved(&bootstrap, &effects);
    return is_possible;
}

static void on_forward(void *owner, uint64_t member, const struct peer_forward *forward)
{
    (void)owner, (void)member;
    struct arena arena;
    arena_init(&arena, CHECK_BYTES);
    ProtobufCMessage *command;
    if (pb_arena_decode(&arena, &holdfastpb__command__descriptor, forward->command,
                        PB_LOG_DEPTH_MAX, &command) == PB_OK)
        IGNORE(check_command((Holdfastpb__Command *)command, &arena) != ETCD_OK,
               "either result is valid");
    arena_done(&arena);
}

static void on_forward_refused(void *owner, uint64_t member,
                               const Holdfastpb__ForwardRefused *refused)
{
    (void)owner, (void)member;
    ASSERT(refused->reason >= PEER_REFUSED_NOT_LEADER &&
           refused->reason <= PEER_REFUSED_FEATURE_LEVEL);
}

static void on_link_error(void *owner, uint64_t member, const char *address, const char *why)
{
    (void)owner, (void)member, (void)address;
    ASSERT(why[0] != '\0');
}

static void on_forward_query(void *owner, uint64_t member, const Holdfastpb__ForwardQuery *query)
{
    (void)owner, (void)member, (void)query;
}

static void on_forward_query_result(void *owner, uint64_t member,
                                    const Holdfastpb__ForwardQueryResult *reach)
{
    (void)owner, (void)member, (void)reach;
}

static void on_join(void *owner, const struct peer_join_query *query,
                    struct peer_join_response *ret_response)
{
    (void)owner;
    ret_response->cluster_id = query->peer_url_count;
    ret_response->member_id = strlen(query->name);
}

static void on_rpc_request(void *owner, uint64_t member, const Holdfastpb__RpcRequest *request,
                           struct slice payload)
{
    (void)owner, (void)member, (void)payload, (void)request;
}

static void on_rpc_response(void *owner, uint64_t member, const Holdfastpb__RpcResponse *response,
                            struct slice payload)
{
    (void)owner, (void)member, (void)payload;
    ASSERT(strlen(response->error) < FRAME_BYTES_MAX);
}

static void on_snapshot_chunk(void *owner, uint64_t member, const struct peer_snapshot_chunk *chunk)
{
    (void)owner, (void)member;
    struct snapshot_chunk_header header;
    struct slice meta;
    struct slice rows;
    ASSERT(chunk->pos.index > 0 && chunk->pos.term > 0 && chunk->term >= chunk->pos.term);
    if (snapshot_chunk_decode(chunk->bytes, &header, &meta, &rows) != SNAPSHOT_OK)
        return;
    ASSERT(chunk->block && meta.size + rows.size < chunk->bytes.size);
    IGNORE(!snapshot_chain_check(&header, meta, rows, snapshot_chain_start(header.id)), "any");
}

static void on_lease_rpc(void *owner, uint64_t member, const Holdfastpb__LeaseRpc *request)
{
    (void)owner, (void)member, (void)request;
}

static void on_lease_response(void *owner, uint64_t member,
                              const Holdfastpb__LeaseResponse *response)
{
    (void)owner, (void)member, (void)response;
}

static void on_ping(void *owner, uint64_t member, const struct peer_ping *ping)
{
    (void)owner, (void)member;
    ASSERT(ping->link_count <= RAFT_MEMBERS_MAX);
}

static void on_snapshot_ack(void *owner, uint64_t member, const Holdfastpb__SnapshotAck *ack)
{
    (void)owner, (void)member;
    ASSERT(ack->status >= PEER_SNAPSHOT_OK && ack->status <= PEER_SNAPSHOT_INSTALLED);
}

/* Leaves every other query without a response, so that the next one arrives too early. */
static void on_log_query(void *owner, uint64_t reader, const struct peer_log_query *query)
{
    (void)owner;
    if (query->after.index % 2 == 0)
        peer_log_respond(peers, reader,
                         &(struct peer_log_response){ .refusal = "", .is_caught_up = true });
}

/* ---- lifecycle ---- */

static struct peer_hello hello_of(uint64_t from, uint64_t to)
{
    struct peer_hello hello = { .cluster_id = CLUSTER,
                                .member_id = from,
                                .to_member_id = to,
                                .feature_level_max = 1,
                                .initial_cluster_hash = bootstrap_hello_hash(&bootstrap),
                                .server_version = slice_of_text("3.7.1"),
                                .peer_url_count = from == 3,
                                .peer_urls = { "http://127.0.0.1:3" } };
    memset(hello.incarnation, (int)(0x20 + from), sizeof hello.incarnation);
    memset(hello.run_id, (int)(0x30 + from), sizeof hello.run_id);
    return hello;
}

static void membership_build(struct membership *m)
{
    membership_init(m);
    for (uint64_t id = 1; id <= 3; id++) {
        struct membership_member member = {
            .id = id, .name = "m", .peer = { 1, { "http://127.0.0.1:1" } }, .roles = RAFT_VOTER
        };
        ASSERT(membership_put(m, &member) == MEMBERSHIP_OK);
    }
}

static void bootstrap_create(void)
{
    static const uint8_t incarnation[MEMBERSHIP_INCARNATION_BYTES] = { 0x21 };
    struct membership initial;
    membership_build(&initial);
    struct bootstrap_options options = { .own_id = OWN,
                                         .incarnation = incarnation,
                                         .initial = &initial };
    struct bootstrap_effects effects;
    ASSERT(bootstrap_open(&bootstrap, &options, &effects) == BOOTSTRAP_OK);
    membership_done(&initial);
}

static void node_create(uint8_t start)
{
    fake_net_init(&net);
    core_open(&core, start);
    bootstrap_create();
    struct peer_options options = {
        .io = &net.io,
        .self = hello_of(OWN, 0),
        .handlers = {
            .on_hello = on_hello,
            .on_refused = on_refused,
            .on_link = on_link,
            .on_process_dead = on_process_dead,
            .on_raft = on_raft,
            .on_bootstrap = on_bootstrap,
            .on_forward = on_forward,
            .on_forward_refused = on_forward_refused,
            .on_link_error = on_link_error,
            .on_forward_query = on_forward_query,
            .on_forward_query_result = on_forward_query_result,
            .on_join = on_join,
            .on_rpc_request = on_rpc_request,
            .on_rpc_response = on_rpc_response,
            .on_snapshot_chunk = on_snapshot_chunk,
            .on_snapshot_ack = on_snapshot_ack,
            .on_lease_rpc = on_lease_rpc,
            .on_lease_response = on_lease_response,
            .on_ping = on_ping,
        },
        .members_max = 4,
        .unidentified_max = PEER_UNIDENTIFIED_MIN,
        .out_bytes_max = 1 << 20,
        .frame_bytes_max = FRAME_BYTES_MAX,
        .backoff_min_ms = 10,
        .backoff_max_ms = 100,
        .handshake_timeout_ms = 1000,
    };
    ASSERT(peer_net_open(&peers, &options) == PEER_OK);
    peer_log_serve(peers, on_log_query, NULL);
    const char *url = "http://127.0.0.1:1";
    ASSERT(peer_net_add(peers, 2, &url, 1) == PEER_OK);
    ASSERT(peer_net_add(peers, 3, &url, 1) == PEER_OK);
    struct io_addr any = { 0 };
    struct io_addr bound;
    ASSERT(peer_net_listen(peers, &any, false, &bound) == 0);
}

static void on_closed(void *owner)
{
    *(bool *)owner = true;
}

static void turn(void)
{
    peer_net_flush(peers);
    fake_net_turn(&net);
}

static void node_destroy(void)
{
    closed = false;
    peer_net_close(peers, on_closed, &closed);
    for (int i = 0; i < 8 && !closed; i++)
        fake_net_turn(&net);
    ASSERT(closed);
    core_close(&core);
    fake_net_done(&net);
}

/* ---- the stream ---- */

static void feed(int fd, struct slice bytes)
{
    if (fd < 0 || bytes.size == 0)
        return;
    uint64_t bad = peer_net_counters(peers)->frames_bad;
    IGNORE(!fake_net_deliver(&net, fd, bytes), "it may be closed");
    if (peer_net_counters(peers)->frames_bad > bad)
        ASSERT(!net.streams[fd].open || net.streams[fd].shut);
    turn();
}

/* Decodes a join response, which a joining process reads outside the peer links
 * (rpc/peer/join.c). */
static void join_response_read(struct slice head)
{
    struct arena arena;
    struct peer_join_response response;
    arena_init(&arena, CHECK_BYTES);
    const Holdfastpb__PeerMessage *m = peer_decode(head, &arena);
    if (m && m->message_case == HOLDFASTPB__PEER_MESSAGE__MESSAGE_JOIN_RESPONSE &&
        peer_decode_join_response(m->join_response, &response))
        ASSERT(strlen(response.refusal) < sizeof response.refusal);
    arena_done(&arena);
}

static void feed_frame(int fd, struct slice head, struct slice attachment)
{
    join_response_read(head);
    size_t size = PEER_FRAME_HEADER_BYTES + head.size + attachment.size;
    uint8_t *frame = malloc(size);
    ASSERT(frame);
    uint8_t *to = frame + PEER_FRAME_HEADER_BYTES;
    if (head.size > 0)
        memcpy(to, head.data, head.size);
    if (attachment.size > 0)
        memcpy(to + head.size, attachment.data, attachment.size);
    reseal_entries(to + head.size, attachment.size);
    reseal_chunk(to + head.size, attachment.size);
    peer_frame_finalize(frame, (uint32_t)head.size, (uint32_t)attachment.size);
    feed(fd, slice_of(frame, size));
    free(frame);
}

static int reconnect(int fd, uint8_t member)
{
    if (fd >= 0)
        fake_net_eof(&net, fd);
    turn();
    fd = fake_net_connect(&net);
    if (fd < 0 || member == 0)
        return fd;
    struct peer_hello hello = hello_of(2 + member % 2, OWN);
    struct peer_out *out = peer_encode_hello(&hello, NULL, PEER_REJECTION_TEMPORARY);
    ASSERT(out);
    feed(fd, slice_of(out->bytes, out->size));
    free(out);
    return fd;
}

static bool is_closed(int fd)
{
    return fd < 0 || !net.streams[fd].open || net.streams[fd].shut;
}

static void run(struct slice input)
{
    struct fuzz_reader r = { input };
    node_create(fuzz_u8(&r));
    int fd = reconnect(-1, 2);
    while (r.left.size > 0) {
        uint8_t op = fuzz_u8(&r) % OPS;
        if (op == OP_RECONNECT) {
            fd = reconnect(fd, fuzz_u8(&r));
            continue;
        }
        if (op == OP_EVENT) {
            uint8_t kind = fuzz_u8(&r);
            core_event(&core, kind, fuzz_u8(&r));
            continue;
        }
        if (is_closed(fd))
            fd = reconnect(fd, 2);
        size_t size = fuzz_u16(&r);
        size_t attachment_size = op == OP_FRAME ? fuzz_u16(&r) : 0;
        struct slice bytes = fuzz_take(&r, size);
        if (op == OP_FRAME)
            feed_frame(fd, bytes, fuzz_take(&r, attachment_size));
        else
            feed(fd, bytes);
    }
    node_destroy();
}

/* ---- seeds: one of each message ---- */

static struct fuzz_writer writer;

/* Appends an encoded frame to the seed as an OP_FRAME. */
static void put_frame(struct peer_out *out)
{
    struct peer_frame frame;
    ASSERT(out && peer_frame_decode(out->bytes, FRAME_BYTES_MAX, &frame) == PEER_FRAME_OK);
    fuzz_put_u8(&writer, OP_FRAME);
    fuzz_put_u16(&writer, frame.head_bytes);
    fuzz_put_u16(&writer, frame.attachment_bytes);
    fuzz_put(&writer, slice_of(out->bytes + PEER_FRAME_HEADER_BYTES,
                               (size_t)frame.head_bytes + frame.attachment_bytes));
    free(out);
}

static void put_event(uint8_t kind, uint8_t argument)
{
    fuzz_put_u8(&writer, OP_EVENT);
    fuzz_put_u8(&writer, kind);
    fuzz_put_u8(&writer, argument);
}

static void put_raft(const struct raft_msg *msg)
{
    put_frame(peer_encode_raft(msg, FRAME_BYTES_MAX));
    put_event(1, 0);
    put_event(2, 0);
}

static void seed_end(fuzz_seed_fn *add, void *owner, const char *name)
{
    add(owner, name, slice_of(writer.bytes, writer.size));
    writer.size = 0;
}

/* Returns a configuration entry with voters 1, 2 and 3. */
static struct raft_entry config_entry(struct raft_pos pos)
{
    struct membership membership;
    struct arena arena;
    struct slice bytes;
    arena_init(&arena, CHECK_BYTES);
    membership_build(&membership);
    ASSERT(membership_encode(&membership, &arena, &bytes));
    membership_done(&membership);
    struct entry_header header = { .type = RAFT_ENTRY_CONFIG,
                                   .pos = pos,
                                   .payload_bytes = (uint32_t)bytes.size };
    struct block *block = block_new(entry_size_bytes(&header));
    ASSERT(block);
    memcpy(block->data + entry_payload_offset(&header), bytes.data, bytes.size);
    entry_finalize(block->data, &header);
    arena_done(&arena);
    return (struct raft_entry){ pos, RAFT_ENTRY_CONFIG,
                                slice_of(block->data, block->capacity_bytes), block };
}

/* Every message type, as received in term 3 by a follower and by a leader. */
static void seeds_raft(fuzz_seed_fn *add, void *owner)
{
    struct peer_entries entries = peer_entries_new((struct raft_pos){ 3, 5 }, 3, 20);
    const struct raft_msg messages[] = {
        { .type = RAFT_MSG_VOTE, .term = 3, .vote = { .pre_vote = true, .last = { 2, 4 } } },
        { .type = RAFT_MSG_VOTE, .term = 3, .vote = { .last = { 2, 4 } } },
        { .type = RAFT_MSG_APPEND, .term = 3, .append = { { 2, 4 }, 4, 6, entries.entries, 3 } },
        { .type = RAFT_MSG_HEARTBEAT, .term = 3, .heartbeat = { 5, 1, 1, { 4, 44 } } },
        { .type = RAFT_MSG_READ_INDEX, .term = 3, .read_index = { 9 } },
        { .type = RAFT_MSG_READ_INDEX_RESULT, .term = 3, .read_index_result = { 9, 5, false } },
        { .type = RAFT_MSG_VOTE_RESULT, .term = 3, .vote_result = { true, true } },
        { .type = RAFT_MSG_VOTE_RESULT, .term = 3, .vote_result = { false, true } },
        { .type = RAFT_MSG_APPEND_RESULT, .term = 3, .append_result = { .match = 5 } },
        { .type = RAFT_MSG_APPEND_RESULT,
          .term = 3,
          .append_result = { .rejected = true, .rejected_prev = 4, .hint = { 1, 3 } } },
        { .type = RAFT_MSG_HEARTBEAT_RESULT, .term = 3, .heartbeat_result = { 1, { 4, 44 }, 99 } },
        { .type = RAFT_MSG_TIMEOUT_NOW, .term = 3 },
    };
    for (int leads = 0; leads < 2; leads++) {
        fuzz_put_u8(&writer, CORE_START_VOTERS);
        if (leads) {
            put_event(0, 0);
            put_event(0, 100);
            put_raft(&messages[6]);
            put_raft(&messages[7]);
        }
        for (size_t i = 0; i < sizeof messages / sizeof messages[0]; i++)
            put_raft(&messages[i]);
        seed_end(add, owner, leads ? "leader" : "follower");
    }
    block_unref(entries.block);
}

/* The leader of term 3 sends a configuration, and then the previous leader is re-elected. */
static void seed_configs(fuzz_seed_fn *add, void *owner)
{
    struct raft_entry entry = config_entry((struct raft_pos){ 3, 5 });
    const struct raft_msg messages[] = {
        { .type = RAFT_MSG_APPEND, .term = 3, .append = { { 2, 4 }, 5, 0, &entry, 1 } },
        { .type = RAFT_MSG_VOTE, .term = 4, .vote = { .transfer = true, .last = { 3, 5 } } },
        { .type = RAFT_MSG_APPEND, .term = 4, .append = { { 2, 4 }, 4 } },
    };
    fuzz_put_u8(&writer, CORE_START_LEARNERS);
    for (size_t i = 0; i < sizeof messages / sizeof messages[0]; i++)
        put_raft(&messages[i]);
    seed_end(add, owner, "configs");
    block_unref(entry.block);
}

/* A member awaiting repair learns the end of the leader's log, followed by the responses that a
 * leader receives from such a member. */
static void seed_repair(fuzz_seed_fn *add, void *owner)
{
    const struct raft_msg messages[] = {
        { .type = RAFT_MSG_HEARTBEAT,
          .term = 3,
          .heartbeat = { .commit = 4, .round = 1, .last_index = 4, .repair_id = 9 } },
        { .type = RAFT_MSG_APPEND, .term = 3, .append = { { 2, 4 }, 4 } },
        { .type = RAFT_MSG_HEARTBEAT_RESULT,
          .term = 3,
          .heartbeat_result = { .round = 1, .window_free_bytes = 9, .repair_id = 9 } },
        { .type = RAFT_MSG_APPEND_RESULT,
          .term = 3,
          .append_result = { .match = 5, .repair_id = 9 } },
    };
    fuzz_put_u8(&writer, CORE_START_VOTERS | CORE_START_REPAIR);
    for (size_t i = 0; i < sizeof messages / sizeof messages[0]; i++)
        put_raft(&messages[i]);
    seed_end(add, owner, "repair");
}

static void seed_snapshot(fuzz_seed_fn *add, void *owner)
{
    uint8_t bytes[SNAPSHOT_HEADER_BYTES + 2] = { 0 };
    struct snapshot_chunk_header header = { .id = 5,
                                            .flags = SNAPSHOT_FIRST | SNAPSHOT_LAST,
                                            .meta_bytes = 2 };
    snapshot_chunk_finish(bytes, &header, snapshot_chain_start(5));
    struct peer_snapshot_chunk chunk = { .snapshot_id = 5,
                                         .term = 3,
                                         .pos = { 2, 9 },
                                         .last = true,
                                         .bytes = slice_of(bytes, sizeof bytes) };
    Holdfastpb__SnapshotAck ack = { PB_OF(snapshot_ack),    .snapshot_id = 5,
                                    .next_seq = 1,          .status = PEER_SNAPSHOT_INSTALLED,
                                    .lacks_space = true,    .has_discarded = false,
                                    .window_bytes = 1 << 20 };
    fuzz_put_u8(&writer, CORE_START_JOINT | CORE_START_COMPACTED);
    put_frame(peer_encode_snapshot_chunk(&chunk, FRAME_BYTES_MAX));
    put_event(CORE_SNAPSHOT_INSTALLED, 7);
    put_frame(peer_encode(&ack.base, NO_BYTES, FRAME_BYTES_MAX));
    seed_end(add, owner, "snapshot");
}

static void seed_rpcs(fuzz_seed_fn *add, void *owner)
{
    struct slice bytes = slice_of_text("a");
    struct peer_join_query query = { .name = "n",
                                     .zone = "z",
                                     .peer_url_count = 1,
                                     .peer_urls = { "http://a:1" },
                                     .kind = PEER_JOIN_SPARE,
                                     .point = { .hash_count = 2 },
                                     .history = { 9, 2 },
                                     .group_hash = 7,
                                     .recipient_url = "http://a:1",
                                     .added_ms = 1,
                                     .moving_id = 2,
                                     .moving_disk = { .generation = 1 },
                                     .has_moved = true,
                                     .is_sole_copy = true };
    fuzz_put_u8(&writer, CORE_START_VOTERS);
    Holdfastpb__RpcRequest request = { PB_OF(rpc_request), .id = 1 };
    Holdfastpb__RpcResponse response = { PB_OF(rpc_response), .id = 1, .error = pb_string("error"),
                                         .index = 1 };
    put_frame(peer_encode(&request.base, bytes, FRAME_BYTES_MAX));
    put_frame(peer_encode(&response.base, bytes, FRAME_BYTES_MAX));
    Holdfastpb__LeaseRpc lease_rpc = { PB_OF(lease_rpc), .context = 1, .id = 1, .renews = true,
                                       .term = 1 };
    put_frame(peer_encode(&lease_rpc.base, NO_BYTES, FRAME_BYTES_MAX));
    put_frame(peer_encode_timed_ping(&(struct peer_ping){ .seq = 1, .link_count = 2 }));
    Holdfastpb__LeaseResponse lease_response = {
        PB_OF(lease_response), .context = 1, .refused = false,
        .found = true,         .ttl_s = 2,   .remaining_s = 1
    };
    put_frame(peer_encode(&lease_response.base, NO_BYTES, FRAME_BYTES_MAX));
    Holdfastpb__ForwardQuery forward_query = { PB_OF(forward_query), .term = 1, .context = 1 };
    put_frame(peer_encode(&forward_query.base, NO_BYTES, FRAME_BYTES_MAX));
    Holdfastpb__ForwardQueryResult forward_query_result = { PB_OF(forward_query_result), .term = 1,
                                                            .context = 1, .last_index = 1 };
    put_frame(peer_encode(&forward_query_result.base, NO_BYTES, FRAME_BYTES_MAX));
    put_frame(peer_encode_join_response(&(struct peer_join_response){
        CLUSTER, 4, "no", true, false, { 9, 2 }, true, true, true, 1, 5, 1, { "http://a:1" } }));
    fuzz_put_u8(&writer, OP_RECONNECT);
    fuzz_put_u8(&writer, 0);
    put_frame(peer_encode_join_query(&query));
    seed_end(add, owner, "questions");
}

static void seed_reader(fuzz_seed_fn *add, void *owner)
{
    fuzz_put_u8(&writer, CORE_START_VOTERS);
    fuzz_put_u8(&writer, OP_RECONNECT);
    fuzz_put_u8(&writer, 0);
    for (uint64_t index = 4; index <= 6; index++)
        put_frame(peer_encode_log_query(&(struct peer_log_query){
            CLUSTER, { 2, index }, "http://a:1", true, false, { 9, 2 }, true, 3, { 0 } }));
    put_frame(
        peer_encode_log_response(&(struct peer_log_response){ .refusal = "no" }, FRAME_BYTES_MAX));
    seed_end(add, owner, "reader");
}

static void seeds(fuzz_seed_fn *add, void *owner)
{
    static const uint8_t bootstrap_bytes[] = { 0x08, 0x01 };
    static const uint8_t command[] = { 0x0a, 0x06, 0x0a, 0x01, 'k', 0x12, 0x01, 'v' };
    bootstrap_create();
    seeds_raft(add, owner);
    seed_configs(add, owner);
    seed_repair(add, owner);
    seed_snapshot(add, owner);
    seed_rpcs(add, owner);
    seed_reader(add, owner);
    fuzz_put_u8(&writer, CORE_START_VOTERS);
    put_frame(peer_encode_ping());
    put_frame(peer_encode_bootstrap(slice_of(bootstrap_bytes, sizeof bootstrap_bytes)));
    struct peer_forward forward = { .request_id = 5,
                                    .term = 2,
                                    .user = slice_of_text("u"),
                                    .command = slice_of(command, sizeof command) };
    put_frame(peer_encode_forward(&forward, FRAME_BYTES_MAX));
    Holdfastpb__ForwardRefused refused = { PB_OF(forward_refused), .request_id = 5, .term = 2,
                                           .reason = PEER_REFUSED_BUSY };
    put_frame(peer_encode(&refused.base, NO_BYTES, FRAME_BYTES_MAX));
    seed_end(add, owner, "others");
    struct peer_hello hello = hello_of(3, OWN);
    fuzz_put_u8(&writer, CORE_START_VOTERS);
    fuzz_put_u8(&writer, OP_RECONNECT);
    fuzz_put_u8(&writer, 0);
    put_frame(peer_encode_hello(&hello, NULL, PEER_REJECTION_TEMPORARY));
    put_frame(peer_encode_hello(&hello, "go away", PEER_REJECTION_REMOVED));
    seed_end(add, owner, "hellos");
    struct peer_out *out = peer_encode_ping();
    fuzz_put_u8(&writer, CORE_START_VOTERS);
    fuzz_put_u8(&writer, OP_RAW);
    fuzz_put_u16(&writer, out->size);
    fuzz_put(&writer, slice_of(out->bytes, out->size));
    free(out);
    seed_end(add, owner, "raw");
}

const struct fuzz_target fuzz_peer = { "peer", 8000, run, seeds, NULL };

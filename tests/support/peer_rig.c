#include "tests/support/peer_rig.h"

#include <criterion/criterion.h>
#include <stdio.h>

#include "rpc/wire/addr.h"
#include "tests/support/loop_fixture.h"

/* ---- recording handlers ---- */

static void text_save(char to[PEER_RIG_TEXT_BYTES], struct slice text)
{
    cr_assert_lt(text.size, PEER_RIG_TEXT_BYTES);
    memcpy(to, text.data, text.size);
    to[text.size] = '\0';
}

static const char *on_hello(void *owner, const struct peer_hello *hello,
                            enum peer_rejection *ret_why)
{
    struct peer_rig_node *n = owner;
    cr_assert_eq(hello->to_member_id, n->id);
    cr_assert_eq(*ret_why, PEER_REJECTION_TEMPORARY);
    n->hellos++;
    n->hello_urls = hello->peer_url_count;
    if (n->add_on_hello)
        cr_assert_eq(peer_net_add(n->net, hello->member_id, &n->add_on_hello, 1), PEER_OK);
    *ret_why = n->refuse_why;
    return n->refuse;
}

static void on_refused(void *owner, uint64_t member, struct slice text, enum peer_rejection why)
{
    struct peer_rig_node *n = owner;
    cr_assert_neq(member, n->id);
    n->refusals++;
    n->refused_as = why;
    text_save(n->refused_why, text);
}

static void on_link(void *owner, uint64_t member, bool up)
{
    struct peer_rig_node *n = owner;
    cr_assert_eq(peer_net_is_up(n->net, member), up);
    n->links_up += up;
    n->links_down += !up;
}

static void on_process_dead(void *owner, uint64_t member)
{
    struct peer_rig_node *n = owner;
    cr_assert_neq(member, n->id);
    n->deaths++;
}

static void entries_save(struct peer_rig_node *n, const struct raft_msg_append *append)
{
    for (uint32_t i = 0; i < append->entry_count; i++)
        n->entry_bytes += append->entries[i].bytes.size;
    if (append->entry_count == 0)
        return;
    block_unref(n->kept);
    n->kept = block_ref(append->entries[0].block);
    n->kept_entry = append->entries[0].bytes;
}

static void node_closed(void *owner)
{
    struct peer_rig_node *n = owner;
    n->net = NULL;
}

static bool on_raft(void *owner, const struct raft_msg *msg)
{
    struct peer_rig_node *n = owner;
    cr_assert_eq(msg->to, n->id);
    n->raft_count++;
    n->raft = *msg;
    if (msg->type == RAFT_MSG_APPEND)
        entries_save(n, &msg->append);
    if (n->remove_in_handler)
        peer_net_remove(n->net, msg->from);
    if (n->close_in_handler) {
        n->close_in_handler = false;
        peer_net_close(n->net, node_closed, n);
    }
    return !n->refuse_messages;
}

static bool on_bootstrap(void *owner, uint64_t member, struct slice bootstrap)
{
    struct peer_rig_node *n = owner;
    cr_assert_neq(member, n->id);
    n->bootstraps++;
    text_save(n->bootstrap, bootstrap);
    n->bootstrap_bytes = bootstrap.size;
    return !n->refuse_messages;
}

static void on_link_error(void *owner, uint64_t member, const char *address, const char *why)
{
    struct peer_rig_node *n = owner;
    cr_assert_not_null(address);
    cr_assert_neq(member, n->id);
    n->link_errors++;
    n->link_error_member = member;
    text_save(n->link_error_why, slice_of_text(why));
}

static void on_forward(void *owner, uint64_t member, const struct peer_forward *forward)
{
    struct peer_rig_node *n = owner;
    cr_assert_neq(member, n->id);
    n->forwards++;
    n->forward_id = forward->request_id;
    text_save(n->forward_command, forward->command);
}

static void on_forward_refused(void *owner, uint64_t member,
                               const Holdfastpb__ForwardRefused *refused)
{
    struct peer_rig_node *n = owner;
    cr_assert_neq(member, n->id);
    n->forwards_refused++;
    n->forward_id = refused->request_id;
    n->forward_why = refused->reason;
}

static void on_forward_query(void *owner, uint64_t member, const Holdfastpb__ForwardQuery *query)
{
    struct peer_rig_node *n = owner;
    cr_assert_neq(member, n->id);
    n->queries++;
    n->query = *query;
}

static void on_forward_query_result(void *owner, uint64_t member,
                                    const Holdfastpb__ForwardQueryResult *query_result)
{
    struct peer_rig_node *n = owner;
    cr_assert_neq(member, n->id);
    n->query_results++;
    n->query_result = *query_result;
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
    struct peer_rig_node *n = owner;
    cr_assert_neq(member, n->id);
    n->rpc_requests++;
    n->rpc_id = request->id;
    cr_assert_lt(payload.size, sizeof n->rpc_request);
    memcpy(n->rpc_request, payload.data, payload.size);
}

static void on_rpc_response(void *owner, uint64_t member, const Holdfastpb__RpcResponse *response,
                            struct slice payload)
{
    struct peer_rig_node *n = owner;
    cr_assert_neq(member, n->id);
    struct slice error = slice_of_text(response->error);
    n->rpc_responses++;
    n->rpc_index = response->index;
    cr_assert_lt(error.size + payload.size, sizeof n->rpc_response);
    memcpy(n->rpc_response, error.data, error.size);
    if (payload.size > 0)
        memcpy(n->rpc_response + error.size, payload.data, payload.size);
}

static void on_lease_rpc(void *owner, uint64_t member, const Holdfastpb__LeaseRpc *request)
{
    struct peer_rig_node *n = owner;
    cr_assert_neq(member, n->id);
    n->lease_rpc = *request;
    n->lease_rpcs++;
}

static void on_lease_response(void *owner, uint64_t member,
                              const Holdfastpb__LeaseResponse *response)
{
    struct peer_rig_node *n = owner;
    cr_assert_neq(member, n->id);
    n->lease_response = *response;
    n->lease_responses++;
}

static void on_snapshot_chunk(void *owner, uint64_t member, const struct peer_snapshot_chunk *chunk)
{
    struct peer_rig_node *n = owner;
    cr_assert_neq(member, n->id);
    n->chunks++;
    n->chunk_bytes += chunk->bytes.size;
    n->chunk = *chunk;
}

static void on_snapshot_ack(void *owner, uint64_t member, const Holdfastpb__SnapshotAck *ack)
{
    struct peer_rig_node *n = owner;
    cr_assert_neq(member, n->id);
    n->acks++;
    n->ack = *ack;
}

/* ---- the loop ---- */

static void on_turn_end(void *owner)
{
    struct peer_rig *rig = owner;
    for (size_t i = 0; i < PEER_RIG_NODES_MAX; i++) {
        if (rig->nodes[i].net)
            peer_net_flush(rig->nodes[i].net);
    }
    if (rig->until && rig->until(rig))
        loop_stop(rig->loop);
}

static void on_timeout(void *owner)
{
    struct peer_rig *rig = owner;
    rig->timed_out = true;
    loop_stop(rig->loop);
}

void peer_rig_run(struct peer_rig *rig, bool (*until)(struct peer_rig *rig))
{
    if (until(rig))
        return;
    rig->until = until;
    io_timer_set(rig->io, &rig->timeout, io_now_ms(rig->io) + PEER_RIG_TIMEOUT_MS);
    loop_fixture_run(rig->loop);
    io_timer_cancel(rig->io, &rig->timeout);
    rig->until = NULL;
    cr_assert_not(rig->timed_out, "timed out waiting for the condition");
}

void peer_rig_open(struct peer_rig *rig)
{
    *rig = (struct peer_rig){ 0 };
    struct loop_options options = loop_fixture_options();
    options.turn_end = on_turn_end;
    options.owner = rig;
    rig->loop = loop_fixture_open(&options);
    rig->io = loop_io(rig->loop);
    timer_init(&rig->timeout, on_timeout, rig);
    for (size_t i = 0; i < PEER_RIG_NODES_MAX; i++) {
        struct peer_rig_node *n = &rig->nodes[i];
        n->rig = rig;
        n->id = i + 1;
        n->addr = loop_fixture_loopback();
        n->options = (struct peer_options){
            .io = rig->io,
            .self = { .cluster_id = 7,
                      .member_id = n->id,
                      .feature_level_max = 1,
                      .initial_cluster_hash = slice_of_text("12345678"),
                      .server_version = slice_of_text("0.1.0") },
            .handlers = { .owner = n,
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
                          .on_lease_response = on_lease_response },
            .members_max = 4,
            .unidentified_max = PEER_UNIDENTIFIED_MIN,
            .out_bytes_max = 1 << 20,
            .frame_bytes_max = 1 << 20,
            .backoff_min_ms = 2,
            .backoff_max_ms = 20,
            .handshake_timeout_ms = 5000,
        };
    }
}

void peer_rig_node_open(struct peer_rig_node *n, uint8_t run_id)
{
    memset(n->options.self.run_id, run_id, PEER_INCARNATION_BYTES);
    cr_assert_eq(peer_net_open(&n->net, &n->options), PEER_OK);
    int rc = peer_net_listen(n->net, &n->addr, n->options.filter != NULL, &n->addr);
    cr_assert_eq(rc, 0, "listen: %s", strerror(-rc));
}

static bool closing_is_done(struct peer_rig *rig)
{
    for (size_t i = 0; i < PEER_RIG_NODES_MAX; i++) {
        if (rig->nodes[i].net && rig->nodes[i].options.members_max == 0)
            return false;
    }
    return true;
}

void peer_rig_node_close(struct peer_rig_node *n)
{
    uint32_t members_max = n->options.members_max;
    n->options.members_max = 0; /* marks it for closing_is_done */
    peer_net_close(n->net, node_closed, n);
    peer_rig_run(n->rig, closing_is_done);
    n->options.members_max = members_max;
}

void peer_rig_close(struct peer_rig *rig)
{
    for (size_t i = 0; i < PEER_RIG_NODES_MAX; i++) {
        if (rig->nodes[i].net)
            peer_rig_node_close(&rig->nodes[i]);
        block_unref(rig->nodes[i].kept);
    }
    loop_close(rig->loop);
}

void peer_rig_add(struct peer_rig_node *a, const struct peer_rig_node *b)
{
    char url[ADDR_TEXT_BYTES_MAX + 8];
    char addr[ADDR_TEXT_BYTES_MAX];
    const char *scheme = b->options.filter ? "https" : "http";
    snprintf(url, sizeof url, "%s://%s", scheme, addr_format(&b->addr, addr));
    const char *urls[] = { url };
    cr_assert_eq(peer_net_add(a->net, b->id, urls, 1), PEER_OK);
}

/* ---- raw connections ---- */

static struct peer_rig_raw *waiting_raw;
static size_t waiting_size;

static void raw_on_recv(void *owner, struct slice bytes, int32_t result)
{
    (void)result;
    struct peer_rig_raw *raw = owner;
    if (bytes.size == 0) {
        raw->ended = true;
        return;
    }
    cr_assert_leq(bytes.size, sizeof raw->received - raw->size);
    memcpy(raw->received + raw->size, bytes.data, bytes.size);
    raw->size += bytes.size;
}

static void raw_on_connect(void *owner, int32_t result)
{
    struct peer_rig_raw *raw = owner;
    cr_assert_geq(result, 0, "connect: %s", strerror(-result));
    raw->fd = result;
}

static bool raw_is_connected(struct peer_rig *rig)
{
    (void)rig;
    return waiting_raw->fd >= 0;
}

static bool raw_has_sent(struct peer_rig *rig)
{
    (void)rig;
    return !waiting_raw->sending;
}

static bool raw_has_ended(struct peer_rig *rig)
{
    (void)rig;
    return waiting_raw->ended;
}

static bool raw_has_bytes(struct peer_rig *rig)
{
    (void)rig;
    return waiting_raw->ended || waiting_raw->size >= waiting_size;
}

void peer_rig_raw_open(struct peer_rig_raw *raw, struct peer_rig_node *n)
{
    struct io *io = n->rig->io;
    *raw = (struct peer_rig_raw){ .rig = n->rig, .fd = -1 };
    waiting_raw = raw;
    cr_assert_eq(io->ops->connect(io, &n->addr, raw_on_connect, raw, NULL), 0);
    peer_rig_run(raw->rig, raw_is_connected);
    cr_assert_eq(io->ops->recv(io, raw->fd, raw_on_recv, raw, &raw->recv_ref), 0);
}

static void raw_on_sent(void *owner, int32_t result)
{
    struct peer_rig_raw *raw = owner;
    (void)result; /* the node may have closed the connection already */
    raw->sending = false;
}

void peer_rig_raw_send(struct peer_rig_raw *raw, struct slice bytes)
{
    struct io *io = raw->rig->io;
    waiting_raw = raw;
    raw->sending = true;
    cr_assert_eq(io->ops->send(io, raw->fd, bytes, raw_on_sent, raw, NULL), 0);
    peer_rig_run(raw->rig, raw_has_sent);
}

void peer_rig_raw_wait_end(struct peer_rig_raw *raw)
{
    waiting_raw = raw;
    peer_rig_run(raw->rig, raw_has_ended);
}

void peer_rig_raw_wait_bytes(struct peer_rig_raw *raw, size_t size)
{
    waiting_raw = raw;
    waiting_size = size;
    peer_rig_run(raw->rig, raw_has_bytes);
    cr_assert_geq(raw->size, size);
}

void peer_rig_raw_close(struct peer_rig_raw *raw)
{
    struct io *io = raw->rig->io;
    if (!raw->ended) {
        io_cancel(io, raw->recv_ref);
        peer_rig_raw_wait_end(raw);
    }
    io->ops->close(io, raw->fd);
}

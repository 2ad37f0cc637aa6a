/* Two or three members over loopback: handshakes, messages, disconnects and reconnects. */
#include <criterion/criterion.h>
#include <stdio.h>

#include "rpc/peer/internal.h"
#include "tests/support/peer_entries.h"
#include "tests/support/peer_rig.h"

static struct peer_rig rig;
static struct peer_rig_node *const a = &rig.nodes[0];
static struct peer_rig_node *const b = &rig.nodes[1];
static struct peer_rig_node *const c = &rig.nodes[2];

static bool both_are_up(struct peer_rig *r)
{
    (void)r;
    return peer_net_is_up(a->net, b->id) && peer_net_is_up(b->net, a->id);
}

static void pair_open(void)
{
    peer_rig_open(&rig);
    peer_rig_node_open(a, 1);
    peer_rig_node_open(b, 2);
    peer_rig_add(a, b);
    peer_rig_add(b, a);
}

static void pair_up(void)
{
    pair_open();
    peer_rig_run(&rig, both_are_up);
}

static void rig_done(void)
{
    peer_rig_close(&rig);
}

Test(peer_link, members_connect, .init = pair_up, .fini = rig_done)
{
    cr_assert_eq(a->links_up, 1);
    cr_assert_eq(b->links_up, 1);
    cr_assert_eq(a->hellos, 2, "one Hello per dialled connection");
    cr_assert_eq(a->deaths + b->deaths, 0);
    cr_assert_eq(peer_net_counters(a->net)->connects, 1);
}

/* ---- messages ---- */

static uint32_t wanted;

static bool b_has_messages(struct peer_rig *r)
{
    (void)r;
    return b->raft_count >= wanted;
}

static void send_append(const struct peer_entries *entries)
{
    struct raft_msg msg = { .type = RAFT_MSG_APPEND,
                            .from = a->id,
                            .to = b->id,
                            .term = 3,
                            .append = { .prev = { 2, 10 },
                                        .commit = 9,
                                        .entries = entries->entries,
                                        .entry_count = entries->count } };
    peer_net_send_raft(a->net, &msg);
}

Test(peer_link, appends_arrive_with_their_entries, .init = pair_up, .fini = rig_done)
{
    struct peer_entries entries = peer_entries_new((struct raft_pos){ 3, 11 }, 60, 9000);
    send_append(&entries);
    wanted = 1;
    peer_rig_run(&rig, b_has_messages);
    cr_assert_eq(b->raft.from, a->id);
    cr_assert_eq(b->raft.term, 3);
    cr_assert_eq(b->raft.append.prev.index, 10);
    cr_assert_eq(b->raft.append.entry_count, 60);
    cr_assert_eq(b->entry_bytes, 60 * entries.entries[0].bytes.size);
    cr_assert(slice_equal(b->kept_entry, entries.entries[0].bytes), "valid after the callback");
    cr_assert_eq(b->kept->refs, 1, "no other reference to the frame");
    block_unref(entries.block);
}

Test(peer_link, many_small_messages_keep_their_order, .init = pair_up, .fini = rig_done)
{
    for (uint64_t round = 1; round <= 5000; round++) {
        struct raft_msg msg = { .type = RAFT_MSG_HEARTBEAT,
                                .to = b->id,
                                .heartbeat = { .round = round } };
        peer_net_send_raft(a->net, &msg);
    }
    wanted = 5000;
    peer_rig_run(&rig, b_has_messages);
    cr_assert_eq(b->raft.heartbeat.round, 5000);
    cr_assert_eq(peer_net_counters(a->net)->frames_dropped, 0);
}

static bool all_types_arrived(struct peer_rig *r)
{
    (void)r;
    return b->bootstraps == 1 && b->forwards == 1 && b->forwards_refused == 1 && b->queries == 1 &&
           b->query_results == 1 && b->rpc_requests == 1 && b->rpc_responses == 1 &&
           b->lease_rpcs == 1 && b->lease_responses == 1;
}

Test(peer_link, other_message_types_arrive, .init = pair_up, .fini = rig_done)
{
    static const uint8_t bootstrap[] = { 8, 1 };
    peer_net_send_bootstrap(a->net, b->id, slice_of(bootstrap, sizeof bootstrap));
    struct peer_forward forward = { 5, 3, 6, 0, slice_of_text("root"), slice_of_text("put") };
    cr_assert(peer_net_send_forward(a->net, b->id, &forward));
    Holdfastpb__ForwardRefused refused = { PB_OF(forward_refused), .request_id = 9, .term = 3,
                                           .reason = PEER_REFUSED_BUSY };
    peer_net_send(a->net, b->id, &refused.base, NO_BYTES);
    Holdfastpb__ForwardQuery forward_query = { PB_OF(forward_query), .term = 4, .context = 5 };
    peer_net_send(a->net, b->id, &forward_query.base, NO_BYTES);
    Holdfastpb__ForwardQueryResult forward_query_result = { PB_OF(forward_query_result), .term = 6,
                                                            .context = 7, .last_index = 8 };
    peer_net_send(a->net, b->id, &forward_query_result.base, NO_BYTES);
    Holdfastpb__RpcRequest request = { PB_OF(rpc_request), .id = 11 };
    cr_assert(peer_net_send(a->net, b->id, &request.base, slice_of_text("who?")));
    Holdfastpb__RpcResponse response = { PB_OF(rpc_response), .id = 12, .error = pb_string("no: "),
                                         .index = 13 };
    cr_assert(peer_net_send(a->net, b->id, &response.base, slice_of_text("nobody")));
    Holdfastpb__LeaseRpc lease_rpc = { PB_OF(lease_rpc), .context = 1, .id = -2, .renews = true,
                                       .term = 3 };
    cr_assert(peer_net_send(a->net, b->id, &lease_rpc.base, NO_BYTES));
    Holdfastpb__LeaseResponse lease = { PB_OF(lease_response), .context = 3, .found = true,
                                        .ttl_s = 60, .remaining_s = 9 };
    peer_net_send(a->net, b->id, &lease.base, NO_BYTES);
    peer_rig_run(&rig, all_types_arrived);
    cr_assert(b->rpc_id == 11 && b->rpc_index == 13);
    cr_assert_str_eq(b->rpc_request, "who?");
    cr_assert_str_eq(b->rpc_response, "no: nobody");
    cr_assert(b->lease_rpc.context == 1 && b->lease_rpc.id == -2 && b->lease_rpc.renews);
    cr_assert(b->lease_response.context == 3 && b->lease_response.found &&
              !b->lease_response.refused && b->lease_response.ttl_s == 60 &&
              b->lease_response.remaining_s == 9);
    cr_assert(b->query.term == 4 && b->query.context == 5);
    cr_assert(b->query_result.term == 6 && b->query_result.context == 7 &&
              b->query_result.last_index == 8);
    cr_assert_eq(b->bootstrap_bytes, sizeof bootstrap);
    cr_assert_arr_eq(b->bootstrap, bootstrap, sizeof bootstrap);
    cr_assert_str_eq(b->forward_command, "put");
    cr_assert_eq(b->forward_id, 9);
    cr_assert_eq(b->forward_why, PEER_REFUSED_BUSY);
}

Test(peer_link, nothing_is_queued_while_the_link_is_down)
{
    peer_rig_open(&rig);
    peer_rig_node_open(a, 1);
    struct peer_entries entries = peer_entries_new((struct raft_pos){ 3, 11 }, 1, 10);
    send_append(&entries); /* not even a member */
    peer_rig_add(a, b);    /* not listening yet: port 0 */
    send_append(&entries);
    struct peer_forward forward = { .request_id = 1 };
    cr_assert_not(peer_net_send_forward(a->net, b->id, &forward), "the caller sees the failure");
    cr_assert_eq(peer_net_counters(a->net)->frames_dropped, 0);
    block_unref(entries.block);
    peer_rig_close(&rig);
}

/* Three 400 kB appends exceed 1 MiB, so the oldest is dropped. Heartbeats are kept. */
Test(peer_link, full_queue_drops_the_oldest_append, .init = pair_up, .fini = rig_done)
{
    struct raft_msg heartbeat = { .type = RAFT_MSG_HEARTBEAT, .to = b->id };
    size_t bytes = 0;
    peer_net_send_raft(a->net, &heartbeat);
    for (uint64_t term = 1; term <= 3; term++) {
        struct peer_entries entries = peer_entries_new((struct raft_pos){ term, 11 }, 4, 100000);
        struct raft_msg msg = { .type = RAFT_MSG_APPEND,
                                .to = b->id,
                                .term = term,
                                .append = { .prev = { 1, 10 },
                                            .entries = entries.entries,
                                            .entry_count = entries.count } };
        peer_net_send_raft(a->net, &msg);
        bytes += term > 1 ? 4 * entries.entries[0].bytes.size : 0;
        if (term == 1)
            peer_net_send_raft(a->net, &heartbeat);
        block_unref(entries.block);
    }
    cr_assert_eq(peer_net_counters(a->net)->frames_dropped, 1);
    wanted = 4;
    peer_rig_run(&rig, b_has_messages);
    cr_assert_eq(b->raft.term, 3);
    cr_assert_eq(b->entry_bytes, bytes, "the second and third append");
}

Test(peer_link, full_queue_without_appends_drops_new_messages, .init = pair_up, .fini = rig_done)
{
    char command[400000];
    memset(command, 'x', sizeof command);
    struct peer_forward forward = { .request_id = 1, .command = slice_of(command, 400000) };
    cr_assert(peer_net_send_forward(a->net, b->id, &forward));
    cr_assert(peer_net_send_forward(a->net, b->id, &forward));
    cr_assert_not(peer_net_send_forward(a->net, b->id, &forward));
    cr_assert_eq(peer_net_counters(a->net)->frames_dropped, 1);
}

static void pair_up_with_long_queues(void)
{
    peer_rig_open(&rig);
    a->options.out_bytes_max = 8 * PEER_FORWARD_QUEUE_BYTES;
    peer_rig_node_open(a, 1);
    peer_rig_node_open(b, 2);
    peer_rig_add(a, b);
    peer_rig_add(b, a);
    peer_rig_run(&rig, both_are_up);
}

Test(peer_link, forwards_have_a_lower_limit, .init = pair_up_with_long_queues, .fini = rig_done)
{
    static char command[PEER_FORWARD_QUEUE_BYTES / 4];
    struct peer_forward forward = { .request_id = 1, .command = slice_of(command, sizeof command) };
    int count = 0;
    while (peer_net_send_forward(a->net, b->id, &forward))
        count++;
    cr_assert_eq(count, 4);
    cr_assert_eq(peer_net_counters(a->net)->frames_dropped, 0);
}

/* ---- refusals ---- */

static bool a_is_refused(struct peer_rig *r)
{
    (void)r;
    return a->refusals > 0;
}

static bool b_is_refused(struct peer_rig *r)
{
    (void)r;
    return b->refusals > 0;
}

Test(peer_link, a_refusal_reaches_the_dialler)
{
    peer_rig_open(&rig);
    peer_rig_node_open(a, 1);
    peer_rig_node_open(b, 2);
    b->refuse = "not you";
    b->refuse_why = PEER_REJECTION_DATA_DIR;
    peer_rig_add(a, b);
    peer_rig_run(&rig, a_is_refused);
    cr_assert_str_eq(a->refused_why, "not you");
    cr_assert_eq(a->refused_as, PEER_REJECTION_DATA_DIR);
    cr_assert_eq(a->links_up, 0);
    cr_assert_eq(a->hellos, 0);
    cr_assert_geq(peer_net_counters(b->net)->hellos_refused, 1);
    peer_rig_close(&rig);
}

Test(peer_link, a_refusal_reaches_the_acceptor)
{
    peer_rig_open(&rig);
    peer_rig_node_open(a, 1);
    peer_rig_node_open(b, 2);
    a->refuse = "not your disk";
    peer_rig_add(a, b);
    peer_rig_add(b, a);
    peer_net_remove(b->net, a->id);
    peer_rig_add(b, a);
    peer_rig_run(&rig, b_is_refused);
    cr_assert_str_eq(b->refused_why, "not your disk");
    cr_assert_eq(b->refused_as, PEER_REJECTION_TEMPORARY);
    cr_assert_eq(a->links_up, 0);
    peer_rig_close(&rig);
}

/* Identities in a's Hello that b refuses. */
static const struct {
    const char *why;
    uint64_t cluster_id, member_id;
} unidentified[] = {
    { "the peer belongs to another cluster", 8, 1 },
    { "the peer has the same ID as this member", 7, 2 },
    { "this member does not know the sender yet", 7, 9 },
};

Test(peer_link, refusals_include_the_reason)
{
    for (size_t i = 0; i < sizeof unidentified / sizeof unidentified[0]; i++) {
        peer_rig_open(&rig);
        peer_rig_node_open(b, 2);
        a->options.self.cluster_id = unidentified[i].cluster_id;
        a->options.self.member_id = unidentified[i].member_id;
        peer_rig_node_open(a, 1);
        peer_rig_add(a, b);
        peer_rig_run(&rig, a_is_refused);
        cr_assert_str_eq(a->refused_why, unidentified[i].why);
        peer_rig_close(&rig);
    }
}

static bool c_is_refused(struct peer_rig *r)
{
    (void)r;
    return c->refusals > 0;
}

Test(peer_link, dialling_the_wrong_member_is_detected)
{
    peer_rig_open(&rig);
    peer_rig_node_open(a, 1);
    peer_rig_node_open(c, 3);
    b->addr = a->addr;
    peer_rig_add(c, b);
    peer_rig_run(&rig, c_is_refused);
    cr_assert_str_eq(
        c->refused_why,
        "the peer expected a different member; do two members have the same peer URL?");
    peer_rig_close(&rig);
}

/* ---- disconnects and restarts ---- */

static bool b_is_dead_to_a(struct peer_rig *r)
{
    (void)r;
    return a->deaths > 0;
}

static bool a_is_up_again(struct peer_rig *r)
{
    (void)r;
    return a->links_up >= 2 && peer_net_is_up(a->net, b->id);
}

static bool a_failed_five_times(struct peer_rig *r)
{
    (void)r;
    return peer_net_counters(a->net)->dials_failed >= 5;
}

Test(peer_link, refused_redial_reports_a_dead_process, .init = pair_up, .fini = rig_done)
{
    peer_rig_node_close(b);
    peer_rig_run(&rig, b_is_dead_to_a);
    cr_assert_eq(a->links_down, 1);
    peer_rig_run(&rig, a_failed_five_times);
    cr_assert_eq(a->deaths, 1, "reported once, not at each refused dial");
    peer_rig_node_open(b, 3);
    peer_rig_add(b, a);
    peer_rig_run(&rig, a_is_up_again);
    cr_assert_eq(a->deaths, 1, "not reported again on reconnect");
}

/* b restarts so quickly that no dial is refused. Only its Hello reveals the new process. */
Test(peer_link, new_process_id_reports_a_dead_process, .init = pair_up, .fini = rig_done)
{
    struct peer_net *old = b->net;
    peer_rig_node_open(c, 4); /* takes b's place on another port */
    struct peer_options as_b = b->options;
    as_b.handlers = c->options.handlers;
    memset(as_b.self.run_id, 9, PEER_INCARNATION_BYTES);
    peer_rig_node_close(c);
    cr_assert_eq(peer_net_open(&c->net, &as_b), PEER_OK);
    c->id = b->id;
    peer_rig_add(c, a);
    peer_rig_run(&rig, b_is_dead_to_a);
    cr_assert_eq(b->net, old);
    cr_assert_eq(a->deaths, 1);
    cr_assert_eq(a->links_down, 1, "the link to the old process is closed");
}

static bool a_reconnected(struct peer_rig *r)
{
    (void)r;
    return a->links_down >= 1 && peer_net_is_up(a->net, b->id);
}

Test(peer_link, a_reset_is_not_a_dead_process, .init = pair_up, .fini = rig_done)
{
    peer_net_remove(b->net, a->id); /* closes the connection that a dialled */
    peer_rig_add(b, a);
    peer_rig_run(&rig, a_reconnected);
    cr_assert_eq(a->deaths, 0);
}

static bool a_is_up(struct peer_rig *r)
{
    (void)r;
    return peer_net_is_up(a->net, b->id);
}

static bool a_failed_twice(struct peer_rig *r)
{
    (void)r;
    return peer_net_counters(a->net)->dials_failed >= 2;
}

Test(peer_link, a_member_is_redialled_until_it_starts)
{
    peer_rig_open(&rig);
    peer_rig_node_open(b, 2);
    peer_rig_node_close(b); /* its port is known, but refuses connections */
    peer_rig_node_open(a, 1);
    peer_rig_add(a, b);
    peer_rig_run(&rig, a_failed_twice);
    cr_assert_eq(a->deaths, 0, "it was never up");
    peer_rig_node_open(b, 2);
    peer_rig_add(b, a);
    peer_net_redial_now(a->net, b->id);
    peer_rig_run(&rig, a_is_up);
    peer_rig_close(&rig);
}

Test(peer_link, an_unresolvable_name_is_skipped)
{
    peer_rig_open(&rig);
    peer_rig_node_open(a, 1);
    peer_rig_node_open(b, 2);
    peer_rig_add(b, a);
    char url[64];
    char addr[ADDR_TEXT_BYTES_MAX];
    snprintf(url, sizeof url, "http://%s", addr_format(&b->addr, addr));
    /* A label of more than 63 bytes fails without a DNS query (RFC 1035 2.3.4). */
    const char *urls[] = {
        "http://aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa"
        ":1",
        url
    };
    cr_assert_eq(peer_net_add(a->net, b->id, urls, 2), PEER_OK);
    peer_rig_run(&rig, a_is_up);
    cr_assert_geq(peer_net_counters(a->net)->dials_failed, 1);
    peer_rig_close(&rig);
}

/* ---- reentrant handlers and closing ---- */

static bool b_removed_a(struct peer_rig *r)
{
    (void)r;
    return b->raft_count > 0;
}

Test(peer_link, a_handler_may_remove_the_sender, .init = pair_up, .fini = rig_done)
{
    b->remove_in_handler = true;
    struct raft_msg msg = { .type = RAFT_MSG_HEARTBEAT, .to = b->id };
    for (int i = 0; i < 10; i++)
        peer_net_send_raft(a->net, &msg);
    peer_rig_run(&rig, b_removed_a);
    cr_assert_eq(b->raft_count, 1, "nothing after the removal");
    cr_assert_not(peer_net_is_up(b->net, a->id));
}

static bool b_is_closed(struct peer_rig *r)
{
    (void)r;
    return b->net == NULL;
}

Test(peer_link, a_handler_may_close_the_net, .init = pair_up, .fini = rig_done)
{
    b->close_in_handler = true;
    struct raft_msg msg = { .type = RAFT_MSG_HEARTBEAT, .to = b->id };
    for (int i = 0; i < 10; i++)
        peer_net_send_raft(a->net, &msg);
    peer_rig_run(&rig, b_is_closed);
    cr_assert_eq(b->raft_count, 1);
}

Test(peer_link, closing_during_a_dial_leaks_nothing, .init = pair_open, .fini = rig_done)
{
    peer_rig_node_close(a);
    peer_rig_node_close(b);
}

static void count_one(void *owner)
{
    (*(unsigned *)owner)++;
}

Test(peer_link, an_unused_net_closes_immediately)
{
    peer_rig_open(&rig);
    unsigned closed = 0;
    struct peer_net *net;
    cr_assert_eq(peer_net_open(&net, &a->options), PEER_OK);
    peer_net_close(net, count_one, &closed);
    cr_assert_eq(closed, 1);
    peer_rig_close(&rig);
}

/* ---- arguments ---- */

Test(peer_link, bad_urls_and_too_many_members_are_refused)
{
    peer_rig_open(&rig);
    peer_rig_node_open(a, 1);
    static const char *const bad[] = { "ftp://h:1", "http://h", "https://h:1", "" };
    for (size_t i = 0; i < sizeof bad / sizeof bad[0]; i++)
        cr_assert_eq(peer_net_add(a->net, 2, &bad[i], 1), PEER_E_ADDRESS, "%s", bad[i]);
    cr_assert_eq(peer_net_add(a->net, 2, bad, 0), PEER_E_ADDRESS);
    for (uint64_t id = 2; id < 6; id++) {
        b->id = id;
        peer_rig_add(a, b);
    }
    const char *url = "http://127.0.0.1:1";
    cr_assert_eq(peer_net_add(a->net, 6, &url, 1), PEER_E_FULL);
    cr_assert_eq(peer_net_add(a->net, 5, &url, 1), PEER_OK, "updating URLs needs no free slot");
    peer_net_remove(a->net, 5);
    peer_net_remove(a->net, 5);
    cr_assert_eq(peer_net_add(a->net, 6, &url, 1), PEER_OK);
    peer_rig_close(&rig);
}

Test(peer_link, options_out_of_bounds_are_refused)
{
    peer_rig_open(&rig);
    struct peer_net *net = NULL;
    struct peer_options o = a->options;
    o.out_bytes_max = o.frame_bytes_max - 1;
    cr_assert_eq(peer_net_open(&net, &o), PEER_E_OPTIONS);
    o = a->options;
    o.backoff_min_ms = 0;
    cr_assert_eq(peer_net_open(&net, &o), PEER_E_OPTIONS);
    o = a->options;
    o.frame_bytes_max = PEER_FRAME_BYTES_MIN - 1;
    cr_assert_eq(peer_net_open(&net, &o), PEER_E_OPTIONS);
    cr_assert_null(net);
    cr_assert_gt(peer_memory_bytes(&a->options), 4 * a->options.out_bytes_max);
    peer_rig_close(&rig);
}

/* ---- unknown members ---- */

static bool both_links_came_up(struct peer_rig *r)
{
    (void)r;
    return b->links_up > 0 && a->links_up > 0;
}

Test(peer_link, the_hello_handler_may_add_a_member)
{
    peer_rig_open(&rig);
    static const char *const urls[] = { "http://somewhere:1", "http://else:1" };
    a->options.self.peer_urls[0] = urls[0];
    a->options.self.peer_urls[1] = urls[1];
    a->options.self.peer_url_count = 2;
    peer_rig_node_open(a, 1);
    peer_rig_node_open(b, 2);
    char url[ADDR_TEXT_BYTES_MAX + 8];
    char addr[ADDR_TEXT_BYTES_MAX];
    snprintf(url, sizeof url, "http://%s", addr_format(&a->addr, addr));
    b->add_on_hello = url;
    peer_rig_add(a, b);
    peer_rig_run(&rig, both_links_came_up);
    cr_assert_eq(b->hello_urls, 2);
    peer_net_set_own_urls(a->net, urls, 1);
    b->links_up = 0;
    a->links_up = 0;
    peer_net_remove(a->net, b->id);
    peer_rig_add(a, b);
    peer_rig_run(&rig, both_links_came_up);
    cr_assert_eq(b->hello_urls, 1);
    peer_rig_close(&rig);
}

Test(peer_link, a_refusal_can_report_removal)
{
    peer_rig_open(&rig);
    peer_rig_node_open(a, 1);
    peer_rig_node_open(b, 2);
    b->refuse = "removed";
    b->refuse_why = PEER_REJECTION_REMOVED;
    peer_rig_add(a, b);
    peer_rig_run(&rig, a_is_refused);
    cr_assert_eq(a->refused_as, PEER_REJECTION_REMOVED);
    peer_rig_close(&rig);
}

Test(peer_link, a_refusal_from_another_cluster_is_never_final)
{
    peer_rig_open(&rig);
    b->options.self.cluster_id = 8; /* the node at b's URL belongs to another cluster */
    peer_rig_node_open(a, 1);
    peer_rig_node_open(b, 2);
    b->refuse_why = PEER_REJECTION_REMOVED;
    peer_rig_add(a, b);
    peer_rig_run(&rig, a_is_refused);
    cr_assert_eq(a->refused_as, PEER_REJECTION_TEMPORARY);
    peer_rig_close(&rig);
}

/* ---- snapshots ---- */

static uint8_t rows[64 << 10];

static struct peer_snapshot_chunk chunk_of(uint64_t seq)
{
    return (struct peer_snapshot_chunk){ .snapshot_id = 5,
                                         .term = 3,
                                         .seq = seq,
                                         .pos = { 2, 10 },
                                         .bytes = slice_of(rows, sizeof rows) };
}

static bool b_has_chunks(struct peer_rig *r)
{
    (void)r;
    return b->chunks >= wanted;
}

static bool a_has_an_ack(struct peer_rig *r)
{
    (void)r;
    return a->acks > 0;
}

Test(peer_link, chunks_have_the_lowest_priority, .init = pair_up, .fini = rig_done)
{
    for (wanted = 0; wanted < 100; wanted++) {
        struct peer_snapshot_chunk chunk = chunk_of(wanted);
        cr_assert(peer_net_send_snapshot_chunk(a->net, b->id, &chunk));
    }
    struct raft_msg msg = { .type = RAFT_MSG_HEARTBEAT, .to = b->id };
    peer_net_send_raft(a->net, &msg);
    wanted = 1;
    peer_rig_run(&rig, b_has_messages);
    /* The heartbeat uses a separate connection, so the first chunks may arrive before it. */
    cr_assert_lt(b->chunks, 50, "the heartbeat overtook the chunks");
    wanted = 100;
    peer_rig_run(&rig, b_has_chunks);
    cr_assert_eq(b->chunk_bytes, 100 * sizeof rows);
    cr_assert_eq(b->chunk.seq, 99);
    Holdfastpb__SnapshotAck ack = { PB_OF(snapshot_ack),  .snapshot_id = 5,
                                    .next_seq = 100,      .status = PEER_SNAPSHOT_OK,
                                    .lacks_space = false, .has_discarded = false,
                                    .window_bytes = 0 };
    peer_net_send(b->net, a->id, &ack.base, NO_BYTES);
    peer_rig_run(&rig, a_has_an_ack);
    cr_assert_eq(a->ack.next_seq, 100);
}

Test(peer_link, chunks_have_their_own_limit, .init = pair_up, .fini = rig_done)
{
    struct peer_snapshot_chunk chunk = chunk_of(0);
    uint32_t taken = 0;
    while (peer_net_send_snapshot_chunk(a->net, b->id, &chunk))
        taken++;
    cr_assert_leq(taken, PEER_BULK_BYTES_MAX / sizeof rows);
    cr_assert_geq(taken, PEER_BULK_BYTES_MAX / sizeof rows - 2);
    cr_assert_eq(peer_net_counters(a->net)->frames_dropped, 0);
    struct raft_msg msg = { .type = RAFT_MSG_HEARTBEAT, .to = b->id };
    peer_net_send_raft(a->net, &msg);
    wanted = taken;
    peer_rig_run(&rig, b_has_chunks);
    cr_assert_eq(b->raft_count, 1);
    peer_net_remove(a->net, b->id);
    cr_assert_not(peer_net_send_snapshot_chunk(a->net, b->id, &chunk), "no link");
}

/* ---- the second connection ---- */

static bool both_links_are_up(struct peer_rig *r)
{
    const struct peer_member *m = peer_net_find(a->net, b->id);
    return both_are_up(r) && m->urgent && m->urgent->state == PEER_CONN_UP;
}

static bool b_has_a_heartbeat(struct peer_rig *r)
{
    (void)r;
    return b->raft_count > 0 && b->raft.type == RAFT_MSG_HEARTBEAT;
}

/* 800 kB is more than a socket accepts in one write. */
Test(peer_link, a_heartbeat_overtakes_a_large_entry, .init = pair_up, .fini = rig_done)
{
    peer_rig_run(&rig, both_links_are_up);
    struct peer_entries entries = peer_entries_new((struct raft_pos){ 3, 11 }, 2, 400000);
    send_append(&entries);
    peer_net_flush(a->net);
    struct raft_msg heartbeat = { .type = RAFT_MSG_HEARTBEAT, .to = b->id, .term = 3 };
    peer_net_send_raft(a->net, &heartbeat);
    peer_rig_run(&rig, b_has_a_heartbeat);
    cr_assert_eq(b->raft_count, 1, "the append is still in flight");
    wanted = 2;
    peer_rig_run(&rig, b_has_messages);
    cr_assert_eq(b->entry_bytes, 2 * entries.entries[0].bytes.size);
    block_unref(entries.block);
}

/* If the second connection is lost, its traffic uses the first until it is reestablished. */
Test(peer_link, slow_the_second_connection_may_be_lost, .init = pair_up, .fini = rig_done)
{
    peer_rig_run(&rig, both_links_are_up);
    peer_conn_fail(peer_net_find(a->net, b->id)->urgent, "lost");
    struct raft_msg heartbeat = { .type = RAFT_MSG_HEARTBEAT, .to = b->id, .term = 3 };
    peer_net_send_raft(a->net, &heartbeat);
    peer_rig_run(&rig, b_has_a_heartbeat);
    peer_rig_run(&rig, both_links_are_up);
    cr_assert_eq(a->links_down, 0);
}

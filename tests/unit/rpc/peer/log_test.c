/* A standby reads the log from a member. */
#include <criterion/criterion.h>
#include <stdio.h>
#include <stdlib.h>

#include "rpc/peer/codec.h"
#include "rpc/wire/addr.h"
#include "tests/support/peer_rig.h"

static const char *const own_url = "http://127.0.0.1:1";
static struct peer_rig rig;
static struct peer_rig_node *member;
static struct peer_rig_node *standby;
static char url[ADDR_TEXT_BYTES_MAX + 8];

static uint32_t queries;
static uint64_t reader;
static struct peer_log_query query;

static struct peer_log_request request;
static bool is_done;
static bool is_caught_up;
static char refusal[PEER_RIG_TEXT_BYTES];
static size_t segment_bytes;

static void on_query(void *owner, uint64_t from, const struct peer_log_query *q)
{
    (void)owner;
    queries++;
    reader = from;
    query = *q;
}

static void on_done(struct peer_log_request *a, const struct peer_log_response *response)
{
    cr_assert(a == &request && !is_done);
    is_done = true;
    is_caught_up = response->is_caught_up;
    segment_bytes = response->segment.size;
    snprintf(refusal, sizeof refusal, "%s", response->refusal);
}

static bool has_query(struct peer_rig *r)
{
    (void)r;
    return queries > 0;
}

static bool has_response(struct peer_rig *r)
{
    (void)r;
    return is_done;
}

static void request_after(uint64_t index)
{
    queries = 0;
    is_done = false;
    request = (struct peer_log_request){ .url = url,
                                         .query = { .cluster_id = 7, .after = { 3, index } },
                                         .done = on_done };
    cr_assert_eq(peer_log_request(standby->net, &request), PEER_OK);
    cr_assert_not(is_done);
}

static void begin(void)
{
    char text[ADDR_TEXT_BYTES_MAX];
    peer_rig_open(&rig);
    member = &rig.nodes[0];
    standby = &rig.nodes[1];
    peer_rig_node_open(member, 1);
    peer_rig_node_open(standby, 2);
    peer_net_set_own_urls(standby->net, &own_url, 1);
    peer_log_serve(member->net, on_query, NULL);
    snprintf(url, sizeof url, "http://%s", addr_format(&member->addr, text));
}

static void end(void)
{
    peer_rig_close(&rig);
}

TestSuite(peer_log, .init = begin, .fini = end);

Test(peer_log, one_connection_serves_successive_queries)
{
    static uint8_t bytes[PEER_FRAME_BYTES_MIN / 2];
    uint64_t first_reader = 0;
    for (uint64_t index = 10; index < 13; index++) {
        request_after(index);
        peer_rig_run(&rig, has_query);
        cr_assert(query.cluster_id == 7 && query.after.term == 3 && query.after.index == index);
        first_reader = first_reader ? first_reader : reader;
        cr_assert_eq(reader, first_reader);
        peer_log_respond(member->net, reader,
                         &(struct peer_log_response){ .refusal = "",
                                                      .is_caught_up = index == 12,
                                                      .segment = slice_of(bytes, sizeof bytes) });
        peer_rig_run(&rig, has_response);
        cr_assert_str_empty(refusal);
        cr_assert_eq(segment_bytes, sizeof bytes);
        cr_assert_eq(is_caught_up, index == 12);
    }
    cr_assert_eq(member->hellos + standby->links_up, 0);
}

Test(peer_log, is_refused_without_a_log_sender)
{
    peer_log_serve(member->net, NULL, NULL);
    request_after(1);
    peer_rig_run(&rig, has_response);
    cr_assert(strstr(refusal, "--backup-repository"), "%s", refusal);
}

Test(peer_log, a_request_fails_when_the_member_stops)
{
    request_after(1);
    peer_rig_run(&rig, has_query);
    peer_rig_node_close(member);
    peer_rig_run(&rig, has_response);
    cr_assert(strstr(refusal, "closed the connection"), "%s", refusal);
    request_after(1);
    peer_rig_run(&rig, has_response);
    cr_assert(strstr(refusal, "refused"), "%s", refusal);
    cr_assert_eq(standby->deaths + standby->links_down, 0);
}

Test(peer_log, a_response_to_a_disconnected_reader_is_dropped)
{
    request_after(1);
    peer_rig_run(&rig, has_query);
    uint64_t gone = reader;
    peer_log_close(standby->net, 0);
    request_after(2);
    peer_rig_run(&rig, has_query);
    peer_log_respond(member->net, gone, &(struct peer_log_response){ .refusal = "old" });
    peer_log_respond(member->net, reader, &(struct peer_log_response){ .refusal = "new" });
    peer_rig_run(&rig, has_response);
    cr_assert_str_eq(refusal, "new");
}

Test(peer_log, needs_a_url_that_can_be_dialled)
{
    request = (struct peer_log_request){ .url = "https://127.0.0.1:1", .done = on_done };
    cr_assert_eq(peer_log_request(standby->net, &request), PEER_E_ADDRESS);
    request_after(1); /* the net closes with this request in flight */
}

/* Any other frame could queue more responses, or turn the connection into a member's. */
Test(peer_log, a_reader_may_send_nothing_until_its_response)
{
    struct peer_hello hello = standby->options.self;
    const struct peer_log_query first = { .cluster_id = 7, .after = { 3, 1 }, .peer_url = own_url };
    hello.to_member_id = member->id;
    peer_rig_add(member, standby);
    struct peer_out *second_frames[] = { peer_encode_log_query(&first), peer_encode_ping(),
                                         peer_encode_hello(&hello, NULL,
                                                           PEER_REJECTION_TEMPORARY) };
    for (size_t i = 0; i < sizeof second_frames / sizeof second_frames[0]; i++) {
        struct peer_rig_raw raw;
        struct peer_out *out = peer_encode_log_query(&first);
        queries = 0;
        peer_rig_raw_open(&raw, member);
        peer_rig_raw_send(&raw, slice_of(out->bytes, out->size));
        peer_rig_raw_send(&raw, slice_of(second_frames[i]->bytes, second_frames[i]->size));
        peer_rig_raw_wait_end(&raw);
        cr_assert_eq(queries, 1);
        cr_assert_eq(peer_net_counters(member->net)->frames_bad, i + 1);
        peer_rig_raw_close(&raw);
        free(out);
        free(second_frames[i]);
    }
}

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

static struct peer_log_request ask;
static bool is_done;
static bool is_level;
static char refusal[PEER_RIG_TEXT_BYTES];
static size_t segment_bytes;

static void on_query(void *owner, uint64_t from, const struct peer_log_query *q)
{
    (void)owner;
    queries++;
    reader = from;
    query = *q;
}

static void on_done(struct peer_log_request *a, const struct peer_log_response *answer)
{
    cr_assert(a == &ask && !is_done);
    is_done = true;
    is_level = answer->is_level;
    segment_bytes = answer->segment.size;
    snprintf(refusal, sizeof refusal, "%s", answer->refusal);
}

static bool has_query(struct peer_rig *r)
{
    (void)r;
    return queries > 0;
}

static bool has_answer(struct peer_rig *r)
{
    (void)r;
    return is_done;
}

static void ask_behind(uint64_t index)
{
    queries = 0;
    is_done = false;
    ask = (struct peer_log_request){ .url = url,
                                     .query = { .cluster_id = 7, .after = { 3, index } },
                                     .done = on_done };
    cr_assert_eq(peer_log_request(standby->net, &ask), PEER_OK);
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

Test(peer_log, one_connection_serves_query_after_query)
{
    static uint8_t bytes[PEER_FRAME_BYTES_MIN / 2];
    uint64_t first_reader = 0;
    for (uint64_t index = 10; index < 13; index++) {
        ask_behind(index);
        peer_rig_run(&rig, has_query);
        cr_assert(query.cluster_id == 7 && query.after.term == 3 && query.after.index == index);
        first_reader = first_reader ? first_reader : reader;
        cr_assert_eq(reader, first_reader);
        peer_log_respond(member->net, reader,
                         &(struct peer_log_response){ .refusal = "",
                                                      .is_level = index == 12,
                                                      .segment = slice_of(bytes, sizeof bytes) });
        peer_rig_run(&rig, has_answer);
        cr_assert_str_empty(refusal);
        cr_assert_eq(segment_bytes, sizeof bytes);
        cr_assert_eq(is_level, index == 12);
    }
    cr_assert_eq(member->hellos + standby->links_up, 0);
}

Test(peer_log, is_refused_where_nobody_serves_it)
{
    peer_log_serve(member->net, NULL, NULL);
    ask_behind(1);
    peer_rig_run(&rig, has_answer);
    cr_assert(strstr(refusal, "--backup-repository"), "%s", refusal);
}

Test(peer_log, a_member_that_goes_ends_the_ask)
{
    ask_behind(1);
    peer_rig_run(&rig, has_query);
    peer_rig_node_close(member);
    peer_rig_run(&rig, has_answer);
    cr_assert(strstr(refusal, "closed the connection"), "%s", refusal);
    ask_behind(1);
    peer_rig_run(&rig, has_answer);
    cr_assert(strstr(refusal, "refused"), "%s", refusal);
    cr_assert_eq(standby->deaths + standby->links_down, 0);
}

Test(peer_log, an_answer_to_a_reader_that_has_gone_reaches_no_other)
{
    ask_behind(1);
    peer_rig_run(&rig, has_query);
    uint64_t gone = reader;
    peer_log_hang_up(standby->net, 0);
    ask_behind(2);
    peer_rig_run(&rig, has_query);
    peer_log_respond(member->net, gone, &(struct peer_log_response){ .refusal = "old" });
    peer_log_respond(member->net, reader, &(struct peer_log_response){ .refusal = "new" });
    peer_rig_run(&rig, has_answer);
    cr_assert_str_eq(refusal, "new");
}

Test(peer_log, needs_a_url_that_can_be_dialled)
{
    ask = (struct peer_log_request){ .url = "https://127.0.0.1:1", .done = on_done };
    cr_assert_eq(peer_log_request(standby->net, &ask), PEER_E_ADDRESS);
    ask_behind(1); /* and the net closes while this one is under way */
}

/* Whatever else it sends would queue answers, or make it a member. */
Test(peer_log, a_reader_may_only_wait_for_its_answer)
{
    struct peer_hello hello = standby->options.self;
    const struct peer_log_query first = { 7, { 3, 1 }, own_url, false, false };
    hello.to_member_id = member->id;
    peer_rig_add(member, standby);
    struct peer_out *seconds[] = { peer_encode_log_query(&first), peer_encode_ping(),
                                   peer_encode_hello(&hello, NULL, PEER_UNWELCOME_NOW) };
    for (size_t i = 0; i < sizeof seconds / sizeof seconds[0]; i++) {
        struct peer_rig_raw raw;
        struct peer_out *out = peer_encode_log_query(&first);
        queries = 0;
        peer_rig_raw_open(&raw, member);
        peer_rig_raw_send(&raw, slice_of(out->bytes, out->size));
        peer_rig_raw_send(&raw, slice_of(seconds[i]->bytes, seconds[i]->size));
        peer_rig_raw_wait_end(&raw);
        cr_assert_eq(queries, 1);
        cr_assert_eq(peer_net_counters(member->net)->frames_bad, i + 1);
        peer_rig_raw_close(&raw);
        free(out);
        free(seconds[i]);
    }
}

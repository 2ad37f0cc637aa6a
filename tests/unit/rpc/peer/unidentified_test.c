/* Connections that have not authenticated yet. */
#include <criterion/criterion.h>
#include <stdlib.h>

#include "rpc/peer/internal.h"
#include "tests/support/peer_rig.h"
#include "tests/support/split_filter.h"

enum { FLOOD = 40, CONNS_MAX = 160, TIMEOUT_MS = 60000 };

static struct peer_rig rig;
static const struct io_ops *real_ops;
static struct io_ops ops;

/* The faked source host of the next connection. In reality, all of them come from loopback. */
static uint32_t host;
static bool is_ipv6; /* if set, `host` is the suffix of an address in one /64 */
static int seen;
static int expected;

static void fake_remote(struct io *io, int fd, struct io_remote *ret_remote)
{
    struct sockaddr_in addr = { .sin_family = AF_INET, .sin_addr.s_addr = host };
    (void)io, (void)fd;
    *ret_remote = (struct io_remote){ .addr.sa_size = sizeof addr };
    memcpy(&ret_remote->addr.sa, &addr, sizeof addr);
    if (is_ipv6) {
        struct sockaddr_in6 addr6 = { .sin6_family = AF_INET6, .sin6_addr.s6_addr = { 0xfd } };
        memcpy(&addr6.sin6_addr.s6_addr[12], &host, sizeof host);
        memcpy(&ret_remote->addr.sa, &addr6, sizeof addr6);
        ret_remote->addr.sa_size = sizeof addr6;
    }
    seen++;
}

static bool is_seen(struct peer_rig *r)
{
    (void)r;
    return seen == expected;
}

static void connect_from(uint32_t from, struct peer_rig_raw *raw, struct peer_rig_node *to)
{
    host = from;
    expected = seen + 1;
    peer_rig_raw_open(raw, to);
    peer_rig_run(&rig, is_seen);
}

static struct peer_rig_node *const a = &rig.nodes[0];
static struct peer_rig_node *const b = &rig.nodes[1];
static struct peer_rig_raw flood[CONNS_MAX];
static int flood_count;
static struct split_filter filter;

/* Handshake jobs are held until the test ends. A real worker thread might start late, find its
 * connection already closed, and finish immediately. */
static bool holds_jobs;
static struct io_job *held_jobs[CONNS_MAX];
static int held_count;

static void holding_offload(struct io *io, struct io_job *job)
{
    if (job->pool == IO_POOL_HANDSHAKE && holds_jobs)
        held_jobs[held_count++] = job;
    else
        real_ops->offload(io, job);
}

static bool has_dialled(struct peer_rig *r)
{
    (void)r;
    return peer_net_counters(b->net)->dials_failed > 0;
}

/* Opens b, which dials member a at 127.0.0.1. */
static void begin(bool is_tls)
{
    const char *nowhere = "http://127.0.0.1:1";
    peer_rig_open(&rig);
    real_ops = rig.io->ops;
    ops = *real_ops;
    ops.remote = fake_remote;
    ops.offload = holding_offload;
    rig.io->ops = &ops;
    filter = split_filter_new();
    b->options.filter = is_tls ? &filter.filter : NULL;
    b->options.handshake_timeout_ms = TIMEOUT_MS;
    peer_rig_node_open(b, 2);
    cr_assert_eq(peer_net_add(b->net, a->id, &nowhere, 1), PEER_OK);
    peer_rig_run(&rig, has_dialled);
}

static void end(void)
{
    holds_jobs = false;
    for (int i = 0; i < held_count; i++)
        real_ops->offload(rig.io, held_jobs[i]);
    for (int i = 0; i < flood_count; i++)
        peer_rig_raw_close(&flood[i]);
    rig.io->ops = real_ops;
    peer_rig_close(&rig);
}

static struct peer_rig_raw *flood_from(uint32_t from)
{
    connect_from(from, &flood[flood_count], b);
    return &flood[flood_count++];
}

static void expect_response(struct peer_rig_raw *raw, struct peer_out *out)
{
    size_t size = raw->size;
    cr_assert_not(raw->ended);
    peer_rig_raw_send(raw, slice_of(out->bytes, out->size));
    peer_rig_raw_wait_bytes(raw, size + 1);
    free(out);
}

static void expect_member_accepted(struct peer_rig_raw *raw)
{
    struct peer_hello hello = a->options.self;
    hello.to_member_id = b->id;
    expect_response(raw, peer_encode_hello(&hello, NULL, PEER_REJECTION_TEMPORARY));
}

static const struct peer_log_query log_query = { .cluster_id = 7,
                                                 .after = { 3, 1 },
                                                 .peer_url = "http://127.0.0.1:1" };

/* Connects from this host, authenticates as a log reader, and returns the connection. */
static struct peer_rig_raw *authenticate_from(uint32_t from)
{
    struct peer_rig_raw *raw = flood_from(from);
    expect_response(raw, peer_encode_log_query(&log_query));
    return raw;
}

Test(peer_unidentified, from_one_host_do_not_evict_those_from_another, .fini = end)
{
    begin(false);
    struct peer_rig_raw *member = flood_from(1);
    for (int i = 0; i < FLOOD; i++)
        flood_from(2);
    peer_rig_raw_wait_end(&flood[1]);
    expect_member_accepted(member);
}

Test(peer_unidentified, from_many_hosts_do_not_evict_a_member_or_a_standby, .fini = end)
{
    begin(false);
    struct peer_rig_raw *member = flood_from(htonl(INADDR_LOOPBACK));
    struct peer_rig_raw *standby = authenticate_from(1);
    for (uint32_t i = 0; i < FLOOD; i++)
        flood_from(2 + i);
    peer_rig_raw_wait_end(&flood[2]);
    expect_member_accepted(member);
    expect_response(standby, peer_encode_log_query(&log_query));
}

Test(peer_unidentified, from_one_ipv6_prefix_count_as_one_source, .fini = end)
{
    begin(false);
    struct peer_rig_raw *member = flood_from(1);
    is_ipv6 = true;
    for (uint32_t i = 0; i < FLOOD; i++)
        flood_from(2 + i);
    peer_rig_raw_wait_end(&flood[1]);
    expect_member_accepted(member);
}

/* Floods from many hosts until the first of those connections is evicted. */
static void overflow_unidentified(void)
{
    struct peer_rig_raw *first = &flood[flood_count];
    for (uint32_t i = 0; i < FLOOD; i++)
        flood_from(1000 + i);
    peer_rig_raw_wait_end(first);
}

Test(peer_unidentified, in_the_prefix_of_a_member_do_not_evict_it, .fini = end)
{
    begin(false);
    is_ipv6 = true;
    expect_member_accepted(flood_from(1));
    struct peer_rig_raw *member = flood_from(1);
    overflow_unidentified();
    expect_member_accepted(member);
}

Test(peer_unidentified, do_not_evict_a_host_that_has_authenticated, .fini = end)
{
    begin(false);
    authenticate_from(1);
    struct peer_rig_raw *standby = flood_from(1);
    overflow_unidentified();
    expect_response(standby, peer_encode_log_query(&log_query));
}

Test(peer_unidentified, include_a_known_host_beyond_its_slots, .fini = end)
{
    begin(false);
    authenticate_from(1);
    for (int i = 0; i < PEER_HOST_SLOTS; i++)
        flood_from(1);
    struct peer_rig_raw *excess = flood_from(1);
    overflow_unidentified();
    peer_rig_raw_wait_end(excess);
    expect_member_accepted(&flood[1]);
}

Test(peer_unidentified, include_a_forgotten_host_but_never_a_member, .fini = end)
{
    begin(false);
    expect_member_accepted(flood_from(1));
    for (uint32_t i = 0; i < PEER_KNOWN_HOSTS_MAX; i++)
        authenticate_from(2 + i);
    struct peer_rig_raw *member = flood_from(1);
    struct peer_rig_raw *forgotten = flood_from(2);
    overflow_unidentified();
    peer_rig_raw_wait_end(forgotten);
    expect_member_accepted(member);
}

static unsigned memory_reports;

static bool has_queued_all(struct peer_rig *r)
{
    (void)r;
    return memory_reports == (unsigned)flood_count;
}

static void count_memory_report(struct wire_stream *s, bool in_handshake, size_t held_bytes)
{
    (void)in_handshake, (void)held_bytes;
    s->on_memory = NULL;
    memory_reports++;
}

static struct peer_conn *newest_conn(void)
{
    return LIST_ENTRY(b->net->conns.prev, struct peer_conn, link);
}

static void flood_with_handshake(uint32_t from)
{
    struct peer_rig_raw *raw = flood_from(from);
    newest_conn()->stream.on_memory = count_memory_report;
    peer_rig_raw_send(raw, slice_of_text("x"));
    peer_rig_run(&rig, has_queued_all);
}

Test(peer_unidentified, with_pending_handshakes_are_bounded_and_do_not_block_members, .fini = end)
{
    begin(true);
    holds_jobs = true;
    for (uint32_t i = 0; i < 3 * PEER_UNIDENTIFIED_MIN; i++)
        flood_with_handshake(1 + i / 2);
    cr_assert_eq(filter.open, PEER_UNIDENTIFIED_MIN + HANDSHAKE_RUNNING_MAX);
    cr_assert_eq(held_count, HANDSHAKE_RUNNING_MAX);
    flood_with_handshake(htonl(INADDR_LOOPBACK));
    cr_assert_eq(held_count, HANDSHAKE_RUNNING_MAX + 1, "a member does not wait for them");
}

Test(peer_unidentified, are_evicted_by_age_whatever_they_send, .fini = end)
{
    begin(true);
    holds_jobs = true;
    flood_with_handshake(1);
    flood_with_handshake(1);
    const struct peer_conn *standby = newest_conn();
    for (uint32_t i = 1; i < PEER_UNIDENTIFIED_MIN; i++)
        flood_with_handshake(2 + i);
    cr_assert_eq(standby->state, PEER_CONN_HELLO);
    flood_from(2);
    peer_rig_raw_wait_end(&flood[1]);
}

static uint64_t clock_us = 1000 * 1000;
static unsigned reads;

static uint64_t manual_now_us(struct io *io)
{
    (void)io;
    return clock_us;
}

static int64_t slow_read(void *state, struct slice *input, uint8_t *to, size_t size)
{
    (void)state, (void)size;
    input->size = 0;
    *to = 0;
    clock_us += 2 * PEER_DECRYPT_BURST_US;
    reads++;
    return 0;
}

static bool has_read(struct peer_rig *r)
{
    (void)r;
    return reads > 0;
}

Test(peer_unidentified, get_only_a_share_of_the_time_for_decryption, .fini = end)
{
    static struct wire_filter_ops slow_ops;
    static uint8_t bytes[5 * WIRE_DECRYPT_BYTES] = SPLIT_FILTER_HELLO;
    begin(true);
    slow_ops = *filter.filter.ops;
    slow_ops.read = slow_read;
    filter.filter.ops = &slow_ops;
    ops.now_us = manual_now_us;
    for (size_t i = 0; i < sizeof bytes; i++)
        bytes[i] ^= SPLIT_FILTER_MASK;
    peer_rig_raw_send(flood_from(1), slice_of(bytes, sizeof bytes));
    peer_rig_run(&rig, has_read);
    cr_assert_eq(reads, 1);
    reads = 0;
    clock_us += 6 * PEER_DECRYPT_BURST_US;
    peer_rig_run(&rig, has_read);
    cr_assert_eq(reads, 1);
}

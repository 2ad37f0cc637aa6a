/* The session under test takes one microsecond of virtual time for each byte. */
#include <criterion/criterion.h>

#include "rpc/wire/conn.h"
#include "tests/support/fake_net.h"
#include "tests/support/split_filter.h"

enum { FLOOD_BYTES = 5 * CONN_CHUNK_BYTES, LONG_MS = 2000 };

static struct fake_net net;
static struct io_ops ops;
static struct conn_set conns;
static struct conn_counters counters;
static uint64_t processed_bytes;
static uint64_t user_bytes;
static uint64_t handler_us; /* in addition to the per-byte time */
static uint64_t paused_us;
static struct wire_filter *filter;
static uint64_t pump_us;
static uint32_t pumps;
static uint64_t waiting_bytes; /* output that the session has queued */
static uint32_t out_growths;
static uint32_t open_calls; /* each takes a millisecond to close */
static uint8_t flood[FLOOD_BYTES] = "GET ";
static const struct budget_identity ann = { BUDGET_USER, 1, { (const uint8_t *)"ann", 3 } };

static uint64_t cpu_us(struct io *io)
{
    (void)io;
    return processed_bytes + handler_us;
}

static uint64_t now_us(struct io *io)
{
    return cpu_us(io) + paused_us;
}

static bool on_open(struct conn *c)
{
    c->session = c;
    return true;
}

/* A request that starts with "PUT" comes from a user. A trailing "!" makes it run for LONG_MS, and
 * a trailing "?" suspends the process for that long. */
static size_t on_bytes(struct conn *c, struct slice bytes)
{
    if (bytes.data[0] == 'P')
        cr_assert(budget_move(conn_account(c), ann));
    processed_bytes += bytes.size;
    handler_us += bytes.data[bytes.size - 1] == '!' ? LONG_MS * 1000 : 0;
    paused_us += bytes.data[bytes.size - 1] == '?' ? LONG_MS * 1000 : 0;
    user_bytes += budget_is_anonymous(conn_account(c)) ? 0 : bytes.size;
    return bytes.size;
}

static bool on_pump(struct conn *c)
{
    pumps++;
    handler_us += pump_us;
    for (; waiting_bytes > 0 && !conn_out_is_full(c); waiting_bytes -= FLOOD_BYTES) {
        size_t capacity = c->out.capacity;
        memcpy(conn_out_reserve(c, FLOOD_BYTES, waiting_bytes), flood, FLOOD_BYTES);
        out_growths += capacity > 0 && c->out.capacity != capacity;
    }
    return true;
}

static uint64_t on_time(struct conn *c, uint64_t now_ms)
{
    (void)c, (void)now_ms;
    return UINT64_MAX;
}

static void on_close(struct conn *c)
{
    (void)c;
}

static bool on_close_call(struct conn *c)
{
    (void)c;
    if (open_calls == 0)
        return false;
    open_calls--;
    handler_us += 1000;
    return true;
}

static void on_accept(void *owner, int fd)
{
    (void)owner;
    conn_set_accept(&conns, fd, filter, 0);
}

static void turn(uint64_t ms)
{
    fake_net_advance(&net, ms);
    conn_set_flush(&conns);
    fake_net_turn(&net);
}

static void setup(void)
{
    static const struct conn_events events = {
        .open = on_open,
        .bytes = on_bytes,
        .pump = on_pump,
        .time = on_time,
        .close = on_close,
        .close_call = on_close_call,
    };
    fake_net_init(&net);
    ops = *net.io.ops;
    ops.now_us = now_us;
    ops.cpu_us = cpu_us;
    net.io.ops = &ops;
    conn_set_init(&conns, &(struct conn_options){ .io = &net.io,
                                                  .events = &events,
                                                  .counters = &counters,
                                                  .has_http1 = true,
                                                  .count_max = 32,
                                                  .write_stall_ms = 5000 });
    struct io_ref ref;
    cr_assert_eq(net.io.ops->accept(&net.io, 0, on_accept, NULL, &ref), 0);
}

static void teardown(void)
{
    while (!list_is_empty(&conns.all))
        conn_fail(LIST_ENTRY(conns.all.next, struct conn, link), CONN_END_CLOSED);
    turn(0);
    conn_set_done(&conns);
    fake_net_done(&net);
}

TestSuite(conn_input, .init = setup, .fini = teardown);

static void send_on(int fd, struct slice bytes)
{
    cr_assert(fake_net_deliver(&net, fd, bytes));
}

Test(conn_input, anonymous_connections_share_one_quantum_and_users_do_not_wait_for_them)
{
    int user = fake_net_connect(&net);
    send_on(user, slice_of_text("PUT "));
    for (int i = 0; i < 4; i++)
        send_on(fake_net_connect(&net), slice_of(flood, sizeof flood));
    cr_assert_eq(processed_bytes - user_bytes, CONN_CHUNK_BYTES);
    send_on(user, slice_of_text("more"));
    cr_assert_eq(user_bytes, 8);
    turn(0);
    uint64_t before = processed_bytes;
    turn(1);
    cr_assert_eq(processed_bytes, before, "they back off for as long as they ran");
    for (int i = 0; i < 200; i++)
        turn(1);
    cr_assert_eq(processed_bytes - user_bytes, 4 * FLOOD_BYTES, "nothing is lost");
    cr_assert_eq(budget_used(&conns.budget, BUDGET_BACKLOG_BYTES), 0);
}

Test(conn_input, the_first_bytes_of_a_connection_overtake_the_backlogs_of_its_address)
{
    for (int i = 0; i < 4; i++)
        send_on(fake_net_connect(&net), slice_of(flood, sizeof flood));
    send_on(fake_net_connect(&net), slice_of_text("PUT "));
    cr_assert_eq(user_bytes, 0);
    turn(0);
    cr_assert_eq(user_bytes, 4);
}

Test(conn_input, a_user_gains_no_time_by_opening_new_connections)
{
    memcpy(flood, "PUT ", 4);
    for (int i = 0; i < 8; i++)
        send_on(fake_net_connect(&net), slice_of(flood, CONN_CHUNK_BYTES));
    cr_assert_eq(processed_bytes, CONN_CHUNK_BYTES);
}

/* Sends a request that takes LONG_MS, and returns how much longer the next one has to wait. */
static uint64_t backoff_ms_after(const char *request)
{
    int fd = fake_net_connect(&net);
    send_on(fd, slice_of_text(request));
    uint64_t before = processed_bytes;
    send_on(fd, slice_of_text("next"));
    conn_set_flush(&conns);
    turn(LONG_MS);
    uint64_t backoff_ms = 0;
    for (; processed_bytes == before && backoff_ms <= 2 * LONG_MS; backoff_ms += 10)
        turn(10);
    return backoff_ms;
}

Test(conn_input, anonymous_callers_back_off_for_as_long_as_they_ran)
{
    cr_assert_eq(backoff_ms_after("GET !"), LONG_MS);
}

Test(conn_input, a_process_pause_causes_no_long_backoff)
{
    cr_assert_eq(backoff_ms_after("GET ?"), 100);
}

static int64_t slow_read(void *state, struct slice *input, uint8_t *to, size_t size)
{
    (void)state, (void)size;
    input->size = 0;
    *to = 0;
    handler_us += CONN_ANONYMOUS_US;
    return 0;
}

static struct split_filter split;
static struct list jobs;

static void offload_deferred(struct io *io, struct io_job *job)
{
    (void)io;
    list_push_back(&jobs, &job->link);
}

static void jobs_run(void)
{
    for (struct list *link; (link = list_pop_front(&jobs));) {
        struct io_job *job = LIST_ENTRY(link, struct io_job, link);
        job->run(job);
        job->done(job);
    }
}

static void use_slow_filter(void)
{
    static struct wire_filter_ops slow_ops;
    split = split_filter_new();
    slow_ops = *split.filter.ops;
    slow_ops.read = slow_read;
    split.filter.ops = &slow_ops;
    filter = &split.filter;
    list_init(&jobs);
    ops.offload = offload_deferred;
}

static int connect_and_greet(void)
{
    uint8_t greeting[] = SPLIT_FILTER_HELLO;
    for (size_t i = 0; i < sizeof greeting; i++)
        greeting[i] ^= SPLIT_FILTER_MASK;
    int fd = fake_net_connect(&net);
    send_on(fd, slice_of(greeting, sizeof greeting - 1));
    return fd;
}

Test(conn_input, a_filter_is_charged_for_input_that_yields_no_bytes)
{
    use_slow_filter();
    connect_and_greet();
    jobs_run();
    cr_assert_eq(conns.times[BUDGET_POOL_ANONYMOUS].spent_us, CONN_ANONYMOUS_US + CONN_RECEIVE_US);
}

Test(conn_input, tiny_receives_use_up_the_anonymous_time_and_then_pause)
{
    int fd = fake_net_connect(&net);
    send_on(fd, slice_of_text("GET "));
    for (int i = 0; i < CONN_ANONYMOUS_US / CONN_RECEIVE_US + WIRE_BACKLOG_RECVS; i++) {
        if (!net.streams[fd].recv_cancelled)
            send_on(fd, slice_of_text("x"));
    }
    cr_assert(net.streams[fd].recv_cancelled);
    turn(0);
    turn(10);
    cr_assert(net.streams[fd].recv && !net.streams[fd].recv_cancelled);
}

Test(conn_input, ciphertext_is_charged_and_throttled)
{
    use_slow_filter();
    int fd = connect_and_greet();
    send_on(fd, slice_of(flood, sizeof flood)); /* during the handshake */
    jobs_run();
    send_on(fd, slice_of(flood, sizeof flood));
    cr_assert_eq(handler_us, CONN_ANONYMOUS_US);
    cr_assert_geq(budget_used(&conns.budget, BUDGET_BACKLOG_BYTES), 2 * sizeof flood);
    for (int i = 0; i < 100; i++) {
        uint64_t before_us = handler_us;
        turn(1);
        cr_assert_leq(handler_us - before_us, CONN_ANONYMOUS_US);
    }
    cr_assert_eq(handler_us, 2 * sizeof flood / WIRE_DECRYPT_BYTES * CONN_ANONYMOUS_US);
    cr_assert_eq(budget_used(&conns.budget, BUDGET_BACKLOG_BYTES), 0);
    send_on(fd, slice_of_text("it receives again"));
}

Test(conn_input, closing_a_connection_frees_its_queued_handshake_immediately)
{
    static const uint8_t pausing[WIRE_BACKLOG_BYTES];
    use_slow_filter();
    for (int i = 0; i < HANDSHAKE_RUNNING_MAX; i++)
        connect_and_greet();
    connect_and_greet();
    send_on(connect_and_greet(), slice_of(pausing, sizeof pausing));
    turn(0);
    while (!list_is_empty(&conns.all))
        conn_fail(LIST_ENTRY(conns.all.next, struct conn, link), CONN_END_CLOSED);
    turn(0);
    cr_assert_eq(split.open, HANDSHAKE_RUNNING_MAX);
    jobs_run();
    cr_assert_eq(conns.count, 0);
}

Test(conn_input, detached_overcommit_evicts_no_connection)
{
    struct budget_detached detached = { 0 };
    uint64_t charged = 0;
    send_on(fake_net_connect(&net), slice_of_text("GET "));
    struct conn *c = LIST_ENTRY(conns.all.next, struct conn, link);
    budget_adjust(conn_account(c), BUDGET_REQUEST_BYTES, &charged, 1);
    budget_detach(&detached, conn_account(c), BUDGET_REQUEST_BYTES, 1);
    turn(0);
    cr_assert_eq(counters.evicted, 0);
    budget_detached_release(&detached, 1);
}

Test(conn_input, output_that_exceeds_a_slice_is_left_for_the_next_turn)
{
    for (int i = 0; i < 4; i++)
        send_on(fake_net_connect(&net), slice_of_text("GET "));
    pump_us = CONN_FLUSH_US;
    conn_set_flush(&conns);
    cr_assert_eq(pumps, 2);
    cr_assert(timer_is_set(&conns.backlog_timer), "the next turn starts immediately");
    conn_set_flush(&conns);
    cr_assert_eq(pumps, 4);
}

Test(conn_input, the_calls_of_a_failed_connection_are_closed_in_slices)
{
    enum { CALLS = 100, PER_TURN = CONN_FLUSH_US / 1000 + 1 };
    send_on(fake_net_connect(&net), slice_of_text("GET "));
    open_calls = CALLS;
    conn_fail(LIST_ENTRY(conns.all.next, struct conn, link), CONN_END_CLOSED);
    turn(0);
    cr_assert_eq(open_calls, CALLS - PER_TURN);
    for (int i = 0; i < CALLS / PER_TURN + 1; i++)
        turn(0);
    cr_assert_eq(open_calls, 0);
    cr_assert_eq(conns.count, 0);
}

/* ---- admission ---- */

static uint32_t remote_uid;

static void uid_remote(struct io *io, int fd, struct io_remote *ret_remote)
{
    (void)io, (void)fd;
    *ret_remote = (struct io_remote){ .has_uid = true, .uid = remote_uid };
}

/* Connects as this user. Returns NULL if the connection is refused. */
static struct conn *connect_as(uint32_t uid)
{
    ops.remote = uid_remote;
    remote_uid = uid;
    return fake_net_connect(&net) < 0 ? NULL : LIST_ENTRY(conns.all.prev, struct conn, link);
}

Test(conn_input, the_last_slots_are_reserved_for_light_addresses)
{
    enum { HEAVY, LIGHT, OTHER, LATE, EVICTED = 42 };
    conns.options.count_max = 48;
    conns.count += EVICTED; /* their descriptors are not closed yet */
    while (connect_as(HEAVY))
        ;
    cr_expect_eq(conns.count, 46);
    cr_expect(connect_as(LIGHT));
    cr_expect(connect_as(OTHER));
    cr_expect_not(connect_as(LATE), "the limit applies to everyone");
    conns.count -= EVICTED;
}

Test(conn_input, a_flood_from_a_shared_address_blocks_it_only_until_the_evicted_are_closed)
{
    enum { SHARED };
    conns.options.count_max = 16;
    cr_assert(budget_move(conn_account(connect_as(SHARED)), ann));
    while (connect_as(SHARED))
        ;
    cr_assert_eq(conns.count, conns.options.count_max);
    turn(0);
    struct conn *login = connect_as(SHARED);
    cr_assert_not_null(login);
    turn(0);
    cr_assert_eq(counters.evicted, 2);
    cr_assert_eq(conns.all.prev, &login->link, "the newest connection is not the victim");
}

Test(conn_input, the_output_buffer_grows_in_one_step_and_only_as_far_as_one_send)
{
    budget_set_limit(&conns.budget, BUDGET_RESPONSE_BYTES,
                     (struct budget_limit){ .max = 64 << 20 });
    send_on(fake_net_connect(&net), slice_of_text("PUT "));
    waiting_bytes = 1000 * FLOOD_BYTES;
    conn_set_flush(&conns);
    const struct conn *c = LIST_ENTRY(conns.all.next, struct conn, link);
    cr_assert_geq(c->out.size, CONN_OUT_BYTES);
    cr_assert_leq(c->out.capacity, CONN_OUT_BYTES_MAX);
    cr_assert_eq(out_growths, 1);
}

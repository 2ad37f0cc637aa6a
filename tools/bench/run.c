/* The run is a single epoll loop. Each turn handles the readable connections one at a time. A
 * connection's responses free its calls, which are restarted and sent with one system call before
 * the next connection is handled. */
#include "tools/bench/run.h"

#include <errno.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/epoll.h>
#include <sys/prctl.h>
#include <unistd.h>

#include "base/assert.h"
#include "base/clock.h"
#include "base/syscalls.h"
#include "rpc/http/grpc_codec.h"
#include "rpc/wire/tls.h"
#include "tools/bench/conn.h"
#include "tools/bench/endpoints.h"
#include "tools/bench/load.h"
#include "tools/bench/login.h"
#include "tools/bench/pace.h"
#include "tools/bench/report.h"

enum { EVENTS_PER_TURN = 64, CREATE_CONCURRENCY = 64 };

static const uint64_t ns_per_ms = 1000000;
static const uint64_t ns_per_s = 1000000000;
static const uint64_t tick_ns = 100000000;       /* interval between timeout checks */
static const uint64_t start_ns_max = 5000000000; /* longest wait for the next connection */
static const uint64_t dial_ns_max = 1000000000;
static const uint64_t redial_backoff_ns = 50000000; /* backoff after a failed dial */
static const uint64_t error_backoff_ns = 10000000;
static const uint64_t outage_ns_max =
    60000000000; /* longest wait without a server when the number of operations is fixed */

enum phase { PHASE_DIAL, PHASE_CREATE, PHASE_WARM_UP, PHASE_MEASURE, PHASE_OVER };

/* A connection's watches. They share a stream, which is the last of the connection's calls. */
struct watched_conn {
    struct bench_watch watch;
    struct bench_request request;
};

struct run {
    const struct bench_options *options;
    struct bench_result *result;
    struct bench_conn_env env;
    struct bench_load load;
    struct bench_pace pace;
    struct bench_endpoint endpoints[BENCH_ENDPOINTS_MAX];
    struct tls *tls; /* NULL: no endpoint uses TLS */
    char token[BENCH_TOKEN_BYTES_MAX + 1];
    size_t endpoint_count;
    struct bench_conn *conns;
    size_t conn_count;
    size_t up_count;
    struct bench_call *calls;
    size_t call_count;
    uint8_t *heads;
    struct watched_conn *watched; /* an entry for each connection, or NULL */
    struct list free;             /* calls that may start, longest idle first */
    struct list backoff;          /* calls backing off after an error, ordered by deadline */

    enum phase phase;
    uint64_t phase_end_ns; /* UINT64_MAX: the phase ends when all operations are done */
    uint64_t tick_due_ns;
    uint64_t last_up_ns; /* last tick at which a connection was up */
    uint64_t total;      /* operations to measure; 0: as many as the time allows */
    uint64_t started;
    uint64_t ended;
    uint64_t in_flight;
    bool out_of_memory;
    struct bench_usage self_before;
    struct bench_usage servers_before;
    uint64_t sent_before;
    uint64_t received_before;
    uint64_t events_before;
    struct bench_progress progress;
};

static volatile sig_atomic_t is_interrupted;

static void on_interrupt(int number)
{
    is_interrupted = number;
}

/* ---- calls ---- */

static void call_back_off(struct run *r, struct bench_call *call)
{
    call->backoff_until_ns = r->env.now_ns + error_backoff_ns;
    list_push_back(&r->backoff, &call->link);
}

static const char *outcome_text(struct run *r, struct bench_call *call)
{
    size_t kept = call->received < call->head_capacity ? call->received : call->head_capacity;
    struct slice message = slice_of(call->head + GRPC_PREFIX_BYTES, kept - GRPC_PREFIX_BYTES);
    switch (bench_load_response(&r->load, call->slot, message)) {
    case BENCH_DONE:
        return NULL;
    case BENCH_DONE_EMPTY:
        if (call->measured)
            r->result->tally.empty_count++;
        return NULL;
    case BENCH_COMPARE_FAILED:
        return "compare-failed";
    case BENCH_MALFORMED:
        break;
    }
    return "malformed response";
}

static void on_end(void *owner, struct bench_call *call, const char *error)
{
    struct run *r = owner;
    if (call->watch) {
        bench_tally_error(&r->result->tally, error ? error : "the server closed a watch stream");
        return;
    }
    r->in_flight--;
    bool backs_off = error != NULL;
    /* With a fixed number of operations, count those that started during the measurement.
     * Otherwise, count those that complete during it. */
    if (r->total == 0)
        call->measured = r->phase == PHASE_MEASURE;
    if (!error)
        error = outcome_text(r, call);
    if (call->measured) {
        r->ended++;
        if (error)
            bench_tally_error(&r->result->tally, error);
        else
            bench_tally_success(&r->result->tally, call->start_ns, r->env.now_ns);
    }
    if (call->conn->state != BENCH_CONN_UP)
        return;
    if (backs_off)
        call_back_off(r, call);
    else
        list_push_back(&r->free, &call->link);
}

static void on_up(void *owner, struct bench_conn *conn)
{
    struct run *r = owner;
    r->up_count++;
    if (r->phase == PHASE_DIAL) /* 1,000 TLS handshakes take seconds on a single-core server */
        r->phase_end_ns = r->env.now_ns + start_ns_max;
    for (size_t i = 0; i < conn->call_count; i++) {
        if (conn->calls[i].watch) {
            bench_conn_begin(conn, &conn->calls[i]);
            continue;
        }
        list_move_back(&r->free, &conn->calls[i].link);
    }
}

static void on_down(void *owner, struct bench_conn *conn, bool was_up)
{
    struct run *r = owner;
    for (size_t i = 0; i < conn->call_count; i++)
        list_remove(&conn->calls[i].link);
    r->up_count -= was_up;
    conn->endpoint_index = (conn->endpoint_index + 1) % r->endpoint_count;
    conn->redial_ns = was_up ? 0 : r->env.now_ns + redial_backoff_ns;
}

static bool may_begin(const struct run *r)
{
    if (r->phase == PHASE_CREATE)
        return r->in_flight < CREATE_CONCURRENCY;
    if (r->options->concurrency > 0 && r->in_flight >= r->options->concurrency)
        return false;
    if (r->phase == PHASE_MEASURE)
        return r->total == 0 || r->started < r->total;
    return r->phase == PHASE_WARM_UP;
}

static struct bench_call *free_call(struct run *r)
{
    while (!list_is_empty(&r->free)) {
        struct bench_call *call = LIST_ENTRY(r->free.next, struct bench_call, link);
        if (call->conn->state == BENCH_CONN_UP && !call->conn->is_draining)
            return call;
        list_remove(&call->link); /* on_up puts it back when its connection is up again */
    }
    return NULL;
}

/* Starts every call that is ready, then flushes each connection once. */
static void begin_calls(struct run *r)
{
    struct bench_call *call;
    uint64_t start_ns;
    struct list *dirty;
    while (may_begin(r) && (call = free_call(r)) != NULL &&
           bench_pace_take(&r->pace, r->env.now_ns, &start_ns)) {
        struct bench_load_request request;
        if (!bench_load_next(&r->load, call->slot, &request)) {
            r->out_of_memory = true;
            return;
        }
        list_remove(&call->link);
        call->path = request.path;
        call->request = request.body;
        call->start_ns = start_ns;
        call->begun_ns = r->env.now_ns;
        call->measured = r->phase == PHASE_MEASURE;
        r->started += call->measured;
        r->in_flight++;
        bench_conn_begin(call->conn, call);
    }
    while ((dirty = list_pop_front(&r->env.dirty)) != NULL)
        bench_conn_flush(LIST_ENTRY(dirty, struct bench_conn, dirty));
}

/* ---- phases ---- */

static struct bench_watch watched(const struct run *r)
{
    struct bench_watch sum = { 0 };
    for (size_t i = 0; r->watched && i < r->conn_count; i++) {
        sum.created += r->watched[i].watch.created;
        sum.canceled += r->watched[i].watch.canceled;
        sum.events += r->watched[i].watch.events;
    }
    return sum;
}

static void measure_begin(struct run *r)
{
    r->phase = PHASE_MEASURE;
    r->phase_end_ns = r->total > 0 ? UINT64_MAX : r->env.now_ns + r->options->seconds * ns_per_s;
    r->self_before = bench_usage_self();
    r->servers_before = bench_usage_of(r->options->pids, r->options->pid_count);
    r->sent_before = r->env.sent_bytes;
    r->received_before = r->env.received_bytes;
    r->events_before = watched(r).events;
    bench_tally_begin(&r->result->tally, r->env.now_ns);
}

static void load_begin(struct run *r)
{
    bool warms_up = r->options->warm_up_s > 0 && !bench_load_is_once(&r->load);
    r->pace = (struct bench_pace){ .rate = r->options->rate, .begin_ns = r->env.now_ns };
    if (!warms_up) {
        measure_begin(r);
        return;
    }
    r->phase = PHASE_WARM_UP;
    r->phase_end_ns = r->env.now_ns + r->options->warm_up_s * ns_per_s;
}

/* The initial keys are created in a closed loop, regardless of --rate and --concurrency. */
static void create_begin(struct run *r)
{
    r->phase = PHASE_CREATE;
    r->phase_end_ns = UINT64_MAX;
    if (!bench_load_is_creating(&r->load))
        load_begin(r);
}

static void count_unfinished(struct run *r)
{
    struct bench_result *result = r->result;
    uint64_t late = bench_pace_backlog(&r->pace, r->env.now_ns);
    uint64_t oldest_ns = late > 0 ? bench_pace_next_ns(&r->pace) : r->env.now_ns;
    for (size_t i = 0; i < r->call_count; i++) {
        if (!r->calls[i].in_flight || r->calls[i].watch)
            continue;
        result->unfinished++;
        if (r->calls[i].start_ns < oldest_ns)
            oldest_ns = r->calls[i].start_ns;
    }
    result->unfinished += late;
    result->unfinished_oldest_ns = r->env.now_ns - oldest_ns;
}

static const char *missing_text(const struct bench_conn *c)
{
    if (c->state == BENCH_CONN_HANDSHAKE)
        return "cannot connect: the TLS handshake timed out";
    return c->why[0] != '\0' ? c->why : "cannot connect: timed out";
}

/* Counts the connections that are down, and records the error of the first. */
static void count_missing(struct run *r)
{
    struct bench_result *result = r->result;
    result->missing = r->conn_count - r->up_count;
    for (size_t i = 0; i < r->conn_count; i++) {
        const struct bench_conn *c = &r->conns[i];
        if (c->state == BENCH_CONN_UP)
            continue;
        int size =
            error_set(&result->missing_why, "%s: %s", c->endpoint->authority, missing_text(c));
        IGNORE(size < 0, "truncation is harmless");
        return;
    }
}

static void measure_end(struct run *r)
{
    struct bench_result *result = r->result;
    struct bench_usage self = bench_usage_self();
    struct bench_usage servers = bench_usage_of(r->options->pids, r->options->pid_count);
    r->phase = PHASE_OVER;
    bench_tally_end(&result->tally, r->env.now_ns);
    result->seconds = (double)(r->env.now_ns - result->tally.begin_ns) / (double)ns_per_s;
    result->client_cpu_us = self.cpu_us - r->self_before.cpu_us;
    result->servers = (struct bench_usage){
        .is_known = servers.is_known && r->servers_before.is_known,
        .cpu_us = servers.cpu_us - r->servers_before.cpu_us,
        .written_bytes = servers.written_bytes - r->servers_before.written_bytes,
    };
    result->sent_bytes = r->env.sent_bytes - r->sent_before;
    result->received_bytes = r->env.received_bytes - r->received_before;
    struct bench_watch seen = watched(r);
    result->watches = seen.created - seen.canceled;
    for (uint64_t i = 0; i < seen.canceled; i++)
        bench_tally_error(&result->tally, "the server canceled a watch");
    result->events = seen.events - r->events_before;
    if (r->total == 0 || is_interrupted)
        count_unfinished(r);
    count_missing(r);
}

static void phase_advance(struct run *r)
{
    uint64_t now_ns = r->env.now_ns;
    bool is_due = now_ns >= r->phase_end_ns;
    bool is_done = r->total > 0 && (r->ended >= r->total || now_ns - r->last_up_ns > outage_ns_max);
    if (is_interrupted && r->phase == PHASE_MEASURE)
        measure_end(r);
    else if (is_interrupted)
        r->phase = PHASE_OVER;
    else if (r->phase == PHASE_DIAL &&
             (r->up_count == r->conn_count || (is_due && r->up_count > 0)))
        create_begin(r);
    else if (r->phase == PHASE_CREATE && !bench_load_is_creating(&r->load))
        load_begin(r);
    else if (r->phase == PHASE_CREATE && now_ns - r->last_up_ns > outage_ns_max)
        r->phase = PHASE_OVER;
    else if (r->phase == PHASE_DIAL && is_due)
        r->phase = PHASE_OVER;
    else if (r->phase == PHASE_WARM_UP && is_due)
        measure_begin(r);
    else if (r->phase == PHASE_MEASURE && (is_due || is_done))
        measure_end(r);
}

/* ---- the loop ---- */

static void redial(struct run *r)
{
    for (size_t i = 0; i < r->conn_count; i++) {
        struct bench_conn *c = &r->conns[i];
        if (c->state == BENCH_CONN_DOWN && c->redial_ns <= r->env.now_ns)
            bench_conn_dial(c, &r->endpoints[c->endpoint_index]);
        else if (c->state == BENCH_CONN_CONNECTING && r->env.now_ns - c->dialled_ns > dial_ns_max)
            bench_conn_fail(c, "cannot connect: timed out");
    }
}

static bool has_calls(const struct bench_conn *c)
{
    for (size_t i = 0; i < c->call_count; i++) {
        if (c->calls[i].in_flight && !c->calls[i].watch)
            return true;
    }
    return false;
}

/* Closes a drained connection immediately, as gRPC clients do. Otherwise the delay would be
 * measured as a server stall. */
static void close_if_drained(struct bench_conn *c)
{
    if (c->state == BENCH_CONN_UP && c->is_draining && !has_calls(c))
        bench_conn_fail(c, "connection lost: GOAWAY");
}

static void tick(struct run *r)
{
    uint64_t timeout_ns = r->options->call_timeout_ms * ns_per_ms;
    r->tick_due_ns = r->env.now_ns + tick_ns;
    if (r->up_count > 0)
        r->last_up_ns = r->env.now_ns;
    bench_load_tick(&r->load, r->env.now_ns);
    for (size_t i = 0; i < r->call_count; i++) {
        struct bench_call *call = &r->calls[i];
        if (call->in_flight && !call->watch && r->env.now_ns - call->begun_ns > timeout_ns)
            bench_conn_cancel(call->conn, call, "DEADLINE_EXCEEDED");
    }
    for (size_t i = 0; i < r->conn_count; i++)
        close_if_drained(&r->conns[i]);
    if (r->phase == PHASE_MEASURE && !r->options->quiet)
        bench_progress_show(&r->progress, &r->result->tally, r->env.now_ns);
}

static void resume_after_backoff(struct run *r)
{
    while (!list_is_empty(&r->backoff)) {
        struct bench_call *call = LIST_ENTRY(r->backoff.next, struct bench_call, link);
        if (call->backoff_until_ns > r->env.now_ns)
            return;
        list_move_back(&r->free, &call->link);
    }
}

/* Returns how long the loop may sleep before its next deadline. */
static uint64_t wait_ns(const struct run *r)
{
    uint64_t until_ns = r->tick_due_ns;
    if (r->phase_end_ns < until_ns)
        until_ns = r->phase_end_ns;
    if (r->up_count < r->conn_count && r->env.now_ns + error_backoff_ns < until_ns)
        until_ns = r->env.now_ns + error_backoff_ns;
    if (!list_is_empty(&r->backoff)) {
        uint64_t resume_ns = LIST_ENTRY(r->backoff.next, struct bench_call, link)->backoff_until_ns;
        if (resume_ns < until_ns)
            until_ns = resume_ns;
    }
    if (may_begin(r) && !list_is_empty(&r->free) && bench_pace_next_ns(&r->pace) < until_ns)
        until_ns = bench_pace_next_ns(&r->pace);
    return until_ns > r->env.now_ns ? until_ns - r->env.now_ns : 0;
}

static void turn(struct run *r)
{
    struct epoll_event events[EVENTS_PER_TURN];
    int count = syscall_epoll_wait(r->env.epoll_fd, events, EVENTS_PER_TURN, wait_ns(r));
    ASSERT(count >= 0 || errno == EINTR);
    for (int i = 0; i < count; i++) {
        bench_conn_on_events(events[i].data.ptr, events[i].events);
        close_if_drained(events[i].data.ptr);
        begin_calls(r);
    }
    r->env.now_ns = clock_now_ns();
    phase_advance(r);
    if (r->phase == PHASE_OVER)
        return;
    if (r->up_count < r->conn_count)
        redial(r);
    if (r->env.now_ns >= r->tick_due_ns)
        tick(r);
    resume_after_backoff(r);
    begin_calls(r);
}

/* ---- opening ---- */

static bool open_endpoints(struct run *r, struct error *error)
{
    const struct bench_options *o = r->options;
    bool is_tls = o->cacert[0] != '\0' || o->cert[0] != '\0' || o->skips_verify;
    r->endpoint_count = bench_endpoints_resolve(o->endpoints, is_tls, r->endpoints, error);
    for (size_t i = 0; i < r->endpoint_count; i++)
        is_tls |= r->endpoints[i].is_tls;
    if (r->endpoint_count == 0 || !is_tls)
        return r->endpoint_count > 0;
    const struct tls_settings settings = { .name = "servers",
                                           .dial_cert_file = o->cert,
                                           .dial_key_file = o->key,
                                           .ca_file = o->cacert,
                                           .skip_verify = o->skips_verify,
                                           .http_alpn = true };
    if (!tls_open(&r->tls, NULL, &settings, error))
        return false;
    r->env.filter = tls_filter(r->tls);
    return true;
}

/* Spreads the watches over the connections. */
static bool open_watches(struct run *r)
{
    uint64_t count = r->options->watches;
    uint64_t first = 0;
    r->watched = calloc(r->conn_count, sizeof *r->watched);
    if (!r->watched)
        return false;
    for (size_t i = 0; i < r->conn_count; i++) {
        struct bench_call *call = &r->conns[i].calls[r->options->in_flight];
        uint64_t share = count / r->conn_count + (i < count % r->conn_count);
        if (share == 0) {
            r->conns[i].call_count--;
            continue;
        }
        if (!bench_load_watches(&r->load, first, share, &r->watched[i].request))
            return false;
        first += share;
        call->watch = &r->watched[i].watch;
        call->path = slice_of_text("/etcdserverpb.Watch/Watch");
        call->request = bench_request_bytes(&r->watched[i].request);
    }
    return true;
}

static void open_conn(struct run *r, size_t i, size_t head_bytes)
{
    size_t calls = r->call_count / r->conn_count;
    struct bench_conn *c = &r->conns[i];
    c->env = &r->env;
    c->calls = &r->calls[i * calls];
    c->call_count = calls;
    c->endpoint_index = i % r->endpoint_count;
    bench_conn_init(c);
    for (size_t j = 0; j < r->options->in_flight; j++) {
        size_t slot = i * r->options->in_flight + j;
        c->calls[j].slot = (uint32_t)slot;
        c->calls[j].head = r->heads + slot * head_bytes;
        c->calls[j].head_capacity = head_bytes;
    }
}

static bool open_parts(struct run *r, struct error *error)
{
    if (!open_endpoints(r, error))
        return false;
    if (r->options->user_name.size > 0 && !bench_login(r->options, r->token, error))
        return false;
    r->env.token = slice_of_text(r->token);
    size_t slots = r->options->connections * r->options->in_flight;
    r->conn_count = r->options->connections;
    r->call_count = slots + (r->options->watches > 0 ? r->conn_count : 0);
    error_set(error, "out of memory");
    if (!bench_load_open(&r->load, r->options, slots))
        return false;
    r->total = bench_load_total(&r->load);
    size_t head_bytes = GRPC_PREFIX_BYTES + bench_load_head_bytes(&r->load);
    r->conns = calloc(r->conn_count, sizeof *r->conns);
    r->calls = calloc(r->call_count, sizeof *r->calls);
    r->heads = malloc(slots * head_bytes);
    if (!r->conns || !r->calls || !r->heads || !bench_conn_env_open(&r->env))
        return false;
    for (size_t i = 0; i < r->conn_count; i++)
        open_conn(r, i, head_bytes);
    return r->options->watches == 0 || open_watches(r);
}

static void close_parts(struct run *r)
{
    for (size_t i = 0; r->conns && i < r->conn_count; i++) {
        if (r->conns[i].env)
            bench_conn_done(&r->conns[i]);
    }
    bench_conn_env_close(&r->env);
    tls_close(r->tls);
    bench_load_close(&r->load);
    free(r->conns);
    free(r->calls);
    free(r->heads);
    for (size_t i = 0; r->watched && i < r->conn_count; i++)
        bench_request_done(&r->watched[i].request);
    free(r->watched);
    if (r->env.epoll_fd >= 0)
        close(r->env.epoll_fd);
    free(r);
}

static bool run_until_over(struct run *r, struct error *error)
{
    struct sigaction action = { .sa_handler = on_interrupt };
    sigaction(SIGINT, &action, NULL);
    sigaction(SIGTERM, &action, NULL);
    IGNORE(prctl(PR_SET_TIMERSLACK, 1UL) != 0, "open-loop requests just start about 50 us late");
    r->env.now_ns = clock_now_ns();
    r->last_up_ns = r->env.now_ns;
    r->phase_end_ns = r->env.now_ns + start_ns_max;
    while (r->phase != PHASE_OVER && !r->out_of_memory)
        turn(r);
    bench_progress_clear(&r->progress);
    r->result->is_interrupted = is_interrupted != 0;
    if (r->out_of_memory)
        return error_set(error, "out of memory");
    if (r->result->tally.begin_ns > 0)
        return true;
    if (!is_interrupted)
        count_missing(r);
    int size = error_set(error, "%s",
                         is_interrupted ? "interrupted during the warm-up"
                                        : r->result->missing_why.message);
    IGNORE(size < 0, "truncation is harmless");
    return false;
}

bool bench_run(const struct bench_options *options, struct bench_result *result,
               struct error *error)
{
    struct run *r = calloc(1, sizeof *r);
    if (!r)
        return error_set(error, "out of memory");
    r->options = options;
    r->result = result;
    r->env.on_end = on_end;
    r->env.on_up = on_up;
    r->env.on_down = on_down;
    r->env.owner = r;
    r->env.sends_pings = bench_is_kubernetes(options);
    list_init(&r->free);
    list_init(&r->backoff);
    r->env.epoll_fd = epoll_create1(EPOLL_CLOEXEC);
    bool ok = false;
    if (r->env.epoll_fd < 0)
        error_set(error, "epoll: %s", strerror(errno));
    else
        ok = open_parts(r, error) && run_until_over(r, error);
    close_parts(r);
    return ok;
}

/* Makes responses wait for memory (L3), and takes memory back from clients that have stopped
 * reading.
 *
 * A response may be sent once its connection's lane has space and its budget has enough left. What
 * is enough depends on the response's class, not on its exact size. Waiting responses of one class
 * are therefore served in order, however their sizes differ, and the large ones stop while there is
 * still memory for the small ones, which in turn leave some for those that cannot wait.
 *
 * An oversized response needs more than its class's amount. While one waits, its principal's other
 * large responses need as much, or they would never let that much become free. */
#include "base/number.h"
#include "rpc/http/grpc_internal.h"
#include "rpc/http/grpc_stall.h"
#include "rpc/http/http2_internal.h"

/* The parts of an idle principal's share that must be available for a response. */
constexpr uint64_t BUSY_PARTS = 4; /* if it is large, and must yield to others */
constexpr uint64_t LARGE_PARTS = 8;
constexpr uint64_t SMALL_PARTS = 16;
constexpr uint64_t SPARE_PARTS = 64; /* in addition to the response, if that is more */

constexpr uint64_t CHECK_MS = 250;
constexpr uint64_t BLIND_PACE_BYTES = 32 << 10;
constexpr uint64_t PATIENT_MS = 5 * (uint64_t)GRPC_PAUSED_MS;
constexpr uint64_t STREAMS_YIELD_MS = 2 * (uint64_t)GRPC_PAUSED_MS;

/* ---- admission ---- */

bool grpc_call_may_fit(const struct grpc_call *call, uint64_t size)
{
    uint64_t share = budget_share_max(grpc_account_of(call), BUDGET_RESPONSE_BYTES);
    return GRPC_PREFIX_BYTES + size + share / SPARE_PARTS <= share;
}

/* There is no point in building more responses than the client is about to read. */
static bool lane_has_space(const struct grpc_call *call)
{
    const struct http2_stream *s = &call->stream;
    const struct http2_lane *lane = &s->session->lanes[s->lane];
    return s->lane == HTTP2_LANE_STREAMS || lane->waiting_bytes + lane->promised_bytes <=
                                                call->server->options.connection_out_bytes_max;
}

static bool is_oversized(const struct grpc_call *call)
{
    uint64_t share = budget_share_max(grpc_account_of(call), BUDGET_RESPONSE_BYTES);
    return call->wait.bytes > HTTP2_SMALL_BYTES &&
           call->wait.bytes + (share / SPARE_PARTS) > share / LARGE_PARTS;
}

/* Returns the size of the oversized response that the call must not overtake, or 0. */
static uint64_t oversized_bytes(const struct grpc_call *call)
{
    const struct grpc_call *first = call->server->oversized;
    bool is_ahead = first && grpc_account_of(first)->principal == grpc_account_of(call)->principal;
    return is_ahead && lane_has_space(first) ? first->wait.bytes : 0;
}

static bool streams_are_yielding(const struct grpc_server *server)
{
    return io_now_ms(server->options.io) < server->streams_yield_until_ms;
}

/* One event may wait for hundreds of paused clients, each of which keeps its memory until it is
 * evicted. Once a stream has been, the others leave some for the reads, which have deadlines. */
static bool must_yield(const struct grpc_call *call)
{
    return grpc_call_holds_much(call) ||
           (call->stream.lane == HTTP2_LANE_STREAMS && streams_are_yielding(call->server));
}

static uint64_t send_window_bytes(const struct http2_stream *s)
{
    int32_t stream = nghttp2_session_get_stream_remote_window_size(s->session->ng, s->id);
    int32_t connection = nghttp2_session_get_remote_window_size(s->session->ng);
    return stream > 0 && connection > 0 ? min_u64((uint64_t)stream, (uint64_t)connection) : 0;
}

/* A client that does not read a stream closes its window. One that has stopped altogether leaves it
 * open, which only an eviction reveals. */
uint64_t grpc_call_pace_bytes(const struct grpc_call *call)
{
    const struct budget_account *account = grpc_account_of(call);
    bool is_yielding = streams_are_yielding(call->server);
    bool is_plentiful = !is_yielding && budget_available(account, BUDGET_RESPONSE_BYTES) >
                                            budget_share_max(account, BUDGET_RESPONSE_BYTES) / 2;
    if (is_plentiful || !grpc_call_accepts_parts(call))
        return UINT64_MAX;
    uint64_t bytes = max_u64(send_window_bytes(&call->stream), GRPC_UNCHARGED_BYTES);
    return is_yielding ? min_u64(bytes, BLIND_PACE_BYTES) : bytes;
}

/* Returns by how much the call's budget falls short of admitting the response. */
static uint64_t missing_bytes(const struct grpc_call *call, uint64_t bytes)
{
    const struct budget_account *account = grpc_account_of(call);
    uint64_t share = budget_share_max(account, BUDGET_RESPONSE_BYTES);
    /* The reserves of the higher tiers must admit a response when the users have taken the rest. */
    for (enum budget_tier tier = BUDGET_USER; tier < account->principal->identity.tier; tier++)
        share /= 4;
    /* The rest of a message goes first, since it holds a pin and has cost work already. */
    uint64_t parts = bytes <= HTTP2_SMALL_BYTES || call->stream.missing_bytes > 0 ? SMALL_PARTS
                     : must_yield(call)                                           ? BUSY_PARTS
                                                                                  : LARGE_PARTS;
    /* What one principal must leave free has to suffice for another that holds little. */
    uint64_t held = account->principal->held[BUDGET_RESPONSE_BYTES];
    uint64_t needed = max_u64(min_u64(held, share / parts), share / parts / 2);
    if (parts != SMALL_PARTS)
        bytes = max_u64(bytes, oversized_bytes(call));
    needed = max_u64(needed, bytes + share / SPARE_PARTS);
    return needed - min_u64(needed, budget_available(account, BUDGET_RESPONSE_BYTES));
}

/* ---- the queues ---- */

static struct grpc_call *first_of(struct list *lane_link)
{
    const struct http2_lane *lane = LIST_ENTRY(lane_link, struct http2_lane, link);
    return LIST_ENTRY(lane->calls.next, struct grpc_call, wait.link);
}

/* The small messages of streams queue with the other small responses. */
static struct http2_lane *queue_of(const struct grpc_call *call)
{
    bool is_small = call->wait.bytes <= HTTP2_SMALL_BYTES;
    return &call->stream.session->lanes[is_small ? HTTP2_LANE_SMALL : call->stream.lane];
}

void grpc_server_begin_checks(struct grpc_server *server)
{
    struct io *io = server->options.io;
    if (!timer_is_set(&server->memory_timer))
        io_timer_set(io, &server->memory_timer, io_now_ms(io) + CHECK_MS);
}

static void enqueue(struct grpc_call *call)
{
    struct grpc_server *server = call->server;
    struct http2_lane *lane = queue_of(call);
    if (lane->call_count++ == 0) {
        list_init(&lane->calls);
        list_init(&lane->link);
        list_push_back(&server->waiting_lanes, &lane->link);
    }
    list_init(&call->wait.link);
    list_push_back(&lane->calls, &call->wait.link);
    server->counters.responses_delayed++;
    grpc_server_begin_checks(server);
}

static void dequeue(struct grpc_call *call)
{
    struct http2_lane *lane = queue_of(call);
    list_remove(&call->wait.link);
    if (--lane->call_count == 0)
        list_remove(&lane->link);
    if (call->server->oversized == call)
        call->server->oversized = nullptr;
    call->wait.bytes = 0;
}

void grpc_call_forgo_memory(struct grpc_call *call)
{
    if (call->wait.bytes > 0)
        dequeue(call);
    else if (call->wait.fn)
        list_remove(&call->wait.link);
    call->wait.fn = nullptr;
    http2_stream_promise(&call->stream, 0);
}

bool grpc_call_await_memory(struct grpc_call *call, size_t size, enum grpc_pacing pacing,
                            void (*fn)(void *owner, struct grpc_call *call), void *owner)
{
    struct http2_stream *s = &call->stream;
    uint64_t bytes = GRPC_PREFIX_BYTES + (uint64_t)size;
    if (call->wait.fn)
        return true;
    if (bytes <= s->promised_bytes)
        return false;
    http2_stream_promise(s, 0);
    if (!grpc_call_may_fit(call, size))
        return false;
    http2_stream_choose_lane(s, bytes);
    if (missing_bytes(call, bytes) == 0 && (pacing == GRPC_PACED || lane_has_space(call))) {
        http2_stream_promise(s, bytes);
        return false;
    }
    call->wait = (struct grpc_wait){ .bytes = bytes, .fn = fn, .owner = owner };
    enqueue(call);
    return true;
}

/* Returns false if the call has to keep waiting. Its connection may have moved to a smaller budget
 * meanwhile, and it is then resumed with nothing, to fail. */
static bool grant(struct grpc_call *call, struct list *granted)
{
    uint64_t bytes = call->wait.bytes;
    bool can_fit = grpc_call_may_fit(call, bytes - GRPC_PREFIX_BYTES);
    if (can_fit && !lane_has_space(call))
        return false;
    if (can_fit && missing_bytes(call, bytes) > 0) {
        if (!call->server->oversized && is_oversized(call))
            call->server->oversized = call;
        return false;
    }
    dequeue(call);
    if (bytes > HTTP2_SMALL_BYTES)
        call->server->readers_spared_until_ms =
            io_now_ms(call->server->options.io) + GRPC_PAUSED_MS;
    /* The response is built again, and may have grown a little. */
    uint64_t available = budget_available(grpc_account_of(call), BUDGET_RESPONSE_BYTES);
    if (can_fit)
        http2_stream_promise(&call->stream, min_u64(bytes + bytes / 16, available));
    list_push_back(granted, &call->wait.link);
    return true;
}

void grpc_server_grant_memory(struct grpc_server *server)
{
    struct list skipped;
    struct list granted;
    struct list *node;
    list_init(&skipped);
    list_init(&granted);
    while ((node = list_pop_front(&server->waiting_lanes))) {
        list_push_back(&server->waiting_lanes, node);
        if (!grant(first_of(node), &granted))
            list_move_back(&skipped, node);
    }
    list_splice_back(&server->waiting_lanes, &skipped);
    if (!list_is_empty(&granted))
        io_wake_at(server->options.io, io_now_ms(server->options.io));
    /* A callback may end other calls, which then leave this list. */
    while ((node = list_pop_front(&granted))) {
        struct grpc_call *call = LIST_ENTRY(node, struct grpc_call, wait.link);
        struct grpc_wait wait = call->wait;
        call->wait.fn = nullptr;
        wait.fn(wait.owner, call);
    }
}

/* ---- paused clients ---- */

/* Returns how much must be freed to serve the first response of every lane that has space. */
static uint64_t shortfall(struct grpc_server *server)
{
    uint64_t missing_max = 0;
    uint64_t wanted = 0;
    for (struct list *at = server->waiting_lanes.next; at != &server->waiting_lanes;
         at = at->next) {
        const struct grpc_call *call = first_of(at);
        uint64_t missing = lane_has_space(call) ? missing_bytes(call, call->wait.bytes) : 0;
        missing_max = max_u64(missing_max, missing);
        wanted += missing > 0 ? call->wait.bytes : 0;
    }
    return missing_max + wanted;
}

bool grpc_session_is_silent(struct http2 *session)
{
    if (!session->ng || session->conn->state != CONN_OPEN)
        return false;
    http2_challenge(session);
    return conn_now_ms(session->conn) - session->challenge_ms >= GRPC_CHALLENGE_MS;
}

static bool waiters_are_silent(struct grpc_server *server)
{
    const struct list *lanes = &server->waiting_lanes;
    bool are_silent = true;
    for (struct list *at = lanes->next; at != lanes; at = at->next)
        are_silent &= grpc_session_is_silent(first_of(at)->stream.session);
    return are_silent && !list_is_empty(lanes);
}

/* Returns how long a client may pause. It holds nobody up while the queue is moving, nor if all who
 * wait have stopped too, as when they are the connections of one overloaded process. */
static uint64_t patience_ms(struct grpc_server *server)
{
    uint64_t now_ms = io_now_ms(server->options.io);
    uint64_t *until_ms = &server->readers_spared_until_ms;
    if (now_ms + GRPC_PAUSED_MS - GRPC_CHALLENGE_MS >= *until_ms && waiters_are_silent(server))
        *until_ms = max_u64(*until_ms, now_ms + GRPC_RESUME_MS);
    return now_ms < *until_ms ? PATIENT_MS : GRPC_PAUSED_MS;
}

static void streams_yield(struct grpc_server *server)
{
    server->streams_yield_until_ms = io_now_ms(server->options.io) + STREAMS_YIELD_MS;
}

static void evict(struct grpc_call *call)
{
    call->server->counters.responses_evicted++;
    if (call->stream.lane == HTTP2_LANE_STREAMS)
        streams_yield(call->server);
    if (!call->stream.finished)
        grpc_call_cancel(call);
    http2_stream_evict(&call->stream);
}

/* An HTTP response is reset without any promise about its request. Returns the bytes freed. */
static uint64_t request_evict(struct grpc_server *server, struct http2_stream *s)
{
    const uint64_t *held = &conn_account(s->session->conn)->held[BUDGET_RESPONSE_BYTES];
    uint64_t held_before = *held;
    server->counters.responses_evicted++;
    streams_yield(server);
    http2_request_evict(s);
    return held_before - min_u64(held_before, *held);
}

/* Ends paused streams of the connection until `wanted` bytes are freed, and returns how many were.
 * No reset could tell a client that its write has taken effect, so the response to one is given as
 * long as a stalled connection, and is then closed with it. */
static uint64_t conn_reclaim(struct grpc_server *server, struct conn *c, uint64_t wanted,
                             uint64_t paused_ms_max)
{
    struct http2 *session = c->session;
    uint64_t freed = 0;
    for (struct list *at = session->streams.next; at != &session->streams && freed < wanted;
         at = at->next) {
        struct http2_stream *s = LIST_ENTRY(at, struct http2_stream, link);
        struct grpc_call *call = (struct grpc_call *)s;
        uint64_t paused_ms = http2_stream_paused_ms(s);
        if (s->request) {
            freed += paused_ms >= paused_ms_max ? request_evict(server, s) : 0;
        } else if (call->is_repeatable && paused_ms >= paused_ms_max) {
            freed += s->out.capacity;
            evict(call);
        } else if (!call->is_repeatable && paused_ms >= server->options.write_stall_ms) {
            conn_fail(c, CONN_END_STALLED);
            return freed + conn_account(c)->held[BUDGET_RESPONSE_BYTES];
        }
    }
    return freed;
}

/* An HTTP/1.1 response can end only with its connection. Its status has been sent, so the client
 * knows if a write has taken effect. Returns how many bytes are freed. */
static uint64_t http1_reclaim(struct grpc_server *server, struct conn *c, uint64_t paused_ms_max)
{
    uint64_t held = conn_account(c)->held[BUDGET_RESPONSE_BYTES];
    if (conn_blocked_ms(c) < paused_ms_max)
        return 0;
    server->counters.responses_evicted++;
    streams_yield(server);
    conn_fail(c, CONN_END_STALLED);
    return held;
}

/* Visits the connections that hold at least a quarter of `held_max`, and no more than that. */
static uint64_t band_reclaim(struct grpc_server *server, uint64_t held_max, uint64_t wanted,
                             uint64_t paused_ms_max)
{
    struct list *all = &server->conns.all;
    uint64_t freed = 0;
    for (struct list *at = all->next; at != all && freed < wanted;) {
        struct conn *c = LIST_ENTRY(at, struct conn, link);
        at = at->next;
        uint64_t held = conn_account(c)->held[BUDGET_RESPONSE_BYTES];
        if (held > held_max / 4 && held <= held_max && c->state == CONN_OPEN && c->session)
            freed += c->protocol == CONN_HTTP2
                         ? conn_reclaim(server, c, wanted - freed, paused_ms_max)
                         : http1_reclaim(server, c, paused_ms_max);
    }
    return freed;
}

void grpc_call_allow_stall(struct grpc_call *call)
{
    if (call->stream.session->ng)
        http2_stream_allow_stall(&call->stream);
}

void grpc_server_on_memory_time(void *owner)
{
    struct grpc_server *server = owner;
    struct io *io = server->options.io;
    if (list_is_empty(&server->waiting_lanes) && list_is_empty(&server->reservations))
        return;
    /* If this member has paused, all its clients seem to have. */
    bool is_late = io_now_ms(io) > server->memory_timer.deadline_ms + CHECK_MS;
    io_timer_set(io, &server->memory_timer, io_now_ms(io) + CHECK_MS);
    if (is_late) {
        server->readers_spared_until_ms = server->uploads_spared_until_ms =
            io_now_ms(io) + GRPC_RESUME_MS;
        return;
    }
    if (!list_is_empty(&server->reservations))
        grpc_server_reclaim_reservations(server);
    uint64_t wanted = shortfall(server);
    uint64_t paused_ms_max = patience_ms(server);
    uint64_t held_max = budget_used(&server->conns.budget, BUDGET_RESPONSE_BYTES);
    for (; wanted > 0 && held_max > HTTP2_OUT_REUSE_BYTES; held_max /= 4)
        wanted -= min_u64(wanted, band_reclaim(server, held_max, wanted, paused_ms_max));
}

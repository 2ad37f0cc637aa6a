#include <stdlib.h>

#include "base/assert.h"
#include "proto/etcd_error.h"
#include "rpc/http/grpc_internal.h"

struct arena *grpc_call_arena(struct grpc_call *call)
{
    return &call->arena;
}

bool grpc_call_is_over_budget(const struct grpc_call *call)
{
    return call->is_over_budget;
}

const struct grpc_metadata *grpc_call_metadata(const struct grpc_call *call)
{
    return &call->metadata;
}

const char *grpc_call_cert_name(const struct grpc_call *call)
{
    return wire_cert_name(&call->stream.session->conn->stream);
}

bool grpc_call_is_control(const struct grpc_call *call)
{
    return call->stream.session->conn->kind & CONN_CONTROL;
}

bool grpc_call_is_nested(const struct grpc_call *call)
{
    return call->is_nested;
}

size_t grpc_call_bytes_to_boundary(const struct http2_stream *s)
{
    const struct grpc_call *call = (const struct grpc_call *)s;
    if (s->finished || !call->method || !call->method->client_streams)
        return SIZE_MAX;
    if (call->prefix.count < GRPC_PREFIX_BYTES)
        return (size_t)GRPC_PREFIX_BYTES - call->prefix.count;
    size_t message_bytes = grpc_prefix_message_bytes(&call->prefix);
    return message_bytes > call->in.size ? message_bytes - call->in.size : 1;
}

bool grpc_call_identify(struct grpc_call *call)
{
    struct grpc_server *server = call->server;
    enum grpc_caller caller = grpc_identify(server, call->stream.session->conn, &call->metadata);
    if (caller == GRPC_CALLER_IDENTIFIED)
        call->anonymous_until_ms = 0;
    else if (call->anonymous_until_ms == 0)
        call->anonymous_until_ms = io_now_ms(server->options.io) + GRPC_ANONYMOUS_CALL_MS;
    return caller != GRPC_CALLER_OVER_BUDGET;
}

bool grpc_call_reidentify(struct grpc_call *call)
{
    bool has_user = grpc_account_of(call)->principal->identity.name.size > 0;
    return (call->anonymous_until_ms == 0 && has_user) || grpc_call_identify(call);
}

bool grpc_call_has_anonymous_limit(const struct grpc_call *call)
{
    return call->anonymous_until_ms != 0 &&
           call->server->options.message_bytes_max > GRPC_ANONYMOUS_MESSAGE_BYTES_MAX;
}

void grpc_call_refuse_anonymous(struct grpc_call *call)
{
    struct grpc_server *server = call->server;
    server->counters.calls_too_large++;
    server->options.refuse_anonymous(server->options.owner, call);
    ASSERT(call->stream.finished);
}

void grpc_call_remote(const struct grpc_call *call, struct io_remote *ret_remote)
{
    *ret_remote = call->stream.session->conn->remote;
}

uint64_t grpc_call_deadline_ms(const struct grpc_call *call)
{
    return call->deadline_ms;
}

void grpc_call_on_cancel(struct grpc_call *call, void (*fn)(void *owner, struct grpc_call *call),
                         void *owner)
{
    call->cancel_fn = fn;
    call->cancel_owner = owner;
}

void *grpc_call_owner(const struct grpc_call *call)
{
    return call->cancel_owner;
}

size_t grpc_call_method(const struct grpc_call *call)
{
    return (size_t)(call->method - call->server->options.methods);
}

void grpc_call_on_drained(struct grpc_call *call, void (*fn)(void *owner, struct grpc_call *call),
                          void *owner)
{
    ASSERT(http2_stream_waiting_bytes(&call->stream) > 0);
    call->drained_fn = fn;
    call->drained_owner = owner;
    call->stream.reports_drained = true;
}

size_t grpc_call_waiting_bytes(const struct grpc_call *call)
{
    return http2_stream_waiting_bytes(&call->stream);
}

void grpc_call_allow_overdraft(struct grpc_call *call)
{
    call->may_overdraw = true;
}

void grpc_call_set_repeatable(struct grpc_call *call)
{
    call->is_repeatable = true;
}

void grpc_call_set_streaming(struct grpc_call *call)
{
    call->is_repeatable = true;
    call->stream.lane = HTTP2_LANE_STREAMS;
}

/* A large response that has not waited for its memory must leave part of the principal's share for
 * small ones, and more if its connection holds much, for the principal's other connections. */
static bool admits_response(struct grpc_call *call, size_t size)
{
    if (size <= HTTP2_SMALL_BYTES || size <= call->stream.promised_bytes)
        return true; /* the stream's buffer is still charged if it has to grow */
    http2_stream_choose_lane(&call->stream, size);
    uint64_t bytes_max = call->server->options.response_bytes_max;
    uint64_t reserved = grpc_call_holds_much(call) ? bytes_max / 8 : bytes_max / 64;
    return size <= UINT32_MAX &&
           size + reserved <= budget_available(grpc_account_of(call), BUDGET_RESPONSE_BYTES);
}

/* ---- counters ---- */

static struct grpc_method_counters *counters_of(const struct grpc_call *call)
{
    return &call->server->method_counters[call->method - call->server->options.methods];
}

void grpc_call_count_begin(struct grpc_call *call)
{
    struct io *io = call->server->options.io;
    call->began_us = io->ops->now_us(io);
    counters_of(call)->started++;
}

uint64_t grpc_call_age_us(const struct grpc_call *call)
{
    struct io *io = call->server->options.io;
    return io->ops->now_us(io) - call->began_us;
}

void grpc_call_count_end(struct grpc_call *call, enum grpc_status status)
{
    if (!call->method || !call->headers_ended || call->is_counted)
        return;
    call->is_counted = true;
    struct grpc_method_counters *counters = counters_of(call);
    counters->finished[status]++;
    uint64_t took_us = grpc_call_age_us(call);
    histogram_add(&counters->times, took_us);
    const struct grpc_options *options = &call->server->options;
    if (options->on_end)
        options->on_end(options->owner, call, status, took_us);
}

/* ---- responses ---- */

struct conn_usage *grpc_call_usage(struct grpc_call *call)
{
    return &call->stream.session->conn->usage;
}

bool grpc_call_is_congested(const struct grpc_call *call)
{
    return http2_is_congested(call->stream.session);
}

bool grpc_call_is_memory_short(const struct grpc_call *call)
{
    return !list_is_empty(&call->server->waiting_lanes) || grpc_call_holds_much(call);
}

static_assert(GRPC_UNCHARGED_BYTES + GRPC_PREFIX_BYTES == HTTP2_OUT_REUSE_BYTES);
_Static_assert((int)GRPC_BLOCK_BYTES_BEFORE == (int)GRPC_PREFIX_BYTES,
               "a block must have space for the prefix");

static bool block_refuse(struct grpc_call *call, uint8_t *block)
{
    call->server->counters.responses_refused++;
    free(block);
    return false;
}

bool grpc_call_accepts_parts(const struct grpc_call *call)
{
    return call->stream.session->ng != NULL;
}

bool grpc_call_send_block(struct grpc_call *call, uint8_t *block, size_t size, uint64_t rest_bytes)
{
    ASSERT(rest_bytes == 0 || grpc_call_accepts_parts(call));
    if (size + rest_bytes > GRPC_MESSAGE_BYTES_MAX || !admits_response(call, size))
        return block_refuse(call, block);
    counters_of(call)->sent++;
    grpc_prefix_put(block, (uint32_t)(size + rest_bytes));
    if (!http2_stream_adopt(&call->stream, block, GRPC_PREFIX_BYTES + size))
        return false;
    call->stream.missing_bytes = (uint32_t)rest_bytes;
    return true;
}

bool grpc_call_send_part(struct grpc_call *call, uint8_t *block, size_t size)
{
    if (!admits_response(call, size))
        return block_refuse(call, block);
    if (!http2_stream_adopt(&call->stream, block, size))
        return false;
    call->stream.missing_bytes -= (uint32_t)size;
    return true;
}

uint8_t *grpc_call_send(struct grpc_call *call, size_t size)
{
    uint8_t *to = admits_response(call, size)
                      ? http2_stream_reserve(&call->stream, GRPC_PREFIX_BYTES + size)
                      : NULL;
    if (!to) {
        call->server->counters.responses_refused++;
        return NULL;
    }
    counters_of(call)->sent++;
    grpc_prefix_put(to, (uint32_t)size);
    return to + GRPC_PREFIX_BYTES;
}

bool grpc_call_reserve(struct grpc_call *call, size_t count, size_t size)
{
    ASSERT(call->stream.staged_bytes == 0);
    if (!admits_response(call, size) || !http2_stream_reserve(&call->stream, size)) {
        call->server->counters.responses_refused++;
        return false;
    }
    counters_of(call)->sent += count;
    call->stream.staged_bytes = size;
    return true;
}

uint8_t *grpc_call_reserved(struct grpc_call *call)
{
    return call->stream.out.data + call->stream.out.size - call->stream.staged_bytes;
}

void grpc_call_commit(struct grpc_call *call)
{
    http2_stream_commit(&call->stream);
}

/* Releases everything but the call's unsent output. */
static void call_release(struct grpc_call *call)
{
    io_timer_cancel(call->server->options.io, &call->timer);
    call->cancel_fn = NULL;
    if (call->wait.fn || call->stream.promised_bytes > 0)
        grpc_call_forgo_memory(call);
    call->stream.reports_drained = false;
    list_remove(&call->drained_link);
}

void grpc_call_finish(struct grpc_call *call, enum grpc_status status, const char *text)
{
    call_release(call);
    grpc_call_count_end(call, status);
    http2_stream_finish(&call->stream, (uint32_t)status, slice_of_text(text ? text : ""));
}

void grpc_call_turn_away(struct grpc_call *call)
{
    struct http2 *session = call->stream.session;
    if (!session->ng || session->closing)
        return;
    http2_shutdown(session);
    conn_turn_away(session->conn);
}

void grpc_call_throttle(struct grpc_call *call)
{
    conn_throttle(call->stream.session->conn);
}

void grpc_call_finish_busy(struct grpc_call *call, enum grpc_status status, const char *text)
{
    call->server->counters.calls_busy++;
    grpc_call_throttle(call);
    grpc_call_finish(call, status, text);
}

void grpc_call_cancel(struct grpc_call *call)
{
    void (*fn)(void *owner, struct grpc_call *call) = call->cancel_fn;
    call->server->counters.calls_cancelled++;
    grpc_call_count_end(call, GRPC_CANCELLED);
    call_release(call);
    if (fn)
        fn(call->cancel_owner, call);
}

void grpc_call_reject(struct grpc_call *call, const struct http2_refusal *refusal)
{
    grpc_call_count_end(call, (enum grpc_status)refusal->status);
    if (call->cancel_fn)
        grpc_call_cancel(call);
    call_release(call);
    if (call->stream.headers_submitted)
        http2_stream_finish(&call->stream, refusal->status, refusal->text);
    else
        http2_stream_refuse(&call->stream, refusal);
}

void grpc_call_set_timer(struct grpc_call *call)
{
    uint64_t at_ms = call->deadline_ms;
    if (call->anonymous_until_ms != 0 && call->anonymous_until_ms < at_ms)
        at_ms = call->anonymous_until_ms;
    if (at_ms == UINT64_MAX || (timer_is_set(&call->timer) && call->timer.deadline_ms <= at_ms))
        return;
    io_timer_set(call->server->options.io, &call->timer, at_ms);
}

/* By now the member may know that the credentials are valid, or that none are needed. If not,
 * UNAVAILABLE makes etcd's clients reopen the stream with their current token. */
static void on_anonymous_deadline(struct grpc_call *call)
{
    if (grpc_call_reidentify(call) && call->anonymous_until_ms == 0) {
        grpc_call_set_timer(call);
        return;
    }
    call->server->counters.calls_anonymous++;
    grpc_call_reject(
        call,
        &(struct http2_refusal){
            .http_status = "200",
            .status = GRPC_UNAVAILABLE,
            .text = slice_of_text("call without valid credentials timed out: log in and try again"),
        });
}

/* A client can give all its calls the same deadline. Those that do not fit in this turn's time
 * slice expire in a later turn (I10). */
static bool deadline_is_postponed(struct grpc_call *call)
{
    struct grpc_server *server = call->server;
    struct io *io = server->options.io;
    uint64_t now_us = io->ops->now_us(io);
    if (server->deadlines_end_us == 0)
        server->deadlines_end_us = now_us + CONN_FLUSH_US;
    if (now_us < server->deadlines_end_us)
        return false;
    io_timer_set(io, &call->timer, io_now_ms(io) + 1);
    return true;
}

/* The response may arrive just before the client's own timer fires. etcd's Go client would take
 * DEADLINE_EXCEEDED or CANCELLED for the timeout of one attempt, and resend a write that may have
 * committed. It does not resend one after UNAVAILABLE, which is also etcd's response. */
void grpc_call_on_deadline(void *owner)
{
    struct grpc_call *call = owner;
    if (deadline_is_postponed(call))
        return;
    if (io_now_ms(call->server->options.io) < call->deadline_ms) {
        on_anonymous_deadline(call);
        return;
    }
    grpc_call_count_end(call, etcd_error_status(ETCD_E_TIMEOUT));
    grpc_call_cancel(call);
    http2_stream_finish(&call->stream, etcd_error_status(ETCD_E_TIMEOUT),
                        slice_of_text(etcd_error_text(ETCD_E_TIMEOUT)));
}

void grpc_call_free(struct grpc_call *call)
{
    http2_stream_done(&call->stream);
    arena_done(&call->arena);
    free(call);
}

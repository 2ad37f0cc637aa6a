#include "server/api/call.h"

#include <stdlib.h>

#include "base/escape.h"
#include "base/reclaim.h"
#include "proto/pb_arena.h"
#include "proto/pb_pack.h"
#include "proto/range_response.h"
#include "rpc/wire/conn_usage.h"
#include "server/api/admission.h"
#include "server/api/api.h"
#include "server/api/audit.h"
#include "server/api/caller.h"
#include "server/api/connection.h"
#include "server/api/job.h"
#include "server/api/slow.h"
#include "server/api/traffic.h"

static void call_release(struct api_call *call)
{
    list_remove(&call->link);
    api_queue_release(call);
    if (!list_is_empty(&call->jobs))
        api_jobs_cancel(call);
}

/* ---- from the client ---- */

static void on_cancel(void *owner, struct grpc_call *grpc)
{
    struct api_call *call = owner;
    (void)grpc;
    call_release(call);
    if (call->cancelled)
        call->cancelled(call->owner, call);
}

/* Sets up a call on its first message, or when an empty stream is half-closed. Returns NULL if the
 * call was rejected. */
static struct api_call *call_begin(struct api *api, struct grpc_call *grpc)
{
    struct arena *arena = grpc_call_arena(grpc);
    struct api_call *call = arena_zalloc(arena, sizeof *call);
    if (!call) {
        grpc_call_finish(grpc, etcd_error_status(ETCD_E_REQUEST_TOO_LARGE),
                         etcd_error_text(ETCD_E_REQUEST_TOO_LARGE));
        return NULL;
    }
    call->grpc = grpc;
    call->api = api;
    call->keyspace = api->options.keyspace;
    call->method = &api->methods[grpc_call_method(grpc)];
    call->arena = arena;
    list_init(&call->link);
    list_init(&call->jobs);
    grpc_call_on_cancel(grpc, on_cancel, call);
    if (api_method_is_stream(call->method)) {
        grpc_call_set_streaming(grpc);
        api_add_stream(api, call);
    }
    return call;
}

/* Stream requests are decoded into an arena that is reused for each message, since a stream may
 * live for months. */
static struct arena *arena_of_request(struct api_call *call)
{
    if (!(call->method->traits & API_CLIENT_STREAMS))
        return call->arena;
    arena_reset(&call->api->stream_request);
    return &call->api->stream_request;
}

static void on_message(void *owner, struct grpc_call *grpc, struct slice message)
{
    struct api_call *call = grpc_call_owner(grpc);
    if (!call)
        call = call_begin(owner, grpc);
    if (!call)
        return;
    ProtobufCMessage *request;
    enum pb_err err = pb_arena_decode(arena_of_request(call), call->method->request, message,
                                      PB_DEPTH_MAX, &request);
    if (err != PB_OK) {
        api_call_abort(call, err == PB_E_NOMEM ? ETCD_E_REQUEST_TOO_LARGE : ETCD_E_BAD_MESSAGE);
        return;
    }
    call->message = message;
    if (!api_method_is_stream(call->method)) {
        call->request = request;
        call->request_bytes = message.size;
    }
    if (grpc_call_metadata(grpc)->has_leader && !api_has_leader(call->api)) {
        api_call_abort(call, ETCD_E_NO_LEADER);
        return;
    }
    api_admit(call, request);
}

static void on_half_close(void *owner, struct grpc_call *grpc)
{
    struct api_call *call = grpc_call_owner(grpc);
    if (!call)
        call = call_begin(owner, grpc);
    if (call && call->method->handle_end)
        call->method->handle_end(call);
}

/* Rejects an anonymous request without reading it. The client must still learn that its token has
 * expired. */
static void refuse_anonymous(void *owner, struct grpc_call *grpc)
{
    struct api_call *call = grpc_call_owner(grpc);
    if (!call)
        call = call_begin(owner, grpc);
    if (!call)
        return;
    enum etcd_error error = caller_check(call, ACCESS_USER, NULL);
    if (call->method->access == API_OPEN && !(call->method->traits & API_HANDLER_AUTH))
        error = ETCD_E_REQUEST_TOO_LARGE;
    else if (error == ETCD_OK) /* the auth state has changed since the call began */
        error = ETCD_E_AUTH_UNKNOWN;
    api_call_abort(call, error);
}

static void on_end(void *owner, const struct grpc_call *grpc, enum grpc_status status,
                   uint64_t took_us)
{
    struct api *api = owner;
    const struct api_call *call = grpc_call_owner(grpc);
    bool is_slow = took_us >= SLOW_CALL_US_MIN && slow_report(api, grpc, status, took_us);
    if (call && call->request)
        traffic_count_call(call, is_slow);
    if (api->options.audit)
        api_audit_end(api, grpc, status, took_us);
}

void api_serve(struct api *api, const struct api_method *methods, size_t count,
               struct grpc_options *options)
{
    api->methods = methods;
    options->method_count = count;
    for (size_t i = 0; i < count; i++)
        api->grpc_methods[i] = (struct grpc_method){
            .path = api->methods[i].grpc_path,
            .client_streams = api->methods[i].traits & API_CLIENT_STREAMS,
            .on_message = on_message,
            .on_half_close = on_half_close,
        };
    options->methods = api->grpc_methods;
    options->owner = api;
    options->conn_data_bytes = sizeof(struct api_connection);
    options->identify = caller_tier;
    options->refuse_anonymous = refuse_anonymous;
    options->on_end = on_end;
}

struct slice api_call_user(const struct api_call *call)
{
    if (call->user.size > 0)
        return call->user;
    const char *name = call->api->options.client_cert_auth ? grpc_call_cert_name(call->grpc) : NULL;
    return name ? slice_of_text(name) : slice_of(NULL, 0);
}

/* ---- to the client ---- */

void *api_call_zalloc(struct api_call *call, size_t size)
{
    void *state = arena_zalloc(call->arena, size);
    if (!state)
        api_call_finish(call, ETCD_E_REQUEST_TOO_LARGE);
    return state;
}

void api_call_on_cancel(struct api_call *call, void (*fn)(void *owner, struct api_call *call),
                        void *owner)
{
    call->cancelled = fn;
    call->owner = owner;
}

static void on_memory(void *owner, struct grpc_call *)
{
    struct api_call *call = owner;
    call->resumed(call->owner, call);
}

bool api_call_await_memory(struct api_call *call, size_t size, enum grpc_pacing pacing,
                           void (*fn)(void *owner, struct api_call *call))
{
    if (size <= GRPC_UNCHARGED_BYTES)
        return false;
    call->resumed = fn;
    return grpc_call_await_memory(call->grpc, size, pacing, on_memory, call);
}

static bool is_range(const ProtobufCMessage *message)
{
    return message->descriptor == &etcdserverpb__range_response__descriptor;
}

size_t api_message_size(const ProtobufCMessage *message)
{
    return is_range(message) ? range_response_size((const Etcdserverpb__RangeResponse *)message)
                             : protobuf_c_message_get_packed_size(message);
}

size_t api_message_pack(const ProtobufCMessage *message, size_t size, uint8_t *to)
{
    if (is_range(message))
        return range_response_pack((const Etcdserverpb__RangeResponse *)message, to);
    pb_pack(message, size, to);
    return size;
}

uint8_t *api_call_reserve(struct api_call *call, size_t size)
{
    call->response_bytes = size;
    return grpc_call_send(call->grpc, size);
}

static bool message_send(struct api_call *call, const ProtobufCMessage *response, size_t size)
{
    uint8_t *to = api_call_reserve(call, size);
    if (!to)
        return false;
    api_message_pack(response, size, to);
    api_audit_response(call, slice_of(to, size));
    return true;
}

bool api_call_send(struct api_call *call, const ProtobufCMessage *response)
{
    return message_send(call, response, api_message_size(response));
}

static uint8_t *held_take(struct api_call *call)
{
    uint8_t *block = call->held;
    call->held = NULL;
    call->api->packing_bytes -= call->response_bytes;
    return block;
}

static void held_on_cancel(void *, struct api_call *call)
{
    reclaim_block(call->api->options.io, held_take(call), call->response_bytes);
}

static void block_reply(struct api_call *call, uint8_t *block, size_t size)
{
    bool is_sent = api_call_send_block(call, block, size, 0);
    api_call_finish(call, is_sent ? ETCD_OK : ETCD_E_RESPONSE_TOO_LARGE);
}

static void held_on_memory(void *, struct api_call *call)
{
    block_reply(call, held_take(call), call->response_bytes);
}

/* A connection that does not read its responses must leave half of the limit to the others. */
bool api_call_can_hold(const struct api_call *call, size_t size)
{
    uint64_t bytes_max = call->api->options.response_bytes_max;
    return call->api->packing_bytes + size <= bytes_max / (api_call_is_congested(call) ? 2 : 1);
}

static bool reply_must_wait(struct api_call *call, size_t size)
{
    return size > GRPC_UNCHARGED_BYTES && api_call_can_hold(call, size) &&
           api_call_await_memory(call, size, GRPC_PACED, held_on_memory);
}

/* The handler is done with the call. */
static void reply_hold(struct api_call *call, uint8_t *block, size_t size)
{
    call_release(call);
    call->held = block;
    call->response_bytes = size;
    call->api->packing_bytes += size;
    api_audit_response(call, slice_of(block + GRPC_BLOCK_BYTES_BEFORE, size));
    api_call_on_cancel(call, held_on_cancel, NULL);
}

void api_call_reply(struct api_call *call, const ProtobufCMessage *response)
{
    size_t size = api_message_size(response);
    uint8_t *block = reply_must_wait(call, size) ? malloc(GRPC_BLOCK_BYTES_BEFORE + size) : NULL;
    if (block)
        reply_hold(call, block, api_message_pack(response, size, block + GRPC_BLOCK_BYTES_BEFORE));
    else
        api_call_finish(call,
                        message_send(call, response, size) ? ETCD_OK : ETCD_E_RESPONSE_TOO_LARGE);
}

bool api_call_accepts_parts(const struct api_call *call)
{
    return grpc_call_accepts_parts(call->grpc);
}

bool api_call_send_block(struct api_call *call, uint8_t *block, size_t size, uint64_t rest_bytes)
{
    call->response_bytes = size + rest_bytes;
    api_audit_response(call, slice_of(block + GRPC_BLOCK_BYTES_BEFORE, size));
    return grpc_call_send_block(call->grpc, block, size, rest_bytes);
}

bool api_call_send_part(struct api_call *call, uint8_t *block, size_t size)
{
    return grpc_call_send_part(call->grpc, block, size);
}

void api_call_reply_block(struct api_call *call, uint8_t *block, size_t size)
{
    if (reply_must_wait(call, size))
        reply_hold(call, block, size);
    else
        block_reply(call, block, size);
}

static void finish_busy(struct api_call *call)
{
    enum etcd_error error =
        call->method->traits & API_RETRIED ? ETCD_E_BUSY : ETCD_E_TOO_MANY_REQUESTS;
    grpc_call_finish_busy(call->grpc, etcd_error_status(error), etcd_error_text(error));
}

/* Whether etcd's Go client would give up its watches because it knows this error's text
 * (API_RETRIED). "No leader" is meant to end them, and only callers that ask for it get it. */
static bool login_needs_other_text(const struct api_call *call, enum etcd_error error)
{
    return (error == ETCD_E_STOPPED || error == ETCD_E_TIMEOUT || error == ETCD_E_TIMEOUT_LEADER ||
            error == ETCD_E_LEADER_CHANGED) &&
           (call->method->traits & (API_RETRIED | API_SERVER_STREAMS)) == API_RETRIED;
}

static void finish_login(struct api_call *call, enum etcd_error error)
{
    struct error text;
    error_set(&text, "%s; log in again", etcd_error_text(error));
    grpc_call_finish(call->grpc, etcd_error_status(error), text.message);
}

void api_call_finish(struct api_call *call, enum etcd_error error)
{
    /* Handlers report any failed allocation as an oversized request, but one that hit the budget
     * may succeed on retry. */
    if (error == ETCD_E_REQUEST_TOO_LARGE && grpc_call_is_over_budget(call->grpc))
        error = ETCD_E_TOO_MANY_REQUESTS;
    call_release(call);
    call->audit.error = error;
    if (error != ETCD_OK && api_redirect_finish(call, error))
        return;
    if (error == ETCD_E_TOO_MANY_REQUESTS)
        finish_busy(call);
    else if (login_needs_other_text(call, error))
        finish_login(call, error);
    else
        grpc_call_finish(call->grpc, etcd_error_status(error), etcd_error_text(error));
}

void api_call_finish_over_quota(struct api_call *call, struct slice prefix)
{
    char text[512]; /* a long binary prefix is truncated */
    struct buffer out = buffer_text(text, sizeof text);
    buffer_add_format(&out, "%s: ", etcd_error_text(ETCD_E_QUOTA));
    escape_terminal(&out, prefix);
    call_release(call);
    call->audit.error = ETCD_E_QUOTA;
    grpc_call_finish(call->grpc, etcd_error_status(ETCD_E_QUOTA), text);
}

void api_call_abort(struct api_call *call, enum etcd_error error)
{
    if (call->cancelled)
        call->cancelled(call->owner, call);
    api_call_finish(call, error);
}

static void abort_as(struct api_call *call, enum grpc_status status, const char *text)
{
    if (call->cancelled)
        call->cancelled(call->owner, call);
    call_release(call);
    grpc_call_finish(call->grpc, status, text);
}

void api_call_abort_unknown(struct api_call *call, const char *text)
{
    abort_as(call, GRPC_UNKNOWN, text);
}

void api_call_interrupt(struct api_call *call, enum etcd_error error)
{
    bool needs_login = error == ETCD_E_INVALID_AUTH_TOKEN || error == ETCD_E_USER_EMPTY;
    if (call->interrupted && (needs_login || error == ETCD_E_STOPPED))
        call->interrupted(call->owner);
    if (needs_login) {
        call->audit.error = error;
        abort_as(call, GRPC_UNAVAILABLE, etcd_error_text(error));
    } else {
        api_call_abort(call, error);
    }
}

size_t api_call_waiting_bytes(const struct api_call *call)
{
    return grpc_call_waiting_bytes(call->grpc);
}

static void on_drained(void *owner, struct grpc_call *grpc)
{
    struct api_call *call = owner;
    (void)grpc;
    call->drained(call->owner, call);
}

void api_call_on_drained(struct api_call *call, void (*fn)(void *owner, struct api_call *call))
{
    call->drained = fn;
    grpc_call_on_drained(call->grpc, on_drained, call);
}

struct conn_usage *api_call_usage(struct api_call *call)
{
    return grpc_call_usage(call->grpc);
}

struct budget_account *api_call_account(struct api_call *call)
{
    return &api_call_usage(call)->account;
}

bool api_call_is_congested(const struct api_call *call)
{
    return grpc_call_is_congested(call->grpc);
}

void api_call_throttle(struct api_call *call)
{
    grpc_call_throttle(call->grpc);
}

/* The request side of gRPC: turns stream data into method calls.
 *
 * Rules and error texts follow grpc-go's server, since clients see them. A unary call is dispatched
 * once the client has sent exactly one message and ended its request. */
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/assert.h"
#include "base/number.h"
#include "rpc/http/grpc_internal.h"
#include "rpc/http/gunzip.h"

enum {
    TEXT_BYTES_MAX = 1024,
    IN_BYTES_MIN = 1024,
    IN_SHORT_BYTES = 4 << 10, /* once this much has arrived, the buffer may have IN_LONG_BYTES */
    IN_LONG_BYTES = 64 << 10,
    ARENA_SMALL_BYTES = 2048,                    /* one chunk */
    DECODED_SMALL_BYTES = 3 * ARENA_SMALL_BYTES, /* the first two chunks */
};

static struct grpc_call *call_of(struct http2_stream *s)
{
    return (struct grpc_call *)s;
}

void grpc_call_refuse(struct grpc_call *call, const char *http_status, enum grpc_status status,
                      const char *format, ...)
{
    char text[TEXT_BYTES_MAX];
    va_list args;
    va_start(args, format);
    int size = vsnprintf(text, sizeof text, format, args);
    va_end(args);
    ASSERT(size >= 0);
    size_t kept = (size_t)size < sizeof text ? (size_t)size : sizeof text - 1;
    grpc_call_reject(call, &(struct http2_refusal){
                               .http_status = http_status,
                               .status = (uint32_t)status,
                               .text = slice_of(text, kept),
                               .sends_encodings = status == GRPC_UNIMPLEMENTED,
                           });
}

/* Returns the precision for %.*s. Anything longer would not fit in the error text anyway. */
static int text_size(struct slice text)
{
    return text.size < TEXT_BYTES_MAX ? (int)text.size : TEXT_BYTES_MAX;
}

/* ---- call lifecycle ---- */

static size_t arena_bytes_max(const struct grpc_server *server)
{
    return (size_t)server->options.message_bytes_max * GRPC_ARENA_MESSAGES + GRPC_ARENA_BYTES_MIN;
}

static struct grpc_call *call_new(struct grpc_server *server)
{
    struct list *node = list_pop_front(&server->spare);
    if (node) {
        server->spare_count--;
        return LIST_ENTRY(node, struct grpc_call, link);
    }
    struct grpc_call *call = calloc(1, sizeof *call);
    if (!call)
        return NULL;
    call->server = server;
    arena_init(&call->arena, arena_bytes_max(server));
    timer_init(&call->timer, grpc_call_on_deadline, call);
    list_init(&call->link);
    list_init(&call->drained_link);
    list_init(&call->upload_link);
    return call;
}

static struct http2_stream *on_open(void *owner, struct conn *c)
{
    struct grpc_server *server = owner;
    if (!budget_take(conn_account(c), BUDGET_CALLS, 1))
        return NULL;
    struct grpc_call *call = call_new(server);
    if (!call) {
        budget_release(conn_account(c), BUDGET_CALLS, 1);
        return NULL;
    }
    call->deadline_ms = UINT64_MAX;
    call->is_grpc = !server->options.http;
    list_push_back(&server->in_batch, &call->link);
    server->counters.calls_started++;
    server->counters.calls_open++;
    return &call->stream;
}

static void in_free(struct grpc_call *call)
{
    free(call->in.data);
    call->in = (struct grpc_in){ .charged_bytes = call->in.charged_bytes };
}

/* Returns the charge for an arena: the bytes beyond the metadata, or 0 if there are few. */
static uint64_t arena_charge(const struct grpc_call *call, size_t bytes)
{
    return bytes > call->header_bytes + DECODED_SMALL_BYTES ? bytes - call->header_bytes : 0;
}

/* The message is freed after decoding, so only the larger of message and arena is charged. */
static bool arena_admits(struct arena_meter *meter, size_t total_bytes)
{
    struct grpc_call *call = LIST_ENTRY(meter, struct grpc_call, meter);
    uint64_t bytes = arena_charge(call, total_bytes);
    if (call->may_overdraw && bytes > call->in.charged_bytes)
        budget_adjust(grpc_account_of(call), BUDGET_REQUEST_BYTES, &call->in.charged_bytes, bytes);
    if (bytes <= call->in.charged_bytes ||
        budget_resize(grpc_account_of(call), BUDGET_REQUEST_BYTES, &call->in.charged_bytes, bytes))
        return true;
    call->server->counters.calls_refused += !call->is_over_budget;
    call->is_over_budget = true;
    return false;
}

void grpc_call_release_message(struct grpc_call *call)
{
    budget_adjust(grpc_account_of(call), BUDGET_REQUEST_BYTES, &call->in.charged_bytes,
                  call->arena.meter ? arena_charge(call, call->arena.total_bytes) : 0);
    in_free(call);
}

/* Frees the message of a pending request, and releases the unused part of its reservation. */
static void in_trim(struct grpc_call *call, size_t message_bytes)
{
    uint64_t bytes = max_u64(message_bytes, arena_charge(call, call->arena.total_bytes));
    if (bytes < call->in.charged_bytes)
        budget_adjust(grpc_account_of(call), BUDGET_REQUEST_BYTES, &call->in.charged_bytes, bytes);
    in_free(call);
}

/* Clears everything but the memory that the next call may reuse. */
static void call_clear(struct grpc_call *call)
{
    struct grpc_server *server = call->server;
    struct http2_out out = call->stream.out;
    call->arena.meter = NULL;
    struct arena arena = call->arena;
    grpc_reservation_end(&call->reservation);
    grpc_call_release_message(call);
    buffer_done(&call->head);
    budget_release(grpc_account_of(call), BUDGET_HEADER_BYTES, call->header_bytes);
    budget_release(grpc_account_of(call), BUDGET_CALLS, 1);
    memset(call, 0, sizeof *call);
    call->server = server;
    call->stream.out = out;
    call->arena = arena;
    arena_reset(&call->arena);
    call->arena.bytes_max = arena_bytes_max(server); /* a handler may have raised it */
    list_init(&call->link);
    list_init(&call->drained_link);
    list_init(&call->upload_link);
    list_init(&call->stream.link);
    timer_init(&call->timer, grpc_call_on_deadline, call);
}

static void on_drained(struct http2_stream *s)
{
    struct grpc_call *call = call_of(s);
    list_push_back(&call->server->drained, &call->drained_link);
}

static void on_closed(struct http2_stream *s)
{
    struct grpc_call *call = call_of(s);
    struct grpc_server *server = call->server;
    server->counters.calls_open--;
    if (!s->finished)
        grpc_call_cancel(call);
    list_remove(&call->link);
    list_remove(&call->upload_link);
    call_clear(call);
    if (server->spare_count == GRPC_SPARE_CALLS_MAX) {
        grpc_call_free(call);
        return;
    }
    /* Reuse calls in LIFO order, while their memory is still in the CPU cache. */
    list_push_back(server->spare.next, &call->link);
    server->spare_count++;
}

/* ---- headers ---- */

/* A macro, so that the compiler knows the size and compares words. */
#define IS(a, text) ((a).size == sizeof(text) - 1 && memcmp((a).data, text, sizeof(text) - 1) == 0)

static const struct grpc_method *method_find(const struct grpc_server *server, struct slice path)
{
    size_t low = 0;
    size_t high = server->options.method_count;
    while (low < high) {
        size_t mid = low + (high - low) / 2;
        int order = slice_compare(path, server->paths[mid]);
        if (order == 0)
            return &server->options.methods[mid];
        if (order < 0)
            high = mid;
        else
            low = mid + 1;
    }
    return NULL;
}

/* Saves a header that is needed only for an error message, truncated to what that can show. */
static bool save_header(struct grpc_call *call, struct slice value, struct slice *ret_copy)
{
    size_t size = value.size < TEXT_BYTES_MAX ? value.size : TEXT_BYTES_MAX;
    return arena_copy(&call->arena, slice_of(value.data, size), ret_copy);
}

static bool on_path(struct grpc_call *call, struct slice path)
{
    call->method = method_find(call->server, path);
    return call->method || save_header(call, path, &call->path);
}

static bool on_content_type(struct grpc_call *call, struct slice value)
{
    call->type_is_grpc = grpc_content_type_is_grpc(value);
    return call->type_is_grpc || save_header(call, value, &call->content_type);
}

static bool on_token(struct grpc_call *call, struct slice value, bool exact)
{
    if (!call->is_grpc || (call->has_token_header && !exact))
        return true;
    call->has_token_header = exact;
    return arena_copy(&call->arena, value, &call->metadata.authorization);
}

static void on_timeout(struct grpc_call *call, struct slice value)
{
    uint64_t timeout_ms;
    if (grpc_timeout_parse(value, &timeout_ms))
        call->deadline_ms = io_now_ms(call->server->options.io) + timeout_ms;
    else
        call->timeout_is_bad = true;
}

/* Switches on the name's length first, since most headers are irrelevant here. */
static bool on_grpc_header(struct grpc_call *call, struct slice name, struct slice value)
{
    switch (name.size) {
    case sizeof ":path" - 1:
        if (IS(name, ":path"))
            return on_path(call, value);
        return !IS(name, "token") || on_token(call, value, true);
    case sizeof ":method" - 1:
        if (IS(name, ":method") && !IS(value, "POST"))
            return save_header(call, value, &call->http_method);
        return true;
    case sizeof "hasleader" - 1:
        if (IS(name, "hasleader"))
            call->metadata.has_leader = IS(value, "true");
        return true;
    case sizeof "content-type" - 1:
        if (IS(name, "content-type"))
            return on_content_type(call, value);
        if (IS(name, "grpc-timeout"))
            on_timeout(call, value);
        return true;
    case sizeof "grpc-encoding" - 1:
        if (IS(name, "authorization"))
            return on_token(call, value, false);
        if (IS(name, "grpc-encoding") && !IS(value, "identity"))
            return save_header(call, value, &call->encoding);
        return true;
    case sizeof "client-api-version" - 1:
        call->metadata.is_from_go_client |= IS(name, "client-api-version");
        return true;
    default:
        return true;
    }
}

/* Collects the headers until one of them shows that the stream is a gRPC call. */
static bool on_header(struct http2_stream *s, struct slice name, struct slice value)
{
    struct grpc_call *call = call_of(s);
    bool is_taken = on_grpc_header(call, name, value);
    if (!is_taken || call->is_grpc)
        return is_taken;
    call->is_grpc =
        (call->method || call->type_is_grpc) && !(s->session->conn->kind & CONN_MONITORING_ONLY);
    if (!call->is_grpc)
        return http2_head_add(&call->head, name, value);
    buffer_done(&call->head);
    return true;
}

static bool service_is_known(const struct grpc_server *server, struct slice service)
{
    for (size_t i = 0; i < server->options.method_count; i++) {
        struct slice known;
        struct slice method;
        if (grpc_path_split(server->paths[i], &known, &method) && slice_equal(known, service))
            return true;
    }
    return false;
}

static void refuse_path(struct grpc_call *call)
{
    struct slice service;
    struct slice method;
    if (!grpc_path_split(call->path, &service, &method))
        grpc_call_refuse(call, "200", GRPC_UNIMPLEMENTED, "malformed method name: \"%.*s\"",
                         text_size(call->path), (const char *)call->path.data);
    else if (service_is_known(call->server, service))
        grpc_call_refuse(call, "200", GRPC_UNIMPLEMENTED, "unknown method %.*s for service %.*s",
                         text_size(method), (const char *)method.data, text_size(service),
                         (const char *)service.data);
    else
        grpc_call_refuse(call, "200", GRPC_UNIMPLEMENTED, "unknown service %.*s",
                         text_size(service), (const char *)service.data);
}

/* Streams stay open indefinitely. If they could use up a connection's calls, its other requests
 * would all get REFUSED_STREAM, which clients retry without reporting an error. Another
 * member may have capacity for the stream (L2). */
static void refuse_stream(struct grpc_call *call)
{
    call->server->counters.calls_refused++;
    grpc_call_refuse(call, "200", GRPC_UNAVAILABLE,
                     "too many open streams: close some, or raise --max-open-calls");
}

/* Charges for the call's metadata. A small arena may be left over from an earlier call, and every
 * call needs one eventually, so only its used portion counts. */
static bool headers_charge(struct grpc_call *call)
{
    const struct arena *arena = &call->arena;
    uint64_t bytes =
        arena->total_bytes <= ARENA_SMALL_BYTES ? arena->used_bytes : arena->total_bytes;
    if (!budget_take(grpc_account_of(call), BUDGET_HEADER_BYTES, bytes))
        return false;
    call->header_bytes = bytes;
    call->meter.admits = arena_admits;
    call->arena.meter = &call->meter;
    return true;
}

/* A finished call remains until its client reads the response or the reset. Uncharged memory must
 * not be held that long. */
static void call_drop_arena(struct grpc_call *call)
{
    call->metadata = (struct grpc_metadata){ 0 };
    call->path = call->content_type = call->encoding = call->http_method = slice_of(NULL, 0);
    arena_done(&call->arena);
    buffer_done(&call->head);
}

static void headers_refuse(struct grpc_call *call)
{
    grpc_call_refuse_over_budget(call);
    call_drop_arena(call);
}

static void on_dropped(struct http2_stream *s)
{
    if (!call_of(s)->headers_ended)
        call_drop_arena(call_of(s));
}

/* Hands the stream over. It still counts as an open call, but no longer has a call's timeouts. */
static void http_begin(struct grpc_call *call)
{
    const struct grpc_options *o = &call->server->options;
    struct slice method = call->http_method.data ? call->http_method : slice_of_text("POST");
    list_remove(&call->link);
    list_remove(&call->upload_link);
    io_timer_cancel(o->io, &call->timer);
    if (!http2_request_open(&call->stream, o->http, method, &call->head)) {
        call->server->counters.calls_refused++;
        grpc_call_refuse(call, "429", GRPC_RESOURCE_EXHAUSTED, "too many requests");
    }
    call_drop_arena(call);
}

static void on_headers_end(struct http2_stream *s)
{
    struct grpc_call *call = call_of(s);
    if (s->finished) { /* a deadline passed between two header frames */
        call_drop_arena(call);
        return;
    }
    if (!call->is_grpc) {
        http_begin(call);
        return;
    }
    call->headers_ended = true;
    if (call->method)
        grpc_call_count_begin(call);
    if (list_is_empty(&call->link))
        list_push_back(&call->server->in_batch, &call->link);
    if (!grpc_call_identify(call) || !headers_charge(call))
        headers_refuse(call);
    else if (!call->type_is_grpc)
        grpc_call_refuse(call, "415", GRPC_INVALID_ARGUMENT,
                         "invalid gRPC request content-type \"%.*s\"",
                         text_size(call->content_type), (const char *)call->content_type.data);
    else if (call->timeout_is_bad)
        grpc_call_refuse(call, "400", GRPC_INTERNAL, "malformed grpc-timeout");
    else if (call->http_method.size > 0)
        grpc_call_refuse(call, "405", GRPC_INTERNAL,
                         "Received a HEADERS frame with :method \"%.*s\" which should be POST",
                         text_size(call->http_method), (const char *)call->http_method.data);
    else if (!call->method)
        refuse_path(call);
    else if (call->method->client_streams && budget_available(grpc_account_of(call), BUDGET_CALLS) <
                                                 call->server->options.unary_reserve)
        refuse_stream(call);
}

/* ---- messages ---- */

static bool in_charge(struct grpc_call *call, uint64_t bytes)
{
    if (bytes <= call->in.charged_bytes ||
        budget_resize(grpc_account_of(call), BUDGET_REQUEST_BYTES, &call->in.charged_bytes, bytes))
        return true;
    grpc_call_refuse_over_budget(call);
    return false;
}

/* Rejects the call and returns false if its buffer cannot have this capacity. */
static bool in_admits(struct grpc_call *call, size_t capacity)
{
    if (capacity <= GRPC_SMALL_REQUEST_BYTES && !budget_is_anonymous(grpc_account_of(call)))
        return true;
    if (!grpc_reservation_is_waiting(&call->reservation))
        return in_charge(call, capacity);
    if (grpc_reservation_hold(&call->reservation, capacity))
        return true;
    grpc_call_refuse_over_budget(call);
    return false;
}

/* The charge grows with the bytes received, never with the declared size alone (I9). Each step
 * copies the buffer, so it takes few of them, and only one if the message has a reservation. */
static bool in_append(struct grpc_call *call, struct slice bytes, size_t message_bytes)
{
    struct grpc_in *in = &call->in;
    size_t need = in->size + bytes.size;
    if (need > in->capacity) {
        size_t capacity = in->capacity * 2 > IN_BYTES_MIN ? in->capacity * 2 : IN_BYTES_MIN;
        if (need >= IN_SHORT_BYTES && capacity < IN_LONG_BYTES)
            capacity = IN_LONG_BYTES;
        if (capacity > message_bytes || message_bytes <= in->charged_bytes)
            capacity = message_bytes;
        if (capacity < need)
            capacity = need;
        if (!in_admits(call, capacity))
            return false;
        uint8_t *data = realloc(in->data, capacity);
        if (!data) {
            grpc_call_refuse(call, "200", GRPC_RESOURCE_EXHAUSTED, "out of memory");
            return false;
        }
        in->data = data;
        in->capacity = capacity;
    }
    if (bytes.size > 0) /* an empty message has no buffer */
        slice_copy(in->data + in->size, bytes);
    in->size = need;
    return true;
}

/* The checks of grpc-go (rpc_util.go, recvMsg and checkRecvPayload), in the same order. */
static bool prefix_is_valid(struct grpc_call *call)
{
    struct grpc_server *server = call->server;
    uint32_t bytes = grpc_prefix_message_bytes(&call->prefix);
    uint8_t flags = grpc_prefix_flags(&call->prefix);
    uint32_t bytes_max = server->options.message_bytes_max;
    if (bytes > bytes_max) {
        server->counters.calls_too_large++;
        const char *text = server->options.message_too_large;
        if (text)
            grpc_call_refuse(call, "200", GRPC_RESOURCE_EXHAUSTED, "%s", text);
        else
            grpc_call_refuse(call, "200", GRPC_RESOURCE_EXHAUSTED,
                             "grpc: received message larger than max (%u vs. %u)", bytes,
                             bytes_max);
    } else if (bytes > GRPC_ANONYMOUS_MESSAGE_BYTES_MAX && grpc_call_has_anonymous_limit(call)) {
        grpc_call_refuse_anonymous(call);
    } else if (flags == 1 && call->encoding.size == 0) {
        grpc_call_refuse(call, "200", GRPC_INTERNAL,
                         "grpc: compressed flag set with identity or empty encoding");
    } else if (flags == 1 && IS(call->encoding, "gzip")) {
        return true;
    } else if (flags == 1) {
        grpc_call_refuse(call, "200", GRPC_UNIMPLEMENTED,
                         "grpc: Decompressor is not installed for grpc-encoding \"%.*s\"",
                         text_size(call->encoding), (const char *)call->encoding.data);
    } else if (flags != 0) {
        grpc_call_refuse(call, "200", GRPC_INTERNAL, "grpc: received unexpected payload format %u",
                         flags);
    } else {
        return true;
    }
    return false;
}

static void call_dispatch(struct grpc_call *call, struct slice message)
{
    /* The handler checks the credentials against the current state, so the budget must too. */
    if (!grpc_call_reidentify(call)) {
        grpc_call_refuse_over_budget(call);
        return;
    }
    call->server->method_counters[call->method - call->server->options.methods].received++;
    call->method->on_message(call->server->options.owner, call, message);
}

/* Decompresses the message, replacing the compressed one in call->in. On failure, rejects the call
 * with grpc-go's error text and returns false. */
static bool message_gunzip(struct grpc_call *call, struct slice *message)
{
    uint32_t bytes_max = grpc_call_has_anonymous_limit(call)
                             ? GRPC_ANONYMOUS_MESSAGE_BYTES_MAX
                             : call->server->options.message_bytes_max;
    uint8_t *bytes;
    size_t size;
    switch (gunzip(*message, bytes_max, &bytes, &size)) {
    case GUNZIP_OK:
        if (!in_charge(call, size)) {
            free(bytes);
            return false;
        }
        free(call->in.data);
        call->in.data = bytes;
        call->in.size = size;
        call->in.capacity = size;
        *message = slice_of(bytes, size);
        return true;
    case GUNZIP_E_TOO_LARGE:
        if (grpc_call_has_anonymous_limit(call)) {
            grpc_call_refuse_anonymous(call);
            return false;
        }
        call->server->counters.calls_too_large++;
        grpc_call_refuse(call, "200", GRPC_RESOURCE_EXHAUSTED,
                         "grpc: message after decompression larger than max (%zu vs. %u)", size,
                         bytes_max);
        return false;
    case GUNZIP_E_CORRUPT:
        grpc_call_refuse(call, "200", GRPC_INTERNAL,
                         "grpc: failed to decompress the received message");
        return false;
    case GUNZIP_E_NOMEM:
        break;
    }
    grpc_call_refuse(call, "200", GRPC_RESOURCE_EXHAUSTED, "out of memory");
    return false;
}

static void on_complete_message(struct grpc_call *call, struct slice message, bool borrowed)
{
    if (grpc_prefix_flags(&call->prefix) != 0) {
        if (!message_gunzip(call, &message))
            return;
        borrowed = false;
    }
    call->prefix.count = 0;
    call->upload_bytes = GRPC_PROGRESS_BYTES;
    if (call->method->client_streams) {
        call_dispatch(call, message);
        grpc_call_release_message(call);
        return;
    }
    call->message_seen = true;
    call->message_borrowed = borrowed;
    call->message = message;
    if (borrowed && list_is_empty(&call->link))
        list_push_back(&call->server->in_batch, &call->link);
}

/* Consumes the next part of the message from *bytes. Returns false if the call was rejected. */
static bool on_message_bytes(struct grpc_call *call, struct slice *bytes)
{
    size_t message_bytes = grpc_prefix_message_bytes(&call->prefix);
    if (call->in.size == 0 && bytes->size >= message_bytes) {
        struct slice message = slice_of(bytes->data, message_bytes);
        *bytes = slice_of(bytes->data + message_bytes, bytes->size - message_bytes);
        on_complete_message(call, message, true);
        return true;
    }
    size_t missing = message_bytes - call->in.size;
    size_t take = bytes->size < missing ? bytes->size : missing;
    if (!in_append(call, slice_of(bytes->data, take), message_bytes))
        return false;
    *bytes = slice_of(bytes->data + take, bytes->size - take);
    if (call->in.size == message_bytes)
        on_complete_message(call, slice_of(call->in.data, call->in.size), false);
    return true;
}

/* Consumes prefix bytes from *bytes. Returns true once the prefix is complete and valid. */
static bool on_prefix_bytes(struct grpc_call *call, struct slice *bytes)
{
    if (!grpc_prefix_take(&call->prefix, bytes) || !prefix_is_valid(call))
        return false;
    if (call->message_seen) {
        grpc_call_refuse(call, "200", GRPC_INTERNAL,
                         "cardinality violation: received multiple request messages for "
                         "non-client-streaming RPC");
        return false;
    }
    grpc_call_reserve_message(call);
    return true;
}

static void on_data(struct http2_stream *s, struct slice bytes)
{
    struct grpc_call *call = call_of(s);
    call->upload_bytes += bytes.size;
    while (bytes.size > 0 && !s->finished) {
        bool begun = call->prefix.count == GRPC_PREFIX_BYTES;
        if (!begun && !on_prefix_bytes(call, &bytes))
            return;
        /* An empty message is complete with its prefix, so this runs even if no bytes are left. */
        if (!on_message_bytes(call, &bytes))
            return;
    }
    if (s->session->is_narrow)
        grpc_call_open_window(call);
    if (list_is_empty(&call->link))
        list_push_back(&call->server->in_batch, &call->link);
}

void grpc_call_dispatch_unary(struct grpc_call *call)
{
    struct http2_stream *s = &call->stream;
    /* A handler that starts a nested call triggers on_batch_end, which would otherwise copy the
     * message or reject this call as over budget. */
    struct slice message = call->message;
    call->message = slice_of(NULL, 0);
    call->message_borrowed = false;
    if (call->reservation.server)
        grpc_reservation_end(&call->reservation);
    /* A message that arrived unfragmented may not have been charged yet. */
    if (message.size > GRPC_SMALL_REQUEST_BYTES && !in_charge(call, message.size))
        return;
    call_dispatch(call, message);
    if (s->finished && arena_charge(call, call->arena.total_bytes) > 0)
        call_drop_arena(call);
    /* A pending request keeps its own decoded copy, so it stays charged until its stream closes.
     * Otherwise thousands of large writes could be pending at once (I8). */
    if (s->finished)
        grpc_call_release_message(call);
    else
        in_trim(call, message.size);
}

static void on_request_end(struct http2_stream *s)
{
    struct grpc_call *call = call_of(s);
    if (s->finished)
        return;
    if (call->prefix.count > 0) {
        grpc_call_refuse(call, "200", GRPC_INTERNAL, "unexpected EOF");
    } else if (call->method->client_streams) {
        if (call->method->on_half_close)
            call->method->on_half_close(call->server->options.owner, call);
    } else if (!call->message_seen) {
        grpc_call_refuse(call, "200", GRPC_INTERNAL,
                         "cardinality violation: received no request message from "
                         "non-client-streaming RPC");
    } else if (!grpc_reservation_is_waiting(&call->reservation)) {
        grpc_call_dispatch_unary(call);
    }
}

/* ---- the end of an input batch ---- */

/* Copies the message, since the receive buffer is about to be reused. */
static void message_keep(struct grpc_call *call)
{
    struct slice message = call->message;
    call->message_borrowed = false;
    if (call->stream.finished || !in_append(call, message, message.size))
        return;
    call->message = slice_of(call->in.data, call->in.size);
}

/* Most calls have finished by now. Prepares the others to outlive this input batch. */
static void on_batch_end(void *owner)
{
    struct grpc_server *server = owner;
    struct list *node;
    while ((node = list_pop_front(&server->in_batch))) {
        struct grpc_call *call = LIST_ENTRY(node, struct grpc_call, link);
        if (call->message_borrowed)
            message_keep(call);
        grpc_call_track_upload(call);
        if (!call->stream.finished)
            grpc_call_set_timer(call);
    }
}

const struct http2_events grpc_stream_events = {
    .open = on_open,
    .header = on_header,
    .headers_end = on_headers_end,
    .data = on_data,
    .bytes_to_boundary = grpc_call_bytes_to_boundary,
    .request_end = on_request_end,
    .dropped = on_dropped,
    .batch_end = on_batch_end,
    .drained = on_drained,
    .closed = on_closed,
};

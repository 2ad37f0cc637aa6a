#include "base/buffer.h"
#include "base/number.h"
#include "client/h2_internal.h"
#include "proto/etcd_error.h"

#include <errno.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>

#include "base/assert.h"
#include "base/bytes.h"
#include "proto/etcd_error.h"

enum { HEADER_COUNT_MAX = 12 };

/* ---- the request ---- */

static ssize_t on_read_request(nghttp2_session *session, int32_t stream_id, uint8_t *buffer,
                               size_t size, uint32_t *data_flags, nghttp2_data_source *source,
                               void *user_data)
{
    (void)session;
    (void)stream_id;
    (void)user_data;
    struct client_h2 *h2 = source->ptr;
    struct call *call = &h2->call;
    size_t left = h2->request.size - call->sent_bytes;
    if (left == 0 && !call->request_ends) {
        call->is_deferred = true;
        return NGHTTP2_ERR_DEFERRED;
    }
    size_t part = left < size ? left : size;
    memcpy(buffer, h2->request.data + call->sent_bytes, part);
    call->sent_bytes += part;
    if (call->request_ends && call->sent_bytes == h2->request.size)
        *data_flags |= NGHTTP2_DATA_FLAG_EOF;
    return (ssize_t)part;
}

static nghttp2_nv header(const char *name, const char *value)
{
    return (nghttp2_nv){
        .name = (uint8_t *)(uintptr_t)name,
        .value = (uint8_t *)(uintptr_t)value,
        .namelen = strlen(name),
        .valuelen = strlen(value),
        .flags = NGHTTP2_NV_FLAG_NO_COPY_NAME,
    };
}

/* Writes the time left in gRPC's format: at most eight digits and a unit. */
static void timeout_encode(uint64_t deadline_ms, char *ret_text, size_t size)
{
    uint64_t now_ms = clock_now_ms();
    uint64_t left_ms = deadline_ms > now_ms ? deadline_ms - now_ms : 1;
    bool fits = left_ms <= 99999999;
    uint64_t number = fits ? left_ms : left_ms / 1000;
    if (number > 99999999)
        number = 99999999;
    IGNORE(snprintf(ret_text, size, "%llu%c", (unsigned long long)number, fits ? 'm' : 'S') < 0,
           "eight digits and a letter always fit");
}

bool client_h2_begin(struct client_h2 *h2, const struct client_h2_request *request)
{
    char timeout[24];
    size_t count = 0;
    nghttp2_nv headers[HEADER_COUNT_MAX];
    headers[count++] = header(":method", "POST");
    headers[count++] = header(":scheme", h2->is_secure ? "https" : "http");
    headers[count++] = header(":path", request->path);
    headers[count++] = header(":authority", h2->authority);
    headers[count++] = header("te", "trailers");
    headers[count++] = header("content-type", "application/grpc");
    headers[count++] = header("user-agent", "holdfast/" HOLDFAST_VERSION);
    if (request->deadline_ms != UINT64_MAX) {
        timeout_encode(request->deadline_ms, timeout, sizeof timeout);
        headers[count++] = header("grpc-timeout", timeout);
    }
    if (request->token != NULL && request->token[0] != '\0')
        headers[count++] = header("token", request->token);
    if (request->needs_leader)
        headers[count++] = header("hasleader", "true");
    ASSERT(count <= HEADER_COUNT_MAX);
    h2->call = (struct call){ .deadline_ms = request->deadline_ms,
                              .receive_bytes_max = request->receive_bytes_max,
                              .grpc_status = -1 };
    buffer_truncate(&h2->request, 0);
    buffer_truncate(&h2->response, 0);
    nghttp2_data_provider body = { .source.ptr = h2, .read_callback = on_read_request };
    int32_t id = nghttp2_submit_request(h2->session, NULL, headers, count, &body, NULL);
    if (id < 0) {
        h2->broken = true;
        return false;
    }
    h2->call.stream_id = id;
    return true;
}

bool client_h2_send(struct client_h2 *h2, struct slice message, bool is_last)
{
    struct call *call = &h2->call;
    ASSERT(!call->request_ends);
    if (call->closed || h2->has_ended || message.size > UINT32_MAX)
        return false;
    buffer_consume(&h2->request, call->sent_bytes);
    call->sent_bytes = 0;
    uint8_t *to = buffer_extend(&h2->request, CLIENT_PREFIX_BYTES + message.size);
    if (to == NULL)
        return false;
    to[0] = 0;
    put_be32(to + 1, (uint32_t)message.size);
    slice_copy(to + CLIENT_PREFIX_BYTES, message);
    call->request_ends = is_last;
    if (call->is_deferred &&
        nghttp2_session_resume_data(h2->session, call->stream_id) == NGHTTP2_ERR_NOMEM)
        return false;
    call->is_deferred = false;
    client_h2_flush(h2);
    return true;
}

/* ---- the response ---- */

bool client_h2_has_message(const struct client_h2 *h2)
{
    size_t left = h2->response.size - h2->call.taken_bytes;
    if (left < CLIENT_PREFIX_BYTES)
        return false;
    uint32_t size = get_be32(h2->response.data + h2->call.taken_bytes + 1);
    return size > h2->call.receive_bytes_max || left - CLIENT_PREFIX_BYTES >= size;
}

static bool message_take(struct client_h2 *h2, struct slice *ret_message)
{
    if (!client_h2_has_message(h2))
        return false;
    const uint8_t *frame = h2->response.data + h2->call.taken_bytes;
    uint32_t size = get_be32(frame + 1);
    if (size > h2->call.receive_bytes_max) {
        h2->call.too_large = true;
        return false;
    }
    h2->call.taken_bytes += CLIENT_PREFIX_BYTES + size;
    *ret_message = slice_of(frame + CLIENT_PREFIX_BYTES, size);
    return true;
}

/* Waits until the socket is ready, then reads and writes what it can. */
static bool socket_pump(struct client_h2 *h2, uint64_t deadline_ms)
{
    bool wants_out =
        !h2->cannot_send && (h2->out_bytes > 0 || nghttp2_session_want_write(h2->session));
    short events = (short)(wants_out ? POLLIN | POLLOUT : POLLIN);
    if (!client_socket_has_more(&h2->socket) &&
        !client_socket_wait(h2->socket.fd, events, deadline_ms))
        return false;
    client_h2_read(h2);
    client_h2_flush(h2);
    return true;
}

bool client_h2_receive(struct client_h2 *h2, uint64_t deadline_ms, struct slice *ret_message)
{
    for (;;) {
        if (message_take(h2, ret_message))
            return true;
        if (client_h2_has_ended(h2) || !socket_pump(h2, deadline_ms))
            return false;
    }
}

bool client_h2_has_ended(const struct client_h2 *h2)
{
    return h2->call.closed || h2->call.too_large || h2->has_ended;
}

int client_h2_fd(const struct client_h2 *h2)
{
    return h2->socket.fd;
}

/* ---- completion ---- */

static enum grpc_status status_of_http(int http_status)
{
    switch (http_status) { /* gRPC: http-grpc-status-mapping */
    case 400:
        return GRPC_INTERNAL;
    case 401:
        return GRPC_UNAUTHENTICATED;
    case 403:
        return GRPC_PERMISSION_DENIED;
    case 404:
        return GRPC_UNIMPLEMENTED;
    case 429:
    case 502:
    case 503:
    case 504:
        return GRPC_UNAVAILABLE;
    default: /* the server may send any status */
        return GRPC_UNKNOWN;
    }
}

/* RFC 9113 §8.7: the server has not processed a refused stream, nor one after the last stream in
 * GOAWAY. */
static bool call_was_refused(const struct client_h2 *h2)
{
    return h2->call.close_error == NGHTTP2_REFUSED_STREAM ||
           (h2->goaway_last_stream >= 0 && h2->call.stream_id > h2->goaway_last_stream);
}

static void call_finish_closed(struct client_h2 *h2, struct client_h2_result *result)
{
    const struct call *call = &h2->call;
    if (call->too_large) {
        client_error_set(&result->error, GRPC_RESOURCE_EXHAUSTED,
                         "the response is larger than this client accepts");
    } else if (call->no_memory) {
        client_error_set(&result->error, GRPC_RESOURCE_EXHAUSTED, "out of memory");
    } else if (call->grpc_status == GRPC_OK) {
        result->error.code = GRPC_OK;
    } else if (call->grpc_status == GRPC_UNAVAILABLE &&
               strncmp(call->grpc_message, ETCD_REDIRECT_TEXT, strlen(ETCD_REDIRECT_TEXT)) == 0) {
        result->from_server = true;
        result->reached_server = false;
        /* A proxy that is built on etcd's Go client passes on the text without a reason. */
        client_error_set(&result->error, GRPC_UNAVAILABLE,
                         call->grpc_message[strlen(ETCD_REDIRECT_TEXT)] != '\0' ? call->grpc_message
                                                                                : ETCD_REDIRECT_TEXT
                             ": this member cannot serve now; use another endpoint");
    } else if (call->grpc_status > 0) {
        result->from_server = true;
        client_error_set(&result->error,
                         call->grpc_status <= GRPC_UNAUTHENTICATED
                             ? (enum grpc_status)call->grpc_status
                             : GRPC_UNKNOWN,
                         call->grpc_message);
    } else if (call->http_status > 0 && call->http_status != 200) {
        client_error_set(&result->error, status_of_http(call->http_status),
                         "the endpoint responded, but is not a gRPC server");
    } else {
        client_error_set(&result->error, GRPC_UNAVAILABLE, "the server ended the stream early");
        result->reached_server = !call_was_refused(h2);
    }
}

static void call_finish_lost(struct client_h2 *h2, struct client_h2_result *result)
{
    result->reached_server = result->reached_server && !call_was_refused(h2);
    const char *why = client_socket_error(&h2->socket);
    if (why[0] == '\0')
        why = h2->socket_errno == 0 ? "closed by the server" : strerror(h2->socket_errno);
    /* A TLS port closes a plaintext connection, but so does a member that is stopping. */
    bool needs_tls = !h2->is_secure && !h2->has_frame && h2->socket_errno != ETIMEDOUT &&
                     client_dial_finds_tls(h2, h2->call.deadline_ms);
    result->error.code = GRPC_UNAVAILABLE;
    IGNORE(snprintf(result->error.message, sizeof result->error.message,
                    "the connection was lost before the response arrived (%s)%s", why,
                    needs_tls ? "; the server requires TLS" : "") < 0,
           "a truncated message is acceptable");
}

static void deadline_report(struct client_h2_result *ret_result)
{
    *ret_result = (struct client_h2_result){ .reached_server = true };
    client_error_set(&ret_result->error, GRPC_DEADLINE_EXCEEDED, "context deadline exceeded");
}

void client_h2_finish(struct client_h2 *h2, struct client_h2_result *ret_result)
{
    *ret_result = (struct client_h2_result){ .reached_server = true };
    if (h2->call.closed || h2->call.too_large) {
        call_finish_closed(h2, ret_result);
    } else if (h2->has_ended) {
        call_finish_lost(h2, ret_result);
    } else {
        deadline_report(ret_result);
    }
    h2->broken = h2->broken || !h2->call.closed; /* closing the connection cancels the call, too */
    h2->call.stream_id = 0;
}

/* Checks that a unary response is one message with nothing after it. */
static void message_check(const struct client_h2 *h2, struct slice message,
                          struct client_h2_result *result)
{
    if (message.data == NULL && h2->response.size == 0)
        client_error_set(&result->error, GRPC_INTERNAL, "the server returned OK without a message");
    else if (message.data == NULL || h2->call.taken_bytes != h2->response.size)
        client_error_set(&result->error, GRPC_INTERNAL,
                         "the server's message has the wrong length");
    else if (message.data[-CLIENT_PREFIX_BYTES] != 0)
        client_error_set(&result->error, GRPC_INTERNAL,
                         "the server's message is unexpectedly compressed");
    else
        result->message = message;
}

void client_h2_call(struct client_h2 *h2, const struct client_h2_request *request,
                    struct slice message, struct client_h2_result *ret_result)
{
    if (!client_h2_begin(h2, request)) {
        *ret_result = (struct client_h2_result){ 0 };
        client_error_set(&ret_result->error, GRPC_UNAVAILABLE, "cannot open a stream");
        return;
    }
    if (!client_h2_send(h2, message, true)) {
        *ret_result = (struct client_h2_result){ 0 };
        client_error_set(&ret_result->error, GRPC_RESOURCE_EXHAUSTED, "the request is too large");
        h2->broken = true;
        return;
    }
    struct slice response = { 0 };
    IGNORE(client_h2_receive(h2, request->deadline_ms, &response),
           "the status reports any failure");
    while (!client_h2_has_ended(h2) && socket_pump(h2, request->deadline_ms))
        continue;
    client_h2_finish(h2, ret_result);
    /* The member's timer races with ours. Report an expired deadline the same way in both cases. */
    if (clock_now_ms() >= request->deadline_ms &&
        strstr(ret_result->error.message, etcd_error_text(ETCD_E_TIMEOUT)))
        deadline_report(ret_result);
    if (ret_result->error.code == GRPC_OK)
        message_check(h2, response, ret_result);
}

void client_h2_message_decode(struct slice text, char *ret_text, size_t size)
{
    struct buffer out = buffer_text(ret_text, size);
    for (size_t i = 0; i < text.size && !out.has_overflowed; i++) {
        uint8_t c = text.data[i];
        if (c == '%' && text.size - i > 2) {
            int high = number_hex_digit(text.data[i + 1]);
            int low = number_hex_digit(text.data[i + 2]);
            if (high >= 0 && low >= 0) {
                c = (uint8_t)(high * 16 + low);
                i += 2;
            }
        }
        buffer_add_byte(&out, c);
    }
}

#include "base/buffer.h"
#include "client/h2_internal.h"

#include <errno.h>
#include <nghttp2/nghttp2.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/assert.h"

enum {
    WINDOW_BYTES = 8 << 20,
    READ_BYTES = 64 << 10,
    SILENCE_MS = 6000, /* before a ping, and after it; servers allow a ping every 5 s by default */
};

/* ---- nghttp2's callbacks ---- */

static int digits_value(struct slice text)
{
    int value = 0;
    if (text.size == 0 || text.size > 3)
        return -1;
    for (size_t i = 0; i < text.size; i++) {
        if (text.data[i] < '0' || text.data[i] > '9')
            return -1;
        value = value * 10 + (text.data[i] - '0');
    }
    return value;
}

static int on_header(nghttp2_session *session, const nghttp2_frame *frame, const uint8_t *name,
                     size_t name_size, const uint8_t *value, size_t value_size, uint8_t flags,
                     void *user_data)
{
    (void)session;
    (void)flags;
    struct client_h2 *h2 = user_data;
    if (frame->hd.stream_id != h2->call.stream_id)
        return 0;
    struct slice key = slice_of(name, name_size);
    struct slice text = slice_of(value, value_size);
    if (slice_is_text(key, ":status"))
        h2->call.http_status = digits_value(text);
    else if (slice_is_text(key, "grpc-status"))
        h2->call.grpc_status = digits_value(text);
    else if (slice_is_text(key, "grpc-message"))
        client_h2_message_decode(text, h2->call.grpc_message, sizeof h2->call.grpc_message);
    return 0;
}

/* Reserves `more` bytes in the response buffer, which may hold the largest message plus one
 * read. */
static bool response_reserve(struct client_h2 *h2, size_t more)
{
    struct call *call = &h2->call;
    buffer_consume(&h2->response, call->taken_bytes);
    call->taken_bytes = 0;
    size_t needed = h2->response.size + more;
    if (needed > call->receive_bytes_max + CLIENT_PREFIX_BYTES + READ_BYTES) {
        call->too_large = true;
        return false;
    }
    call->no_memory = !buffer_reserve(&h2->response, more);
    return !call->no_memory;
}

static int on_data(nghttp2_session *session, uint8_t flags, int32_t stream_id, const uint8_t *data,
                   size_t size, void *user_data)
{
    (void)flags;
    struct client_h2 *h2 = user_data;
    if (stream_id != h2->call.stream_id || h2->call.too_large || h2->call.no_memory)
        return 0;
    if (!response_reserve(h2, size))
        return nghttp2_submit_rst_stream(session, NGHTTP2_FLAG_NONE, stream_id, NGHTTP2_CANCEL);
    buffer_add(&h2->response, slice_of(data, size));
    return 0;
}

static int on_frame(nghttp2_session *session, const nghttp2_frame *frame, void *user_data)
{
    (void)session;
    struct client_h2 *h2 = user_data;
    h2->has_frame = true;
    if (frame->hd.type == NGHTTP2_GOAWAY) {
        h2->broken = true;
        h2->goaway_last_stream = frame->goaway.last_stream_id;
    }
    return 0;
}

static int on_stream_close(nghttp2_session *session, int32_t stream_id, uint32_t error,
                           void *user_data)
{
    (void)session;
    struct client_h2 *h2 = user_data;
    if (stream_id == h2->call.stream_id) {
        h2->call.closed = true;
        h2->call.close_error = error;
    }
    return 0;
}

/* ---- opening ---- */

void client_error_set(struct client_error *error, enum grpc_status code, const char *text)
{
    error->code = code;
    IGNORE(snprintf(error->message, sizeof error->message, "%s", text) < 0,
           "a truncated message is acceptable");
}

int client_wait_ms(uint64_t deadline_ms)
{
    uint64_t now_ms = clock_now_ms();
    if (now_ms >= deadline_ms)
        return 0;
    return deadline_ms - now_ms > INT32_MAX ? INT32_MAX : (int)(deadline_ms - now_ms);
}

bool client_socket_wait(int fd, short events, uint64_t deadline_ms)
{
    for (;;) {
        struct pollfd poll_fd = { .fd = fd, .events = events };
        int ready = poll(&poll_fd, 1, client_wait_ms(deadline_ms));
        if (ready > 0)
            return true;
        if (ready == 0 || errno != EINTR)
            return false;
    }
}

static bool session_open(struct client_h2 *h2)
{
    nghttp2_session_callbacks *callbacks = NULL;
    if (nghttp2_session_callbacks_new(&callbacks) != 0)
        return false;
    nghttp2_session_callbacks_set_on_header_callback(callbacks, on_header);
    nghttp2_session_callbacks_set_on_data_chunk_recv_callback(callbacks, on_data);
    nghttp2_session_callbacks_set_on_frame_recv_callback(callbacks, on_frame);
    nghttp2_session_callbacks_set_on_stream_close_callback(callbacks, on_stream_close);
    int err = nghttp2_session_client_new(&h2->session, callbacks, h2);
    nghttp2_session_callbacks_del(callbacks);
    if (err != 0)
        return false;
    const nghttp2_settings_entry settings[] = {
        { NGHTTP2_SETTINGS_ENABLE_PUSH, 0 },
        { NGHTTP2_SETTINGS_INITIAL_WINDOW_SIZE, WINDOW_BYTES },
    };
    return nghttp2_submit_settings(h2->session, NGHTTP2_FLAG_NONE, settings, 2) == 0 &&
           nghttp2_session_set_local_window_size(h2->session, NGHTTP2_FLAG_NONE, 0, WINDOW_BYTES) ==
               0;
}

static bool authority_set(struct client_h2 *h2, const struct client_h2_target *target)
{
    const char *format = strchr(target->host, ':') != NULL ? "[%s]:%s" : "%s:%s";
    int size = target->port ? snprintf(h2->authority, sizeof h2->authority, format, target->host,
                                       target->port)
                            : snprintf(h2->authority, sizeof h2->authority, "localhost");
    return size > 0 && (size_t)size < sizeof h2->authority;
}

struct client_h2 *client_h2_new(const struct client_h2_target *target,
                                struct client_error *ret_error)
{
    struct client_h2 *h2 = calloc(1, sizeof *h2);
    if (h2 == NULL) {
        client_error_set(ret_error, GRPC_RESOURCE_EXHAUSTED, "out of memory");
        return NULL;
    }
    h2->request = buffer_growable(BUFFER_UNCAPPED);  /* what the caller sends */
    h2->response = buffer_growable(BUFFER_UNCAPPED); /* response_reserve bounds it */
    h2->goaway_last_stream = -1;
    h2->input_ms = clock_now_ms();
    h2->is_secure = target->filter != NULL;
    h2->socket.fd = -1;
    if (!authority_set(h2, target))
        client_error_set(ret_error, GRPC_INVALID_ARGUMENT, "the host name is too long");
    else if (!session_open(h2))
        client_error_set(ret_error, GRPC_RESOURCE_EXHAUSTED, "out of memory");
    else
        return h2;
    client_h2_close(h2);
    return NULL;
}

void client_h2_close(struct client_h2 *h2)
{
    if (h2 == NULL)
        return;
    nghttp2_session_del(h2->session);
    client_socket_close(&h2->socket);
    buffer_done(&h2->response);
    buffer_done(&h2->request);
    free(h2);
}

/* ---- I/O ---- */

static void h2_fail(struct client_h2 *h2, int socket_errno)
{
    h2->broken = true;
    h2->has_ended = true;
    h2->socket_errno = socket_errno;
}

void client_h2_flush(struct client_h2 *h2)
{
    while (!h2->has_ended && !h2->cannot_send) {
        if (h2->out_bytes == 0) {
            ssize_t made = nghttp2_session_mem_send(h2->session, &h2->out);
            if (made < 0)
                h2_fail(h2, EPROTO);
            if (made <= 0)
                return;
            h2->out_bytes = (size_t)made;
        }
        ssize_t sent = client_socket_send(&h2->socket, h2->out, h2->out_bytes);
        if (sent < 0 && errno == EINTR)
            continue;
        if (sent < 0 && (errno == ENOMEM || errno == EPROTO)) {
            h2_fail(h2, errno); /* the failure is local, so the server would keep waiting */
        } else if (sent < 0 && errno != EAGAIN) {
            /* Keep reading: the server may have responded before it closed. */
            h2->broken = true;
            h2->cannot_send = true;
            h2->out_bytes = 0;
        }
        if (sent < 0)
            return;
        h2->out += sent;
        h2->out_bytes -= (size_t)sent;
    }
}

/* Reads available input, up to the end of the call or its next message. mem_recv leaves the bytes
 * from mem_send intact, so some of them may still be unsent. */
void client_h2_read(struct client_h2 *h2)
{
    uint8_t buffer[READ_BYTES];
    while (!h2->has_ended) {
        ssize_t got = client_socket_recv(&h2->socket, buffer, sizeof buffer);
        if (got < 0 && errno == EINTR)
            continue;
        if (got < 0) {
            if (errno != EAGAIN)
                h2_fail(h2, errno);
            return;
        }
        if (got == 0) {
            h2_fail(h2, 0);
            return;
        }
        h2->input_ms = clock_now_ms();
        if (nghttp2_session_mem_recv(h2->session, buffer, (size_t)got) < 0) {
            client_h2_flush(h2); /* send the GOAWAY that reports the error */
            h2_fail(h2, EPROTO);
        }
        if (h2->call.closed || client_h2_has_message(h2))
            return;
    }
}

bool client_h2_is_usable(struct client_h2 *h2)
{
    client_h2_read(h2);
    client_h2_flush(h2);
    return !h2->broken && nghttp2_session_want_read(h2->session);
}

void client_h2_keep_alive(struct client_h2 *h2)
{
    uint64_t now_ms = clock_now_ms();
    if (h2->ping_ms > h2->input_ms) {
        if (now_ms - h2->ping_ms >= SILENCE_MS)
            h2_fail(h2, ETIMEDOUT);
    } else if (now_ms - h2->input_ms >= SILENCE_MS) {
        h2->ping_ms = now_ms;
        if (nghttp2_submit_ping(h2->session, NGHTTP2_FLAG_NONE, NULL) == 0)
            client_h2_flush(h2);
    }
}

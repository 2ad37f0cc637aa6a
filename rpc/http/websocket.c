#include "rpc/http/websocket.h"

#include <openssl/sha.h>
#include <stdio.h>
#include <stdlib.h>
#include <wslay/wslay.h>

#include "base/assert.h"
#include "base/base64.h"
#include "rpc/http/http1_internal.h"

enum {
    KEY_BYTES = 24, /* 16 bytes in base64 */
    ACCEPT_BYTES = 28,
    HEAD_BYTES_MAX = 512,
    FRAME_HEAD_BYTES_MAX = 4,
    FRAME_BYTES_SHORT_MAX = 125,
    FRAME_BYTES_IN_16_BITS = 126,
};

struct websocket {
    struct http1 *http1;
    wslay_event_context_ptr wslay;
    struct slice received; /* input that wslay has not read yet */
    char accept[ACCEPT_BYTES + 1];
    bool head_sent;
    bool in_control; /* the frame being received is a ping, a pong or a close */
    bool in_message; /* a message to the client is in progress */
};

/* ---- the handshake ---- */

/* Computes Sec-WebSocket-Accept from the client's key (RFC 6455 §4.2.2). */
static void accept_make(struct slice key, char accept[ACCEPT_BYTES + 1])
{
    static const char guid[] = "258EAFA5-E914-47DA-95CA-C5AB0DC85B11";
    uint8_t text[KEY_BYTES + sizeof guid - 1];
    uint8_t digest[SHA_DIGEST_LENGTH];
    memcpy(text, key.data, KEY_BYTES);
    memcpy(text + KEY_BYTES, guid, sizeof guid - 1);
    SHA1(text, sizeof text, digest);
    struct buffer out = buffer_text(accept, ACCEPT_BYTES + 1);
    base64_add(&out, slice_of(digest, sizeof digest), BASE64_STANDARD);
    ASSERT(out.size == ACCEPT_BYTES);
}

static bool head_put(struct websocket *w)
{
    char text[HEAD_BYTES_MAX];
    struct slice protocol = http_header(&w->http1->http, "sec-websocket-protocol");
    bool has_token = protocol.size >= 6 && memcmp(protocol.data, "Bearer", 6) == 0;
    int size = snprintf(text, sizeof text,
                        "HTTP/1.1 101 Switching Protocols\r\nUpgrade: websocket\r\n"
                        "Connection: Upgrade\r\nSec-WebSocket-Accept: %s\r\n%s\r\n",
                        w->accept, has_token ? "Sec-WebSocket-Protocol: Bearer\r\n" : "");
    w->head_sent = true;
    return http1_put(w->http1, slice_of(text, (size_t)size));
}

/* ---- receiving ---- */

static ssize_t on_read(wslay_event_context_ptr wslay, uint8_t *to, size_t capacity, int flags,
                       void *owner)
{
    struct websocket *w = owner;
    (void)flags;
    size_t size = w->received.size < capacity ? w->received.size : capacity;
    if (size == 0) {
        wslay_event_set_error(wslay, WSLAY_ERR_WOULDBLOCK);
        return -1;
    }
    memcpy(to, w->received.data, size);
    w->received = slice_of(w->received.data + size, w->received.size - size);
    return (ssize_t)size;
}

static void on_frame(wslay_event_context_ptr wslay,
                     const struct wslay_event_on_frame_recv_start_arg *frame, void *owner)
{
    struct websocket *w = owner;
    (void)wslay;
    w->in_control = wslay_is_ctrl_frame(frame->opcode);
}

static void on_chunk(wslay_event_context_ptr wslay,
                     const struct wslay_event_on_frame_recv_chunk_arg *chunk, void *owner)
{
    struct websocket *w = owner;
    (void)wslay;
    if (!w->in_control)
        http_on_body(&w->http1->http, slice_of(chunk->data, chunk->data_length));
}

static void on_message(wslay_event_context_ptr wslay,
                       const struct wslay_event_on_msg_recv_arg *message, void *owner)
{
    struct websocket *w = owner;
    const struct http_handler *handler = w->http1->http.handler;
    (void)wslay;
    if (!wslay_is_ctrl_frame(message->opcode) && handler && handler->message_end)
        handler->message_end(&w->http1->http);
}

void websocket_recv(struct websocket *w, struct slice bytes)
{
    struct conn *conn = w->http1->conn;
    w->received = bytes;
    if (wslay_event_recv(w->wslay) == WSLAY_ERR_NOMEM)
        conn_fail(conn, CONN_END_NOMEM);
    else if (wslay_event_get_queued_msg_count(w->wslay) > WEBSOCKET_PONGS_MAX)
        conn_fail(conn, CONN_END_BROKEN);
    if (wslay_event_want_write(w->wslay) || websocket_has_ended(w))
        conn_mark_dirty(conn);
}

/* ---- sending ---- */

static ssize_t on_write(wslay_event_context_ptr wslay, const uint8_t *bytes, size_t size, int flags,
                        void *owner)
{
    struct websocket *w = owner;
    (void)flags;
    if (http1_put(w->http1, slice_of(bytes, size)))
        return (ssize_t)size;
    wslay_event_set_error(wslay, WSLAY_ERR_CALLBACK_FAILURE);
    return -1;
}

bool websocket_put(struct websocket *w)
{
    if (!w->head_sent)
        return head_put(w);
    return wslay_event_want_write(w->wslay) && wslay_event_send(w->wslay) == 0;
}

static bool frame_put(struct websocket *w, struct slice bytes, bool ends_message)
{
    uint8_t head[FRAME_HEAD_BYTES_MAX];
    size_t head_bytes = 2;
    head[0] = (uint8_t)((ends_message ? 0x80 : 0) |
                        (w->in_message ? WSLAY_CONTINUATION_FRAME : WSLAY_TEXT_FRAME));
    if (bytes.size <= FRAME_BYTES_SHORT_MAX) {
        head[1] = (uint8_t)bytes.size;
    } else {
        head[1] = FRAME_BYTES_IN_16_BITS;
        head[2] = (uint8_t)(bytes.size >> 8);
        head[3] = (uint8_t)bytes.size;
        head_bytes += 2;
    }
    w->in_message = !ends_message;
    return http1_put(w->http1, slice_of(head, head_bytes)) && http1_put(w->http1, bytes);
}

bool websocket_put_body(struct websocket *w, struct slice bytes, bool is_last)
{
    ASSERT(bytes.size <= UINT16_MAX);
    bool ends_line = bytes.size > 0 && bytes.data[bytes.size - 1] == '\n';
    bytes.size -= ends_line;
    if ((bytes.size > 0 || w->in_message) && !frame_put(w, bytes, ends_line || is_last))
        return false;
    return !is_last ||
           (wslay_event_queue_close(w->wslay, WSLAY_CODE_NORMAL_CLOSURE, NULL, 0) == 0 &&
            wslay_event_send(w->wslay) == 0);
}

bool websocket_has_ended(const struct websocket *w)
{
    return !wslay_event_get_read_enabled(w->wslay) && !wslay_event_want_write(w->wslay);
}

/* ---- lifecycle ---- */

static const struct wslay_event_callbacks callbacks = {
    .recv_callback = on_read,
    .send_callback = on_write,
    .on_frame_recv_start_callback = on_frame,
    .on_frame_recv_chunk_callback = on_chunk,
    .on_msg_recv_callback = on_message,
};

static void refuse(struct http1 *h)
{
    http_respond_text(&h->http, 400, "text/plain; charset=utf-8",
                      "Sec-Websocket-Version: 13\r\nX-Content-Type-Options: nosniff\r\n",
                      slice_of_text("Bad Request\n"));
}

struct websocket *websocket_open(struct http1 *h)
{
    struct slice key = http_header(&h->http, "sec-websocket-key");
    struct slice version = http_header(&h->http, "sec-websocket-version");
    if (http_method(&h->http) != METHOD_GET || key.size != KEY_BYTES ||
        !slice_is_text(version, "13")) {
        refuse(h);
        return NULL;
    }
    struct websocket *w = calloc(1, sizeof *w);
    if (!w || wslay_event_context_server_init(&w->wslay, &callbacks, w) != 0) {
        free(w);
        conn_fail(h->conn, CONN_END_NOMEM);
        return NULL;
    }
    /* Pass messages on in chunks, since wslay's own buffering would bypass all limits. */
    wslay_event_config_set_no_buffering(w->wslay, 1);
    w->http1 = h;
    accept_make(key, w->accept);
    conn_mark_dirty(h->conn);
    return w;
}

void websocket_close(struct websocket *w)
{
    if (!w)
        return;
    wslay_event_context_free(w->wslay);
    free(w);
}

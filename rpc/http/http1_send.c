/* HTTP/1.1 responses: a head, followed by a block or by a body that the owner streams. */
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

#include "base/assert.h"
#include "base/buffer.h"
#include "rpc/http/http1_internal.h"
#include "rpc/http/websocket.h"

enum {
    RESPONSE_HEAD_BYTES_MAX = 2048,
    CHUNK_HEAD_BYTES = 6, /* four digits, \r\n */
    CHUNK_TAIL_BYTES = 2,
    SMALL_BYTES = 2048, /* complete bodies up to this size are not chunked, as in Go */
    BLOCK_CHUNK_BYTES = CONN_OUT_BYTES / 4,
};

_Static_assert(HTTP1_FILL_BYTES <= 0xffff, "a chunk size must fit in four hex digits");
_Static_assert(BLOCK_CHUNK_BYTES <= 0xffff, "a WebSocket frame size must fit in 16 bits");

bool http1_put(struct http1 *h, struct slice bytes)
{
    uint8_t *to = conn_out_reserve(h->conn, bytes.size);
    if (!to) {
        conn_fail(h->conn, CONN_END_NOMEM);
        return false;
    }
    slice_copy(to, bytes);
    return true;
}

/* ---- the head ---- */

static const char *status_text(uint16_t status)
{
    static const struct {
        uint16_t status;
        const char *text;
    } rows[] = {
        { 200, "OK" },
        { 307, "Temporary Redirect" },
        { 400, "Bad Request" },
        { 401, "Unauthorized" },
        { 403, "Forbidden" },
        { 404, "Not Found" },
        { 405, "Method Not Allowed" },
        { 409, "Conflict" },
        { 421, "Misdirected Request" },
        { 429, "Too Many Requests" },
        { 431, "Request Header Fields Too Large" },
        { 499, "status code 499" },
        { 500, "Internal Server Error" },
        { 501, "Not Implemented" },
        { 503, "Service Unavailable" },
        { 504, "Gateway Timeout" },
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        if (rows[i].status == status)
            return rows[i].text;
    }
    return ""; /* the reason phrase is optional (RFC 9112 §4) */
}

/* RFC 9110 §5.6.7. */
static void date_text(const struct http1 *h, char text[64])
{
    struct io *io = h->conn->set->options.io;
    time_t now = (time_t)(io->ops->wall_ms(io) / 1000);
    struct tm utc;
    gmtime_r(&now, &utc);
    strftime(text, 64, "%a, %d %b %Y %H:%M:%S GMT", &utc);
}

/* body_bytes is -1 if the length is unknown. */
static bool head_put(struct http1 *h, int64_t body_bytes)
{
    char text[RESPONSE_HEAD_BYTES_MAX];
    char length[64] = "";
    char date[64];
    /* An HTTP/1.0 body of unknown length is terminated by closing the connection. */
    h->is_chunked = body_bytes < 0 && !h->is_http_1_0;
    /* Do not wait for the rest of a request whose response is complete. While a response is still
     * streaming, the request may continue too. */
    h->is_last |= (!h->request_ended && body_bytes >= 0) || (body_bytes < 0 && h->is_http_1_0);
    if (body_bytes >= 0)
        snprintf(length, sizeof length, "Content-Length: %lld\r\n", (long long)body_bytes);
    else if (h->is_chunked)
        snprintf(length, sizeof length, "Transfer-Encoding: chunked\r\n");
    date_text(h, date);
    int size = snprintf(text, sizeof text, "HTTP/1.1 %u %s\r\nDate: %s\r\n%s%s%s%s%s%s%s\r\n",
                        h->status, status_text(h->status), date,
                        h->env->headers && !h->omits_env_headers ? h->env->headers : "",
                        h->headers ? h->headers : "", h->type ? "Content-Type: " : "",
                        h->type ? h->type : "", h->type ? "\r\n" : "", length,
                        h->is_last ? "Connection: close\r\n" : "");
    ASSERT(size > 0 && size < RESPONSE_HEAD_BYTES_MAX);
    h->head_sent = true;
    return http1_put(h, slice_of(text, (size_t)size));
}

/* ---- the body ---- */

static bool has_body(const struct http1 *h)
{
    return http1_method(h) != HTTP1_HEAD;
}

static bool chunk_put(struct http1 *h, struct slice bytes)
{
    char head[CHUNK_HEAD_BYTES + 1];
    if (h->websocket)
        return websocket_put_body(h->websocket, bytes, h->finished);
    if (!h->is_chunked)
        return http1_put(h, bytes);
    snprintf(head, sizeof head, "%04x\r\n", (unsigned)bytes.size & 0xffff);
    return http1_put(h, slice_of(head, CHUNK_HEAD_BYTES)) && http1_put(h, bytes) &&
           http1_put(h, slice_of("\r\n", CHUNK_TAIL_BYTES));
}

static bool block_put(struct http1 *h)
{
    size_t left = h->block_bytes - h->block_sent;
    size_t size = left < BLOCK_CHUNK_BYTES ? left : BLOCK_CHUNK_BYTES;
    /* An empty body has no block. */
    struct slice chunk = slice_of(size > 0 ? h->block + h->block_sent : NULL, size);
    h->block_sent += size;
    h->finished = h->block_sent == h->block_bytes;
    return chunk_put(h, chunk);
}

/* Writes a chunk of a streamed body. Returns false if there is no more for now. */
static bool streamed_put(struct http1 *h)
{
    uint8_t storage[HTTP1_FILL_BYTES];
    struct buffer chunk = buffer_fixed(storage, sizeof storage);
    h->handler->fill(h, &chunk);
    ASSERT(!chunk.has_overflowed);
    size_t size = chunk.size;
    if (size == 0 && !h->finished)
        return false;
    bool is_small = h->finished && size <= SMALL_BYTES;
    if (!h->head_sent && !head_put(h, is_small ? (int64_t)size : -1))
        return false;
    if (!has_body(h))
        return true;
    if ((size > 0 || h->websocket) && !chunk_put(h, buffer_slice(&chunk)))
        return false;
    return !h->finished || !h->is_chunked || http1_put(h, slice_of_text("0\r\n\r\n"));
}

/* ---- output ---- */

static bool continue_put(struct http1 *h)
{
    h->expects_continue = false;
    return http1_put(h, slice_of_text("HTTP/1.1 100 Continue\r\n\r\n"));
}

/* Writes part of the response. Returns false if there is no more for now. */
static bool response_put(struct http1 *h)
{
    if (h->websocket && websocket_put(h->websocket))
        return true;
    if (h->websocket && websocket_has_ended(h->websocket)) {
        h->finished = true;
        return true;
    }
    if (h->status == 0 && h->handler && h->handler->poll)
        h->handler->poll(h);
    if (h->status == 0)
        return h->expects_continue && continue_put(h);
    if (h->is_streamed)
        return streamed_put(h);
    if (!h->head_sent) {
        if (!head_put(h, (int64_t)h->block_bytes))
            return false;
        h->finished = !has_body(h) || h->block_bytes == 0;
        return true;
    }
    return block_put(h);
}

bool http1_pump(struct http1 *h)
{
    while (!h->conn->ending && !h->conn->close_when_sent && !conn_out_is_full(h->conn)) {
        if (!response_put(h))
            break;
        if (!h->finished)
            continue;
        h->closing = h->is_last || !h->request_ended;
        http1_request_close(h);
        if (h->closing)
            conn_close_when_sent(h->conn);
        else
            conn_resume_input(h->conn);
    }
    return !h->conn->ending;
}

/* ---- responses ---- */

static void response_begin(struct http1 *h, uint16_t status, const char *type, const char *headers)
{
    ASSERT(h->status == 0);
    h->status = status;
    h->type = type;
    h->headers = headers;
    conn_mark_dirty(h->conn);
}

void http1_respond(struct http1 *h, uint16_t status, const char *type, const char *headers,
                   uint8_t *block, size_t size)
{
    uint64_t charge = size > SMALL_BYTES ? size : 0;
    if (!budget_take(conn_account(h->conn), BUDGET_RESPONSE_BYTES, charge)) {
        free(block);
        conn_fail(h->conn, CONN_END_EVICTED);
        return;
    }
    response_begin(h, status, type, headers);
    h->block_charged_bytes = charge;
    h->block = block;
    h->block_bytes = size;
    h->block_sent = 0;
}

void http1_respond_text(struct http1 *h, uint16_t status, const char *type, const char *headers,
                        struct slice body)
{
    struct buffer copy = buffer_growable(body.size);
    if (buffer_add(&copy, body))
        http1_respond(h, status, type, headers, copy.data, copy.size);
    else
        conn_fail(h->conn, CONN_END_NOMEM);
}

void http1_respond_streamed(struct http1 *h, uint16_t status, const char *type, const char *headers)
{
    response_begin(h, status, type, headers);
    h->is_streamed = true;
}

void http1_wake(struct http1 *h)
{
    conn_mark_dirty(h->conn);
}

void http1_finish(struct http1 *h)
{
    h->finished = true;
}

/* HTTP/1.1 responses: a head, followed by a block or by a body that the owner streams. */
#include <stdio.h>

#include "base/assert.h"
#include "base/buffer.h"
#include "rpc/http/http1_internal.h"
#include "rpc/http/websocket.h"

enum {
    CHUNK_HEAD_BYTES = 6, /* four digits, \r\n */
    CHUNK_TAIL_BYTES = 2,
};

_Static_assert(HTTP_FILL_BYTES <= 0xffff, "a chunk size must fit in four hex digits");

bool http1_put(struct http1 *h, struct slice bytes)
{
    uint8_t *to = conn_out_reserve(h->conn, bytes.size, 0);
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

static bool head_put(struct http1 *h, size_t first_bytes)
{
    char storage[HTTP_RESPONSE_HEAD_BYTES_MAX];
    struct buffer text = buffer_text(storage, sizeof storage);
    buffer_add_format(&text, "HTTP/1.1 %u %s\r\n", h->http.status, status_text(h->http.status));
    bool has_length = http_response_headers(&h->http, first_bytes, &text);
    /* An HTTP/1.0 body of unknown length is terminated by closing the connection. */
    h->is_chunked = !has_length && !h->is_http_1_0;
    /* Do not wait for the rest of a request whose response is complete. While a response is still
     * streaming, the request may continue too. */
    h->is_last |= has_length ? !h->http.request_ended : h->is_http_1_0;
    buffer_add_text(&text, h->is_chunked ? "Transfer-Encoding: chunked\r\n" : "");
    buffer_add_text(&text, h->is_last ? "Connection: close\r\n\r\n" : "\r\n");
    ASSERT(!text.has_overflowed);
    h->head_sent = true;
    return http1_put(h, buffer_slice(&text));
}

/* ---- the body ---- */

static bool chunk_put(struct http1 *h, struct slice bytes)
{
    char head[CHUNK_HEAD_BYTES + 1];
    if (h->websocket)
        return websocket_put_body(h->websocket, bytes, h->http.finished);
    if (!h->is_chunked)
        return http1_put(h, bytes);
    snprintf(head, sizeof head, "%04x\r\n", (unsigned)bytes.size & 0xffff);
    return http1_put(h, slice_of(head, CHUNK_HEAD_BYTES)) && http1_put(h, bytes) &&
           http1_put(h, slice_of("\r\n", CHUNK_TAIL_BYTES));
}

/* Writes a chunk of the body, preceded by the head if it is the first. Returns false if there is no
 * more for now. */
static bool body_put(struct http1 *h)
{
    uint8_t storage[HTTP_FILL_BYTES];
    struct slice chunk;
    if (!http_response_next(&h->http, storage, &chunk) ||
        (!h->head_sent && !head_put(h, chunk.size)))
        return false;
    if (h->http.method == METHOD_HEAD) {
        h->http.finished = true;
        return true;
    }
    if ((chunk.size > 0 || h->websocket) && !chunk_put(h, chunk))
        return false;
    return !h->http.finished || !h->is_chunked || http1_put(h, slice_of_text("0\r\n\r\n"));
}

/* ---- output ---- */

static bool continue_put(struct http1 *h)
{
    h->http.expects_continue = false;
    return http1_put(h, slice_of_text("HTTP/1.1 100 Continue\r\n\r\n"));
}

/* Writes part of the response. Returns false if there is no more for now. */
static bool response_put(struct http1 *h)
{
    if (h->websocket && websocket_put(h->websocket))
        return true;
    if (h->websocket && websocket_has_ended(h->websocket)) {
        h->http.finished = true;
        return true;
    }
    if (!http_poll(&h->http))
        return h->http.expects_continue && continue_put(h);
    return body_put(h);
}

bool http1_pump(struct http1 *h)
{
    while (h->conn->state == CONN_OPEN && !h->conn->close_when_sent && !conn_out_is_full(h->conn)) {
        if (!response_put(h))
            break;
        if (!h->http.finished)
            continue;
        h->closing = h->is_last || !h->http.request_ended;
        http1_request_close(h);
        if (h->closing)
            conn_close_when_sent(h->conn);
        else
            conn_resume_input(h->conn);
    }
    return h->conn->state == CONN_OPEN;
}

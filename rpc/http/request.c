#include "rpc/http/request.h"

#include <stdlib.h>
#include <strings.h>
#include <time.h>

#include "rpc/http/path.h"
#include "rpc/http/request_internal.h"

enum { SMALL_BYTES = 2048 }; /* not charged, and has a Content-Length even if streamed, as in Go */

/* ---- requests ---- */

/* Truncates *text at the first `byte`, and returns what followed it. */
static struct slice split_off(struct slice *text, uint8_t byte)
{
    uint8_t *at = text->size > 0 ? memchr(text->data, byte, text->size) : NULL;
    if (!at)
        return slice_of("", 0);
    struct slice rest = slice_of(at + 1, text->size - (size_t)(at + 1 - text->data));
    text->size = (size_t)(at - text->data);
    return rest;
}

static void target_split(struct http_request *h)
{
    struct slice path = http_header(h, ":path");
    split_off(&path, '#');
    h->query = split_off(&path, '?');
    if (path.size > 0 && path.data[0] != '/') {
        /* The absolute form, http://host/path, as sent to a proxy. */
        const uint8_t *host = memmem(path.data, path.size, "://", 3);
        const uint8_t *end = path.data + path.size;
        const uint8_t *slash = host ? memchr(host + 3, '/', (size_t)(end - host) - 3) : NULL;
        path = slash ? slice_of(slash, (size_t)(end - slash)) : slice_of("/", 1);
    }
    h->path = path;
    if (path.size > 0 && memchr(path.data, '%', path.size))
        h->path.size = path_decode(h->head.data + (path.data - h->head.data), path.size);
}

struct slice http_header_next(const struct http_request *h, const char *name, size_t *offset)
{
    const char *head = (const char *)h->head.data;
    while (*offset < h->head.size) {
        const char *at = head + *offset;
        const char *value = at + strlen(at) + 1;
        if (value >= head + h->head.size)
            break;
        size_t size = strlen(value);
        *offset = (size_t)(value - head) + size + 1;
        if (strcmp(at, name) == 0) {
            while (size > 0 && (value[size - 1] == ' ' || value[size - 1] == '\t'))
                size--;
            return slice_of(value, size);
        }
    }
    return slice_of(NULL, 0);
}

bool http_parameter(struct slice *query, struct slice *ret_name, struct slice *ret_value)
{
    if (query->size == 0)
        return false;
    const uint8_t *end = memchr(query->data, '&', query->size);
    struct slice pair = slice_of(query->data, end ? (size_t)(end - query->data) : query->size);
    size_t taken = pair.size + (end != NULL);
    *query = slice_of(query->data + taken, query->size - taken);
    const uint8_t *equals = memchr(pair.data, '=', pair.size);
    size_t name_size = equals ? (size_t)(equals - pair.data) : pair.size;
    *ret_name = slice_of(pair.data, name_size);
    *ret_value = equals ? slice_of(equals + 1, pair.size - name_size - 1) : slice_of("", 0);
    return true;
}

struct slice http_header(const struct http_request *h, const char *name)
{
    size_t offset = 0;
    return http_header_next(h, name, &offset);
}

void http_handle(struct http_request *h, const struct http_handler *handler, void *data)
{
    h->handler = handler;
    h->data = data;
}

void http_set_paused(struct http_request *h, bool is_paused)
{
    h->transport->set_paused(h, is_paused);
}

/* Searches a header's token list, case-insensitively. */
static bool header_has(const struct http_request *h, const char *name, const char *token)
{
    struct slice value = http_header(h, name);
    size_t size = strlen(token);
    for (size_t i = 0; i + size <= value.size; i++) {
        if (strncasecmp((const char *)value.data + i, token, size) == 0)
            return true;
    }
    return false;
}

bool http_wants_websocket(const struct http_request *h)
{
    return h->transport->to_websocket && header_has(h, "connection", "upgrade") &&
           header_has(h, "upgrade", "websocket");
}

bool http_to_websocket(struct http_request *h)
{
    h->is_websocket = h->transport->to_websocket(h);
    return h->is_websocket;
}

void http_on_head(struct http_request *h)
{
    target_split(h);
    h->expects_continue = http_header(h, "expect").data != NULL;
    h->env->on_request(h);
}

void http_on_body(struct http_request *h, struct slice bytes)
{
    if (bytes.size == 0)
        return;
    h->expects_continue = false;
    if (h->handler && h->handler->body)
        h->handler->body(h, bytes);
}

void http_on_request_end(struct http_request *h)
{
    h->request_ended = true;
    h->expects_continue = false;
    if (h->handler && h->handler->request_end)
        h->handler->request_end(h);
}

size_t http_body_step(const struct http_request *h)
{
    return h->handler && h->handler->message_bytes_min > 0 ? h->handler->message_bytes_min
                                                           : SIZE_MAX;
}

void http_request_done(struct http_request *h)
{
    free(h->block);
    budget_adjust(conn_account(h->conn), BUDGET_RESPONSE_BYTES, &h->block_charged_bytes, 0);
    if (h->handler && h->handler->closed)
        h->handler->closed(h);
    buffer_done(&h->head);
}

/* ---- responses ---- */

static void response_begin(struct http_request *h, uint16_t status, const char *type,
                           const char *headers)
{
    ASSERT(h->status == 0);
    h->status = status;
    h->type = type;
    h->headers = headers;
    h->transport->wake(h);
}

void http_respond(struct http_request *h, uint16_t status, const char *type, const char *headers,
                  uint8_t *block, size_t size)
{
    uint64_t charge = size > SMALL_BYTES ? size : 0;
    if (!budget_take(conn_account(h->conn), BUDGET_RESPONSE_BYTES, charge)) {
        free(block);
        h->transport->abort(h, CONN_END_EVICTED);
        return;
    }
    response_begin(h, status, type, headers);
    h->block_charged_bytes = charge;
    h->block = block;
    h->block_bytes = size;
}

void http_respond_text(struct http_request *h, uint16_t status, const char *type,
                       const char *headers, struct slice body)
{
    struct buffer copy = buffer_growable(body.size);
    if (buffer_add(&copy, body))
        http_respond(h, status, type, headers, copy.data, copy.size);
    else
        h->transport->abort(h, CONN_END_NOMEM);
}

void http_respond_streamed(struct http_request *h, uint16_t status, const char *type,
                           const char *headers)
{
    response_begin(h, status, type, headers);
    h->is_streamed = true;
}

void http_wake(struct http_request *h)
{
    h->transport->wake(h);
}

void http_finish(struct http_request *h)
{
    h->finished = true;
}

bool http_poll(struct http_request *h)
{
    if (h->status == 0 && h->handler && h->handler->poll)
        h->handler->poll(h);
    return h->status != 0;
}

bool http_response_next(struct http_request *h, uint8_t storage[HTTP_FILL_BYTES],
                        struct slice *ret_chunk)
{
    if (h->is_streamed) {
        struct buffer chunk = buffer_fixed(storage, HTTP_FILL_BYTES);
        h->handler->fill(h, &chunk);
        ASSERT(!chunk.has_overflowed);
        *ret_chunk = buffer_slice(&chunk);
        return chunk.size > 0 || h->finished;
    }
    size_t left = h->block_bytes - h->block_sent;
    size_t size = left < HTTP_FILL_BYTES ? left : HTTP_FILL_BYTES;
    /* An empty body has no block. */
    *ret_chunk = slice_of(size > 0 ? h->block + h->block_sent : NULL, size);
    h->block_sent += size;
    h->finished = size == left;
    return true;
}

/* RFC 9110 §5.6.7. */
static void date_text(const struct http_request *h, char text[64])
{
    struct io *io = h->conn->set->options.io;
    time_t now = (time_t)(io->ops->wall_ms(io) / 1000);
    struct tm utc;
    gmtime_r(&now, &utc);
    strftime(text, 64, "%a, %d %b %Y %H:%M:%S GMT", &utc);
}

bool http_response_headers(const struct http_request *h, size_t first_bytes, struct buffer *out)
{
    char date[64];
    bool has_length = !h->is_streamed || (h->finished && first_bytes <= SMALL_BYTES);
    date_text(h, date);
    buffer_add_format(out, "Date: %s\r\n", date);
    if (h->env->headers && !h->omits_env_headers)
        buffer_add_text(out, h->env->headers);
    if (h->headers)
        buffer_add_text(out, h->headers);
    if (h->type)
        buffer_add_format(out, "Content-Type: %s\r\n", h->type);
    if (has_length)
        buffer_add_format(out, "Content-Length: %zu\r\n",
                          h->is_streamed ? first_bytes : h->block_bytes);
    return has_length;
}

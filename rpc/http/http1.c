#include "rpc/http/http1.h"

#include <stdlib.h>
#include <strings.h>

#include "base/assert.h"
#include "rpc/http/http1_internal.h"
#include "rpc/http/path.h"
#include "rpc/http/websocket.h"

static const char text_type[] = "text/plain; charset=utf-8";

/* ---- the parser's events ---- */

static struct http1 *session_of(http_parser *parser)
{
    return parser->data;
}

/* Returns 0, or -1 to stop the parser; refuse_bytes then finds the reason. */
static int head_add(struct http1 *h, struct slice bytes)
{
    return buffer_add(&h->head, bytes) ? 0 : -1;
}

static int head_end_part(struct http1 *h)
{
    return head_add(h, slice_of("", 1));
}

static int on_begin(http_parser *parser)
{
    struct http1 *h = session_of(parser);
    h->since_ms = conn_now_ms(h->conn);
    conn_wake_by(h->conn, h->since_ms + HTTP1_SILENCE_MS);
    return 0;
}

static int on_url(http_parser *parser, const char *at, size_t size)
{
    return head_add(session_of(parser), slice_of(at, size));
}

static int on_name(http_parser *parser, const char *at, size_t size)
{
    struct http1 *h = session_of(parser);
    if (h->is_open) /* behind a chunked body: the head stays as it is */
        return 0;
    bool begins = h->in_value || !memchr(h->head.data, '\0', h->head.size);
    h->in_value = false;
    if (begins && head_end_part(h) != 0)
        return -1;
    size_t from = h->head.size;
    if (head_add(h, slice_of(at, size)) != 0)
        return -1;
    for (size_t i = from; i < h->head.size; i++) {
        uint8_t byte = h->head.data[i];
        h->head.data[i] = byte >= 'A' && byte <= 'Z' ? (uint8_t)(byte | 0x20) : byte;
    }
    return 0;
}

static int on_value(http_parser *parser, const char *at, size_t size)
{
    struct http1 *h = session_of(parser);
    if (h->is_open)
        return 0;
    if (!h->in_value && head_end_part(h) != 0)
        return -1;
    h->in_value = true;
    return head_add(h, slice_of(at, size));
}

/* The part before "#", and what follows the first of these bytes in it. */
static struct slice split_off(struct slice *text, uint8_t byte)
{
    uint8_t *at = text->size > 0 ? memchr(text->data, byte, text->size) : NULL;
    if (!at)
        return slice_of("", 0);
    struct slice rest = slice_of(at + 1, text->size - (size_t)(at + 1 - text->data));
    text->size = (size_t)(at - text->data);
    return rest;
}

static void target_split(struct http1 *h)
{
    struct slice path = slice_of_text((const char *)h->head.data);
    split_off(&path, '#');
    h->query = split_off(&path, '?');
    if (path.size > 0 && path.data[0] != '/') {
        /* The form http://host/path, as sent to a proxy. */
        const uint8_t *host = memmem(path.data, path.size, "://", 3);
        const uint8_t *end = path.data + path.size;
        const uint8_t *slash = host ? memchr(host + 3, '/', (size_t)(end - host) - 3) : NULL;
        path = slash ? slice_of(slash, (size_t)(end - slash)) : slice_of("/", 1);
    }
    h->path = path;
    if (path.size > 0 && memchr(path.data, '%', path.size))
        h->path.size = path_decode(h->head.data + (path.data - h->head.data), path.size);
}

static int on_head_end(http_parser *parser)
{
    enum { NO_BODY_BUT_ANOTHER_PROTOCOL = 2 };
    struct http1 *h = session_of(parser);
    if (head_end_part(h) != 0)
        return -1;
    parser->upgrade = 0; /* unless on_request agrees, the request is answered as it is */
    target_split(h);
    h->is_last = !http_should_keep_alive(parser);
    struct slice expect = http1_header(h, "expect");
    h->awaits_go = expect.data != NULL;
    h->is_open = true;
    conn_settle(h->conn);
    h->env->on_request(h);
    return h->websocket ? NO_BODY_BUT_ANOTHER_PROTOCOL : 0;
}

static int on_body(http_parser *parser, const char *at, size_t size)
{
    struct http1 *h = session_of(parser);
    h->awaits_go = false;
    if (h->handler && h->handler->body)
        h->handler->body(h, slice_of(at, size));
    return 0;
}

static int on_end(http_parser *parser)
{
    struct http1 *h = session_of(parser);
    if (h->websocket)
        return 0;
    h->request_ended = true;
    h->awaits_go = false;
    if (h->handler && h->handler->request_end)
        h->handler->request_end(h);
    http_parser_pause(parser, 1);
    return 0;
}

static const http_parser_settings parser_events = {
    .on_message_begin = on_begin,
    .on_url = on_url,
    .on_header_field = on_name,
    .on_header_value = on_value,
    .on_headers_complete = on_head_end,
    .on_body = on_body,
    .on_message_complete = on_end,
};

/* ---- a request ---- */

bool http1_parameter(struct slice *query, struct slice *ret_name, struct slice *ret_value)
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

struct slice http1_header(const struct http1 *h, const char *name)
{
    const char *end = (const char *)h->head.data + h->head.size;
    const char *at = (const char *)h->head.data;
    at += strlen(at) + 1;
    while (at < end) {
        const char *value = at + strlen(at) + 1;
        if (value >= end)
            break;
        size_t size = strlen(value);
        const char *behind = value + size + 1;
        if (strcmp(at, name) == 0) {
            while (size > 0 && (value[size - 1] == ' ' || value[size - 1] == '\t'))
                size--;
            return slice_of(value, size);
        }
        at = behind;
    }
    return slice_of(NULL, 0);
}

void http1_handle(struct http1 *h, const struct http1_handler *handler, void *request)
{
    h->handler = handler;
    h->request = request;
}

/* In a list of tokens, whose upper and lower case are the same. */
static bool header_has(const struct http1 *h, const char *name, const char *token)
{
    struct slice value = http1_header(h, name);
    size_t size = strlen(token);
    for (size_t i = 0; i + size <= value.size; i++) {
        if (strncasecmp((const char *)value.data + i, token, size) == 0)
            return true;
    }
    return false;
}

bool http1_asks_for_websocket(const struct http1 *h)
{
    return header_has(h, "connection", "upgrade") && header_has(h, "upgrade", "websocket");
}

bool http1_to_websocket(struct http1 *h)
{
    h->websocket = websocket_open(h);
    h->head_sent = h->websocket != NULL; /* what an answer has for one is not needed */
    return h->websocket != NULL;
}

/* ---- receiving ---- */

/* Go's server, and so etcd's, sends the status as the body. */
static void refuse_bytes(struct http1 *h, enum http_errno error)
{
    bool too_long =
        error == HPE_HEADER_OVERFLOW || (error >= HPE_CB_url && error <= HPE_CB_headers_complete);
    const char *text = too_long ? "431 Request Header Fields Too Large" : "400 Bad Request";
    if (h->is_open) {
        conn_fail(h->conn, CONN_END_BROKEN); /* the request's owner may be about to answer */
        return;
    }
    h->conn->set->options.counters->broken++;
    h->is_last = true;
    h->request_ended = true;
    http1_answer_text(h, too_long ? 431 : 400, text_type, NULL, slice_of_text(text));
}

/* Parses up to the end of a request; the rest waits for its turn. */
static void parse(struct http1 *h, struct slice *bytes)
{
    if (h->websocket) {
        websocket_recv(h->websocket, *bytes);
        bytes->size = 0;
        return;
    }
    size_t taken =
        http_parser_execute(&h->parser, &parser_events, (const char *)bytes->data, bytes->size);
    enum http_errno error = HTTP_PARSER_ERRNO(&h->parser);
    *bytes = slice_of(bytes->data + taken, bytes->size - taken);
    if (error == HPE_PAUSED)
        http_parser_pause(&h->parser, 0);
    else if (error != HPE_OK && !h->conn->ending)
        refuse_bytes(h, error);
}

static void ahead_keep(struct http1 *h, struct slice bytes)
{
    if (h->ends || h->is_last || bytes.size == 0)
        return;
    if (!buffer_add(&h->ahead, bytes))
        conn_fail(h->conn, CONN_END_NOMEM);
    else if (h->ahead.size >= HTTP1_AHEAD_BYTES_MAX)
        conn_fill(h->conn);
}

bool http1_recv(struct http1 *h, struct slice bytes)
{
    h->step_bytes = h->is_open ? h->step_bytes + bytes.size : 0;
    if (h->step_bytes >= HTTP1_STEP_BYTES) {
        h->step_bytes = 0;
        h->since_ms = conn_now_ms(h->conn);
    }
    while (bytes.size > 0 && !h->request_ended && !h->ends && !h->conn->ending)
        parse(h, &bytes);
    ahead_keep(h, bytes);
    return !h->conn->ending;
}

/* Handles the bytes that came before their turn. */
void http1_go_on(struct http1 *h)
{
    struct buffer ahead = h->ahead;
    h->ahead = buffer_growable(ahead.size_max);
    conn_drain(h->conn);
    if (ahead.size > 0)
        IGNORE(http1_recv(h, buffer_slice(&ahead)), "the connection knows");
    buffer_done(&ahead);
}

/* ---- a session ---- */

static void request_init(struct http1 *h)
{
    h->handler = NULL;
    h->request = NULL;
    h->websocket = NULL;
    h->is_open = false;
    h->in_value = false;
    h->request_ended = false;
    h->status = 0;
    h->is_bare = false;
    h->is_filled = false;
    h->head_sent = false;
    h->finished = false;
    h->since_ms = conn_now_ms(h->conn);
}

bool http1_open(const struct http1_env *env, struct conn *c)
{
    struct http1 *h = calloc(1, sizeof *h);
    if (!h)
        return false;
    h->conn = c;
    h->env = env;
    h->head = buffer_growable(HTTP1_HEAD_BYTES_MAX);
    h->ahead = buffer_growable(BUFFER_UNCAPPED); /* reading pauses at HTTP1_AHEAD_BYTES_MAX */
    http_parser_init(&h->parser, HTTP_REQUEST);
    h->parser.data = h;
    request_init(h);
    c->session = h;
    return true;
}

void http1_request_close(struct http1 *h)
{
    free(h->block);
    h->block = NULL;
    h->block_bytes = 0;
    if (h->handler && h->handler->closed)
        h->handler->closed(h);
    buffer_done(&h->head);
    websocket_close(h->websocket);
    request_init(h);
    conn_wake_by(h->conn, h->since_ms + HTTP1_IDLE_MS);
}

void http1_close(struct http1 *h)
{
    http1_request_close(h);
    buffer_done(&h->ahead);
    free(h);
}

void http1_shutdown(struct http1 *h)
{
    h->is_last = true;
    if (h->is_open || h->status != 0)
        return;
    h->ends = true;
    conn_close_flushed(h->conn);
}

/* Ends a request that makes no progress. A client whose request is already being answered may be
 * silent, as with a watch, and so may a WebSocket. */
uint64_t http1_time(struct http1 *h, uint64_t now_ms)
{
    bool receives = h->head.size > 0 && !h->request_ended;
    if (h->status != 0 || h->request_ended || h->websocket)
        return UINT64_MAX;
    uint64_t end_ms = h->since_ms + (receives ? HTTP1_SILENCE_MS : HTTP1_IDLE_MS);
    if (now_ms < end_ms)
        return end_ms;
    conn_fail(h->conn, receives ? CONN_END_SILENT : CONN_END_CLOSED);
    return UINT64_MAX;
}

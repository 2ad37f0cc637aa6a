#include "rpc/http/http1.h"

#include <llhttp.h>
#include <stdlib.h>
#include <strings.h>

#include "rpc/http/http1_internal.h"
#include "rpc/http/websocket.h"

#define DOTTED(major, minor, patch)       #major "." #minor "." #patch
#define VERSION_TEXT(major, minor, patch) DOTTED(major, minor, patch)

const char http1_llhttp_version[] =
    VERSION_TEXT(LLHTTP_VERSION_MAJOR, LLHTTP_VERSION_MINOR, LLHTTP_VERSION_PATCH);

static const char text_type[] = "text/plain; charset=utf-8";

/* The session and its parser, kept private so that only this file needs llhttp.h. */
struct session {
    struct http1 http1;
    llhttp_t parser;
    uint64_t body_bytes_left; /* in the body or current chunk; 0: a line comes next */
    size_t line_bytes;        /* in the head, or since the head or the last body data */
    uint8_t last_byte;        /* the last byte of line data seen */
};

static struct session *session_of(struct http1 *h)
{
    return LIST_ENTRY(h, struct session, http1);
}

/* ---- parser callbacks ---- */

static struct http1 *http1_of(llhttp_t *parser)
{
    return parser->data;
}

/* Returns 0, or -1 to stop the parser. Ignores trailers, because the head is in use by then. */
static int head_add(struct http1 *h, struct slice bytes)
{
    if (h->is_open || buffer_add(&h->http.head, bytes))
        return 0;
    /* not the size limit: the longer raw lines were within it */
    conn_fail(h->conn, CONN_END_NOMEM);
    return -1;
}

static int on_begin(llhttp_t *parser)
{
    struct http1 *h = http1_of(parser);
    h->since_ms = conn_now_ms(h->conn);
    conn_wake_by(h->conn, h->since_ms + HTTP_STALL_MS);
    return 0;
}

/* Handles a fragment of the target. */
static int on_target(llhttp_t *parser, const char *at, size_t size)
{
    static const char name[] = ":path";
    struct http1 *h = http1_of(parser);
    if (h->http.head.size == 0 && head_add(h, slice_of(name, sizeof name)) != 0)
        return -1;
    return head_add(h, slice_of(at, size));
}

static int on_value(llhttp_t *parser, const char *at, size_t size)
{
    return head_add(http1_of(parser), slice_of(at, size));
}

static int on_name(llhttp_t *parser, const char *at, size_t size)
{
    struct http1 *h = http1_of(parser);
    size_t from = h->http.head.size;
    if (head_add(h, slice_of(at, size)) != 0)
        return -1;
    for (size_t i = from; i < h->http.head.size; i++) {
        uint8_t byte = h->http.head.data[i];
        h->http.head.data[i] = byte >= 'A' && byte <= 'Z' ? (uint8_t)(byte | 0x20) : byte;
    }
    return 0;
}

static int on_part_end(llhttp_t *parser)
{
    return head_add(http1_of(parser), slice_of("", 1));
}

static size_t header_count(const struct http1 *h, const char *name)
{
    size_t count = 0;
    for (size_t offset = 0; http_header_next(&h->http, name, &offset).data;)
        count++;
    return count;
}

/* Returns whether any proxy would agree with us on the host and on where the body ends (RFC 9112
 * §3.2, §6.1). llhttp has already rejected repeated lengths, and a length on a chunked body. */
static bool head_is_unambiguous(const struct http1 *h, const llhttp_t *parser)
{
    static const char chunked[] = "chunked";
    if (parser->http_major != 1 || header_count(h, "host") > 1)
        return false;
    struct slice coding = http_header(&h->http, "transfer-encoding");
    return !coding.data ||
           (!h->is_http_1_0 && (parser->flags & F_CHUNKED) &&
            header_count(h, "transfer-encoding") == 1 && coding.size == sizeof chunked - 1 &&
            strncasecmp((const char *)coding.data, chunked, coding.size) == 0);
}

static enum http_method method_of(const llhttp_t *parser)
{
    switch (parser->method) {
    case HTTP_GET:
        return METHOD_GET;
    case HTTP_HEAD:
        return METHOD_HEAD;
    case HTTP_POST:
        return METHOD_POST;
    case HTTP_OPTIONS:
        return METHOD_OPTIONS;
    case HTTP_CONNECT:
        return METHOD_CONNECT;
    default:
        return METHOD_OTHER;
    }
}

/* Called at the end of the head or of a chunk header. */
static int on_length(llhttp_t *parser)
{
    session_of(http1_of(parser))->body_bytes_left = parser->content_length;
    return 0;
}

static int on_head_end(llhttp_t *parser)
{
    enum { SKIP_BODY = 1 };
    struct http1 *h = http1_of(parser);
    h->http.method = method_of(parser);
    h->is_http_1_0 = parser->http_minor == 0;
    if (!head_is_unambiguous(h, parser))
        return -1;
    parser->upgrade = 0; /* ignore the upgrade unless on_request accepts it */
    session_of(h)->line_bytes = 0;
    h->is_last = !llhttp_should_keep_alive(parser);
    h->is_open = true;
    conn_establish(h->conn);
    http_on_head(&h->http);
    return h->websocket ? SKIP_BODY : on_length(parser);
}

static int on_body(llhttp_t *parser, const char *at, size_t size)
{
    http_on_body(&http1_of(parser)->http, slice_of(at, size));
    return 0;
}

static int on_end(llhttp_t *parser)
{
    struct http1 *h = http1_of(parser);
    session_of(h)->line_bytes = 0;
    if (!h->websocket)
        http_on_request_end(&h->http);
    return 0;
}

static const llhttp_settings_t parser_events = {
    .on_message_begin = on_begin,
    .on_url = on_target,
    .on_url_complete = on_part_end,
    .on_header_field = on_name,
    .on_header_field_complete = on_part_end,
    .on_header_value = on_value,
    .on_header_value_complete = on_part_end,
    .on_headers_complete = on_head_end,
    .on_chunk_header = on_length,
    .on_body = on_body,
    .on_message_complete = on_end,
};

/* ---- requests ---- */

static struct http1 *http1_of_request(struct http_request *request)
{
    return LIST_ENTRY(request, struct http1, http);
}

static void wake(struct http_request *request)
{
    conn_mark_dirty(request->conn);
}

static void abort_request(struct http_request *request, enum conn_end why)
{
    conn_fail(request->conn, why);
}

/* The body waits in the connection's backlog, and then in the kernel. The pause does not count as a
 * stall. */
static void set_paused(struct http_request *request, bool is_paused)
{
    struct http1 *h = http1_of_request(request);
    h->since_ms = conn_now_ms(h->conn);
    conn_wake_by(h->conn, h->since_ms + HTTP_STALL_MS);
    if (is_paused)
        conn_suspend_input(request->conn);
    else
        conn_resume_input(request->conn);
}

static bool to_websocket(struct http_request *request)
{
    struct http1 *h = http1_of_request(request);
    h->websocket = websocket_open(h);
    h->head_sent = h->websocket != NULL; /* suppress the normal response head */
    return h->websocket != NULL;
}

static const struct http_transport transport = { wake, abort_request, set_paused, to_websocket };

/* ---- receiving ---- */

/* Go's server, and so etcd's, sends the status as the body. */
static void refuse_bytes(struct http1 *h, bool too_long)
{
    const char *text = too_long ? "431 Request Header Fields Too Large" : "400 Bad Request";
    if (h->is_open) {
        conn_fail(h->conn, CONN_END_BROKEN); /* the request's owner may be about to respond */
        return;
    }
    h->conn->set->options.counters->protocol_errors++;
    h->is_last = true;
    h->http.request_ended = true;
    http_respond_text(&h->http, too_long ? 431 : 400, text_type, NULL, slice_of_text(text));
}

/* Returns whether CR and LF occur only as CRLF, and no line is folded. llhttp 8.1.0, which Debian
 * 12 ships, tolerates some violations even in strict mode (CVE-2023-30589). */
static bool line_is_strict(struct session *s, struct slice line)
{
    for (size_t i = 0; i < line.size; i++) {
        uint8_t byte = line.data[i];
        if ((s->last_byte == '\r') != (byte == '\n') ||
            (s->last_byte == '\n' && (byte == ' ' || byte == '\t')))
            return false;
        s->last_byte = byte;
    }
    return true;
}

/* Consumes the next body chunk or line, or as much of it as has arrived. */
static struct slice chunk_take(const struct session *s, struct slice *bytes)
{
    const struct http1 *h = &s->http1;
    size_t step = http_body_step(&h->http);
    size_t size = step < bytes->size ? step : bytes->size;
    if (s->body_bytes_left > 0) {
        size = s->body_bytes_left < size ? (size_t)s->body_bytes_left : size;
    } else if (!h->websocket) {
        const uint8_t *end = memchr(bytes->data, '\n', size);
        size = end ? (size_t)(end - bytes->data) + 1 : size;
    }
    struct slice chunk = slice_of(bytes->data, size);
    *bytes = slice_of(bytes->data + size, bytes->size - size);
    return chunk;
}

/* Parses one line or body chunk. This lets us check and count lines before llhttp, which has no
 * limits of its own, acts on them, and keeps it from seeing the next request early. */
static void parse(struct http1 *h, struct slice *bytes)
{
    struct session *s = session_of(h);
    struct slice chunk = chunk_take(s, bytes);
    if (h->websocket) {
        websocket_recv(h->websocket, chunk);
        return;
    }
    bool is_body = s->body_bytes_left > 0;
    s->body_bytes_left -= is_body ? chunk.size : 0;
    s->line_bytes = is_body ? 0 : s->line_bytes + chunk.size;
    bool too_long = s->line_bytes > HTTP_HEAD_BYTES_MAX;
    bool is_valid = !too_long && (is_body || line_is_strict(s, chunk)) &&
                    llhttp_execute(&s->parser, (const char *)chunk.data, chunk.size) == HPE_OK;
    if (!is_valid && h->conn->state == CONN_OPEN)
        refuse_bytes(h, too_long);
}

static bool takes_bytes(const struct http1 *h)
{
    return !h->http.request_ended && !h->closing && h->conn->state == CONN_OPEN;
}

size_t http1_recv(struct http1 *h, struct slice bytes)
{
    size_t size = bytes.size;
    bool was_open = h->is_open;
    while (bytes.size > 0 && takes_bytes(h)) {
        parse(h, &bytes);
        if (bytes.size > 0 && h->is_open && (h->conn->suspended || conn_must_yield(h->conn)))
            break;
    }
    size_t taken = size - bytes.size;
    h->progress_bytes = was_open ? h->progress_bytes + taken : 0;
    if (h->progress_bytes >= HTTP_PROGRESS_BYTES) {
        h->progress_bytes = 0;
        h->since_ms = conn_now_ms(h->conn);
    }
    if (bytes.size == 0 || takes_bytes(h))
        return taken;
    /* The next request waits in the connection's backlog, unless the connection is closing. */
    if (h->closing || h->is_last)
        return size;
    conn_suspend_input(h->conn);
    h->since_ms = conn_now_ms(h->conn);
    conn_wake_by(h->conn, h->since_ms + HTTP_STALL_MS);
    return taken;
}

/* ---- sessions ---- */

static void request_init(struct http1 *h, const struct http_env *env)
{
    h->http = (struct http_request){ .conn = h->conn,
                                     .env = env,
                                     .transport = &transport,
                                     .head = buffer_growable(HTTP_HEAD_BYTES_MAX) };
    h->websocket = NULL;
    h->is_open = false;
    h->is_http_1_0 = false;
    h->head_sent = false;
    h->is_chunked = false;
    h->since_ms = conn_now_ms(h->conn);
}

bool http1_open(const struct http_env *env, struct conn *c)
{
    struct session *s = calloc(1, sizeof *s);
    if (!s)
        return false;
    struct http1 *h = &s->http1;
    h->conn = c;
    llhttp_init(&s->parser, HTTP_REQUEST, &parser_events);
    s->parser.data = h;
    request_init(h, env);
    c->session = h;
    return true;
}

void http1_request_close(struct http1 *h)
{
    http_request_done(&h->http);
    websocket_close(h->websocket);
    request_init(h, h->http.env);
    conn_wake_by(h->conn, h->since_ms + HTTP1_IDLE_MS);
}

void http1_close(struct http1 *h)
{
    http1_request_close(h);
    free(session_of(h));
}

void http1_shutdown(struct http1 *h)
{
    h->is_last = true;
    if (h->is_open || h->http.status != 0)
        return;
    h->closing = true;
    conn_close_when_sent(h->conn);
}

/* A full backlog stops reading, which hides a disconnect, and a watch's response never ends. So
 * pipelined requests are eventually discarded, for the client to retry (RFC 9112 §9.3.2). */
static uint64_t pipeline_time(struct http1 *h, uint64_t now_ms)
{
    if (now_ms < h->since_ms + HTTP_STALL_MS)
        return h->since_ms + HTTP_STALL_MS;
    h->is_last = true;
    conn_resume_input(h->conn);
    return UINT64_MAX;
}

/* Times out a request that makes no progress. A client may stay silent once its response has
 * started, as with a watch, or on a WebSocket. */
uint64_t http1_time(struct http1 *h, uint64_t now_ms)
{
    if (h->http.request_ended && h->conn->suspended)
        return pipeline_time(h, now_ms);
    bool receives = h->http.head.size > 0 && !h->http.request_ended;
    if (h->http.status != 0 || h->http.request_ended || h->websocket || h->conn->suspended)
        return UINT64_MAX;
    if (receives && conn_delays_input(h->conn))
        h->since_ms = now_ms;
    uint64_t end_ms = h->since_ms + (receives ? HTTP_STALL_MS : HTTP1_IDLE_MS);
    if (now_ms < end_ms)
        return end_ms;
    conn_fail(h->conn, receives ? CONN_END_TIMEOUT : CONN_END_CLOSED);
    return UINT64_MAX;
}

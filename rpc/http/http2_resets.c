#include "rpc/http/http2_resets.h"

#include <nghttp2/nghttp2.h>
#include <string.h>

#include "base/bytes.h"

enum { RESET_BYTES = 4, TYPE_AT = 3, STREAM_AT = 5 };

static uint32_t payload_size(const uint8_t *head)
{
    return get_be32(head) >> 8;
}

static int32_t id_at(const uint8_t *bytes)
{
    return (int32_t)(get_be32(bytes) & INT32_MAX);
}

static struct slice cut(struct slice *bytes, size_t size)
{
    struct slice first = slice_of(bytes->data, size);
    *bytes = slice_of(bytes->data + size, bytes->size - size);
    return first;
}

/* Returns the size up to the next RST_STREAM, PRIORITY or incomplete frame header. */
static size_t run_size(struct http2_resets *r, struct slice bytes)
{
    size_t at = r->left;
    while (at + HTTP2_FRAME_HEAD_BYTES <= bytes.size) {
        const uint8_t *head = bytes.data + at;
        if (head[TYPE_AT] == NGHTTP2_DATA)
            r->data_id = id_at(head + STREAM_AT);
        else if (head[TYPE_AT] == NGHTTP2_RST_STREAM || head[TYPE_AT] == NGHTTP2_PRIORITY)
            break;
        at += HTTP2_FRAME_HEAD_BYTES + payload_size(head);
    }
    size_t size = at < bytes.size ? at : bytes.size;
    r->left = (uint32_t)(at - size);
    return size;
}

static bool fill_head(struct http2_resets *r, struct slice *bytes, size_t size)
{
    size_t missing = r->filled < size ? size - r->filled : 0;
    struct slice part = cut(bytes, missing < bytes->size ? missing : bytes->size);
    memcpy(r->head + r->filled, part.data, part.size);
    r->filled += (uint8_t)part.size;
    return r->filled >= size;
}

static bool is_idle_stream_reset(const uint8_t *head, int32_t last_id)
{
    int32_t id = id_at(head + STREAM_AT);
    return head[TYPE_AT] == NGHTTP2_RST_STREAM && payload_size(head) == RESET_BYTES && id > last_id;
}

static bool is_priority(const uint8_t *head)
{
    return head[TYPE_AT] == NGHTTP2_PRIORITY && payload_size(head) == HTTP2_PRIORITY_BYTES;
}

static struct slice pass_head(struct http2_resets *r)
{
    int32_t id = id_at(r->head + STREAM_AT);
    if (is_priority(r->head)) {
        r->depends_on_itself = id == id_at(r->head + HTTP2_FRAME_HEAD_BYTES);
        return slice_of(r->head, sizeof r->head);
    }
    if (r->head[TYPE_AT] == NGHTTP2_DATA)
        r->data_id = id;
    r->left = payload_size(r->head);
    return slice_of(r->head, HTTP2_FRAME_HEAD_BYTES);
}

struct slice http2_resets_next(struct http2_resets *r, struct slice *bytes, int32_t last_id)
{
    r->data_id = 0;
    r->depends_on_itself = false;
    while (bytes->size > 0) {
        if (r->skip > 0) {
            r->skip -= (uint8_t)cut(bytes, r->skip < bytes->size ? r->skip : bytes->size).size;
            continue;
        }
        size_t size = r->filled == 0 ? run_size(r, *bytes) : 0;
        if (size > 0)
            return cut(bytes, size);
        if (!fill_head(r, bytes, HTTP2_FRAME_HEAD_BYTES) ||
            (is_priority(r->head) && !fill_head(r, bytes, sizeof r->head)))
            break;
        r->filled = 0;
        if (!is_idle_stream_reset(r->head, last_id))
            return pass_head(r);
        r->skip = RESET_BYTES;
    }
    return slice_of(NULL, 0);
}

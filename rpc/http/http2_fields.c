#include "rpc/http/http2_fields.h"

#include <nghttp2/nghttp2.h>

#include "base/bytes.h"

enum { SEEN_METHOD = 1, SEEN_SCHEME = 2, SEEN_PATH = 4, SEEN_AUTHORITY = 8 };
enum { SEEN_NEEDED = SEEN_METHOD | SEEN_SCHEME | SEEN_PATH, LENGTH_DIGITS_MAX = 18 };

/* A macro, so that the compiler knows the size and compares words. */
#define IS(a, text) ((a).size == sizeof(text) - 1 && memcmp((a).data, text, sizeof(text) - 1) == 0)

/* Returns nonzero if any of the eight bytes is a control character. Subtracting 0x20 from a smaller
 * byte borrows from the top bit; the xor turns 0x7f into 0, which also borrows. */
static uint64_t controls_in(uint64_t bytes)
{
    const uint64_t ones = UINT64_MAX / 255;
    uint64_t deleted = bytes ^ ones * 0x7f;
    return (((bytes - ones * 0x20) & ~bytes) | ((deleted - ones) & ~deleted)) & ones * 0x80;
}

/* The fast path: returns whether there are no control characters, checking 8 bytes at a time. */
static bool is_plain(struct slice value)
{
    uint64_t found = 0;
    if (value.size < 8) {
        for (size_t i = 0; i < value.size; i++)
            found |= value.data[i] < 0x20 || value.data[i] == 0x7f;
        return found == 0;
    }
    for (size_t at = 0; at + 8 < value.size; at += 8)
        found |= controls_in(get_le64(value.data + at));
    return (found | controls_in(get_le64(value.data + value.size - 8))) == 0;
}

/* Checks the syntax as nghttp2 would, but is lenient about :authority. etcd clients up to 3.4 put
 * the whole endpoint there ("http://host:port"), grpc-go accepts that, and no call depends on
 * it. */
static bool value_is_valid(struct slice value)
{
    return is_plain(value) || nghttp2_check_header_value(value.data, value.size);
}

/* Matching the names that gRPC clients send on every call is cheaper than checking each byte. */
static bool name_is_valid(struct slice name)
{
    return IS(name, "content-type") || IS(name, "te") || IS(name, "user-agent") ||
           IS(name, "grpc-timeout") || IS(name, "grpc-accept-encoding") ||
           nghttp2_check_header_name(name.data, name.size);
}

/* Returns 0 if the name is not a request pseudo-header. */
static uint8_t pseudo_of(struct slice name)
{
    if (IS(name, ":path"))
        return SEEN_PATH;
    if (IS(name, ":method"))
        return SEEN_METHOD;
    if (IS(name, ":scheme"))
        return SEEN_SCHEME;
    return IS(name, ":authority") ? SEEN_AUTHORITY : 0;
}

/* Detects connection-specific fields, which HTTP/2 forbids. */
static bool is_for_connection(struct slice name, struct slice value)
{
    switch (name.size) {
    case sizeof "te" - 1:
        return IS(name, "te") && !IS(value, "trailers");
    case sizeof "upgrade" - 1:
        return IS(name, "upgrade");
    case sizeof "connection" - 1:
        return IS(name, "connection") || IS(name, "keep-alive");
    case sizeof "proxy-connection" - 1:
        return IS(name, "proxy-connection");
    case sizeof "transfer-encoding" - 1:
        return IS(name, "transfer-encoding");
    default:
        return false;
    }
}

static bool length_take(struct http2_fields *f, struct slice value)
{
    uint64_t length = 0;
    if (f->has_length || value.size == 0 || value.size > LENGTH_DIGITS_MAX)
        return false;
    for (size_t i = 0; i < value.size; i++) {
        if (value.data[i] < '0' || value.data[i] > '9')
            return false;
        length = length * 10 + (uint64_t)(value.data[i] - '0');
    }
    f->has_length = true;
    f->left_bytes = length;
    return true;
}

bool http2_fields_take(struct http2_fields *f, struct slice name, struct slice value)
{
    if (!value_is_valid(value))
        return false;
    if (name.size > 0 && name.data[0] == ':') {
        uint8_t seen = pseudo_of(name);
        bool is_bad = seen == 0 || (f->pseudo & seen) || f->has_regular;
        f->pseudo |= seen;
        return !is_bad && (seen != SEEN_PATH || value.size > 0);
    }
    if (!name_is_valid(name))
        return false;
    f->has_regular = true;
    if (IS(name, "content-length"))
        return length_take(f, value);
    return !is_for_connection(name, value);
}

bool http2_fields_are_complete(const struct http2_fields *f)
{
    return (f->pseudo & SEEN_NEEDED) == SEEN_NEEDED;
}

bool http2_fields_take_body(struct http2_fields *f, size_t size)
{
    if (!f->has_length)
        return true;
    if (size > f->left_bytes)
        return false;
    f->left_bytes -= size;
    return true;
}

bool http2_trailer_is_valid(struct slice name, struct slice value)
{
    return name_is_valid(name) && value_is_valid(value) && name.data[0] != ':' &&
           !is_for_connection(name, value);
}

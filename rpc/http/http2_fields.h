/* http2_fields.h: validates a request's header fields and content-length (RFC 9113 §8.1.1, §8.2,
 * §8.3).
 *
 * A proxy in front of the server acts on the first `:path`. A request with two of them, or with
 * anything else that two parsers could interpret differently, is therefore malformed.
 *
 * Owner:  the caller. A zeroed struct is ready for a request.
 * Thread: any. */
#ifndef RPC_HTTP_HTTP2_FIELDS_H
#define RPC_HTTP_HTTP2_FIELDS_H

#include "base/slice.h"

struct http2_fields {
    uint8_t pseudo;      /* the pseudo-header fields seen so far, one bit each */
    bool has_regular;    /* pseudo-header fields must come first */
    bool has_length;     /* content-length */
    uint64_t left_bytes; /* body bytes still expected, if has_length */
};

/* Checks the next field of a request. Returns false if the request is malformed. */
bool http2_fields_take(struct http2_fields *f, struct slice name, struct slice value);

/* After the last field, returns whether all required fields were present. */
bool http2_fields_are_complete(const struct http2_fields *f);

/* Counts body bytes. Returns false if they exceed content-length. */
bool http2_fields_take_body(struct http2_fields *f, size_t size);

/* At the end of the request, returns false if the body is shorter than content-length. */
static inline bool http2_fields_body_is_whole(const struct http2_fields *f)
{
    return !f->has_length || f->left_bytes == 0;
}

/* Checks a trailer field. */
bool http2_trailer_is_valid(struct slice name, struct slice value);

#endif

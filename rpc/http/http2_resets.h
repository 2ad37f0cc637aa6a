/* http2_resets.h: filters out resets of streams that were never opened.
 *
 * Clients built on gRPC's C core (Python, Ruby, PHP, C++) assign a stream ID before sending the
 * headers. If the call is cancelled in between, they send only the reset. RFC 9113 §6.4 makes that
 * a connection error, so nghttp2 closes the connection and fails all its other calls. Go's server,
 * and therefore etcd, ignores such a reset. No nghttp2 callback can do the same, so we remove the
 * frame before the session sees it.
 *
 * The filter also detects two kinds of frames that nghttp2 ignores without a callback: DATA on a
 * closed stream, and PRIORITY.
 *
 * Errors: none. nghttp2 detects any other problem with the frames. */
#ifndef RPC_HTTP_HTTP2_RESETS_H
#define RPC_HTTP_HTTP2_RESETS_H

#include "base/slice.h"

enum { HTTP2_PREFACE_BYTES = 24, HTTP2_FRAME_HEAD_BYTES = 9, HTTP2_PRIORITY_BYTES = 5 };

struct http2_resets {
    uint32_t left;  /* bytes until the next frame */
    uint8_t skip;   /* remaining bytes of a reset that is being dropped */
    uint8_t filled; /* bytes of a partial header buffered in `head` */
    uint8_t head[HTTP2_FRAME_HEAD_BYTES + HTTP2_PRIORITY_BYTES]; /* or a whole PRIORITY frame */
    /* These describe the bytes last returned, in which no reset follows DATA. */
    bool depends_on_itself; /* they are a PRIORITY frame for a self-dependent stream */
    int32_t data_id;        /* stream of the last DATA frame that starts in them; 0: none */
};

/* Returns the state for a new connection. */
static inline struct http2_resets http2_resets_begin(void)
{
    return (struct http2_resets){ .left = HTTP2_PREFACE_BYTES };
}

/* Returns whether the next byte starts a frame. */
static inline bool http2_resets_is_between_frames(const struct http2_resets *r)
{
    return r->left == 0 && r->skip == 0 && r->filled == 0;
}

/* Consumes input from *bytes and returns the next part for the session, valid until the next call,
 * or an empty slice if there is no more. last_id is the newest stream that the client has opened,
 * as of everything returned so far. */
struct slice http2_resets_next(struct http2_resets *r, struct slice *bytes, int32_t last_id);

#endif

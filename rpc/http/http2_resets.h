/* http2_resets.h: leaves out resets of streams that never began.
 *
 * A client on gRPC's C core (Python, Ruby, PHP, C++) numbers a stream before it sends the stream's
 * headers. If the call is cancelled in between, the client sends nothing but the reset. RFC 9113
 * §6.4 calls that an error of the connection, and nghttp2 ends it, with all other calls on it.
 * Go's server, and so etcd, ignores such a reset. nghttp2 has no callback that can do the same, so
 * the session does not get to see it.
 *
 * On its way it notes two kinds of frames that nghttp2 passes over without a callback: DATA, if its
 * stream is closed, and PRIORITY.
 *
 * Errors: none. Whatever else is wrong with the frames, nghttp2 finds. */
#ifndef RPC_HTTP_HTTP2_RESETS_H
#define RPC_HTTP_HTTP2_RESETS_H

#include "base/slice.h"

enum { HTTP2_PREFACE_BYTES = 24, HTTP2_FRAME_HEAD_BYTES = 9, HTTP2_PRIORITY_BYTES = 5 };

struct http2_resets {
    uint32_t left;  /* bytes until the next frame */
    uint8_t skip;   /* bytes still to come of a reset that is left out */
    uint8_t filled; /* bytes in head: receiving ended in the middle of it */
    uint8_t head[HTTP2_FRAME_HEAD_BYTES + HTTP2_PRIORITY_BYTES]; /* PRIORITY: all of it */
    /* About the bytes that were returned last. No reset follows DATA in them. */
    bool depends_on_itself; /* they are a PRIORITY frame that says so of a stream */
    int32_t data_id;        /* the stream of the last DATA frame that begins in them; 0: none */
};

/* At the beginning of a connection. */
static inline struct http2_resets http2_resets_begin(void)
{
    return (struct http2_resets){ .left = HTTP2_PREFACE_BYTES };
}

/* Whether the next byte is the first of a frame. */
static inline bool http2_resets_is_between_frames(const struct http2_resets *r)
{
    return r->left == 0 && r->skip == 0 && r->filled == 0;
}

/* Takes the next bytes for the session off bytes; they are valid until the next call. Empty: there
 * are no more. last_id: the newest stream that the client has begun, after the session has read
 * what it got before. */
struct slice http2_resets_next(struct http2_resets *r, struct slice *bytes, int32_t last_id);

#endif

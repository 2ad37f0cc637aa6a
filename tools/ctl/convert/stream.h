/* stream.h: converts a snapshot stream of 1.0.0-rc.1 (storage/snapshot/format.h).
 *
 * The stream's rows are cut into chunks anywhere. Each chunk becomes one new chunk in which the
 * same rows end. A row that may differ is held back until it is complete, and all others pass
 * through.
 *
 * Owner:    the caller (embedded); init .. done.
 * Thread:   one at a time.
 * Bounds:   memory: the converted chunks of one call, and one more chunk.
 * Errors:   false if the stream is invalid or, with out.has_overflowed, if memory is exhausted. */
#ifndef TOOLS_CTL_CONVERT_STREAM_H
#define TOOLS_CTL_CONVERT_STREAM_H

#include "base/arena.h"
#include "base/buffer.h"

struct rc1_stream {
    struct buffer out;   /* the result of the last rc1_stream_add */
    uint64_t row_bytes;  /* in all results */
    uint64_t state_hash; /* machine_state_hash of the converted state */
    /* Internal. */
    uint64_t old_chain, chain;
    uint64_t seq;
    bool has_ended;
    struct buffer held; /* the start of a row */
    size_t passing;     /* bytes that remain of a row that passes through */
    struct arena arena;
};

void rc1_stream_init(struct rc1_stream *s, uint64_t snapshot_id);
void rc1_stream_done(struct rc1_stream *s);

/* Converts the next whole chunks. */
bool rc1_stream_add(struct rc1_stream *s, struct slice chunks) MUST_USE;

bool rc1_stream_is_complete(const struct rc1_stream *s);

#endif

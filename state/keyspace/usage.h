/* usage.h: measures the live data and the history under a prefix, for `holdfastctl du`.
 *
 * One pass in key order reads no values. It keeps the prefixes that contain the current key on a
 * stack (base/prefix.h), and ranks each when it ends. The pass runs in slices, each with a view of
 * its own, so that it pins no pages for long. A key counts as it was when its slice began.
 *
 * Owner:  the caller. The struct is too large for a stack.
 * Thread: one at a time.
 * Bounds: the constants below, and a copy of the prefix and of one key. Keys that differ only
 *         after USAGE_NAME_BYTES_MAX are ranked as one prefix.
 * Errors: those of a view; the result is then incomplete. */
#ifndef STATE_KEYSPACE_USAGE_H
#define STATE_KEYSPACE_USAGE_H

#include "base/buffer.h"
#include "storage/kv/kv.h"

constexpr size_t USAGE_NAME_BYTES_MAX = 256;
constexpr size_t USAGE_DEPTH_MAX = 8;
constexpr size_t USAGE_RANKS_MAX = 100;

/* Sizes are those of keys and uncompressed values. History excludes what has been compacted. */
struct usage {
    uint64_t keys;
    uint64_t live_bytes;
    uint64_t history_records;
    uint64_t history_bytes;
};

struct usage_entry {
    struct usage usage;
    uint64_t rank;
    size_t depth;
    size_t name_bytes;
    uint8_t name[USAGE_NAME_BYTES_MAX]; /* what follows the prefix */
};

/* The entries of the highest rank, in descending order, and then in the order of their names. */
struct usage_ranking {
    size_t count;
    const struct usage_entry *order[USAGE_RANKS_MAX];
    struct usage_entry entries[USAGE_RANKS_MAX];
};

struct usage_scan {
    /* The result, once is_complete is set. */
    bool is_complete;
    struct usage total;
    uint64_t child_count;
    struct usage_ranking children;    /* by live and history bytes, like the next */
    struct usage_ranking descendants; /* of the children */
    struct usage_ranking histories;   /* keys, by history bytes */

    /* Internal. */
    struct buffer bounds; /* the prefix, and space for its end */
    struct buffer key;    /* being measured, or else the first of the next slice */
    size_t depth;
    struct usage_entry open[USAGE_DEPTH_MAX];
};

/* `scan` must be zeroed. Returns false if out of memory. Call usage_scan_done in either case. */
bool usage_scan_init(struct usage_scan *scan, struct slice prefix) MUST_USE;
void usage_scan_done(struct usage_scan *scan);

struct usage_slice {
    struct kv_view *view;
    int64_t revision;
    int64_t compact_revision;
    uint64_t steps; /* about one per record; the slice then ends with the current key */
};

enum kv_err usage_scan_advance(struct usage_scan *scan, const struct usage_slice *slice) MUST_USE;

#endif

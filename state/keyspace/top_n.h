/* top_n.h: selects the first `limit` records of a sorted range, in one pass and with a bounded
 * heap.
 *
 * Owner:    the caller, who zeroes it, sets the first two fields, and ends with top_n_done.
 * Thread:   the one that uses the context's view.
 * Bounds:   `limit` keys, which count against the context's arena. A sort by value also keeps a
 *           short prefix of each value, and loads two whole values at a time to break a tie.
 * Errors:   a function that returns false has set `err`, or else the context has run out of steps.
 */
#ifndef STATE_KEYSPACE_TOP_N_H
#define STATE_KEYSPACE_TOP_N_H

#include "state/keyspace/range.h"

/* Loading, decrypting, copying or comparing this much of a value takes about one step. */
enum { RANGE_VALUE_BYTES_PER_STEP = 4096 };

struct top_n {
    struct range_context *context;
    const Etcdserverpb__RangeRequest *request; /* its limit is positive */
    size_t count;
    bool has_more; /* a record was left out */
    enum kv_err err;
    /* Internal. */
    struct top_n_entry **heap; /* the root sorts last */
    size_t capacity;
    size_t bytes;
    bool has_failed;
    struct arena values;
};

/* Considers the record that the cursor has just returned. Records that tie are ordered by key. */
bool top_n_offer(struct top_n *top, struct kv_cursor *cursor, struct kv_record *record) MUST_USE;

/* Removes the record that sorts last, and loads it as kv_view_get does, with the context's arena.
 */
bool top_n_pop(struct top_n *top, struct kv_record *ret_record) MUST_USE;

void top_n_done(struct top_n *top);

#endif

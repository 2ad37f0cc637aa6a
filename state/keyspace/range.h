/* range.h: executes a Range request over a view: options, sorting, paging, counting.
 *
 * Read-only. Small ranges run on the event loop and the rest in jobs. The semantics follow etcd:
 * server/etcdserver/txn/range.go.
 *
 * Owner:    the response and its arrays are in the arena. Keys and values are valid only while both
 *           the kv_view and the arena are.
 * Thread:   the one that uses the view.
 * Bounds:   steps_max: each range and each visited key takes one step, and long keys take more
 *           (kv_cursor_take_steps). Counting the rest of a limited range may take as many again. On
 *           RANGE_NO_STEPS, retry in a job. The arena bounds the response (RANGE_TOO_LARGE). */
#ifndef STATE_KEYSPACE_RANGE_H
#define STATE_KEYSPACE_RANGE_H

#include <stdatomic.h>

#include "proto/etcd_error.h"
#include "rpc.pb-c.h"
#include "storage/kv/kv.h"

enum range_outcome {
    RANGE_DONE,
    RANGE_REFUSED,   /* see *ret_error */
    RANGE_NO_STEPS,  /* steps_max is exhausted */
    RANGE_TOO_LARGE, /* the arena is full */
    RANGE_FAILED,    /* the store cannot be read: see *ret_kv_err; the node stops */
};

/* Ends a response early, so that a range of any size can be read in chunks. Each chunk is sorted
 * separately, so the chunks add up to the whole response only if range_is_in_key_order. */
struct range_split {
    /* No more records are added once their keys, values and structs reach this size, which must not
     * be 0. */
    uint64_t bytes_max;
    /* Go on to visit the remaining keys, but not their values. Without this, `more` and `count` are
     * meaningless in a response that was split; with it, they are those of the whole response. */
    bool measures_rest;
    /* The outcome; initially zero. */
    struct slice next_key; /* of the first record left out, in the arena; empty: none was */
    uint64_t rest_bytes;   /* with measures_rest: the packed size of the records left out */
};

struct range_context {
    struct kv_view *view;
    struct arena *arena;
    int64_t revision; /* of the newest visible change */
    int64_t compact_revision;
    uint64_t steps_max;              /* steps left; UINT64_MAX in a job */
    uint64_t steps_overrun;          /* work done beyond steps_max: a key cannot be split */
    const atomic_bool *is_cancelled; /* optional; set when the job is cancelled */
    bool on_loop; /* runs on the event loop, where counting is faster (storage/kv/kv.h) */
    uint32_t visible_changes;  /* only this many changes of `revision` are visible; 0: all */
    const int64_t *precount;   /* the count of the range, if it is known, or NULL */
    const int64_t *unflushed;  /* from range_count_unflushed, or NULL */
    struct range_split *split; /* NULL: the whole response; not for transactions */
};

/* Whether the requested order is that of a scan: ascending by key. */
bool range_is_in_key_order(const Etcdserverpb__RangeRequest *request);

/* Counts the memtables' part of a range before the request goes to a job, which would have to scan
 * them. Returns false if the count is not needed, or would be slow on the loop too. `revision` is
 * the job's. Event loop only; it never reads the disk. */
bool range_count_unflushed(struct kv_view *view, int64_t revision,
                           const Etcdserverpb__RangeRequest *request, int64_t *ret_delta) MUST_USE;

/* Converts a key range to the form that cursors and counts take. */
struct key_range;
struct kv_range range_of_keys(const struct key_range *keys, int64_t revision);

/* Consumes one step. Returns false if none is left or the read is cancelled. */
bool range_step_take(struct range_context *context);

/* Charges work that has already been done. */
void range_steps_use(struct range_context *context, uint64_t steps);

/* Executes the request, deducting its steps from context->steps_max. */
enum range_outcome range_execute(struct range_context *context,
                                 const Etcdserverpb__RangeRequest *request,
                                 Etcdserverpb__RangeResponse **ret_response,
                                 enum etcd_error *ret_error, enum kv_err *ret_kv_err) MUST_USE;

/* Returns the total size of the keys and values. */
size_t range_bytes(const Etcdserverpb__RangeResponse *response);

/* Copies the response into the arena, so that it outlives the view. Returns NULL if the arena is
 * full. */
Etcdserverpb__RangeResponse *range_copy(struct arena *arena,
                                        const Etcdserverpb__RangeResponse *response);

/* Converts a record to a KeyValue in the arena. Returns NULL if the arena is full. */
Mvccpb__KeyValue *range_key_value(struct arena *arena, const struct kv_record *record);

/* Allocates a response header with only the revision set; the service fills in the rest. Returns
 * NULL if the arena is full. */
Etcdserverpb__ResponseHeader *range_header(struct arena *arena, int64_t revision);

#endif

/* range.h: answers a Range over a view: options, sorting, paging, counting.
 *
 * Only reads. The loop runs small ranges, a job runs the others. Source of the semantics: etcd:
 * server/etcdserver/txn/range.go.
 * Owner:    the response and its arrays are in the arena; keys and values are views that live as
 *           long as both the kv_view and the arena do.
 * Thread:   the view's.
 * Bounds:   steps_max: each visited key and each range takes one step, and long keys take more
 *           (kv_cursor_take_steps); counting the rest of a limited range may take as many again
 *           (RANGE_TOO_LONG: run it in a job). The arena bounds the answer (RANGE_TOO_LARGE). */
#ifndef SERVER_KEYSPACE_RANGE_H
#define SERVER_KEYSPACE_RANGE_H

#include <stdatomic.h>

#include "proto/etcd_error.h"
#include "rpc.pb-c.h"
#include "storage/kv/kv.h"

enum range_outcome {
    RANGE_DONE,
    RANGE_REFUSED,   /* *ret_error says why */
    RANGE_TOO_LONG,  /* steps_max is used up */
    RANGE_TOO_LARGE, /* the arena is full */
    RANGE_FAILED,    /* the store cannot be read: see *ret_kv_err; the node stops */
};

struct range_context {
    struct kv_view *view;
    struct arena *arena;
    int64_t revision; /* of the newest visible change */
    int64_t compact_revision;
    uint64_t steps_max;  /* steps left; UINT64_MAX in a job */
    uint64_t steps_over; /* work done beyond steps_max: a long key cannot be left halfway */
    const atomic_bool *is_given_up; /* in a job: set when nobody waits for the answer; or NULL */
    bool on_loop; /* runs on the loop's thread, where counting is faster (storage/kv/kv.h) */
    uint32_t first_changes; /* only so many changes of `revision` are visible; 0: all */
    const int64_t
        *count_ahead; /* count for the one range executed, by range_count_ahead; or NULL */
};

/* Counts the whole range of a page in advance, for a job, which cannot ask the memtables as the
 * loop can. Returns -1 when the count is not needed, or would take long on the loop, too. Call it
 * on the loop while no cursor of the view is open. */
int64_t range_count_ahead(struct range_context *context, const Etcdserverpb__RangeRequest *request);

/* What a cursor walks over, or a count counts. */
struct key_range;
struct kv_range range_of_keys(const struct key_range *keys, int64_t revision);

/* Takes one step. False: none is left, or nobody waits for the answer any more. */
bool range_step_take(struct range_context *context);

/* Charges work that has been done already. */
void range_steps_use(struct range_context *context, uint64_t steps);

/* Uses up context->steps_max. */
enum range_outcome range_execute(struct range_context *context,
                                 const Etcdserverpb__RangeRequest *request,
                                 Etcdserverpb__RangeResponse **ret_response,
                                 enum etcd_error *ret_error, enum kv_err *ret_kv_err) MUST_USE;

/* The size of its keys and values. */
size_t range_bytes(const Etcdserverpb__RangeResponse *response);

/* Copies the response into the arena, so that it outlives the view. NULL: the arena is full. */
Etcdserverpb__RangeResponse *range_copy(struct arena *arena,
                                        const Etcdserverpb__RangeResponse *response);

/* One record as clients see it, in the arena; NULL when the arena is full. */
Mvccpb__KeyValue *range_key_value(struct arena *arena, const struct kv_record *record);

/* A response header with the revision; the service fills in the rest. NULL: the arena is full. */
Etcdserverpb__ResponseHeader *range_header(struct arena *arena, int64_t revision);

#endif

/* deferred.h: keys and values that are added to the response to a write after it was applied.
 *
 * Ranges and previous values may be far larger than their request. Apply copies only what is small
 * (I8, I10), and lists the other operations as deferred. The member that answers the client reads
 * their results from history. The other members read nothing.
 * Thread:   the loop's; deferred_complete runs in a job.
 * Bounds:   those of a read (range.h). */
#ifndef SERVER_KEYSPACE_DEFERRED_H
#define SERVER_KEYSPACE_DEFERRED_H

#include "base/assert.h"
#include "server/keyspace/range.h"

struct deferred_op {
    uint32_t op;      /* its position among the ranges, puts and deletes that ran, at any depth */
    uint32_t changes; /* keys that the entry had changed before it */
};

struct deferred_ops {
    struct deferred_op *items; /* in the order in which they ran */
    uint32_t count;            /* 0: the response is complete */
    uint32_t op_count;         /* all operations that ran, deferred or not */
};

/* Whether to defer so many bytes of keys and values. Half of a reply's arena is reserved for the
 * responses themselves. */
static inline bool deferred_is_needed(const struct arena *reply, size_t bytes)
{
    return reply->total_bytes + bytes > reply->bytes_max / 2;
}

/* Appends an operation; list->op_count must be set. False: the arena is full. */
bool deferred_add(struct deferred_ops *list, struct arena *arena, struct deferred_op op) MUST_USE;

/* Moves the items into another arena. False: it is full. */
bool deferred_move(struct deferred_ops *list, struct arena *to) MUST_USE;

/* The placeholder for the response to a deferred range. NULL: the arena is full. */
Etcdserverpb__RangeResponse *deferred_range(struct arena *arena, int64_t revision);

/* Reads the deferred results into the response of a Txn or a DeleteRange. RANGE_REFUSED: that
 * history has been compacted. */
enum range_outcome deferred_complete(const struct range_context *context,
                                     const struct deferred_ops *list,
                                     const ProtobufCMessage *request, ProtobufCMessage *response,
                                     Etcdserverpb__ResponseHeader **ret_header,
                                     enum kv_err *ret_kv_err) MUST_USE;

#endif

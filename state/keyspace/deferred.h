/* deferred.h: keys and values that are added to a write's response after it has been applied.
 *
 * Ranges and previous values may be far larger than their request. Apply copies only small results
 * (I8, I10) and marks the other operations as deferred. The member that responds to the client
 * reads their results from history; the other members read nothing.
 *
 * Thread:   the event loop; deferred_complete runs in a job.
 * Bounds:   as for a read (range.h). */
#ifndef STATE_KEYSPACE_DEFERRED_H
#define STATE_KEYSPACE_DEFERRED_H

#include "base/assert.h"
#include "state/keyspace/range.h"

struct deferred_op {
    uint32_t op;      /* index among the executed ranges, puts and deletes, at any depth */
    uint32_t changes; /* keys that the entry had changed before this operation */
};

struct deferred_ops {
    struct deferred_op *items; /* in execution order */
    uint32_t count;            /* 0: the response is complete */
    uint32_t op_count;         /* all operations that ran, deferred or not */
};

/* Whether this many bytes of keys and values must be deferred. Half of a reply's arena is reserved
 * for the response messages themselves. */
static inline bool deferred_is_needed(const struct arena *reply, size_t bytes)
{
    return reply->total_bytes + bytes > reply->bytes_max / 2;
}

/* Appends an operation; list->op_count must be set. Returns false if the arena is full. */
bool deferred_add(struct deferred_ops *list, struct arena *arena, struct deferred_op op) MUST_USE;

/* Moves the items to another arena. Returns false if it is full. */
bool deferred_move(struct deferred_ops *list, struct arena *to) MUST_USE;

/* Returns a placeholder response for a deferred range, or NULL if the arena is full. */
Etcdserverpb__RangeResponse *deferred_range(struct arena *arena, int64_t revision);

/* Removes all keys and values from a Put, DeleteRange or Txn response, and adds their operations to
 * its list. Returns false, changing nothing, if the arena is full. */
bool deferred_strip(ProtobufCMessage *response, struct arena *arena, struct deferred_ops *list)
    MUST_USE;

/* Reads the deferred results into such a response. Returns RANGE_REFUSED if the
 * revision has been compacted. */
enum range_outcome deferred_complete(const struct range_context *context,
                                     const struct deferred_ops *list,
                                     const ProtobufCMessage *request, ProtobufCMessage *response,
                                     Etcdserverpb__ResponseHeader **ret_header,
                                     enum kv_err *ret_kv_err) MUST_USE;

#endif

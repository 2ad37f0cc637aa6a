/* deferred.h: keys and values that the response to a write gets after the write was applied.
 *
 * Ranges and previous values may be far larger than their request. Apply copies only what is small
 * (I8, I10), and marks the other responses. The member that answers the client reads the rest from
 * history. The other members read nothing.
 * Thread:   the loop's; later_complete runs in a job.
 * Bounds:   those of a read (range.h). */
#ifndef SERVER_KEYSPACE_DEFERRED_H
#define SERVER_KEYSPACE_DEFERRED_H

#include "base/assert.h"
#include "server/keyspace/range.h"

struct machine_write;

/* Whether so many bytes of keys and values are left out. Half of a reply's arena is kept for the
 * responses themselves. */
static inline bool later_is_better(const struct arena *reply, size_t bytes)
{
    return reply->total_bytes + bytes > reply->bytes_max / 2;
}

/* Marks the response of an operation. `changes`: of the entry, before this operation. */
void later_mark(struct machine_write *w, Etcdserverpb__ResponseHeader *header, uint32_t changes);

/* A marked response for a range that stands here in the entry. NULL: the arena is full. */
Etcdserverpb__RangeResponse *later_range(struct machine_write *w, struct arena *arena);

/* Reads what the response of a Txn or a DeleteRange lacks. RANGE_REFUSED: that history has been
 * compacted. */
enum range_outcome later_complete(const struct range_context *context,
                                  const ProtobufCMessage *request, ProtobufCMessage *response,
                                  Etcdserverpb__ResponseHeader **ret_header,
                                  enum kv_err *ret_kv_err) MUST_USE;

#endif

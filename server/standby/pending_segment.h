/* pending_segment.h: the entries of one segment, while they are appended to a standby's log.
 *
 * Owner:    the caller (embedded). It is empty when zeroed, and after pending_segment_drop.
 * Thread:   any for pending_segment_fill; otherwise the loop's.
 * Bounds:   a copy of the segment's content. */
#ifndef SERVER_STANDBY_PENDING_SEGMENT_H
#define SERVER_STANDBY_PENDING_SEGMENT_H

#include "backup/format/segment.h"
#include "server/node/node.h"

struct pending_segment {
    struct segment segment;
    struct block *block; /* NULL: empty */
    struct raft_entry *entries;
    uint32_t entry_count;
};

/* Copies the entries up to last_index from the content of p->segment, which segment_unpack has
 * verified. Returns false if out of memory. */
bool pending_segment_fill(struct pending_segment *p, struct slice content, uint64_t last_index)
    MUST_USE;

void pending_segment_drop(struct pending_segment *p); /* keeps p->segment */

/* Whether an entry changes an alarm, or adopts a timeline record, which lifts a fence. */
bool pending_segment_may_change_fence(const struct pending_segment *p);

enum pending_segment_outcome {
    PENDING_SEGMENT_AGAIN, /* not fully applied yet: call again in a later turn */
    PENDING_SEGMENT_APPLIED,
    PENDING_SEGMENT_CONFLICT, /* the node has committed different entries at these indexes */
    PENDING_SEGMENT_BAD_HASH, /* applied, but the state hash differs from the cluster's */
};

/* Appends the entries that the node lacks. Empties `p` unless the outcome is
 * PENDING_SEGMENT_AGAIN. */
enum pending_segment_outcome pending_segment_feed(struct pending_segment *p, struct node *node)
    MUST_USE;

#endif

/* pending_segment.h: the entries of one segment, on their way into the log of a standby.
 *
 * Owner:    the caller, in place; zeros are an empty one. pending_segment_drop empties it.
 * Thread:   pending_segment_fill any; the rest the loop's.
 * Bounds:   a copy of the segment's content. */
#ifndef SERVER_BACKUP_STANDBY_PENDING_SEGMENT_H
#define SERVER_BACKUP_STANDBY_PENDING_SEGMENT_H

#include "server/backup/format/segment.h"
#include "server/node/node.h"

struct pending_segment {
    struct segment segment;
    struct block *block; /* NULL: it is empty */
    struct raft_entry *entries;
    uint32_t entry_count;
};

/* Takes the entries up to last_index from the content of p->segment, which segment_unpack has
 * checked. False: no memory. */
bool pending_segment_fill(struct pending_segment *p, struct slice content, uint64_t last_index)
    MUST_USE;

void pending_segment_drop(struct pending_segment *p); /* p->segment stays */

/* Whether an entry raises or disarms an alarm. */
bool pending_segment_changes_alarms(const struct pending_segment *p);

enum pending_segment_outcome {
    PENDING_SEGMENT_LATER, /* not all is applied yet: call again in a later turn */
    PENDING_SEGMENT_APPLIED,
    PENDING_SEGMENT_CONTRADICTS, /* the node has committed other entries there */
    PENDING_SEGMENT_DIFFERS,     /* applied, but the state is another one than the cluster had */
};

/* Appends what the node lacks. The parcel is empty after any outcome but PENDING_SEGMENT_LATER. */
enum pending_segment_outcome pending_segment_feed(struct pending_segment *p, struct node *node)
    MUST_USE;

#endif

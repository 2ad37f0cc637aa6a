/* parcel.h: the entries of one segment, on their way into the log of a standby.
 *
 * Owner:    the caller, in place; zeros are an empty one. parcel_drop empties it.
 * Thread:   parcel_fill any; the rest the loop's.
 * Bounds:   a copy of the segment's content. */
#ifndef SERVER_STANDBY_PARCEL_H
#define SERVER_STANDBY_PARCEL_H

#include "server/backup/segment.h"
#include "server/node/node.h"

struct parcel {
    struct segment segment;
    struct block *block; /* NULL: it is empty */
    struct raft_entry *entries;
    uint32_t entry_count;
};

/* Takes the entries up to last_index from the content of p->segment, which segment_unpack has
 * checked. False: no memory. */
bool parcel_fill(struct parcel *p, struct slice content, uint64_t last_index)
    __attribute__((warn_unused_result));

void parcel_drop(struct parcel *p); /* p->segment stays */

/* Whether an entry raises or disarms an alarm. */
bool parcel_changes_alarms(const struct parcel *p);

enum parcel_outcome {
    PARCEL_LATER, /* not all is applied yet: call again in a later turn */
    PARCEL_APPLIED,
    PARCEL_CONTRADICTS, /* the node has committed other entries there */
    PARCEL_DIFFERS,     /* applied, but the state is another one than the cluster had */
};

/* Appends what the node lacks. The parcel is empty after any outcome but PARCEL_LATER. */
enum parcel_outcome parcel_feed(struct parcel *p, struct node *node)
    __attribute__((warn_unused_result));

#endif

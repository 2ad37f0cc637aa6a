/* hand_in.h: puts entries into the archive that the leader of their cluster has not put there.
 *
 * A standby that follows a member (tap.h) is ahead of the archive. When the members are lost, it
 * has the last writes alone. So it hands them in. If that succeeds, a restore has them, too, all
 * standbys end at the same entry, and a new cluster's line forks off without a gap. If the leader
 * still lives, it finds the segment, compares it with its log, and goes on behind it
 * (server/archive/ship.c).
 *
 * Owner:    the standby, in place; zeros at first, hand_in_end at last.
 * Thread:   the loop's, but for the puts, which block.
 * Bounds:   memory: a segment, twice while it is compressed. */
#ifndef SERVER_STANDBY_HAND_IN_H
#define SERVER_STANDBY_HAND_IN_H

#include "server/backup/fail.h"
#include "server/backup/segment.h"
#include "server/feed/log.h"
#include "server/repository/repository.h"

struct hand_in {
    struct feed_log *log; /* NULL: nothing is under way */
    struct feed_log_batch batch;
    struct segment end; /* of the archive */
};

enum hand_in_step {
    HAND_IN_NOTHING, /* the archive lacks nothing that this node could give it */
    HAND_IN_LATER,   /* the entries are being read */
    HAND_IN_READY,   /* for hand_in_put, and hand_in_end after that */
};

/* `end` is that of the archive, as in struct course. */
enum hand_in_step hand_in_prepare(struct hand_in *h, struct node *node, const struct segment *end);
void hand_in_end(struct hand_in *h);

/* Puts the entries as the segment behind `end`, unless somebody else has put one there. False: the
 * repository has failed. */
bool hand_in_put(struct repository *r, const struct segment *end,
                 const struct feed_log_batch *batch, char detail[BACKUP_DETAIL_BYTES])
    __attribute__((warn_unused_result));

#endif

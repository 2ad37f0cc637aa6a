/* backfill.h: puts entries into the archive that the leader of their cluster has not put there.
 *
 * A standby that follows a member (log_receiver.h) is ahead of the archive. When the members are
 * lost, it has the last writes alone. So it hands them in. If that succeeds, a restore has them,
 * too, all standbys end at the same entry, and a new cluster's line forks off without a gap. If the
 * leader still lives, it finds the segment, compares it with its log, and goes on behind it
 * (server/backup/archiver/ship.c).
 *
 * Owner:    the standby, in place; zeros at first, backfill_end at last.
 * Thread:   the loop's, but for the puts, which block.
 * Bounds:   memory: a segment, twice while it is compressed. */
#ifndef SERVER_BACKUP_STANDBY_BACKFILL_H
#define SERVER_BACKUP_STANDBY_BACKFILL_H

#include "base/error.h"
#include "server/backup/format/segment.h"
#include "server/backup/repository/repository.h"
#include "server/node/log_reader.h"

struct backfill {
    struct log_reader *log; /* NULL: nothing is under way */
    struct log_reader_batch batch;
    struct segment end; /* of the archive */
};

enum backfill_step {
    BACKFILL_NOTHING, /* the archive lacks nothing that this node could give it */
    BACKFILL_LATER,   /* the entries are being read */
    BACKFILL_READY,   /* for backfill_put, and backfill_end after that */
};

/* `end` is that of the archive, as in struct course. */
enum backfill_step backfill_prepare(struct backfill *h, struct node *node,
                                    const struct segment *end);
void backfill_end(struct backfill *h);

/* Puts the entries as the segment behind `end`, unless somebody else has put one there. False: the
 * repository has failed. */
bool backfill_put(struct repository *r, const struct segment *end,
                  const struct log_reader_batch *batch, struct error *error) MUST_USE;

#endif

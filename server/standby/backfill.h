/* backfill.h: uploads entries that a standby has but the archive lacks.
 *
 * A standby that follows a member (log_receiver.h) is ahead of the archive, so after the members
 * are lost it has the only copy of the last writes. Once they are backfilled, a restore includes
 * them, all standbys end at the same entry, and the promoted cluster's timeline forks off without a
 * gap. If the leader is still alive, it finds the segment, compares it with its log, and continues
 * after it (server/archiver/ship.c).
 *
 * Owner:    the standby (embedded); zeroed initially, released by backfill_end.
 * Thread:   the loop's, except for backfill_put, which blocks.
 * Bounds:   memory: one segment, twice during compression. */
#ifndef SERVER_STANDBY_BACKFILL_H
#define SERVER_STANDBY_BACKFILL_H

#include "backup/format/segment.h"
#include "backup/repository/repository.h"
#include "base/error.h"
#include "server/node/log_reader.h"

struct backfill {
    struct log_reader *log; /* NULL: no backfill is in progress */
    struct log_reader_batch batch;
    struct segment end; /* of the archive */
};

enum backfill_step {
    BACKFILL_NOTHING, /* this node has nothing that the archive lacks */
    BACKFILL_AGAIN,   /* the entries are being read */
    BACKFILL_READY,   /* call backfill_put, and then backfill_end */
};

/* `end` is the end of the archive, as in struct archive_cursor. */
enum backfill_step backfill_prepare(struct backfill *backfill, struct node *node,
                                    const struct segment *end);
void backfill_end(struct backfill *backfill);

/* Uploads the entries as the segment after `end`, unless another writer has stored one there.
 * *ret_stored is the header of whichever was stored. Returns false if the repository fails. */
bool backfill_put(struct repository *r, const struct segment *end,
                  const struct log_reader_batch *batch, struct segment *ret_stored,
                  struct error *error) MUST_USE;

#endif

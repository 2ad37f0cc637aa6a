/* merge.h: puts many segments of the log into one file (server/backup/format/bundle.h).
 *
 * The leader puts a segment each second, and may not remove any. So whoever prunes the backup does
 * this, too. First the large file is put and read back, then the single segments go. Whenever that
 * is interrupted, each entry is in at least one of them, and the next run removes the rest. Whoever
 * reads meanwhile looks again when a segment is gone.
 *
 * Segments are removed only for a bundle whose whole content stored_log_file has verified (the rule
 * in prune.h).
 *
 * The newest segments stay as they are: the leader looks for them (find.c).
 *
 * Thread:   one at a time; blocking. Runs the loop, which must have no other work.
 * Bounds:   memory: one large file twice, and a segment for each handle.
 * Errors:   false, and one line in `error`. */
#ifndef SERVER_BACKUP_RESTORE_MERGE_H
#define SERVER_BACKUP_RESTORE_MERGE_H

#include "base/error.h"
#include "server/backup/format/catalog.h"
#include "server/backup/restore/worker_pool.h"

enum { MERGE_SEGMENTS = 3600 }; /* while clients write all the time, those of an hour */

struct merge_options {
    struct catalog *catalog;        /* the list of its log is read anew */
    struct worker_pool worker_pool; /* of the catalog's repository */
    size_t segments_max;            /* in a file; as many of the newest ones stay single */
};

struct merge_result {
    size_t segments; /* that are in larger files now */
    size_t files;
};

bool merge_run(const struct merge_options *options, struct merge_result *ret_result,
               struct error *error) MUST_USE;

#endif

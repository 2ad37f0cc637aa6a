/* merge.h: merges log segments into bundles (backup/format/bundle.h).
 *
 * The leader uploads a segment every second and may not have permission to delete, so `backup
 * prune` does the merging. It uploads a bundle and reads it back before removing the segments.
 * After an interruption, every entry is thus in at least one file, and the next run removes the
 * leftovers. Concurrent readers list the log again when a segment disappears.
 *
 * Segments are removed only for a bundle whose whole content fetch_log_file has verified (the rule
 * in prune.h).
 *
 * The newest segments are never merged, because the leader checks for them (archiver/scan.c).
 *
 * Thread:   one at a time; blocking. Runs the loop, which must have no other work.
 * Bounds:   memory: two copies of a bundle, and one segment per handle.
 * Errors:   false, with a message in `error`. */
#ifndef BACKUP_RESTORE_MERGE_H
#define BACKUP_RESTORE_MERGE_H

#include "backup/format/catalog.h"
#include "backup/restore/worker_pool.h"
#include "base/error.h"

enum { MERGE_SEGMENTS = 3600 }; /* one hour of continuous writes */

struct merge_options {
    struct catalog *catalog;        /* its log is listed again */
    struct worker_pool worker_pool; /* of the catalog's repository */
    size_t segments_max;            /* per bundle; this many of the newest are left unmerged */
};

struct merge_result {
    size_t segments; /* merged into bundles */
    size_t files;
};

bool merge_run(const struct merge_options *options, struct merge_result *ret_result,
               struct error *error) MUST_USE;

#endif

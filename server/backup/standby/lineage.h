/* lineage.h: checks that a timeline continues a standby's data, before anything is applied.
 *
 * Two restores or forced restarts from the same point share their terms (server/members/epoch.h),
 * so a log position does not identify a history. Timeline names do, and a standby has two sources:
 *   - its replication slots name the timelines that the cluster was writing;
 *   - the `timeline` file names the one that it was copied from, last read, or wrote as a member.
 *     This covers the first entries of a new timeline, while the slots still name the parent.
 * One of these must be in the incarnation (server/backup/format/timelines.h) that is about to be
 * read, or descend from it. A descendant has a later epoch, so its terms do show where it forks
 * off.
 *
 * Thread:   the loop's for lineage_capture; lineage_check blocks, and runs in a job. */
#ifndef SERVER_BACKUP_STANDBY_LINEAGE_H
#define SERVER_BACKUP_STANDBY_LINEAGE_H

#include "base/error.h"
#include "server/backup/standby/archive_cursor.h"
#include "server/node/node.h"

struct lineage {
    struct io *io;
    const char *data_dir;
    struct replication_slots slots;
    uint64_t applied_index;
    uint64_t last_term;         /* in the log, which may extend beyond applied_index */
    struct timeline_text saved; /* the file's content; "": not read yet, or there is no file */
};

/* Copies what the job needs from the node. */
void lineage_capture(struct lineage *l, const struct node *node);

/* Call before using any result of archive_cursor_find. On ARCHIVE_CURSOR_OK, the file covers
 * cursor->timeline. ARCHIVE_CURSOR_DIVERGED means that the timeline is not known to
 * continue the data, which alone is no reason to replace the data (server/machine/history_id.h).
 * ARCHIVE_CURSOR_FAILED sets `error`. */
enum cursor_err lineage_check(struct lineage *l, struct repository *r,
                              const struct archive_cursor *cursor, struct error *error) MUST_USE;

/* Reads the file into `saved`, if possible. Blocks. */
void lineage_load(struct lineage *l);

/* Call before a member becomes a standby: it may restart from a state whose slots still name the
 * parent of its timeline. Blocks. Returns 0 or -errno. */
int lineage_save_own(struct lineage *l);

#endif

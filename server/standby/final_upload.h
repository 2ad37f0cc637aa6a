/* final_upload.h: stores everything that a member of a superseded cluster has and the archive
 * lacks, before the member becomes a standby and discards it (demotion.h).
 *
 * It needs no quorum, and any number of members may do it at the same time as the leader archives.
 *   - Applied entries are committed, so they are appended to the log (appender.h).
 *   - If the member has trimmed some of them, or the timeline has no base backup, its state is
 *     stored as a base backup (base_writer.h).
 *   - The remaining entries become its tail (backup/format/tail.h).
 * All of this goes to a timeline of the member's epoch. If there is none, it starts one with number
 * 0, which is never current. A member with an empty log stores nothing, not even a demotion record.
 *
 * Owner:    the demotion (embedded).
 * Lifetime: final_upload_init; final_upload_stop before the node closes; final_upload_done once it
 *           is idle.
 * Thread:   the loop's; the repository is used in jobs.
 * Bounds:   memory: one segment, or one file of a base backup.
 * Errors:   failed operations are logged and retried. */
#ifndef SERVER_STANDBY_FINAL_UPLOAD_H
#define SERVER_STANDBY_FINAL_UPLOAD_H

#include "backup/format/demotion_record.h"
#include "backup/format/fetch.h"
#include "server/archiver/appender.h"
#include "server/archiver/base_writer.h"
#include "server/standby/role.h"

struct final_upload {
    const struct role_config *config;
    struct repository_job job;
    /* Owned by the job while it runs. */
    struct timeline_record timeline; /* until has_timeline: the one to start if there is none */
    uint64_t applied_index;          /* when the search for the timeline began */
    struct raft_pos commit;          /* likewise */
    uint64_t archived_term;          /* of the timeline's entry at that index; 0: unknown */
    bool has_timeline;
    bool needs_base;
    struct segment end;      /* of the timeline's log, and then of this member's tail */
    struct segment base_end; /* where the log resumes after the newest base backup */
    struct appender appender;
    struct base_writer base;
    struct raft_entry *tail; /* the next segment of the tail; referenced */
    size_t tail_count;
    struct demotion_record record;
    bool has_record;
};

void final_upload_init(struct final_upload *u, const struct role_config *config);

/* The three steps. Call each at the end of every turn until it returns true.
 *   1. Uploads from the store, until all that is left is in memory. That may change in any later
 *      turn, so halt the node in this one.
 *   2. Uploads the rest from the halted node.
 *   3. Writes the demotion record. The member must be unable to rejoin its cluster by then. */
bool final_upload_stored(struct final_upload *u, uint64_t now_ms);
bool final_upload_rest(struct final_upload *u, uint64_t now_ms);
bool final_upload_record(struct final_upload *u, uint64_t now_ms);

void final_upload_stop(struct final_upload *u);
bool final_upload_is_idle(const struct final_upload *u);
void final_upload_done(struct final_upload *u);

#endif

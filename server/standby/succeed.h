/* succeed.h: the checks of a promotion in the repository, which its dry run (readiness.h) shares.
 *
 * Owner:    the job that runs them.
 * Thread:   that of the repository handle; blocking.
 * Errors:   false or ARCHIVE_CURSOR_FAILED, with a message in the job's `error`. */
#ifndef SERVER_STANDBY_SUCCEED_H
#define SERVER_STANDBY_SUCCEED_H

#include "backup/format/heartbeat.h"
#include "backup/format/timelines.h"
#include "server/archiver/repository_job.h"
#include "server/standby/archive_cursor.h"
#include "server/standby/liveness.h"
#include "state/lifecycle/record.h"

/* What a job needs in order to judge the current timeline on behalf of a promotion. */
struct promotion_view {
    bool is_active; /* the operator has requested a promotion, or its dry run */
    uint64_t standby_id;
    uint64_t epoch;           /* of the applied state */
    uint64_t requested_index; /* the applied index when it was requested */
    uint64_t fence_index;     /* of the entry that fenced the cluster for a switchover; 0: none */
    char instead_of[TIMELINE_WRITER_BYTES];
    bool without_archive;
    struct sent_record sent;
    bool requires_silence; /* like the next, as in struct standby_promotion */
    bool requires_lease;
    struct liveness_mark silent;
    uint64_t stopped_index; /* of an applied fence that no other cluster has caused; 0: none */
};

struct succeed_context {
    struct repository_job *job;
    const struct promotion_view *view;
    uint64_t cluster_id;
    struct lineage own; /* of node_lineage_required */
};

/* Fails unless the current record is readable, and belongs to the standby's history. */
bool succeed_head_read(const struct succeed_context *c, struct timeline_head *ret_head) MUST_USE;

/* Reads the newest heartbeat, and sets `unfit` if a record here would not fence the cluster. */
bool succeed_repository_check(const struct succeed_context *c,
                              const struct timeline_record *current,
                              struct heartbeat *ret_heartbeat, struct error *unfit) MUST_USE;

/* Locates the entry after `at` on the way to `target`, the current timeline. */
enum cursor_err succeed_cursor_find_to(const struct succeed_context *c,
                                       struct timeline_record target, struct raft_pos at,
                                       struct archive_cursor *ret_cursor) MUST_USE;

#endif

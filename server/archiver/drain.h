/* drain.h: at shutdown, waits until the archive has every change that this member has applied.
 *
 * A member acknowledges only what it has applied, so once all members have drained, the archive has
 * every acknowledged write, in whatever order they stopped. A draining member has stopped serving
 * clients, but still takes part in Raft. The leader ships without its usual delay, and a follower
 * watches the slot.
 *
 * The last members to stop have no quorum and therefore no leader, so a follower can also append
 * its applied entries itself. To ship.c, this looks like an overlap of two leaders (appender.h).
 * A follower only continues an intact timeline: it never starts one, and never takes a base backup.
 *
 * Owner:    the archive (embedded).
 * Lifetime: drain_init; drain_begin at most once; drain_stop before the node closes; drain_close
 *           once job.is_running is false.
 * Thread:   the loop's. The repository is used in a job, on a handle of its own.
 * Bounds:   archive_options.drain_timeout_ms; one segment in memory.
 * Errors:   retried until the time limit. The entries that remain are then logged. */
#ifndef SERVER_ARCHIVER_DRAIN_H
#define SERVER_ARCHIVER_DRAIN_H

#include "backup/format/segment.h"
#include "server/archiver/appender.h"
#include "server/archiver/repository_job.h"

enum drain_step { DRAIN_NOT_BEGUN, DRAIN_RUNNING, DRAIN_OVER };

struct drain {
    struct repository_job job;
    enum drain_step step;
    /* Internal. */
    uint64_t applied_bytes; /* node_log_progress.bytes when `target` last moved */
    uint64_t target;        /* the last change that this process has applied; 0: none */
    uint64_t awaited_index; /* `target` moves until this entry is applied; 0: it is final */
    uint64_t archived;      /* the archive can be restored up to this entry */
    uint64_t began_ms;
    struct appender appender; /* closed: the end of the timeline has to be found first */
    /* Owned by the job while it runs. */
    struct replication_slot slot;
    struct segment last; /* of the timeline */
};

void drain_init(struct archive *a);
void drain_begin(struct archive *a); /* clients are no longer served */
void drain_turn(struct archive *a, uint64_t now_ms);
void drain_stop(struct archive *a);
void drain_close(struct archive *a);

#endif

/* recovery.h: restores a new member's data directory (directory.h) from the archive.
 *
 * All members of the new cluster must be restored with the same recovery target and flags. The
 * cluster keeps its ID, whatever those flags are, so that one chain of timeline records
 * (format/timelines.h) orders it and the old cluster.
 *
 * Thread:   one at a time; blocking. Runs the loop, which must have no other work.
 * Bounds:   those of replay.h and redo.h.
 * Errors:   false, with a message and a hint in `error`. Nothing is left on disk. */
#ifndef BACKUP_RESTORE_RECOVERY_H
#define BACKUP_RESTORE_RECOVERY_H

#include "backup/restore/directory.h"
#include "backup/restore/redo.h"
#include "base/error.h"
#include "state/machine/succession.h"

struct recovery_options {
    struct directory_options directory;
    struct catalog *catalog; /* as in redo.h */
    struct repository *const *handles;
    size_t handle_count;
    const struct plan *plan;
    uint64_t bump_revisions;
    bool is_bump_from_base; /* catalog_bump_find has computed it */
    /* If not NULL, the cluster keeps the archived membership (membership_restored) instead of
     * taking one from the flags, and this member is the voter with one of these peer URLs. */
    const struct membership_urls *own_peer;
    struct membership *ret_archived; /* with own_peer; initialised; receives it as archived */
    /* Reports the bytes of the base backup, and then those of the log. May be NULL. */
    void (*progress)(void *owner, bool is_log, uint64_t bytes, uint64_t total);
    void *owner;
};

struct recovery_result {
    uint64_t cluster_id;
    uint64_t member_id;        /* 0: no voter has own_peer, so no directory was created */
    int64_t restored_revision; /* the revision that was restored, before the bump */
    int64_t revision;          /* at which the new cluster starts */
    uint64_t wall_ms;          /* of the last applied entry; 0: none after the base backup */
    uint64_t entries;          /* log entries applied */
    struct lineage lineage;    /* of the restored state */
    bool is_fenced;            /* the cluster was fenced at the recovery target */
};

/* Fails if a replay has ended in a fenced state although the operator asked for the latest one,
 * without naming a timeline. A successor may have later writes that this repository lacks. */
bool recovery_check_fence(const struct catalog *catalog, const struct recovery_target *target,
                          const struct succession *replayed, struct error *error) MUST_USE;

bool recovery_run(const struct recovery_options *options, struct recovery_result *ret_result,
                  struct error *error) MUST_USE;

#endif

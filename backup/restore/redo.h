/* redo.h: rolls a replay (replay.h) forward to a recovery target.
 *
 * plan_make chooses the base backup to start from, and estimates how much log follows. redo_run
 * applies the log up to the target, reading ahead while it applies. Whenever it passes the position
 * of another base backup, it compares the state with that backup's hash.
 *
 * No reader succeeds with less than was requested. redo_run fails if it stops short of both its
 * target and the last entry that the catalog has ever seen, and a catalog fails at each of its
 * limits. redo_run also fails if the target is a revision that a bump has skipped, or a time that
 * the log's timestamps make ambiguous (timestamps.h).
 *
 * If the catalog inherits, the replay leaves each ancestor's log at the fork, compares the state
 * with the child's record, and continues with the child's log.
 *
 * Thread:   one at a time; blocking. Runs the loop, which must have no other work.
 * Bounds:   memory: one segment per handle, plus one.
 * Errors:   false; `error` names the missing or damaged object, and what can still be restored. */
#ifndef BACKUP_RESTORE_REDO_H
#define BACKUP_RESTORE_REDO_H

#include "backup/restore/recovery_target.h"
#include "backup/restore/replay.h"
#include "base/error.h"

struct plan {
    struct recovery_target recovery_target;
    const struct base *base; /* in the catalog */
    uint64_t log_bytes;      /* upper bound on the stored bytes to read */
    struct catalog_end end;  /* of the archive */
};

/* The catalog must reach back to the target (recovery_target_load).
 * Fails for a target outside the archive, and says what the archive spans. A time after the last
 * change resolves to that change, because an idle cluster archives nothing. */
bool plan_make(const struct catalog *catalog, const struct recovery_target *target,
               struct plan *ret_plan, struct error *error) MUST_USE;

/* For an automatic restore, which must continue the current timeline. Fails if the log ends before
 * that has begun, unless it began with a restore of the same state. */
bool plan_check_repeatable(const struct catalog *catalog, const struct plan *plan,
                           struct error *error) MUST_USE;

/* Calls `warn` for each reason why the result may be less than the operator expects. */
void plan_warn(const struct catalog *catalog, const struct plan *plan,
               void (*warn)(void *owner, const char *text), void *owner);

/* Receives one change of a key, and the entry that caused it. The slices are valid during the
 * call. */
typedef bool redo_change_fn(void *owner, const struct kv_record *change,
                            const struct entry_header *entry, struct slice payload);

enum { REDO_HANDLES_MAX = 16 };

struct redo_options {
    bool with_uncommitted;   /* also apply the log tails of demoted members (tail.h) */
    struct catalog *catalog; /* listed again if the leader bundles segments meanwhile */
    /* Handles of the catalog's repository, for reading segments in parallel to hide latency. If
     * handle_count is 0, the catalog's own handle is used. */
    struct repository *const *handles;
    size_t handle_count;
    struct loop *loop; /* needs one IO_POOL_REMOTE thread per handle */
    struct recovery_target recovery_target;
    void (*progress)(void *owner, uint64_t bytes); /* of plan.log_bytes; may be NULL */
    redo_change_fn *on_change;                     /* may be NULL; false stops the replay */
    void *owner;
};

struct redo_result {
    size_t bases_verified; /* base backups whose state hash was compared */
    bool is_broken; /* the log has a gap or a damaged segment; everything before it was applied */
    uint64_t entries;
    /* The last entries of two kinds that may not change the revision; 0: none. */
    uint64_t auth_index;  /* changed users, roles, or whether authentication is enabled */
    uint64_t lease_index; /* granted or revoked a lease for a client */
    uint64_t wall_ms;     /* of the last applied entry; 0: none */
};

bool redo_run(struct replay *replay, const struct redo_options *options,
              struct redo_result *ret_result, struct error *error) MUST_USE;

#endif

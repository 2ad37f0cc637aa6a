/* recovery.h: makes a new member's data directory (server/backup/restore/directory.h) from the
 * archive.
 *
 * All members of the new cluster are made with the same moment and the same flags.
 * Thread:   one at a time; blocking. Runs the loop, which must have no other work.
 * Bounds:   those of replay.h and play.h.
 * Errors:   false, and `error` says what is wrong and what to do. Nothing is left then. */
#ifndef SERVER_BACKUP_RESTORE_RECOVERY_H
#define SERVER_BACKUP_RESTORE_RECOVERY_H

#include "base/error.h"
#include "server/backup/restore/directory.h"
#include "server/backup/restore/play.h"

struct recovery_options {
    struct directory_options directory;
    struct catalog *catalog; /* as in play.h */
    struct repository *const *handles;
    size_t handle_count;
    const struct plan *plan;
    uint64_t bump_revisions;
    /* First with the bytes of the complete state, then with those of the log. May be NULL. */
    void (*progress)(void *owner, bool is_log, uint64_t bytes, uint64_t total);
    void *owner;
};

struct recovery_result {
    uint64_t cluster_id;
    uint64_t member_id;
    int64_t restored_revision; /* the newest that clients have seen of this state */
    int64_t revision;          /* at which the cluster begins */
    uint64_t wall_ms;          /* of the last entry of the log; 0: the state has none behind it */
    uint64_t entries;          /* of the log that were applied */
};

bool recovery_run(const struct recovery_options *options, struct recovery_result *ret_result,
                  struct error *error) MUST_USE;

#endif

/* staged_restore.h: the directory in which --restore-if-empty prepares a member's data
 * (auto_restore.h), while a blank node still runs in the data directory.
 *
 * It is built as DATA_DIR/member.holdfast-restore, and a single rename installs it, so a crash
 * leaves the data directory either blank or completely restored. A start never installs what it
 * finds there, because the checks that allowed the restore are out of date by then.
 *
 * Thread:   one at a time; blocking.
 * Bounds:   those of recovery.h.
 * Errors:   false, with a message and a hint in `error`. */
#ifndef SERVER_DAEMON_STAGED_RESTORE_H
#define SERVER_DAEMON_STAGED_RESTORE_H

#include "server/backup/restore/recovery.h"
#include "server/backup/restore/worker_pool.h"
#include "server/daemon/options.h"

/* Fails if a rename could not replace the data directory, which need not exist. */
bool staged_restore_check(const char *member_dir, struct error *error) MUST_USE;

/* The simulator has its own, because its members' disks are not real. */
struct staged_restore_ops {
    /* Restores the latest state with the membership that the archive ends with. own_peer,
     * ret_archived and the result are as in recovery.h. */
    bool (*build)(const struct options *flags,
                  struct repository *const handles[WORKER_POOL_HANDLES_MAX], uint64_t cluster_id,
                  const struct membership_urls *own_peer, struct membership *ret_archived,
                  struct recovery_result *ret_result, struct error *error);
    /* Removes the directory, finished or not. Call while the data directory is locked. */
    void (*discard)(const char *member_dir);
};

extern const struct staged_restore_ops staged_restore_on_disk;

/* Replaces the data directory. Fails unless that is empty. */
bool staged_restore_install(struct io *io, const char *member_dir, struct error *error) MUST_USE;

#endif

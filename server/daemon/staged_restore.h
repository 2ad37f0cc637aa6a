/* staged_restore.h: the directory in which --if-empty=restore prepares a member's data
 * (auto_restore.h), while a blank node still runs in the data directory.
 *
 * That directory is member.next (state/lifecycle/switch.h).
 *
 * Thread:   one at a time; blocking.
 * Bounds:   those of recovery.h.
 * Errors:   false, with a message and a hint in `error`. */
#ifndef SERVER_DAEMON_STAGED_RESTORE_H
#define SERVER_DAEMON_STAGED_RESTORE_H

#include "backup/restore/recovery.h"
#include "backup/restore/worker_pool.h"
#include "server/daemon/options.h"

/* Fails if a rename could not replace the data directory, which need not exist. */
bool staged_restore_check(const char *member_dir, struct error *error) MUST_USE;

/* Restores the latest state with the membership that the archive ends with. own_peer, ret_archived
 * and the result are as in recovery.h. The simulator has its own, because its disks are not real.
 */
typedef bool staged_restore_fn(const struct options *flags,
                               struct repository *const handles[WORKER_POOL_HANDLES_MAX],
                               uint64_t cluster_id, const struct membership_urls *own_peer,
                               struct membership *ret_archived, struct recovery_result *ret_result,
                               struct error *error);

staged_restore_fn staged_restore_build;

#endif

/* fallback.h: opens a replay at a complete state, even if a file of it is missing or damaged.
 *
 * The same state is then made from an older one and the log between the two, and compared with the
 * hash in its manifest.
 *
 * Thread:   one at a time; blocking. Runs the loop, which must have no other work.
 * Bounds:   those of replay.h and play.h. A state that fails is read twice.
 * Errors:   false, and `error` names the file, and what can still be restored. */
#ifndef SERVER_BACKUP_RESTORE_FALLBACK_H
#define SERVER_BACKUP_RESTORE_FALLBACK_H

#include "base/error.h"
#include "server/backup/restore/play.h"

/* As replay_open. options->base is in the catalog of `play`, whose callbacks are not called. If an
 * older state was used, the catalog's `fallback` says so, and the caller tells the operator. */
bool fallback_open(struct replay **ret_replay, const struct replay_options *options,
                   const struct play_options *play, struct error *error) MUST_USE;

#endif

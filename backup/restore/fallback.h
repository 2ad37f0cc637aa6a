/* fallback.h: opens a replay at a base backup, even if one of its files is missing or damaged.
 *
 * In that case the same state is rebuilt from an older base backup and the log in between, and
 * compared with the hash in the manifest.
 *
 * Thread:   one at a time; blocking. Runs the loop, which must have no other work.
 * Bounds:   those of replay.h and redo.h. A base backup that fails is read twice.
 * Errors:   false; `error` names the file, and what can still be restored. */
#ifndef BACKUP_RESTORE_FALLBACK_H
#define BACKUP_RESTORE_FALLBACK_H

#include "backup/restore/redo.h"
#include "base/error.h"

/* Like replay_open. options->base must be in the catalog of `redo`, whose callbacks are not called.
 * If an older base backup was used, the catalog's `fallback` is set, and the caller should warn the
 * operator. */
bool fallback_open(struct replay **ret_replay, const struct replay_options *options,
                   const struct redo_options *redo, struct error *error) MUST_USE;

#endif

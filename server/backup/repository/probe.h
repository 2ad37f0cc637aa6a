/* probe.h: finds out whether a repository keeps what it promises, before a backup depends on it.
 *
 * Some servers accept a condition and ignore it. Then two members would replace each other's files,
 * and nobody would see it before the restore. Thread: that of the repository's handle; blocks.
 * Errors: an enum, and one line in `error`. */
#ifndef SERVER_BACKUP_REPOSITORY_PROBE_H
#define SERVER_BACKUP_REPOSITORY_PROBE_H

#include "base/assert.h"
#include "base/error.h"
#include "server/backup/repository/repository.h"

/* Puts a small object, reads, lists and removes it. It may stay when removing is not allowed. */
enum repository_err probe_run(struct repository *repository, struct error *error) MUST_USE;

#endif

/* probe.h: checks that a repository provides the required guarantees, before a backup depends on
 * it.
 *
 * Some servers accept a conditional write but ignore the condition. Two members would then
 * overwrite each other's files, which would go unnoticed until a restore.
 *
 * Thread:   that of the repository handle; blocking.
 * Errors:   an enum, with a message in `error`. */
#ifndef BACKUP_REPOSITORY_PROBE_H
#define BACKUP_REPOSITORY_PROBE_H

#include "backup/repository/repository.h"
#include "base/assert.h"
#include "base/error.h"

/* Writes, reads, lists and removes a small object. The object remains if removal is not
 * permitted. */
enum repository_err probe_run(struct repository *repository, struct error *error) MUST_USE;

#endif

/* catalog_remove.h: removes files of the log from a repository, several at a time.
 *
 * Thread:   one at a time; blocking.
 * Errors:   false, and a message. The result still counts what was removed. */
#ifndef SERVER_BACKUP_RESTORE_CATALOG_REMOVE_H
#define SERVER_BACKUP_RESTORE_CATALOG_REMOVE_H

#include "server/backup/format/catalog.h"
#include "server/backup/restore/worker_pool.h"

struct catalog_removed {
    size_t files;
    uint64_t bytes;
    size_t locked; /* they stay: the repository still has to keep them */
};

/* Removes files of the log, by their numbers in the catalog. */
bool catalog_log_remove(const struct catalog *c, const struct worker_pool *worker_pool,
                        const size_t *numbers, size_t count, struct catalog_removed *ret_removed,
                        struct error *error) MUST_USE;

#endif

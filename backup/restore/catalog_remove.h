/* catalog_remove.h: removes log files from a repository, in parallel.
 *
 * Thread:   one at a time; blocking.
 * Errors:   false, with a message in `error`. The result still counts what was removed. */
#ifndef BACKUP_RESTORE_CATALOG_REMOVE_H
#define BACKUP_RESTORE_CATALOG_REMOVE_H

#include "backup/format/catalog.h"
#include "backup/restore/worker_pool.h"

struct catalog_removed {
    size_t files;
    uint64_t bytes;
    size_t locked; /* not removed because of object lock */
};

/* Removes the log files at these positions in the catalog. */
bool catalog_log_remove(const struct catalog *c, const struct worker_pool *worker_pool,
                        const size_t *numbers, size_t count, struct catalog_removed *ret_removed,
                        struct error *error) MUST_USE;

#endif

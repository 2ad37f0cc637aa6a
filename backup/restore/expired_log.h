/* expired_log.h: finds and removes the log files that the retention policy does not keep.
 *
 * This lists the repository itself, because a catalog omits the copies of bundled files, and would
 * not hold years of log. Files are removed newest first. An interrupted run thus leaves a gap, but
 * only in the part of the log that has expired.
 *
 * Thread:   one at a time; blocking. Runs the loop, which must have no other work.
 * Bounds:   memory: 2 MiB, however many files there are.
 * Errors:   false, with a message in `error`. The totals still count what was removed. */
#ifndef BACKUP_RESTORE_EXPIRED_LOG_H
#define BACKUP_RESTORE_EXPIRED_LOG_H

#include "backup/format/catalog.h"
#include "backup/format/retention.h"
#include "backup/restore/worker_pool.h"

struct expired_log {
    const struct catalog *catalog;
    const struct retention_base *bases; /* as in the catalog, after retention_evaluate */
    const struct worker_pool *remover;  /* NULL: nothing is removed */
    uint64_t kept_index; /* files that start at or before this entry are kept regardless */
    uint64_t floor_index; /* an earlier run has dealt with the files before this entry */
    uint64_t duration_ms; /* of the log from there to the window, roughly */
    void (*progress)(void *owner, uint64_t bytes, uint64_t total); /* of the removal; may be NULL */
    void *owner;
    /* Results. */
    bool *follows_expired; /* per base backup: some log since its predecessor has expired */
    size_t files;
    uint64_t bytes;
    size_t locked; /* not removed because of object lock */
    /* A later run may begin here, if expired_log_holds has not changed. Without a remover, it is
     * below the expired files. */
    uint64_t next_floor_index;
};

/* Call first without a remover. A later call removes only what that one has announced in
 * follows_expired. */
bool expired_log_sweep(struct expired_log *log, struct error *error) MUST_USE;

/* Returns a checksum of all that keeps any log before an entry, such as restore points. */
uint64_t expired_log_holds(const struct retention_base *bases, uint64_t kept_index, uint64_t index);

#endif

/* prune.h: removes what a line of the archive need not keep (server/backup/format/retention.h).
 *
 * Nothing is removed because of another object unless that object's whole content was verified,
 * signature and body, and shown to replace it. Base backups are verified here (verify_base), and
 * segment bundles in merge.h. The signature of an encrypted body is inside the encryption, so the
 * repository's keys must be able to decrypt.
 *
 * First the manifest of a complete state goes, then its files: whoever restores meanwhile finds all
 * of it or nothing. An interrupted run leaves files that nobody needs; the next one removes them.
 *
 * Thread:   one at a time; blocking. Runs the loop, which must have no other work.
 * Errors:   false, and one line in `error`. What was removed until then was not needed. */
#ifndef SERVER_BACKUP_RESTORE_PRUNE_H
#define SERVER_BACKUP_RESTORE_PRUNE_H

#include "base/error.h"
#include "server/backup/format/catalog.h"
#include "server/backup/format/restore_point.h"
#include "server/backup/format/retention.h"
#include "server/backup/restore/worker_pool.h"

struct prune_options {
    const struct catalog *catalog;
    struct worker_pool worker_pool; /* of the catalog's repository */
    struct retention_rules rules;
    uint64_t now_ms; /* of this machine: a change from the future cannot make everything old */
    bool is_dry;     /* only counts */
    bool is_forced;  /* accepts a shorter window, and what the guard has found */
    uint64_t first_window_ms; /* counts as the window before, if the line has no note of one */
};

struct prune_result {
    size_t bases_kept;
    size_t bases_removed;
    size_t objects_removed;
    uint64_t bytes_removed;
    size_t objects_locked; /* should go, but the repository still has to keep them */
    uint64_t since_ms;     /* from here on, every moment can be restored */
    bool is_held;          /* it failed because of the guard's alarm (anomaly.h) */
};

bool prune_run(const struct prune_options *options, struct prune_result *ret_result,
               struct error *error) MUST_USE;

#endif

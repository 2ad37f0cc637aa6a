/* prune.h: removes the objects of a timeline that the retention policy does not keep
 * (backup/format/retention.h).
 *
 * Nothing is removed because of another object unless that object's whole content was verified,
 * signature and body, and shown to replace it. Here, that is a base backup (verify_base).
 * The signature of an encrypted body is inside the encryption, so the
 * repository's keys must be able to decrypt.
 *
 * The manifest of a base backup is removed before its files, so a concurrent restore finds either
 * all of it or nothing. An interrupted run leaves orphaned files, which the next run removes.
 *
 * Thread:   one at a time; blocking. Runs the loop, which must have no other work.
 * Errors:   false, with a message in `error`. Anything already removed was not needed. */
#ifndef BACKUP_RESTORE_PRUNE_H
#define BACKUP_RESTORE_PRUNE_H

#include "backup/format/catalog.h"
#include "backup/format/restore_point.h"
#include "backup/format/retention.h"
#include "backup/restore/worker_pool.h"
#include "base/error.h"

struct prune_options {
    struct catalog *catalog;        /* is extended as needed */
    struct worker_pool worker_pool; /* of the catalog's repository */
    struct retention_rules rules;
    uint64_t now_ms; /* local time, so that a future timestamp cannot make everything look old */
    bool is_dry;     /* only count */
    bool is_forced;  /* accept a shorter window */
    uint64_t first_window_ms; /* the previous window to assume if none is recorded */
};

struct prune_result {
    size_t bases_kept;
    size_t bases_removed;
    size_t objects_removed;
    uint64_t bytes_removed;
    size_t objects_locked; /* expired, but still protected by object lock */
    uint64_t since_ms;     /* start of the recovery window */
    bool is_held;          /* the window was extended for an open incident */
};

bool prune_run(const struct prune_options *options, struct prune_result *ret_result,
               struct error *error) MUST_USE;

#endif

/* verify.h: reads what a line of the archive holds, or today's share of it (sample.h), and finds
 * out whether a restore would succeed: every file is whole, genuine and in its place, and the log
 * has no gap. Before the window there may be gaps: prune.h makes them.
 *
 * Thread:   one at a time; blocking. Runs the loop, which must have no other work.
 * Bounds:   memory: an object for each handle.
 * Errors:   what is wrong with the backup goes to `problem`. False: the repository did not answer,
 * and `error` has one line. */
#ifndef SERVER_BACKUP_RESTORE_VERIFY_H
#define SERVER_BACKUP_RESTORE_VERIFY_H

#include "base/error.h"
#include "server/backup/format/catalog.h"
#include "server/backup/restore/sample.h"
#include "server/backup/restore/worker_pool.h"

struct verify_options {
    struct catalog *catalog;        /* read again if `backup prune` merges what was to be read */
    struct worker_pool worker_pool; /* of the catalog's repository */
    struct sample sample;
    uint64_t window_ms; /* before the newest change */
    void (*problem)(void *owner, const char *text);
    void (*progress)(void *owner, uint64_t bytes, uint64_t total); /* may be NULL */
    void *owner;
};

struct verify_result {
    size_t objects; /* that were read whole */
    uint64_t bytes; /* as they are stored */
    size_t problems;
    uint64_t since_ms; /* from here on, every moment can be restored, if what was not read is whole;
                          0: none can */
    uint64_t until_ms; /* the newest moment that can be restored; 0: none can */
};

bool verify_run(const struct verify_options *options, struct verify_result *ret_result,
                struct error *error) MUST_USE;

/* Reads every file of one base backup. False unless all of it is authentic and complete. */
bool verify_base(const struct worker_pool *worker_pool, const struct base *base,
                 struct error *error) MUST_USE;

#endif

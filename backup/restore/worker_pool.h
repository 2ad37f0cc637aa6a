/* worker_pool.h: runs one operation on many objects of a repository, in parallel over several
 * handles. With the latency of an object store, doing so sequentially would take hours.
 *
 * Thread:   one at a time; blocking. Runs the loop, which must have no other work.
 * Bounds:   memory: one item per handle.
 * Errors:   false, with a message in `error`. */
#ifndef BACKUP_RESTORE_WORKER_POOL_H
#define BACKUP_RESTORE_WORKER_POOL_H

#include "backup/repository/repository.h"
#include "base/error.h"

struct loop;

enum { WORKER_POOL_HANDLES_MAX = 16 };

struct worker_pool {
    struct loop *loop;                 /* needs one IO_POOL_REMOTE thread per handle */
    struct repository *const *handles; /* of one repository */
    size_t handle_count;               /* > 0 */
};

/* Opens the handles for a pool. Call worker_pool_handles_close even after a failure. The keys and
 * the URL are as in repository.h. */
bool worker_pool_handles_open(struct repository *handles[WORKER_POOL_HANDLES_MAX],
                              repository_open_fn *open, const char *url,
                              const struct backup_keys *keys, struct error *error) MUST_USE;
void worker_pool_handles_close(struct repository *handles[WORKER_POOL_HANDLES_MAX]);

struct worker_pool_task {
    size_t count;      /* number of objects */
    size_t item_bytes; /* size of the result for one object */
    /* Runs in a job: processes object `number`, and fills in the zeroed item. */
    void (*run)(void *owner, struct repository *r, size_t number, void *item);
    /* Receives the items in order. Once it returns false, no more jobs start, but it still receives
     * the items of those in flight. */
    bool (*take)(void *owner, size_t number, void *item);
    void *owner;
};

/* Also returns false if `take` did, in which case `take` has set the error. */
bool worker_pool_run(const struct worker_pool *worker_pool, const struct worker_pool_task *task,
                     struct error *error) MUST_USE;

#endif

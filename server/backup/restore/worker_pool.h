/* worker_pool.h: does one thing to many objects of a repository, over several handles at once. A
 * bucket takes its time for each call, so one after the other would take hours.
 *
 * Thread:   one at a time; blocking. Runs the loop, which must have no other work.
 * Bounds:   memory: an item for each handle.
 * Errors:   false, and one line in `error`. */
#ifndef SERVER_BACKUP_RESTORE_WORKER_POOL_H
#define SERVER_BACKUP_RESTORE_WORKER_POOL_H

#include "base/error.h"
#include "server/backup/repository/repository.h"

struct loop;

enum { WORKER_POOL_HANDLES_MAX = 16 };

struct worker_pool {
    struct loop *loop;                 /* with as many threads for IO_LANE_REMOTE as handles */
    struct repository *const *handles; /* of one repository */
    size_t handle_count;               /* > 0 */
};

/* Opens the handles of a crew; worker_pool_handles_close is due in any case. Keys and URL as in
 * repository.h. */
bool worker_pool_handles_open(struct repository *handles[WORKER_POOL_HANDLES_MAX], const char *url,
                              const struct backup_keys *keys, struct error *error) MUST_USE;
void worker_pool_handles_close(struct repository *handles[WORKER_POOL_HANDLES_MAX]);

struct worker_pool_task {
    size_t count;      /* of the objects */
    size_t item_bytes; /* what is known of one */
    /* In a job: does it to the object of this number, and fills the item, which is zeroed. */
    void (*run)(void *owner, struct repository *r, size_t number, void *item);
    /* In the order of the numbers. After it has returned false nothing more is begun, but it still
     * gets the items that were under way. */
    bool (*take)(void *owner, size_t number, void *item);
    void *owner;
};

/* False also when `take` has returned false: then it has written the error. */
bool worker_pool_run(const struct worker_pool *worker_pool, const struct worker_pool_task *task,
                     struct error *error) MUST_USE;

#endif

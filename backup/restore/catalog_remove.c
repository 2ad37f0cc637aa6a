#include "backup/restore/catalog_remove.h"

struct removals {
    const struct catalog *catalog;
    const size_t *numbers;
    struct catalog_removed removed;
    struct error *error;
};

struct removal {
    enum repository_err err;
    struct error why;
};

static void file_remove(void *owner, struct repository *r, size_t number, void *item)
{
    const struct removals *removals = owner;
    const struct catalog *c = removals->catalog;
    struct removal *removal = item;
    struct path_log file = c->segments[removals->numbers[number]].file;
    removal->err = repository_remove(r, path_log(&c->timeline.id, file).text);
    if (removal->err != REPOSITORY_OK)
        error_set(&removal->why, "%s", repository_error(r));
}

static bool on_removed(void *owner, size_t number, void *item)
{
    struct removals *removals = owner;
    const struct removal *removal = item;
    if (removal->err == REPOSITORY_OK) {
        removals->removed.files++;
        removals->removed.bytes += removals->catalog->segments[removals->numbers[number]].bytes;
    }
    removals->removed.locked += removal->err == REPOSITORY_E_LOCKED;
    return removal->err == REPOSITORY_OK || removal->err == REPOSITORY_E_LOCKED ||
           error_set(removals->error, "%s", removal->why.message);
}

bool catalog_log_remove(const struct catalog *c, const struct worker_pool *worker_pool,
                        const size_t *numbers, size_t count, struct catalog_removed *ret_removed,
                        struct error *error)
{
    struct removals removals = { .catalog = c, .numbers = numbers, .error = error };
    const struct worker_pool_task task = { .count = count,
                                           .item_bytes = sizeof(struct removal),
                                           .run = file_remove,
                                           .take = on_removed,
                                           .owner = &removals };
    bool ok = worker_pool_run(worker_pool, &task, error);
    *ret_removed = removals.removed;
    return ok;
}

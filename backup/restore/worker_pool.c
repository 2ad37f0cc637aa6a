#include "backup/restore/worker_pool.h"

#include <stdlib.h>

#include "backup/restore/wait.h"
#include "base/assert.h"
#include "rpc/loop/loop.h"

bool worker_pool_handles_open(struct repository *handles[WORKER_POOL_HANDLES_MAX],
                              repository_open_fn *open, const char *url,
                              const struct backup_keys *keys, struct error *error)
{
    for (size_t i = 0; i < WORKER_POOL_HANDLES_MAX; i++) {
        if (open(&handles[i], url, error) != REPOSITORY_OK)
            return false;
        repository_keys_set(handles[i], keys);
    }
    return true;
}

void worker_pool_handles_close(struct repository *handles[WORKER_POOL_HANDLES_MAX])
{
    for (size_t i = 0; i < WORKER_POOL_HANDLES_MAX; i++)
        repository_close(handles[i]);
}

struct worker {
    const struct worker_pool_task *task;
    struct repository *repository;
    size_t number;
    void *item;
    struct wait wait;
    struct io_job job;
};

static void worker_run(struct io_job *job)
{
    struct worker *worker = LIST_ENTRY(job, struct worker, job);
    worker->task->run(worker->task->owner, worker->repository, worker->number, worker->item);
}

static void worker_done(struct io_job *job)
{
    wait_end(&LIST_ENTRY(job, struct worker, job)->wait);
}

static void worker_begin(struct worker *worker, struct loop *loop, size_t number)
{
    worker->number = number;
    memset(worker->item, 0, worker->task->item_bytes);
    worker->wait = (struct wait){ .loop = loop };
    io_job_start(loop_io(loop), &worker->job, IO_POOL_REMOTE, worker_run, worker_done);
}

bool worker_pool_run(const struct worker_pool *worker_pool, const struct worker_pool_task *task,
                     struct error *error)
{
    struct worker workers[WORKER_POOL_HANDLES_MAX];
    size_t begun = 0;
    bool ok = true;
    ASSERT(worker_pool->handle_count > 0 && worker_pool->handle_count <= WORKER_POOL_HANDLES_MAX);
    uint8_t *items = malloc(worker_pool->handle_count * task->item_bytes);
    if (items == NULL)
        return error_set(error, "out of memory");
    for (; begun < worker_pool->handle_count && begun < task->count; begun++) {
        workers[begun] = (struct worker){ .task = task,
                                          .repository = worker_pool->handles[begun],
                                          .item = items + begun * task->item_bytes };
        worker_begin(&workers[begun], worker_pool->loop, begun);
    }
    for (size_t i = 0; i < begun; i++) {
        struct worker *worker = &workers[i % worker_pool->handle_count];
        if (!wait_for(&worker->wait)) /* other jobs may still use the items */
            return error_set(error, "the event loop failed");
        ok = task->take(task->owner, i, worker->item) && ok;
        if (ok && begun < task->count)
            worker_begin(worker, worker_pool->loop, begun++);
    }
    free(items);
    return ok;
}

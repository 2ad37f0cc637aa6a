#include "server/backup/restore/worker_pool.h"

#include <stdlib.h>

#include "base/assert.h"
#include "rpc/loop/loop.h"
#include "server/backup/restore/wait.h"

bool worker_pool_handles_open(struct repository *handles[WORKER_POOL_HANDLES_MAX], const char *url,
                              const struct backup_keys *keys, struct error *error)
{
    for (size_t i = 0; i < WORKER_POOL_HANDLES_MAX; i++) {
        if (repository_open(&handles[i], url, error) != REPOSITORY_OK)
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

struct hand {
    const struct worker_pool_task *task;
    struct repository *repository;
    size_t number;
    void *item;
    struct wait wait;
    struct io_job job;
};

static void hand_run(struct io_job *job)
{
    struct hand *hand = LIST_ENTRY(job, struct hand, job);
    hand->task->run(hand->task->owner, hand->repository, hand->number, hand->item);
}

static void hand_done(struct io_job *job)
{
    wait_end(&LIST_ENTRY(job, struct hand, job)->wait);
}

static void hand_begin(struct hand *hand, struct loop *loop, size_t number)
{
    hand->number = number;
    memset(hand->item, 0, hand->task->item_bytes);
    hand->wait = (struct wait){ .loop = loop };
    hand->job = (struct io_job){ .run = hand_run, .done = hand_done, .lane = IO_LANE_REMOTE };
    list_init(&hand->job.link);
    io_offload(loop_io(loop), &hand->job);
}

bool worker_pool_run(const struct worker_pool *worker_pool, const struct worker_pool_task *task,
                     struct error *error)
{
    struct hand hands[WORKER_POOL_HANDLES_MAX];
    size_t begun = 0;
    bool ok = true;
    ASSERT(worker_pool->handle_count > 0 && worker_pool->handle_count <= WORKER_POOL_HANDLES_MAX);
    uint8_t *items = malloc(worker_pool->handle_count * task->item_bytes);
    if (items == NULL)
        return error_set(error, "out of memory");
    for (; begun < worker_pool->handle_count && begun < task->count; begun++) {
        hands[begun] = (struct hand){ .task = task,
                                      .repository = worker_pool->handles[begun],
                                      .item = items + begun * task->item_bytes };
        hand_begin(&hands[begun], worker_pool->loop, begun);
    }
    for (size_t i = 0; i < begun; i++) {
        struct hand *hand = &hands[i % worker_pool->handle_count];
        if (!wait_for(&hand->wait)) /* other jobs may still use the items */
            return error_set(error, "the event loop failed");
        ok = task->take(task->owner, i, hand->item) && ok;
        if (ok && begun < task->count)
            hand_begin(hand, worker_pool->loop, begun++);
    }
    free(items);
    return ok;
}

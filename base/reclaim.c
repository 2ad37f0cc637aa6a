#include "base/reclaim.h"

#include <stdlib.h>

struct reclaim {
    struct io_job job;
    void *block;
    struct arena arena;
};

static void reclaim_run(struct io_job *job)
{
    struct reclaim *r = LIST_ENTRY(job, struct reclaim, job);
    free(r->block);
    arena_done(&r->arena);
}

static void reclaim_done(struct io_job *job)
{
    free(LIST_ENTRY(job, struct reclaim, job));
}

static bool reclaim_begin(struct io *io, void *block, const struct arena *arena)
{
    struct reclaim *r = malloc(sizeof *r);
    if (!r)
        return false;
    *r = (struct reclaim){
        .job = { .run = reclaim_run, .done = reclaim_done, .pool = IO_POOL_CHUNK },
        .block = block,
        .arena = *arena,
    };
    list_init(&r->job.link);
    io_offload(io, &r->job);
    return true;
}

void reclaim_block(struct io *io, void *block, size_t size)
{
    if (size <= RECLAIM_ON_LOOP_BYTES_MAX || !reclaim_begin(io, block, &(struct arena){ 0 }))
        free(block);
}

void reclaim_arena_if_large(struct io *io, struct arena *arena)
{
    if (arena->total_bytes > RECLAIM_ON_LOOP_BYTES_MAX && reclaim_begin(io, NULL, arena))
        arena_init(arena, arena->bytes_max);
}

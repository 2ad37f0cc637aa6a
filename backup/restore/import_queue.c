#include "backup/restore/import_queue.h"

#include <stdlib.h>

#include "backup/restore/wait.h"
#include "rpc/loop/loop.h"

struct queued_chunk {
    enum bolt_err err;
    bool is_last;
    size_t size;
    uint8_t bytes[SNAPSHOT_CHUNK_BYTES_MAX];
};

struct import_queue {
    struct snapshot_import *import;
    struct io_job job; /* fills the chunk at `made` */
    struct wait wait;  /* ends with the job */
    bool is_running;
    bool has_ended; /* no further job starts */
    uint64_t made;
    uint64_t taken; /* the consumer still uses the last of these */
    struct queued_chunk chunks[IMPORT_QUEUE_CHUNKS];
};

static void make_run(struct io_job *job)
{
    struct import_queue *q = LIST_ENTRY(job, struct import_queue, job);
    struct queued_chunk *chunk = &q->chunks[q->made % IMPORT_QUEUE_CHUNKS];
    struct slice bytes = {};
    chunk->err = snapshot_import_next(q->import, &bytes, &chunk->is_last);
    chunk->size = bytes.size;
    slice_copy(chunk->bytes, bytes);
}

static void make_done(struct io_job *job);

static void make_begin(struct import_queue *q)
{
    if (q->is_running || q->has_ended || q->made - q->taken == IMPORT_QUEUE_CHUNKS - 1)
        return;
    q->is_running = true;
    io_job_start(loop_io(q->wait.loop), &q->job, IO_POOL_COMPRESS, make_run, make_done);
}

static void make_done(struct io_job *job)
{
    struct import_queue *q = LIST_ENTRY(job, struct import_queue, job);
    const struct queued_chunk *chunk = &q->chunks[q->made++ % IMPORT_QUEUE_CHUNKS];
    q->has_ended |= chunk->err != BOLT_OK || chunk->is_last;
    q->is_running = false;
    wait_end(&q->wait);
    make_begin(q);
}

struct import_queue *import_queue_new(struct loop *loop, struct snapshot_import *import)
{
    struct import_queue *q = calloc(1, sizeof *q);
    if (q == nullptr)
        return nullptr;
    q->import = import;
    q->wait.loop = loop;
    make_begin(q);
    return q;
}

static bool job_await(struct import_queue *q)
{
    q->wait.is_over = false;
    return wait_for(&q->wait);
}

void import_queue_free(struct import_queue *q)
{
    if (q == nullptr)
        return;
    q->has_ended = true;
    bool is_idle = !q->is_running || job_await(q);
    ASSERT(is_idle); /* or the job would write to freed memory */
    free(q);
}

enum bolt_err import_queue_next(struct import_queue *q, struct slice *ret_chunk, bool *ret_last)
{
    ASSERT(q->taken < q->made || q->is_running);
    if (q->taken == q->made && !job_await(q))
        return BOLT_E_IO;
    const struct queued_chunk *chunk = &q->chunks[q->taken++ % IMPORT_QUEUE_CHUNKS];
    *ret_chunk = slice_of(chunk->bytes, chunk->size);
    *ret_last = chunk->is_last;
    make_begin(q);
    return chunk->err;
}

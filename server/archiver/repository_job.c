#include "server/archiver/repository_job.h"

#include "backup/repository/local.h"
#include "base/assert.h"
#include "base/number.h"
#include "server/cluster/move.h"

enum { PROGRESS_POLL_MS = 500 };

void repository_job_init(struct repository_job *job, const struct repository_job_options *options)
{
    *job = (struct repository_job){ .options = *options };
}

bool repository_job_may_begin(const struct repository_job *job, uint64_t now_ms, uint64_t *wake_ms)
{
    if (job->is_running || job->is_stopped)
        return false; /* the job's completion triggers a turn */
    if (now_ms >= job->not_before_ms)
        return true;
    if (job->not_before_ms < *wake_ms)
        *wake_ms = job->not_before_ms;
    return false;
}

static bool repository_prepare(struct repository_job *job)
{
    const struct repository_job_options *o = &job->options;
    if (job->objection)
        return error_set(&job->error, "%s", job->objection);
    if (!job->repository) {
        struct repository *opened;
        if (o->open(&opened, o->url, &job->error) != REPOSITORY_OK)
            return false;
        repository_keys_set(opened, o->keys);
        job->is_local = repository_url_is_local(o->url);
        /* Stored before is_stopped is read, so that either this thread sees the stop, or
         * repository_job_stop sees the handle. That needs sequential consistency. */
        job->repository = opened;
    }
    if (job->is_stopped)
        return false;
    job->is_checked = job->is_checked || !o->check || o->check(job->repository, &job->error);
    return job->is_checked;
}

static void job_run(struct io_job *io_job)
{
    struct repository_job *job = LIST_ENTRY(io_job, struct repository_job, io_job);
    job->ok = repository_prepare(job) && job->run(job);
}

static void job_done(struct io_job *io_job)
{
    struct repository_job *job = LIST_ENTRY(io_job, struct repository_job, io_job);
    job->is_running = false;
    if (job->options.on_end)
        job->options.on_end(job, job->ok);
    if (!job->is_stopped)
        job->done(job, job->ok);
}

void repository_job_begin(struct repository_job *job, repository_job_run_fn *run,
                          repository_job_done_fn *done)
{
    ASSERT(!job->is_running && !job->is_stopped);
    job->run = run;
    job->done = done;
    error_clear(&job->error);
    job->objection = job->options.node ? node_move_objection(job->options.node) : NULL;
    job->is_running = true;
    job->began_ms = job->progress_ms = io_now_ms(job->options.io);
    enum io_pool pool = job->options.is_witness ? IO_POOL_WITNESS : IO_POOL_REMOTE;
    io_job_start(job->options.io, &job->io_job, pool, job_run, job_done);
}

bool repository_job_has_stalled(struct repository_job *job, uint64_t limit_ms)
{
    const struct repository *repository = job->repository;
    unsigned progress = repository ? repository_progress(repository) : job->progress;
    uint64_t now_ms = io_now_ms(job->options.io);
    if (progress != job->progress)
        job->progress_ms = now_ms;
    job->progress = progress;
    if (now_ms >= job->progress_ms + limit_ms)
        return true;
    io_wake_at(job->options.io, min_u64(job->progress_ms + limit_ms, now_ms + PROGRESS_POLL_MS));
    return false;
}

bool repository_job_is(const struct io_job *io_job)
{
    return io_job->run == job_run;
}

bool repository_job_fail(struct repository_job *job)
{
    return repository_explain(job->repository, &job->error);
}

bool repository_job_defer(struct repository_job *job, uint64_t delay_ms, const char *why)
{
    bool is_new = job->failures++ == 0 || strcmp(job->last_error.message, why) != 0;
    job->not_before_ms = io_now_ms(job->options.io) + delay_ms;
    error_set(&job->last_error, "%s", why);
    return is_new;
}

void repository_job_stop(struct repository_job *job)
{
    job->is_stopped = true;
    struct repository *repository = job->repository;
    if (job->is_running && repository)
        repository_cancel(repository);
}

void repository_job_close(struct repository_job *job)
{
    ASSERT(!job->is_running);
    repository_close(job->repository);
    job->repository = NULL;
}

#include "server/backup/archiver/repository_job.h"

#include <stdio.h>

#include "base/assert.h"
#include "base/log.h"
#include "server/backup/archiver/internal.h"

enum { RETRY_MS_MIN = 250, RETRY_MS_MAX = 5000 };

void repository_job_init(struct repository_job *e, struct archive *a, const char *what)
{
    memset(e, 0, sizeof *e);
    e->archive = a;
    e->options = &a->options;
    e->what = what;
}

bool repository_job_may_begin(const struct repository_job *e, uint64_t now_ms, uint64_t *wake_ms)
{
    if (e->is_running || e->is_stopped)
        return false; /* its end makes a turn */
    if (now_ms >= e->not_before_ms)
        return true;
    if (e->not_before_ms < *wake_ms)
        *wake_ms = e->not_before_ms;
    return false;
}

static bool repository_is_open(struct repository_job *e)
{
    struct repository *opened;
    struct error detail = { 0 };
    if (e->repository == NULL) {
        if (e->options->open(&opened, e->options->url, &detail) != REPOSITORY_OK) {
            e->detail = detail;
            return false;
        }
        repository_keys_set(opened, e->options->keys);
        e->repository = opened; /* before is_stopped is read: one of the two sees the other */
    }
    return !e->is_stopped;
}

static void job_run(struct io_job *job)
{
    struct repository_job *e = LIST_ENTRY(job, struct repository_job, job);
    e->ok = repository_is_open(e) && e->run(e);
}

static void note_failure(struct repository_job *e)
{
    uint64_t pause_ms = (uint64_t)RETRY_MS_MIN << (e->failures < 8 ? e->failures : 8);
    e->not_before_ms =
        io_now_ms(e->options->io) + (pause_ms < RETRY_MS_MAX ? pause_ms : RETRY_MS_MAX);
    e->archive->counters.failures++;
    if (e->failures++ == 0 || strcmp(e->trouble.message, e->detail.message) != 0)
        LOG_WARNF("the backup repository fails; this is tried again", log_text("what", e->what),
                  log_text("why", e->detail.message));
    e->trouble = e->detail;
}

static void job_done(struct io_job *job)
{
    struct repository_job *e = LIST_ENTRY(job, struct repository_job, job);
    e->is_running = false;
    if (!e->ok && !e->is_stopped) {
        note_failure(e);
    } else if (e->ok && e->failures > 0) {
        LOG_INFOF("the backup repository works again", log_text("what", e->what));
        e->failures = 0;
        error_clear(&e->trouble);
    }
    struct archive *a = e->archive;
    if (!e->is_stopped) /* otherwise the node may be gone */
        e->done(e, e->ok);
    archive_on_job_end(a);
}

void repository_job_begin(struct repository_job *e, bool (*run)(struct repository_job *e),
                          void (*done)(struct repository_job *e, bool ok))
{
    ASSERT(!e->is_running && !e->is_stopped);
    e->run = run;
    e->done = done;
    error_clear(&e->detail);
    e->is_running = true;
    e->job = (struct io_job){ .run = job_run, .done = job_done, .lane = IO_LANE_REMOTE };
    list_init(&e->job.link);
    io_offload(e->options->io, &e->job);
}

bool repository_job_fail(struct repository_job *e)
{
    return error_set(&e->detail, "%s", repository_detail(e->repository));
}

void repository_job_stop(struct repository_job *e)
{
    e->is_stopped = true;
    struct repository *repository = e->repository;
    if (e->is_running && repository != NULL)
        repository_cancel(repository);
}

void repository_job_close(struct repository_job *e)
{
    ASSERT(!e->is_running);
    repository_close(e->repository);
    e->repository = NULL;
}

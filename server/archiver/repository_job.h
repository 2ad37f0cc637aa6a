/* repository_job.h: runs blocking repository calls off the loop, one job at a time, on one handle.
 *
 * The first job opens the handle, and later ones try again until that succeeds. The archiver, the
 * standby and the demotion check each choose their own retry delay (repository_job_defer).
 *
 * Owner:    the caller (embedded).
 * Lifetime: repository_job_init; repository_job_stop before the node closes; repository_job_close
 *           once is_running is false.
 * Thread:   the loop's, except for `open`, `check` and `run`.
 * Errors:   `done` gets false, and `error` has the reason. */
#ifndef SERVER_ARCHIVER_REPOSITORY_JOB_H
#define SERVER_ARCHIVER_REPOSITORY_JOB_H

#include <stdatomic.h>

#include "base/error.h"
#include "server/archiver/archive.h"

/* After this long without progress, a job counts as failing, although it keeps running. */
enum { REPOSITORY_JOB_STALL_MS = 10000 };

struct repository_job;

typedef bool repository_job_run_fn(struct repository_job *job);
typedef void repository_job_done_fn(struct repository_job *job, bool ok);

struct repository_job_options {
    struct io *io;
    const struct node *node;        /* optional; jobs fail while it has a node_move_objection */
    const char *url;                /* borrowed */
    const struct backup_keys *keys; /* borrowed; NULL: nothing is encrypted or signed */
    repository_open_fn *open;
    bool is_witness; /* jobs run in IO_POOL_WITNESS */
    /* Optional. Every job fails without running until the repository has passed this check once. */
    bool (*check)(struct repository *repository, struct error *error);
    /* Optional. Precedes each `done`, and is also called after repository_job_stop. */
    repository_job_done_fn *on_end;
    void *owner;
};

struct repository_job {
    struct repository_job_options options;
    bool is_running;
    uint64_t began_ms; /* of the latest job */
    uint32_t failures; /* consecutive; the owner resets this and last_error */
    struct error last_error;
    uint64_t not_before_ms; /* for the next job */
    atomic_bool is_stopped;
    atomic_bool is_local; /* backup/repository/local.h; false until the repository is open */
    /* Owned by the job while it runs. The loop may only cancel the repository. */
    struct repository *_Atomic repository; /* NULL: not open */
    struct error error;
    /* Internal. */
    repository_job_run_fn *run;
    repository_job_done_fn *done;
    const char *objection;
    unsigned progress;    /* of the repository, when it was last polled */
    uint64_t progress_ms; /* when that had changed, or the job began */
    bool is_checked;
    bool ok;
    struct io_job io_job;
};

void repository_job_init(struct repository_job *job, const struct repository_job_options *options);

/* Whether a job may start now. If it is too early, lowers *wake_ms to the earliest start time. */
bool repository_job_may_begin(const struct repository_job *job, uint64_t now_ms, uint64_t *wake_ms);

/* `run` is skipped if the repository cannot be opened. `done` is skipped after repository_job_stop,
 * because the node may be gone. */
void repository_job_begin(struct repository_job *job, repository_job_run_fn *run,
                          repository_job_done_fn *done);

/* Whether the running job has made no progress for `limit_ms`. Call it in every turn; until it
 * returns true, it schedules the turns that it needs. */
bool repository_job_has_stalled(struct repository_job *job, uint64_t limit_ms);

/* Whether this is a repository job. The simulator makes those hang. */
bool repository_job_is(const struct io_job *io_job);

/* For `run`: copies the repository's last error to `error`, and returns false. */
bool repository_job_fail(struct repository_job *job);

/* Records a failure and delays the next job. Returns whether the failure is worth logging: it is
 * the first, or its reason has changed. */
bool repository_job_defer(struct repository_job *job, uint64_t delay_ms, const char *why);

/* Cancels the running job, and prevents any further ones. */
void repository_job_stop(struct repository_job *job);
void repository_job_close(struct repository_job *job);

#endif

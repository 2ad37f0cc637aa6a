/* repository_job.h: calls of a repository in jobs, one at a time over one handle.
 *
 * The handle is opened by the first job that needs it. After a failure the next errand has to wait,
 * each time longer.
 * Owner: the archive, in place. Thread: the loop's, except errand.run. */
#ifndef SERVER_BACKUP_ARCHIVER_REPOSITORY_JOB_H
#define SERVER_BACKUP_ARCHIVER_REPOSITORY_JOB_H

#include <stdatomic.h>

#include "base/error.h"
#include "server/backup/archiver/archive.h"
#include "server/backup/format/stored.h"

struct repository_job {
    struct archive *archive;
    const struct archive_options *options;
    const char *what;                      /* for the log: what it does */
    struct repository *_Atomic repository; /* NULL: not open. For the job, except for a cancel */
    atomic_bool is_stopped;
    bool is_running;
    uint32_t failures; /* in a row */
    uint64_t not_before_ms;
    struct error trouble; /* of the last failure; "": there was none since */
    /* In the job: false, with `detail`, when the repository has failed. */
    bool (*run)(struct repository_job *e);
    /* On the loop, unless the errand was stopped. `ok`: what run returned. */
    void (*done)(struct repository_job *e, bool ok);
    bool ok;
    struct error detail;
    struct io_job job;
};

void repository_job_init(struct repository_job *e, struct archive *a, const char *what);

/* Whether one may begin. Otherwise *wake_ms becomes the time to ask again, if it is later. */
bool repository_job_may_begin(const struct repository_job *e, uint64_t now_ms, uint64_t *wake_ms);
void repository_job_begin(struct repository_job *e, bool (*run)(struct repository_job *e),
                          void (*done)(struct repository_job *e, bool ok));

/* In the job: reports the repository's error. Returns false. */
bool repository_job_fail(struct repository_job *e);

/* The running job ends soon, and no other begins. */
void repository_job_stop(struct repository_job *e);
void repository_job_close(struct repository_job *e); /* when no job runs */

#endif

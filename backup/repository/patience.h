/* patience.h: lets long operations on a repository outlast throttling and short outages.
 *
 * A call normally gives up within seconds, since fences, leases and elections have deadlines. A
 * restore has none, and would lose all of its work. With patience, a call that fails with
 * REPOSITORY_E_UNAVAILABLE is repeated, with backoff, until it has waited for limit_ms. This covers
 * reads, listings, removals and repository_create, all of which are idempotent. A listing resumes
 * after the last name that it has visited.
 *
 * Once one call has given up, no other waits. An operation on a thousand objects therefore fails
 * after limit_ms, not after a thousand times that.
 *
 * Owner:    the caller (embedded); it must outlive its use by any handle.
 * Thread:   handles on any threads may share one. */
#ifndef BACKUP_REPOSITORY_PATIENCE_H
#define BACKUP_REPOSITORY_PATIENCE_H

#include "backup/repository/repository.h"

constexpr uint64_t PATIENCE_DEFAULT_MS = 5 * 60 * 1000;
constexpr uint64_t PATIENCE_REPORT_MS = 30'000;

struct patience {
    uint64_t limit_ms;
    /* Called on the waiting thread: at the first wait, and then at most every PATIENCE_REPORT_MS.
     */
    void (*on_wait)(void *owner, const char *why, uint64_t left_ms);
    void *owner;
    /* Internal; initially zero. */
    atomic_bool is_exhausted;
    _Atomic uint64_t next_report_ms;
};

/* NULL, as initially: none. */
void patience_set(struct repository *const *handles, size_t count, struct patience *patience);

/* The default for a server, which logs its waits. */
struct patience patience_logged(void);

/* ---- for repository.c ---- */

/* The state of one call. */
struct patient_call {
    struct repository *repository;
    bool had_outage; /* before it; a failure that has been waited out is none */
    uint64_t waited_ms;
    uint64_t resumed_ms;
    uint32_t pause_ms;
};

struct patient_call patience_begin(struct repository *repository);

/* Returns true, after a pause, if the attempt that has returned *err is to be repeated. A
 * cancellation ends the pause, and replaces *err. */
bool patience_retries(struct patient_call *call, enum repository_err *err);

#endif

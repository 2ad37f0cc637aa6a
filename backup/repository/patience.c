#include "backup/repository/patience.h"

#include "backup/repository/kind.h"
#include "base/clock.h"
#include "base/duration.h"
#include "base/log.h"
#include "base/number.h"

constexpr uint32_t PAUSE_MS_MIN = 500;
constexpr uint32_t PAUSE_MS_MAX = 8000;

void patience_set(struct repository *const *handles, size_t count, struct patience *patience)
{
    for (size_t i = 0; i < count; i++)
        handles[i]->patience = patience;
}

static void wait_log(void *, const char *why, uint64_t)
{
    LOG_WARNF("waiting for the repository", log_text("why", why));
}

struct patience patience_logged(void)
{
    return (struct patience){ .limit_ms = PATIENCE_DEFAULT_MS, .on_wait = wait_log };
}

void repository_sleep(struct repository *repository, uint32_t ms)
{
    constexpr uint32_t STEP_MS = 20;
    for (uint32_t slept_ms = 0; slept_ms < ms && !repository->is_cancelled; slept_ms += STEP_MS)
        clock_sleep_ms(STEP_MS);
}

static void report(const struct repository *repository, uint64_t left_ms)
{
    struct patience *p = repository->patience;
    uint64_t now_ms = clock_now_ms(), due_ms = p->next_report_ms;
    if (now_ms >= due_ms &&
        atomic_compare_exchange_strong(&p->next_report_ms, &due_ms, now_ms + PATIENCE_REPORT_MS))
        p->on_wait(p->owner, repository->error.message, left_ms);
}

struct patient_call patience_begin(struct repository *repository)
{
    return (struct patient_call){ .repository = repository, .had_outage = repository->had_outage };
}

/* Pauses count at their nominal length, so that a kind may spend them in virtual time. */
bool patience_retries(struct patient_call *call, enum repository_err *err)
{
    struct repository *repository = call->repository;
    struct patience *p = repository->patience;
    if (*err != REPOSITORY_E_UNAVAILABLE || p == nullptr || repository->kind->pause == nullptr ||
        p->limit_ms == 0 || p->is_exhausted)
        return false;
    if (call->pause_ms > 0)
        call->waited_ms += clock_now_ms() - call->resumed_ms;
    if (call->waited_ms >= p->limit_ms) {
        char limit[DURATION_TEXT_BYTES];
        duration_format(limit, p->limit_ms * 1'000'000);
        p->is_exhausted = true;
        return error_append(&repository->error, " (still failing after %s)", limit);
    }
    uint64_t left_ms = p->limit_ms - call->waited_ms;
    report(repository, left_ms);
    call->pause_ms =
        (uint32_t)min_u64(max_u64(PAUSE_MS_MIN, 2 * (uint64_t)call->pause_ms), PAUSE_MS_MAX);
    repository->kind->pause(repository, (uint32_t)min_u64(call->pause_ms, left_ms));
    call->waited_ms += call->pause_ms;
    call->resumed_ms = clock_now_ms();
    repository->had_outage = call->had_outage;
    *err = repository_check_cancelled(repository);
    return *err == REPOSITORY_OK;
}

#include "server/archiver/fence_check.h"

#include "base/log.h"

void fence_check_expect(struct fence_check *f, uint64_t now_ms)
{
    if (f->due_ms == 0 || now_ms < f->due_ms)
        f->due_ms = now_ms;
}

void fence_check_succeed(struct fence_check *f, uint64_t next_ms)
{
    if (error_is_set(&f->last_error))
        LOG_INFOF("the fence check has recovered");
    *f = (struct fence_check){ .due_ms = next_ms };
}

void fence_check_fail(struct fence_check *f, const struct error *why)
{
    if (!error_is_set(&f->last_error))
        LOG_WARNF("the fence check is failing: this cluster may not notice that it has been "
                  "superseded",
                  log_text("why", why->message));
    f->last_error = *why;
    if (!error_is_set(why))
        error_set(&f->last_error, "unknown error");
}

void fence_check_turn(struct fence_check *f, uint64_t now_ms)
{
    if (f->due_ms != 0 && now_ms > f->due_ms + FENCE_CHECK_GRACE_MS &&
        !error_is_set(&f->last_error))
        fence_check_fail(
            f, &(struct error){ .message = "the check is overdue; the repository is slow" });
}

#include "server/standby/silence.h"

#include <string.h>

#include "base/log.h"
#include "base/number.h"

/* Until a heartbeat has been found: the default of --backup-heartbeat-timeout. */
enum { ASSUMED_TIMEOUT_MS = 20000 };

uint32_t silence_timeout_ms(const struct silence *s)
{
    return s->timeout_ms > 0 ? s->timeout_ms : ASSUMED_TIMEOUT_MS;
}

void silence_read_prepare(struct silence *s, bool may_read, uint64_t now_ms)
{
    s->read.is_due = may_read && now_ms >= s->due_ms;
    s->read.has_run = false;
}

void silence_read(struct silence *s, struct repository *r, const struct timeline_id *timeline)
{
    if (!s->read.is_due)
        return;
    s->read.has_run = true;
    s->read.timeline = timeline_id_text(timeline);
    s->read.ok = heartbeat_find(r, timeline, &s->read.heartbeat, &s->read.error);
}

/* The interval ends where the job began, so that a slow read does not count as silence. */
static void heartbeat_judge(struct silence *s, uint64_t began_ms, uint64_t now_ms)
{
    const struct heartbeat *found = &s->read.heartbeat;
    if (found->number > 0)
        s->timeout_ms = found->timeout_ms;
    if (found->number != s->number || strcmp(s->read.timeline.text, s->timeline.text) != 0) {
        s->timeline = s->read.timeline;
        s->number = found->number;
        s->alive_ms = max_u64(s->alive_ms, s->read_ms);
        silence_on_write(s, now_ms);
    } else if (!s->is_silent && began_ms >= s->written_ms + silence_timeout_ms(s)) {
        s->is_silent = true;
        LOG_WARNF("the cluster has stopped writing to this standby's repository; check that it is "
                  "running, is not fenced, and can still write to this --backup-repository",
                  log_number("silent-ms", now_ms - s->written_ms));
    }
    s->read_ms = began_ms;
}

void silence_read_done(struct silence *s, uint64_t began_ms, uint64_t now_ms)
{
    if (!s->read.has_run)
        return;
    if (s->read.ok)
        heartbeat_judge(s, began_ms, now_ms);
    else if (!s->is_failing)
        LOG_WARNF("cannot read the cluster's heartbeat; retrying",
                  log_text("why", s->read.error.message));
    s->is_failing = !s->read.ok;
    if (s->is_failing)
        silence_on_failure(s, now_ms);
    s->due_ms = now_ms + silence_timeout_ms(s);
}

void silence_on_write(struct silence *s, uint64_t now_ms)
{
    if (s->is_silent)
        LOG_INFOF("this standby's repository is being written again");
    s->is_silent = false;
    s->written_ms = now_ms;
}

/* Standbys upload the last entries of a lost cluster (backfill.c), so segments that follow its end
 * closely are no sign of life. */
void silence_on_segment(struct silence *s, uint64_t absent_ms, uint64_t now_ms)
{
    uint64_t margin_ms = silence_timeout_ms(s) / 2;
    if (absent_ms > s->alive_ms + margin_ms)
        s->alive_ms = absent_ms - margin_ms;
    silence_on_write(s, now_ms);
}

void silence_on_failure(struct silence *s, uint64_t now_ms)
{
    s->failed_ms = now_ms;
}

/* A leader retries its heartbeat four times per timeout. */
bool silence_is_conclusive(const struct silence *s)
{
    return s->is_silent && s->read_ms >= s->failed_ms + silence_timeout_ms(s) / 2;
}

uint64_t silence_duration_ms(const struct silence *s, uint64_t now_ms)
{
    return s->is_silent ? now_ms - s->written_ms : 0;
}

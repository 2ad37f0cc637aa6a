/* Uploads entries that a standby has but the archive lacks.
 *
 * A standby that follows a member (log_receiver.h) is ahead of the archive, so after the members
 * are lost it has the only copy of the last writes. Once they are backfilled, a restore includes
 * them, all standbys end at the same entry, and the promoted cluster's timeline forks off without a
 * gap. If the leader is still alive, it finds the segment and continues after it. */
#include "base/log.h"
#include "server/standby/internal.h"

enum { RETRY_MS = 30000 };

/* If the replication slot is ahead of the archive, there is a gap, and only the leader knows where
 * the archive resumes. */
static bool archive_lags(const struct node *node, const struct segment *end)
{
    const struct replication_slot *slot =
        replication_slot_find(node_repl_slots(node), ARCHIVE_SLOT);
    uint64_t term = node_log_term(node, end->last.index);
    return term != 0 && (end->last.term == 0 || end->last.term == term) &&
           end->last.index < node_machine_state(node)->applied.index && slot &&
           slot->index <= end->last.index &&
           strcmp(slot->timeline, timeline_id_text(&end->timeline).text) == 0;
}

static bool put_run(struct repository_job *job)
{
    struct standby *s = job->options.owner;
    return appender_put(&s->backfill, job->repository, &job->error);
}

/* Whoever has stored the segment, the standby reads it next. A promotion continues after a failure,
 * since the new cluster's first base backup has the entries. */
static void on_put(struct repository_job *job, bool ok)
{
    struct standby *s = job->options.owner;
    enum append_step step = appender_put_done(&s->backfill, ok);
    appender_close(&s->backfill);
    s->empty_polls = 0; /* the end of the archive must be confirmed again */
    if (!ok || !append_explain(&s->backfill, step, &job->error)) {
        LOG_WARNF("cannot archive the changes that only this standby has",
                  log_text("why", job->error.message));
        s->backfill_ms = io_now_ms(s->config->io) + RETRY_MS;
    }
}

bool standby_backfill_turn(struct standby *s, uint64_t now_ms)
{
    struct appender *appender = &s->backfill;
    const struct segment *end = &s->cursor.end;
    if (s->config->member_count == 0 || log_receiver_follows(&s->log_receiver) ||
        s->empty_polls == 0 || error_is_set(&s->job.last_error) ||
        s->cursor.last_index != UINT64_MAX || now_ms < s->backfill_ms)
        return false;
    bool is_wanted = archive_lags(s->config->node, end);
    if (!is_wanted || appender->end.last.index != end->last.index)
        appender_close(appender);
    if (!is_wanted ||
        (appender->state == APPENDER_CLOSED && !appender_open(appender, s->config->node, *end)))
        return false;
    enum append_step step = appender_turn(appender, 0, now_ms);
    if (step == APPEND_PUT)
        repository_job_begin(&s->job, put_run, on_put);
    return step != APPEND_TRIMMED;
}

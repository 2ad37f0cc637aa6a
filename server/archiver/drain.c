#include "server/archiver/drain.h"

#include "base/log.h"
#include "base/number.h"
#include "server/archiver/internal.h"

enum {
    LEADER_WAIT_MS = 2 * ARCHIVE_SEGMENT_MS, /* before a follower appends despite a leader */
    RETRY_MS = 250,
};

/* ---- a follower's jobs ---- */

static const char diverged[] = "the archived log has diverged from this cluster's";

/* Advances `last` over the segments that other members have stored after it. */
static bool segments_skip(struct repository_job *job)
{
    struct drain *d = &archive_of(job)->drain;
    const struct timeline_id timeline = d->last.timeline;
    while (d->last.last.index < d->target) {
        struct segment next;
        enum fetch_err err = fetch_segment_header(job->repository, &timeline,
                                                  d->last.last.index + 1, &next, &job->error);
        if (err != FETCH_OK)
            return err == FETCH_ABSENT;
        if (next.prev_checksum != 0 && next.prev_checksum != d->last.checksum)
            return error_set(&job->error, "%s", diverged);
        d->last = next;
    }
    return true;
}

/* Finds the end of the log. The slot may lack a base backup only because this member has missed the
 * leader's last commit. One that is found counts if the log is contiguous from there. */
static bool find_run(struct repository_job *job)
{
    static const char incomplete[] = "the timeline is incomplete; only a leader can repair it";
    struct drain *d = &archive_of(job)->drain;
    struct scan_target from = { .slot = d->slot };
    struct scan_result found;
    struct timeline_id timeline;
    if (!timeline_id_parse(d->slot.timeline, &timeline))
        return error_set(&job->error, "the cluster has no timeline in this repository");
    if (!scan_timeline(job, &timeline, &from, &found))
        return false;
    if (d->slot.base_index == 0 && found.has_timeline && found.has_base) {
        from.slot.index = found.base.pos.index;
        if (!scan_timeline(job, &timeline, &from, &found))
            return false;
    }
    if (!found.has_timeline || !found.has_base || found.last.last.index < from.slot.index)
        return error_set(&job->error, "%s", incomplete);
    d->last = found.last;
    d->last.timeline = timeline;
    return segments_skip(job) && (d->last.last.index >= min_u64(d->slot.index, d->target) ||
                                  error_set(&job->error, "%s", incomplete));
}

static void on_end_known(struct drain *d, const struct segment *end)
{
    error_clear(&d->job.last_error);
    d->archived = max_u64(d->archived, end->last.index);
}

static void on_found(struct repository_job *job, bool ok)
{
    struct archive *a = archive_of(job);
    struct drain *d = &a->drain;
    if (ok && appender_open(&d->appender, a->options.node, d->last))
        on_end_known(d, &d->last);
    else
        repository_job_defer(job, RETRY_MS, ok ? "out of memory" : job->error.message);
}

static void step_take(struct archive *a, enum append_step step)
{
    struct drain *d = &a->drain;
    if (!append_explain(&d->appender, step, &d->job.error)) /* only a leader can help */
        repository_job_defer(&d->job, a->options.drain_timeout_ms, d->job.error.message);
    else if (step == APPEND_STORED || step == APPEND_ADOPTED)
        on_end_known(d, &d->appender.end);
    if (step != APPEND_WAIT)
        a->wake_ms = 0;
}

static bool put_run(struct repository_job *job)
{
    return appender_put(&archive_of(job)->drain.appender, job->repository, &job->error);
}

static void on_put(struct repository_job *job, bool ok)
{
    struct archive *a = archive_of(job);
    if (!ok)
        repository_job_defer(job, RETRY_MS, job->error.message);
    step_take(a, appender_put_done(&a->drain.appender, ok));
}

static void append_turn(struct archive *a, const struct replication_slot *slot, uint64_t now_ms)
{
    struct drain *d = &a->drain;
    if (!repository_job_may_begin(&d->job, now_ms, &a->wake_ms))
        return;
    if (d->appender.state == APPENDER_CLOSED || slot->index > d->appender.end.last.index ||
        strcmp(slot->timeline, d->slot.timeline) != 0) {
        d->slot = *slot;
        appender_close(&d->appender);
        repository_job_begin(&d->job, find_run, on_found);
        return;
    }
    if (node_log_contradicts(a->options.node, d->appender.end.last)) {
        error_set(&d->job.last_error, "%s", diverged);
        return;
    }
    if (node_trust(a->options.node) != NODE_TRUSTED) {
        error_set(&d->job.last_error, "%s", snapshot_strerror(SNAPSHOT_E_DIFFERS));
        return;
    }
    enum append_step step = appender_turn(&d->appender, 0, now_ms);
    if (step == APPEND_PUT)
        repository_job_begin(&d->job, put_run, on_put);
    else
        step_take(a, step);
}

/* ---- waiting ---- */

static bool is_restorable(const struct replication_slot *slot)
{
    return slot && !slot->has_ended && slot->base_index > 0;
}

/* Entries from before the start or from a snapshot were not acknowledged by this process. The last
 * of them may also be a slot update, which the slot never reaches. */
static void target_update(struct archive *a)
{
    struct node_log_progress newest = node_log_progress_newest(a->options.node);
    if (newest.bytes != a->drain.applied_bytes)
        a->drain.target = newest.index;
    a->drain.applied_bytes = newest.bytes;
}

/* A leader also covers what its followers had acknowledged, in case they do not get to drain. */
static void target_settle(struct archive *a)
{
    const struct node *node = a->options.node;
    target_update(a);
    if (!node_leads(node) || node_status(node).applied_index >= a->drain.awaited_index)
        a->drain.awaited_index = 0;
}

static const char *obstacle(const struct archive *a)
{
    const char *why = archive_status(a).last_error;
    if (error_is_set(&a->drain.job.last_error))
        return a->drain.job.last_error.message;
    if (why[0] != '\0')
        return why;
    if (a->drain.awaited_index != 0)
        return "a follower may have acknowledged writes that this leader has not committed";
    return is_restorable(archive_slot(a)) ? "the repository did not respond in time"
                                          : "the timeline has no complete base backup";
}

static void finish(struct archive *a)
{
    struct drain *d = &a->drain;
    d->step = DRAIN_OVER;
    uint64_t last = max_u64(d->target, d->awaited_index);
    if (d->archived < last)
        LOG_WARNF("shutting down with changes that are not archived; keep the data directory until "
                  "a running member has archived them",
                  log_number("repository", a->options.position + 1),
                  log_number("first-index", d->archived + 1), log_number("last-index", last),
                  log_text("why", obstacle(a)));
}

static void wait_turn(struct archive *a, uint64_t now_ms)
{
    struct drain *d = &a->drain;
    const struct replication_slot *slot = archive_slot(a);
    bool leads = node_leads(a->options.node);
    bool has_loss = observed_is_incomplete(&a->ship.observed, a->ship.appender.end.last.index);
    uint64_t slot_index = is_restorable(slot) && !has_loss ? slot->index : 0;
    d->archived = max_u64(d->archived, slot_index);
    if (a->ship.step == SHIP_RUN && is_restorable(&a->wanted) && !has_loss)
        d->archived = max_u64(d->archived, a->wanted.index);
    /* The leader also waits for the slot, which is what the followers are waiting for. */
    uint64_t deadline_ms = d->began_ms + a->options.drain_timeout_ms;
    bool is_archived = d->awaited_index == 0 && (leads ? slot_index : d->archived) >= d->target;
    if (is_archived || now_ms >= deadline_ms) {
        finish(a);
        return;
    }
    a->wake_ms = min_u64(a->wake_ms, deadline_ms);
    if (leads || !slot || slot->has_ended)
        return;
    uint64_t append_ms = d->began_ms + min_u64(LEADER_WAIT_MS, a->options.drain_timeout_ms / 2);
    if (now_ms >= append_ms || node_status(a->options.node).raft.leader == 0)
        append_turn(a, slot, now_ms);
    else
        a->wake_ms = min_u64(a->wake_ms, append_ms);
}

/* ---- life cycle ---- */

void drain_init(struct archive *a)
{
    const struct archive_options *o = &a->options;
    repository_job_init(&a->drain.job, &(struct repository_job_options){ .io = o->io,
                                                                         .node = o->node,
                                                                         .url = o->url,
                                                                         .keys = o->keys,
                                                                         .open = o->open,
                                                                         .owner = a });
}

void drain_begin(struct archive *a)
{
    struct drain *d = &a->drain;
    if (d->step != DRAIN_NOT_BEGUN)
        return; /* the archive has been stopped */
    d->awaited_index = node_status(a->options.node).acknowledged_index;
    target_settle(a);
    bool is_empty = d->target == 0 && d->awaited_index == 0;
    d->step = is_empty || a->options.is_standby ? DRAIN_OVER : DRAIN_RUNNING;
    d->began_ms = io_now_ms(a->options.io);
    io_wake_at(a->options.io, d->began_ms);
}

void drain_turn(struct archive *a, uint64_t now_ms)
{
    if (a->drain.step == DRAIN_NOT_BEGUN)
        target_update(a);
    else if (a->drain.step == DRAIN_RUNNING && a->drain.awaited_index != 0)
        target_settle(a);
    if (a->drain.step == DRAIN_RUNNING)
        wait_turn(a, now_ms);
}

void drain_stop(struct archive *a)
{
    a->drain.step = DRAIN_OVER;
    repository_job_stop(&a->drain.job);
}

void drain_close(struct archive *a)
{
    appender_close(&a->drain.appender);
    repository_job_close(&a->drain.job);
}

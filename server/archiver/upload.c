/* Decides when the leader takes a base backup (base_writer.h), paces it, and abandons it if it pins
 * the store for too long. */
#include "backup/format/verification.h"
#include "base/log.h"
#include "base/number.h"
#include "server/archiver/internal.h"
#include "server/node/replica/export_limit.h"

enum {
    /* Throttled, to leave bandwidth and CPU for clients: after compression, and before it. */
    OBJECT_BYTES_PER_MS = 32 << 10,
    ROW_BYTES_PER_MS = 256 << 10,
    HOLD_MS = 120000,    /* on the snapshot; must outlast the longest retry delay */
    FAILURES_MAX = 40,   /* consecutive (about three minutes); then the snapshot is released */
    GRACE_MS = 2000,     /* a request to reclaim space does not abort a younger attempt */
    RETRY_MS_MIN = 5000, /* after an abandoned attempt; doubles */
    RETRY_DOUBLINGS_MAX = 7,
    REPAIR_DOUBLINGS_MAX = 20, /* two years; the regular interval comes first */
};

/* ---- life cycle ---- */

void upload_init(struct archive *a)
{
    archive_job_init(&a->upload.job, a);
}

static bool is_busy(const struct upload *u)
{
    return u->job.is_running || u->writer.is_reading;
}

/* A running upload of the same timeline finishes first. Otherwise a repository that is too slow for
 * the log, and so keeps getting gaps, would never receive a complete base backup. */
void upload_begin(struct archive *a)
{
    a->upload.has_next = true;
}

bool upload_has_position(const struct upload *u)
{
    return !u->has_next && u->writer.step > BASE_EXPORT;
}

bool upload_is_over(const struct upload *u)
{
    return !u->has_next && u->writer.step == BASE_IDLE;
}

/* Whether the slot has moved to another timeline, which needs a base backup more than this one. */
static bool timeline_is_left(const struct archive *a)
{
    const struct replication_slot *slot = archive_slot(a);
    return !slot ||
           strcmp(slot->timeline, timeline_id_text(&a->upload.writer.base.timeline).text) != 0;
}

/* ---- the export, which pins the store ---- */

/* Repository jobs use only data that was already read, so this need not wait for them. */
static void export_abort(struct archive *a, const char *why, uint64_t now_ms)
{
    struct upload *u = &a->upload;
    uint32_t doublings = u->abandoned < RETRY_DOUBLINGS_MAX ? u->abandoned : RETRY_DOUBLINGS_MAX;
    base_writer_release(&u->writer);
    u->abandoned++;
    u->retry_ms = now_ms + ((uint64_t)RETRY_MS_MIN << doublings);
    a->counters.bases_abandoned++;
    a->wake_ms = now_ms; /* resume the waiting compaction */
    LOG_WARNF("a base backup was abandoned and will be retried", log_text("why", why),
              log_number("retry-in-ms", u->retry_ms - now_ms));
}

/* Runs in every turn, even while a repository job hangs. Requests abort only one attempt per base
 * backup, or a periodic physical compaction would keep a slow upload from ever completing. */
static void export_check(struct archive *a, uint64_t now_ms)
{
    struct upload *u = &a->upload;
    if (!u->writer.export.source || u->writer.is_reading)
        return;
    switch (node_export_pressure(a->options.node, &u->writer.export)) {
    case EXPORT_PRESSURE_NONE:
        break;
    case EXPORT_PRESSURE_REQUEST:
        if (u->has_yielded)
            break;
        u->has_yielded = now_ms >= u->writer.exported_ms + GRACE_MS;
        if (u->has_yielded)
            export_abort(a, "it delays a compaction or defragmentation request", now_ms);
        else if (u->writer.exported_ms + GRACE_MS < a->wake_ms)
            a->wake_ms = u->writer.exported_ms + GRACE_MS;
        break;
    case EXPORT_PRESSURE_SPACE:
        export_abort(a, "it delays compaction, and the store is using up its quota or disk",
                     now_ms);
        break;
    case EXPORT_PRESSURE_REPLACED:
        export_abort(a, "a snapshot replaces this member's store", now_ms);
        break;
    }
}

/* Returns false if the attempt cannot continue. */
static bool export_renew(struct archive *a, uint64_t now_ms)
{
    struct upload *u = &a->upload;
    if (u->writer.step < BASE_READ)
        return true;
    if (u->job.failures > FAILURES_MAX) {
        u->job.failures = 1; /* still failing, but the next attempt gets its own retries */
        export_abort(a, "the repository keeps failing", now_ms);
        return false;
    }
    return base_writer_renew(&u->writer, now_ms + HOLD_MS);
}

/* ---- repairs after a failed verification ---- */

static bool needs_repair(const struct archive *a)
{
    return damage_needs_base(&a->damage, timeline_number(&a->ship.timeline), a->wanted.base_index);
}

/* Anyone who can write to the repository can record a failure, and a repository may damage every
 * upload, so each repair waits twice as long as the last. The wait counts from the slot's base
 * backup, which a new leader knows too, and never from a time in the record. */
static bool is_repair_due(const struct archive *a, uint64_t wall_ms)
{
    uint64_t base_ms = a->wanted.base_ms;
    uint64_t distance_ms = wall_ms > base_ms ? wall_ms - base_ms : base_ms - wall_ms;
    return needs_repair(a) && distance_ms >= (uint64_t)ARCHIVE_REPAIR_MS << a->upload.repairs;
}

/* Only a whole interval without a repair resets the wait. A verification that passes does not,
 * since that can be forged as well. */
static uint32_t repairs_after_next(const struct archive *a)
{
    struct io *io = a->options.io;
    uint32_t repairs = a->upload.repairs;
    if (needs_repair(a))
        return repairs + (repairs < REPAIR_DOUBLINGS_MAX);
    bool is_quiet = a->wanted.base_ms > 0 &&
                    io->ops->wall_ms(io) >= a->upload.repaired_ms + a->options.base_interval_ms;
    return is_quiet ? 0 : repairs;
}

/* ---- the cost of a replay ---- */

void upload_on_segment(struct archive *a, struct backup_bytes bytes)
{
    struct upload *u = &a->upload;
    if (u->log_base_index != a->wanted.base_index)
        u->log_bytes = (struct backup_bytes){};
    u->log_base_index = a->wanted.base_index;
    u->log_bytes.raw += bytes.raw;
    u->log_bytes.stored += bytes.stored;
}

static bool is_replay_slow(const struct archive *a, uint64_t wall_ms)
{
    const struct replication_slot *slot = &a->wanted;
    if (a->ship.observed.base_index != slot->base_index ||
        a->upload.log_base_index != slot->base_index || slot->index < slot->base_index ||
        wall_ms < slot->base_ms)
        return false;
    const struct replay_work work = { .base = a->ship.observed.base_bytes,
                                      .log = a->upload.log_bytes,
                                      .entries = slot->index - slot->base_index,
                                      .age_ms = wall_ms - slot->base_ms,
                                      .is_encrypted = keys_can_verify(a->options.keys) };
    return replay_cost_needs_base(&work, a->options.base_interval_ms);
}

/* ---- objects ---- */

static bool put_run(struct repository_job *job)
{
    struct upload *u = &archive_of(job)->upload;
    if (u->writer.step == BASE_MANIFEST &&
        verification_find(job->repository, &u->writer.base.timeline, &u->verified_ms) !=
            REPOSITORY_OK)
        return repository_job_fail(job);
    return base_writer_put(&u->writer, job->repository, &job->error);
}

static void on_stored(struct archive *a)
{
    struct upload *u = &a->upload;
    if (u->is_repair)
        u->repaired_ms = u->writer.base.wall_ms;
    u->repairs = u->repairs_if_stored;
    u->abandoned = 0;
    u->has_yielded = false;
    a->counters.bases++;
    a->counters.base_bytes += u->writer.base.file_bytes;
    if (u->verified_ms > 0) {
        a->verified_ms = u->verified_ms;
        a->lacks_verification = false;
    }
    LOG_INFOF("base backup complete", log_number("revision", (uint64_t)u->writer.base.revision),
              log_number("rows", u->writer.base.row_count),
              log_number("bytes", u->writer.base.file_bytes));
    if (strcmp(a->wanted.timeline, timeline_id_text(&u->writer.base.timeline).text) == 0) {
        a->wanted.base_index = u->writer.base.pos.index;
        a->wanted.base_ms = u->writer.base.wall_ms;
        a->ship.observed.has_loss = false;
    }
}

static bool is_requested(const struct archive *a)
{
    return a->wanted.base_index < a->upload.requested_index &&
           node_status(a->options.node).applied_index >= a->upload.requested_index;
}

static void on_put(struct repository_job *job, bool ok)
{
    struct archive *a = archive_of(job);
    struct base_writer *w = &a->upload.writer;
    uint64_t applied_index = node_status(a->options.node).applied_index;
    /* An operator is waiting, and no client has written since the last file. */
    bool is_unthrottled = is_requested(a) && applied_index == a->upload.paced_index;
    a->upload.paced_index = applied_index;
    if (ok && !is_unthrottled)
        a->upload.pace_ms =
            io_now_ms(a->options.io) +
            max_u64(w->object_bytes / OBJECT_BYTES_PER_MS, w->chunks.size / ROW_BYTES_PER_MS);
    base_writer_put_done(w, ok, &job->error);
    /* The directory is named after the applied index, so the next attempt needs a new log entry
     * even in an idle cluster. Rewriting the slot provides one. */
    a->slot_needs_entry |= w->obstacle == BASE_NAME_TAKEN;
    if (w->step == BASE_STORED)
        on_stored(a);
}

/* ---- turns ---- */

/* The leader takes a base backup if the timeline has none, and then at every interval, or
 * sooner if its log is slow to replay. A clock that
 * was far ahead when it took the last one must not postpone the next. Segments of other writers are
 * compared first, since a base backup of another copy of the cluster would replace their changes.
 */
static bool is_due(const struct archive *a)
{
    struct io *io = a->options.io;
    uint64_t wall_ms = io->ops->wall_ms(io);
    return a->ship.step == SHIP_RUN && a->ship.appender.state != APPENDER_COMPARING &&
           a->ship.job.failures == 0 && node_leads(a->options.node) &&
           a->ship.appender.end.last.index >= a->ship.ahead_index &&
           (a->wanted.base_index == 0 || is_requested(a) || is_repair_due(a, wall_ms) ||
            is_replay_slow(a, wall_ms) ||
            wall_ms >= a->wanted.base_ms + a->options.base_interval_ms ||
            a->wanted.base_ms > wall_ms + a->options.base_interval_ms);
}

static bool state_is_sound(const struct archive *a)
{
    return node_trust(a->options.node) == NODE_TRUSTED && !node_is_damaged(a->options.node);
}

static void idle_turn(struct archive *a, uint64_t now_ms)
{
    if (!node_leads(a->options.node))
        a->upload.has_next = false;
    if (!a->upload.has_next && is_due(a)) {
        if (now_ms >= a->upload.retry_ms)
            upload_begin(a);
        else if (a->upload.retry_ms < a->wake_ms)
            a->wake_ms = a->upload.retry_ms;
    }
    if (!a->upload.has_next || !state_is_sound(a))
        return;
    a->upload.has_next = false;
    a->upload.pace_ms = 0;
    a->upload.is_repair = needs_repair(a);
    a->upload.repairs_if_stored = repairs_after_next(a);
    base_writer_begin(&a->upload.writer, a->options.io, a->options.node, &a->ship.timeline);
}

void upload_turn(struct archive *a, uint64_t now_ms)
{
    struct upload *u = &a->upload;
    struct base_writer *w = &u->writer;
    export_check(a, now_ms);
    if (is_busy(u) || !repository_job_may_begin(&u->job, now_ms, &a->wake_ms))
        return;
    if (w->step == BASE_FAILED)
        LOG_WARNF("base backup failed", log_text("why", w->error.message));
    if (w->step != BASE_IDLE &&
        (w->step == BASE_FAILED || w->step == BASE_STORED || timeline_is_left(a) ||
         !state_is_sound(a) || !export_renew(a, now_ms)))
        base_writer_end(w);
    if (w->step == BASE_IDLE)
        idle_turn(a, now_ms);
    else if (w->step == BASE_READ)
        base_writer_read(w);
    else if (w->step == BASE_FILE && now_ms < u->pace_ms)
        a->wake_ms = min_u64(a->wake_ms, u->pace_ms);
    else if (w->step != BASE_EXPORT)
        repository_job_begin(&u->job, put_run, on_put);
}

/* The node can close only once nothing reads its store. It need not wait for an unresponsive
 * repository, because repository jobs use only data that was already read. */
void upload_stop(struct archive *a)
{
    struct upload *u = &a->upload;
    repository_job_stop(&u->job);
    u->has_next = false;
    base_writer_release(&u->writer);
}

void upload_close(struct archive *a)
{
    base_writer_end(&a->upload.writer);
    repository_job_close(&a->upload.job);
}

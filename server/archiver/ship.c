/* Ships the log to the repository, one segment at a time. Two leaders may overlap briefly, and the
 * previous one may have crashed between uploading a segment and advancing the slot, so each term
 * takes these steps:
 *   1. SHIP_SCAN  Read the segment that ends at the slot's index, and compare the end of the
 * archive with the log. This is repeated every minute.
 *   2. SHIP_RUN   Append segments (appender.h). If a file that cannot be continued occupies the
 * next name, start a new timeline (SHIP_FORK).
 *
 * Only committed entries are archived, so a leader's log has them all. If it does not, either this
 * leader has been deposed, or another copy of the cluster has written them (chain_diverge). */
#include "base/log.h"
#include "server/archiver/internal.h"

static void log_close(struct ship *s)
{
    appender_close(&s->appender);
    s->waits_since_ms = 0;
}

/* Returns false if out of memory. */
static bool ship_after(struct archive *a, struct segment end)
{
    struct ship *s = &a->ship;
    end.timeline = s->timeline;
    if (!appender_open(&s->appender, a->options.node, end))
        return false;
    s->step = SHIP_RUN;
    s->expected.since = end;
    s->expected.new_segments = 0;
    s->scan_ms = io_now_ms(a->options.io) + ARCHIVE_SCAN_MS;
    return true;
}

/* ---- starting a new timeline, or resuming after a gap ---- */

/* Requests a timeline that shares this one's log up to `index`. Shipping starts over once the slot
 * names it. */
static void fork_after(struct archive *a, uint64_t index)
{
    log_close(&a->ship);
    a->ship.step = SHIP_FORK;
    chain_fork(a, index);
}

static void on_divergence(struct archive *a, uint64_t shared_index)
{
    struct ship *s = &a->ship;
    LOG_WARNF("the archive has entries that this leader lacks",
              log_text("timeline", s->timeline.name), log_number("after_index", shared_index));
    log_close(s);
    s->step = SHIP_FORK;
    if (s->term == a->chain.now.term)
        chain_diverge(a, shared_index);
}

/* The log was trimmed before it was archived, because the repository was unreachable for too
 * long. */
static void on_gap(struct archive *a)
{
    a->counters.gaps++;
    LOG_WARNF("log entries were trimmed before they were archived: point-in-time recovery has a "
              "gap until the next base backup",
              log_number("from_index", a->ship.appender.end.last.index + 1));
    log_close(&a->ship);
    a->ship.step = SHIP_BEGIN;
    upload_begin(a);
}

/* Once the base backup's snapshot is taken, resumes shipping after it. */
static void begin_turn(struct archive *a)
{
    struct ship *s = &a->ship;
    const struct upload *u = &a->upload;
    if (!upload_has_position(u)) {
        if (upload_is_over(u))
            s->step = SHIP_SCAN;
        return;
    }
    const struct base *base = &u->writer.base;
    s->begin_index = base->pos.index;
    s->slot_index = s->ahead_index = 0;
    if (!ship_after(a, (struct segment){ .last = base->pos, .revision = base->revision }))
        return; /* retried in the next turn */
    a->wanted.index = s->begin_index;
    a->wanted.wall_ms = base->wall_ms;
    a->wanted.base_index = a->wanted.base_ms = 0;
}

/* ---- SHIP_SCAN ---- */

static bool scan_run(struct repository_job *job)
{
    struct ship *s = &archive_of(job)->ship;
    return scan_timeline(job, &s->timeline, &s->expected, &s->found);
}

/* The repository may have been rolled back, for example by being restored itself. Later segments
 * then do not connect to the remaining ones, so a new base backup is needed. */
static void losses_report(struct archive *a)
{
    const struct ship *s = &a->ship;
    /* The scan may have missed a base backup that was completed while it ran. */
    bool lacks_base = !s->found.has_base && s->expected.slot.base_index > 0;
    if (s->found.is_complete && !lacks_base)
        return;
    LOG_WARNF("the repository has lost files; taking a new base backup",
              log_text("timeline", s->timeline.name),
              log_text("missing", lacks_base ? "base backups" : "log"));
    a->wanted.base_index = 0;
    a->wanted.base_ms = 0;
}

/* Adopts a base backup that an earlier leader completed, but did not record in the slot. */
static void base_adopt(struct archive *a)
{
    const struct scan_result *found = &a->ship.found;
    if (!found->has_base || found->base.pos.index <= a->wanted.base_index)
        return;
    /* After a gap or a loss, the log may not connect to an older base backup. */
    if (a->wanted.base_index == 0 && found->base.pos.index < a->wanted.index)
        return;
    a->wanted.base_index = found->base.pos.index;
    a->wanted.base_ms = found->base.wall_ms;
}

static void damage_adopt(struct archive *a)
{
    const struct scan_result *found = &a->ship.found;
    a->is_damage_current = found->has_damage_record;
    if (!found->has_damage_record)
        return;
    if (found->damage.latest.depth != DEPTH_NONE && found->damage.version != a->damage.version)
        LOG_WARNF("a verification of the backup has failed; see `holdfastctl backup status`");
    a->damage = found->damage;
}

static void on_scanned(struct repository_job *job, bool ok)
{
    struct archive *a = archive_of(job);
    struct ship *s = &a->ship;
    const struct replication_slot *slot = archive_slot(a);
    if (!ok || s->step != SHIP_SCAN || !slot || strcmp(slot->timeline, a->wanted.timeline) != 0)
        return;
    if (archive_log_lacks(a, s->found.ahead.last, s->found.ahead.revision) ||
        archive_log_lacks(a, s->found.base.pos, s->found.base.revision)) {
        on_divergence(a, slot->index);
        return;
    }
    observed_update(&s->observed, &s->expected, &s->found);
    if (!s->found.has_timeline) {
        LOG_WARNF("the timeline cannot be continued; starting a new one",
                  log_text("timeline", s->timeline.name), log_text("why", s->found.why.message));
        fork_after(a, slot->index);
        return;
    }
    s->scanned_term = s->term;
    s->begin_index = 0;
    s->slot_index = slot->index;
    s->ahead_index = s->found.ahead.first_index;
    a->verified_ms = s->expected.verified_ms = s->found.verified_ms;
    a->lacks_verification = s->found.lacks_verification;
    s->expected.drill = s->found.drill;
    damage_adopt(a);
    if (s->found.due_ms > 0 || s->expected.scan_count == 0)
        a->prune_due_ms = s->found.due_ms;
    base_adopt(a);
    losses_report(a);
    /* The scan stops at the slot. */
    ship_after(a, s->slot_only.first_index == s->found.last.last.index + 1 ? s->slot_only
                                                                           : s->found.last);
    s->expected.since = s->found.last;
    s->expected.scan_count++;
}

static void scan_turn(struct archive *a, uint64_t now_ms)
{
    struct ship *s = &a->ship;
    const struct replication_slot *slot = archive_slot(a);
    if (!slot || slot->has_ended || !repository_job_may_begin(&s->job, now_ms, &a->wake_ms) ||
        !timeline_id_parse(slot->timeline, &s->timeline))
        return;
    /* Until it has a base backup, a timeline depends on its parent, so that does not wait. */
    if (slot->base_index == 0 && strcmp(slot->timeline, s->adopted.text) == 0)
        upload_begin(a);
    s->adopted.text[0] = '\0';
    a->wanted = *slot;
    s->expected.slot = *slot;
    s->expected.last_index = node_status(a->options.node).last_index;
    struct io *io = a->options.io;
    s->expected.updates_hold = true;
    s->expected.incident_ms = incidents_open(node_incidents(a->options.node), io->ops->wall_ms(io),
                                             INCIDENT_PRUNE_HOLD_MS)
                                  .first_ms;
    repository_job_begin(&s->job, scan_run, on_scanned);
}

/* ---- SHIP_RUN ---- */

static bool put_run(struct repository_job *job)
{
    return appender_put(&archive_of(job)->ship.appender, job->repository, &job->error);
}

/* Records that the timeline matches our log up to the end of the appender's last segment. */
static void slot_advance(struct archive *a)
{
    struct ship *s = &a->ship;
    const struct segment *segment = &s->appender.end;
    /* Scans stop at the slot, so they count a slot-only segment once another one follows it. */
    s->expected.new_segments +=
        s->slot_only.first_index != 0 && s->slot_only.last.index + 1 == segment->first_index;
    s->expected.new_segments++;
    a->wanted.index = segment->last.index;
    a->wanted.wall_ms = segment->wall_max_ms;
}

static void on_stored(struct archive *a)
{
    struct ship *s = &a->ship;
    s->shipped_term = s->term;
    a->counters.segments++;
    a->counters.segment_bytes += s->appender.stored_bytes;
    upload_on_segment(
        a, (struct backup_bytes){ s->appender.end.entry_bytes, s->appender.stored_bytes });
    if (s->is_slot_only)
        s->slot_only = s->appender.end;
    else
        slot_advance(a);
}

static void on_obstacle(struct archive *a, uint64_t shared_index)
{
    LOG_WARNF("the next segment's name is occupied by a file that cannot be continued; starting a "
              "new timeline",
              log_text("timeline", a->ship.timeline.name), log_number("index", shared_index + 1));
    fork_after(a, shared_index);
}

static void on_put(struct repository_job *job, bool ok);

static void step_take(struct archive *a, enum append_step step)
{
    struct ship *s = &a->ship;
    switch (step) {
    case APPEND_WAIT:
        break;
    case APPEND_AGAIN:
        a->wake_ms = 0;
        break;
    case APPEND_PUT:
        repository_job_begin(&s->job, put_run, on_put);
        break;
    case APPEND_STORED:
        on_stored(a);
        break;
    case APPEND_ADOPTED:
        slot_advance(a);
        break;
    case APPEND_TRIMMED:
        on_gap(a);
        break;
    case APPEND_LOST:
        s->slot_only = (struct segment){ 0 };
        s->step = SHIP_SCAN;
        break;
    case APPEND_DIVERGED:
        on_divergence(a, s->appender.end.last.index);
        break;
    case APPEND_UNCHAINED:
    case APPEND_OBSTRUCTED:
        on_obstacle(a, s->appender.end.last.index);
        break;
    }
}

static void on_put(struct repository_job *job, bool ok)
{
    struct archive *a = archive_of(job);
    struct ship *s = &a->ship;
    enum append_step step = appender_put_done(&s->appender, ok);
    s->waits_since_ms = 0;
    a->counters.conflicts += step == APPEND_AGAIN || step == APPEND_OBSTRUCTED;
    if (step == APPEND_OBSTRUCTED && s->term != archive_leader_term(a))
        s->step = SHIP_SCAN; /* only the leader of this term may fork */
    else
        step_take(a, step);
}

/* The first segment does not wait for a change; it can carry the slot update. After a gap, only a
 * segment shows standbys that they need a new copy, and shows our next scan that nothing else is
 * missing. */
static bool is_first_segment(const struct ship *s)
{
    return s->begin_index > 0 && s->appender.end.first_index == 0;
}

/* Whether only slot updates are waiting. They are shipped once the cluster is idle, without
 * advancing the slot again. Otherwise a promoted cluster would fork before them, and members that
 * have flushed them could not follow it. A fenced cluster flushes nothing more
 * (server/node/replica/flush.c). */
static bool has_slot_updates(const struct archive *a)
{
    const struct node *node = a->options.node;
    return log_reader_next(a->ship.appender.log) <= node_machine_state(node)->applied.index &&
           !machine_alarm_is_on(node_alarms(node), 0, MACHINE_ALARM_MOVED);
}

/* Whether enough entries have waited long enough to be worth a segment. A new leader cannot know
 * how long they have, and a series of short terms would otherwise ship nothing. */
static bool is_due(struct archive *a, uint64_t now_ms)
{
    struct ship *s = &a->ship;
    struct log_reader_waiting waiting = log_reader_waiting(s->appender.log);
    bool has_changes = waiting.any || is_first_segment(s);
    if (!has_changes && !has_slot_updates(a))
        return false;
    if (s->waits_since_ms == 0 || (s->is_slot_only && has_changes))
        s->waits_since_ms = now_ms;
    s->is_slot_only = !has_changes;
    uint64_t due_ms = s->waits_since_ms + (s->is_slot_only ? ARCHIVE_IDLE_MS : ARCHIVE_SEGMENT_MS);
    bool is_new_leader = s->shipped_term != s->term && s->appender.end.first_index != 0;
    /* A switchover waits for its fence to reach the standby, and no writes follow that. */
    bool is_fenced = node_succession(a->options.node)->fence.is_switchover;
    if (waiting.bytes >= ARCHIVE_SEGMENT_BYTES || now_ms >= due_ms ||
        (has_changes && (a->drain.step == DRAIN_RUNNING || is_new_leader || is_fenced)))
        return true;
    if (due_ms < a->wake_ms)
        a->wake_ms = due_ms;
    return false;
}

/* The log restarts after a base backup. The next leader must know where, or its segments would
 * overlap ours, so the slot is updated before the first segment is shipped. */
static bool slot_has_begin(const struct archive *a)
{
    const struct replication_slot *slot = archive_slot(a);
    return a->ship.begin_index == 0 || slot->index >= a->ship.begin_index;
}

/* Scans the repository periodically, so that a loss is not first noticed during a restore. */
static bool scan_is_due(const struct archive *a, uint64_t now_ms)
{
    return now_ms >= a->ship.scan_ms && !archive_slot_lags(a);
}

static void run_turn(struct archive *a, uint64_t now_ms)
{
    struct ship *s = &a->ship;
    if (!repository_job_may_begin(&s->job, now_ms, &a->wake_ms))
        return;
    if (s->appender.state != APPENDER_COMPARING && scan_is_due(a, now_ms)) {
        log_close(s);
        s->step = SHIP_SCAN;
        scan_turn(a, now_ms);
        return;
    }
    /* If the repository has less than the slot claims, the log may have restarted at that index. */
    if (s->appender.state != APPENDER_IDLE || (slot_has_begin(a) && is_due(a, now_ms)))
        step_take(a, appender_turn(&s->appender, s->slot_index, now_ms));
}

/* ---- turns ---- */

void ship_init(struct archive *a)
{
    archive_job_init(&a->ship.job, a);
}

/* Another leader may have shipped in the meantime, so each term starts with a scan. So does each
 * timeline. */
static bool leads(struct archive *a)
{
    struct ship *s = &a->ship;
    const struct replication_slot *slot = archive_slot(a);
    uint64_t term = archive_leader_term(a);
    bool leads = term != 0;
    bool has_moved =
        a->wanted.timeline[0] != '\0' && (!slot || strcmp(slot->timeline, a->wanted.timeline) != 0);
    if (term == s->term && !has_moved)
        return leads;
    if (s->job.is_running)
        return false; /* the job still uses log entries */
    log_close(s);
    s->term = term;
    s->observed = (struct observed_state){ 0 };
    s->expected = (struct scan_target){ .new_segments = 0 };
    s->slot_only = (struct segment){ 0 };
    s->step = leads ? SHIP_SCAN : SHIP_IDLE;
    a->wanted.timeline[0] = '\0';
    a->upload.has_next = false; /* it would go to a timeline that has not been scanned */
    return leads;
}

void ship_turn(struct archive *a, uint64_t now_ms)
{
    if (!leads(a))
        return;
    switch (a->ship.step) {
    case SHIP_IDLE:
    case SHIP_FORK:
        break;
    case SHIP_SCAN:
        scan_turn(a, now_ms);
        break;
    case SHIP_BEGIN:
        begin_turn(a);
        break;
    case SHIP_RUN:
        run_turn(a, now_ms);
        break;
    }
}

bool ship_awaits_scan(const struct archive *a)
{
    const struct replication_slot *slot = archive_slot(a);
    return slot && !slot->has_ended && a->ship.scanned_term != a->chain.now.term;
}

void ship_stop(struct archive *a)
{
    struct ship *s = &a->ship;
    repository_job_stop(&s->job);
    s->step = SHIP_IDLE;
    if (!s->job.is_running)
        log_close(s);
}

void ship_close(struct archive *a)
{
    log_close(&a->ship);
    repository_job_close(&a->ship.job);
}

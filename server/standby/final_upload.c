#include "server/standby/final_upload.h"

#include <stdio.h>
#include <stdlib.h>

#include "backup/format/catalog.h"
#include "backup/format/tail.h"
#include "backup/format/timeline_set.h"
#include "backup/format/timelines.h"
#include "base/block.h"
#include "base/log.h"
#include "base/number.h"
#include "server/cluster/forming.h"
#include "state/members/epoch.h"

enum { HOLD_MS = 600000 }; /* on the snapshot; must outlast the upload of one file */

static void retry_later(struct final_upload *u, const char *why)
{
    if (repository_job_defer(&u->job, ROLE_RETRY_MS, why))
        LOG_WARNF("cannot archive this member's last writes; it keeps its data and will retry",
                  log_text("why", why));
    io_wake_at(u->config->io, u->job.not_before_ms);
}

static void on_job_done(struct repository_job *job, bool ok)
{
    if (!ok)
        retry_later(job->options.owner, job->error.message);
}

static bool may_proceed(const struct final_upload *u, uint64_t now_ms)
{
    if (now_ms < u->job.not_before_ms)
        io_wake_at(u->config->io, u->job.not_before_ms);
    return !u->job.is_running && now_ms >= u->job.not_before_ms;
}

/* ---- the timeline ---- */

/* Prefers the timeline of the replication slot, which is also the parent of a new one. */
static bool timeline_choose(struct final_upload *u, struct repository *r, struct error *error)
{
    struct timeline_set set;
    const struct timeline_record *chosen = NULL;
    struct timeline_id slot;
    uint32_t number =
        timeline_id_parse(u->timeline.parent.text, &slot) ? timeline_number(&slot) : 0;
    bool ok = timeline_set_read_since(&set, r, u->timeline.id.cluster_id, number, error);
    for (size_t i = 0; ok && i < set.count; i++) {
        if (!timeline_has_same_epoch(&set.items[i], &u->timeline))
            continue;
        chosen = &set.items[i];
        if (strcmp(timeline_id_text(&chosen->id).text, u->timeline.parent.text) == 0)
            break;
    }
    if (chosen)
        u->timeline = *chosen;
    timeline_set_done(&set);
    return ok && (chosen || timelines_append(r, &u->timeline, error));
}

static struct segment end_at_base(const struct base *base)
{
    return (struct segment){ .timeline = base->timeline,
                             .last = base->pos,
                             .revision = base->revision };
}

/* An empty log starts early enough to continue a base backup, either the timeline's or this
 * member's. A member that has restarted may not have applied the timeline's first entry yet. */
static void end_set(struct final_upload *u, const struct catalog *c)
{
    uint64_t begin_index = u->timeline.begin_index;
    if (c->base_count > 0)
        u->base_end = end_at_base(&c->bases[c->base_count - 1]);
    u->end = c->last;
    u->end.timeline = u->timeline.id;
    if (c->last.last.index == 0)
        u->end.last.index =
            min_u64(begin_index, c->base_count > 0 ? u->base_end.last.index : u->applied_index);
    u->needs_base = c->base_count == 0 && u->applied_index > 0 &&
                    (c->last.last.index == 0 || u->applied_index >= begin_index);
}

static bool timeline_run(struct repository_job *job)
{
    struct final_upload *u = job->options.owner;
    struct catalog c = { 0 };
    u->has_timeline = timeline_choose(u, job->repository, &job->error) &&
                      catalog_open_timeline(&c, job->repository, &u->timeline.id,
                                            catalog_window_from(UINT64_MAX), &job->error);
    if (u->has_timeline)
        end_set(u, &c);
    catalog_done(&c);
    u->archived_term = 0;
    if (u->has_timeline && u->commit.index < u->end.last.index &&
        u->commit.term != u->end.last.term)
        u->has_timeline = timeline_term_find(job->repository, &u->timeline.id, u->commit.index,
                                             &u->archived_term, &job->error);
    return u->has_timeline;
}

/* Returns the last entry of the log that is in the epoch of `from`. */
static struct raft_pos epoch_end_find(const struct node *node, struct raft_pos from)
{
    uint64_t epoch = epoch_of(from.term), beyond = node_status(node).last_index + 1;
    while (from.index + 1 < beyond) {
        uint64_t index = from.index + (beyond - from.index) / 2;
        uint64_t term = node_log_term(node, index);
        if (epoch_of(term) == epoch)
            from = (struct raft_pos){ term, index };
        else
            beyond = index;
    }
    return from;
}

/* Only a leader can save such a log, in an epoch of its own (state/machine/succession.h). */
static void on_timeline(struct repository_job *job, bool ok)
{
    struct final_upload *u = job->options.owner;
    bool differs = u->archived_term != 0 && u->archived_term != u->commit.term;
    if (ok && (differs || node_log_contradicts(u->config->node, u->end.last))) {
        u->has_timeline = false;
        retry_later(u, "its log has diverged from the archive's, so this may be an old copy of the "
                       "data directory. Start a majority of the old members together. If they have "
                       "become standbys already, stop this member and move its directory away");
    }
    on_job_done(job, ok);
}

/* The epoch is that of the log. After a restart, the state may still be in the previous one. */
static void timeline_find(struct final_upload *u)
{
    struct io *io = u->config->io;
    const struct node *node = u->config->node;
    const struct node_status status = node_status(node);
    const struct succession *succession = node_succession(node);
    const struct replication_slot *slot =
        replication_slot_find(node_repl_slots(node), ARCHIVE_SLOT);
    const struct raft_pos applied = node_machine_state(node)->applied;
    uint64_t epoch = epoch_of(node_log_term(node, status.last_index));
    const struct raft_pos fork =
        epoch == succession->lineage.epoch ? succession->fork : epoch_end_find(node, applied);
    /* The slot's timeline ends earlier if the epochs since then have none. */
    const struct raft_pos shared = slot && slot->has_ended ? succession->departure : fork;
    u->applied_index = applied.index;
    u->commit = (struct raft_pos){ node_log_term(node, status.commit_index), status.commit_index };
    u->timeline = (struct timeline_record){ .id.cluster_id = status.cluster_id,
                                            .history = node_history(node).id,
                                            .epoch = epoch,
                                            .reason = succession->reason,
                                            .parent_index = shared.index,
                                            .parent_term = shared.term,
                                            .begin_index = fork.index,
                                            .first_revision = succession->first_revision,
                                            .began_ms = io->ops->wall_ms(io),
                                            .applied_index = applied.index,
                                            .writer_id = status.member_id };
    snprintf(u->timeline.writer, sizeof u->timeline.writer, "%s", u->config->name);
    snprintf(u->timeline.parent.text, sizeof u->timeline.parent.text, "%s",
             slot ? slot->timeline : "");
    timeline_name(&u->timeline, 0, (uint32_t)io->ops->random(io));
    repository_job_begin(&u->job, timeline_run, on_timeline);
}

/* ---- the state ---- */

/* Another member may have stored the same state. */
static bool base_run(struct repository_job *job)
{
    struct base_writer *w = &((struct final_upload *)job->options.owner)->base;
    struct base theirs;
    return base_writer_put(w, job->repository, &job->error) ||
           (w->step == BASE_MANIFEST && w->obstacle == BASE_NAME_TAKEN &&
            fetch_base(job->repository, &w->base.timeline, w->base.pos.index, &theirs,
                       &job->error) == FETCH_OK);
}

static void on_base_file(struct repository_job *job, bool ok)
{
    struct final_upload *u = job->options.owner;
    base_writer_put_done(&u->base, ok, &job->error);
    if (u->base.step == BASE_STORED) {
        u->base_end = end_at_base(&u->base.base);
        u->needs_base = false;
    }
    if (!ok || u->base.step == BASE_STORED)
        base_writer_end(&u->base);
    on_job_done(job, ok);
}

/* Unlike the leader's, this base backup needs no quorum, and is not throttled. */
static void base_turn(struct final_upload *u, uint64_t now_ms)
{
    struct base_writer *w = &u->base;
    if (w->step == BASE_IDLE)
        base_writer_begin(w, u->config->io, u->config->node, &u->timeline.id);
    if (w->is_reading || w->step == BASE_EXPORT)
        return;
    if (w->step == BASE_FAILED || !base_writer_renew(w, now_ms + HOLD_MS)) {
        retry_later(u, w->step == BASE_FAILED ? w->error.message
                                              : snapshot_strerror(SNAPSHOT_E_EXPIRED));
        base_writer_end(w);
    } else if (w->step == BASE_READ) {
        base_writer_read(w);
    } else {
        repository_job_begin(&u->job, base_run, on_base_file);
    }
}

/* ---- applied entries ---- */

/* Only a base backup has the changes of trimmed entries. Another member may have stored one since
 * the timeline was listed, but one more does no harm. */
static void on_trimmed(struct final_upload *u)
{
    if (u->base_end.last.index > u->end.last.index)
        u->end = u->base_end;
    else
        u->needs_base = true;
}

static void step_take(struct final_upload *u, enum append_step step)
{
    struct error why;
    if (step == APPEND_TRIMMED) {
        on_trimmed(u);
    } else if (step == APPEND_STORED || step == APPEND_ADOPTED) {
        u->end = u->appender.end;
    } else if (step == APPEND_UNCHAINED) { /* one of the two writers has skipped to a base backup */
        u->end = u->appender.theirs;
    } else if (!append_explain(&u->appender, step, &why)) {
        retry_later(u, why.message);
    }
    io_wake_at(u->config->io, io_now_ms(u->config->io) + (step == APPEND_WAIT ? ROLE_POLL_MS : 0));
}

static bool segment_run(struct repository_job *job)
{
    struct final_upload *u = job->options.owner;
    return appender_put(&u->appender, job->repository, &job->error);
}

static void on_segment(struct repository_job *job, bool ok)
{
    struct final_upload *u = job->options.owner;
    step_take(u, appender_put_done(&u->appender, ok));
    on_job_done(job, ok);
}

/* This is the last chance to save the entries, so they are stored even after a gap. */
static void log_turn(struct final_upload *u, uint64_t now_ms)
{
    struct segment position = u->end;
    position.first_index = 0;
    if ((u->appender.state == APPENDER_CLOSED ||
         u->appender.end.last.index != position.last.index) &&
        !appender_open(&u->appender, u->config->node, position)) {
        retry_later(u, "out of memory");
        return;
    }
    enum append_step step = appender_turn(&u->appender, 0, now_ms);
    if (step == APPEND_PUT)
        repository_job_begin(&u->job, segment_run, on_segment);
    else
        step_take(u, step);
}

/* ---- the tail ---- */

static void tail_drop(struct final_upload *u)
{
    for (size_t i = 0; i < u->tail_count; i++)
        block_unref(u->tail[i].block);
    free(u->tail);
    u->tail = NULL;
    u->tail_count = 0;
}

static bool tail_run(struct repository_job *job)
{
    struct final_upload *u = job->options.owner;
    return tail_put(job->repository, &u->end, u->tail, u->tail_count, &job->error);
}

static void on_tail(struct repository_job *job, bool ok)
{
    tail_drop(job->options.owner);
    on_job_done(job, ok);
}

static void tail_turn(struct final_upload *u)
{
    const struct raft_entry *entry;
    size_t bytes = 0;
    u->tail = calloc(LOG_READER_ENTRIES_MAX, sizeof *u->tail);
    if (!u->tail) {
        retry_later(u, "out of memory");
        return;
    }
    while (u->tail_count < LOG_READER_ENTRIES_MAX && bytes < APPENDER_SEGMENT_BYTES_MAX &&
           (entry = node_log_any_entry(u->config->node, u->end.last.index + 1 + u->tail_count))) {
        u->tail[u->tail_count++] = *entry;
        block_ref(entry->block);
        bytes += entry->bytes.size;
    }
    repository_job_begin(&u->job, tail_run, on_tail);
}

/* Whether the archive has committed entries that replaced this member's (Raft §5.3). */
static bool is_replaced(const struct final_upload *u)
{
    uint64_t term = node_log_term(u->config->node, u->end.last.index);
    return term != 0 && u->end.last.term != 0 && term != u->end.last.term;
}

/* ---- the steps ---- */

bool final_upload_stored(struct final_upload *u, uint64_t now_ms)
{
    const struct node *node = u->config->node;
    if (!may_proceed(u, now_ms))
        return false;
    if (node_status(node).last_index == 0) /* it has nothing to store, and no timeline */
        return true;
    if (!u->has_timeline) {
        timeline_find(u);
    } else if (u->needs_base) {
        base_turn(u, now_ms);
    } else if (u->end.last.index < node_status(node).last_index &&
               !node_log_any_entry(node, u->end.last.index + 1)) {
        log_turn(u, now_ms);
    } else {
        appender_close(&u->appender);
        return true;
    }
    return false;
}

bool final_upload_rest(struct final_upload *u, uint64_t now_ms)
{
    const struct node *node = u->config->node;
    if (!may_proceed(u, now_ms))
        return false;
    if (!u->has_timeline || u->end.last.index >= node_status(node).last_index || is_replaced(u))
        return true;
    if (u->end.last.index < node_machine_state(node)->applied.index)
        log_turn(u, now_ms);
    else
        tail_turn(u);
    return false;
}

static bool record_run(struct repository_job *job)
{
    struct final_upload *u = job->options.owner;
    u->has_record = demotion_record_put(job->repository, &u->timeline.id, &u->record, &job->error);
    return u->has_record;
}

static void on_record(struct repository_job *job, bool ok)
{
    struct final_upload *u = job->options.owner;
    if (ok)
        return;
    if (repository_job_defer(job, ROLE_RETRY_MS, job->error.message))
        LOG_WARNF("cannot store this member's demotion record; retrying",
                  log_text("why", job->error.message),
                  log_text("hint", "its writes are archived, and it becomes a standby once the "
                                   "record is stored. A restart skips the record, without which "
                                   "`holdfastctl standby lost` may report an incomplete list"));
    io_wake_at(u->config->io, job->not_before_ms);
}

bool final_upload_record(struct final_upload *u, uint64_t now_ms)
{
    const struct node *node = u->config->node;
    if (!may_proceed(u, now_ms))
        return false;
    if (u->has_record || node_log_awaits_repair(node)) /* it may have lost entries, so no vote */
        return true;
    if (!u->has_timeline) /* its log is empty */
        return true;
    struct node_status status = node_status(node);
    const struct raft_pos last = { node_log_term(node, status.last_index), status.last_index };
    u->record = (struct demotion_record){ .member_id = status.member_id,
                                          .last = is_replaced(u) ? u->end.last : last,
                                          .config = node_log_config(node) };
    repository_job_begin(&u->job, record_run, on_record);
    return false;
}

/* ---- life cycle ---- */

void final_upload_init(struct final_upload *u, const struct role_config *config)
{
    *u = (struct final_upload){ .config = config };
    role_job_init(&u->job, config, u);
}

void final_upload_stop(struct final_upload *u)
{
    repository_job_stop(&u->job);
    base_writer_release(&u->base);
}

bool final_upload_is_idle(const struct final_upload *u)
{
    return !u->job.is_running && !u->base.is_reading;
}

void final_upload_done(struct final_upload *u)
{
    appender_close(&u->appender);
    tail_drop(u);
    base_writer_end(&u->base);
    repository_job_close(&u->job);
}

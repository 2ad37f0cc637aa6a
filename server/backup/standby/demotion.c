#include "server/backup/standby/demotion.h"

#include <stdlib.h>

#include "base/block.h"
#include "base/log.h"
#include "server/backup/format/catalog.h"
#include "server/backup/format/heartbeat.h"
#include "server/backup/format/tail.h"
#include "server/backup/format/timelines.h"
#include "server/members/epoch.h"
#include "server/node/min_point.h"

enum {
    POLL_MS = 1000,
    RETRY_MS = 2000,
    LEADERLESS_TIMEOUTS = 3, /* longer than an election */
    STARTUP_MS = 60000,      /* a region that recovers may have been superseded meanwhile */
    STARTUP_SCAN_MS = 5000,
    ENTRIES_MAX = 16384,
    BYTES_MAX = 4 << 20,
};

/* ---- on the loop ---- */

static bool should_check(struct demotion *d, uint64_t now_ms)
{
    if (node_status(d->config->node).raft.leader != 0)
        d->leaderless_ms = 0;
    else if (d->leaderless_ms == 0)
        d->leaderless_ms = now_ms;
    if (d->opened_ms == 0)
        d->opened_ms = now_ms;
    if (now_ms < d->opened_ms + STARTUP_MS && now_ms >= d->scanned_ms + STARTUP_SCAN_MS)
        return true;
    return machine_alarm_is_on(node_alarms(d->config->node), 0, MACHINE_ALARM_MOVED) ||
           (d->leaderless_ms > 0 &&
            now_ms >= d->leaderless_ms + LEADERLESS_TIMEOUTS * d->config->election_timeout_ms);
}

/* Includes uncommitted entries, since they may have been committed without this member's knowledge.
 * Entries that are no longer in memory are in the store, which is then kept as a whole. */
static bool entries_collect(struct demotion *d, uint64_t index)
{
    const struct raft_entry *entry;
    size_t bytes = 0;
    d->entry_count = 0;
    d->term_before = node_log_term(d->config->node, index - 1);
    d->entries = calloc(ENTRIES_MAX, sizeof *d->entries);
    if (!d->entries)
        return false;
    while ((entry = node_log_any_entry(d->config->node, index)) != NULL &&
           d->entry_count < ENTRIES_MAX && bytes < BYTES_MAX) {
        d->entries[d->entry_count++] = *entry;
        block_ref(entry->block);
        bytes += entry->bytes.size;
        index++;
    }
    d->has_more = entry != NULL;
    return true;
}

static uint64_t first_wanted(const struct demotion *d, const struct replication_slot *slot)
{
    return slot->index + 1 > d->next_index ? slot->index + 1 : d->next_index;
}

/* A restored directory is never discarded automatically, and a cluster that is about to append a
 * record of its own is not superseded yet. */
static bool may_be_demoted(const struct node *node)
{
    const struct succession *own = node_succession(node);
    bool is_unrecorded = own->lineage.unrecorded > 0;
    bool is_deciding = own->fence.index != 0 ? own->fence.supersedes != 0
                                             : is_unrecorded && node_status(node).raft.leader != 0;
    return !own->is_restored && !(is_unrecorded && own->reason == EPOCH_RESTORE) && !is_deciding;
}

static bool check_is_due(struct demotion *d, uint64_t now_ms, uint64_t *ret_wake_ms)
{
    const struct replication_slot *slot =
        replication_slot_find(node_repl_slots(d->config->node), ARCHIVE_SLOT);
    *ret_wake_ms = now_ms + POLL_MS;
    if (now_ms < d->job.not_before_ms)
        *ret_wake_ms = d->job.not_before_ms;
    d->last_term = node_log_term(d->config->node, node_status(d->config->node).last_index);
    d->own = node_lineage_required(d->config->node).id;
    return now_ms >= d->job.not_before_ms && should_check(d, now_ms) && slot &&
           may_be_demoted(d->config->node) && timeline_id_parse(slot->timeline, &d->timeline) &&
           entries_collect(d, first_wanted(d, slot));
}

static void entries_drop(struct demotion *d)
{
    for (size_t i = 0; i < d->entry_count; i++)
        block_unref(d->entries[i].block);
    free(d->entries);
    d->entries = NULL;
    d->entry_count = 0;
}

/* ---- in the job ---- */

/* Finds the segment that this member's next entries must continue: its own tail so far, or else the
 * end of the log. */
static bool end_find(struct demotion *d, struct repository *r, struct segment *ret_end,
                     struct error *error)
{
    struct catalog c = { .repository = r,
                         .error = error,
                         .timeline = { .id = d->timeline },
                         .window = catalog_window_from(d->next_index) };
    bool ok = catalog_log_list(&c);
    *ret_end = d->tail.last.index > c.last.last.index ? d->tail : c.last;
    ret_end->timeline = d->timeline;
    catalog_done(&c);
    return ok;
}

/* Stores nothing after a gap, which only the leader can fill. Nor does it if the terms differ,
 * since the archive then has the entries that replaced these (Raft §5.3). */
static bool tail_save(struct demotion *d, struct repository *r, struct error *error)
{
    struct segment end;
    size_t skipped = 0;
    if (!end_find(d, r, &end, error))
        return false;
    while (skipped < d->entry_count && d->entries[skipped].pos.index <= end.last.index)
        skipped++;
    uint64_t term = skipped > 0 ? d->entries[skipped - 1].pos.term : d->term_before;
    if (skipped == d->entry_count || d->entries[skipped].pos.index != end.last.index + 1 ||
        (term != 0 && term != end.last.term))
        return true;
    if (!tail_put(r, &end, d->entries + skipped, d->entry_count - skipped, error))
        return false;
    d->tail = end;
    return true;
}

/* A member that was down may not know yet that its own cluster has begun an epoch: either its log
 * shows that, or the cluster has lifted its fence, which keeps its members. */
static enum fetch_err own_cluster_find(const struct demotion *d, struct repository *r,
                                       struct timeline_record timeline, struct error *error)
{
    uint64_t epoch = epoch_of(d->last_term);
    enum fetch_err err = FETCH_OK;
    if (epoch != d->own.epoch && epoch > timeline.epoch)
        return FETCH_OK;
    while (err == FETCH_OK && timeline.epoch != epoch)
        err =
            timeline.reason == EPOCH_UNFENCE ? timelines_parent(r, &timeline, error) : FETCH_ABSENT;
    return err;
}

/* The member waits for the successor's first heartbeat. Until then the successor may never form,
 * and the operator may want this cluster back. */
static bool check_run(struct repository_job *job)
{
    struct demotion *d = job->options.owner;
    struct repository *r = job->repository;
    struct error *error = &job->error;
    struct timeline_head head;
    struct heartbeat heartbeat;
    d->is_superseded = false;
    if (!timelines_head(r, d->timeline.cluster_id, &head, error))
        return false;
    d->successor = (struct lineage_pos){ timeline_lineage(&head.current),
                                         { .term = epoch_first_term(head.current.epoch) } };
    if (lineage_compare(&d->successor.id, &d->own) != LINEAGE_LATER)
        return true;
    enum fetch_err own = own_cluster_find(d, r, head.current, error);
    if (own != FETCH_ABSENT)
        return own == FETCH_OK;
    if (!heartbeat_find(r, &head.current.id, &heartbeat, error))
        return false;
    if (heartbeat.number == 0)
        return true;
    d->is_superseded = tail_save(d, r, error);
    return d->is_superseded;
}

/* ---- the role ---- */

/* A standby restarts from its last flush. Requiring it to reach the successor's timeline covers
 * every change of users and roles since then, even those that this member has lost or never had. */
static void demote(struct demotion *d)
{
    node_min_point_raise_to(d->config->node, &d->successor);
    d->state = DEMOTION_DEMOTING;
}

static void check_done(struct repository_job *job, bool ok)
{
    struct demotion *d = job->options.owner;
    if (d->is_superseded && d->entry_count > 0)
        d->next_index = d->entries[d->entry_count - 1].pos.index + 1;
    entries_drop(d);
    d->scanned_ms = io_now_ms(d->config->io);
    if (!ok) {
        if (repository_job_defer(job, RETRY_MS, job->error.message))
            LOG_WARNF("cannot check the archive for a promotion; retrying",
                      log_text("why", job->error.message));
    } else if (!d->is_superseded) {
        job->not_before_ms = d->scanned_ms + RETRY_MS;
    } else if (!d->has_more) {
        demote(d);
    }
}

/* Until it has joined, a member would mistake its own cluster for a successor. */
static bool has_entered_cluster(const struct node *node)
{
    struct node_status status = node_status(node);
    return !status.new_cluster_due && membership_by_id(node_membership(node), status.member_id);
}

void demotion_init(struct demotion *d, const struct role_config *config, enum demotion_state state)
{
    *d = (struct demotion){ .config = config, .state = state, .change.config = config };
    role_job_init(&d->job, config, d);
}

void demotion_turn_end(struct demotion *d, uint64_t now_ms)
{
    uint64_t wake_ms;
    if (d->job.is_running || role_change_is_pending(&d->change, now_ms) ||
        !has_entered_cluster(d->config->node))
        return;
    if (d->state == DEMOTION_DEMOTING)
        role_change_begin(&d->change, &(struct role){ .kind = ROLE_STANDBY });
    else if (check_is_due(d, now_ms, &wake_ms))
        repository_job_begin(&d->job, check_run, check_done);
    else
        io_wake_at(d->config->io, wake_ms);
}

void demotion_stop(struct demotion *d)
{
    role_change_stop(&d->change);
    repository_job_stop(&d->job);
}

bool demotion_is_idle(const struct demotion *d)
{
    return !d->job.is_running && !d->change.is_running;
}

void demotion_done(struct demotion *d)
{
    entries_drop(d);
    repository_job_close(&d->job);
}

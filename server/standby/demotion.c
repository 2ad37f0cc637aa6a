/* Demotion: how a member of a superseded cluster becomes a standby of its successor.
 *
 * After a failover (promotion.c), the old members may hold acknowledged writes that the new cluster
 * never received. Following the new cluster discards those, so each member first saves them in the
 * repository, where `holdfastctl standby lost` finds them. Only members with --standby-of are
 * demoted. Each acts alone, since its cluster may never have a quorum again.
 *
 *   1. WATCHING. The member reads the newest timeline record while its cluster is fenced, while it
 *      has no leader, and for a while after startup. It goes on once that record is a successor's,
 *      and the successor has written a heartbeat (check_run).
 *   2. UPLOADING. While still a member, it uploads from its store what the archive lacks
 *      (final_upload.c). If the operator lifts the fence meanwhile, it returns to step 1.
 *   3. HALTED. It records that it must reach the successor's timeline before it serves as a standby
 *      (server/node/min_point.c), and halts, which makes its log final. It uploads the rest,
 *      keeping entries that may be uncommitted apart from the log, and saves its new role in the
 *      node record (EVENT_SUPERSEDED).
 *   4. RECORDING. It writes a demotion record, which says where its log ended
 *      (backup/format/demotion_record.h), and restarts.
 *   5. As a standby, it follows the new timeline from its last flush (read.c). If its store has
 *      entries that the successor lacks, it builds a new copy from the archive, and sets the old
 *      one aside.
 *
 * The point of no return is the saved role in step 3. A member that crashes earlier rejoins its old
 * cluster, may accept more entries, and begins again at step 1. That is why the demotion record,
 * which promises that the log is final, comes last. A crash between the two leaves a standby whose
 * writes are all in the repository, but which never writes its record. `standby lost` needs the
 * records of a quorum to prove that its list is complete. */
#include "server/standby/demotion.h"

#include "backup/format/heartbeat.h"
#include "backup/format/timelines.h"
#include "base/log.h"
#include "server/cluster/forming.h"
#include "server/cluster/split_brain.h"
#include "server/node/min_point.h"
#include "state/members/epoch.h"

enum {
    POLL_MS = 1000,
    RETRY_MS = 2000,
    LEADERLESS_TIMEOUTS = 3, /* longer than an election */
    STARTUP_MS = 60000,      /* a region that recovers may have been superseded meanwhile */
    STARTUP_SCAN_MS = 5000,
};

/* ---- on the loop ---- */

static bool is_listed(const struct node *node)
{
    return membership_by_id(node_membership(node), node_status(node).member_id);
}

/* The log of a member that was just added, or awaits repair, may be empty or end in an earlier
 * epoch, which would make its own cluster look like a successor. */
static bool has_own_log(const struct node *node)
{
    return node_status(node).last_index > 0 && is_listed(node) && !node_log_awaits_repair(node);
}

/* Returns a term in the epoch of this member's cluster. */
static uint64_t cluster_term(const struct node *node)
{
    struct node_status status = node_status(node);
    return has_own_log(node) ? node_log_term(node, status.last_index) : status.raft.term;
}

/* Whether the member crashed in step 3, when only its minimum recovery point had been saved. */
static bool was_interrupted(const struct node *node)
{
    const struct lineage_pos required = node_lineage_required(node);
    return has_own_log(node) && required.pos.index == 0 &&
           required.id.epoch != epoch_of(node_status(node).raft.term);
}

static bool should_check(struct demotion *d, uint64_t now_ms)
{
    if (node_status(d->config->node).raft.leader != 0)
        d->leaderless_ms = 0;
    else if (d->leaderless_ms == 0)
        d->leaderless_ms = now_ms;
    if (d->opened_ms == 0)
        d->opened_ms = now_ms;
    /* A member that was just added is about to hear from its leader. */
    if (is_listed(d->config->node) && now_ms < d->opened_ms + STARTUP_MS &&
        now_ms >= d->scanned_ms + STARTUP_SCAN_MS)
        return true;
    return machine_alarm_is_on(node_alarms(d->config->node), 0, MACHINE_ALARM_MOVED) ||
           (d->leaderless_ms > 0 &&
            now_ms >= d->leaderless_ms + LEADERLESS_TIMEOUTS * d->config->election_timeout_ms);
}

/* A restored directory is never discarded automatically, and a cluster that is about to append a
 * record of its own is not superseded yet. */
static bool may_be_demoted(const struct node *node)
{
    const struct succession *own = node_succession(node);
    bool is_unrecorded = own->lineage.unrecorded > 0;
    bool is_deciding = own->fence.index != 0 ? own->fence.supersedes != 0
                                             : is_unrecorded && node_status(node).raft.leader != 0;
    if (node_split_brain(node)) /* its upload would mix two logs in one timeline */
        return false;
    return !own->is_restored && !(is_unrecorded && own->reason == EPOCH_RESTORE) && !is_deciding;
}

static bool check_is_due(struct demotion *d, uint64_t now_ms, uint64_t *ret_wake_ms)
{
    *ret_wake_ms = now_ms + POLL_MS;
    if (now_ms < d->job.not_before_ms)
        *ret_wake_ms = d->job.not_before_ms;
    d->term = cluster_term(d->config->node);
    d->has_own_log = has_own_log(d->config->node);
    d->cluster_id = node_status(d->config->node).cluster_id;
    d->own = node_lineage_required(d->config->node).id;
    /* Otherwise any history would count as later for a member that has applied nothing. */
    if (d->own.history == 0)
        d->own.history = node_history(d->config->node).id;
    d->resumed = *node_lineage(d->config->node);
    d->resumed.history = was_interrupted(d->config->node) ? node_history(d->config->node).id : 0;
    /* Without a term, it cannot tell which cluster added it: the superseded one, a clone, or the
     * current one, whose heartbeat may not list it yet. */
    return now_ms >= d->job.not_before_ms && should_check(d, now_ms) && d->term != 0 &&
           may_be_demoted(d->config->node);
}

/* ---- in the job ---- */

/* A member that was down may not know yet that its own cluster has begun an epoch: either its log
 * shows that, or the cluster has lifted its fence, which keeps its members.
 *
 * Without its log, a member may also belong to a clone. Epochs are random, so only the chain of
 * records shows that the timeline came after the member's cluster. */
static enum fetch_err own_cluster_find(const struct demotion *d, struct repository *r,
                                       struct timeline_record timeline, struct error *error)
{
    uint64_t epoch = epoch_of(d->term);
    enum fetch_err err = FETCH_OK;
    bool is_earlier = d->has_own_log ? epoch <= timeline.epoch
                                     : epoch_set_has(&timeline.chain, d->own.history, epoch);
    if (epoch != d->own.epoch && !is_earlier)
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
    if (!timelines_head(r, d->cluster_id, &head, error) ||
        !timeline_keys_check(&head.current, error))
        return false;
    d->successor = (struct lineage_pos){ timeline_lineage(&head.current),
                                         { .term = epoch_first_term(head.current.epoch) } };
    if (d->resumed.history != 0 && lineage_compare(&d->successor.id, &d->own) == LINEAGE_SAME)
        d->own = d->resumed;
    if (lineage_compare(&d->successor.id, &d->own) != LINEAGE_LATER)
        return true;
    enum fetch_err own = own_cluster_find(d, r, head.current, error);
    if (own != FETCH_ABSENT)
        return own == FETCH_OK;
    if (!heartbeat_find(r, &head.current.id, &heartbeat, error))
        return false;
    d->is_superseded = heartbeat.number > 0;
    return true;
}

/* ---- the role ---- */

static void check_done(struct repository_job *job, bool ok)
{
    struct demotion *d = job->options.owner;
    d->scanned_ms = io_now_ms(d->config->io);
    if (ok)
        error_clear(&job->last_error);
    if (!ok) {
        if (repository_job_defer(job, RETRY_MS, job->error.message))
            LOG_WARNF("cannot check the archive for a promotion; retrying",
                      log_text("why", job->error.message));
    } else if (!d->is_superseded) {
        job->not_before_ms = d->scanned_ms + RETRY_MS;
    } else {
        d->state = DEMOTION_UPLOADING;
    }
}

/* The upload may take long, and the operator may lift the fence meanwhile. */
static bool is_still_superseded(const struct demotion *d)
{
    const struct node *node = d->config->node;
    return may_be_demoted(node) && epoch_of(cluster_term(node)) == epoch_of(d->term);
}

/* A standby restarts from its last flush. Requiring it to reach the successor's timeline covers
 * every change of users and roles since then, even those that this member has lost or never had. */
static void upload_turn(struct demotion *d, uint64_t now_ms)
{
    if (final_upload_is_idle(&d->upload) && !is_still_superseded(d)) {
        final_upload_done(&d->upload);
        final_upload_init(&d->upload, d->config);
        d->state = DEMOTION_WATCHING;
    } else if (final_upload_stored(&d->upload, now_ms)) {
        node_min_point_raise_to(d->config->node, &d->successor);
        if (!role_await_min_point(d->config))
            return;
        LOG_INFOF("this member's cluster has been superseded; leaving it to become a standby",
                  log_number("timeline", d->successor.id.timeline));
        node_halt(d->config->node);
        d->state = DEMOTION_HALTED;
    } else {
        return;
    }
    io_wake_at(d->config->io, now_ms);
}

static void on_role_saved(struct role_change *change)
{
    LIST_ENTRY(change, struct demotion, change)->state = DEMOTION_RECORDING;
}

/* A standby that is still joining would mistake its new cluster for a successor. Any other member
 * that its own data does not list must not wait for more, because its cluster may be gone. Only a
 * blank one has another way out (rejoin.h). */
static bool has_entered_cluster(const struct demotion *d)
{
    const struct node *node = d->config->node;
    struct node_status status = node_status(node);
    if (status.new_cluster_due || membership_is_removed(node_membership(node), status.member_id) ||
        record_is_removed(node_record_of(node)))
        return false;
    return is_listed(node) || (!d->joins_late && !node_is_blank(node));
}

void demotion_init(struct demotion *d, const struct role_config *config, enum demotion_state state,
                   bool joins_late)
{
    *d = (struct demotion){
        .config = config, .state = state, .joins_late = joins_late, .change.config = config
    };
    role_job_init(&d->job, config, d);
    final_upload_init(&d->upload, config);
}

void demotion_turn_end(struct demotion *d, uint64_t now_ms)
{
    uint64_t wake_ms;
    if (d->job.is_running || role_change_is_pending(&d->change, now_ms) || !has_entered_cluster(d))
        return;
    const struct lifecycle_event standby = { .kind = EVENT_SUPERSEDED };
    switch (d->state) {
    case DEMOTION_WATCHING:
        if (check_is_due(d, now_ms, &wake_ms))
            repository_job_begin(&d->job, check_run, check_done);
        else
            io_wake_at(d->config->io, wake_ms);
        break;
    case DEMOTION_UPLOADING:
        upload_turn(d, now_ms);
        break;
    case DEMOTION_HALTED:
        d->change.on_saved = on_role_saved;
        if (final_upload_rest(&d->upload, now_ms))
            role_change_begin(&d->change, &standby);
        break;
    case DEMOTION_RECORDING:
        if (final_upload_record(&d->upload, now_ms))
            role_change_restart(&d->change);
        break;
    case DEMOTION_WITHDRAWING:
        role_change_begin(&d->change, &standby);
        break;
    }
}

const char *demotion_why_pending(const struct demotion *d)
{
    if (d->state != DEMOTION_WATCHING)
        return error_is_set(&d->upload.job.last_error) ? d->upload.job.last_error.message
                                                       : "it is archiving its last writes";
    if (error_is_set(&d->job.last_error))
        return d->job.last_error.message;
    if (node_succession(d->config->node)->fence.index == 0)
        return "";
    return may_be_demoted(d->config->node)
               ? "it is waiting for a successor's first heartbeat in its repository"
               : "its data was restored, or `unfence` is in progress, so it keeps that data";
}

void demotion_stop(struct demotion *d)
{
    role_change_stop(&d->change);
    repository_job_stop(&d->job);
    final_upload_stop(&d->upload);
}

bool demotion_is_idle(const struct demotion *d)
{
    return !d->job.is_running && !d->change.is_running && final_upload_is_idle(&d->upload);
}

void demotion_done(struct demotion *d)
{
    final_upload_done(&d->upload);
    repository_job_close(&d->job);
}

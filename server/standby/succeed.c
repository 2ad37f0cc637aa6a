/* A promoted standby appends a timeline record before its cluster exists. Standbys in different
 * regions share nothing but the repository, so this decides between them, and between a switchover
 * and its abort, before any of them accepts a write. */
#include <inttypes.h>
#include <stdio.h>

#include "backup/format/heartbeat.h"
#include "base/escape.h"
#include "base/log.h"
#include "base/number.h"
#include "server/node/min_point.h"
#include "server/standby/internal.h"
#include "state/members/epoch.h"

/* A cluster archives a segment about this often. */
constexpr uint64_t READ_AGE_MS_MAX = 1000;

void succeed_view_update(struct standby *s, const char *instead_of)
{
    const struct node *node = s->config->node;
    /* Any record that is newer than the fence lifts it, even if the switchover has named a later
     * position. */
    uint64_t fence_index = s->promotion.fence.index;
    uint64_t raised_index = node_succession(node)->fence.index;
    if (raised_index != 0 && raised_index < fence_index)
        fence_index = raised_index;
    s->view = (struct promotion_view){ .is_active = s->promotion.state == PROMOTION_REQUESTED,
                                       .standby_id = node_status(node).member_id,
                                       .epoch = node_lineage(node)->epoch,
                                       .requested_index = s->promotion.applied_index,
                                       .fence_index = fence_index,
                                       .without_archive = s->promotion.archive_timeout_ms == 0,
                                       .sent = s->doubt.sent,
                                       .requires_silence = s->promotion.requires_silence,
                                       .requires_lease = s->promotion.requires_lease,
                                       .silent = s->liveness.silent };
    if (node_succession(node)->fence.successor == 0)
        s->view.stopped_index = raised_index;
    snprintf(s->view.instead_of, sizeof s->view.instead_of, "%s", instead_of);
}

/* A standby gets another ID with each new copy of its data. */
static bool is_own(const struct promotion_view *v, const struct timeline_record *record)
{
    return record->epoch != v->epoch && (record->writer_id == v->standby_id ||
                                         (v->sent.number != 0 && record->epoch == v->sent.epoch));
}

/* Only the operator can know that another standby will never come up. This standby's own record may
 * fork off before entries that it has applied since, and is then followed by another. */
static bool is_overridden(const struct promotion_view *v, const struct timeline_record *record)
{
    if (is_own(v, record))
        return v->is_active || v->sent.number != 0;
    return v->is_active && v->instead_of[0] != '\0' && strcmp(record->writer, v->instead_of) == 0;
}

static void head_note(struct standby *s, const struct timeline_record *current)
{
    s->doubt.found = (struct seen_head){ current->number, is_own(&s->view, current) };
}

/* A promotion that replaces one whose cluster never archived anything continues that one's parent,
 * which may have later entries. */
enum cursor_err succeed_cursor_find_to(const struct succeed_context *c,
                                       struct timeline_record target, struct raft_pos at,
                                       struct archive_cursor *ret_cursor)
{
    struct repository *r = c->job->repository;
    struct error *error = &c->job->error;
    struct timeline_end end;
    if (target.epoch != c->own.epoch && is_overridden(c->view, &target) &&
        (!timelines_end_find(r, &target, &end, error) ||
         (end.is_empty && timelines_parent(r, &target, error) == FETCH_FAILED)))
        return ARCHIVE_CURSOR_FAILED;
    return archive_cursor_find_to(r, &target, c->own, at, ret_cursor, error);
}

static struct succeed_context context_of(struct standby *s)
{
    return (struct succeed_context){ &s->job, &s->view, s->cluster_id, s->own };
}

enum cursor_err succeed_cursor_find(struct standby *s, struct raft_pos at,
                                    struct archive_cursor *ret_cursor)
{
    const struct succeed_context c = context_of(s);
    struct timeline_record target;
    if (!timelines_current(s->job.repository, s->cluster_id, &target, &s->job.error) ||
        !timeline_keys_check(&target, &s->job.error))
        return ARCHIVE_CURSOR_FAILED;
    head_note(s, &target);
    return succeed_cursor_find_to(&c, target, at, ret_cursor);
}

bool succeed_check(const struct promotion_view *v, const struct timeline_record *current,
                   struct error *why)
{
    const struct timeline_summary summary = timeline_summarize(current);
    if (current->epoch != v->epoch)
        return is_overridden(v, current) ||
               error_set(why,
                         "%s came first. This standby will follow or join that cluster "
                         "automatically. Only if that one is also lost, run: standby promote "
                         "--instead-of=%s",
                         summary.text, SHELL_WORD(current->writer));
    if (v->fence_index > 0 && current->applied_index >= v->fence_index)
        return error_set(why, "the switchover was aborted: the old cluster has stored %s",
                         summary.text);
    /* The operator meant to supersede the cluster that the standby was following at the time. */
    bool is_unexpected = !current->continues && current->parent.text[0] != '\0' &&
                         current->parent_index >= v->requested_index;
    return !is_unexpected || v->instead_of[0] != '\0' ||
           error_set(why,
                     "%s came first, and is now the primary cluster. This standby follows it. "
                     "Promote this standby again only if that cluster is also lost",
                     summary.text);
}

bool succeed_is_fenced(const struct promotion_view *v, const struct timeline_record *current)
{
    return current->epoch == v->epoch && current->applied_index < v->stopped_index;
}

/* The operator may have taken any time to confirm, and the archive any time to be read. */
static bool conditions_check(const struct promotion_view *v, const struct timeline_record *current,
                             uint64_t heartbeat, uint64_t lease_ms, struct error *why)
{
    if (is_own(v, current) || succeed_is_fenced(v, current))
        return true;
    if (v->requires_silence &&
        (v->silent.record != current->number || v->silent.heartbeat != heartbeat))
        return error_set(why, "the old cluster has written to the repository again, so it is "
                              "alive: use `standby switch`, or stop it first");
    return !v->requires_lease || lease_ms > 0 ||
           error_set(why, "the old cluster has neither a fence nor a lease any more: run the "
                          "command again");
}

bool succeed_head_read(const struct succeed_context *c, struct timeline_head *ret_head)
{
    if (!timelines_head(c->job->repository, c->cluster_id, ret_head, &c->job->error) ||
        !timeline_keys_check(&ret_head->current, &c->job->error))
        return false;
    if (error_is_set(&ret_head->unreadable))
        return error_copy(&c->job->error, &ret_head->unreadable);
    return ret_head->current.history == c->own.history ||
           error_set(&c->job->error,
                     "the current timeline does not belong to this standby's history");
}

/* A record fences the cluster only in its first repository. The standby learns the number of the
 * newest record there from the log. Returns false if it cannot tell; otherwise sets `unfit` if this
 * is another repository. */
bool succeed_repository_check(const struct succeed_context *c,
                              const struct timeline_record *current,
                              struct heartbeat *ret_heartbeat, struct error *unfit)
{
    static const char remedy[] =
        "Check the standby's --backup-repository. If there is no better one, make sure that the "
        "old "
        "members never start again, and run: standby promote --without-archive";
    if (!heartbeat_find(c->job->repository, &current->id, ret_heartbeat, &c->job->error))
        return false;
    if (ret_heartbeat->is_secondary)
        error_set(unfit,
                  "this standby's repository is not the cluster's first --backup-repository, so it "
                  "cannot fence the cluster. %s",
                  remedy);
    else if (current->number < c->own.timeline)
        error_set(unfit,
                  "the cluster has reached timeline %" PRIu32
                  ", but this standby's repository ends at %" PRIu32
                  ", so the cluster has moved to another one, or it was rolled back. %s",
                  c->own.timeline, current->number, remedy);
    return true;
}

static bool head_read(struct standby *s, struct timeline_head *ret_head)
{
    const struct succeed_context c = context_of(s);
    if (!succeed_head_read(&c, ret_head))
        return false;
    head_note(s, &ret_head->current);
    return true;
}

/* ---- the record ---- */

/* An earlier attempt whose response was lost counts only if no entry has been applied since. */
static bool is_stored(const struct standby *s, const struct timeline_record *current)
{
    return current->epoch == s->successor.record.epoch && is_own(&s->view, current) &&
           current->parent_index == s->successor.record.parent_index;
}

/* Within a group, the highest epoch wins (initial_member.c), so this one is chosen to be above that
 * of the current record, and of any promotion without one. Any of the attempts at one number may be
 * the one that is stored, so they share an epoch. */
static uint64_t epoch_choose(const struct standby *s, const struct timeline_head *head)
{
    const struct promotion_view *v = &s->view;
    if (v->sent.number == timelines_next(head, s->successor.known) &&
        head->current.epoch >= v->epoch && v->sent.epoch > head->current.epoch)
        return v->sent.epoch;
    uint64_t epoch = max_u64(head->current.epoch, v->epoch);
    return epoch_of(epoch_far_after(epoch_first_term(epoch), s->successor.random));
}

static bool make_run(struct repository_job *job)
{
    struct standby *s = job->options.owner;
    const struct succeed_context c = context_of(s);
    struct timeline_head head;
    struct heartbeat heartbeat;
    if (!head_read(s, &head))
        return false;
    s->is_recorded = is_stored(s, &head.current);
    if (s->is_recorded) {
        s->successor.wait_ms = head.current.lease_ms;
        return true;
    }
    if (!succeed_check(&s->view, &head.current, &s->verdict))
        return true;
    if (!succeed_repository_check(&c, &head.current, &heartbeat, &s->verdict))
        return false;
    if (error_is_set(&s->verdict)) /* after a failure, the promotion may do without a record */
        return !s->view.without_archive || error_copy(&job->error, &s->verdict);
    s->successor.record.epoch = epoch_choose(s, &head);
    if (s->view.fence_index != 0) /* a fenced cluster begins no lease */
        s->successor.heartbeat = heartbeat;
    if (!successor_complete(&s->successor, job->repository, &head, &job->error))
        return false;
    IGNORE(!conditions_check(&s->view, &head.current, heartbeat.number, s->successor.wait_ms,
                             &s->verdict),
           "the verdict is the result");
    return true;
}

static bool send_run(struct repository_job *job)
{
    struct standby *s = job->options.owner;
    struct timeline_head head;
    if (!timelines_append_while(job->repository, &s->successor.record, &s->doubt.may_send,
                                &s->doubt.was_sent, &job->error) ||
        !head_read(s, &head))
        return false;
    s->is_recorded = is_stored(s, &head.current);
    return true;
}

void succeed_fail(struct standby *s, const struct error *why)
{
    s->cannot_record = true;
    s->empty_polls = 0; /* the old cluster may archive more before the next attempt */
    standby_fail_with(s, why);
}

/* A switchover has fenced the old cluster, so it need not wait for a lease. Returns true if the
 * promotion still needs a record. */
static bool outcome_handle(struct standby *s, bool ok)
{
    if (!standby_is_promoting(s) || s->next_role.promotion.first_term != 0)
        return false; /* the promotion has ended, or continued without this job */
    if (!ok) {
        succeed_fail(s, &s->job.error);
    } else if (error_is_set(&s->verdict)) {
        standby_refuse(s, s->verdict.message);
    } else if (s->is_recorded) {
        s->cannot_record = false;
        s->next_role.promotion.first_term = epoch_first_term(s->successor.record.epoch);
        if (s->view.fence_index == 0 && s->successor.wait_ms > 0) {
            LOG_INFOF("waiting for the lease of the old cluster to expire",
                      log_number("ms", s->successor.wait_ms));
            s->promotion.lease_end_ms = io_now_ms(s->config->io) + s->successor.wait_ms;
        }
    } else {
        return true;
    }
    return false;
}

/* The job may have outlasted its promotion, in which case another one must judge the chain again.
 */
static void make_done(struct repository_job *job, bool ok)
{
    struct standby *s = job->options.owner;
    if (s->promotion_empty_polls > 0 && outcome_handle(s, ok))
        doubt_send_prepare(s, &s->successor.record);
}

/* A cluster that is still running archives until it sees the record. If storing that was slow, the
 * standby reads the archive once more, and stores another record if the log has grown. */
static bool reread_begin(struct standby *s)
{
    if (s->promotion.has_reread || s->view.fence_index != 0 ||
        io_now_ms(s->config->io) <= s->responded_ms + READ_AGE_MS_MAX)
        return false;
    s->promotion.has_reread = s->needs_rescan = true;
    s->empty_polls = 0;
    return true;
}

/* If another writer took the number, the next attempt judges that record. */
static void send_done(struct repository_job *job, bool ok)
{
    struct standby *s = job->options.owner;
    if (!s->doubt.was_sent)
        doubt_send_cancel(s);
    if (ok && s->is_recorded && reread_begin(s))
        return;
    IGNORE(outcome_handle(s, ok), "the next turn makes another record");
}

void succeed_send_begin(struct standby *s)
{
    s->view.sent = s->doubt.sent;
    s->doubt.was_sent = false;
    repository_job_begin(&s->job, send_run, send_done);
}

static void job_prepare(struct standby *s, const char *instead_of)
{
    s->cluster_id = node_status(s->config->node).cluster_id;
    s->own = node_lineage_required(s->config->node).id;
    succeed_view_update(s, instead_of);
}

void succeed_begin(struct standby *s)
{
    const struct role_config *config = s->config;
    struct timeline_record *record = &s->successor.record;
    job_prepare(s, s->promotion.instead_of);
    successor_prepare(
        &s->successor, config->io, config->node, membership_by_name(config->group, config->name),
        timeline_id_text(&s->cursor.timeline).text, node_machine_state(config->node)->applied);
    s->successor.known = s->own.timeline;
    record->epoch = s->doubt.sent.epoch;
    record->reason = EPOCH_PROMOTION;
    record->first_revision += s->next_role.promotion.bumps ? (int64_t)SUCCESSION_REVISION_BUMP : 0;
    s->is_recorded = false;
    error_clear(&s->verdict);
    repository_job_begin(&s->job, make_run, make_done);
}

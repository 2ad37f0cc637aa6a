#include "server/standby/standby.h"

#include <stdio.h>

#include "backup/format/container.h"
#include "base/assert.h"
#include "base/log.h"
#include "server/cluster/admit.h"
#include "server/cluster/removal.h"
#include "server/node/follow.h"
#include "server/node/min_point.h"
#include "server/standby/internal.h"
#include "server/standby/rejoin.h"
#include "state/members/epoch.h"

enum {
    LOG_FULL_MS = 10, /* while the log has no space for the rest of a segment */
    /* If promoted by a peer, it waits this long for a failing archive, which may save a snapshot
     * transfer. */
    BY_PEER_TIMEOUT_MS = 5000,
};

void standby_fail(struct standby *s, const char *why)
{
    s->needs_rescan = true;
    if (repository_job_defer(&s->job, ROLE_RETRY_MS, why))
        LOG_WARNF("cannot follow the archive; retrying", log_text("why", why));
}

void standby_fail_with(struct standby *s, const struct error *why)
{
    standby_fail(s, why->message);
    error_because(&s->job.last_error, why->cause);
}

/* Jobs of the log receiver do not count: they run independently. */
static bool is_busy(const struct standby *s)
{
    return s->job.is_running || s->change.is_running || s->late_join.is_running ||
           s->doubt.is_saving;
}

/* ---- role changes ---- */

static void on_role_change_failure(struct role_change *change, const char *why)
{
    struct standby *s = LIST_ENTRY(change, struct standby, change);
    repository_job_defer(&s->job, ROLE_RETRY_MS, why);
}

/* Terms never decrease, even if the data is set aside. A standby that has followed a higher epoch
 * would pull the new cluster into that one, which would then pass for the cluster that began it. */
static bool has_passed(const struct standby *s, uint64_t first_term)
{
    return epoch_of(node_status(s->config->node).raft.term) > epoch_of(first_term);
}

/* A peer's promotion replaces this standby's own, unless that already has its first term. */
static void peer_promotion_adopt(struct standby *s)
{
    const struct node_promotion_request *request = node_promotion_request(s->config->node);
    if (request->first_term == 0 || s->next_role.promotion.first_term != 0 ||
        has_passed(s, request->first_term))
        return;
    LOG_INFOF("joining the cluster that another promoted standby is forming",
              log_number("index", request->point.pos.index));
    if (!standby_is_promoting(s))
        standby_promote(s, &(struct standby_promotion){ .instead_of = "" });
    s->promotion.state = PROMOTION_BY_PEER;
    s->promotion.fence = (struct raft_pos){ 0 };
    s->next_role = (struct lifecycle_event){ .kind = EVENT_PROMOTED,
                                             .promotion.first_term = request->first_term,
                                             .promotion.bumps = request->bumps,
                                             .promotion.point = request->point };
    s->progress_ms = s->responded_ms = io_now_ms(s->config->io);
    if (s->promotion.archive_timeout_ms > BY_PEER_TIMEOUT_MS)
        s->promotion.archive_timeout_ms = BY_PEER_TIMEOUT_MS;
}

/* The node remembers only recent hashes, and the archive may extend far beyond the promotion
 * point. */
static void point_hash_keep(struct standby *s)
{
    struct node_digest digest;
    if (s->promotion.state == PROMOTION_BY_PEER &&
        node_digest_at(s->config->node, s->next_role.promotion.point.pos.index, &digest))
        s->promotion.hash_at_point = digest.state_hash;
}

/* The repository can delay a record for as long as it likes, so a promotion's caller must stay
 * authorised until the new role is being saved. */
static bool is_revocable(const struct standby *s)
{
    return s->next_role.kind == EVENT_PROMOTED && s->promotion.state != PROMOTION_BY_PEER &&
           s->change.role.kind != EVENT_PROMOTED;
}

/* Whether the promotion has yet to reach its point of no return. */
static bool depends_on_order(const struct standby *s)
{
    return s->promotion.state == PROMOTION_REQUESTED && !s->doubt.head.is_own &&
           !s->change.is_running;
}

static bool awaits_renewal(const struct standby *s, uint64_t now_ms)
{
    return depends_on_order(s) && !order_is_confirmed(&s->promotion.order, now_ms);
}

bool standby_may_send(const struct standby *s, uint64_t now_ms)
{
    return s->promotion.state == PROMOTION_REQUESTED && !awaits_renewal(s, now_ms);
}

/* A member may know that the caller has been revoked. */
static bool awaits_probe(const struct standby *s)
{
    return is_revocable(s) && s->promotion.caller.is_client && !probe_is_done(&s->probe);
}

/* Requires two empty polls, because only the poll after the first one is sure to rescan the
 * archive. They need not be consecutive, since the old cluster may still be writing continuously.
 * After a switchover's fence, the archive has no further writes, and one poll shows what to
 * backfill. */
bool standby_has_scanned(const struct standby *s)
{
    return s->promotion_empty_polls > (standby_has_fence(s, s->promotion.fence) ? 0 : 1);
}

static bool promotion_is_due(const struct standby *s, uint64_t now_ms)
{
    return standby_is_promoting(s) && !awaits_renewal(s, now_ms) && !standby_awaits_fence(s) &&
           !awaits_probe(s) &&
           ((standby_has_scanned(s) && s->empty_polls > 0) ||
            (error_is_set(&s->job.last_error) &&
             now_ms - s->progress_ms >= s->promotion.archive_timeout_ms));
}

/* Detects that the group formed a cluster while this standby was down: the log then lists it as a
 * member that has never started. Before the fork, the log lists the old cluster's members instead.
 * A standby that a peer has promoted does not join; one that only the operator has promoted
 * does, or it would wait for the others forever. Returns the member ID, or 0. */
static uint64_t late_join_find(const struct standby *s)
{
    const struct membership *m = node_membership(s->config->node);
    if (s->empty_polls == 0 || s->next_role.promotion.first_term != 0 ||
        s->cursor.fork_index == 0 || m->config_index <= s->cursor.fork_index)
        return 0;
    return late_join_member_id(s->config, m);
}

/* The log alone never makes a standby a member (promotion.h). Returns whether it has work to do. */
static bool late_join_turn(struct standby *s, uint64_t now_ms)
{
    uint64_t id = late_join_find(s);
    if (id == 0)
        return false;
    if (id != s->late_join.confirmed_id)
        return late_join_confirm_begin(&s->late_join, id, now_ms);
    s->next_role = (struct lifecycle_event){ .kind = EVENT_INVITED, .assigned.member_id = id };
    role_change_begin(&s->change, &s->next_role);
    return true;
}

/* ---- promotion ---- */

void standby_refuse(struct standby *s, const char *why)
{
    if (s->doubt.head.is_own) /* or it would be resumed */
        s->doubt.sent = s->doubt.before = (struct sent_record){ .number = 0 };
    error_set(&s->promotion.refusal, "%s", why);
    LOG_WARNF("promotion refused", log_text("why", s->promotion.refusal.message));
    s->promotion.state = PROMOTION_NONE;
    s->promotion.fence = (struct raft_pos){ 0 };
    s->promotion.lease_end_ms = 0;
    s->next_role = (struct lifecycle_event){ .kind = EVENT_NONE };
}

static void order_check(struct standby *s, uint64_t now_ms)
{
    if (!depends_on_order(s))
        return;
    if (order_has_lapsed(&s->promotion.order, now_ms))
        standby_refuse(s, "it has lapsed, because its command ended or lost contact");
    else
        io_wake_at(s->config->io, s->promotion.order.lapses_ms);
}

/* The rest of the archive may have enabled authentication, or revoked the caller's root role. */
static bool promotion_is_authorised(struct standby *s)
{
    enum etcd_error denial = node_authorise_admin(s->config->node, &s->promotion.caller);
    if (denial == ETCD_OK)
        return true;
    struct error why;
    error_set(&why, "the caller may not promote this standby: %s", etcd_error_text(denial));
    standby_refuse(s, why.message);
    return false;
}

/* If the fence was lifted, the old cluster may have acknowledged writes that have not arrived yet.
 * Once the standby's record is stored, the old cluster can no longer lift it. */
static void switchover_check(struct standby *s)
{
    if (s->promotion.fence.index == 0 || s->next_role.promotion.first_term != 0 ||
        standby_awaits_fence(s) || standby_has_fence(s, s->promotion.fence))
        return;
    standby_refuse(s, "the fence of this switchover no longer holds: the old cluster accepts "
                      "writes again, or has been superseded");
}

/* For a promotion without a confirmed record. If an attempt to store one has succeeded after all,
 * any other epoch would be fenced by it. */
static uint64_t first_term_choose(const struct standby *s, uint64_t last_term)
{
    uint64_t attempted = s->doubt.sent.epoch;
    return attempted > epoch_of(last_term)
               ? epoch_first_term(attempted)
               : epoch_after(last_term, s->config->io->ops->random(s->config->io));
}

/* Applies the rule of promotion.h to the whole log, including what no source has confirmed since
 * the last restart. */
static void initial_member_role_begin(struct standby *s)
{
    struct lifecycle_event *next = &s->next_role;
    struct promotion_point own;
    if (!node_follow_commit_all(s->config->node) || !role_await_min_point(s->config))
        return;
    if (s->promotion.state == PROMOTION_BY_PEER && has_passed(s, next->promotion.first_term)) {
        standby_refuse(s, "another cluster has superseded the standby that was promoted");
        return;
    }
    promotion_point_make(s->config->node, &own);
    const char *why =
        s->promotion.state == PROMOTION_BY_PEER
            ? promotion_compare(&next->promotion.point, &own, s->promotion.hash_at_point)
            : NULL;
    next->promotion.discards = why != NULL;
    if (why)
        LOG_WARNF("this standby sets its data aside to join the new cluster", log_text("why", why));
    if (s->promotion.state != PROMOTION_BY_PEER)
        next->promotion.point = own;
    if (next->promotion.first_term == 0)
        next->promotion.first_term = first_term_choose(s, own.pos.term);
    role_change_begin(&s->change, &s->next_role);
}

static bool archive_has_timed_out(const struct standby *s, uint64_t now_ms)
{
    return error_is_set(&s->job.last_error) &&
           now_ms - s->responded_ms >= s->promotion.archive_timeout_ms;
}

static void role_advance(struct standby *s, uint64_t now_ms)
{
    struct lifecycle_event *next = &s->next_role;
    bool timed_out = archive_has_timed_out(s, now_ms);
    if (is_revocable(s) && !promotion_is_authorised(s))
        return;
    if (next->kind == EVENT_PROMOTED && next->promotion.first_term == 0 && !timed_out) {
        if (node_follow_commit_all(s->config->node))
            succeed_begin(s);
        return;
    }
    if (now_ms < s->promotion.lease_end_ms) {
        s->job.not_before_ms = s->promotion.lease_end_ms;
        return;
    }
    if (next->kind == EVENT_PROMOTED)
        initial_member_role_begin(s);
    else
        role_change_begin(&s->change, &s->next_role);
}

static void follow_step(struct standby *s, uint64_t now_ms)
{
    if (!error_is_set(&s->job.last_error)) /* so that readiness depends on the source */
        IGNORE(!node_follow(s->config->node, NULL, 0), "an empty batch cannot be rejected");
    if (is_revocable(s) && node_auth_refusal(s->config->node) == ETCD_E_AUTH_UNKNOWN &&
        !promotion_is_authorised(s))
        return; /* the end of the archive may never come, but members can be followed again */
    if (rejoin_turn(s, now_ms) || liveness_turn(s, now_ms))
        return;
    /* A member that waits for this node must not wait for the next scan of the archive. */
    if ((late_join_find(s) == 0 && standby_read_idle_turn(s, now_ms)) ||
        standby_backfill_turn(s, now_ms) || late_join_turn(s, now_ms))
        return;
    if (promotion_is_due(s, now_ms))
        role_advance(s, now_ms);
    else
        standby_read_begin(s, now_ms);
}

static void follow_turn(struct standby *s, uint64_t now_ms)
{
    peer_promotion_adopt(s);
    point_hash_keep(s);
    if (s->pending_segment.block)
        standby_read_feed(s);
    else if (now_ms >= s->job.not_before_ms && node_follow_is_applied(s->config->node))
        follow_step(s, now_ms);
    if (is_busy(s))
        return; /* a job owns pending_segment now */
    bool is_due = s->pending_segment.block || s->job.not_before_ms < now_ms;
    io_wake_at(s->config->io, is_due ? now_ms + LOG_FULL_MS : s->job.not_before_ms);
}

/* A call to a file:// repository on a hung mount can be neither cancelled nor timed out. A
 * promotion that does without the archive therefore leaves the job running, and the restart ends
 * it. */
static void stall_turn(struct standby *s, uint64_t now_ms)
{
    if (!repository_job_has_stalled(&s->job, REPOSITORY_JOB_STALL_MS))
        return;
    io_wake_at(s->config->io, now_ms + ROLE_POLL_MS);
    if (s->stalled_ms != s->job.began_ms &&
        repository_job_defer(&s->job, 0, "the repository does not respond"))
        LOG_WARNF("cannot follow the archive", log_text("why", s->job.last_error.message));
    s->stalled_ms = s->job.began_ms;
    silence_on_failure(&s->silence, now_ms);
    if (s->state != STANDBY_FOLLOWING || s->log_receiver.hash_differs ||
        role_change_is_pending(&s->change, now_ms))
        return;
    peer_promotion_adopt(s);
    point_hash_keep(s);
    if (promotion_is_due(s, now_ms) && archive_has_timed_out(s, now_ms) &&
        node_follow_is_applied(s->config->node))
        role_advance(s, now_ms);
}

/* A standby that is close to the promotion point gets the rest from the new leader, so it waits for
 * neither the archive nor a read of it. Returns whether it is changing its role. */
static bool peer_join_turn(struct standby *s, uint64_t now_ms)
{
    struct node *node = s->config->node;
    struct promotion_point own;
    if (s->state != STANDBY_FOLLOWING || s->log_receiver.hash_differs || s->late_join.is_running ||
        s->doubt.is_saving || s->doubt.sent.number != 0 ||
        role_change_is_pending(&s->change, now_ms) || !node_follow_is_applied(node) ||
        (!s->job.is_running && s->pending_segment.block))
        return false;
    peer_promotion_adopt(s);
    point_hash_keep(s);
    if (s->promotion.state != PROMOTION_BY_PEER || now_ms < s->promotion.lease_end_ms ||
        node_machine_state(node)->applied.index != node_status(node).last_index)
        return false;
    promotion_point_make(node, &own);
    if (promotion_compare(&s->next_role.promotion.point, &own, s->promotion.hash_at_point))
        return false;
    initial_member_role_begin(s);
    return s->change.is_running;
}

/* The machine of a removed member may have lost the record of that, or never have learned of it.
 * The ban counts only at the end of the log, since an earlier one may have been lifted. */
static bool is_removed_member(const struct standby *s)
{
    return (s->has_read_to_end || s->at_end_ms != 0 || s->log_receiver.caught_up_ms != 0) &&
           !standby_is_promoting(s) && node_follow_is_banned(s->config->node);
}

void standby_turn_end(struct standby *s, uint64_t now_ms)
{
    if (is_removed_member(s)) {
        if (!is_busy(s))
            node_removal_stop_standby(s->config->node);
        return;
    }
    doubt_judge(s);
    order_check(s, now_ms);
    switchover_check(s);
    doubt_turn(s, now_ms);
    s->probe.readiness = standby_status(s).readiness;
    s->probe.is_promoting = standby_is_promoting(s);
    s->probe.timeline_in_doubt = s->doubt.sent.number;
    probe_turn_end(&s->probe);
    log_receiver_turn_end(&s->log_receiver, standby_may_follow_members(s), standby_is_fenced(s));
    node_group_streaming_set(s->config->node, log_receiver_follows(&s->log_receiver));
    group_streams_turn_end(&s->group_streams);
    readiness_turn_end(&s->readiness, now_ms);
    if (peer_join_turn(s, now_ms))
        return;
    if (s->job.is_running)
        stall_turn(s, now_ms);
    if (is_busy(s))
        return;
    if (s->log_receiver.hash_differs && s->state != STANDBY_INCONSISTENT)
        standby_on_hash_mismatch(s);
    switch (s->state) {
    case STANDBY_FOLLOWING:
        if (!role_change_is_pending(&s->change, now_ms))
            follow_turn(s, now_ms);
        break;
    case STANDBY_REPLACING:
        if (role_await_min_point(s->config))
            node_leave(s->config->node,
                       &(struct lifecycle_event){ .kind = EVENT_COPIED,
                                                  .is_archived = s->is_replaced_archived },
                       EXIT_CODE_IO, s->replace_reason);
        break;
    case STANDBY_INCONSISTENT:
        break;
    }
}

/* ---- life cycle ---- */

void standby_init(struct standby *s, const struct role_config *config)
{
    s->config = config;
    s->late_join.config = s->group_streams.config = config;
    s->change = (struct role_change){ .config = config, .on_failure = on_role_change_failure };
    s->doubt.sent = node_record_of(config->node)->sent;
    s->needs_rescan = true;
    s->stalled_ms = UINT64_MAX;
    s->opened_ms = s->progress_ms = s->responded_ms = io_now_ms(config->io);
    role_job_init(&s->job, config, s);
    readiness_init(&s->readiness, s);
    probe_init(&s->probe, config->io, config->node, config->members, config->member_count);
    log_receiver_init(&s->log_receiver,
                      &(struct log_receiver_options){ .io = config->io,
                                                      .node = config->node,
                                                      .urls = config->members,
                                                      .url_count = config->member_count,
                                                      .probe = &s->probe,
                                                      .keys = config->keys });
    if (node_min_point_is_invalidated(config->node))
        standby_on_hash_mismatch(s);
}

void standby_stop(struct standby *s)
{
    role_change_stop(&s->change);
    log_receiver_stop(&s->log_receiver);
    probe_stop(&s->probe);
    readiness_stop(&s->readiness);
    repository_job_stop(&s->job);
}

bool standby_is_idle(const struct standby *s)
{
    return !is_busy(s) && s->log_receiver.step != LOG_RECEIVER_UNPACKING &&
           readiness_is_idle(&s->readiness) && !s->group_streams.is_running;
}

void standby_done(struct standby *s)
{
    pending_segment_drop(&s->pending_segment);
    appender_close(&s->backfill);
    readiness_done(&s->readiness);
    repository_job_close(&s->job);
}

/* ---- operator requests ---- */

void standby_check_promotion(struct standby *s, const char *instead_of)
{
    struct readiness *r = &s->readiness;
    r->request.is_waiting = true;
    snprintf(r->request.instead_of, sizeof r->request.instead_of, "%s", instead_of);
}

void standby_poll_group(struct standby *s)
{
    s->group_streams.is_due = true;
}

/* No user has a name that does not fit, so such a caller counts as anonymous. */
static void caller_keep(struct standby *s, const struct node_caller *caller)
{
    size_t size = caller->user.size <= sizeof s->promotion.caller_name ? caller->user.size : 0;
    if (size > 0)
        memcpy(s->promotion.caller_name, caller->user.data, size);
    s->promotion.caller = *caller;
    s->promotion.caller.user = slice_of(s->promotion.caller_name, size);
}

void standby_promote(struct standby *s, const struct standby_promotion *request)
{
    if (s->promotion.state == PROMOTION_BY_PEER) { /* the other standby's promotion wins */
        s->promotion.archive_timeout_ms =
            request->without_archive ? 0 : s->promotion.archive_timeout_ms;
        return;
    }
    if (!standby_is_promoting(s)) {
        s->empty_polls = s->promotion_empty_polls = 0; /* confirm the end of the archive again */
        s->backfill_ms = 0;
        s->cannot_record = s->promotion.has_reread = false;
        s->needs_rescan = true;
        if (!error_is_set(&s->job.last_error))
            s->job.not_before_ms = 0;
        s->promotion.applied_index = node_machine_state(s->config->node)->applied.index;
    }
    s->promotion.state = PROMOTION_REQUESTED;
    s->promotion.order = order_begin(io_now_ms(s->config->io));
    caller_keep(s, &request->caller);
    probe_refresh(&s->probe);
    error_clear(&s->promotion.refusal);
    snprintf(s->promotion.instead_of, sizeof s->promotion.instead_of, "%s", request->instead_of);
    s->promotion.archive_timeout_ms = request->without_archive ? 0 : UINT64_MAX;
    s->promotion.requires_silence = request->requires_silence;
    s->promotion.requires_lease = request->requires_lease;
    s->liveness.until_ms = 0;
    s->next_role.kind = EVENT_PROMOTED;
    s->next_role.promotion.bumps = !request->keeps_revisions;
    /* Only an operator who accepts data loss waives the fence of a pending switchover. */
    if (request->fence.index > s->promotion.fence.index ||
        (request->fence.index == 0 && request->without_archive))
        s->promotion.fence = request->fence;
}

void standby_renew(struct standby *s)
{
    order_renew(&s->promotion.order, io_now_ms(s->config->io));
}

/* ---- status ---- */

bool standby_error_is_about_keys(const struct error *error)
{
    return error->cause == CAUSE_NO_KEY || error->cause == CAUSE_SIGNER;
}

struct standby_status standby_status(const struct standby *s)
{
    uint64_t now_ms = io_now_ms(s->config->io);
    uint64_t caught_up_ms =
        s->at_end_ms > s->log_receiver.caught_up_ms ? s->at_end_ms : s->log_receiver.caught_up_ms;
    /* The end of the archive proves nothing while a member is known to have more. */
    if (caught_up_ms > probe_behind_since_ms(&s->probe))
        caught_up_ms = probe_behind_since_ms(&s->probe);
    if (node_follow_is_banned(s->config->node))
        caught_up_ms = 0;
    struct standby_status status = {
        .index = node_machine_state(s->config->node)->applied.index,
        .wall_ms = s->wall_ms > s->log_receiver.wall_ms ? s->wall_ms : s->log_receiver.wall_ms,
        .quiet_ms = caught_up_ms == 0 ? UINT64_MAX : now_ms - caught_up_ms,
        .behind_ms = now_ms - (caught_up_ms == 0 ? s->opened_ms : caught_up_ms),
        .silent_ms = silence_duration_ms(&s->silence, now_ms),
        .member = log_receiver_follows(&s->log_receiver) && s->log_receiver.failures == 0
                      ? s->log_receiver.url
                      : "",
        .members_error = s->log_receiver.last_error.message,
        .is_promoted = standby_is_promoting(s) && s->state != STANDBY_INCONSISTENT,
        .last_error = s->job.last_error.message,
        .lacks_key = standby_error_is_about_keys(&s->job.last_error),
        .lease_wait_ms =
            s->promotion.lease_end_ms > now_ms ? s->promotion.lease_end_ms - now_ms : 0,
        .refusal = standby_is_promoting(s) && s->state == STANDBY_INCONSISTENT
                       ? HASH_MISMATCH_TEXT
                       : s->promotion.refusal.message,
        .timeline_in_doubt = s->doubt.head.is_own ? 0 : s->doubt.sent.number,
        .is_checking = s->readiness.request.is_waiting || s->readiness.request.is_running,
        .check_error = s->readiness.request.error.message,
        .check_heartbeat = s->readiness.request.heartbeat,
        .readiness = readiness_report(&s->readiness),
        .is_polling_group = s->group_streams.is_due || s->group_streams.is_running,
        .streaming_standby = s->group_streams.streaming ? s->group_streams.streaming : "",
    };
    readiness_judge(&s->readiness, &status.readiness_error);
    status.readiness.behind_ms = status.behind_ms;
    status.readiness.term = node_machine_state(s->config->node)->applied.term;
    status.readiness.is_streaming = status.member[0] != '\0';
    status.readiness.is_archive_silent = status.silent_ms > 0;
    return status;
}

bool standby_has_fence(const struct standby *s, struct raft_pos fence)
{
    struct raft_pos applied = node_machine_state(s->config->node)->applied;
    return fence.index > 0 && applied.index >= fence.index &&
           epoch_of(applied.term) == epoch_of(fence.term) && standby_is_fenced(s);
}

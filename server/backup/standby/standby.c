#include "server/backup/standby/standby.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/assert.h"
#include "base/log.h"
#include "server/backup/restore/trust.h"
#include "server/backup/standby/internal.h"
#include "server/cluster/admit.h"
#include "server/cluster/force.h"
#include "server/members/era.h"
#include "server/node/follow.h"
#include "server/node/min_point.h"

enum {
    ROOM_MS = 10, /* while the log has no room for the rest of a segment */
    /* A standby that is called waits this long for a failing archive, which may save a snapshot. */
    CALLED_PATIENCE_MS = 5000,
};

/* ---- jobs ---- */

bool standby_repository_is_open(struct standby *s)
{
    struct repository *opened;
    if (!s->repository) {
        if (s->options.open(&opened, s->options.url, &s->detail) != REPOSITORY_OK)
            return false;
        repository_keys_set(opened, s->options.keys);
        s->repository = opened; /* before is_stopped is read: one of the two sees the other */
    }
    if (s->is_stopped)
        return false;
    s->is_trusted = s->is_trusted || trust_check(s->repository, &s->detail);
    return s->is_trusted;
}

void standby_fail(struct standby *s, const char *why)
{
    s->not_before_ms = io_now_ms(s->options.io) + STANDBY_RETRY_MS;
    s->looks_around = true;
    if (strcmp(s->trouble.message, why) != 0)
        LOG_WARNF(s->options.is_member
                      ? "the archive does not say whether another cluster has taken over; it is "
                        "asked again"
                      : "this standby cannot follow the archive; it tries again",
                  log_text("why", why));
    error_set(&s->trouble, "%s", why);
}

void standby_job_begin(struct standby *s, void (*run)(struct io_job *),
                       void (*done)(struct io_job *))
{
    s->is_running = true;
    s->job = (struct io_job){ .run = run, .done = done, .lane = IO_LANE_REMOTE };
    list_init(&s->job.link);
    io_offload(s->options.io, &s->job);
}

/* ---- to another role ---- */

static void role_run(struct io_job *job)
{
    struct standby *s = LIST_ENTRY(job, struct standby, job);
    s->role_err = s->options.is_member ? lineage_save_own(&s->lineage) : 0;
    if (s->role_err == 0)
        s->role_err = role_save(s->options.io, s->options.data_dir, &s->new_role);
}

static const char *text_of_role(enum role_kind kind)
{
    switch (kind) {
    case ROLE_INITIAL_MEMBER:
        return "this standby becomes a cluster: it restarts";
    case ROLE_JOINER:
        return "this standby's group has become a cluster: it restarts as a member";
    case ROLE_STANDBY:
        return "another cluster has taken over: this member restarts as its standby";
    case ROLE_MEMBER:
        break;
    }
    return "";
}

static void role_fail(struct standby *s)
{
    struct error why;
    error_set(&why, "cannot write %.300s/role: %s", s->options.data_dir, strerror(-s->role_err));
    if (strcmp(s->trouble.message, why.message) != 0)
        LOG_WARNF("this node cannot change its role; it tries again", log_text("why", why.message));
    s->trouble = why;
    s->not_before_ms = io_now_ms(s->options.io) + STANDBY_RETRY_MS;
}

static void role_done(struct io_job *job)
{
    struct standby *s = LIST_ENTRY(job, struct standby, job);
    s->is_running = false;
    if (s->role_err < 0)
        role_fail(s);
    else if (!s->is_stopped)
        s->options.restart(s->options.owner, EXIT_CODE_REPAIR, text_of_role(s->new_role.kind));
}

/* The minimum recovery point must be on disk before the role changes or the data is replaced.
 * Returns false, and arranges for another turn, while it is not. */
static bool min_point_await(struct standby *s)
{
    if (node_min_point_is_durable(s->options.node))
        return true;
    io_wake_at(s->options.io, io_now_ms(s->options.io) + STANDBY_POLL_MS);
    return false;
}

static void role_begin(struct standby *s)
{
    if (!min_point_await(s))
        return;
    s->new_role = s->next_role;
    lineage_capture(&s->lineage, s->options.node);
    standby_job_begin(s, role_run, role_done);
}

/* A call replaces this standby's own promotion, unless that already has its first term. */
static void call_take(struct standby *s)
{
    const struct node_call *call = node_call(s->options.node);
    if (call->first_term == 0 || s->next_role.first_term != 0)
        return;
    LOG_INFOF("another standby founds a cluster, and this one joins in",
              log_number("index", call->point.pos.index));
    if (!s->is_promoted)
        standby_promote(s, &(struct standby_promotion){ .instead_of = "" });
    s->is_called = true;
    s->fence = (struct raft_pos){ 0 };
    s->next_role = (struct role){ .kind = ROLE_INITIAL_MEMBER,
                                  .first_term = call->first_term,
                                  .raises = call->raises,
                                  .point = call->point };
    s->progress_ms = s->answered_ms = io_now_ms(s->options.io);
    if (s->patience_ms > CALLED_PATIENCE_MS)
        s->patience_ms = CALLED_PATIENCE_MS;
}

/* The node remembers only recent hashes, and the archive may lead far beyond the point. */
static void point_hash_keep(struct standby *s)
{
    struct node_digest digest;
    if (s->is_called && node_digest_at(s->options.node, s->next_role.point.pos.index, &digest))
        s->hash_at_point = digest.state_hash;
}

/* The repository can delay a claim for as long as it likes, so a promotion's caller must stay
 * authorised until the new role is being saved. */
static bool is_revocable(const struct standby *s)
{
    return s->next_role.kind == ROLE_INITIAL_MEMBER && !s->is_called &&
           s->new_role.kind != ROLE_INITIAL_MEMBER;
}

/* A member may know that the caller has been revoked. */
static bool awaits_probe(const struct standby *s)
{
    return is_revocable(s) && s->promoter.is_client && !probe_is_settled(&s->probe);
}

/* The poll after the first one in vain has looked around. New segments may come between the two:
 * the old cluster may still write, and never pause. */
static bool promotion_is_due(const struct standby *s, uint64_t now_ms)
{
    return s->is_promoted && !standby_awaits_fence(s) && !awaits_probe(s) &&
           ((s->ends_seen > 1 && s->polls_in_vain > 0) ||
            (error_is_set(&s->trouble) && now_ms - s->progress_ms >= s->patience_ms));
}

/* The group became a cluster while this standby was away: the log has its place, which nobody has
 * taken. Before the fork, the log has the members of the old cluster. A standby that is called to
 * found another one does not go there; one that is only promoted does, or it would wait for the
 * others for ever. Returns the member ID, or 0. */
static uint64_t path_find(const struct standby *s)
{
    const struct membership *m = node_membership(s->options.node);
    if (s->polls_in_vain == 0 || s->next_role.first_term != 0 ||
        s->timeline_history.fork_index == 0 || m->config_index <= s->timeline_history.fork_index)
        return 0;
    return promotion_place(&s->promotion, m);
}

/* The log alone never makes a standby a member (promotion.h). Returns whether there is something to
 * do. */
static bool path_turn(struct standby *s, uint64_t now_ms)
{
    uint64_t id = path_find(s);
    if (id == 0)
        return false;
    if (id != s->promotion.confirmed_id) {
        s->is_running = promotion_confirm_begin(&s->promotion, id, now_ms);
        return s->is_running;
    }
    s->next_role = (struct role){ .kind = ROLE_JOINER, .member_id = id };
    role_begin(s);
    return true;
}

/* ---- only one may take over (claim.h) ---- */

/* Another standby has taken over since this one was promoted, and the archive leads to its cluster.
 * Nobody meant to take over from that. */
static bool is_overtaken(const struct standby *s)
{
    return s->instead_of[0] == '\0' && s->timeline_history.is_failover &&
           s->timeline_history.fork_index >= s->promoted_index;
}

static void claim_run(struct io_job *job)
{
    struct standby *s = LIST_ENTRY(job, struct standby, job);
    struct timeline_id parent;
    s->err = STORED_FAILED;
    if (!standby_repository_is_open(s))
        return;
    bool ok = s->finds_claim ? timeline_id_parse(s->timeline_history.parent.text, &parent) &&
                                   claim_find(s->repository, &parent, &s->claim, &s->detail)
                             : claim_take(s->repository, &s->timeline_history.timeline, &s->ours,
                                          s->replaced, &s->claim, &s->detail);
    s->err = ok ? STORED_OK : STORED_FAILED;
}

static void promotion_give_up(struct standby *s)
{
    s->is_promoted = false;
    s->fence = (struct raft_pos){ 0 };
    s->next_role = (struct role){ .kind = ROLE_MEMBER };
}

/* If the other one is of this group, it calls this one soon. */
static void refuse(struct standby *s)
{
    claim_explain(&s->claim, s->finds_claim, &s->refusal);
    LOG_WARNF("this standby is not promoted: another one was before it",
              log_text("other", s->claim.name), log_text("peer-url", s->claim.peer_url));
    promotion_give_up(s);
}

/* The rest of the archive may have enabled authentication, or revoked the caller's root role. */
static bool promotion_is_authorised(struct standby *s)
{
    enum etcd_error denial = node_authorise_admin(s->options.node, &s->promoter);
    if (denial == ETCD_OK)
        return true;
    error_set(&s->refusal, "the caller may not promote this standby: %s", etcd_error_text(denial));
    LOG_WARNF("this standby is not promoted", log_text("why", s->refusal.message));
    promotion_give_up(s);
    return false;
}

/* If the fence was lifted, the old cluster may have acknowledged writes that are still on their
 * way. */
static bool fence_holds(struct standby *s)
{
    if (s->fence.index == 0 || standby_has_fence(s, s->fence))
        return true;
    error_set(&s->refusal,
              "the fence of this switch no longer holds: the old cluster accepts writes again, or "
              "another cluster has taken over");
    LOG_WARNF("this standby is not promoted", log_text("why", s->refusal.message));
    promotion_give_up(s);
    return false;
}

static void claim_done(struct io_job *job)
{
    struct standby *s = LIST_ENTRY(job, struct standby, job);
    s->is_running = false;
    if (s->err != STORED_OK)
        standby_fail(s, s->detail.message);
    else if (s->finds_claim || s->claim.standby_id != s->ours.standby_id)
        refuse(s);
    else
        s->next_role.first_term = s->claim.first_term;
}

static void claim_begin(struct standby *s)
{
    const struct membership_member *self = membership_by_name(s->options.group, s->options.name);
    struct io *io = s->options.io;
    uint64_t term = node_machine_state(s->options.node)->applied.term;
    s->ours = (struct claim){ .standby_id = node_status(s->options.node).member_id,
                              .first_term = claim_first_term(term, s->instead_of),
                              .claimed_ms = io->ops->wall_ms(io) };
    claim_sign(&s->ours, s->options.name, self && self->peer.count > 0 ? self->peer.urls[0] : "");
    memcpy(s->replaced, s->instead_of, sizeof s->replaced);
    s->finds_claim = is_overtaken(s);
    standby_job_begin(s, claim_run, claim_done);
}

/* `timeline_history` may be out of date while the standby follows a member, so the timeline is
 * looked up. */
static void check_run(struct io_job *job)
{
    struct standby *s = LIST_ENTRY(job, struct standby, job);
    struct timeline_history timeline_history;
    error_set(&s->detail, "its log has diverged from the current timeline");
    bool ok = standby_repository_is_open(s) &&
              timeline_history_find(s->repository, s->cluster_id, s->history, s->checked_at,
                                    &timeline_history, &s->detail) == TIMELINE_HISTORY_OK &&
              timeline_history_check_end(&timeline_history, UINT64_MAX, &s->detail) ==
                  TIMELINE_HISTORY_END_REACHED &&
              claim_check(s->repository, &timeline_history.timeline, s->ours.standby_id,
                          s->replaced, &s->detail);
    s->err = ok ? STORED_OK : STORED_FAILED;
}

static void check_done(struct io_job *job)
{
    struct standby *s = LIST_ENTRY(job, struct standby, job);
    s->is_running = s->is_checking = false;
    error_set(&s->obstacle, "%s", s->err == STORED_OK ? "" : s->detail.message);
}

static void check_begin(struct standby *s)
{
    struct node_status status = node_status(s->options.node);
    s->wants_check = false;
    s->is_checking = true;
    s->cluster_id = status.cluster_id;
    s->ours.standby_id = status.member_id;
    s->history = node_history_floor(s->options.node).id;
    s->checked_at = node_machine_state(s->options.node)->applied;
    memcpy(s->replaced, s->check_instead_of, sizeof s->replaced);
    standby_job_begin(s, check_run, check_done);
}

/* Applies the rule of promotion.h to the whole log, including what no source has confirmed since
 * the last restart. */
static void initial_member_role_begin(struct standby *s)
{
    struct role *next = &s->next_role;
    struct promotion_point own;
    if (!node_follow_commit_all(s->options.node) || !min_point_await(s))
        return;
    promotion_point_make(s->options.node, s->lineage.saved.text, &own);
    const char *why = s->is_called ? promotion_compare(&next->point, &own, s->hash_at_point) : NULL;
    next->discards = why != NULL;
    if (why)
        LOG_WARNF("this standby sets its data aside to join the new cluster", log_text("why", why));
    if (!s->is_called)
        next->point = own;
    if (next->first_term == 0)
        next->first_term = promotion_term_without_claim(s->options.group, &own);
    role_begin(s);
}

static void role_take(struct standby *s, uint64_t now_ms)
{
    struct role *next = &s->next_role;
    bool is_silent = error_is_set(&s->trouble) && now_ms - s->answered_ms >= s->patience_ms;
    if (is_revocable(s) &&
        (!promotion_is_authorised(s) || (next->first_term == 0 && !fence_holds(s))))
        return;
    if (next->kind == ROLE_INITIAL_MEMBER && next->first_term == 0 && !is_silent) {
        claim_begin(s);
        return;
    }
    if (next->kind == ROLE_INITIAL_MEMBER)
        initial_member_role_begin(s);
    else
        role_begin(s);
}

/* What it shows never changes, so its source is always there. */
static void fork_turn_end(struct standby *s, uint64_t now_ms)
{
    if (now_ms >= s->not_before_ms) {
        s->not_before_ms = now_ms + STANDBY_POLL_MS;
        IGNORE(!node_follow(s->options.node, NULL, 0), "there is nothing to refuse");
    }
    io_wake_at(s->options.io, s->not_before_ms);
}

/* Without a claim, standbys of one group that are promoted at the same time can begin different
 * clusters, of which none may have a majority. The one with the highest term gets them all. */
static bool initial_member_gives_way(struct standby *s)
{
    uint64_t own = s->options.role.first_term;
    return !era_is_claimed(own) && node_call(s->options.node)->first_term > own &&
           node_force_withdraw(s->options.node);
}

static void initial_member_turn_end(struct standby *s, uint64_t now_ms)
{
    if (!node_status(s->options.node).is_forced) {
        s->options.is_member = true;
        return;
    }
    if (s->promotion.is_late ||
        initial_member_gives_way(s)) { /* it is called, or path_turn leads it in */
        s->next_role = (struct role){ .kind = ROLE_STANDBY };
        role_begin(s);
        return;
    }
    uint64_t wake_ms = promotion_turn(&s->promotion, now_ms);
    s->is_running = s->promotion.is_running;
    io_wake_at(s->options.io, wake_ms);
}

static void on_called(void *owner)
{
    struct standby *s = owner;
    s->is_running = false;
}

/* ---- a member, which may have to leave its cluster ---- */

static void demotion_run(struct io_job *job)
{
    struct standby *s = LIST_ENTRY(job, struct standby, job);
    s->err = STORED_FAILED;
    if (standby_repository_is_open(s) && demotion_look(&s->demotion, s->repository, &s->detail))
        s->err = STORED_OK;
}

/* A standby restarts from its last flush. Requiring it to reach the successor's timeline covers
 * every change of users and roles since then, even those that this member has lost or never had. */
static void demote(struct standby *s)
{
    node_min_point_raise_to(s->options.node, &s->demotion.successor);
    s->next_role = (struct role){ .kind = ROLE_STANDBY };
}

static void demotion_done(struct io_job *job)
{
    struct standby *s = LIST_ENTRY(job, struct standby, job);
    s->is_running = false;
    bool leaves = demotion_end(&s->demotion, io_now_ms(s->options.io));
    if (s->err != STORED_OK)
        standby_fail(s, s->detail.message);
    else if (leaves && !s->is_stopped)
        demote(s);
}

/* Until then, a joiner would take its own cluster for a successor. */
static bool has_entered_cluster(const struct standby *s)
{
    struct node_status status = node_status(s->options.node);
    return !status.is_forced &&
           membership_by_id(node_membership(s->options.node), status.member_id);
}

static void member_turn_end(struct standby *s, uint64_t now_ms)
{
    uint64_t wake_ms = now_ms;
    if (s->next_role.kind == ROLE_STANDBY)
        role_begin(s);
    else if (demotion_is_due(&s->demotion, now_ms, &wake_ms))
        standby_job_begin(s, demotion_run, demotion_done);
    else
        io_wake_at(s->options.io, wake_ms);
}

static void follower_step(struct standby *s, uint64_t now_ms)
{
    if (!error_is_set(&s->trouble)) /* so that readiness depends on the source */
        IGNORE(!node_follow(s->options.node, NULL, 0), "there is nothing to refuse");
    if (is_revocable(s) && node_auth_refusal(s->options.node) == ETCD_E_AUTH_UNKNOWN &&
        !promotion_is_authorised(s))
        return; /* the end of the archive may never come, but members can be followed again */
    if (standby_read_rests(s, now_ms))
        s->not_before_ms = now_ms + STANDBY_POLL_MS;
    else if (standby_backfill_turn(s, now_ms) || path_turn(s, now_ms))
        return;
    else if (promotion_is_due(s, now_ms))
        role_take(s, now_ms);
    else
        standby_read_begin(s, now_ms);
}

static void follower_turn_end(struct standby *s, uint64_t now_ms)
{
    call_take(s);
    point_hash_keep(s);
    if (s->pending_segment.block)
        standby_read_feed(s);
    else if (s->wants_check)
        check_begin(s);
    else if (now_ms >= s->not_before_ms && node_follow_is_applied(s->options.node))
        follower_step(s, now_ms);
    bool is_due = s->pending_segment.block || s->not_before_ms < now_ms;
    if (!s->is_running)
        io_wake_at(s->options.io, is_due ? now_ms + ROOM_MS : s->not_before_ms);
}

static void standby_turn_end(void *self)
{
    struct standby *s = self;
    uint64_t now_ms = io_now_ms(s->options.io);
    if (s->is_stopped)
        return;
    probe_turn_end(&s->probe);
    log_receiver_turn_end(&s->log_receiver, standby_may_log_receiver(s), standby_is_fenced(s));
    if (s->log_receiver.differs && !s->is_wrong && !s->is_running)
        standby_state_differs(s);
    if (s->is_running || s->is_wrong)
        return;
    if (s->why_copy) {
        if (min_point_await(s))
            s->options.restart(s->options.owner, EXIT_CODE_STRAYED, s->why_copy);
    } else if (s->role_err < 0 && now_ms < s->not_before_ms) {
        io_wake_at(s->options.io, s->not_before_ms);
    } else if (s->options.is_member) {
        if (s->options.url[0] != '\0' && has_entered_cluster(s))
            member_turn_end(s, now_ms);
    } else if (s->options.role.kind == ROLE_INITIAL_MEMBER) {
        initial_member_turn_end(s, now_ms);
    } else if (s->options.url[0] == '\0') {
        fork_turn_end(s, now_ms);
    } else {
        follower_turn_end(s, now_ms);
    }
}

/* ---- life ---- */

struct standby *standby_open(const struct standby_options *options)
{
    struct standby *s = calloc(1, sizeof *s);
    if (!s)
        return NULL;
    s->options = *options;
    s->lineage = (struct lineage){ .io = options->io, .data_dir = options->data_dir };
    s->looks_around = true;
    s->opened_ms = s->progress_ms = s->answered_ms = io_now_ms(options->io);
    s->promotion = (struct promotion){ .options = { .io = options->io,
                                                    .node = options->node,
                                                    .name = options->name,
                                                    .initial_members = options->group,
                                                    .members = options->members,
                                                    .member_count = options->member_count,
                                                    .first_term = options->role.first_term,
                                                    .point = &s->options.role.point,
                                                    .raises = options->role.raises,
                                                    .filter = options->filter,
                                                    .ask = options->ask },
                                       .done = on_called,
                                       .owner = s };
    s->demotion.options =
        (struct demotion_options){ options->io, options->node, options->election_timeout_ms };
    bool follows = !options->is_member && options->role.kind == ROLE_STANDBY;
    if (follows)
        lineage_load(&s->lineage);
    size_t url_count = follows ? options->member_count : 0;
    probe_init(&s->probe, options->io, options->node, options->members, url_count);
    log_receiver_init(&s->log_receiver, &(struct log_receiver_options){ .io = options->io,
                                                                        .node = options->node,
                                                                        .urls = options->members,
                                                                        .url_count = url_count,
                                                                        .probe = &s->probe,
                                                                        .keys = options->keys });
    if (node_min_point_is_invalidated(options->node))
        standby_state_differs(s);
    io_wake_at(options->io, io_now_ms(options->io));
    return s;
}

static void standby_stop(void *self)
{
    struct standby *s = self;
    s->is_stopped = true;
    log_receiver_stop(&s->log_receiver);
    probe_stop(&s->probe);
    struct repository *repository = s->repository;
    if (s->is_running && repository)
        repository_cancel(repository);
}

static bool standby_is_idle(const void *self)
{
    const struct standby *s = self;
    return !s->is_running && !s->log_receiver.is_running;
}

static void standby_free(void *self)
{
    struct standby *s = self;
    ASSERT(s->is_stopped);
    pending_segment_drop(&s->pending_segment);
    backfill_end(&s->backfill);
    repository_close(s->repository);
    free(s);
}

const struct component_ops standby_component = {
    .turn_end = standby_turn_end,
    .stop = standby_stop,
    .is_idle = standby_is_idle,
    .free = standby_free,
};

/* ---- for the operator ---- */

void standby_check_claim(struct standby *s, const char *instead_of)
{
    s->wants_check = true;
    snprintf(s->check_instead_of, sizeof s->check_instead_of, "%s", instead_of);
}

/* No user has a name that does not fit, so such a caller counts as anonymous. */
static void promoter_keep(struct standby *s, const struct node_caller *caller)
{
    size_t size = caller->user.size <= sizeof s->promoter_name ? caller->user.size : 0;
    if (size > 0)
        memcpy(s->promoter_name, caller->user.data, size);
    s->promoter = *caller;
    s->promoter.user = slice_of(s->promoter_name, size);
}

void standby_promote(struct standby *s, const struct standby_promotion *request)
{
    if (s->is_called) { /* the other standby's promotion counts */
        s->patience_ms = request->without_archive ? 0 : s->patience_ms;
        return;
    }
    if (!s->is_promoted) {
        s->polls_in_vain = s->ends_seen = 0; /* from now on, the end has to be seen again */
        s->backfill_ms = 0;
        s->promoted_index = node_machine_state(s->options.node)->applied.index;
    }
    s->is_promoted = true;
    promoter_keep(s, &request->caller);
    probe_refresh(&s->probe);
    error_clear(&s->refusal);
    snprintf(s->instead_of, sizeof s->instead_of, "%s", request->instead_of);
    s->patience_ms = request->without_archive ? 0 : UINT64_MAX;
    s->next_role.kind = ROLE_INITIAL_MEMBER;
    s->next_role.raises = !request->keeps_revisions;
    /* Only an operator who accepts a loss waives the fence of a pending switch. */
    if (request->fence.index > s->fence.index ||
        (request->fence.index == 0 && request->without_archive))
        s->fence = request->fence;
}

/* A founder has its first term before it saves its role or calls its group, and a running job may
 * be about to obtain one. A joiner is about to enter a cluster that has already taken over. */
bool standby_cancel_promotion(struct standby *s)
{
    if (!s->is_promoted || s->is_running || s->next_role.kind != ROLE_INITIAL_MEMBER ||
        s->next_role.first_term != 0 || is_overtaken(s))
        return false;
    LOG_WARNF("the promotion is cancelled: this standby keeps following");
    promotion_give_up(s);
    return true;
}

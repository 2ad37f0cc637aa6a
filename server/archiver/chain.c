#include "server/archiver/chain.h"

#include <inttypes.h>

#include "base/assert.h"
#include "base/log.h"
#include "base/number.h"
#include "server/archiver/contact.h"
#include "server/archiver/internal.h"
#include "server/node/replica/transition.h"
#include "server/node/suspend.h"
#include "state/members/epoch.h"

enum {
    HEARTBEATS_PER_TIMEOUT = 4,
    BUSY_CHECK_MS = 2000, /* every write is lost once the cluster is superseded */
    OBSERVE_MS = 1000,
    /* Clients wait this long for an unresponsive repository after an outage, during which a standby
     * may have been promoted, and when a cluster has been promoted. */
    PATIENCE_MS = 3000,
};

static bool decides(const struct archive *a)
{
    return a->options.first == NULL;
}

static uint64_t heartbeat_interval_ms(const struct archive *a)
{
    return a->options.heartbeat_timeout_ms / HEARTBEATS_PER_TIMEOUT;
}

static void wake_at(struct archive *a, uint64_t at_ms)
{
    if (at_ms < a->wake_ms)
        a->wake_ms = at_ms;
}

/* ---- suspension ---- */

static const char *why_unrecorded(const struct archive *a)
{
    const struct chain_term *t = &a->chain.now;
    if (t->lacks_keys)
        return "the archive is encrypted, but the leader has no --backup-keys";
    if (t->awaited != 0)
        return "waiting for the lease of the superseded cluster to expire";
    if (t->observed.record != 0)
        return "waiting to see whether another cluster is still writing the current timeline";
    if (node_succession(a->options.node)->reason == EPOCH_FORCE && a->chain.job.failures > 0)
        return "waiting to store a timeline record; if the old members are stopped, restart "
               "without --backup-repository";
    return "waiting to store a timeline record in the backup repository";
}

/* A bootstrap or restore has no writes before its record, unless it ran without a repository. An
 * epoch that has been serving pauses while it observes its parent, which may be serving too. A
 * leader that lacks the keys will never store a record, and so never supersede that parent. */
static bool waits_for_record(const struct archive *a)
{
    const struct node *node = a->options.node;
    const struct succession *own = node_succession(node);
    return own->lineage.unrecorded > 0 &&
           (a->chain.now.observed.record != 0 || a->chain.now.lacks_keys ||
            (!a->chain.now.is_waived &&
             !succession_has_writes(own, node_machine_state(node)->revision)));
}

/* A history's log can be replayed only on a base backup, so its first write waits for one. That
 * takes a few requests, since only bumps have raised the revision and the store is empty. */
static bool waits_for_base(const struct archive *a)
{
    const struct replication_slot *slot = archive_slot(a);
    const struct succession *own = node_succession(a->options.node);
    int64_t revision = node_machine_state(a->options.node)->revision;
    return slot && !slot->has_ended && slot->base_index == 0 && own->reason != EPOCH_PROMOTION &&
           !succession_has_writes(own, revision) &&
           revision % (int64_t)SUCCESSION_REVISION_BUMP == 1;
}

/* Whether no leader is known to have compared the log with the archive since this member started.
 */
static bool is_uncompared(const struct archive *a)
{
    return ship_awaits_scan(a) && archive_slot(a)->index <= a->chain.opened.index &&
           !a->chain.now.has_compared_new;
}

/* Whether the cluster has restarted, and has not skipped terms since (epoch.h). A follower becomes
 * ready only under a leader that serves clients, after which a skip is needless or too late. */
static bool may_reuse_terms(const struct archive *a)
{
    const struct chain *c = &a->chain;
    return is_uncompared(a) && c->now.follows_outage && !c->has_served_as_follower &&
           c->now.term < c->opened.term + EPOCH_SKIP_MIN && epoch_skippable(c->now.term) > 0;
}

static bool expects_scan(const struct archive *a, uint64_t now_ms)
{
    return a->options.has_lease ||
           (now_ms < a->chain.outage_ms + PATIENCE_MS && a->ship.job.failures == 0);
}

static const char *why_suspended(const struct archive *a)
{
    const struct chain_term *t = &a->chain.now;
    uint64_t now_ms = io_now_ms(a->options.io);
    if (node_succession(a->options.node)->fence.index != 0)
        return NULL; /* clients get the fence's error instead */
    if (contact_is_superseded(a->options.contact))
        return "a cluster in the other region has superseded this one";
    if (t->is_withheld)
        return NULL; /* without an archive, nothing can supersede this cluster */
    if (t->has_diverged)
        return "the archive has entries that this cluster lacks";
    if (waits_for_record(a))
        return why_unrecorded(a);
    if (waits_for_base(a))
        return "waiting to store the first base backup in the backup repository";
    if (a->options.has_lease && now_ms >= t->lease_ms)
        return "the lease in the backup repository cannot be renewed";
    if (!t->has_result && now_ms < a->chain.outage_ms + PATIENCE_MS)
        return "checking the backup repository for a promotion";
    if (error_is_set(&a->chain.health.last_error) && now_ms < a->chain.outage_ms + PATIENCE_MS &&
        !contact_has_asked_all(a->options.contact))
        return "asking the standbys whether they have been promoted";
    if (is_uncompared(a) && (expects_scan(a, now_ms) || may_reuse_terms(a)))
        return a->ship.job.failures > 0 ? "the archive cannot be read; the leader's log says why"
                                        : "comparing the log with the archive";
    return NULL;
}

/* A promoted standby has stored its record already, unless the operator has waived that. A forced
 * member has not, and only the repository can tell whether the old cluster is still running. */
static void waiver_update(struct archive *a, uint64_t now_ms)
{
    struct chain_term *t = &a->chain.now;
    const struct succession *own = node_succession(a->options.node);
    if (!decides(a) || own->lineage.unrecorded == 0 || own->fence.index != 0 || t->is_waived ||
        t->awaited != 0 || t->observed.record != 0 || t->lacks_keys ||
        own->reason != EPOCH_PROMOTION)
        return;
    t->is_waived = now_ms >= t->reached_ms + PATIENCE_MS;
    if (t->is_waived)
        LOG_WARNF("cannot store a timeline record: serving clients without one. Another cluster "
                  "may still be accepting writes, and this one will be fenced if it is current");
    else
        wake_at(a, t->reached_ms + PATIENCE_MS);
}

/* ---- acting on a verdict ---- */

static void on_submitted(struct request *request)
{
    struct archive *a = LIST_ENTRY(request, struct archive, chain.request);
    a->chain.is_submitting = false; /* after a failure, the next check repeats it */
}

static void submit(struct archive *a, struct slice command)
{
    struct chain *c = &a->chain;
    ASSERT(!c->is_submitting);
    c->request = (struct request){ .command = command, .done = on_submitted };
    c->is_submitting = true;
    node_submit(a->options.node, &c->request);
}

static void adoption_submit(struct archive *a, const struct timeline_record *record)
{
    const struct timeline_text timeline = timeline_id_text(&record->id);
    const struct timeline_adoption adoption = {
        .slot = a->options.slot,
        .from_timeline = a->chain.check.view.timeline.text,
        .timeline = timeline.text,
        .epoch = record->epoch,
        .begin_index = record->begin_index,
        .began_ms = record->began_ms,
        .number = decides(a) ? record->number : 0,
        .applied_index = record->applied_index,
        .chain = record->chain,
    };
    LOG_INFOF(strcmp(timeline.text, adoption.from_timeline) != 0 ? "starting a new timeline"
                                                                 : "confirming the timeline",
              log_text("timeline", record->id.name), log_text("parent", record->parent.text));
    if (a->chain.check.has_appended)
        a->ship.adopted = timeline;
    submit(a, succession_adopt_command(&adoption, a->chain.command));
}

/* A promoted standby has already waited for the lease. Any other leader that finds its cluster's
 * record cannot know how long ago it was stored. */
static bool lease_is_over(struct archive *a, uint64_t now_ms)
{
    struct chain_term *t = &a->chain.now;
    const struct chain_check *c = &a->chain.check;
    const struct timeline_record *record = &c->head.current;
    bool is_from_standby =
        record->reason == EPOCH_PROMOTION && record->applied_index == record->parent_index;
    bool has_waited = is_from_standby || c->view.has_timeline;
    uint64_t wait_ms = c->has_appended ? c->next.wait_ms : has_waited ? 0 : record->lease_ms;
    if (t->awaited != record->number && wait_ms > 0) {
        LOG_INFOF("waiting for the lease of the superseded cluster to expire",
                  log_number("ms", wait_ms));
        t->awaited = record->number;
        t->awaited_ms = now_ms + wait_ms;
    }
    if (now_ms < t->awaited_ms && t->awaited_ms < t->check_ms)
        t->check_ms = t->awaited_ms;
    return now_ms >= t->awaited_ms;
}

static void adopt(struct archive *a, uint64_t now_ms)
{
    struct node *node = a->options.node;
    struct chain_term *t = &a->chain.now;
    const struct timeline_record *record = &a->chain.check.head.current;
    int64_t revision = node_machine_state(node)->revision;
    if (decides(a) && !lease_is_over(a, now_ms))
        return;
    if (!decides(a) || revision >= record->first_revision) {
        adoption_submit(a, record);
        return;
    }
    if (node_bump_revision(node, (uint64_t)(record->first_revision - revision)))
        t->bump_index = node_status(node).last_index;
    t->check_ms = now_ms;
}

static void fence_submit(struct archive *a, struct fence_order order, struct error why)
{
    why.message[FENCE_REASON_BYTES - 1] = '\0';
    order.reason = why.message;
    order.random = a->options.io->ops->random(a->options.io);
    order.member = node_status(a->options.node).member_id;
    submit(a, succession_fence_command(&order, a->chain.command));
}

/* A fence that the leader has raised needs no further entry, unless that refuses a request, or ends
 * the doubt about its record. */
static void fence_raise(struct archive *a, enum chain_verdict verdict)
{
    static const char hint[] =
        "to keep the other cluster, stop this one, or restart its members with --standby-of; "
        "`holdfastctl standby status` says why a member is not a standby yet";
    const struct chain_check *c = &a->chain.check;
    const struct fence *fence = &c->view.own.fence;
    struct error why;
    bool ends_doubt = fence->sent != 0 && c->head.current.number >= fence->sent;
    if (fence->successor != 0 && !fence->is_lift_requested && !ends_doubt)
        return;
    struct fence_order order = { .seen = c->view.own.lineage, .successor = c->head.current.number };
    if (verdict == CHAIN_REFUSED) {
        order.successor = fence->successor;
        error_set(&why, "%s", fence->reason);
    } else if (c->lost_number > 0) {
        order.successor = c->lost_number;
        chain_rule_explain_lost(c->lost_number, &why);
    } else {
        chain_rule_explain(&c->view, &c->head, verdict, c->end.revision, &why);
    }
    LOG_WARNF("this cluster is fenced", log_text("why", why.message), log_text("hint", hint));
    fence_submit(a, order, why);
}

/* A cluster that was superseded already keeps the reason for that. */
static void divergence_submit(struct archive *a)
{
    const struct succession *own = node_succession(a->options.node);
    struct fence_order order = { .seen = own->lineage,
                                 .successor = own->fence.successor,
                                 .diverged_term = a->chain.now.term,
                                 .shared = a->chain.now.shared };
    struct error why;
    error_set(&why, "%s", own->fence.reason);
    if (order.successor == 0) {
        order.successor =
            (uint32_t)max_u64(own->lineage.timeline, decides(a) ? a->chain.now.number : 1);
        error_set(&why,
                  "the %s repository has entries of this cluster that its members lack: they were "
                  "started from old copies of their data directories, or another copy of the "
                  "cluster has been running. Stop them, and use that copy, or else restore from "
                  "that repository. To use this cluster instead, and give up the writes that only "
                  "the archive has, run `holdfastctl unfence --supersede-timeline %" PRIu32 "`",
                  decides(a) ? "backup" : "secondary", order.successor);
    }
    fence_submit(a, order, why);
}

/* A live timeline fences this cluster for good. If it merely waited, a forgotten test restore would
 * supersede the real cluster during that one's next outage. */
static void observe(struct archive *a, uint64_t now_ms)
{
    struct chain_term *t = &a->chain.now;
    const struct chain_sighting *s = &a->chain.check.sighting;
    t->check_ms = now_ms + OBSERVE_MS;
    if (t->observed.record == 0) {
        if (decides(a)) /* otherwise health_update reports it */
            LOG_INFOF(
                "waiting to see whether another cluster is still writing the current timeline; "
                "--supersede-timeline skips this",
                log_number("timeline", s->record));
        t->observed = *s;
        t->observed_ms = now_ms;
        t->is_waived = false;
    } else if (s->record != t->observed.record ||
               s->heartbeat.number != t->observed.heartbeat.number) {
        t->observed.record = 0;
        if (decides(a))
            fence_raise(a, CHAIN_START_IF_DEAD);
    }
}

static void epoch_begin(struct archive *a)
{
    node_raise_term(a->options.node, succession_next_term(node_succession(a->options.node)));
}

static void on_foreign_entries(struct archive *a)
{
    const struct chain_view *v = &a->chain.check.view;
    chain_diverge(a, v->has_timeline ? archive_slot(a)->index : v->own.departure.index);
}

static void compare(struct archive *a, uint64_t now_ms)
{
    const struct chain_check *c = &a->chain.check;
    a->chain.now.check_ms = now_ms;
    if (archive_log_lacks(a, c->end.pos, c->end.pos_revision)) {
        on_foreign_entries(a);
        return;
    }
    a->chain.now.compared = c->head.current.number;
    if (c->is_adoptable && !c->view.has_timeline) { /* clients are waiting for that */
        adopt(a, now_ms);
        a->chain.now.has_compared_new = a->chain.is_submitting;
    }
}

static void verdict_execute(struct archive *a, uint64_t now_ms)
{
    const struct chain_check *c = &a->chain.check;
    a->chain.now.number = c->head.current.number;
    if (c->needs_notice) {
        a->chain.now.unsent = c->next.record.number;
        submit(a, succession_send_command(c->next.record.number, a->chain.command));
        return;
    }
    if (c->verdict != CHAIN_START_IF_DEAD)
        a->chain.now.observed.record = 0;
    if (c->has_appended && c->next.record.number == 0) {
        adoption_submit(a, &c->next.record);
        return;
    }
    switch (c->verdict) {
    case CHAIN_ADOPT:
        adopt(a, now_ms);
        break;
    case CHAIN_START_IF_DEAD:
        observe(a, now_ms);
        break;
    case CHAIN_NEW_EPOCH:
        LOG_WARNF("preparing to supersede the current timeline",
                  log_number("timeline", c->head.current.number));
        epoch_begin(a);
        break;
    case CHAIN_DIVERGED:
        on_foreign_entries(a);
        break;
    case CHAIN_COMPARE:
        compare(a, now_ms);
        break;
    case CHAIN_SUPERSEDED:
    case CHAIN_REFUSED:
        fence_raise(a, c->verdict);
        break;
    case CHAIN_START:
    case CHAIN_CONFIRM: /* the record that was just appended has vanished */
    case CHAIN_CURRENT:
    case CHAIN_FENCED:
    case CHAIN_UNRELATED:
    case CHAIN_UNKNOWN:
        break;
    }
}

/* ---- orders ---- */

static bool is_lift_ordered(const struct archive *a)
{
    return decides(a) && node_succession(a->options.node)->fence.is_lift_requested &&
           order_is_confirmed(&a->chain.now.order, io_now_ms(a->options.io));
}

/* Whether a record is to lift the fence. Only the first repository can do that. */
static bool lifts(const struct archive *a)
{
    return is_lift_ordered(a) ||
           (decides(a) && node_succession(a->options.node)->fence.is_switchover &&
            order_has_lapsed(&a->chain.now.order, io_now_ms(a->options.io)));
}

static uint32_t ordered_supersedes(const struct archive *a)
{
    return is_lift_ordered(a) ? node_succession(a->options.node)->fence.supersedes : 0;
}

/* A check would refuse such a request, since it does not count yet. */
static bool awaits_renewal(const struct archive *a)
{
    const struct fence *fence = &node_succession(a->options.node)->fence;
    return decides(a) && fence->index != 0 && fence->is_lift_requested && !is_lift_ordered(a);
}

/* An entry of an earlier term may have waited for a quorum for any length of time. */
static void order_turn(struct archive *a, uint64_t now_ms)
{
    struct chain_term *t = &a->chain.now;
    const struct fence *fence = &node_succession(a->options.node)->fence;
    if (fence->order_index != t->order_index && fence->order_index != 0 &&
        node_log_term(a->options.node, fence->order_index) == t->term) {
        if (order_has_lapsed(&t->order, now_ms))
            t->order = order_begin(now_ms);
        else
            order_renew(&t->order, now_ms);
    }
    t->order_index = fence->order_index;
    if (!fence->is_lift_requested && !fence->is_switchover)
        return;
    if (!order_has_lapsed(&t->order, now_ms)) {
        wake_at(a, t->order.lapses_ms);
    } else if (fence->is_lift_requested && !a->chain.is_submitting) {
        LOG_WARNF("the request to lift the fence has lapsed, because its command has ended");
        uint32_t unsent = a->chain.job.is_running ? 0 : t->unsent;
        submit(a, succession_lapse_command(fence->order_index, unsent, a->chain.command));
    }
}

/* ---- checks ---- */

static bool needs_timeline(const struct archive *a)
{
    const struct replication_slot *slot = archive_slot(a);
    return slot && strcmp(slot->timeline, a->chain.now.fork_of.text) == 0;
}

static struct chain_view view_of(const struct archive *a)
{
    const struct replication_slot *slot = archive_slot(a);
    const struct archive *first = a->options.first;
    struct chain_view v = { .own = *node_succession(a->options.node),
                            .compared = a->chain.now.compared,
                            .last_index = node_status(a->options.node).last_index,
                            .has_timeline = slot && !slot->has_ended,
                            .needs_timeline = needs_timeline(a),
                            .restores_itself = node_restores_itself(a->options.node),
                            .was_restored_to_latest = node_was_restored_to_latest(a->options.node),
                            .decides = decides(a),
                            .is_confirmed = first && first->chain.now.is_current &&
                                            !error_is_set(&first->chain.health.last_error),
                            .supersedes = decides(a) ? a->options.supersedes : 0,
                            .supersedes_name = a->options.supersedes_name,
                            .start_over = a->options.start_over };
    v.has_writes = succession_has_writes(&v.own, node_machine_state(a->options.node)->revision);
    if (slot)
        memcpy(v.timeline.text, slot->timeline, sizeof v.timeline.text);
    v.own.fence.is_lift_requested = lifts(a);
    v.own.fence.supersedes = ordered_supersedes(a);
    return v;
}

/* Whether the state has changed since the last check began, which makes its verdict obsolete. */
static bool view_is_stale(const struct archive *a)
{
    const struct chain_view *v = &a->chain.check.view;
    const struct succession *own = node_succession(a->options.node);
    const struct replication_slot *slot = archive_slot(a);
    return own->lineage.timeline != v->own.lineage.timeline ||
           own->fence.index != v->own.fence.index || own->fence.sent != v->own.fence.sent ||
           lifts(a) != v->own.fence.is_lift_requested || awaits_renewal(a) ||
           ordered_supersedes(a) != v->own.fence.supersedes ||
           needs_timeline(a) != v->needs_timeline ||
           strcmp(slot ? slot->timeline : "", v->timeline.text) != 0;
}

static bool check_run(struct repository_job *job)
{
    struct chain *c = &archive_of(job)->chain;
    return chain_check_run(&c->check, &c->heartbeat, job->repository, &job->error);
}

static void health_update(struct archive *a, bool ok, uint64_t now_ms)
{
    struct chain *c = &a->chain;
    struct error why = ok ? c->check.heartbeat_error : c->job.error;
    if (ok && c->now.lacks_keys)
        why = c->check.keys_error;
    if (ok && (c->check.verdict == CHAIN_UNKNOWN || c->check.verdict == CHAIN_UNRELATED ||
               (c->check.verdict == CHAIN_START_IF_DEAD && !decides(a))))
        chain_rule_explain(&c->check.view, &c->check.head, c->check.verdict, 0, &why);
    else if (ok)
        c->now.reached_ms = now_ms;
    if (!ok || error_is_set(&why))
        fence_check_fail(&c->health, &why);
    else
        fence_check_succeed(&c->health, now_ms + heartbeat_interval_ms(a));
}

/* The lease counts from before the heartbeat, and ends one interval before a successor stops
 * waiting, which allows for clocks that run at different rates. */
static void on_checked(struct repository_job *job, bool ok)
{
    struct archive *a = archive_of(job);
    struct chain_term *t = &a->chain.now;
    const struct chain_check *c = &a->chain.check;
    uint64_t now_ms = io_now_ms(a->options.io);
    a->chain.has_refused_removal = job->repository && !repository_may_remove(job->repository);
    if (archive_leader_term(a) != c->term)
        return;
    if (c->may_have_stored)
        t->unsent = 0;
    if (ok) {
        t->lacks_keys = error_is_set(&c->keys_error);
        t->is_withheld = c->is_withheld;
    }
    health_update(a, ok, now_ms);
    /* A longer backoff would make a cluster look lost after the repository has recovered. */
    job->not_before_ms = min_u64(job->not_before_ms, now_ms + heartbeat_interval_ms(a));
    /* While the repository is down or slow, the observed cluster cannot write heartbeats either. */
    t->observed_ms = ok ? t->observed_ms + (now_ms - c->began_ms) : now_ms;
    t->is_current = ok && c->verdict == CHAIN_CURRENT;
    if (t->is_current)
        a->chain.kept = c->head.current;
    if (c->seeks_lost && t->is_current)
        t->seek_ms = now_ms + ARCHIVE_SCAN_MS;
    if (c->beats && ok)
        t->heartbeat_ms = c->began_ms + heartbeat_interval_ms(a);
    if (c->beats && (t->is_current || c->holds_lease))
        t->lease_ms = c->began_ms + a->options.heartbeat_timeout_ms - heartbeat_interval_ms(a);
    bool owes_heartbeat = t->is_current && !t->was_current;
    t->was_current |= t->is_current;
    t->check_ms = ok && !owes_heartbeat ? c->began_ms + heartbeat_interval_ms(a) : now_ms;
    if (!ok || c->verdict == CHAIN_CURRENT || c->verdict == CHAIN_UNKNOWN ||
        c->verdict == CHAIN_UNRELATED)
        t->compared = 0; /* it may be long until that is needed again */
    else if (c->has_appended)
        t->compared = c->view.compared;
    if (ok && !view_is_stale(a) && !t->has_diverged && !a->chain.is_submitting)
        verdict_execute(a, now_ms);
    t->has_result |= !ok || c->verdict != CHAIN_SUPERSEDED;
}

static void successor_describe(struct archive *a, struct successor *s, const struct chain_view *v)
{
    const struct node *node = a->options.node;
    const struct replication_slot *slot = archive_slot(a);
    struct raft_pos fork = v->own.reason == EPOCH_DIVERGENCE ? v->own.departure : v->own.fork;
    if (!slot)
        fork = (struct raft_pos){ 0 };
    if (v->has_timeline) {
        fork.index = v->needs_timeline ? a->chain.now.fork_index : slot->index;
        fork.term = node_log_term(node, fork.index);
    }
    successor_prepare(s, a->options.io, node,
                      membership_by_id(node_membership(node), node_status(node).member_id),
                      v->timeline.text, fork);
    if (!v->has_timeline)
        successor_depart(s, &v->own);
    s->gives_up = v->decides && !v->has_timeline ? v->own.fence.supersedes : 0;
    s->record.continues = v->has_timeline;
    s->record.lease_ms = a->options.has_lease ? a->options.heartbeat_timeout_ms : 0;
}

/* Whether clients may have made writes that no timeline has, in this epoch or in earlier ones. */
static bool has_unsaved_writes(const struct archive *a, const struct succession *own)
{
    return own->fork.index > own->departure.index ||
           (own->fork.index > 0 &&
            succession_has_writes(own, node_machine_state(a->options.node)->revision));
}

/* A restore replays the parent's log and then this one, so a new epoch also archives the entries
 * that the parent may lack, if this member still has them. A restore takes one index without an
 * entry, so the record has to give the revision after it. The slot stays before that index until a
 * timeline is adopted, which may be several epochs later. */
static void log_reach_back(const struct archive *a, struct chain_check *c)
{
    const struct replication_slot *slot = archive_slot(a);
    bool is_restore = c->view.own.reason == EPOCH_RESTORE;
    if (!slot || c->view.has_timeline || c->saves_writes || (is_restore && c->view.has_writes))
        return;
    uint64_t index = slot->index + (node_log_term(a->options.node, slot->index) == 0);
    if (index < c->next.record.begin_index && node_log_term(a->options.node, index) != 0)
        c->next.record.begin_index = index;
    const struct node_record *own = node_record_of(a->options.node);
    if (index > slot->index && index == c->next.record.begin_index && index == own->restore_index)
        c->next.record.restore_revision = own->restore_revision;
}

/* Returns what has been observed for a whole heartbeat timeout, or zero. */
static struct chain_sighting dead_sighting(const struct archive *a, uint64_t now_ms)
{
    const struct chain_term *t = &a->chain.now;
    const struct silence_note *note = &a->options.silence;
    struct io *io = a->options.io;
    uint32_t timeout_ms = t->observed.heartbeat.number > 0 ? t->observed.heartbeat.timeout_ms
                                                           : a->options.heartbeat_timeout_ms;
    if (decides(a) && t->observed.record == 0 && a->chain.job.failures == 0 &&
        io->ops->wall_ms(io) < note->expires_ms)
        return (struct chain_sighting){ note->record, { .number = note->heartbeat } };
    return now_ms >= t->observed_ms + timeout_ms ? t->observed : (struct chain_sighting){};
}

static void check_begin(struct archive *a, uint64_t now_ms)
{
    struct chain_term *t = &a->chain.now;
    struct chain_check *c = &a->chain.check;
    const struct replication_slot *slot = archive_slot(a);
    if (c->term != t->term || (slot && strcmp(slot->timeline, c->view.timeline.text) != 0))
        t->heartbeat_ms = a->chain.heartbeat.number = 0;
    *c = (struct chain_check){ .view = view_of(a), .term = t->term, .began_ms = now_ms };
    const struct succession *own = &c->view.own;
    c->kept = a->chain.kept;
    c->is_ordered = is_lift_ordered(a);
    c->needs_keys = a->options.needs_keys;
    c->may_send = true;
    successor_describe(a, &c->next, &c->view);
    c->beats = t->was_current && !t->lacks_keys && (own->lineage.unrecorded == 0 || !decides(a)) &&
               c->view.has_timeline && own->fence.index == 0 && now_ms >= t->heartbeat_ms;
    c->saves_writes = own->fence.index != 0 && !own->fence.is_lift_requested &&
                      (c->view.has_timeline ? c->view.needs_timeline : has_unsaved_writes(a, own));
    c->seeks_lost = decides(a) && (!t->is_current || now_ms >= t->seek_ms);
    c->dead = dead_sighting(a, now_ms);
    log_reach_back(a, c);
    const struct membership *m = node_membership(a->options.node);
    a->chain.heartbeat.address_count = m->member_count;
    for (uint32_t i = 0; i < m->member_count; i++)
        a->chain.heartbeat.addresses[i] =
            m->members[i].peer.count > 0 ? heartbeat_address(m->members[i].peer.urls[0]) : 0;
    fence_check_expect(&a->chain.health, now_ms);
    repository_job_begin(&a->chain.job, check_run, on_checked);
}

static uint64_t check_due_ms(const struct archive *a)
{
    const struct chain *c = &a->chain;
    uint64_t due_ms = c->now.check_ms;
    bool is_busy = node_log_progress(a->options.node).index > c->check.next.record.applied_index;
    if (view_is_stale(a))
        return 0;
    if (decides(a) && is_busy && c->check.began_ms + BUSY_CHECK_MS < due_ms)
        due_ms = c->check.began_ms + BUSY_CHECK_MS;
    if (c->now.is_current && c->now.heartbeat_ms > c->check.began_ms &&
        c->now.heartbeat_ms < due_ms)
        due_ms = c->now.heartbeat_ms;
    return due_ms;
}

/* ---- turns ---- */

static const char *suspension(void *owner)
{
    return why_suspended(owner);
}

void chain_init(struct archive *a)
{
    if (decides(a))
        node_suspend_when(a->options.node, suspension, a);
    archive_job_init(&a->chain.job, a);
    a->chain.outage_ms = io_now_ms(a->options.io);
    a->chain.opened.index = node_status(a->options.node).last_index;
    a->chain.opened.term = node_log_term(a->options.node, a->chain.opened.index);
    a->chain.heartbeat = (struct heartbeat){ .timeout_ms = a->options.heartbeat_timeout_ms,
                                             .is_lease = decides(a) && a->options.has_lease,
                                             .is_secondary = !decides(a) };
}

static void term_update(struct archive *a, uint64_t now_ms)
{
    struct chain *c = &a->chain;
    uint64_t term = archive_leader_term(a);
    const struct node_status status = node_status(a->options.node);
    if (!c->has_served_as_follower && status.raft.role == RAFT_FOLLOWER)
        c->has_served_as_follower = node_is_serving(a->options.node);
    if (status.raft.leader != 0)
        c->led_ms = now_ms;
    else if (c->led_ms == 0 || now_ms > c->led_ms + BUSY_CHECK_MS)
        c->outage_ms = now_ms;
    if (term == c->now.term)
        return;
    c->now =
        (struct chain_term){ .term = term,
                             .reached_ms = now_ms,
                             .order = order_begin(now_ms),
                             .order_index = node_succession(a->options.node)->fence.order_index,
                             .follows_outage = now_ms < c->outage_ms + 2 * PATIENCE_MS };
    c->health = (struct fence_check){ .due_ms = term != 0 ? now_ms : 0 };
    if (term != 0 && decides(a))
        contact_refresh(a->options.contact);
}

/* Returns true while the cluster has yet to leave the epoch in which it has diverged. */
static bool divergence_turn(struct archive *a)
{
    const struct succession *own = node_succession(a->options.node);
    if (own->has_diverged && decides(a)) {
        LOG_WARNF("this cluster is fenced", log_text("why", own->fence.reason));
        epoch_begin(a);
    } else if (!own->has_diverged && a->chain.now.has_diverged && !a->chain.is_submitting) {
        divergence_submit(a);
    }
    return own->has_diverged || a->chain.now.has_diverged;
}

/* Returns true if this member has stepped down. */
static bool terms_skip(struct archive *a, uint64_t now_ms)
{
    struct io *io = a->options.io;
    if (!decides(a) || !may_reuse_terms(a) || expects_scan(a, now_ms) ||
        node_succession(a->options.node)->fence.index != 0)
        return false;
    LOG_WARNF("cannot compare the log with the archive: serving clients after another election. If "
              "the members were started from old copies of their data, they will be fenced later");
    node_raise_term(a->options.node, epoch_skip(a->chain.now.term, io->ops->random(io)));
    return true;
}

void chain_turn(struct archive *a, uint64_t now_ms)
{
    struct chain *c = &a->chain;
    term_update(a, now_ms);
    if (c->now.term != 0 && decides(a))
        order_turn(a, now_ms);
    if (c->check.is_ordered && !is_lift_ordered(a))
        c->check.may_send = false;
    if (c->now.term == 0 || divergence_turn(a) || terms_skip(a, now_ms))
        return;
    waiver_update(a, now_ms);
    if (now_ms < c->outage_ms + PATIENCE_MS)
        wake_at(a, c->outage_ms + PATIENCE_MS);
    if (!decides(a) && why_suspended(a->options.first)) {
        c->health.due_ms = 0;
        return;
    }
    fence_check_turn(&c->health, now_ms);
    if (c->is_submitting || awaits_renewal(a) ||
        node_machine_state(a->options.node)->applied.index < c->now.bump_index ||
        !repository_job_may_begin(&c->job, now_ms, &a->wake_ms))
        return;
    if (now_ms >= check_due_ms(a))
        check_begin(a, now_ms);
    else
        wake_at(a, check_due_ms(a));
}

void chain_fork(struct archive *a, uint64_t index)
{
    a->chain.now.fork_of = timeline_id_text(&a->ship.timeline);
    a->chain.now.fork_index = index;
    a->wake_ms = 0;
}

void chain_diverge(struct archive *a, uint64_t index)
{
    struct chain_term *t = &a->chain.now;
    if (!t->has_diverged)
        t->shared = (struct raft_pos){ node_log_term(a->options.node, index), index };
    t->has_diverged = true;
    a->wake_ms = 0;
}

/* A stopping leader must not serve clients that it had suspended, so that function stays until the
 * node is gone. */
void chain_stop(struct archive *a)
{
    repository_job_stop(&a->chain.job);
}

void chain_close(struct archive *a)
{
    repository_job_close(&a->chain.job);
}

#include "server/archiver/chain_rule.h"

#include <inttypes.h>

#include "state/members/epoch.h"

static bool is_recorded(const struct chain_view *v)
{
    return v->own.lineage.unrecorded == 0;
}

static bool is_slot_timeline(const struct chain_view *v, const struct timeline_record *record)
{
    return strcmp(v->timeline.text, timeline_id_text(&record->id).text) == 0;
}

static bool is_own(const struct chain_view *v, const struct timeline_record *record)
{
    return record->history == v->own.lineage.history && record->epoch == v->own.lineage.epoch;
}

/* The slot covers an epoch whose predecessor was never recorded. */
static bool is_parent(const struct chain_view *v, const struct timeline_record *record)
{
    return !v->has_timeline && record->history == v->own.lineage.history && v->own.fork.index > 0 &&
           (record->epoch == epoch_of(v->own.fork.term) || is_slot_timeline(v, record));
}

static bool is_earlier_attempt(const struct chain_view *v, const struct timeline_record *record)
{
    return v->restores_itself && !is_recorded(v) && v->own.reason == EPOCH_RESTORE &&
           record->reason == EPOCH_RESTORE && record->history == v->own.lineage.history &&
           record->parent_index == v->own.fork.index && record->parent_term == v->own.fork.term;
}

/* Returns the highest number that this cluster has seen in this repository. */
static uint32_t known_number(const struct chain_view *v)
{
    struct timeline_id id;
    if (v->decides)
        return v->own.lineage.timeline;
    return timeline_id_parse(v->timeline.text, &id) ? timeline_number(&id) : 0;
}

/* Whether the fence stays, however the chain looks. */
static bool is_held(const struct chain_view *v)
{
    return v->own.fence.index != 0 && !v->own.fence.is_lift_requested;
}

static bool is_named(const struct chain_view *v, const struct timeline_record *record)
{
    return v->supersedes_name ? strcmp(v->supersedes_name, record->id.name) == 0
                              : v->supersedes == record->number;
}

static bool starts_over(const struct chain_view *v, uint64_t history, uint32_t number)
{
    return start_over_covers(v->start_over, history, number) && history != v->own.lineage.history;
}

/* Both flags name what they give up, and apply only to a new epoch, so one that is left in a
 * service file does no harm later. */
static bool is_authorised(const struct chain_view *v, const struct timeline_record *current)
{
    if (v->own.fence.supersedes == current->number)
        return true;
    return !is_recorded(v) &&
           (is_named(v, current) || starts_over(v, current->history, current->number));
}

/* A leader may crash between appending a record and replicating it, and a promoted standby appends
 * its record before its cluster exists. That record has the wrong fork if another standby of the
 * group was further ahead, and was elected. */
static bool is_adoptable(const struct chain_view *v, const struct timeline_record *current)
{
    if (!v->has_timeline)
        return current->applied_index >= v->own.fork.index;
    if (current->number <= known_number(v))
        return false;
    if (is_slot_timeline(v, current))
        return v->decides;
    return current->continues && strcmp(current->parent.text, v->timeline.text) == 0;
}

static enum chain_verdict own_rule(const struct chain_view *v,
                                   const struct timeline_record *current)
{
    bool is_stale = v->decides && current->number < known_number(v);
    bool is_new = !v->decides || current->number > known_number(v);
    if (current->applied_index > v->last_index)
        return CHAIN_DIVERGED;
    bool is_compared = v->compared == current->number;
    if (is_new && is_adoptable(v, current))
        return is_compared ? CHAIN_ADOPT : CHAIN_COMPARE;
    if (is_held(v))
        return CHAIN_FENCED;
    if (!v->has_timeline || v->needs_timeline || !is_slot_timeline(v, current))
        return is_compared ? CHAIN_START : CHAIN_COMPARE;
    return is_stale || v->own.fence.is_lift_requested ? CHAIN_CONFIRM : CHAIN_CURRENT;
}

/* Whether another epoch's record has taken the place of this cluster's. */
static bool is_tie(const struct chain_view *v, const struct timeline_record *current)
{
    return is_recorded(v) && current->number == known_number(v);
}

static bool is_in_chain(const struct chain_view *v, const struct timeline_record *record)
{
    return epoch_set_has(&v->own.chain, record->history, record->epoch);
}

bool chain_rule_needs_heartbeat(const struct chain_view *v, const struct timeline_head *head)
{
    const struct timeline_record *current = &head->current;
    return current->number > 0 && !is_own(v, current) &&
           (v->decides ? is_tie(v, current) : !is_in_chain(v, current));
}

/* A record here would fence a cluster for which this is the first repository. */
static enum chain_verdict secondary_rule(const struct chain_view *v,
                                         const struct timeline_record *current,
                                         const struct heartbeat *heartbeat)
{
    if (is_held(v))
        return CHAIN_FENCED;
    if (is_in_chain(v, current) && v->is_confirmed)
        return CHAIN_START;
    if (is_named(v, current) && v->is_confirmed)
        return CHAIN_START_IF_DEAD;
    if (!is_parent(v, current) ||
        (!is_in_chain(v, current) && heartbeat->number > 0 && !heartbeat->is_secondary))
        return CHAIN_UNKNOWN;
    return v->own.reason == EPOCH_PROMOTION && !is_recorded(v) ? CHAIN_START : CHAIN_START_IF_DEAD;
}

/* A record that lost the race for a number is still validly signed, so a tie counts as a rollback
 * unless the other cluster has really run. A restored cluster may be a clone that ran on a copy of
 * the repository, to which the original looks like a rollback. */
static enum chain_verdict foreign_rule(const struct chain_view *v,
                                       const struct timeline_record *current,
                                       const struct heartbeat *heartbeat)
{
    if (!v->decides)
        return secondary_rule(v, current, heartbeat);
    bool is_earlier = current->number < known_number(v)
                          ? is_in_chain(v, current)
                          : is_tie(v, current) && heartbeat->number == 0;
    if (is_authorised(v, current))
        return v->has_timeline ? CHAIN_NEW_EPOCH : CHAIN_START;
    if (!is_earlier && !is_parent(v, current) && !is_earlier_attempt(v, current))
        return CHAIN_SUPERSEDED;
    if (is_held(v))
        return CHAIN_FENCED;
    if (current->history != v->own.lineage.history && is_tie(v, current))
        return CHAIN_UNKNOWN;
    bool may_be_a_copy =
        is_recorded(v) ? v->own.reason == EPOCH_RESTORE : v->own.reason != EPOCH_PROMOTION;
    return may_be_a_copy ? CHAIN_START_IF_DEAD : CHAIN_START;
}

/* Only a recovery target says that the rest of the log is unwanted. After a forced restart, the log
 * may be longer than the archive and still lack its entries, if it ends in an earlier term. */
enum chain_verdict chain_rule_if_dead(const struct chain_view *v,
                                      const struct timeline_record *current,
                                      const struct timeline_end *end)
{
    const struct succession *own = &v->own;
    const struct raft_pos kept =
        epoch_of(end->pos.term) == epoch_of(own->fork.term) ? own->fork : own->departure;
    bool lacks_entries = end->pos.index > kept.index || end->pos.term > kept.term;
    bool lacks_revisions = end->revision > own->restored_revision;
    if (!v->decides && is_named(v, current))
        return CHAIN_START;
    if (!v->decides)
        return (own->reason == EPOCH_RESTORE ? lacks_revisions : lacks_entries) ? CHAIN_UNKNOWN
                                                                                : CHAIN_START;
    if (is_earlier_attempt(v, current))
        return end->is_empty ? CHAIN_START : CHAIN_SUPERSEDED;
    /* Changes to users and leases raise no revision. An operator may restore while the old cluster
     * is still idling, but an automatic restore began only once the timeline had ended. */
    bool is_behind =
        own->reason == EPOCH_RESTORE && !v->restores_itself
            ? v->was_restored_to_latest && lacks_revisions
            : (own->reason == EPOCH_RESTORE || own->reason == EPOCH_FORCE) && lacks_entries;
    return !is_recorded(v) && is_behind ? CHAIN_SUPERSEDED : CHAIN_START;
}

static enum chain_verdict empty_rule(const struct chain_view *v, bool has_marker)
{
    if (!has_marker && v->decides && known_number(v) > 0)
        return CHAIN_UNKNOWN;
    return is_held(v) ? CHAIN_FENCED : CHAIN_START;
}

/* Any record of this cluster would lift its fence, so `verdict` has to allow for the timeline that
 * raised it, whether or not that is still current. */
static enum chain_verdict lift_rule(const struct chain_view *v,
                                    const struct timeline_record *current,
                                    enum chain_verdict verdict)
{
    const struct fence *fence = &v->own.fence;
    bool appends =
        verdict == CHAIN_START || verdict == CHAIN_START_IF_DEAD || verdict == CHAIN_CONFIRM;
    if (!appends || !v->decides || fence->successor == 0)
        return verdict;
    if (current->number > 0 &&
        (is_own(v, current) ? current->number >= fence->successor : is_authorised(v, current)))
        return verdict;
    if (fence->supersedes != fence->successor)
        return CHAIN_REFUSED;
    return v->has_timeline ? CHAIN_NEW_EPOCH : verdict;
}

static enum chain_verdict lost_rule(const struct chain_view *v, uint32_t number, uint64_t history)
{
    bool is_given_up = v->supersedes == number || starts_over(v, history, number);
    if (v->own.fence.supersedes != number && (is_recorded(v) || !is_given_up))
        return CHAIN_SUPERSEDED;
    return v->has_timeline ? CHAIN_NEW_EPOCH : CHAIN_START;
}

/* An unreadable record may be a promotion, so nothing is appended after it, unless it is this
 * cluster's own. It may also be planted, so it raises no fence. */
static enum chain_verdict head_rule(const struct chain_view *v, const struct timeline_head *head,
                                    const struct chain_evidence *evidence)
{
    const struct timeline_record *current = &head->current;
    if (evidence->lost_number > 0)
        return lost_rule(v, evidence->lost_number, evidence->lost_history);
    enum chain_verdict verdict = empty_rule(v, evidence->has_marker || head->number_max > 0);
    if (current->number > 0)
        verdict = is_own(v, current) ? own_rule(v, current)
                                     : foreign_rule(v, current, &evidence->heartbeat);
    verdict = lift_rule(v, current, verdict);
    if (!error_is_set(&head->unreadable))
        return verdict;
    if (!is_recorded(v) && !v->has_timeline && v->supersedes == head->number_max)
        return CHAIN_START;
    bool is_uncertain = head->number_max > known_number(v) || !v->has_timeline;
    bool fences =
        verdict == CHAIN_SUPERSEDED || verdict == CHAIN_DIVERGED || verdict == CHAIN_FENCED;
    return is_uncertain && !fences ? CHAIN_UNKNOWN : verdict;
}

bool chain_rule_is_unrelated(const struct chain_view *v, const struct timeline_head *head,
                             const struct chain_evidence *evidence)
{
    const struct lineage *own = &v->own.lineage;
    const struct timeline_record *current = &head->current;
    /* A promoted or forced epoch serves without its record only until it can ask the repository. */
    bool is_serving =
        v->own.fence.index == 0 && (is_recorded(v) || (v->has_writes && own->timeline == 0));
    bool is_related =
        current->history == own->history ||
        epoch_set_has(&current->chain, own->history, own->epoch) ||
        (evidence->lost_number > 0 && (is_recorded(v) || evidence->lost_history == own->history)) ||
        evidence->was_here_first;
    return v->decides && is_serving && (current->number > 0 || evidence->lost_number > 0) &&
           !is_related;
}

enum chain_verdict chain_rule(const struct chain_view *v, const struct timeline_head *head,
                              const struct chain_evidence *evidence)
{
    enum chain_verdict verdict = head_rule(v, head, evidence);
    return verdict == CHAIN_SUPERSEDED && chain_rule_is_unrelated(v, head, evidence)
               ? CHAIN_UNRELATED
               : verdict;
}

static const char *conflict_text(const struct chain_view *v, const struct timeline_record *current,
                                 enum chain_verdict verdict)
{
    if (verdict == CHAIN_START_IF_DEAD)
        return "is still being written by a running cluster";
    if (current->history != v->own.lineage.history)
        return "is current, and belongs to another history";
    if (is_parent(v, current) || v->own.reason == EPOCH_DIVERGENCE)
        return "has entries that this cluster lacks";
    return is_recorded(v) ? "has superseded this cluster"
                          : "is current, and this cluster does not continue it";
}

void chain_rule_explain_lost(uint32_t number, struct error *text)
{
    error_set(text,
              "the repository has files of timeline %" PRIu32
              ", which superseded this cluster, but "
              "has lost its record. To use this cluster instead, and give up the writes that only "
              "that timeline has, run `holdfastctl unfence --supersede-timeline %" PRIu32 "`",
              number, number);
}

void chain_rule_explain(const struct chain_view *v, const struct timeline_head *head,
                        enum chain_verdict verdict, int64_t revision, struct error *text)
{
    const struct timeline_record *current = &head->current;
    if (verdict == CHAIN_UNRELATED)
        error_set(text, "archiving has stopped, because the repository belongs to an unrelated "
                        "cluster with the same ID: give --backup-repository a directory or prefix "
                        "of its own, and run `holdfastctl backup init` on it");
    else if (verdict == CHAIN_UNKNOWN && error_is_set(&head->unreadable))
        error_copy(text, &head->unreadable);
    else if (verdict == CHAIN_UNKNOWN && current->number == 0)
        error_set(text,
                  "the repository has neither this cluster's timeline %" PRIu32 " nor a marker: "
                  "check that it is mounted, and check --backup-repository. If it is new, run "
                  "`holdfastctl backup init`",
                  known_number(v));
    else if (verdict == CHAIN_UNKNOWN)
        error_set(
            text,
            "%s is current in this repository, and belongs to another cluster with the same "
            "ID, or has later writes than this one: check --backup-repository. If that cluster is "
            "gone for good, restart the members with --supersede-timeline %s",
            timeline_summarize(current).text, current->id.name);
    else if (!v->decides)
        error_set(text, "%s is current in this repository, and may still be live",
                  timeline_summarize(current).text);
    else
        error_set(text,
                  "%s %s. To use this cluster instead, and give up the writes that only that "
                  "timeline has (revisions up to %" PRId64 " or later), run "
                  "`holdfastctl unfence --supersede-timeline %" PRIu32 "`",
                  timeline_summarize(current).text, conflict_text(v, current, verdict), revision,
                  current->number);
}

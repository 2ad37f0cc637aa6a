#include "server/node/witness.h"

#include "server/node/peers.h"
#include "server/node/replica/core.h"
#include "server/node/replica/state.h"
#include "state/members/epoch.h"

void node_witness_ask(struct node *node, const struct raft_witness_ask *ask)
{
    node->witness.ask = *ask;
    node->witness.has_ask = true;
    node_want_turn(node);
}

bool node_witness_has_ask(const struct node *node)
{
    return node->witness.has_ask;
}

/* A vote that is stored for an election that is over makes the cluster depend on one half for
 * nothing, so a request that had to wait is checked again. */
bool node_witness_take_ask(struct node *node, struct raft_witness_ask *ret_ask)
{
    struct node_witness *w = &node->witness;
    if (!w->has_ask)
        return false;
    w->has_ask = false;
    *ret_ask = w->ask;
    return !node->has_failed && w->ask.vote.term == node->status.term + w->ask.pre_vote &&
           node->status.role == (w->ask.pre_vote ? RAFT_PRE_CANDIDATE : RAFT_CANDIDATE);
}

void node_witness_respond(struct node *node, const struct raft_witness_ask *ask,
                          enum witness_verdict verdict)
{
    struct raft_event event = {
        .type = RAFT_EV_WITNESS,
        .witness = { .term = ask->vote.term,
                     .pre_vote = ask->pre_vote,
                     .granted = verdict == WITNESS_GRANTED },
    };
    node->witness.counters.votes += verdict == WITNESS_GRANTED && !ask->pre_vote;
    node->witness.counters.refusals += verdict == WITNESS_REFUSED;
    node_step(node, &event);
}

void node_witness_report(struct node *node, uint64_t id, uint64_t began_ms,
                         const struct raft_witness_vote *newest, const char *problem)
{
    struct node_witness *w = &node->witness;
    w->usable_id = problem ? 0 : id;
    w->checked_ms = began_ms;
    w->newest = *newest;
    w->counters.failures += problem != NULL;
    if (problem)
        error_set(&w->problem, "%s", problem);
    else
        error_clear(&w->problem);
}

static bool is_usable(const struct node *node)
{
    return node->witness.usable_id != 0 && node->witness.usable_id == node->membership.witness.id;
}

bool node_witness_check(struct node *node, uint64_t since_ms)
{
    node->witness.check_wanted_ms = since_ms;
    return is_usable(node) && !node_witness_wants_check(node);
}

void node_witness_refresh(struct node *node)
{
    enum { FRESH_MS = 1000 };
    uint64_t now_ms = io_now_ms(node->io);
    if (is_usable(node) && now_ms > node->witness.checked_ms + FRESH_MS)
        node->witness.check_wanted_ms = now_ms;
}

bool node_witness_wants_check(const struct node *node)
{
    return node->witness.checked_ms < node->witness.check_wanted_ms;
}

uint64_t node_witness_take_new(struct node *node)
{
    uint64_t id = node->witness.new_id;
    node->witness.new_id = 0;
    node->witness.is_new_wanted = id == 0;
    return id;
}

bool node_witness_wants_new(const struct node *node)
{
    return node->witness.is_new_wanted;
}

void node_witness_offer_new(struct node *node, uint64_t id)
{
    node->witness.new_id = id;
    node->witness.is_new_wanted = false;
}

bool node_witness_may_replace(const struct node *node)
{
    return !node->has_failed && !node->new_cluster_due && node_leads(node) &&
           !node_succession_is_undecided(node);
}

bool node_witness_may_add_early(const struct node *node)
{
    return !node->has_failed && !node->new_cluster_due && node_leads(node) &&
           node_restores_itself(node) && node_succession(node)->reason == EPOCH_RESTORE;
}

bool node_witness_may_close(const struct node *node)
{
    const struct succession *own = node_succession(node);
    return own->reason != EPOCH_RESTORE ||
           (own->lineage.unrecorded == 0 &&
            epoch_set_has(&own->chain, own->lineage.history, epoch_of(own->departure.term)));
}

/* A member that has returned cannot win the witness until it has an entry of a later term. */
static bool is_excluded(const struct node *node)
{
    const struct node_witness *w = &node->witness;
    if (!is_usable(node))
        return node->membership.witness.id != 0 && w->usable_id == 0 && !error_is_set(&w->problem);
    return w->newest.term >= raft_last_pos(node->raft).term &&
           !raft_half_contains(&w->newest.half, node->record.member_id);
}

struct node_witness_status node_witness_status(const struct node *node)
{
    const struct membership *m = &node->membership;
    bool is_relevant = m->witness.id != 0 || m->wants_witness;
    if (node_is_read_only(node)) /* the membership is that of the cluster that it copies */
        return (struct node_witness_status){ .problem = "" };
    return (struct node_witness_status){
        .id = m->witness.id,
        .is_wanted = m->wants_witness,
        .is_usable = is_usable(node),
        .is_probe_pending = is_usable(node) && node_witness_wants_check(node),
        .is_in_use = raft_witness_is_in_use(node->raft),
        .is_excluded = is_excluded(node),
        .half = raft_witness_half(node->raft),
        .problem = is_relevant ? node->witness.problem.message : "",
        .counters = node->witness.counters,
    };
}

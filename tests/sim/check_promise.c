#include "tests/sim/check_promise.h"

#include <inttypes.h>

#include "raft/raft_internal.h"
#include "server/cluster/forming.h"
#include "server/node/inspect.h"
#include "tests/sim/exempt.h"
#include "tests/sim/host.h"

/* ---- when a promise is made ---- */

static bool has_sent_vote(const struct raft *r)
{
    if (r->vote == r->options.id)
        return r->has_requested_votes;
    return r->vote != 0 && r->pending_vote == 0;
}

/* Returns the acknowledged index, or 0 if nothing was acknowledged in this term. */
static uint64_t acked_match(const struct raft *r)
{
    if (r->role != RAFT_LEADER)
        return r->acked;
    const struct raft_progress *self = raft_member(r, r->options.id);
    return self ? self->match : 0;
}

static void note_vote(struct sim_promise *promise, struct sim_host *h, const struct raft *r)
{
    if (!has_sent_vote(r))
        return;
    if (r->hard_seq > r->seq_durable)
        sim_fail(h->sim, "promises: %s sent its vote in term %" PRIu64 " before it was durable",
                 h->name, r->term);
    promise->term = r->term;
    promise->vote = r->vote;
}

/* Whether it has discarded the acknowledged entry, but votes as if it had not. */
static bool is_vouched_for(const struct sim_promise *promise, const struct raft *r)
{
    return r->awaits_repair && raft_pos_is_up_to_date(promise->acked, r->discarded);
}

static void note_match(struct sim_promise *promise, struct sim_host *h, const struct raft *r)
{
    uint64_t term;
    if (!is_vouched_for(promise, r) && promise->acked.index > 0 &&
        promise->acked.index >= r->log.start.index &&
        (!raft_log_term(&r->log, promise->acked.index, &term) || term != promise->acked.term))
        promise->acked = (struct raft_pos){ 0 }; /* overwritten by a later leader */
    uint64_t match = acked_match(r);
    if (match > r->log.durable)
        sim_fail(h->sim, "promises: %s acknowledged %" PRIu64 ", but only %" PRIu64 " is durable",
                 h->name, match, r->log.durable);
    if (match > promise->acked.index && raft_log_term(&r->log, match, &term))
        promise->acked = (struct raft_pos){ .term = term, .index = match };
}

void sim_promise_turn(struct sim_promise *promise, struct sim_host *h,
                      const struct node_debug_state *node)
{
    const struct raft *r = node->raft;
    if (node->has_failed || !r->may_vote)
        return;
    promise->member = r->options.id;
    note_vote(promise, h, r);
    if (!raft_repair_abstains(r))
        note_match(promise, h, r);
}

/* ---- after a restart ---- */

void sim_promise_on_start(struct sim_promise *promise, struct sim_host *h,
                          const struct node_debug_state *node)
{
    const struct raft *r = node->raft;
    if (promise->member != r->options.id) {
        *promise = (struct sim_promise){ 0 };
        return;
    }
    if (exempt_if(!node_is_bootstrapped(node->node), EXEMPT_PROMISES_LOST))
        return; /* a member with a blank disk cannot vote, so any loss is harmless */
    if (r->term < promise->term || (r->term == promise->term && r->vote != promise->vote))
        sim_fail(h->sim,
                 "promises: %s voted for %" PRIx64 " in term %" PRIu64
                 ", but restarted with vote %" PRIx64 " in term %" PRIu64,
                 h->name, promise->vote, promise->term, r->vote, r->term);
    uint64_t index = promise->acked.index;
    uint64_t term;
    if (exempt_if(raft_repair_abstains(r), EXEMPT_PROMISES_LOST) || index < r->log.start.index)
        promise->acked = (struct raft_pos){ 0 };
    else if (is_vouched_for(promise, r))
        return;
    else if (index > 0 && (!raft_log_term(&r->log, index, &term) || term != promise->acked.term))
        sim_fail(h->sim,
                 "promises: %s acknowledged %" PRIu64 " of term %" PRIu64
                 ", but restarted with a log up to %" PRIu64,
                 h->name, index, promise->acked.term, r->log.last.index);
}

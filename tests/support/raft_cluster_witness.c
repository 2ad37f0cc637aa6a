/* The cluster's witnesses. Requests and responses are delayed, lost and repeated like messages, and
 * a request may take effect long after its sender has crashed. */
#include "base/assert.h"
#include "tests/support/raft_cluster.h"
#include "tests/support/raft_cluster_net.h"

static void transmit(struct cluster *c, struct cluster_event event)
{
    if (c->nodes[event.node].is_cut_from_witness || cluster_chance(c, c->options.drop_permille))
        return;
    uint32_t copies = cluster_chance(c, c->options.duplicate_permille) ? 2 : 1;
    for (uint32_t i = 0; i < copies; i++) {
        event.due_ms = c->now_ms + 1 + prng_below(&c->prng, c->options.witness_max_ms + 1);
        if (cluster_chance(c, c->options.late_permille))
            event.due_ms += prng_below(&c->prng, 10 * c->options.late_max_ms);
        cluster_schedule(c, event);
    }
}

void cluster_witness_ask(struct cluster *c, struct cluster_node *n,
                         const struct raft_witness_ask *ask)
{
    for (uint32_t i = 0; i < ask->vote.half.count && !ask->pre_vote; i++) {
        const struct raft_hard_state *hard = &cluster_node(c, ask->vote.half.ids[i])->disk.hard;
        if (hard->term < ask->vote.term || (hard->term == ask->vote.term && hard->vote != n->id))
            cluster_fail(c, n, "names a member in its half whose vote is not durable");
    }
    n->witness_ask_count++;
    transmit(c, (struct cluster_event){ .kind = CLUSTER_WITNESS_REQUEST,
                                        .node = (uint32_t)n->id - 1,
                                        .boot_count = n->boot_count,
                                        .ask = *ask });
}

void cluster_on_witness_request(struct cluster *c, struct cluster_event event)
{
    const struct raft_witness_ask *ask = &event.ask;
    ASSERT(ask->witness < CLUSTER_WITNESSES_MAX && ask->vote.term < CLUSTER_TERMS_MAX);
    event.is_granted = raft_witness_grants(&c->witnesses[ask->witness], ask);
    if (event.is_granted && !ask->pre_vote) {
        c->witnesses[ask->witness] = ask->vote;
        c->witness_vote_count++;
        unsigned *half = &c->half_of_term[ask->vote.term];
        *half = 0;
        for (uint32_t i = 0; i < ask->vote.half.count; i++)
            *half |= 1u << (ask->vote.half.ids[i] - 1);
    }
    event.kind = CLUSTER_WITNESS_RESPONSE;
    transmit(c, event);
}

void cluster_on_witness_response(struct cluster *c, const struct cluster_event *event)
{
    struct raft_event response = {
        .type = RAFT_EV_WITNESS,
        .witness = { .term = event->ask.vote.term,
                     .pre_vote = event->ask.pre_vote,
                     .granted = event->is_granted },
    };
    IGNORE(cluster_feed(c, event->node + 1, response), "cannot fail");
}

void cluster_member_dead(struct cluster *c, uint64_t at, uint64_t member)
{
    struct raft_event event = { .type = RAFT_EV_MEMBER_DEAD, .link = { .member = member } };
    IGNORE(cluster_feed(c, at, event), "cannot fail");
}

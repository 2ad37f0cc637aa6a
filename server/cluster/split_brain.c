#include "server/cluster/split_brain.h"

#include <errno.h>
#include <inttypes.h>

#include "base/log.h"
#include "server/node/replica/config.h"
#include "server/node/replica/state.h"
#include "server/node/replica/transition.h"
#include "state/machine/witness_terms.h"

struct node_split_brain {
    struct node *node;
    struct witness_terms proof; /* empty: none */
    struct error text;
    bool must_withdraw; /* the proof was found in this turn */
    struct record_update save;
    uint64_t last_term;                     /* of the log, as of the last turn */
    uint8_t hello[WITNESS_TERMS_BYTES_MAX]; /* for the Hello that is being sent */
};

const char *node_split_brain(const struct node *node)
{
    return node->split_brain->proof.count > 0 ? node->split_brain->text.message : NULL;
}

/* ---- the evidence ---- */

/* A standby, or a member that is about to begin an epoch, has the log of another cluster. The
 * operator has chosen it, and no leftover of that cluster may stop its successor. */
static bool has_own_log(const struct node *node)
{
    return node->record.state == STATE_MEMBER && !node->new_cluster_due &&
           !node_is_read_only(node) && !node_succession(node)->is_restored;
}

/* Unapplied entries count. After a restart, they may include acknowledged writes. */
static struct witness_terms own_terms(const struct node *node)
{
    if (!has_own_log(node))
        return (struct witness_terms){ .count = 0 };
    struct witness_terms list = *machine_witness_terms(node->machine);
    uint64_t last = raft_last_pos(node->raft).index;
    for (uint64_t index = machine_newest(node->machine)->applied.index; index++ < last;) {
        const struct raft_entry *entry = raft_entry_at(node->raft, index);
        if (entry && entry->type == RAFT_ENTRY_NOOP)
            witness_terms_advance(&list, entry_payload(entry->bytes));
    }
    return list;
}

/* A connection may be older than the evidence:
 *   1. the links of the leaders a1 and b1 to the other site break, but a2 and b2 stay connected;
 *   2. a1 wins term 5 with a2, and b1 wins it with b2;
 *   3. a1 dies, b2 votes for a2, and their logs seem to match.
 * So a member whose log enters such a term repeats its handshakes, except between the leader and
 * its voters. The other site is normally unreachable anyway. */
static void handshakes_repeat_if_due(struct node *node)
{
    uint64_t term = raft_last_pos(node->raft).term;
    if (term == node->split_brain->last_term)
        return;
    node->split_brain->last_term = term;
    if (own_terms(node).count == 0)
        return;
    const struct raft_half *half = raft_witness_half(node->raft);
    struct raft_half kept = { .count = 1, .ids = { raft_status(node->raft).leader } };
    node_config_disconnect(node, half ? *half : kept, "the witness has elected a leader");
}

/* ---- stopping ---- */

/* Peers log the text too, so it says neither "we" nor "this member". */
static void stop(struct node *node, const struct witness_terms *proof)
{
    struct node_split_brain *s = node->split_brain;
    const struct witness_term *ours = &proof->items[0], *theirs = &proof->items[1];
    s->proof = *proof;
    error_set(&s->text,
              "split brain: the witness elected both %.40s (%" PRIx64 ") and %.40s (%" PRIx64
              ") in term %" PRIu64 ", so each site may have writes that the other lacks. The "
              "members have stopped writes, and keep their data. Do not delete any of it; choose a "
              "site, and force a new cluster from it (runbook: HoldfastSplitBrain)",
              node_config_name(node, ours->leader), ours->leader,
              node_config_name(node, theirs->leader), theirs->leader, ours->term);
    LOG_ERRORF("two members have led in the same term", log_text("why", s->text.message),
               log_id("witness", ours->witness));
    raft_set_passive(node->raft, true);
}

/* A new term deposes a leader or a candidate, and makes a follower forget its leader. */
static void withdraw(struct node *node)
{
    node->split_brain->must_withdraw = false;
    node_raise_term(node, node->status.term + 1);
    node_config_disconnect(node, (struct raft_half){ .count = 0 }, "split brain");
}

static void save_edit(struct record_update *update, struct node_record *next)
{
    next->split_brain = LIST_ENTRY(update, struct node_split_brain, save)->proof;
}

/* After a crash before this, the next handshake finds the proof again. */
static void save_done(struct record_update *update, int err)
{
    if (err != 0 && err != -ECANCELED)
        node_fail(LIST_ENTRY(update, struct node_split_brain, save)->node,
                  err == -ENOSPC || err == -EDQUOT ? EXIT_CODE_NO_SPACE : EXIT_CODE_IO,
                  "cannot record the split brain in the identity file", record_strerror(err));
}

/* ---- module hooks ---- */

static const char *split_brain_check_hello(struct node *node, const struct peer_hello *hello,
                                           enum peer_rejection *ret_why)
{
    struct node_split_brain *s = node->split_brain;
    struct witness_terms theirs;
    *ret_why = PEER_REJECTION_TEMPORARY; /* any other makes the peer give up its data */
    if (s->proof.count > 0)
        return s->text.message;
    if (!witness_terms_decode(hello->witness_terms, &theirs))
        return "the peer sent a malformed Hello";
    if (theirs.count == 0)
        return NULL;
    const struct witness_terms ours = own_terms(node);
    const struct witness_terms proof = witness_terms_conflict(&ours, &theirs);
    if (proof.count == 0)
        return NULL;
    stop(node, &proof);
    s->must_withdraw = true;
    s->save = (struct record_update){ .edit = save_edit, .done = save_done };
    node_record_update(node, &s->save);
    return s->text.message;
}

void node_split_brain_fill_hello(const struct node *node, struct peer_hello *hello)
{
    struct node_split_brain *s = node->split_brain;
    const struct witness_terms list = s->proof.count > 0 ? s->proof : own_terms(node);
    hello->witness_terms = witness_terms_encode(&list, s->hello);
}

/* Runs before the turn's messages are sent, so a new leader's first ones wait for the handshake. */
static void split_brain_on_turn(struct node *node)
{
    if (node->split_brain->must_withdraw)
        withdraw(node);
    else
        handshakes_repeat_if_due(node);
}

/* The members' names are known only once the links exist. No event has been handled yet. */
static void split_brain_on_peers_open(struct node *node)
{
    if (node->record.split_brain.count > 0 && !node->new_cluster_due)
        stop(node, &node->record.split_brain);
}

static void split_brain_open(struct node *node)
{
    node->split_brain->node = node;
}

static void split_brain_check_invariants(const struct node *node)
{
    if (!node_split_brain(node) || node->split_brain->must_withdraw)
        return;
    ASSERT(raft_status(node->raft).role == RAFT_FOLLOWER);
}

const struct node_module node_split_brain_module = {
    .state = NODE_STATE(split_brain),
    .open = split_brain_open,
    .on_peers_open = split_brain_on_peers_open,
    .check_hello = split_brain_check_hello,
    .on_turn = split_brain_on_turn,
    .check_invariants = split_brain_check_invariants,
};

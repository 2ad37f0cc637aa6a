/* Commit offers let a distant follower commit one round trip after it has forwarded a write,
 * instead of two. tests/model/core.pml checks the rules in this file.
 *
 * An *offer* is the index that would be committed if its recipient had the log up to there on disk.
 * The recipient knows when it has, a whole round trip before the leader could tell it. This is
 * Raft's commit rule (§5.4.2); only the member that evaluates it changes (R1).
 *
 * A follower can therefore acknowledge a write before the leader knows that it is committed:
 *   1. leader 1 has entry 7 on disk, and offers it to 2
 *   2. 2 syncs 7, commits it and responds to its client, which then reads at 1
 *   3. 2's acknowledgement is still on its way, so 1's commit index is 6.
 * Whatever must see all acknowledged writes uses raft_acknowledged_index instead (R2). */
#include "base/number.h"
#include "raft/raft_internal.h"

enum {
    BACKLOG_MS = 250,             /* enough for a steady load between continents */
    BACKLOG_BYTES_MIN = 64 << 10, /* for a link that has been idle */
};

void raft_set_distant(struct raft *r, uint64_t member, bool is_distant)
{
    struct raft_progress *p = raft_member(r, member);
    if (p)
        p->is_distant = is_distant;
}

uint64_t raft_acknowledged_index(const struct raft *r)
{
    if (r->role != RAFT_LEADER)
        return r->log.commit;
    return max_u64(max_u64(r->log.commit, r->offered), r->term_first_index);
}

/* R3. The follower commits any prefix of an offer, so all of it must be of this term (figure 8).
 * The other conditions leave the rare kinds of quorum to the leader alone. */
static bool may_offer(const struct raft *r, const struct raft_progress *p)
{
    return r->log.commit >= r->term_first_index && r->config.index <= r->log.commit &&
           !raft_witness_half(r) && p->repairing == 0 && !p->is_damaged;
}

static uint64_t acked_in(const struct raft_progress *p, uint64_t second)
{
    uint64_t age = p->acked_second - second;
    return age < 2 ? p->acked_bytes[age] : 0;
}

void raft_offer_on_acked(const struct raft *r, struct raft_progress *p, uint64_t bytes)
{
    uint64_t second = r->now_ms / 1000;
    p->acked_bytes[1] = acked_in(p, second - 1);
    p->acked_bytes[0] = acked_in(p, second) + bytes;
    p->acked_second = second;
}

/* Whether the link has lately carried enough to deliver the offered entries within BACKLOG_MS.
 * Pings would show a bulk load only after seconds' worth of it had been offered. */
static bool arrives_soon(const struct raft *r, const struct raft_progress *p, uint64_t offer)
{
    uint64_t second = r->now_ms / 1000;
    uint64_t bytes_per_s = max_u64(acked_in(p, second), acked_in(p, second - 1));
    uint64_t bytes = max_u64(p->inflight_bytes, raft_log_bytes(&r->log, r->log.commit, offer));
    return bytes <= BACKLOG_BYTES_MIN + bytes_per_s * BACKLOG_MS / 1000;
}

uint64_t raft_offer_for(const struct raft *r, const struct raft_progress *p, uint64_t sent_index)
{
    /* An offer cannot be withdrawn, and reads wait until it is committed. */
    bool is_useful =
        p->is_distant && p->state == RAFT_PROGRESS_REPLICATE && raft_progress_is_active(r, p);
    if (!is_useful || !may_offer(r, p))
        return 0;
    uint64_t values[RAFT_MEMBERS_MAX] = { 0 };
    for (uint32_t i = 0; i < r->member_count; i++)
        values[i] = &r->members[i] == p ? sent_index : raft_progress_quorum_index(&r->members[i]);
    uint64_t offer = raft_quorum_value(r, values);
    return offer > r->log.commit && arrives_soon(r, p, offer) ? offer : 0;
}

/* An entry of this term cannot be durable before the term is (I2). */
void raft_offer_accept(struct raft *r)
{
    uint64_t index = min_u64(r->offered, min_u64(r->verified, r->log.durable));
    if (index > r->log.commit && !r->awaits_repair)
        r->log.commit = index;
}

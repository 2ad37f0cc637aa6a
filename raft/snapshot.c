/* Snapshots (Raft §7). The leader requests one for a member whose next entries it has discarded,
 * and the receiver restarts its log after it. The caller transfers the data. */
#include "raft/raft_internal.h"

/* ---- the leader ---- */

/* Requests a snapshot for the member, unless one is already in flight. An inactive member is
 * skipped, because it would not receive the snapshot either. */
void raft_snapshot_request(struct raft *r, struct raft_progress *p)
{
    if (r->is_halted)
        return;
    if (p->snapshot_requested || r->now_ms < p->snapshot_retry_ms || !raft_progress_is_active(r, p))
        return;
    p->snapshot_requested = true;
    ASSERT(r->snapshot_count < RAFT_MEMBERS_MAX);
    r->snapshots[r->snapshot_count++] = (struct raft_snapshot_req){ .member = p->id };
}

static void back_off(struct raft *r, struct raft_progress *p)
{
    uint64_t base_ms = r->options.election_timeout_ms;
    p->snapshot_backoff_ms = p->snapshot_backoff_ms == 0 ? base_ms : 2 * p->snapshot_backoff_ms;
    if (p->snapshot_backoff_ms > 8 * base_ms)
        p->snapshot_backoff_ms = 8 * base_ms;
    p->snapshot_retry_ms = r->now_ms + p->snapshot_backoff_ms;
}

void raft_on_snapshot_sent(struct raft *r, uint64_t member, struct raft_pos pos, bool ok)
{
    struct raft_progress *p = raft_member(r, member);
    if (r->role != RAFT_LEADER || !p || !p->snapshot_requested)
        return;
    p->snapshot_requested = false;
    if (!ok) {
        back_off(r, p);
        return;
    }
    ASSERT(pos.index <= r->log.applied);
    /* Pause even after a success, so that a member that keeps needing snapshots cannot monopolize
     * this node. */
    p->snapshot_backoff_ms = 0;
    p->advanced_ms = r->now_ms;
    p->snapshot_retry_ms = r->now_ms + r->options.election_timeout_ms;
    if (p->state != RAFT_PROGRESS_SNAPSHOT)
        return;
    raft_progress_probe(p, pos.index > p->match ? pos.index + 1 : p->match + 1);
    p->gap_check_due = true; /* probe its position even if there is nothing to send */
}

/* Returns the `next` index for the empty append that checks whether the member has been restored by
 * other means. */
uint64_t raft_snapshot_check_next(const struct raft *r, const struct raft_progress *p)
{
    return p->match + 1 > r->log.first ? p->match + 1 : r->log.first;
}

/* ---- the receiver ---- */

/* A valid snapshot never conflicts with committed entries, or with those from this term's
 * leader. */
static bool conflicts_with_log(const struct raft *r, struct raft_pos pos)
{
    uint64_t immutable = r->log.commit > r->verified ? r->log.commit : r->verified;
    if (r->config_before.index > immutable)
        immutable = r->config_before.index;
    uint64_t term;
    bool is_in_log = raft_log_term(&r->log, pos.index, &term) && term == pos.term;
    return pos.index > r->log.applied && pos.index <= immutable && !is_in_log;
}

enum raft_err raft_snapshot_check(const struct raft *r, struct raft_pos pos,
                                  const struct raft_config_at *config)
{
    bool is_valid = pos.index > 0 && pos.index <= RAFT_INDEX_MAX && pos.term > 0 &&
                    pos.term <= r->term && config->index <= pos.index &&
                    raft_config_is_valid(&config->config);
    return is_valid && !conflicts_with_log(r, pos) ? RAFT_OK : RAFT_E_STATE;
}

/* Resets the core to the snapshot at pos, regardless of which entries were already passed to the
 * caller. Whether a snapshot is stale depends on the applied index, not the commit index:
 *   1. 5 is applied, 10 is committed, and a snapshot at 8 replaces the state
 *   2. ignoring the snapshot because 8 is committed would apply 6 to 8 a second time.
 * A snapshot older than the applied index would roll back what clients have seen, so the caller
 * must discard it, and nothing happens here.
 *
 * Entries after pos are kept if the log contains pos itself. Otherwise they follow an entry that
 * conflicts with a committed one, so they can never be committed (Log Matching, Raft §5.3), even if
 * this node has acknowledged them:
 *   1. only this node has 6 and 7 of term 2, and it acknowledged them to a leader that then died
 *   2. term 3 commits its own 6 to 9 and sends a snapshot at 9, so 6 and 7 are discarded
 *   3. had term 2 committed them, a member of that quorum would have prevented the election of a
 *      leader without them. */
void raft_on_snapshot_installed(struct raft *r, struct raft_pos pos,
                                const struct raft_config_at *config, uint64_t hash)
{
    if (pos.index <= r->log.applied)
        return;
    if (r->role != RAFT_FOLLOWER)
        raft_become_follower(r, r->term, 0);
    r->has_requested_votes = false; /* late votes were for another log and configuration */
    uint64_t term;
    bool is_kept = raft_log_term(&r->log, pos.index, &term) && term == pos.term;
    raft_log_reset_to(&r->log, pos, is_kept);
    raft_config_on_snapshot(r, config, pos.index, is_kept);
    r->state = (struct raft_state_hash){ .index = pos.index, .hash = hash };
    if (r->verified < pos.index)
        r->verified = pos.index; /* every leader's log has the committed entries */
    raft_election_reset(r);
    raft_append_ack_if_due(r);
}

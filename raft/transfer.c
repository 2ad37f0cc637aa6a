/* Leadership transfer (thesis §3.10). It happens on request, and when the leader is no longer a
 * voter (thesis §4.2.2).
 *
 * The leader stops accepting proposals, waits for the target to catch up, and sends it TIMEOUT_NOW,
 * which makes it campaign immediately. If either step takes too long, the leader resumes. A leader
 * that has to resign (must_resign) becomes a follower instead, as soon as it has sent TIMEOUT_NOW
 * or given up.
 *
 * The target's vote requests set `transfer` to override leader stickiness, since all members have
 * just heard from the leader. The flag is set only in the election that the leader requested:
 *   1. leader 1 of term 5 sends TIMEOUT_NOW to 2, which requests votes in term 6
 *   2. 2 loses, and 3 becomes leader in term 7
 *   3. a delayed copy of 2's request is stale, and its requests in term 8 do not have the flag.
 *
 * The leader itself yields only to the member to which it sent TIMEOUT_NOW. If that message arrives
 * after the leader has given up, it still starts an election, which costs time but is safe. */
#include "raft/raft_internal.h"

/* A leader that has resigned lets the others campaign first, or they would yield to its longer log.
 * Its delayed heartbeats may hold them back for a while. */
enum { RESIGNED_TIMEOUTS = 3 };

/* ---- choosing the target ---- */

static bool is_eligible(const struct raft *r, const struct raft_progress *p)
{
    return p->id != r->options.id && (p->roles & RAFT_VOTER) && !p->repairing &&
           p->state == RAFT_PROGRESS_REPLICATE && raft_progress_is_active(r, p);
}

/* Returns the most up-to-date eligible voter, or 0 if there is none. */
static uint64_t best_voter(const struct raft *r)
{
    const struct raft_progress *best = NULL;
    for (uint32_t i = 0; i < r->member_count; i++) {
        const struct raft_progress *p = &r->members[i];
        if (is_eligible(r, p) && (!best || p->match > best->match))
            best = p;
    }
    return best ? best->id : 0;
}

static uint64_t target_of(const struct raft *r, uint64_t to)
{
    if (to == 0)
        return best_voter(r);
    bool is_other_voter = to != r->options.id && raft_config_has_voter(&r->config.config, to);
    return is_other_voter ? to : 0;
}

/* ---- the leader ---- */

enum raft_err raft_transfer_check(const struct raft *r, const struct raft_event *event)
{
    if (r->role != RAFT_LEADER || !r->may_vote)
        return RAFT_E_NOT_LEADER;
    bool has_target = target_of(r, event->transfer.to) != 0;
    return has_target || event->transfer.resigns ? RAFT_OK : RAFT_E_TRANSFEREE;
}

static void begin(struct raft *r, uint64_t to, uint32_t extra_ms)
{
    r->transferee = to;
    r->transfer_is_sent = false;
    r->transfer_deadline_ms = r->now_ms + r->options.election_timeout_ms + extra_ms;
}

void raft_on_transfer(struct raft *r, const struct raft_event *event)
{
    uint64_t to = event->transfer.to;
    uint64_t target = target_of(r, to);
    if (r->transferee == 0 || (to != 0 && r->transferee != target))
        begin(r, target, event->transfer.extra_ms);
    r->resigns |= event->transfer.resigns;
}

void raft_transfer_end(struct raft *r)
{
    r->transferee = 0;
    r->resigns = false;
}

/* Returns whether this leader's removal is committed, or it was told to resign. */
static bool must_resign(const struct raft *r)
{
    bool is_removed = r->config.index <= r->log.commit && !raft_is_voter(r);
    return is_removed || r->resigns;
}

/* An entry that is proposed while the message is on its way would cost the target its election, so
 * the deadline starts again. */
static void send_timeout_now(struct raft *r)
{
    const struct raft_progress *p = raft_member(r, r->transferee);
    if (r->transfer_is_sent || p->state != RAFT_PROGRESS_REPLICATE ||
        p->match != r->log.last.index || p->repairing)
        return;
    raft_push_message(r, &(struct raft_msg){ .type = RAFT_MSG_TIMEOUT_NOW, .to = p->id });
    r->transfer_is_sent = true;
    r->timeout_now_to = p->id;
    r->transfer_deadline_ms = r->now_ms + r->options.election_timeout_ms;
}

/* Called at the end of each leader step, after the appends are queued. */
void raft_transfer_advance(struct raft *r)
{
    bool resigns = must_resign(r);
    if (resigns && r->transferee == 0 && best_voter(r) != 0)
        begin(r, best_voter(r), 0);
    if (r->transferee != 0 && r->now_ms >= r->transfer_deadline_ms) {
        /* The target may lose, but its new term ends ours. The appends that are still on their way
         * would otherwise keep the followers from campaigning. */
        if (r->resigns)
            raft_push_message(
                r, &(struct raft_msg){ .type = RAFT_MSG_TIMEOUT_NOW, .to = r->transferee });
        r->transferee = 0;
    }
    if (r->transferee != 0)
        send_timeout_now(r);
    if (resigns && (r->transferee == 0 || r->transfer_is_sent)) {
        raft_become_follower(r, r->term, 0);
        r->election_deadline_ms += RESIGNED_TIMEOUTS * (uint64_t)r->options.election_timeout_ms;
        r->resigned_until_ms = r->election_deadline_ms;
    }
}

uint64_t raft_transfer_deadline_ms(const struct raft *r)
{
    return r->transferee != 0 ? r->transfer_deadline_ms : RAFT_NEVER_MS;
}

uint64_t raft_transferee(const struct raft *r)
{
    return r->role == RAFT_LEADER ? r->transferee : 0;
}

bool raft_transfer_is_abandoned(const struct raft *r)
{
    return r->role == RAFT_LEADER && r->transferee == 0 && !r->transfer_is_sent;
}

/* ---- the target ---- */

/* The message is from the current term, and therefore from its leader. A
 * candidate has already abandoned that leader. */
void raft_on_timeout_now(struct raft *r)
{
    if (r->role != RAFT_CANDIDATE && raft_is_promotable(r))
        raft_campaign_for_transfer(r);
}

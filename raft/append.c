/* The follower's side of AppendEntries (Raft §5.3). Entries are acknowledged only once they are
 * durable (I1). */
#include "raft/raft_internal.h"

/* ---- validation ---- */

static bool is_well_formed(const struct raft_msg *msg)
{
    const struct raft_msg_append *a = &msg->append;
    if ((a->prev.index == 0) != (a->prev.term == 0) || a->prev.term > msg->term)
        return false;
    if (a->prev.index > RAFT_INDEX_MAX - a->entry_count)
        return false;
    if (a->entry_count > 0 && !a->entries)
        return false;
    uint64_t term = a->prev.term == 0 ? 1 : a->prev.term;
    for (uint32_t i = 0; i < a->entry_count; i++) {
        const struct raft_entry *e = &a->entries[i];
        if (e->pos.index != a->prev.index + 1 + i || e->pos.term < term || !e->block)
            return false;
        term = e->pos.term;
    }
    if (term > msg->term ||
        !raft_configs_match(a->entries, a->entry_count, a->configs, a->config_count))
        return false;
    for (uint32_t i = 0; i < a->config_count; i++)
        if (!raft_config_is_valid(&a->configs[i].config))
            return false;
    return true;
}

/* Returns whether our log contains this position. Everything before the start of our log is
 * committed, so it matches every leader's log. Terms never decrease within a log, though, so a
 * later term there belongs to another history. */
static bool log_contains(const struct raft *r, struct raft_pos pos)
{
    uint64_t term;
    if (pos.index < r->log.start.index)
        return pos.term <= r->log.start.term;
    return raft_log_term(&r->log, pos.index, &term) && term == pos.term;
}

bool raft_contradicts_committed(const struct raft *r, struct raft_pos pos)
{
    return pos.index <= r->log.commit && !log_contains(r, pos);
}

static uint32_t count_matching(const struct raft *r, const struct raft_msg_append *a)
{
    uint32_t count = 0;
    while (count < a->entry_count && log_contains(r, a->entries[count].pos))
        count++;
    return count;
}

/* Returns whether the append conflicts with entries that cannot change. Every leader has all
 * committed entries, which include the previous configuration (membership.c), and a leader never
 * overwrites its own entries. */
static bool conflicts_with_immutable(const struct raft *r, const struct raft_msg *msg)
{
    const struct raft_msg_append *a = &msg->append;
    uint64_t immutable = r->log.commit;
    if (r->config_before.index > immutable)
        immutable = r->config_before.index;
    if (msg->term == r->term && r->verified > immutable)
        immutable = r->verified;
    if (!log_contains(r, a->prev))
        return a->prev.index <= immutable;
    uint32_t matching = count_matching(r, a);
    return matching < a->entry_count && a->entries[matching].pos.index <= immutable;
}

enum raft_err raft_append_check(const struct raft *r, const struct raft_msg *msg)
{
    if (!is_well_formed(msg))
        return RAFT_E_MESSAGE;
    if (msg->term < r->term)
        return RAFT_OK;
    bool is_second_leader =
        msg->term == r->term && r->term_leader != 0 && r->term_leader != msg->from;
    return is_second_leader || conflicts_with_immutable(r, msg) ? RAFT_E_MESSAGE : RAFT_OK;
}

/* ---- responses ---- */

/* Sends the pending acknowledgement whenever the durable prefix has grown. Acknowledgements are
 * cumulative, so a newer one supersedes earlier ones. */
void raft_append_ack_if_due(struct raft *r)
{
    if (!r->is_ack_pending || r->hard_seq > r->seq_durable)
        return;
    uint64_t match = r->verified < r->log.durable ? r->verified : r->log.durable;
    if (match < r->pending_match && match <= r->acked)
        return;
    raft_push_message(r, &(struct raft_msg){
                             .type = RAFT_MSG_APPEND_RESULT,
                             .to = r->term_leader,
                             .append_result = { .match = match,
                                                .window_free_bytes = raft_log_free_bytes(&r->log),
                                                .repair_id = raft_repair_id(r) },
                         });
    if (match > r->acked)
        r->acked = match;
    r->is_ack_pending = match < r->pending_match;
}

static void queue_ack(struct raft *r, uint64_t match)
{
    if (!r->is_ack_pending || match > r->pending_match)
        r->pending_match = match;
    r->is_ack_pending = true;
    raft_append_ack_if_due(r);
}

/* Repeats the last acknowledgement, because another field of the response has changed. */
void raft_append_ack_again(struct raft *r)
{
    ASSERT(r->term_leader != 0); /* the leader has sent something in this term */
    queue_ack(r, r->acked);
}

/* A leader that received window_full has paused, so notify it when there is space again. */
void raft_append_on_flushed(struct raft *r)
{
    if (!r->sent_window_full || raft_log_free_bytes(&r->log) == 0)
        return;
    r->sent_window_full = false;
    raft_append_ack_again(r);
}

static void push_rejection(struct raft *r, uint64_t to, uint64_t rejected_prev,
                           struct raft_pos hint, bool window_full)
{
    raft_push_message(r, &(struct raft_msg){
                             .type = RAFT_MSG_APPEND_RESULT,
                             .to = to,
                             .append_result = { .rejected = true,
                                                .window_full = window_full,
                                                .rejected_prev = rejected_prev,
                                                .hint = hint,
                                                .window_free_bytes = raft_log_free_bytes(&r->log),
                                                .repair_id = raft_repair_id(r) },
                         });
}

/* The leader's entries before prev have no term above prev.term, so our entries of later terms
 * cannot match. A single hint skips them all (end of Raft §5.3; etcd: log.go,
 * findConflictByTerm). */
static void reject_mismatch(struct raft *r, const struct raft_msg *msg)
{
    struct raft_pos prev = msg->append.prev;
    struct raft_pos hint;
    if (!raft_log_last_of_term(&r->log, prev.index, prev.term, &hint) ||
        hint.index < r->log.commit) {
        hint.index = r->log.commit; /* committed, so it matches every leader's log */
        bool known = raft_log_term(&r->log, hint.index, &hint.term);
        ASSERT(known);
    }
    push_rejection(r, msg->from, prev.index, hint, false);
}

static void reject_window_full(struct raft *r, const struct raft_msg *msg, uint64_t matched)
{
    struct raft_pos hint = { .index = matched };
    bool known = raft_log_term(&r->log, matched, &hint.term);
    ASSERT(known);
    r->sent_window_full = true;
    push_rejection(r, msg->from, matched, hint, true);
}

/* ---- entries ---- */

/* Appends the entries that are new, as far as they fit. Returns the index up to which the log now
 * matches the leader's. If we truncate but the replacement does not fit, the old tail stays on
 * disk. That is harmless: after a crash it reappears as uncommitted entries. */
static uint64_t append_new_entries(struct raft *r, const struct raft_msg_append *a)
{
    uint32_t matching = count_matching(r, a);
    if (matching == a->entry_count)
        return a->prev.index + a->entry_count;
    const struct raft_entry *rest = a->entries + matching;
    uint32_t rest_count = a->entry_count - matching;
    if (rest->pos.index <= r->log.last.index) {
        raft_log_truncate(&r->log, rest->pos.index);
        raft_config_on_truncate(r, rest->pos.index);
    }
    raft_append_entries(r, rest, rest_count);
    for (uint32_t i = 0; i < a->config_count; i++)
        if (a->configs[i].index >= rest->pos.index && a->configs[i].index <= r->log.last.index)
            raft_config_append(r, &a->configs[i]);
    return r->log.last.index;
}

void raft_on_append(struct raft *r, const struct raft_msg *msg)
{
    const struct raft_msg_append *a = &msg->append;
    r->term_leader = msg->from;
    raft_on_leader_heard(r, msg->from);
    if (!log_contains(r, a->prev)) {
        reject_mismatch(r, msg);
        return;
    }
    uint64_t matched = append_new_entries(r, a);
    uint64_t commit = a->commit < matched ? a->commit : matched;
    bool advances_commit = commit > r->log.commit;
    if (advances_commit)
        r->log.commit = commit;
    if (matched < a->prev.index + a->entry_count)
        reject_window_full(r, msg, matched);
    if (matched > r->verified)
        r->verified = matched;
    /* A committed entry of an earlier term is acknowledged only once it has been compared: after a
     * promotion, the leader may lack it (server/cluster/force.c). */
    if (r->log.commit > r->verified && raft_term_at(r, r->log.commit) == r->term)
        r->verified = r->log.commit;
    if (a->offer > r->offered)
        r->offered = a->offer;
    /* A message that only advances the commit index needs no response. */
    if (a->entry_count > 0 || !advances_commit || matched > r->acked)
        queue_ack(r, matched);
}

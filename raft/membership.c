/* Membership changes: the current and previous configurations, and which transitions are safe (Raft
 * §6, thesis §4).
 *
 * A configuration takes effect when its entry is appended, not when it is committed or applied.
 * Using the applied configuration would allow disjoint majorities (etcd issue 7625):
 *   1. in {1,2,3}, leader 1 adds 4 and commits that on 1, 2 and 4, then adds 5 and commits that on
 *      1, 4 and 5
 *   2. 2 has the first entry but has not applied it. 2 and 3 are a majority of {1,2,3}, so 2 would
 *      be elected and commit entries that 1, 4 and 5 never see
 *   3. by its log, however, 2 uses {1,2,3,4} and also needs 1 or 4. Both reject it, because it
 *      lacks the entry that added 5.
 *
 * If a configuration entry is truncated, the previous configuration takes effect again. Neither
 * leaders nor followers ever need to go back more than one:
 *   1. a log has configuration entries at 5, 9 and 12
 *   2. 5 was committed before 9 was appended (raft_config_check), and 9 before 12
 *   3. so every future leader has 5 and 9, and a message that would truncate 9 is invalid.
 *
 * A new configuration must satisfy four rules:
 *   a. The current one is committed. Otherwise the argument above fails, and two single-server
 *      changes could add up to disjoint majorities.
 *   b. The leader has committed an entry of its own term (Ongaro, raft-dev, July 2015). Otherwise:
 *      1. in {1,2,3,4}, leader 1 appends {1,2,3,4,5} in term 1, which reaches only 1 and 5
 *      2. 2 is elected by {2,3,4}, appends {2,3,4} in term 2, and commits it with 3
 *      3. 1 is elected in term 3 by {1,4,5} and commits its own entry, overwriting 2's.
 *      Had 2 first committed an entry of term 2, three of {1,2,3,4} would hold it. Then either 2, 3
 *      and 4 all reject 1, or 1 has that entry and has truncated {1,2,3,4,5}.
 *   c. Either it differs by at most one voter, or it is joint and its old half is the current
 *      voters.
 *   d. A joint configuration can only be followed by its new half.
 * The witness counts as a voter in all of them. */
#include "raft/raft_internal.h"

/* ---- configurations ---- */

/* The members must be a quorum without the witness, which takes at least two of them. Otherwise:
 *   1. in {1,2,W}, leader 1 wins the witness with the half {1}, commits {2,W} and exits
 *   2. 2 needs the witness, which requires a vote from that half. No member can ever be elected. */
static bool has_two_voters_beside_witness(const struct raft_config *config, unsigned role)
{
    uint32_t count = 0;
    for (uint32_t i = 0; i < config->member_count; i++)
        count += (config->members[i].roles & role) != 0;
    return count >= 2 || !(config->witness.roles & role);
}

static bool is_witness_valid(const struct raft_config *config)
{
    unsigned roles = config->witness.roles;
    unsigned known = RAFT_VOTER | RAFT_VOTER_OUTGOING;
    if ((config->witness.id == 0) != (roles == 0) || (roles & ~known) != 0)
        return false;
    return has_two_voters_beside_witness(config, RAFT_VOTER) &&
           has_two_voters_beside_witness(config, RAFT_VOTER_OUTGOING);
}

bool raft_config_is_valid(const struct raft_config *config)
{
    if (config->member_count > RAFT_MEMBERS_MAX || !is_witness_valid(config))
        return false;
    uint64_t before = 0;
    unsigned all_roles = 0;
    for (uint32_t i = 0; i < config->member_count; i++) {
        const struct raft_member *m = &config->members[i];
        unsigned known = RAFT_VOTER | RAFT_VOTER_OUTGOING | RAFT_LEARNER;
        if (m->id <= before || m->roles == 0 || (m->roles & ~known) != 0)
            return false;
        if ((m->roles & RAFT_VOTER) && (m->roles & RAFT_LEARNER))
            return false;
        before = m->id;
        all_roles |= m->roles;
    }
    return all_roles & RAFT_VOTER;
}

static unsigned roles_of(const struct raft_config *config, uint64_t id)
{
    for (uint32_t i = 0; i < config->member_count; i++)
        if (config->members[i].id == id)
            return config->members[i].roles;
    return 0;
}

bool raft_config_has_voter(const struct raft_config *config, uint64_t id)
{
    return roles_of(config, id) & (RAFT_VOTER | RAFT_VOTER_OUTGOING);
}

bool raft_config_is_joint(const struct raft_config *config)
{
    for (uint32_t i = 0; i < config->member_count; i++)
        if (config->members[i].roles & RAFT_VOTER_OUTGOING)
            return true;
    return false;
}

struct raft_config raft_config_leave_joint(const struct raft_config *joint)
{
    struct raft_config left = { 0 };
    for (uint32_t i = 0; i < joint->member_count; i++) {
        unsigned roles = joint->members[i].roles & ~(unsigned)RAFT_VOTER_OUTGOING;
        if (roles != 0)
            left.members[left.member_count++] = (struct raft_member){ joint->members[i].id, roles };
    }
    if (joint->witness.roles & RAFT_VOTER)
        left.witness = (struct raft_member){ joint->witness.id, RAFT_VOTER };
    return left;
}

/* ---- valid transitions ---- */

static bool are_equal(const struct raft_config *a, const struct raft_config *b)
{
    if (a->member_count != b->member_count || a->witness.id != b->witness.id ||
        a->witness.roles != b->witness.roles)
        return false;
    for (uint32_t i = 0; i < a->member_count; i++)
        if (a->members[i].id != b->members[i].id || a->members[i].roles != b->members[i].roles)
            return false;
    return true;
}

/* Counts the members, and the witness, that have role_a in a but not role_b in b. */
static uint32_t count_only_in(const struct raft_config *a, unsigned role_a,
                              const struct raft_config *b, unsigned role_b)
{
    bool keeps_witness = a->witness.id == b->witness.id && (b->witness.roles & role_b);
    uint32_t count = (a->witness.roles & role_a) && !keeps_witness;
    for (uint32_t i = 0; i < a->member_count; i++)
        count += (a->members[i].roles & role_a) && !(roles_of(b, a->members[i].id) & role_b);
    return count;
}

enum raft_err raft_config_may_follow(const struct raft_config *current,
                                     const struct raft_config *next)
{
    if (!raft_config_is_valid(next))
        return RAFT_E_CONFIG;
    if (raft_config_is_joint(current)) {
        struct raft_config left = raft_config_leave_joint(current);
        return are_equal(next, &left) ? RAFT_OK : RAFT_E_CONFIG;
    }
    unsigned half = raft_config_is_joint(next) ? RAFT_VOTER_OUTGOING : RAFT_VOTER;
    uint32_t differ = count_only_in(current, RAFT_VOTER, next, half) +
                      count_only_in(next, half, current, RAFT_VOTER);
    return differ <= (half == RAFT_VOTER) ? RAFT_OK : RAFT_E_CONFIG;
}

/* Checks a leader's proposal. */
enum raft_err raft_config_check(const struct raft *r, const struct raft_config *next)
{
    if (r->config.index > r->log.commit || r->log.commit < r->term_first_index)
        return RAFT_E_CONFIG;
    return raft_config_may_follow(&r->config.config, next);
}

/* Returns whether `configs` corresponds one-to-one to the RAFT_ENTRY_CONFIG entries. */
bool raft_configs_match(const struct raft_entry *entries, uint32_t entry_count,
                        const struct raft_config_at *configs, uint32_t config_count)
{
    uint32_t found = 0;
    for (uint32_t i = 0; i < entry_count; i++) {
        if (entries[i].type != RAFT_ENTRY_CONFIG)
            continue;
        if (found == config_count || configs[found].index != entries[i].pos.index)
            return false;
        found++;
    }
    return found == config_count;
}

/* ---- the configuration in force ---- */

static void activate(struct raft *r)
{
    raft_members_install(r, &r->config.config);
    r->config_changed = true;
}

void raft_config_append(struct raft *r, const struct raft_config_at *config)
{
    ASSERT(config->index > r->config.index);
    r->config_before = r->config;
    r->config = *config;
    activate(r);
}

/* Called when the entries from `index` on have been truncated. */
void raft_config_on_truncate(struct raft *r, uint64_t index)
{
    if (r->config.index < index)
        return;
    ASSERT(r->config_before.index < index);
    r->config = r->config_before;
    activate(r);
}

/* Called when a snapshot at pos_index, with the configuration `config`, has been installed. is_kept
 * is whether the log entries after the snapshot were retained. */
void raft_config_on_snapshot(struct raft *r, const struct raft_config_at *config,
                             uint64_t pos_index, bool is_kept)
{
    if (!is_kept || r->config.index <= pos_index) {
        r->config = *config;
        r->config_before = *config;
    } else if (r->config_before.index <= pos_index) {
        r->config_before = *config;
    }
    activate(r);
}

struct raft_config_at raft_config_in_force(const struct raft *r)
{
    return r->config;
}

struct raft_config_at raft_config_committed(const struct raft *r)
{
    return r->config.index <= r->log.commit ? r->config : r->config_before;
}

bool raft_is_leave_joint_due(const struct raft *r)
{
    return r->role == RAFT_LEADER && r->transferee == 0 && r->config.index <= r->log.commit &&
           r->log.commit >= r->term_first_index && raft_config_is_joint(&r->config.config);
}

/* A server that is not a voter in its latest configuration may still have to campaign until that
 * configuration is committed (thesis §4.2.2, figure 4.6):
 *   1. in {1,2}, leader 2 appends {1} and restarts before replicating it
 *   2. 1 still uses {1,2} and needs 2's vote, but 2 rejects it because its own log is longer
 *   3. so 2 must campaign under {1}. 1 elects it, and it commits {1} and hands leadership to 1.
 * Its own vote counts only in a configuration in which it is a voter. */
bool raft_is_voter(const struct raft *r)
{
    if (raft_config_has_voter(&r->config.config, r->options.id))
        return true;
    return r->config.index > r->log.commit &&
           raft_config_has_voter(&r->config_before.config, r->options.id);
}

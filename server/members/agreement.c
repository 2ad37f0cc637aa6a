#include "server/members/agreement.h"

void agreement_record(struct agreement *a, uint64_t member, uint64_t index, bool differs)
{
    uint32_t i = 0;
    while (i < a->count && a->items[i].member != member)
        i++;
    if (i == RAFT_MEMBERS_MAX) {
        i--;
        memmove(&a->items[0], &a->items[1], i * sizeof a->items[0]);
    } else if (i < a->count && a->items[i].differs && differs) {
        return;
    } else if (i == a->count) {
        a->count++;
    }
    a->items[i].member = member;
    a->items[i].index = index;
    a->items[i].differs = differs;
}

static bool is_voter(const struct membership *m, uint64_t id)
{
    const struct membership_member *member = membership_by_id(m, id);
    return member && (member->roles & RAFT_VOTER);
}

/* Counts the voters, other than the leader, that differ from it (`differs`), or that agree with it
 * at this index. */
static uint32_t count(const struct agreement *a, const struct membership *m, bool differs,
                      uint64_t index)
{
    uint32_t counted = 0;
    for (uint32_t i = 0; i < a->count; i++)
        counted += a->items[i].differs == differs && (differs || a->items[i].index >= index) &&
                   is_voter(m, a->items[i].member);
    return counted;
}

uint64_t agreement_diverged_member(const struct agreement *a, const struct membership *m,
                                   uint64_t self)
{
    uint32_t voters = 0;
    for (uint32_t i = 0; i < m->member_count; i++)
        voters += (m->members[i].roles & RAFT_VOTER) != 0;
    if (count(a, m, true, 0) > voters / 2)
        return self;
    for (uint32_t i = 0; i < a->count; i++) {
        if (a->items[i].differs && membership_by_id(m, a->items[i].member) &&
            1 + count(a, m, false, a->items[i].index) > voters / 2)
            return a->items[i].member;
    }
    return 0;
}

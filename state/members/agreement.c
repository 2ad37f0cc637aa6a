#include "state/members/agreement.h"

void agreement_record(struct agreement *a, uint64_t member, uint64_t index, bool differs)
{
    uint32_t i = 0;
    while (i < a->count && a->items[i].member != member)
        i++;
    if (i == RAFT_MEMBERS_MAX) {
        i--;
        memmove(&a->items[0], &a->items[1], i * sizeof a->items[0]);
    } else if (i == a->count) {
        a->count++;
    } else if (differs ? a->items[i].differs : index < a->items[i].index) {
        return; /* a restarted member replays the entries from before it diverged */
    }
    a->items[i] = (struct agreement_item){ member, index, differs };
}

struct agreement_item agreement_of(const struct agreement *a, uint64_t member)
{
    for (uint32_t i = 0; i < a->count; i++)
        if (a->items[i].member == member)
            return a->items[i];
    return (struct agreement_item){ .member = member };
}

void agreement_forget(struct agreement *a, uint64_t member)
{
    for (uint32_t i = 0; i < a->count; i++)
        if (a->items[i].member == member)
            a->items[i] = a->items[--a->count];
}

void agreement_settle(struct agreement *a, uint64_t index)
{
    uint32_t kept = 0;
    for (uint32_t i = 0; i < a->count; i++)
        if (!a->items[i].differs || a->items[i].index > index)
            a->items[kept++] = a->items[i];
    a->count = kept;
}

static bool is_voter(const struct membership *m, uint64_t id)
{
    const struct membership_member *member = membership_by_id(m, id);
    return member && (member->roles & RAFT_VOTER);
}

static bool is_majority(const struct membership *m, uint32_t count)
{
    uint32_t voters = 0;
    for (uint32_t i = 0; i < m->member_count; i++)
        voters += (m->members[i].roles & RAFT_VOTER) != 0;
    return count > voters / 2;
}

/* Counts the other voters that differ from us (`differs`), or that agree with us at this index. */
static uint32_t count(const struct agreement *a, const struct membership *m, bool differs,
                      uint64_t index)
{
    uint32_t counted = 0;
    for (uint32_t i = 0; i < a->count; i++)
        counted += a->items[i].differs == differs && (differs || a->items[i].index >= index) &&
                   is_voter(m, a->items[i].member);
    return counted;
}

uint64_t agreement_index(const struct agreement *a, const struct membership *m)
{
    uint64_t index = 0;
    for (const struct agreement_item *item = a->items; item < a->items + a->count; item++) {
        uint32_t others = item->index > index ? count(a, m, false, item->index) : 0;
        if (others > 0 && is_majority(m, 1 + others))
            index = item->index;
    }
    return index;
}

uint64_t agreement_diverged_member(const struct agreement *a, const struct membership *m,
                                   uint64_t self)
{
    if (is_majority(m, count(a, m, true, 0)))
        return self;
    uint64_t agreed = agreement_index(a, m);
    for (uint32_t i = 0; i < a->count; i++) {
        if (a->items[i].differs && a->items[i].index <= agreed &&
            membership_by_id(m, a->items[i].member))
            return a->items[i].member;
    }
    return 0;
}

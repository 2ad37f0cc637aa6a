/* A voter that was removed does not add itself again.
 *
 * This goes by the members in successive configurations, and ignores the bans that it checks. The
 * leader removes a voter of its own accord only if the same member returns, at the same URL or as a
 * self-joined learner. Any other removal within an epoch is an operator's or a
 * spare's. */
#include "proto/entry.h"
#include "state/members/epoch.h"
#include "tests/sim/check_internal.h"

static bool is_moving(const struct membership *m, uint64_t id)
{
    for (uint32_t i = 0; i < m->member_count; i++)
        if (m->members[i].replaces == id && m->members[i].is_self_joined)
            return true;
    return false;
}

static void host_check(const struct sim_host *h, const struct membership *m,
                       struct check_removal *r)
{
    const struct membership_member *member = membership_by_peer_urls(
        m, &(struct membership_urls){ 2, { h->peer_urls[0], h->peer_urls[1] } });
    if (!member) {
        r->is_out |= r->voter_id != 0 && !r->is_moving && !membership_by_id(m, r->voter_id);
        r->voter_id = 0;
        return;
    }
    if (r->is_out && member->is_self_joined && h->flags.added_ms == 0)
        sim_fail(h->sim, "%s was removed, and has added itself again", h->name);
    /* The joint configuration has already promoted the successor. */
    if (member->roles != RAFT_VOTER_OUTGOING)
        *r = (struct check_removal){ .voter_id = member->roles & RAFT_VOTER ? member->id : 0,
                                     .is_moving = is_moving(m, member->id) };
}

void check_removals(struct sim_host *h, const struct membership *m, uint64_t epoch)
{
    struct sim_check *check = h->sim->check;
    if (epoch != check->removals_epoch)
        memset(check->removals, 0, sizeof check->removals);
    check->removals_epoch = epoch;
    for (uint32_t i = 0; i < h->sim->options.node_count; i++)
        host_check(&h->sim->hosts[i], m, &check->removals[i]);
}

void check_removals_in_entry(struct sim_host *h, const struct raft_entry *entry)
{
    struct membership m;
    membership_init(&m);
    if (membership_decode(&m, entry_payload(entry->bytes)) == MEMBERSHIP_OK)
        check_removals(h, &m, epoch_of(entry->pos.term));
    membership_done(&m);
}

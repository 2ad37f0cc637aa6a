#include "state/members/history_conflict.h"

/* Once the cluster has formed, the decision stands, whatever becomes of the other history. */
static bool is_given_up(const struct history_conflict_self *self, struct peer_history theirs)
{
    if (theirs.id == 0 || theirs.id != self->origin.gives_up)
        return false;
    return self->is_formed || self->start_over.history != theirs.id ||
           start_over_covers(self->start_over, theirs.id, theirs.timeline);
}

/* Data from etcd has no history ID until it has had a leader, so the member ID has to do. */
static bool is_left_behind(const struct history_conflict_self *self, const struct peer_hello *peer)
{
    bool is_same_cluster = self->origin.history != 0 ? peer->history.id == self->origin.history
                                                     : self->was_converted && self->is_addressee;
    return self->follows_restores && self->is_formed && peer->has_leader && is_same_cluster &&
           peer->epoch > self->epoch && peer->history.timeline > self->timeline &&
           !slice_equal(peer->to_incarnation, self->incarnation);
}

static bool is_outdated_restore(const struct history_conflict_self *self,
                                const struct peer_hello *peer, bool names_other_disk)
{
    if (!self->is_provisional || peer->history.id != self->origin.history)
        return false;
    if (self->is_formed)
        return names_other_disk && peer->has_leader && peer->epoch == self->restored_epoch;
    return peer->restored_index != 0 &&
           (peer->history.timeline != self->timeline ? peer->history.timeline > self->timeline
                                                     : peer->restored_index > self->restored_index);
}

enum history_conflict history_conflict_of(const struct history_conflict_self *self,
                                          const struct peer_hello *peer)
{
    bool differs = histories_differ(self->origin.history, peer->history.id);
    bool names_other_disk =
        self->is_replaced || (peer->to_converted && !self->was_converted) ||
        (peer->to_incarnation.size > 0 && !slice_equal(peer->to_incarnation, self->incarnation));
    if (is_left_behind(self, peer) || is_outdated_restore(self, peer, names_other_disk))
        return HISTORY_CONFLICT_YIELD;
    if (!names_other_disk)
        return differs ? HISTORY_CONFLICT_REFUSE : HISTORY_CONFLICT_NONE;
    /* A restored disk learns from the other initial members whether it may form (bootstrap.h). */
    if (!self->began_empty)
        return differs || self->is_formed ? HISTORY_CONFLICT_REFUSE : HISTORY_CONFLICT_NONE;
    if (is_given_up(self, peer->history))
        return HISTORY_CONFLICT_REFUSE;
    if (!self->is_formed)
        return HISTORY_CONFLICT_BLANK;
    bool is_split = differs && peer->has_leader;
    return is_split && peer->began_ms < self->origin.began_ms ? HISTORY_CONFLICT_YIELD
                                                              : HISTORY_CONFLICT_REFUSE;
}

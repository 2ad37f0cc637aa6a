#include "server/members/history_conflict.h"

enum history_conflict history_conflict_of(const struct history_conflict_self *self,
                                          const struct peer_hello *peer)
{
    bool differs = histories_differ(self->origin.history, peer->history.id);
    bool names_other_disk =
        peer->to_incarnation.size > 0 && !slice_equal(peer->to_incarnation, self->incarnation);
    if (!names_other_disk)
        return differs ? HISTORY_CONFLICT_REFUSE : HISTORY_CONFLICT_NONE;
    /* A restored disk learns from the other initial members whether it may form (bootstrap.h). */
    if (!self->began_empty)
        return differs || self->is_formed ? HISTORY_CONFLICT_REFUSE : HISTORY_CONFLICT_NONE;
    if (peer->history.id != 0 && peer->history.id == self->origin.gives_up)
        return HISTORY_CONFLICT_REFUSE;
    if (!self->is_formed)
        return HISTORY_CONFLICT_BLANK;
    bool is_split = differs && self->has_leader && peer->has_leader;
    return is_split && peer->began_ms < self->origin.began_ms ? HISTORY_CONFLICT_YIELD
                                                              : HISTORY_CONFLICT_REFUSE;
}

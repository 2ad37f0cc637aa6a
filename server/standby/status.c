/* What a standby reports about itself. */
#include "server/members/era.h"
#include "server/standby/internal.h"

struct standby_status standby_status(const struct standby *s)
{
    uint64_t now_ms = io_now_ms(s->options.io);
    uint64_t level_ms = s->at_end_ms > s->tap.level_ms ? s->at_end_ms : s->tap.level_ms;
    /* The end of the archive proves nothing while a member is known to have more. */
    if (level_ms > probe_behind_since_ms(&s->probe))
        level_ms = probe_behind_since_ms(&s->probe);
    return (struct standby_status){
        .index = node_machine_state(s->options.node)->applied.index,
        .wall_ms = s->wall_ms > s->tap.wall_ms ? s->wall_ms : s->tap.wall_ms,
        .quiet_ms = level_ms == 0 ? UINT64_MAX : now_ms - level_ms,
        .behind_ms = now_ms - (level_ms == 0 ? s->opened_ms : level_ms),
        .member = tap_follows(&s->tap) && s->tap.failures == 0 ? s->tap.url : "",
        .members_trouble = s->tap.trouble,
        .is_promoted = s->is_promoted && !s->is_wrong,
        .trouble = s->trouble,
        .refusal = s->is_promoted && s->is_wrong ? STANDBY_DIFFERS_TEXT : s->refusal,
        .is_checking = s->wants_check || s->is_checking,
        .obstacle = s->obstacle,
    };
}

bool standby_has_fence(const struct standby *s, struct raft_pos fence)
{
    struct raft_pos applied = node_machine_state(s->options.node)->applied;
    return fence.index > 0 && applied.index >= fence.index &&
           era_of(applied.term) == era_of(fence.term) && standby_is_fenced(s);
}

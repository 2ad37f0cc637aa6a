/* Once a leader has applied the fence, and until any member of that epoch has applied its lifting,
 * the cluster confirms no linearizable read or renewal, and its revision stays the same. */
#include <inttypes.h>

#include "server/members/epoch.h"
#include "tests/sim/check_internal.h"

void check_fence(struct sim_host *h, const struct node_debug_state *node)
{
    struct check_fence *fence = &h->sim->check->fence;
    struct raft_pos applied = node->state->applied;
    if (start_is_read_only(&node->options->start))
        return;
    bool is_fenced = machine_alarm_is_on(node_alarms(node->node), 0, MACHINE_ALARM_MOVED);
    bool is_later = epoch_of(applied.term) == epoch_of(fence->pos.term)
                        ? applied.index > fence->pos.index
                        : applied.term > fence->pos.term;
    if (!is_later)
        return;
    if (fence->is_on && epoch_of(applied.term) == epoch_of(fence->pos.term)) {
        if (is_fenced && node->state->revision != fence->revision)
            sim_fail(h->sim, "%s is at revision %" PRId64 ", but was fenced at %" PRId64, h->name,
                     node->state->revision, fence->revision);
        fence->is_on = is_fenced;
        fence->pos = is_fenced ? fence->pos : applied;
    } else if (is_fenced && node->status.role == RAFT_LEADER && applied.term == node->status.term) {
        *fence = (struct check_fence){ true, h->sim->now_us, applied, node->state->revision };
    }
}

void sim_check_on_confirmed(struct sim *sim, const char *path, uint64_t began_us, uint64_t term)
{
    const struct check_fence *fence = &sim->check->fence;
    if (fence->is_on && began_us > fence->since_us && epoch_of(term) == epoch_of(fence->pos.term))
        sim_fail(sim, "%s succeeded in term %" PRIu64 ", although it began after the fence", path,
                 term);
}

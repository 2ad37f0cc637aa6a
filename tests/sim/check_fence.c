/* Once a leader has applied the fence, and until any member of that epoch has applied its lifting,
 * the cluster confirms no linearizable read or renewal, and its revision stays the same, apart from
 * the bump with which a new epoch begins. A fence may overtake a background delete, whose revision
 * precedes it, so the alarm is compared with the newest state. */
#include <inttypes.h>

#include "state/members/epoch.h"
#include "tests/sim/check_internal.h"

void check_fence(struct sim_host *h, const struct node_debug_state *node)
{
    struct check_fence *fence = &h->sim->check->fence;
    struct raft_pos applied = node->newest->applied;
    if (start_is_read_only(&node->options->start))
        return;
    bool is_fenced = machine_alarm_is_on(node_alarms(node->node), 0, MACHINE_ALARM_MOVED);
    int64_t used = node->newest->revision - node_succession(node->node)->first_revision;
    bool is_later = epoch_of(applied.term) == epoch_of(fence->pos.term)
                        ? applied.index > fence->pos.index
                        : applied.term > fence->pos.term;
    if (!is_later)
        return;
    if (fence->is_on && epoch_of(applied.term) == epoch_of(fence->pos.term)) {
        if (is_fenced && used != fence->used)
            sim_fail(h->sim, "%s has used %" PRId64 " revisions, but was fenced after %" PRId64,
                     h->name, used, fence->used);
        fence->is_on = is_fenced;
        fence->pos = is_fenced ? fence->pos : applied;
    } else if (is_fenced && node->status.role == RAFT_LEADER && applied.term == node->status.term) {
        *fence = (struct check_fence){ true, h->sim->now_us, applied, used };
    }
}

void sim_check_on_confirmed(struct sim *sim, const char *path, uint64_t began_us, uint64_t term)
{
    const struct check_fence *fence = &sim->check->fence;
    if (fence->is_on && began_us > fence->since_us && epoch_of(term) == epoch_of(fence->pos.term))
        sim_fail(sim, "%s succeeded in term %" PRIu64 ", although it began after the fence", path,
                 term);
}

#include "server/standby/rejoin.h"

#include "base/log.h"
#include "base/number.h"
#include "server/cluster/conflict.h"
#include "server/cluster/forming.h"
#include "server/standby/internal.h"
#include "state/members/epoch.h"

enum {
    DIAL_TTL_MS = 2000, /* several times the longest interval between connection attempts */
    SCAN_TTL_MS = 1000,
    LEADERLESS_TIMEOUTS = 10, /* several elections */
};

/* The cluster expects no particular disk if its leader has replaced the member already, or if it
 * was restored and has formed without this one. The standby takes such a place by joining late
 * instead (promotion.h) if the log has changed the membership since a fork. A restore sets the
 * membership outside the log. */
static bool is_expected(const struct standby *s, const struct node_dial *dial)
{
    const struct membership *m = node_membership(s->config->node);
    const struct membership_member *member = membership_by_id(m, dial->to_member_id);
    bool joins_late = s->cursor.fork_index != 0 && m->config_index > s->cursor.fork_index;
    return dial->names_other_disk || (member && !member->has_incarnation && !joins_late);
}

static bool is_from_current_cluster(const struct standby *s, const struct node_dial *dial)
{
    return dial->history == s->cursor.target.history && dial->epoch == s->cursor.target.epoch;
}

/* A fenced cluster is about to be superseded. */
static bool may_give_up_copy(const struct standby *s)
{
    return s->empty_polls > 0 && !error_is_set(&s->job.last_error) && !standby_is_promoting(s) &&
           s->next_role.kind == EVENT_NONE && !standby_is_fenced(s);
}

bool rejoin_turn(struct standby *s, uint64_t now_ms)
{
    const struct role_config *config = s->config;
    const struct node_dial *dial = node_last_dial(config->node);
    if (dial->at_ms == 0 || now_ms >= dial->at_ms + DIAL_TTL_MS || !may_give_up_copy(s) ||
        !is_from_current_cluster(s, dial) || !is_expected(s, dial))
        return false;
    if (now_ms >= s->scanned_ms + SCAN_TTL_MS) {
        s->needs_rescan = true;
        standby_read_begin(s, now_ms);
        return true;
    }
    LOG_WARNF("the current cluster expects a member at this standby's peer URL; rejoining it",
              log_id("member", dial->to_member_id));
    const struct node_status own = node_status(config->node);
    const struct lifecycle_event event = {
        .kind = EVENT_ASSIGNED,
        .assigned = { own.cluster_id, dial->to_member_id, dial->history },
        .is_prefix = epoch_of(node_log_term(config->node, own.last_index)) == dial->epoch,
    };
    node_leave(config->node, &event, EXIT_CODE_IO, "joining the cluster");
    return true;
}

bool rejoin_wait_turn_end(struct rejoin_wait *w, const struct role_config *config, uint64_t now_ms)
{
    if (!node_is_blank(config->node))
        return true;
    if (node_status(config->node).raft.leader != 0)
        w->leader_ms = now_ms;
    uint64_t due_ms = max_u64(w->leader_ms, node_last_dial(config->node)->at_ms) + DIAL_TTL_MS +
                      LEADERLESS_TIMEOUTS * config->election_timeout_ms;
    if (now_ms < due_ms)
        io_wake_at(config->io, due_ms);
    else
        config->restart(config->owner, EXIT_CODE_RESTART,
                        "no cluster with a leader dials this blank member any more; restarting as "
                        "a standby");
    return false;
}

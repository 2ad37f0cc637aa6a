/* The feature level of the cluster (server/machine/machine.h): which member raises it, and when.
 *
 * A member's Hello says which level it knows at most. The leader proposes only a level that is
 * known to all members that it has heard of, since an older version would stop at the entry.
 *
 * A cluster in which no key was ever written begins at the newest level by itself. Its first leader
 * raises the level before it takes a write, so that no client meets a new cluster at an old level.
 *
 * In any other cluster, the version before can come back as long as the level stays. So the level
 * rises when an operator says that the upgrade is finished, or when all members have known the
 * newer one for a day. */
#include "server/cluster/feature_level.h"

#include <stdlib.h>

#include "base/log.h"
#include "server/node/replica/propose.h"
#include "server/node/replica/state.h"

enum { WAY_BACK_MS = 24 * 3600 * 1000 };

struct node_level {
    struct {
        uint64_t member;
        uint32_t level_max;
    } met[NODE_LINKS_MAX]; /* from their Hello */
    uint32_t met_count;
    uint64_t settled_term; /* term in which we lead and need not raise it any more */
    uint64_t upgraded_ms;  /* since when all members know a newer level; 0: they do not */
    bool is_upgrade_finished;
};

static void level_on_hello(struct node *node, const struct peer_hello *hello)
{
    struct node_level *l = node->level;
    uint32_t i = 0;
    while (i < l->met_count && l->met[i].member != hello->member_id)
        i++;
    if (i == NODE_LINKS_MAX) { /* replaces the oldest */
        i--;
        memmove(&l->met[0], &l->met[1], i * sizeof l->met[0]);
    } else if (i == l->met_count) {
        l->met_count++;
    }
    l->met[i].member = hello->member_id;
    l->met[i].level_max = hello->feature_level_max;
}

uint32_t node_level_known_by(const struct node *node, uint64_t member)
{
    const struct node_level *l = node->level;
    if (member == node->identity.member_id)
        return machine_level_max();
    for (uint32_t i = 0; i < l->met_count; i++) {
        if (l->met[i].member == member)
            return l->met[i].level_max;
    }
    return 0;
}

/* The newest level that all members know. `skips_unknown`: as far as we have heard of them. */
static uint32_t common_level(const struct node *node, bool skips_unknown)
{
    uint32_t level = machine_level_max();
    for (uint32_t i = 0; i < node->membership.member_count; i++) {
        uint32_t known = node_level_known_by(node, node->membership.members[i].id);
        if (known < level && (known != 0 || !skips_unknown))
            level = known;
    }
    return level;
}

/* Somebody may have gone back to the old version on a member that is down. */
static bool all_are_up(const struct node *node)
{
    for (uint32_t i = 0; i < node->membership.member_count; i++) {
        uint64_t id = node->membership.members[i].id;
        if (id != node->identity.member_id && !peer_net_is_up(node->peers, id))
            return false;
    }
    return true;
}

bool node_level_finish_upgrade(struct node *node)
{
    if (common_level(node, false) < machine_level_max() || !all_are_up(node))
        return false;
    node->level->is_upgrade_finished = true;
    node_want_turn(node);
    return true;
}

/* A cluster with keys: raises the level when nobody needs the way back. */
static void upgrade_advance(struct node *node)
{
    struct node_level *l = node->level;
    uint32_t level = common_level(node, false);
    uint64_t now_ms = io_now_ms(node->io);
    if (level <= machine_state(node->machine)->feature_level) {
        l->upgraded_ms = 0;
        l->is_upgrade_finished = false;
        return;
    }
    if (l->upgraded_ms == 0) {
        l->upgraded_ms = now_ms;
        LOG_INFOF("all members know a newer feature level; `holdfastctl upgrade finish` or a day "
                  "raises the cluster to it, and then the version before cannot come back",
                  log_number("feature-level", level));
    }
    bool is_due = l->is_upgrade_finished || now_ms - l->upgraded_ms >= WAY_BACK_MS;
    if (!is_due || !all_are_up(node))
        return;
    if (node_propose_level(node, level)) {
        LOG_INFOF("the upgrade is finished", log_number("feature-level", level));
        l->is_upgrade_finished = false;
        l->upgraded_ms = now_ms; /* again in a day, if the entry is lost with this leader */
    }
}

/* Called in each turn, before proposals: a leader raises the level if that is due. True: proposals
 * wait for it. */
static bool level_advance(struct node *node)
{
    struct node_level *l = node->level;
    const struct machine_state *state = machine_state(node->machine);
    if (node->status.role != RAFT_LEADER)
        return false;
    if (l->settled_term == node->status.term) {
        if (state->feature_level < machine_level_max())
            upgrade_advance(node);
        return false;
    }
    if (!node_propose_has_begun(node))
        return true;
    if (state->revision > 1 || state->feature_level >= common_level(node, true)) {
        l->settled_term = node->status.term;
        return false;
    }
    /* Only when all of the log is applied is it certain that no key was written. And the entry has
     * to be applied before anything that relies on it is proposed. */
    if (state->applied.index == raft_last_pos(node->raft).index) {
        uint32_t level = common_level(node, true);
        if (node_propose_level(node, level))
            LOG_INFOF("a new cluster begins at the newest feature level",
                      log_number("feature-level", level));
    }
    node_want_turn_in(node, 1);
    return true;
}

bool node_level_is_settled(const struct node *node)
{
    return node->level->settled_term == node->status.term;
}

bool node_level_is_known_before(const struct node *node)
{
    return machine_state(node->machine)->feature_level < machine_level_max();
}

static void level_on_status(struct node *node, const struct raft_status *before)
{
    if (before->role == RAFT_LEADER && node->status.role != RAFT_LEADER)
        node->level->upgraded_ms = 0;
}

static bool level_open(struct node *node)
{
    node->level = calloc(1, sizeof *node->level);
    return node->level;
}

static void level_done(struct node *node)
{
    free(node->level);
}

const struct node_module node_level_module = {
    .open = level_open,
    .on_status = level_on_status,
    .on_hello = level_on_hello,
    .before_proposals = level_advance,
    .done = level_done,
};

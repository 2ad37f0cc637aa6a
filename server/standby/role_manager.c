#include "server/standby/role_manager.h"

#include <stdlib.h>

#include "base/assert.h"
#include "server/node/follow.h"
#include "server/standby/demotion.h"
#include "server/standby/initial_member.h"
#include "server/standby/internal.h"
#include "server/standby/invariants.h"
#include "server/standby/rejoin.h"

enum manager_role {
    MANAGER_NONE, /* a member without --standby-of */
    MANAGER_STANDBY,
    MANAGER_INITIAL_MEMBER,
    MANAGER_REJOINING,
    MANAGER_MEMBER,
    MANAGER_FORK,
};

struct fork {
    uint64_t heartbeat_ms; /* when the next one is due */
};

struct role_manager {
    struct role_config config;
    enum start_kind start;
    bool is_stopped;
    const char *restart_reason; /* nullptr until a new role has been saved */
    enum manager_role role;
    union {
        struct standby standby;
        struct initial_member initial_member;
        struct rejoin_wait rejoining;
        struct demotion member;
        struct fork fork;
    };
};

/* A fork's data never changes, so it reports its source as reachable at all times. */
static void fork_turn_end(struct fork *f, const struct role_config *config, uint64_t now_ms)
{
    if (now_ms >= f->heartbeat_ms) {
        f->heartbeat_ms = now_ms + ROLE_POLL_MS;
        IGNORE(!node_follow(config->node, NULL, 0), "an empty batch cannot be rejected");
    }
    io_wake_at(config->io, f->heartbeat_ms);
}

static void become_member(struct role_manager *d, enum demotion_state state)
{
    d->role = d->config.url ? MANAGER_MEMBER : MANAGER_NONE;
    if (d->config.url)
        demotion_init(&d->member, &d->config, state, d->start == START_LATE_JOIN);
}

/* A decision to withdraw still stands if the cluster forms before the role is saved. */
static void on_cluster_formed(struct role_manager *d, uint64_t now_ms)
{
    bool withdraws = d->initial_member.state == INITIAL_MEMBER_WITHDRAWING;
    become_member(d, withdraws ? DEMOTION_WITHDRAWING : DEMOTION_WATCHING);
    io_wake_at(d->config.io, now_ms);
}

/* With --standby-of, only a former standby is opened as an added member. */
static void join_begin(struct role_manager *d)
{
    if (!d->config.url) {
        become_member(d, DEMOTION_WATCHING);
        return;
    }
    d->role = MANAGER_REJOINING;
    d->rejoining = (struct rejoin_wait){ .leader_ms = io_now_ms(d->config.io) };
}

static void on_role_changed(const struct role_config *config, const char *why)
{
    LIST_ENTRY((struct role_config *)config, struct role_manager, config)->restart_reason = why;
    io_wake_at(config->io, io_now_ms(config->io));
}

/* A client whose connection is cut cannot know that its write had no effect, and gives up. One that
 * has been asked to leave repeats it elsewhere. */
static void restart_turn(struct role_manager *d, uint64_t now_ms)
{
    if (d->config.drain_clients(d->config.server))
        d->config.restart(d->config.owner, EXIT_CODE_RESTART, d->restart_reason);
    else
        io_wake_at(d->config.io, now_ms + 1);
}

struct role_manager *role_manager_open(const struct role_config *config, enum start_kind start,
                                       const struct promotion_plan *plan)
{
    struct role_manager *d = calloc(1, sizeof *d);
    if (!d)
        return NULL;
    d->config = *config;
    d->config.on_role_changed = on_role_changed;
    d->start = start;
    switch (start) {
    case START_STANDBY:
        d->role = MANAGER_STANDBY;
        standby_init(&d->standby, &d->config);
        break;
    case START_PROMOTED:
        d->role = MANAGER_INITIAL_MEMBER;
        initial_member_init(&d->initial_member, &d->config, plan);
        break;
    case START_FORK:
        d->role = MANAGER_FORK;
        break;
    case START_JOIN:
        join_begin(d);
        break;
    case START_MEMBER:
    case START_LATE_JOIN:
        become_member(d, DEMOTION_WATCHING);
        break;
    }
    io_wake_at(config->io, io_now_ms(config->io));
    return d;
}

struct standby *role_manager_standby(struct role_manager *d)
{
    return d->role == MANAGER_STANDBY ? &d->standby : NULL;
}

const char *role_manager_why_member(const struct role_manager *d)
{
    if (d->role == MANAGER_MEMBER)
        return demotion_why_pending(&d->member);
    return d->role == MANAGER_NONE && node_succession(d->config.node)->fence.index != 0
               ? "its cluster is fenced, but it was started without --standby-of"
               : "";
}

bool role_manager_is_demoting(const struct role_manager *d)
{
    return d->role == MANAGER_MEMBER && d->member.state != DEMOTION_WATCHING;
}

static void role_manager_turn_end(void *self)
{
    struct role_manager *d = self;
    if (d->is_stopped || node_is_leaving(d->config.node))
        return;
    uint64_t now_ms = io_now_ms(d->config.io);
    if (d->restart_reason) {
        restart_turn(d, now_ms);
        return;
    }
    if (d->role == MANAGER_REJOINING && rejoin_wait_turn_end(&d->rejoining, &d->config, now_ms))
        become_member(d, DEMOTION_WATCHING);
    if (d->role == MANAGER_STANDBY)
        standby_turn_end(&d->standby, now_ms);
    else if (d->role == MANAGER_MEMBER)
        demotion_turn_end(&d->member, now_ms);
    else if (d->role == MANAGER_FORK)
        fork_turn_end(&d->fork, &d->config, now_ms);
    else if (d->role == MANAGER_INITIAL_MEMBER &&
             initial_member_turn_end(&d->initial_member, now_ms))
        on_cluster_formed(d, now_ms);
}

static void role_manager_check_invariants(const void *self)
{
    const struct role_manager *d = self;
    if (d->is_stopped || d->restart_reason)
        return; /* the node may be gone, or the role is over */
    if (d->role == MANAGER_STANDBY)
        standby_check_invariants(&d->standby);
    else if (d->role == MANAGER_MEMBER)
        demotion_check_invariants(&d->member);
    else if (d->role == MANAGER_INITIAL_MEMBER)
        initial_member_check_invariants(&d->initial_member);
}

static void role_manager_stop(void *self)
{
    struct role_manager *d = self;
    d->is_stopped = true;
    if (d->role == MANAGER_STANDBY)
        standby_stop(&d->standby);
    else if (d->role == MANAGER_MEMBER)
        demotion_stop(&d->member);
    else if (d->role == MANAGER_INITIAL_MEMBER)
        initial_member_stop(&d->initial_member);
}

static bool role_manager_is_idle(const void *self)
{
    const struct role_manager *d = self;
    if (d->role == MANAGER_STANDBY)
        return standby_is_idle(&d->standby);
    if (d->role == MANAGER_MEMBER)
        return demotion_is_idle(&d->member);
    return d->role != MANAGER_INITIAL_MEMBER || initial_member_is_idle(&d->initial_member);
}

static void role_manager_free(void *self)
{
    struct role_manager *d = self;
    ASSERT(d->is_stopped && role_manager_is_idle(d));
    if (d->role == MANAGER_STANDBY)
        standby_done(&d->standby);
    else if (d->role == MANAGER_MEMBER)
        demotion_done(&d->member);
    free(d);
}

const struct component_ops role_manager_component = {
    .may_hang = true,
    .turn_end = role_manager_turn_end,
    .check_invariants = role_manager_check_invariants,
    .stop = role_manager_stop,
    .is_idle = role_manager_is_idle,
    .free = role_manager_free,
};

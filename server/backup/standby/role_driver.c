#include "server/backup/standby/role_driver.h"

#include <stdlib.h>

#include "base/assert.h"
#include "server/backup/standby/demotion.h"
#include "server/backup/standby/initial_member.h"
#include "server/backup/standby/internal.h"
#include "server/node/follow.h"

enum driver_role {
    DRIVER_NONE, /* a member without --standby-of */
    DRIVER_STANDBY,
    DRIVER_INITIAL_MEMBER,
    DRIVER_MEMBER,
    DRIVER_FORK,
};

struct fork {
    uint64_t heartbeat_ms; /* when the next one is due */
};

struct role_driver {
    struct role_config config;
    bool is_stopped;
    enum driver_role role;
    union {
        struct standby standby;
        struct initial_member initial_member;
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

static void become_member(struct role_driver *d, enum demotion_state state)
{
    d->role = d->config.url ? DRIVER_MEMBER : DRIVER_NONE;
    if (d->config.url)
        demotion_init(&d->member, &d->config, state);
}

/* A decision to withdraw still stands if the cluster forms before the role is saved. */
static void on_cluster_formed(struct role_driver *d, uint64_t now_ms)
{
    bool withdraws = d->initial_member.state == INITIAL_MEMBER_WITHDRAWING;
    become_member(d, withdraws ? DEMOTION_DEMOTING : DEMOTION_WATCHING);
    io_wake_at(d->config.io, now_ms);
}

struct role_driver *role_driver_open(const struct role_config *config, enum start_kind start,
                                     const struct role *role)
{
    struct role_driver *d = calloc(1, sizeof *d);
    if (!d)
        return NULL;
    d->config = *config;
    switch (start) {
    case START_STANDBY:
        d->role = DRIVER_STANDBY;
        standby_init(&d->standby, &d->config);
        break;
    case START_PROMOTED:
        d->role = DRIVER_INITIAL_MEMBER;
        initial_member_init(&d->initial_member, &d->config, role);
        break;
    case START_FORK:
        d->role = DRIVER_FORK;
        break;
    case START_MEMBER:
    case START_JOIN:
    case START_LATE_JOIN:
        become_member(d, DEMOTION_WATCHING);
        break;
    }
    io_wake_at(config->io, io_now_ms(config->io));
    return d;
}

struct standby *role_driver_standby(struct role_driver *d)
{
    return d->role == DRIVER_STANDBY ? &d->standby : NULL;
}

static void role_driver_turn_end(void *self)
{
    struct role_driver *d = self;
    if (d->is_stopped)
        return;
    uint64_t now_ms = io_now_ms(d->config.io);
    if (d->role == DRIVER_STANDBY)
        standby_turn_end(&d->standby, now_ms);
    else if (d->role == DRIVER_MEMBER)
        demotion_turn_end(&d->member, now_ms);
    else if (d->role == DRIVER_FORK)
        fork_turn_end(&d->fork, &d->config, now_ms);
    else if (d->role == DRIVER_INITIAL_MEMBER &&
             initial_member_turn_end(&d->initial_member, now_ms))
        on_cluster_formed(d, now_ms);
}

static void role_driver_stop(void *self)
{
    struct role_driver *d = self;
    d->is_stopped = true;
    if (d->role == DRIVER_STANDBY)
        standby_stop(&d->standby);
    else if (d->role == DRIVER_MEMBER)
        demotion_stop(&d->member);
    else if (d->role == DRIVER_INITIAL_MEMBER)
        initial_member_stop(&d->initial_member);
}

static bool role_driver_is_idle(const void *self)
{
    const struct role_driver *d = self;
    if (d->role == DRIVER_STANDBY)
        return standby_is_idle(&d->standby);
    if (d->role == DRIVER_MEMBER)
        return demotion_is_idle(&d->member);
    return d->role != DRIVER_INITIAL_MEMBER || initial_member_is_idle(&d->initial_member);
}

static void role_driver_free(void *self)
{
    struct role_driver *d = self;
    ASSERT(d->is_stopped && role_driver_is_idle(d));
    if (d->role == DRIVER_STANDBY)
        standby_done(&d->standby);
    else if (d->role == DRIVER_MEMBER)
        demotion_done(&d->member);
    free(d);
}

const struct component_ops role_driver_component = {
    .turn_end = role_driver_turn_end,
    .stop = role_driver_stop,
    .is_idle = role_driver_is_idle,
    .free = role_driver_free,
};

/* start_mode.h: how a node starts: as a member, a promoted standby, a standby or a fork.
 *
 * The daemon derives the mode from the flags and the node record
 * (server/daemon/role_options.h). It never changes while the node runs: a change of role restarts
 * the process.
 *
 * Plain data, copied by assignment. `promoted.group` is borrowed for the lifetime of the node. */
#ifndef SERVER_NODE_START_MODE_H
#define SERVER_NODE_START_MODE_H

#include "raft/types.h"

struct membership;

enum start_kind {
    START_MEMBER,    /* restarts a member, or bootstraps one from node_options.initial */
    START_JOIN,      /* an existing cluster has added this member; `initial` is ignored */
    START_LATE_JOIN, /* a former standby joins the cluster that its group formed without it */
    START_PROMOTED,  /* a former standby is an initial member of a new cluster (force.h) */
    START_STANDBY,   /* replicates another cluster (follow.h) */
    START_FORK,      /* serves one point in time, so every read is linearizable */
};

struct start_mode {
    enum start_kind kind;
    bool rolls_forward; /* --force-new-cluster waits for node_force_proceed (force.h) */
    union {
        struct {
            bool force_new_cluster;
        } member; /* the first three kinds */
        struct {
            /* The initial members. NULL: --force-new-cluster makes this node the only one. */
            const struct membership *group;
            uint64_t first_term;    /* of the new cluster (state/members/epoch.h) */
            struct raft_pos point;  /* a member with a shorter log neither campaigns nor serves */
            uint64_t revision_bump; /* added to the revision */
        } promoted;
        struct {
            bool requires_auth; /* in order to serve clients (auth_state.h) */
        } read_only;            /* START_STANDBY and START_FORK */
    };
};

/* Whether the node is a standby or a fork, which belongs to no cluster and accepts no writes. */
static inline bool start_is_read_only(const struct start_mode *start)
{
    return start->kind == START_STANDBY || start->kind == START_FORK;
}

/* Whether the node replaces the membership in its log. Repeated starts do that only once. */
static inline bool start_forces_new_cluster(const struct start_mode *start)
{
    switch (start->kind) {
    case START_MEMBER:
    case START_JOIN:
    case START_LATE_JOIN:
        return start->member.force_new_cluster;
    case START_PROMOTED:
        return true;
    case START_STANDBY:
    case START_FORK:
        break;
    }
    return false;
}

/* Returns the standbys that form a new cluster together with this node, or NULL. */
static inline const struct membership *start_promoted_group(const struct start_mode *start)
{
    return start->kind == START_PROMOTED ? start->promoted.group : NULL;
}

#endif

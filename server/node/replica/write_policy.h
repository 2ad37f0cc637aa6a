/* write_policy.h: write priorities, and throttling of users' writes when disk space is low. */
#ifndef SERVER_NODE_REPLICA_WRITE_POLICY_H
#define SERVER_NODE_REPLICA_WRITE_POLICY_H

#include "server/node/flow/backlog.h"
#include "server/node/flow/write_order.h"
#include "server/node/replica/module.h"

/* Caches the last user looked up, since writes come in runs. Initially zeroed. */
struct write_priority_cache {
    struct slice user; /* not copied */
    bool is_root;
};

/* `auth_epoch` and `user` are those of struct request. */
enum write_priority node_write_priority(struct node *node, struct write_priority_cache *cache,
                                        uint64_t auth_epoch, struct slice user);

/* The leader's limits on writes with WRITE_PRIORITY_USER. Initially zeroed. */
struct write_throttle {
    uint64_t pace_bucket;
    bool is_paced;     /* NOSPACE is on, or the disk of this member or of any voter is low */
    bool awaits_voter; /* a voter risks falling behind the retained log */
    struct voter_progress {
        uint64_t id;
        uint64_t match;
        uint64_t since_ms;      /* when `match` last changed, or the voter was not lagging */
    } voters[RAFT_MEMBERS_MAX]; /* by position in the membership */
};

/* Call before each batch. */
void node_throttle_update(struct node *node, struct write_throttle *t);

/* Returns false if the write has to wait, and schedules a turn to retry. */
bool node_throttle_admits(struct node *node, struct write_throttle *t,
                          const struct backlog_cost *cost);

#endif

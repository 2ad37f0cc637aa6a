/* admit.h: handles join requests, in which a process that is not yet a member asks for its member
 * ID (rpc/peer/join.h). */
#ifndef SERVER_CLUSTER_ADMIT_H
#define SERVER_CLUSTER_ADMIT_H

#include "rpc/peer/peer.h"
#include "server/node/node.h"
#include "server/node/replica/module.h"

void node_on_join(void *owner, const struct peer_join_query *query,
                  struct peer_join_response *ret_response);

/* Identifies a group of standbys by its peer URLs, for peer_join_query.group_hash. */
uint64_t node_group_hash(const struct membership *group);

/* A request from a promoted standby in this group to join the cluster that it is forming. */
struct node_promotion_request {
    uint64_t first_term; /* 0: no request */
    struct promotion_point point;
    bool bumps; /* the new cluster bumps its revision */
};
const struct node_promotion_request *node_promotion_request(
    const struct node *node); /* the one with the highest term */

/* What another standby of this group has sent (server/standby/group_check.h). */
struct node_group_contact {
    uint64_t polls;          /* count */
    uint64_t reports;        /* count */
    struct raft_pos applied; /* in the last report */
    uint32_t capacity;       /* likewise */
};
/* `position` is that of the standby in --initial-cluster. */
const struct node_group_contact *node_group_contact(const struct node *node, uint32_t position);

/* Sets what this standby tells its group (server/standby/group_streams.h). */
void node_group_streaming_set(struct node *node, bool is_streaming);

extern const struct node_module node_admit_module;

#endif

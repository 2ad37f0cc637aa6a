/* change.h: changes of the membership, one at a time, by the leader (node_change_members). */
#ifndef SERVER_CLUSTER_CHANGE_H
#define SERVER_CLUSTER_CHANGE_H

#include "server/node/node.h"
#include "server/node/replica/module.h"

/* Changes the membership; leader only, one change after the other. A change that was proposed goes
 * on even if no caller waits for it any more: a joint configuration is left automatically. */
struct member_change_request {
    struct member_change *changes; /* the caller's until done; an added member's id may be 0 */
    size_t change_count;
    struct node_caller caller; /* authorised against the state right before the change */
    /* Called exactly once, unless cancelled. ETCD_OK: the last configuration of the change is
     * applied here. ETCD_E_LEADER_CHANGED and the time-outs leave the outcome open. */
    void (*done)(struct member_change_request *request, enum etcd_error error);
    /* Internal. */
    struct list link; /* until its turn comes */
    uint64_t deadline_ms;
};
void node_change_members(struct node *node, struct member_change_request *request);
void node_cancel_change(struct node *node, struct member_change_request *request);

extern const struct node_module node_change_module;

#endif

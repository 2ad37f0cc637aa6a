/* change.h: membership changes, which the leader makes one at a time (node_change_members). */
#ifndef SERVER_CLUSTER_CHANGE_H
#define SERVER_CLUSTER_CHANGE_H

#include "server/node/node.h"
#include "server/node/replica/module.h"

/* A membership change; leader only. Once proposed, it continues even if the caller stops waiting,
 * and the leader leaves the joint configuration automatically. */
struct member_change_request {
    struct member_change *changes; /* borrowed until done; an added member's ID may be 0 */
    size_t change_count;
    struct node_caller caller; /* authorised against the state just before the change */
    /* Called exactly once, unless cancelled. ETCD_OK means that the final configuration has been
     * applied locally. After ETCD_E_LEADER_CHANGED or a timeout, the outcome is unknown. After
     * ETCD_E_NOT_LEADER, nothing has changed, and the request is for the next leader. */
    void (*done)(struct member_change_request *request, enum etcd_error error);
    /* Internal. */
    struct list link; /* in the queue of waiting changes */
    uint64_t deadline_ms;
};
void node_change_members(struct node *node, struct member_change_request *request);
void node_cancel_change(struct node *node, struct member_change_request *request);

/* Whether the request is queued or in progress, so that its `done` is still to come. */
bool node_change_is_pending(const struct node *node, const struct member_change_request *request);

/* Whether the member gets no vote until its peer URLs are archived (membership_change.h). */
bool node_member_is_unarchived(const struct node *node, const struct membership_member *member);

extern const struct node_module node_change_module;

#endif

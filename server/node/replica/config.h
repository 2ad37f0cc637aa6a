/* config.h: the memberships that the log contains, ahead of the applied one, and the links that
 * they need. */
#ifndef SERVER_NODE_REPLICA_CONFIG_H
#define SERVER_NODE_REPLICA_CONFIG_H

#include "rpc/peer/peer.h"
#include "server/members/membership.h"
#include "server/node/replica/module.h"

/* The configuration in force has changed, or has been committed. */
void node_config_refresh(struct node *node);

const struct membership *node_config_in_force(const struct node *node);

/* Whether the configuration in force names the member, or the one before it while that is not
 * committed. Links also exist to strangers, whom only their own Hello has named. */
bool node_config_is_member(const struct node *node, uint64_t id);

bool node_config_is_linked(const struct node *node, uint64_t id);
/* Sends the formation to all members that peers knows. */
void node_config_announce(struct node *node, struct slice formation);
/* Whether to log a member's refusal: we dial it again and again, and it refuses each time. */
bool node_config_refusal_is_news(struct node *node, uint64_t id, struct slice text);
bool node_config_admit_stranger(struct node *node, const struct peer_hello *hello);

extern const struct node_module node_config_module;

#endif

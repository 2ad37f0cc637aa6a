/* config.h: the configurations in the log, which may be ahead of the applied membership, and the
 * peer links that they require. */
#ifndef SERVER_NODE_REPLICA_CONFIG_H
#define SERVER_NODE_REPLICA_CONFIG_H

#include "base/log.h"
#include "rpc/peer/peer.h"
#include "server/node/replica/module.h"
#include "state/members/membership.h"

/* Call when the configuration in force has changed or has been committed. */
void node_config_refresh(struct node *node);

const struct membership *node_config_current(const struct node *node);

/* Whether the member is in the configuration in force or, until that is committed, in the previous
 * one. Links can also exist to unknown peers, which we know only from their Hello. */
bool node_config_is_member(const struct node *node, uint64_t id);

/* A member's name and first peer URL, or "" if it is unknown. Valid until the next change. */
const char *node_config_name(const struct node *node, uint64_t id);
const char *node_config_url(const struct node *node, uint64_t id);

/* The log fields that identify a member. */
#define LOG_MEMBER(node, id)                                            \
    log_id("member", id), log_text("name", node_config_name(node, id)), \
        log_text("peer-url", node_config_url(node, id))

bool node_config_is_linked(const struct node *node, uint64_t id);
/* Sends the bootstrap record to all linked peers. */
void node_config_announce(struct node *node, struct slice bootstrap);
/* Closes the connections of all linked peers but `kept`, so that they repeat the handshake. `why`
 * is copied. May step Raft. */
void node_config_disconnect(struct node *node, struct raft_half kept, const char *why);
/* Whether to log a member's rejection, which it repeats each time we reconnect. */
bool node_config_should_log_refusal(struct node *node, uint64_t id, struct slice text);
bool node_config_admit_unknown_peer(struct node *node, const struct peer_hello *hello);

/* Dials a member at the URLs in its accepted Hello if the log has yet to learn of its move. It may
 * be the leader, from which that entry has to come. */
void node_config_follow_move(struct node *node, const struct peer_hello *hello);

extern const struct node_module node_config_module;

#endif

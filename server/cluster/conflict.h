/* conflict.h: keeps two histories apart in the peer handshake, by executing the decisions of
 * server/members/history_conflict.h.
 *
 * A member that yields writes the file "yielded", which prevents any later start from its data
 * directory, and fails with EXIT_CODE_BLANK_DISK. Its owner should then set the directory aside.
 *
 * Thread: the event loop. */
#ifndef SERVER_CLUSTER_CONFLICT_H
#define SERVER_CLUSTER_CONFLICT_H

#include "server/node/replica/module.h"

/* Checks the history in a standby's or joining node's request. Returns NULL, or the reason for
 * refusing the request, which is valid until the next call or Hello. */
const char *node_conflict_refusal(struct node *node, struct peer_history theirs);

bool node_has_yielded(const struct node *node);

extern const struct node_module node_conflict_module;

#endif

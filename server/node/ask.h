/* ask.h: questions that members ask their leader (node_ask_leader), and its answers. */
#ifndef SERVER_NODE_ASK_H
#define SERVER_NODE_ASK_H

#include "rpc/peer/peer.h"
#include "server/replica/part.h"

void node_on_ask(void *owner, uint64_t member, const struct peer_ask *ask);
void node_on_answer(void *owner, uint64_t member, const struct peer_answer *answer);

/* Another member reports that this one was removed, which answers the requests for that removal.
 * Returns whether there were any. */
bool node_ask_on_removed(struct node *node);

extern const struct node_part node_ask_part;

#endif

/* open.h: the counterpart of node_open. */
#ifndef SERVER_NODE_OPEN_H
#define SERVER_NODE_OPEN_H

struct node;

/* Frees the node. Nothing may be in flight. */
void node_free(struct node *node);

#endif

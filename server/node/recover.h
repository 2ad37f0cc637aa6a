/* recover.h: reads back what was durable, at the start. */
#ifndef SERVER_NODE_RECOVER_H
#define SERVER_NODE_RECOVER_H

#include "base/error.h"
#include "server/node/exit_code.h"

struct node;

enum exit_code node_recover(struct node *node, struct error *error);

#endif

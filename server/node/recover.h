/* recover.h: recovers the durable state at startup. */
#ifndef SERVER_NODE_RECOVER_H
#define SERVER_NODE_RECOVER_H

#include "base/error.h"
#include "base/exit_code.h"

struct node;

enum exit_code node_recover(struct node *node, struct error *error);

#endif

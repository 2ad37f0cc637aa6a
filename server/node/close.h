/* close.h: the module that lets node_close continue as soon as another member is the leader. */
#ifndef SERVER_NODE_CLOSE_H
#define SERVER_NODE_CLOSE_H

#include "server/node/replica/module.h"

extern const struct node_module node_close_module;

#endif

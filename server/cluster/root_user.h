/* root_user.h: enables authentication for --require-auth.
 *
 * While its applied state has authentication disabled, such a member rejects clients
 * (server/node/auth_state.h). It proposes what an operator would: add the user root or set its
 * password, grant it the root role, and enable authentication. Every member with the flag does so,
 * because during a rolling restart the leader may not have the flag yet.
 *
 * Without --initial-root-password-file, root's hash is empty, which no password matches. Unlike a
 * user with the no_password option, such a root can be given a password later.
 *
 * Thread:   the event loop.
 * Errors:   a failed step is logged, and the sequence starts over after an election timeout. */
#ifndef SERVER_CLUSTER_ROOT_USER_H
#define SERVER_CLUSTER_ROOT_USER_H

#include "server/node/replica/module.h"

extern const struct node_module node_root_user_module;

#endif

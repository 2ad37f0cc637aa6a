/* join.h: a process that is not a member yet asks a member which member it will be.
 *
 * The call blocks, so it is made before the loop runs. Thread: any. Errors: false, and the reason
 * in one line. */
#ifndef RPC_PEER_JOIN_H
#define RPC_PEER_JOIN_H

#include "rpc/peer/peer.h"

enum { PEER_JOIN_WHY_BYTES = 200 };

/* url: a member's peer URL. filter: for one with TLS, or NULL. */
bool peer_join_ask(const char *url, struct wire_filter *filter, const struct peer_join_query *query,
                   uint32_t timeout_ms, struct peer_join_answer *ret_answer,
                   char why[PEER_JOIN_WHY_BYTES]) MUST_USE;

#endif

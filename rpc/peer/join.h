/* join.h: a process that is not a member yet asks a member which member it will be.
 *
 * The call blocks, so it is made before the loop runs or in a job. Thread: any. Errors: false, and
 * the reason in one line. */
#ifndef RPC_PEER_JOIN_H
#define RPC_PEER_JOIN_H

#include "base/error.h"
#include "rpc/peer/peer.h"

/* url: a member's peer URL. filter: for one with TLS, or NULL. */
bool peer_join_ask(const char *url, struct wire_filter *filter, const struct peer_join_query *query,
                   uint32_t timeout_ms, struct peer_join_answer *ret_answer, struct error *error)
    MUST_USE;

#endif

/* peers.h: steps on the peer port, performed by a learner and by unknown peers.
 *
 * Frames are well formed; the targets "peer" and "raft" cover malformed frames and the Raft core.
 * Lifetime: from peers_open to harness_close. Thread: one. */
#ifndef TESTS_FUZZ_MEMBER_PEERS_H
#define TESTS_FUZZ_MEMBER_PEERS_H

#include "tests/fuzz/member/recipe.h"

void peers_open(void);

void peer_step_request(struct recipe *r);  /* a leader RPC from the learner */
void peer_step_forward(struct recipe *r);  /* a forwarded command */
void peer_step_message(struct recipe *r);  /* any message from the learner */
void peer_step_unknown(struct recipe *r);  /* the first message of a new connection */
void peer_step_dialled(struct recipe *r);  /* any message on the member's outgoing connection */
void peer_step_response(struct recipe *r); /* the learner's response to the member's request */
void peer_step_error(struct recipe *r);    /* an error instead of that response */

#endif

/* move.h: notices that a member has started under another name or peer URL than before, or
 * under another peer URL than the membership has for it.
 *
 * Its directory may then be a copy, and the original may still be running, or the other way round.
 * A copy that used the witness or the repository could win an election beside the original, or fork
 * its archive. So the member uses neither until the move is confirmed:
 *
 * - by another voter, which sends only to the peer URL in the membership. A member that has a
 *   leader without the witness, and is not the only voter, is thus the one at that URL;
 * - or by the operator, who runs `holdfastctl data-dir accept` or passes --force-new-cluster.
 *
 * Its peers also refuse it until one of them has dialled it, or it would keep displacing the
 * connections of the original. For a sole voter, a request to join counts as well, since a new
 * member dials no peers until it has received the log.
 *
 * A voter that finds no leader after a move asks to be recorded at its new URL
 * (server/daemon/join.h):
 *   1. If nothing answers at the old URL, the leader commits MEMBER_MOVE, which makes the member a
 *      learner, with the new URL and the next generation of its incarnation.
 *   2. Once that is applied, the node at the new URL may adopt that generation.
 *   3. It is promoted when it has caught up (promote.h).
 * To Raft, that removes one voter and adds another. The entry that gives the vote back carries the
 * generation, and a node that has it in its log refuses the earlier ones, so no quorum can count a
 * copy in place of the one that was moved.
 *
 * If there is no quorum without that voter, no leader can take step 1. Only the operator can then
 * rule out a copy, with `data-dir accept`, after which the member *claims* its new URL:
 *   1. It saves the next generation without a leader, and announces that and the URL in its Hello.
 *   2. Its peers dial it there (node_config_follow_move), and elect a leader with its vote.
 *   3. The leader commits MEMBER_MOVE with that generation, which shuts out the earlier ones. The
 *      member remains a voter, since the quorum depends on it.
 * Until step 3, a running copy could give the same vote to other members. After a crash, the node
 * record resumes the claim, but only at the same location.
 *
 * Thread: the event loop. */
#ifndef SERVER_CLUSTER_MOVE_H
#define SERVER_CLUSTER_MOVE_H

#include "server/node/replica/module.h"
#include "state/members/membership.h"

/* Returns why the member must not use the witness or the repository, or NULL if it may. The text is
 * static. */
const char *node_move_objection(const struct node *node);

void node_move_fill_hello(const struct node *node, struct peer_hello *hello);

void node_move_on_join_request(struct node *node);

/* Returns the time from which the daemon should ask for step 1, or UINT64_MAX. */
uint64_t node_move_asks_ms(const struct node *node);

/* Fills in the fields of that request that describe the member. */
void node_move_describe(const struct node *node, struct peer_join_query *query);

/* Handles that request, and returns the generation that the sender may adopt, or 0. A new URL is
 * recorded only if the sender `is_entitled`. */
uint32_t node_move_on_request(struct node *node, const struct membership_member *member,
                              const struct peer_join_query *query, bool is_entitled);

/* Takes step 2. */
void node_move_on_granted(struct node *node, uint32_t generation);

extern const struct node_module node_move_module;

#endif

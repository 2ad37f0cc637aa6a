/* follow.h: the log of a standby comes from an archive or from any member, not from a leader.
 *
 * A standby is a follower that no configuration names: it has no vote and no links to members. What
 * it is given is committed. So it is appended as if a leader had sent it, and the rest of the
 * node works as in any follower. */
#ifndef SERVER_NODE_FOLLOW_H
#define SERVER_NODE_FOLLOW_H

#include "rpc/peer/log.h"
#include "server/node/node.h"

/* Appends the entries that come next; those that the log has already are skipped. Without any, it
 * only tells the node that its source is there. When there is no room for all, some are left: call
 * again in a later turn. Returns false if they contradict what is committed here. */
bool node_follow(struct node *node, const struct raft_entry *entries, uint32_t count) MUST_USE;

/* The source has this entry, too. If it is in the log, all before it is committed, and this returns
 * true; false: nothing is new. */
bool node_follow_known(struct node *node, struct raft_pos pos);

/* Commits the rest of the log without a source, as the leader of a new cluster would. Returns
 * whether all of it is applied, and therefore durable; until then, call again in later turns. */
bool node_follow_commit_all(struct node *node) MUST_USE;

/* Whether all that was appended is applied. Until then, entries would be asked for that are here.
 */
bool node_follow_is_applied(const struct node *node);

/* The source has nothing beyond what is applied here. This lets the standby serve clients if it has
 * reached its minimum recovery point (auth_state.h). */
void node_follow_on_caught_up(struct node *node);

/* The calls of rpc/peer/log.h, on the links of this node. Not after node_close. */
void node_log_serve(struct node *node, peer_log_query_fn *fn, void *owner);
void node_log_answer(struct node *node, uint64_t reader, const struct peer_log_response *answer);
enum peer_err node_log_ask(struct node *node, struct peer_log_request *ask) MUST_USE;
void node_log_hang_up(struct node *node, uint32_t channel);

/* The term of the log's last entry, which may not be committed. */
uint64_t node_follow_last_term(const struct node *node);

#endif

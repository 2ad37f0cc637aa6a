/* force.h: --force-new-cluster: this member goes on alone after the quorum was lost for good. */
#ifndef SERVER_CLUSTER_FORCE_H
#define SERVER_CLUSTER_FORCE_H

#include "base/error.h"
#include "raft/raft.h"
#include "server/node/exit_code.h"
#include "server/node/replica/module.h"

/* Decides, before Raft is opened, whether to force a new cluster: once for a data directory. */
enum exit_code node_force_begin(struct node *node, struct error *detail);
/* Refuses while another member answers. Blocking; called before the loop runs. */
enum exit_code node_force_check(struct node *node, struct error *detail);

/* Raft has refused a message. A founder that cannot take the new cluster's log, because it has
 * followed the old cluster for longer than the others, starts again without its data. */
void node_force_on_refused(struct node *node, const struct raft_msg *msg);

/* Stops a founder from taking part in its cluster, until it restarts. False: too late, it has an
 * entry of that cluster, which may count for a quorum. */
bool node_force_withdraw(struct node *node) MUST_USE;

/* Clients' writes wait until it is carried out. */
bool node_force_holds(struct node *node);

extern const struct node_module node_force_part;

#endif

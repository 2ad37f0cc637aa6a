/* forming.h: carries out what server/members/formation.h decides: how blank disks become a cluster
 * (I7a). */
#ifndef SERVER_CLUSTER_FORMING_H
#define SERVER_CLUSTER_FORMING_H

#include "base/error.h"
#include "rpc/peer/peer.h"
#include "server/members/formation.h"
#include "server/node/exit_code.h"
#include "server/node/replica/module.h"

enum exit_code node_forming_begin(struct node *node, struct formation_effects *ret_effects,
                                  struct error *detail);
void node_forming_carry_out(struct node *node, const struct formation_effects *effects);

/* NULL: the member is welcome; otherwise the reason for the refusal. */
const char *node_forming_on_hello(struct node *node, const struct peer_hello *hello,
                                  enum peer_unwelcome *ret_why);
void node_forming_on_refused(struct node *node, uint64_t member, enum peer_unwelcome why);
/* False: the announcement is impossible. */
bool node_forming_on_announce(struct node *node, uint64_t member, struct slice bytes);

/* Follows the applied membership, which says whose disk is whose. */
void node_forming_review(struct node *node);

/* Empty once the cluster has formed. */
struct slice node_forming_hello_hash(const struct node *node);
bool node_forming_is_over(const struct node *node);

extern const struct node_module node_forming_part;

#endif

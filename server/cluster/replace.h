/* replace.h: the leader replaces a member that has lost its disk (--if-empty).
 *
 * The evidence is the response to the leader's own connection: the process at the member's peer
 * URL, authenticated like any peer, says that it has a blank disk (blank.h). One change then
 * removes the member, which could not vote anyway, and adds a learner at the same URLs under a new
 * ID, so the blank disk never votes under the old one (I7a). The learner is promoted once it has
 * caught up (promote.h).
 *
 * Thread: the event loop.
 * Bounds: one member at a time. Per address, REPLACE_BURST replacements at once and then one per
 *         REPLACE_INTERVAL_MS, so that a member without a persistent volume cannot keep the leader
 *         sending snapshots. Each leader keeps its own count. */
#ifndef SERVER_CLUSTER_REPLACE_H
#define SERVER_CLUSTER_REPLACE_H

#include "server/node/replica/module.h"

enum { REPLACE_BURST = 3, REPLACE_INTERVAL_MS = 60000 };

/* Whether the member has recently rejected our connection because its disk is blank. */
bool node_member_is_blank(const struct node *node, uint64_t member);

extern const struct node_module node_replace_module;

#endif

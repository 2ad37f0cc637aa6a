/* role_manager.h: runs the role that a node has in failover between clusters.
 *
 *   standby          follows another cluster, and can be promoted (standby.h)
 *   initial member   was promoted, and is forming a cluster with its group (initial_member.h)
 *   member           watches the archive for a cluster that supersedes its own (demotion.h)
 *   fork             serves one point in time, and follows nothing
 *
 * An initial member becomes a member in place. Every other change restarts the process (role.h).
 *
 * Owner:    the daemon.
 * Lifetime: from role_manager_open until its component is freed. Stop it before the node closes.
 * Thread:   the loop's.
 * Errors:   whatever fails is retried. */
#ifndef SERVER_STANDBY_ROLE_MANAGER_H
#define SERVER_STANDBY_ROLE_MANAGER_H

#include "base/component.h"
#include "server/standby/role.h"

struct role_manager;
struct standby;

/* `start` is how the node started, and `plan` is what its data directory recorded at that time.
 * Both `config` and `plan` are copied. Blocks. Returns NULL if out of memory. */
struct role_manager *role_manager_open(const struct role_config *config, enum start_kind start,
                                       const struct promotion_plan *plan);

/* Returns NULL unless the node is a standby. The result lives as long as the manager. */
struct standby *role_manager_standby(struct role_manager *d);

/* Returns why a member that is fenced, or cannot look for a successor, has not become a standby,
 * and otherwise "". The result is valid until the end of the turn. */
const char *role_manager_why_member(const struct role_manager *d);

/* Whether the member has seen its successor serve, and is about to restart as its standby. */
bool role_manager_is_demoting(const struct role_manager *d);

extern const struct component_ops role_manager_component; /* after the node's */

#endif

/* auth_state.h: decides when this process may authorise requests with its copy of the users and
 * roles (node_auth_is_known). An empty or partly replayed state says "authentication is disabled",
 * whatever the cluster's setting is, so it must never be consulted.
 *
 * The state becomes known in one of three ways, and stays known until the process ends:
 *   1. The node catches up: a member completes a ReadIndex, and a standby reaches the end of its
 *      source. The file `caught-up` records that this data directory has done so once in its
 *      present role. What a standby has read from a repository never counts for a member.
 *   2. The node has no leader or source an election timeout after its start, but its data directory
 *      has caught up before, is not being repaired, and holds no unapplied change of users or
 *      roles. It then enforces what it enforced before the restart, like a partitioned follower.
 *   3. The node is a fork, whose state is complete before the process opens it.
 * In the first two cases, a standby must also have reached its minimum recovery point
 * (min_point.h), and have asked its named members (server/backup/standby/probe.h). Once the point
 * is invalidated, it refuses clients as if it had lost data.
 *
 * "Authentication is disabled" is the absence of data, which a repository's writer can bring about
 * without a key. With start_mode.read_only.requires_auth, a standby or fork therefore refuses
 * clients for as long as its applied state says so (node_auth_refusal), even though that state is
 * known.
 *
 * A known state can also be discredited. A member that has the CORRUPT alarm, or whose state hash
 * is disputed (server/node/replica/apply.h), authorises nobody, not even to disarm that alarm.
 * Neither does a standby that has learned of a later history, or of newer users or roles.
 *
 * Thread:   the loop's; node_auth_state_begin blocks.
 * Errors:   a missing, unreadable or foreign `caught-up` file only rules out the second way. */
#ifndef SERVER_NODE_AUTH_STATE_H
#define SERVER_NODE_AUTH_STATE_H

#include "server/node/replica/module.h"

#define CAUGHT_UP_FILE "caught-up"

/* The lifecycle states that decide admission: the constant, its name in the log, and the error that
 * clients get. tests/e2e/test_authorisation_matrix.py reads this table, and fails unless it can
 * bring a process into each state and has the expected responses for it. */
#define AUTH_STATES(X)                                                                         \
    X(AUTH_STATE_NEW, "new", ETCD_E_AUTH_UNKNOWN)               /* has never caught up */      \
    X(AUTH_STATE_REPAIRING, "repairing", ETCD_E_AUTH_UNKNOWN)   /* has lost data */            \
    X(AUTH_STATE_RESTARTED, "restarted", ETCD_E_AUTH_UNKNOWN)   /* waits for way 1 or 2 */     \
    X(AUTH_STATE_CAUGHT_UP, "caught-up", ETCD_OK)               /* way 1 */                    \
    X(AUTH_STATE_LOCAL, "local", ETCD_OK)                       /* way 2 */                    \
    X(AUTH_STATE_FORK, "fork", ETCD_OK)                         /* way 3 */                    \
    X(AUTH_STATE_NO_AUTH, "no-auth", ETCD_E_NO_AUTH)            /* overrides the last three */ \
    X(AUTH_STATE_CORRUPT, "corrupt", ETCD_E_CORRUPT)            /* likewise */                 \
    X(AUTH_STATE_SUPERSEDED, "superseded", ETCD_E_AUTH_UNKNOWN) /* overrides any, until way 1 */

#define AUTH_STATE_CONSTANT(constant, name, refusal) constant,
enum auth_state { AUTH_STATES(AUTH_STATE_CONSTANT) };
#undef AUTH_STATE_CONSTANT

extern const struct node_module node_auth_state_module;

/* Call once, after recovery. */
void node_auth_state_begin(struct node *node);

/* The node has applied everything that its leader or source had at some time after the start. */
void node_auth_state_on_caught_up(struct node *node);

/* Closes a standby until it catches up again. Its minimum recovery point must have been raised,
 * which keeps it closed after a restart. */
void node_auth_state_on_superseded(struct node *node);

/* While it is held, a standby does not open in either of the first two ways. */
void node_auth_state_hold(struct node *node, bool is_held);

/* The auth_epoch of the applied state, whether or not that is known. */
uint64_t node_auth_epoch(const struct node *node);

/* Durably voids the `caught-up` file, before recovery. Blocks. Returns 0 or -errno. */
int node_auth_state_forget(struct node *node);

/* Whether this data directory has caught up in its present role, in this process or before. */
bool node_auth_state_has_ever_caught_up(const struct node *node);

/* Clients are served (or refused as "corrupt"), and the `caught-up` file is not being written. */
bool node_auth_state_is_settled(const struct node *node);

#endif

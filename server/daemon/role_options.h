/* role_options.h: what the role of a data directory (storage/disk/role.h) means for the flags of a
 * node.
 *
 * Pure; no state. */
#ifndef SERVER_DAEMON_ROLE_OPTIONS_H
#define SERVER_DAEMON_ROLE_OPTIONS_H

#include "base/error.h"
#include "server/daemon/options.h"
#include "server/node/node.h"
#include "storage/disk/role.h"

enum { ROLE_OPTIONS_TOKEN_BYTES_MAX = 4096 };

/* --initial-cluster-token: the founders of a cluster have ids that no member had before, and each
 * of them knows all. */
void role_options_token(const struct role *role, const struct options *flags,
                        char token[ROLE_OPTIONS_TOKEN_BYTES_MAX]);

/* A standby's data needs a cluster to follow. Without one it would wait for a leader for ever. */
bool role_options_lacks_source(const struct role *role, const struct options *flags);

/* `group` is --initial-cluster, which the result may borrow. `joins`: an existing cluster has just
 * added this member. */
struct start_mode role_options_start_mode(const struct role *role, const struct options *flags,
                                          const struct membership *group, bool joins);

/* A standby follows the cluster that its data is of, so --archive-cluster must not name another. */
enum exit_code role_options_check_cluster(const struct options *flags, uint64_t cluster_id,
                                          struct error *error) MUST_USE;

#endif

/* role_options.h: combines the node record (state/lifecycle/record.h) with the node's flags.
 *
 * Pure; no state. */
#ifndef SERVER_DAEMON_ROLE_OPTIONS_H
#define SERVER_DAEMON_ROLE_OPTIONS_H

#include "base/error.h"
#include "server/daemon/options.h"
#include "server/node/node.h"

enum { ROLE_OPTIONS_TOKEN_BYTES_MAX = 4096 };

/* Derives the cluster token from --initial-cluster-token. After a promotion it includes the first
 * term, so that the initial members compute the same, previously unused IDs. */
void role_options_token(const struct node_record *r, const struct options *flags,
                        char token[ROLE_OPTIONS_TOKEN_BYTES_MAX]);

/* Returns whether a standby's data has no source to follow; it would wait for a leader forever. */
bool role_options_lacks_source(const struct node_record *r, const struct options *flags);

/* Selects the start mode. `group` is --initial-cluster, which the result may borrow. */
struct start_mode role_options_start_mode(const struct node_record *r, const struct options *flags,
                                          const struct membership *group);

/* Checks that --archive-cluster, if set, names the cluster that the standby's data belongs to. */
enum exit_code role_options_check_cluster(const struct options *flags, uint64_t cluster_id,
                                          struct error *error) MUST_USE;

#endif

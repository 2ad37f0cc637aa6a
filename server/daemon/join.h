/* join.h: obtains the identity of a new member from an existing cluster.
 *
 * With --initial-cluster-state=existing, the operator has already added the member, which queries
 * the members in --initial-cluster. With --join, it asks the given members to add it. With --spare,
 * it waits until a member fails. With both flags it joins first, and becomes a spare if it is later
 * removed.
 *
 * Thread:   before the event loop runs. Blocks until it is done or a signal arrives. */
#ifndef SERVER_DAEMON_JOIN_H
#define SERVER_DAEMON_JOIN_H

#include "base/error.h"
#include "rpc/peer/join.h"
#include "server/daemon/daemon.h"

struct join {
    struct daemon_join as; /* as.cluster_id is 0 if no join was needed */
    struct membership cluster;
    struct peer_join_query query;
};

/* Returns whether the directory holds data, and therefore an identity. Damage is not checked here;
 * the node reports it. */
bool join_has_data(struct io *io, const char *data_dir);

/* Creates an empty data directory with a marker file, which records that the member was removed and
 * that --join no longer applies. */
bool join_mark_spare(const char *data_dir) MUST_USE;

/* Retries until the cluster accepts the member. Returns EXIT_CODE_OK immediately if the data
 * directory or --initial-cluster already determines its identity. Rejects an etcd data directory,
 * so that an empty cluster cannot replace its keys. `backoff` sleeps between attempts; if it
 * returns false, this gives up and sets *ret_gave_up. Always call join_done afterwards. */
enum exit_code join_cluster(struct join *join, struct io *io, const struct options *flags,
                            bool (*backoff)(void *owner, uint32_t ms), void *owner,
                            bool *ret_gave_up, struct error *error) MUST_USE;
void join_done(struct join *join);

#endif

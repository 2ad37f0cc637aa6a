/* join.h: how a blank member of an existing cluster learns its identity.
 *
 * With --initial-cluster-state=existing, the operator has already added the member, and it asks the
 * members of --initial-cluster. With --join it asks those members, which have it added. With
 * --spare it waits until a member is lost. With both, it joins first, and is a spare once it was
 * removed.
 *
 * Thread:   before the loop runs; blocking, but a signal ends it. */
#ifndef SERVER_DAEMON_JOIN_H
#define SERVER_DAEMON_JOIN_H

#include "base/error.h"
#include "rpc/peer/join.h"
#include "server/daemon/daemon.h"

struct join {
    struct daemon_join as; /* as.cluster_id 0: nobody needs to be asked */
    struct membership cluster;
    struct peer_join_query query;
};

/* Whether the directory has data. A member with data knows its identity. If something is wrong with
 * the data, the node reports it. */
bool join_has_data(struct io *io, const char *data_dir);

/* Makes a blank data directory with a mark: its member was removed, so --join counts no more. */
bool join_mark_spare(const char *data_dir) MUST_USE;

/* Also returns EXIT_CODE_OK when the data directory, or --initial-cluster, already has the answer.
 * A directory of etcd is not blank: an empty cluster must not take the place of its keys.
 * Asks again until the cluster has accepted the member. `rest` waits between two attempts; it
 * returns false to give up, and then *ret_gave_up is true. Call join_done in any case. */
enum exit_code join_ask(struct join *join, struct io *io, const struct options *flags,
                        bool (*rest)(void *owner, uint32_t ms), void *owner, bool *ret_gave_up,
                        struct error *error) MUST_USE;
void join_done(struct join *join);

#endif

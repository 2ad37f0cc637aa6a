/* join.h: obtains a member ID from a running cluster, on behalf of a blank node. join.c has the
 * steps.
 *
 * With --initial-cluster-state=existing, the operator has already added the member, which asks the
 * others in --initial-cluster. With --join or --if-empty=join, it asks to be added. With --spare,
 * it waits until a member fails; with both --join and --spare, it joins first, and becomes a spare
 * if it is later removed. A blank initial member asks too, once it knows that its cluster exists
 * (server/cluster/blank.h).
 *
 * A request to be added names the member that it is meant for, and any other node refuses it. Only
 * the URLs of --join and --spare may lead to any node.
 *
 * A member that has moved asks in the same way to be recorded at its new URL
 * (server/cluster/move.h).
 *
 * Owner:    the daemon (embedded), which registers it as a component.
 * Thread:   the event loop; each request runs in a job.
 * Errors:   if a cluster that the flags name refuses the node, it fails with EXIT_CODE_USAGE.
 *           Everything else is retried, including a request that is misdirected or held. */
#ifndef SERVER_DAEMON_JOIN_H
#define SERVER_DAEMON_JOIN_H

#include "base/component.h"
#include "server/daemon/daemon.h"
#include "server/daemon/initial_cluster.h"

struct join {
    /* Borrowed. */
    const struct daemon_options *options;
    struct node *node;
    const struct initial_cluster *cluster;
    struct wire_filter *filter;
    struct peer_join_query query;
    uint32_t round; /* requests so far */
    uint64_t next_ms;
    bool is_running;
    bool is_stopped;
    bool has_logged_refusal;
    /* Owned by the job while it runs. */
    struct io_job job;
    char url[PEER_URL_BYTES_MAX + 1];
    bool has_response;
    struct peer_join_response response;
    struct error error;
};

void join_open(struct join *j, const struct daemon_options *options, struct node *node,
               const struct initial_cluster *cluster, struct wire_filter *filter);

extern const struct component_ops join_component;

/* Whether --join or --spare names the cluster, so that a blank node needs no --initial-cluster. */
bool join_has_endpoints(const struct options *flags);

/* Call when the node begins to serve. Warns if it is its cluster's only member despite --join, as
 * happens after one start without the flag. */
void join_warn_if_alone(const struct options *flags, const struct node *node);

#endif

/* initial_cluster.h: reads the initial members from the flags or by discovery, and decides whether
 * this node is one of them or has to join them.
 *
 * Owner:    the daemon (embedded). The struct points into itself, so it must not be moved.
 * Thread:   before the event loop runs; blocking.
 * Errors:   an exit code, with a message for the operator in `error`. */
#ifndef SERVER_DAEMON_INITIAL_CLUSTER_H
#define SERVER_DAEMON_INITIAL_CLUSTER_H

#include "server/daemon/daemon.h"

struct initial_cluster {
    struct membership
        listed;              /* empty if discovery failed, and the data directory has the members */
    struct membership alone; /* just this node, with an ID that no cluster has */
    uint64_t listed_id;      /* the cluster ID that goes with `listed`; 0 if that is empty */
    /* Hashes of the token with this node's peer URLs, and with each listed member's; then 0. */
    uint64_t address_ids[RAFT_MEMBERS_MAX + 2];
    struct former_cluster former;
    /* This node's peer URLs, as the cluster records them: the list may spell them differently. */
    struct membership_urls own_peer;
    /* The peer URLs that it knows apart from the list: --join, --spare and `former`. */
    const char *contacts[2 * OPTIONS_URLS_MAX + RAFT_MEMBERS_MAX];
    uint32_t contact_count;
    bool only_joins;  /* the node is blank, and must not bootstrap */
    bool may_restore; /* --if-empty=restore applies */
    /* The initial members, or a standby's group. `alone` if only_joins, else `listed`. */
    const struct membership *members;
};

void initial_cluster_init(struct initial_cluster *c);
void initial_cluster_done(struct initial_cluster *c);

enum exit_code initial_cluster_read(struct initial_cluster *c, const struct daemon_options *options,
                                    struct error *error) MUST_USE;

/* Reads only `alone`, into an initialised membership. */
enum exit_code initial_cluster_read_alone(struct membership *alone, const struct options *o,
                                          struct error *error) MUST_USE;

#endif

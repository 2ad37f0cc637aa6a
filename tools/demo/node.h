/* node.h: server processes on loopback, for the demo and for the cluster in the foreground.
 *
 * Owner:    the nodes own their processes; stop a node before dropping it. When this program dies
 *           without stopping them, the kernel kills them.
 * Thread:   the main one, which started them (PR_SET_PDEATHSIG depends on the thread).
 * Bounds:   DEMO_NODE_COUNT nodes.
 * Errors:   false, after a line on stderr that says what happened and where the log is. */
#ifndef TOOLS_DEMO_NODE_H
#define TOOLS_DEMO_NODE_H

#include "base/assert.h"

#include <limits.h>
#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

enum { DEMO_NODE_COUNT = 3 };

struct demo_node {
    char name[8];
    uint16_t client_port;
    uint16_t peer_port;
    char endpoint[32]; /* such as 127.0.0.1:2379 */
    char data_dir[PATH_MAX];
    char log_path[PATH_MAX];
    pid_t pid; /* 0: not running */
};

struct demo_nodes {
    const char *server;    /* path of the server program */
    const char *directory; /* for data and logs */
    char initial[256];     /* value of --initial-cluster */
    struct demo_node items[DEMO_NODE_COUNT];
};

/* Sets names and paths, and finds free ports. `fixed_ports`: clients use 2379, 22379 and 32379, and
 * peers the port after each. Where one is taken, the next free port is used. */
bool demo_nodes_init(struct demo_nodes *nodes, const char *server, const char *directory,
                     bool fixed_ports) MUST_USE;

bool demo_node_start(struct demo_nodes *nodes, struct demo_node *node) MUST_USE;

/* Kills the process with SIGKILL and reaps it. */
void demo_node_kill(struct demo_node *node);

/* Sends SIGTERM to all nodes, so that they stop in parallel. Nodes that still run after ten seconds
 * get SIGKILL. */
void demo_nodes_stop(struct demo_nodes *nodes);

/* False when the process has ended by itself. The last lines of its log are then printed on
 * stderr. */
bool demo_node_is_alive(struct demo_node *node) MUST_USE;

struct demo_status {
    uint64_t member_id;
    uint64_t leader_id; /* 0: no leader known */
    uint64_t term;
    int64_t revision;
};

/* Asks the node for its status. False: it did not answer in time. */
bool demo_node_status(const struct demo_node *node, uint32_t timeout_ms,
                      struct demo_status *ret_status) MUST_USE;

/* The node that a running node takes for the leader, if that node agrees; otherwise NULL. */
struct demo_node *demo_nodes_leader(struct demo_nodes *nodes, uint64_t *ret_term);

#endif

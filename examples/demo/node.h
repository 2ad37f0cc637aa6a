/* node.h: manages server processes on loopback, for both modes of the demo.
 *
 * Owner:    the nodes own their processes; stop a node before dropping it. If this program dies
 *           without stopping them, the kernel kills them.
 * Thread:   the main thread, which started them (PR_SET_PDEATHSIG is tied to the parent thread).
 * Bounds:   DEMO_NODE_COUNT nodes.
 * Errors:   false, after printing the cause and the log's path on stderr. */
#ifndef EXAMPLES_DEMO_NODE_H
#define EXAMPLES_DEMO_NODE_H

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

/* Sets names and paths, and finds free ports. With `fixed_ports`, the client ports are 2379, 22379
 * and 32379, and each peer port is one higher. If a port is in use, the next free one is taken. */
bool demo_nodes_init(struct demo_nodes *nodes, const char *server, const char *directory,
                     bool fixed_ports) MUST_USE;

bool demo_node_start(struct demo_nodes *nodes, struct demo_node *node) MUST_USE;

/* Kills the process with SIGKILL and reaps it. */
void demo_node_kill(struct demo_node *node);

/* Sends SIGTERM to all nodes, so that they stop in parallel, and SIGKILL to any that are still
 * running after ten seconds. */
void demo_nodes_stop(struct demo_nodes *nodes);

/* Returns false if the process has exited, and then prints the tail of its log on stderr, except
 * after SIGKILL, which the log cannot explain. */
bool demo_node_is_alive(struct demo_node *node) MUST_USE;

struct demo_status {
    uint64_t member_id;
    uint64_t leader_id; /* 0: no leader known */
    uint64_t term;
    int64_t revision;
};

/* Requests the node's status. Returns false if it does not respond in time. */
bool demo_node_status(const struct demo_node *node, uint32_t timeout_ms,
                      struct demo_status *ret_status) MUST_USE;

/* Returns the running node that claims leadership in the highest term, or NULL. */
struct demo_node *demo_nodes_leader(struct demo_nodes *nodes, uint64_t *ret_term);

#endif

/* net.h: simulated TCP between hosts, with latency, bandwidth, packet loss and partitions.
 *
 * A host's kernel owns its sockets. It accepts connections while the process is paused, and closes
 * them immediately when the process dies. After a power loss they vanish silently, and a peer that
 * sends to them gets a reset once the host is back. Lost segments are retransmitted after 200 ms,
 * with exponential backoff. A connection times out after two minutes without a delivery.
 *
 * Owner: struct sim. Bounds: NET_SEND_BYTES_MAX in flight in each direction of a connection. */
#ifndef TESTS_SIM_NET_H
#define TESTS_SIM_NET_H

#include "base/io.h"
#include "base/prng.h"
#include "tests/sim/event.h"

struct sim;
struct sim_op;
struct sim_proc;

enum { NET_SEND_BYTES_MAX = 1 << 20, NET_LOST_US = 200000 };

/* One direction between two hosts. */
struct sim_link {
    struct prng rng;
    uint32_t blocked; /* the number of faults that block it */
    uint32_t base_us;
    uint32_t jitter_us;
    uint32_t slow_us;  /* latency added by a fault */
    uint32_t loss_ppm; /* segment loss rate, set by a fault */
    uint32_t bytes_per_ms;
    uint32_t flow_bytes_per_ms; /* what congestion control leaves each connection; 0: all */
    uint32_t send_bytes_max;    /* replaces NET_SEND_BYTES_MAX, unless 0 */
    uint64_t clogged_until_us;  /* all traffic is held until then */
    uint64_t free_us;           /* when the wire is free again */
};

struct sim_net {
    struct sim *sim;
    struct sim_link *links; /* host_count squared: from * host_count + to */
    struct list listeners;
    struct list conns;
};

void sim_net_init(struct sim_net *net, struct sim *sim);
void sim_net_done(struct sim_net *net); /* no process may be alive */

struct sim_link *sim_net_link(struct sim_net *net, uint32_t from, uint32_t to);

/* Resets the established connections between two hosts, at both ends. */
void sim_net_reset(struct sim_net *net, uint32_t a, uint32_t b);
/* The same, for only those that `from` has initiated. */
void sim_net_reset_dialled(struct sim_net *net, uint32_t from, uint32_t to);

enum sim_middlebox {
    MIDDLEBOX_PROXY, /* counts only data as activity, and resets both ends */
    MIDDLEBOX_NAT,   /* also counts the members' TCP keepalives, and silently drops later packets */
};

/* Applies a middlebox's idle timeout to all connections, once. */
void sim_net_expire_idle(struct sim_net *net, enum sim_middlebox kind, uint64_t timeout_us);

/* ---- socket calls (proc.c) ---- */

struct sim_sock;

int sim_net_listen(struct sim_proc *p, const struct io_addr *addr, struct io_addr *ret_bound);
int sim_net_accept(struct sim_proc *p, int fd, struct sim_op *op);
int sim_net_connect(struct sim_proc *p, const struct io_addr *addr, struct sim_op *op);
int sim_net_recv(struct sim_proc *p, int fd, struct sim_op *op);
int sim_net_send(struct sim_proc *p, int fd, struct slice bytes, struct sim_op *op);
void sim_net_shutdown(struct sim_proc *p, int fd);
void sim_net_close(struct sim_proc *p, int fd);

/* Deliver what is available to a ready accept or receive, which then waits again or finishes. */
void sim_net_run_accept(struct sim_op *op);
void sim_net_run_recv(struct sim_op *op);

/* Drops the network's references to an operation that its owner has abandoned. */
void sim_net_op_forget(struct sim_op *op);

/* Closes the sockets of a dead process. FINs and resets are sent only if its kernel is still
 * alive. */
void sim_net_proc_gone(struct sim_proc *p, bool kernel_lives);

#endif

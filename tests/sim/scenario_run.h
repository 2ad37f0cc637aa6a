/* scenario_run.h: a cluster and a few clients, which a scenario drives step by step (scenario*.c).
 *
 * Each function advances virtual time until it has its result, and calls sim_fail on a timeout.
 * After a failure all functions are no-ops, so the scenario can simply run to its end. Nodes are
 * numbered from 0, followed by the standbys.
 *
 * Lifetime: a run and its ops are valid until scenario_run_close. Only one run may be open.
 * Thread:   one.
 * Bounds:   SCENARIO_CALLS_MAX calls in flight per node. */
#ifndef TESTS_SIM_SCENARIO_RUN_H
#define TESTS_SIM_SCENARIO_RUN_H

#include "tests/sim/client.h"
#include "tests/sim/host.h"
#include "tests/sim/region.h"
#include "tests/sim/workload.h"

enum {
    SCENARIO_CALLS_MAX = 4096,
    SCENARIO_VALUE_BYTES = 64,
    SCENARIO_HEARTBEAT_MS = 100,
    SCENARIO_ELECTION_MS = 1000,
    SCENARIO_NO_NODE = SIM_DAEMONS_MAX,
};

struct scenario_run {
    struct sim *sim;
    struct prng rng; /* for choices that the scenario leaves to the seed */
    struct sim_client *clients[SIM_DAEMONS_MAX];
    uint32_t clients_open;
    struct list ops;
    uint64_t blocked[SIM_HOSTS_MAX]; /* blocked links: one bitmask of receivers per sender */
    struct workload *workload;
    const char *token;    /* sent with each call; NULL: none */
    uint32_t patience_ms; /* added to each call's timeout, which closes its connection */
};

struct scenario_run_options {
    uint64_t seed;
    uint32_t node_count;
    uint32_t spare_count; /* of those nodes */
    uint32_t standby_count;
    bool follows_members; /* as in sim_options */
    bool is_archived;
    bool has_witness;
    bool is_traced;
    bool is_logged;
    bool uses_defaults; /* as in sim_options */
};

/* Creates the cluster without starting its nodes. */
void scenario_run_open(struct scenario_run *s, const struct scenario_run_options *options);

/* Attach to and detach from an existing simulation, which continues afterwards. */
void scenario_run_enter(struct scenario_run *s, struct sim *sim);
void scenario_run_leave(struct scenario_run *s);

/* Returns false if the run failed. The simulation is then not torn down, and the process must
 * exit. */
bool scenario_run_close(struct scenario_run *s);

/* ---- time and assertions ---- */

bool scenario_has_failed(const struct scenario_run *s);
void scenario_advance(struct scenario_run *s, uint64_t for_ms);
void scenario_advance_us(struct scenario_run *s, uint64_t for_us);

/* Advances in steps of step_us until `condition` holds, so that a short step can stop in a state
 * that lasts for one round trip. `what` is the message in case of a timeout. */
void scenario_step_until(struct scenario_run *s, uint32_t step_us,
                         bool (*condition)(struct scenario_run *s), const char *what);

/* Fails the scenario with this message unless `holds` is true. Returns `holds`. */
bool scenario_expect(struct scenario_run *s, bool holds, const char *format, ...)
    PRINTF_FORMAT(3, 4);

/* ---- the cluster ---- */

struct sim_host *scenario_host(struct scenario_run *s, uint32_t node);

/* Starts all nodes within a few hundred milliseconds, and waits until all are serving. */
void scenario_start(struct scenario_run *s);

/* Starts stopped nodes, resumes paused ones and restores all links. Waits until the nodes have
 * converged and follow one leader. */
void scenario_heal(struct scenario_run *s);

/* Waits until a majority follows the leader of the highest term, and returns it (0 after a
 * failure). */
uint32_t scenario_leader(struct scenario_run *s);
/* Waits until a node other than `node` leads. */
uint32_t scenario_leader_except(struct scenario_run *s, uint32_t node);
/* Returns some node that is neither a nor b. */
uint32_t scenario_other(struct scenario_run *s, uint32_t a, uint32_t b);
/* Returns the highest term on any node. It increases with every election, and only then. */
uint64_t scenario_term(struct scenario_run *s);
void scenario_wait_serving(struct scenario_run *s, uint32_t node);
/* Waits until the process has exited with this code, which counts as expected from now on. */
void scenario_wait_exit(struct scenario_run *s, uint32_t node, enum exit_code code);
/* Shuts the node down, starts it and waits until it serves. It must have flushed all that it had
 * applied. */
void scenario_restart_flushed(struct scenario_run *s, uint32_t node);
/* Waits until the node has applied everything that any node has. */
void scenario_wait_caught_up(struct scenario_run *s, uint32_t node);
/* Operates the standbys until `condition` holds. `what` is the message in case of a timeout. */
void scenario_wait_region(struct scenario_run *s, struct region *region,
                          bool (*condition)(struct scenario_run *s), const char *what);
uint64_t scenario_snapshots_received(struct scenario_run *s,
                                     uint32_t node); /* since the node started */

/* ---- faults ---- */

void scenario_block(struct scenario_run *s, uint32_t from, uint32_t to);
/* Partitions the node from all other nodes, in both directions. Clients still reach it. */
void scenario_isolate(struct scenario_run *s, uint32_t node);
void scenario_unblock_all(struct scenario_run *s);
void scenario_start_node(struct scenario_run *s, uint32_t node); /* does not wait until it serves */
void scenario_stall_disk(struct scenario_run *s, uint32_t node, uint64_t for_ms);
/* Delays the completion of the node's next job in that pool, once it has run. Returns false if
 * none appears. */
bool scenario_delay_job(struct scenario_run *s, uint32_t node, enum io_pool pool, uint64_t for_ms);

/* ---- clients: one connection per node ---- */

struct scenario_response {
    bool is_ok;
    bool is_unknown; /* the request may or may not have taken effect */
    enum grpc_status status;
    char text[SIM_CALL_TEXT_BYTES];
    int64_t revision; /* from the response's header */
    uint64_t term;    /* likewise */
    bool is_standby;  /* from a StandbyResponse */
    int64_t count;    /* of keys read */
    int64_t mod_revision;
    int64_t version; /* of the first key */
    char value[SCENARIO_VALUE_BYTES];
};

struct scenario_op {
    struct scenario_run *scenario_run;
    struct list link;
    struct sim_call call;
    uint32_t node;
    bool is_done;
    uint64_t began_us;
    uint64_t ended_us;
    void (*done)(struct scenario_op *op); /* optional; set by the caller */
    void *owner;
    struct scenario_response response;
    uint8_t request[]; /* encoded */
};

/* Starts a call of any method. */
struct scenario_op *scenario_begin(struct scenario_run *s, uint32_t node, const char *path,
                                   const ProtobufCMessage *message);
struct scenario_op *scenario_begin_put(struct scenario_run *s, uint32_t node, const char *key,
                                       const char *value);
struct scenario_op *scenario_begin_get(struct scenario_run *s, uint32_t node, const char *key);
/* Starts a transaction without compares that reads `get_key` at `get_revision`, then puts. */
struct scenario_op *scenario_begin_txn(struct scenario_run *s, uint32_t node, const char *get_key,
                                       int64_t get_revision, const char *put_key,
                                       const char *value);
struct scenario_op *scenario_begin_delete(struct scenario_run *s, uint32_t node, const char *key,
                                          const char *end);
struct scenario_op *scenario_begin_compact(struct scenario_run *s, uint32_t node, int64_t revision,
                                           bool physical);

/* Reconnects to all nodes that are not retired, which must be up. Call it after faults, so that no
 * request is sent on a dead connection. */
void scenario_reconnect(struct scenario_run *s);

/* Waits until the op completes or times out. */
const struct scenario_response *scenario_await(struct scenario_run *s, struct scenario_op *op);

/* Synchronous calls, which must succeed. */
int64_t scenario_put(struct scenario_run *s, uint32_t node, const char *key, const char *value);
int64_t scenario_delete(struct scenario_run *s, uint32_t node, const char *key);
struct scenario_response scenario_get(struct scenario_run *s, uint32_t node, const char *key);
struct scenario_response scenario_get_at(struct scenario_run *s, uint32_t node, const char *key,
                                         int64_t revision);
struct scenario_response scenario_get_serializable(struct scenario_run *s, uint32_t node,
                                                   const char *key);
struct scenario_response scenario_get_streamed(struct scenario_run *s, uint32_t node,
                                               const char *key);
void scenario_compact(struct scenario_run *s, uint32_t node, int64_t revision);
/* Writes enough that the leader discards the entries that an absent member needs, also from
 * memory. */
void scenario_write_bulk(struct scenario_run *s, uint32_t node);

/* ---- concurrent workload ---- */

/* Starts the default workload. No other client may write while it runs, because its history must
 * contain all writes. */
void scenario_load(struct scenario_run *s);
void scenario_load_uncompacted(struct scenario_run *s); /* the same, without compactions */
/* Stops the workload, checks its history and closes it. */
void scenario_load_end(struct scenario_run *s);

#endif

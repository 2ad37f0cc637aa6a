/* scenario_run.h: a cluster and a few clients for a story that is told step by step (scenario*.c).
 *
 * Each function lets virtual time pass until its result is reached, and reports a failure
 * (sim_fail) if that takes too long. After a failure none of the functions does anything, and the
 * story may run on to its end. Nodes are counted from 0, and behind them the standbys.
 *
 * Owner:  scenario_run_open .. scenario_run_close, one at a time. An op lives until
 * scenario_run_close. Thread: one. Bounds: SCENE_CALLS_MAX calls in flight to one node. */
#ifndef TESTS_SIM_SCENARIO_RUN_H
#define TESTS_SIM_SCENARIO_RUN_H

#include "tests/sim/client.h"
#include "tests/sim/host.h"
#include "tests/sim/workload.h"

enum {
    SCENE_CALLS_MAX = 4096,
    SCENE_VALUE_BYTES = 64,
    SCENE_HEARTBEAT_MS = 100,
    SCENE_ELECTION_MS = 1000,
    SCENE_NOBODY = SIM_DAEMONS_MAX, /* no node */
};

struct scenario_run {
    struct sim *sim;
    struct prng chance; /* for choices that the story leaves to the seed */
    struct sim_client *clients[SIM_DAEMONS_MAX];
    uint32_t clients_open;
    struct list ops;
    uint64_t blocked[SIM_HOSTS_MAX]; /* blocked links: one word per sender, one bit per receiver */
    struct workload *workload;
    const char *token; /* sent with each call; NULL: none */
};

struct scenario_run_options {
    uint64_t seed;
    uint32_t node_count;
    uint32_t standby_count;
    bool follows_members; /* as in sim_options */
    bool is_archived;
    bool is_traced;
    bool is_logged;
    bool is_plain; /* as in sim_options */
};

/* Creates the cluster without starting its nodes. */
void scenario_run_open(struct scenario_run *s, const struct scenario_run_options *options);

/* For a story in a world that exists, and goes on behind it. */
void scenario_run_enter(struct scenario_run *s, struct sim *sim);
void scenario_run_leave(struct scenario_run *s);

/* False: something failed. Then the world is not taken apart, and the process has to end. */
bool scenario_run_close(struct scenario_run *s);

/* ---- time and what holds ---- */

bool scenario_run_has_failed(const struct scenario_run *s);
void scenario_run_run(struct scenario_run *s, uint64_t for_ms);
void scenario_run_run_us(struct scenario_run *s, uint64_t for_us);

/* If holds is false, the story ends here with this message. Returns holds. */
bool scenario_run_expect(struct scenario_run *s, bool holds, const char *format, ...)
    PRINTF_FORMAT(3, 4);

/* ---- the cluster ---- */

struct sim_host *scenario_run_host(struct scenario_run *s, uint32_t node);

/* Starts all nodes within a few hundred milliseconds, and waits until all serve. */
void scenario_run_start(struct scenario_run *s);

/* Starts every node that is off or down, restores every link and resumes every paused node. Waits
 * until all nodes are equal and follow one leader. */
void scenario_run_heal(struct scenario_run *s);

/* The leader of the highest term, once a majority follows it. 0 after a failure. */
uint32_t scenario_run_leader(struct scenario_run *s);
/* Waits until a node other than `node` leads. */
uint32_t scenario_run_leader_but(struct scenario_run *s, uint32_t node);
/* Returns some node that is neither a nor b. */
uint32_t scenario_run_other(struct scenario_run *s, uint32_t a, uint32_t b);
/* The highest term that any node knows: it rises with every election, and only then. */
uint64_t scenario_run_term(struct scenario_run *s);
void scenario_run_wait_serving(struct scenario_run *s, uint32_t node);
/* Waits until the process has ended with this code, which counts as expected from now on. */
void scenario_run_wait_exit(struct scenario_run *s, uint32_t node, enum exit_code code);
/* Waits until the node has applied everything that any node has. */
void scenario_run_wait_caught_up(struct scenario_run *s, uint32_t node);
uint64_t scenario_run_snapshots_received(struct scenario_run *s,
                                         uint32_t node); /* since its start */

/* ---- faults ---- */

void scenario_run_block(struct scenario_run *s, uint32_t from, uint32_t to);
/* Cuts the node off from all other nodes, in both directions; clients still reach it. */
void scenario_run_isolate(struct scenario_run *s, uint32_t node);
void scenario_run_join(struct scenario_run *s);
void scenario_run_start_node(struct scenario_run *s,
                             uint32_t node); /* powered on; it need not serve yet */
void scenario_run_stall_disk(struct scenario_run *s, uint32_t node, uint64_t for_ms);

/* ---- clients: one connection a node ---- */

struct scenario_run_answer {
    bool is_ok;
    bool is_unknown; /* the client cannot know whether it was done or refused */
    enum grpc_status status;
    char text[SIM_CALL_TEXT_BYTES];
    int64_t revision; /* from the response's header */
    int64_t count;    /* of keys read */
    int64_t mod_revision;
    int64_t version; /* of the one key */
    char value[SCENE_VALUE_BYTES];
};

struct scenario_run_op {
    struct scenario_run *scenario_run;
    struct list link;
    struct sim_call call;
    uint32_t node;
    bool is_done;
    uint64_t began_us;
    uint64_t ended_us;
    void (*done)(struct scenario_run_op *op); /* NULL, or set by the caller that began the op */
    void *owner;
    struct scenario_run_answer answer;
    uint8_t request[]; /* encoded */
};

/* Any call: its path, and its request. */
struct scenario_run_op *scenario_run_begin(struct scenario_run *s, uint32_t node, const char *path,
                                           const ProtobufCMessage *message);
struct scenario_run_op *scenario_run_begin_put(struct scenario_run *s, uint32_t node,
                                               const char *key, const char *value);
struct scenario_run_op *scenario_run_begin_get(struct scenario_run *s, uint32_t node,
                                               const char *key);
/* Begins one transaction without compares that reads `get_key` as of that revision, then puts. */
struct scenario_run_op *scenario_run_begin_txn(struct scenario_run *s, uint32_t node,
                                               const char *get_key, int64_t get_revision,
                                               const char *put_key, const char *value);
struct scenario_run_op *scenario_run_begin_delete(struct scenario_run *s, uint32_t node,
                                                  const char *key, const char *end);
struct scenario_run_op *scenario_run_begin_compact(struct scenario_run *s, uint32_t node,
                                                   int64_t revision, bool physical);

/* Makes new connections to all nodes, which must be up. Used after faults, so that no request meets
 * a dead connection. */
void scenario_run_reconnect(struct scenario_run *s);

/* Waits until the op is answered or its time is over. */
const struct scenario_run_answer *scenario_run_end(struct scenario_run *s,
                                                   struct scenario_run_op *op);

/* Begins and ends a call that is expected to succeed. */
int64_t scenario_run_put(struct scenario_run *s, uint32_t node, const char *key, const char *value);
int64_t scenario_run_delete(struct scenario_run *s, uint32_t node, const char *key);
struct scenario_run_answer scenario_run_get(struct scenario_run *s, uint32_t node, const char *key);
struct scenario_run_answer scenario_run_get_at(struct scenario_run *s, uint32_t node,
                                               const char *key, int64_t revision);
struct scenario_run_answer scenario_run_get_serializable(struct scenario_run *s, uint32_t node,
                                                         const char *key);
struct scenario_run_answer scenario_run_get_streamed(struct scenario_run *s, uint32_t node,
                                                     const char *key);
void scenario_run_compact(struct scenario_run *s, uint32_t node, int64_t revision);
/* Writes so much that the log no longer reaches back to an absent member, in the leader's memory
 * either. */
void scenario_run_write_much(struct scenario_run *s, uint32_t node);

/* ---- many clients at once ---- */

/* Starts the usual workload. No other client may write during it, since its history must contain
 * all writes. */
void scenario_run_load(struct scenario_run *s);
void scenario_run_load_uncompacted(struct scenario_run *s); /* the same, but all history stays */
/* Stops and ends the workload, and judges its history. */
void scenario_run_load_end(struct scenario_run *s);

#endif

/* fault_internal.h: the runtime state of a planned fault. Shared by fault*.c only. */
#ifndef TESTS_SIM_FAULT_INTERNAL_H
#define TESTS_SIM_FAULT_INTERNAL_H

#include "server/cluster/change.h"
#include "server/cluster/transfer.h"
#include "server/node/node.h"
#include "tests/sim/fault.h"

enum { FAULT_CHANGES_MAX = 4 };

/* fault_members.c: a requested membership change or leadership transfer. */
struct fault_change {
    bool is_in_flight;
    bool is_done;
    bool must_succeed; /* the change replaces a member that lost its disk */
    uint64_t gone_id;
    struct sim_host *replacement;
    struct member_change_request request;
    struct member_change changes[FAULT_CHANGES_MAX];
    struct node_transfer transfer;
    struct node *node; /* the node that received the request */
    uint32_t tries;
};

struct fault_state {
    struct sim_nemesis *nemesis;
    const struct sim_fault *fault;
    struct prng rng;
    struct event begin;
    struct event step; /* for faults with several steps */
    uint64_t late_us;
    struct event end;
    bool has_begun;
    uint32_t nodes;  /* the nodes that were actually targeted */
    uint64_t *links; /* the links that it blocked: one bitmask per host */
    struct fault_change change;
    uint32_t stage; /* fault_snapshot.c */
};

struct sim_nemesis {
    struct sim *sim;
    struct sim_plan plan;
    struct fault_state planned[SIM_FAULTS_MAX];
};

/* fault.c */
struct sim_host *fault_host(const struct fault_state *p, uint32_t i);
struct sim_host *fault_host_of(const struct fault_state *p, uint64_t id); /* NULL: none */
uint32_t fault_node_count(const struct fault_state *p);
bool fault_targets(const struct fault_state *p, uint32_t i);
void fault_block(struct fault_state *p, uint32_t from, uint32_t to);
void fault_block_both(struct fault_state *p, uint32_t a, uint32_t b);
void fault_unblock_all(struct fault_state *p);

/* fault_damage.c */
void fault_damage(struct fault_state *p, struct sim_host *h);

/* fault_budget.c: whether a majority of the voters stays intact in every current and future
 * configuration, if `h` is damaged too, or if `leader` receives p's membership change. */
bool fault_may_damage(const struct fault_state *p, const struct sim_host *h);
bool fault_may_request(const struct fault_state *p, const struct sim_host *leader);

/* fault_snapshot.c */
void fault_snapshot_begin(struct fault_state *p);
void fault_snapshot_on_step(struct fault_state *p);

/* fault_members.c */
void fault_change_init(struct fault_state *p);
void fault_change_begin(struct fault_state *p);
void fault_change_on_step(struct fault_state *p);
void fault_change_cancel(struct fault_state *p);
bool fault_change_continues(const struct fault_state *p); /* true if it outlasts the fault */

#endif

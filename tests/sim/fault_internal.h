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

struct planned {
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
    struct planned planned[SIM_FAULTS_MAX];
};

/* fault.c */
struct sim_host *fault_host(const struct planned *p, uint32_t i);
uint32_t fault_node_count(const struct planned *p);
bool fault_targets(const struct planned *p, uint32_t i);
struct sim_host *fault_leader(const struct planned *p); /* NULL: there is no leader */
void fault_block(struct planned *p, uint32_t from, uint32_t to);
void fault_block_both(struct planned *p, uint32_t a, uint32_t b);
void fault_unblock_all(struct planned *p);

/* fault_damage.c */
void fault_damage(struct planned *p, struct sim_host *h);

/* Returns true if at most a minority of the voters would be damaged, in `next` (if not NULL) and in
 * every configuration in use. `h`, if not NULL, is counted as damaged too. */
bool fault_may_damage(const struct planned *p, const struct sim_host *h,
                      const struct raft_config *next);

/* fault_snapshot.c */
void fault_snapshot_begin(struct planned *p);
void fault_snapshot_on_step(struct planned *p);

/* fault_members.c */
void fault_change_init(struct planned *p);
void fault_change_begin(struct planned *p);
void fault_change_on_step(struct planned *p);
void fault_change_cancel(struct planned *p);
bool fault_change_continues(const struct planned *p); /* true if it outlasts the fault */

#endif

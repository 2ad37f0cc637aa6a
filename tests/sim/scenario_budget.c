/* The simulator's own damage budget (fault_budget.c). Each scenario tries to exceed it through a
 * configuration that no running node has yet. The damage is latent, so the leader cannot object. */
#include "server/node/inspect.h"
#include "tests/sim/check.h"
#include "tests/sim/fault.h"
#include "tests/sim/scenario.h"

enum {
    STEP_US = 20,
    CHANGE_US = 3000000,
    REQUEST_US = 250000, /* from the start of a membership fault to its first request */
    DOWN_US = 1000,
    KEY_TREE = 1,  /* the size of a FAULT_ROW */
    ANY_VOTER = 1, /* the size of a FAULT_MEMBER_DEMOTE */
    NEW_ID = 100,
    SCRUB_MS = 5000,
};

static uint32_t host_count(const struct scenario_run *s)
{
    return s->sim->options.node_count;
}

static uint32_t all_hosts(const struct scenario_run *s)
{
    return (1u << host_count(s)) - 1;
}

/* Gives every store a row to damage. Returns the leader. */
static uint32_t start(struct scenario_run *s)
{
    for (uint32_t i = 0; i < host_count(s); i++)
        scenario_host(s, i)->flags.scrub_interval_ms = SCRUB_MS;
    scenario_start(s);
    scenario_put(s, scenario_leader(s), "key", "value");
    for (uint32_t i = 0; i < host_count(s); i++) {
        scenario_wait_caught_up(s, i);
        scenario_restart_flushed(s, i);
    }
    scenario_heal(s);
    return scenario_leader(s);
}

/* ---- plans ---- */

static void plan_demotion(struct scenario_run *s, struct sim_plan *plan)
{
    plan->faults[plan->count++] = (struct sim_fault){
        .at_us = s->sim->now_us,
        .for_us = CHANGE_US,
        .kind = FAULT_MEMBER_DEMOTE,
        .size = ANY_VOTER,
    };
}

/* Damages as many of `nodes` as the budget allows, and then starts all of them. */
static void plan_damage(struct scenario_run *s, struct sim_plan *plan, uint64_t after_us,
                        uint32_t nodes)
{
    plan->faults[plan->count++] = (struct sim_fault){
        .at_us = s->sim->now_us + after_us,
        .for_us = DOWN_US,
        .kind = FAULT_ROW,
        .nodes = nodes,
        .size = KEY_TREE,
    };
}

static bool has_voter(const struct raft_config *config, uint64_t id)
{
    for (uint32_t i = 0; i < config->member_count; i++)
        if (config->members[i].id == id)
            return config->members[i].roles & RAFT_VOTER;
    return false;
}

/* Returns the number of damaged voters in the applied configuration. */
static uint32_t expect_intact_majority(struct scenario_run *s)
{
    const struct raft_config *config = sim_check_config(s->sim);
    uint32_t voters = 0, damaged = 0;
    for (uint32_t i = 0; i < host_count(s); i++) {
        const struct sim_host *h = scenario_host(s, i);
        bool is_voter = has_voter(config, h->member_id);
        voters += is_voter;
        damaged += is_voter && h->damage != DAMAGE_NONE;
    }
    scenario_expect(s, 2 * damaged < voters, "%u of %u voters are damaged", damaged, voters);
    return damaged;
}

static bool is_repaired(struct scenario_run *s)
{
    return sim_check_is_repaired(s->sim);
}

static void plan_run(struct scenario_run *s, const struct sim_plan *plan)
{
    if (scenario_has_failed(s))
        return;
    struct sim_nemesis *nemesis = sim_nemesis_new(s->sim, plan);
    uint32_t damaged = 0;
    for (uint64_t us = 0; us < CHANGE_US && !scenario_has_failed(s); us += DOWN_US) {
        scenario_advance_us(s, DOWN_US);
        damaged += expect_intact_majority(s);
    }
    sim_nemesis_free(nemesis);
    scenario_expect(s, damaged > 0, "the budget allowed no damage at all");
    scenario_heal(s);
    scenario_step_until(s, DOWN_US, is_repaired, "the damage was not repaired");
}

/* ---- scenarios ---- */

/* Five voters tolerate two damaged ones, but the four that the request leaves do not. */
static void test_pending_request(struct scenario_run *s)
{
    struct sim_plan plan = { .count = 0 };
    uint32_t leader = start(s);
    plan_demotion(s, &plan);
    plan_damage(s, &plan, REQUEST_US + 1, all_hosts(s) & ~(1u << leader));
    plan_run(s, &plan);
}

/* With one of four voters damaged, each demotion is within the budget, but both are not. */
static void test_queued_request(struct scenario_run *s)
{
    struct sim_plan plan = { .count = 0 };
    uint32_t leader = start(s);
    plan_demotion(s, &plan);
    plan_demotion(s, &plan);
    plan_damage(s, &plan, REQUEST_US - 1, all_hosts(s) & ~(1u << leader));
    plan_run(s, &plan);
}

static bool is_change_appended(struct scenario_run *s)
{
    for (uint32_t i = 0; i < host_count(s); i++) {
        const struct node_debug_state *node = sim_host_inspect(scenario_host(s, i));
        if (node && raft_config_in_force(node->raft).index > raft_commit_index(node->raft))
            return true;
    }
    return false;
}

/* The demotion is only in the journals of stopped nodes, and is committed when they return. */
static void test_stopped_nodes(struct scenario_run *s)
{
    struct sim_plan demotion = { .count = 0 }, damage = { .count = 0 };
    start(s);
    plan_demotion(s, &demotion);
    struct sim_nemesis *nemesis = sim_nemesis_new(s->sim, &demotion);
    scenario_step_until(s, STEP_US, is_change_appended, "the demotion was not appended");
    sim_nemesis_free(nemesis);
    for (uint32_t i = 0; i < host_count(s); i++)
        scenario_isolate(s, i);
    scenario_advance(s, SCENARIO_HEARTBEAT_MS);
    for (uint32_t i = 0; i < host_count(s); i++)
        sim_host_kill(scenario_host(s, i));
    scenario_unblock_all(s);
    plan_damage(s, &damage, 0, all_hosts(s));
    plan_run(s, &damage);
}

static bool has_learner_caught_up(struct scenario_run *s)
{
    for (uint32_t i = 0; i < host_count(s); i++) {
        const struct node_debug_state *node = sim_host_inspect(scenario_host(s, i));
        if (node && node->member_id == NEW_ID)
            return node->state->applied.index == sim_check_applied(s->sim);
    }
    return false;
}

/* A damaged learner costs nothing until the leader promotes it. */
static void test_promotion(struct scenario_run *s)
{
    struct sim_plan plan = { .count = 0 };
    uint32_t leader = start(s);
    uint32_t learner = scenario_other(s, leader, leader);
    if (scenario_has_failed(s))
        return;
    struct sim_host *h = scenario_host(s, learner);
    struct member_change removal = { .type = MEMBER_REMOVE, .id = h->member_id };
    struct member_change addition = { .type = MEMBER_ADD_LEARNER,
                                      .id = NEW_ID,
                                      .peer = { 1, { h->peer_urls[0] } },
                                      .auto_promote = AUTO_PROMOTE_YES };
    uint64_t cluster_id = sim_host_inspect(h)->cluster_id;
    sim_host_kill(h);
    sim_host_retire(h);
    sim_host_assign_member(h, cluster_id, NEW_ID);
    scenario_expect(s, scenario_change_both(s, leader, removal, addition) == ETCD_OK,
                    "cannot replace a member");
    scenario_start_node(s, learner);
    scenario_step_until(s, STEP_US, has_learner_caught_up, "the learner did not catch up");
    sim_host_terminate(h); /* flushes the row */
    scenario_wait_exit(s, learner, EXIT_CODE_OK);
    plan_damage(s, &plan, 0, all_hosts(s) & ~(1u << leader));
    plan_run(s, &plan);
}

const struct scenario scenarios_of_budgets[] = {
    { "budget-pending", "injected damage allows for a change that is not appended yet",
      test_pending_request, .nodes = 5 },
    { "budget-queued", "a requested change allows for those ahead of it", test_queued_request,
      .nodes = 4 },
    { "budget-stopped", "injected damage allows for the logs of stopped nodes", test_stopped_nodes,
      .nodes = 5 },
    { "budget-promotion", "injected damage allows for automatic promotions", test_promotion,
      .nodes = 4 },
    { 0 },
};

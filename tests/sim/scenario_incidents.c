/* Incidents across elections, snapshots and power failures. */
#include <stdio.h>

#include "proto/pb_value.h"
#include "state/machine/incident.h"
#include "state/machine/repair.h"
#include "tests/sim/scenario.h"

enum { KEYS = 60, DETECTION_MS = 20000 };

static const char *key_of(uint32_t number)
{
    static char key[32];
    snprintf(key, sizeof key, "board/%u", number);
    return key;
}

static void expect_incident(struct scenario_run *s, int64_t first, int64_t last)
{
    scenario_advance(s, DETECTION_MS);
    for (uint32_t n = 0; n < s->sim->options.node_count && !scenario_has_failed(s); n++) {
        const struct incidents *list = node_incidents(daemon_node(scenario_host(s, n)->daemon));
        const struct incident *i = list->items;
        uint32_t count = 0; /* the overwrites of scenario_write_bulk may be listed after it */
        for (uint32_t k = 0; k < list->count; k++)
            count += i[k].counts[INCIDENT_DELETIONS] > 0;
        scenario_expect(s,
                        count == 1 && i->counts[INCIDENT_KEYS] == KEYS &&
                            (i->flags & ~(uint32_t)INCIDENT_REPEATED) == INCIDENT_ALERT &&
                            i->extent.first_revision == first && i->extent.last_revision == last,
                        "node %u has %u incidents with deletions, the first with %u keys", n, count,
                        (unsigned)i->counts[INCIDENT_KEYS]);
    }
}

static uint32_t start_and_fill(struct scenario_run *s)
{
    scenario_start(s);
    uint32_t leader = scenario_leader(s);
    for (uint32_t i = 0; i < KEYS; i++)
        scenario_put(s, leader, key_of(i), "post");
    return leader;
}

static void test_failover(struct scenario_run *s)
{
    uint32_t leader = start_and_fill(s);
    uint64_t kill_at = 5 + prng_below(&s->rng, KEYS - 10);
    int64_t first = scenario_delete(s, leader, key_of(0)), last = first;
    for (uint32_t i = 1; i < KEYS && !scenario_has_failed(s); i++) {
        scenario_advance(s, 300);
        if (i == kill_at) {
            sim_host_kill(scenario_host(s, leader));
            leader = scenario_leader_except(s, leader);
        }
        last = scenario_delete(s, leader, key_of(i));
    }
    scenario_advance(s, DETECTION_MS);
    scenario_write_bulk(s, leader);
    scenario_heal(s);
    expect_incident(s, first, last);
    for (uint32_t n = 0; n < s->sim->options.node_count && !scenario_has_failed(s); n++) {
        sim_host_cut_power(scenario_host(s, n));
        sim_host_power_on(scenario_host(s, n));
    }
    scenario_heal(s);
    expect_incident(s, first, last);
}

static void test_background_delete(struct scenario_run *s)
{
    const struct keyspace_slices slow = { .delete_keys = 4,
                                          .background_keys_min = 1,
                                          .pause_ms = 150 };
    for (uint32_t n = 0; n < s->sim->options.node_count; n++)
        scenario_host(s, n)->slices = slow;
    uint32_t leader = start_and_fill(s);
    if (scenario_has_failed(s))
        return;
    struct node *node = daemon_node(scenario_host(s, leader)->daemon);
    struct scenario_op *op = scenario_begin_delete(s, leader, "board/", "board0");
    for (int i = 0; i < 5; i++)
        scenario_put(s, leader, "other", "value");
    int64_t revision = scenario_await(s, op)->revision;
    scenario_expect(s, node_counters(node).background_deletes == 1, "no background delete");
    expect_incident(s, revision, revision);
}

static int64_t repair(struct scenario_run *s, uint32_t node, const char *key)
{
    Etcdserverpb__PutRequest put = ETCDSERVERPB__PUT_REQUEST__INIT;
    Etcdserverpb__RequestOp op = ETCDSERVERPB__REQUEST_OP__INIT;
    Etcdserverpb__TxnRequest txn = ETCDSERVERPB__TXN_REQUEST__INIT;
    put.key = pb_of_slice(slice_of_text(key));
    op.request_case = ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_PUT;
    op.request_put = &put;
    txn.success = (Etcdserverpb__RequestOp *[]){ &op };
    txn.n_success = 1;
    const struct scenario_response *response =
        scenario_await(s, scenario_begin(s, node, "/holdfastpb.Operations/Repair", &txn.base));
    scenario_expect(s, response->is_ok, "the repair failed: %s", response->text);
    return sim_host_inspect(scenario_host(s, node))->state->revision;
}

/* One member is down meanwhile, and catches up from a snapshot. */
static void test_repairs(struct scenario_run *s)
{
    uint32_t leader = start_and_fill(s), away = (leader + 1) % 3, follower = (leader + 2) % 3;
    int64_t revisions[KEYS] = {};
    sim_host_kill(scenario_host(s, away));
    for (uint32_t i = 0; i < KEYS && !scenario_has_failed(s); i++) {
        revisions[i] = repair(s, follower, key_of(i));
        scenario_put(s, leader, "other", "value");
    }
    scenario_advance(s, DETECTION_MS);
    if (scenario_has_failed(s))
        return;
    scenario_expect(s, node_incidents(daemon_node(scenario_host(s, leader)->daemon))->count == 0,
                    "the repairs are listed as an incident");
    scenario_write_bulk(s, leader);
    scenario_heal(s);
    sim_host_cut_power(scenario_host(s, follower));
    sim_host_power_on(scenario_host(s, follower));
    scenario_heal(s);
    scenario_advance(s, DETECTION_MS);
    for (uint32_t n = 0; n < 3 && !scenario_has_failed(s); n++) {
        const struct repairs *r = node_repairs(daemon_node(scenario_host(s, n)->daemon));
        for (uint32_t i = 0; i < KEYS; i++)
            scenario_expect(s, repairs_have(r, revisions[i]) && !repairs_have(r, revisions[i] + 1),
                            "node %u has the wrong mark for repair %u", n, i);
    }
}

const struct scenario scenarios_of_incidents[] = {
    { "incident-failover", "a burst that spans an election is one alert, which every member keeps",
      test_failover, .nodes = 3 },
    { "incident-background", "a background delete is an incident of one revision",
      test_background_delete, .nodes = 3 },
    { "incident-repairs", "repairs are no incident, and every member keeps their marks",
      test_repairs, .nodes = 3 },
    { 0 },
};

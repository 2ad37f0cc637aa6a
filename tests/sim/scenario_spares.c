/* Automatic replacement of failed members by spares (--replace-after), and when it must not
 * happen. */
#include "server/cluster/change.h"
#include "server/cluster/spare.h"
#include "server/node/inspect.h"
#include "state/members/membership_change.h"
#include "tests/sim/scenario.h"

enum { REPLACE_AFTER_MS = 10000, OFFER_MS = 1000, LONG_MS = 4 * REPLACE_AFTER_MS };

/* A spare that is offered but never started, so a replacement never completes. */
struct offered {
    uint64_t id;
    const char *zone;
    const char *url;
};

static const struct offered no_spares[] = { { 0 } };

static void start(struct scenario_run *s, const char *const zones[])
{
    for (uint32_t i = 0; i < s->sim->options.node_count; i++) {
        struct options *flags = &scenario_host(s, i)->flags;
        flags->replace_after_ms = REPLACE_AFTER_MS;
        flags->zone = zones[i];
    }
    scenario_start(s);
}

/* Calls a function on the leader's node, in the context of its process. */
static void with_leader(struct scenario_run *s, void (*run)(struct node *node, const void *what),
                        const void *what)
{
    struct sim_host *h = scenario_host(s, scenario_leader(s));
    if (scenario_has_failed(s))
        return;
    struct sim_proc *before = sim_proc_enter(h->proc);
    run(sim_host_node(h), what);
    sim_proc_enter(before);
    sim_proc_wake(h->proc, s->sim->now_us);
}

static void offer(struct node *node, const void *what)
{
    for (const struct offered *o = what; o->id != 0; o++) {
        const struct membership_member spare = { .id = o->id,
                                                 .name = "spare",
                                                 .zone = o->zone,
                                                 .roles = RAFT_LEARNER,
                                                 .peer = { 1, { o->url } } };
        node_spare_offer(node, &spare);
    }
}

/* Returns the ID of the member that replaces the one on host `lost`, or 0. */
static uint64_t successor_of(struct scenario_run *s, uint32_t lost)
{
    const struct sim_host *h = scenario_host(s, scenario_leader(s));
    if (scenario_has_failed(s))
        return 0;
    const struct membership *m = node_membership(sim_host_node(h));
    for (uint32_t i = 0; i < m->member_count; i++)
        if (m->members[i].replaces == scenario_host(s, lost)->member_id)
            return m->members[i].id;
    return 0;
}

static void run_with(struct scenario_run *s, const struct offered *spares, uint64_t for_ms)
{
    for (uint64_t ms = 0; ms < for_ms && !scenario_has_failed(s); ms += OFFER_MS) {
        with_leader(s, offer, spares);
        scenario_advance(s, OFFER_MS);
    }
}

/* Five members in three zones tolerate the loss of any zone, and must still do so after a
 * replacement. */
static void test_zones(struct scenario_run *s)
{
    static const char *const zones[] = { "a", "a", "b", "b", "c" };
    static const struct offered in_a[] = { { 7, "a", "http://10.0.0.201:1" }, { 0 } };
    static const struct offered in_both[] = { { 7, "a", "http://10.0.0.201:1" },
                                              { 9, "c", "http://10.0.0.202:1" },
                                              { 0 } };
    start(s, zones);
    sim_host_kill(scenario_host(s, 4));
    for (uint64_t ms = 0; ms < LONG_MS; ms += OFFER_MS) { /* a silent spare is removed again */
        run_with(s, in_a, OFFER_MS);
        scenario_expect(s, successor_of(s, 4) == 0,
                        "a spare was added to a zone whose loss would then break the quorum");
    }
    run_with(s, in_both, REPLACE_AFTER_MS / 2);
    scenario_expect(s, successor_of(s, 4) == 9, "no spare replaced the failed member");
    sim_host_kill(scenario_host(s, 0));
    for (uint64_t ms = 0; ms < LONG_MS; ms += OFFER_MS) {
        run_with(s, in_a, OFFER_MS);
        scenario_expect(s, successor_of(s, 0) == 0 || successor_of(s, 4) == 0,
                        "two members were replaced concurrently");
    }
}

/* The second member becomes overdue while the spare for the first is still a learner. It has the
 * lower ID, so the leader considers it first. */
static void test_one_at_a_time(struct scenario_run *s)
{
    static const char *const zones[] = { "", "", "", "", "" };
    static const struct offered two[] = { { 7, "", "http://10.0.0.201:1" },
                                          { 9, "", "http://10.0.0.202:1" },
                                          { 0 } };
    start(s, zones);
    uint32_t leader = scenario_leader(s);
    uint32_t a = scenario_other(s, leader, leader);
    uint32_t b = scenario_other(s, leader, a);
    uint32_t first = scenario_host(s, a)->member_id > scenario_host(s, b)->member_id ? a : b;
    uint32_t second = first == a ? b : a;
    sim_host_kill(scenario_host(s, first));
    run_with(s, two, REPLACE_AFTER_MS / 5);
    sim_host_kill(scenario_host(s, second));
    run_with(s, two, 8 * REPLACE_AFTER_MS / 5);
    scenario_expect(s, successor_of(s, first) != 0, "no spare replaced the failed member");
    scenario_expect(s, successor_of(s, second) == 0, "two members were replaced concurrently");
}

static void test_dead_spare(struct scenario_run *s)
{
    static const char *const zones[] = { "", "", "" };
    static const struct offered first[] = { { 7, "", "http://10.0.0.201:1" }, { 0 } };
    static const struct offered second[] = { { 9, "", "http://10.0.0.202:1" }, { 0 } };
    start(s, zones);
    uint32_t leader = scenario_leader(s);
    uint32_t lost = scenario_other(s, leader, leader);
    sim_host_kill(scenario_host(s, lost));
    run_with(s, first, 3 * REPLACE_AFTER_MS / 2);
    scenario_expect(s, successor_of(s, lost) == 7, "no spare replaced the failed member");
    run_with(s, second, 6 * REPLACE_AFTER_MS / 5);
    scenario_expect(s, successor_of(s, lost) == 9, "the dead spare blocks the replacement");
}

static void test_dies_rejoining(struct scenario_run *s)
{
    static const char *const zones[] = { "", "", "" };
    static const struct offered one[] = { { 7, "", "http://10.0.0.201:1" }, { 0 } };
    start(s, zones);
    uint32_t leader = scenario_leader(s);
    struct sim_host *h = scenario_host(s, scenario_other(s, leader, leader));
    const struct member_change steps[] = { { .type = MEMBER_REMOVE, .id = h->member_id },
                                           { .type = MEMBER_ADD_LEARNER,
                                             .id = 5,
                                             .peer = { 1, { h->peer_urls[0] } },
                                             .auto_promote = AUTO_PROMOTE_HIDDEN } };
    sim_host_kill(h);
    scenario_advance(s, 2 * SCENARIO_ELECTION_MS);
    for (size_t i = 0; i < 2; i++)
        scenario_expect(s, scenario_change(s, leader, steps[i]) == ETCD_OK, "cannot replace it");
    h->member_id = steps[1].id;
    run_with(s, one, 3 * REPLACE_AFTER_MS / 2);
    scenario_expect(s, successor_of(s, h->index) == 7, "no spare replaced the failed member");
}

static void change_submit(struct node *node, const void *request)
{
    node_change_members(node, (struct member_change_request *)(uintptr_t)request);
}

static void on_set(struct member_change_request *request, enum etcd_error error)
{
    request->changes = error == ETCD_OK ? NULL : request->changes;
}

enum { HAND_OVER_MS = 2000 };

/* Sets maintenance mode, with retries because a new leader rejects changes at first. */
static void maintenance(struct scenario_run *s, uint32_t node, bool is_on)
{
    struct member_change change = { .type = MEMBER_SET_MAINTENANCE,
                                    .id = scenario_host(s, node)->member_id,
                                    .is_in_maintenance = is_on };
    struct member_change_request request = { .changes = &change, .change_count = 1 };
    for (int i = 0; request.changes && !scenario_has_failed(s); i++) {
        scenario_expect(s, i < 10, "could not set maintenance mode");
        request =
            (struct member_change_request){ .changes = &change, .change_count = 1, .done = on_set };
        with_leader(s, change_submit, &request);
        scenario_advance(s, HAND_OVER_MS);
        if (request.changes)
            scenario_advance(s, 10ull * SCENARIO_ELECTION_MS);
    }
}

static void test_leader_in_maintenance(struct scenario_run *s)
{
    scenario_start(s);
    uint32_t leader = scenario_leader(s);
    scenario_put(s, leader, "key", "value");
    maintenance(s, leader, true);
    scenario_expect(s, scenario_leader(s) != leader, "a member in maintenance still leads");
}

/* A member that an operator has put into maintenance must not be replaced. */
static void test_maintenance(struct scenario_run *s)
{
    static const char *const zones[] = { "", "", "" };
    static const struct offered one[] = { { 7, "", "http://10.0.0.201:1" }, { 0 } };
    start(s, zones);
    uint32_t lost = scenario_other(s, SCENARIO_NO_NODE, SCENARIO_NO_NODE);
    maintenance(s, lost, true);
    sim_host_kill(scenario_host(s, lost));
    run_with(s, one, LONG_MS);
    scenario_expect(s, successor_of(s, lost) == 0, "a member in maintenance was replaced");
    maintenance(s, lost, false);
    run_with(s, one, REPLACE_AFTER_MS / 2);
    scenario_expect(s, successor_of(s, lost) == 7, "no spare replaced the failed member");
}

/* A member that is down for less than --replace-after is not replaced. */
static void test_short_absence(struct scenario_run *s)
{
    static const char *const zones[] = { "", "", "" };
    static const struct offered one[] = { { 7, "", "http://10.0.0.201:1" }, { 0 } };
    start(s, zones);
    for (int i = 0; i < 5; i++) {
        uint32_t absent = scenario_other(s, SCENARIO_NO_NODE, SCENARIO_NO_NODE);
        sim_host_kill(scenario_host(s, absent));
        run_with(s, one, REPLACE_AFTER_MS / 2);
        scenario_expect(s, successor_of(s, absent) == 0, "the member was replaced too early");
        scenario_start_node(s, absent);
        scenario_wait_serving(s, absent);
        run_with(s, no_spares, 2 * OFFER_MS);
    }
}

const struct scenario scenarios_of_spares[] = {
    { "spare-zones", "spares are used one at a time, and preserve zone fault tolerance", test_zones,
      .nodes = 5 },
    { "spare-one-at-a-time", "a second failed member waits until the first has been replaced",
      test_one_at_a_time, .nodes = 5 },
    { "spare-dies", "a spare that does not catch up makes way for another", test_dead_spare,
      .nodes = 3 },
    { "spare-for-a-learner", "a spare replaces a member that dies while it rejoins",
      test_dies_rejoining, .nodes = 3 },
    { "spare-maintenance", "no spare replaces a member in maintenance", test_maintenance,
      .nodes = 3 },
    { "leader-in-maintenance", "a leader in maintenance transfers leadership immediately",
      test_leader_in_maintenance, .nodes = 3 },
    { "spare-short-absence", "no spare replaces a member that is only briefly down",
      test_short_absence, .nodes = 3 },
    { 0 },
};

/* Spare members that take the place of lost ones (--replace-after), and when they must not. */
#include "server/cluster/change.h"
#include "server/cluster/spare.h"
#include "server/members/membership_change.h"
#include "server/node/inspect.h"
#include "tests/sim/scenario.h"

enum { REPLACE_AFTER_MS = 10000, OFFER_MS = 1000, LONG_MS = 4 * REPLACE_AFTER_MS };

/* A spare is offered, but never started. So a replacement that has begun does not end. */
struct offered {
    uint64_t id;
    const char *zone;
    const char *url;
};

static const struct offered nobody[] = { { 0 } };

static void start(struct scenario_run *s, const char *const zones[])
{
    for (uint32_t i = 0; i < s->sim->options.node_count; i++) {
        struct options *flags = &scenario_run_host(s, i)->flags;
        flags->replace_after_ms = REPLACE_AFTER_MS;
        flags->zone = zones[i];
    }
    scenario_run_start(s);
}

/* Calls the leader's node, in its process. */
static void with_leader(struct scenario_run *s, void (*run)(struct node *node, const void *what),
                        const void *what)
{
    struct sim_host *h = scenario_run_host(s, scenario_run_leader(s));
    if (scenario_run_has_failed(s))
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

/* Who takes the place of the member on that host; 0: nobody. */
static uint64_t successor_of(struct scenario_run *s, uint32_t lost)
{
    const struct sim_host *h = scenario_run_host(s, scenario_run_leader(s));
    if (scenario_run_has_failed(s))
        return 0;
    const struct membership *m = node_membership(sim_host_node(h));
    for (uint32_t i = 0; i < m->member_count; i++)
        if (m->members[i].replaces == scenario_run_host(s, lost)->member_id)
            return m->members[i].id;
    return 0;
}

static void run_with(struct scenario_run *s, const struct offered *spares, uint64_t for_ms)
{
    for (uint64_t ms = 0; ms < for_ms && !scenario_run_has_failed(s); ms += OFFER_MS) {
        with_leader(s, offer, spares);
        scenario_run_run(s, OFFER_MS);
    }
}

/* Five members in three zones survive the loss of any zone, and have to do so afterwards. */
static void play_zones(struct scenario_run *s)
{
    static const char *const zones[] = { "a", "a", "b", "b", "c" };
    static const struct offered in_a[] = { { 7, "a", "http://10.0.0.201:1" }, { 0 } };
    static const struct offered in_both[] = { { 7, "a", "http://10.0.0.201:1" },
                                              { 9, "c", "http://10.0.0.202:1" },
                                              { 0 } };
    start(s, zones);
    sim_host_kill(scenario_run_host(s, 4));
    run_with(s, in_a, LONG_MS);
    scenario_run_expect(s, successor_of(s, 4) == 0,
                        "a spare fills a zone that may not be lost any more");
    run_with(s, in_both, REPLACE_AFTER_MS);
    scenario_run_expect(s, successor_of(s, 4) == 9, "no spare takes the lost member's place");
    sim_host_kill(scenario_run_host(s, 0));
    run_with(s, in_a, LONG_MS);
    scenario_run_expect(s, successor_of(s, 0) == 0, "two members are replaced at a time");
}

static void change_ask(struct node *node, const void *request)
{
    node_change_members(node, (struct member_change_request *)(uintptr_t)request);
}

static void on_set(struct member_change_request *request, enum etcd_error error)
{
    request->changes = error == ETCD_OK ? NULL : request->changes;
}

enum { HAND_OVER_MS = 2000 };

/* Tries again, as a new leader refuses at first. */
static void maintenance(struct scenario_run *s, uint32_t node, bool is_on)
{
    struct member_change change = { .type = MEMBER_SET_MAINTENANCE,
                                    .id = scenario_run_host(s, node)->member_id,
                                    .is_in_maintenance = is_on };
    struct member_change_request request = { .changes = &change, .change_count = 1 };
    for (int i = 0; request.changes && !scenario_run_has_failed(s); i++) {
        scenario_run_expect(s, i < 10, "maintenance cannot be set");
        request =
            (struct member_change_request){ .changes = &change, .change_count = 1, .done = on_set };
        with_leader(s, change_ask, &request);
        scenario_run_run(s, HAND_OVER_MS);
        if (request.changes)
            scenario_run_run(s, 10ull * SCENE_ELECTION_MS);
    }
}

static void play_leader_in_maintenance(struct scenario_run *s)
{
    scenario_run_start(s);
    uint32_t leader = scenario_run_leader(s);
    scenario_run_put(s, leader, "key", "value");
    maintenance(s, leader, true);
    scenario_run_expect(s, scenario_run_leader(s) != leader, "a member in maintenance still leads");
}

/* An operator who works on a member does not want another one in its place. */
static void play_maintenance(struct scenario_run *s)
{
    static const char *const zones[] = { "", "", "" };
    static const struct offered one[] = { { 7, "", "http://10.0.0.201:1" }, { 0 } };
    start(s, zones);
    uint32_t lost = scenario_run_other(s, SCENE_NOBODY, SCENE_NOBODY);
    maintenance(s, lost, true);
    sim_host_kill(scenario_run_host(s, lost));
    run_with(s, one, LONG_MS);
    scenario_run_expect(s, successor_of(s, lost) == 0, "a member in maintenance is replaced");
    maintenance(s, lost, false);
    run_with(s, one, 2 * REPLACE_AFTER_MS);
    scenario_run_expect(s, successor_of(s, lost) == 7, "no spare takes the lost member's place");
}

/* A member that is away for less than that keeps its place. */
static void play_short_absence(struct scenario_run *s)
{
    static const char *const zones[] = { "", "", "" };
    static const struct offered one[] = { { 7, "", "http://10.0.0.201:1" }, { 0 } };
    start(s, zones);
    for (int i = 0; i < 5; i++) {
        uint32_t away = scenario_run_other(s, SCENE_NOBODY, SCENE_NOBODY);
        sim_host_kill(scenario_run_host(s, away));
        run_with(s, one, REPLACE_AFTER_MS / 2);
        scenario_run_expect(s, successor_of(s, away) == 0, "it is replaced too early");
        scenario_run_start_node(s, away);
        scenario_run_wait_serving(s, away);
        run_with(s, nobody, 2 * OFFER_MS);
    }
}

const struct scenario scenarios_of_spares[] = {
    { "spare-zones", "a spare is used where every zone may still be lost, one at a time",
      play_zones, 5 },
    { "spare-maintenance", "no spare replaces a member that somebody works on", play_maintenance,
      0 },
    { "leader-in-maintenance", "it hands leadership over at once", play_leader_in_maintenance, 0 },
    { "spare-patience", "nor one that is away for a moment", play_short_absence, 0 },
    { 0 },
};

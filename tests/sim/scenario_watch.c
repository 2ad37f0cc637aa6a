/* Situations in which etcd's watches have lost, repeated or prematurely sent events. The scenarios
 * only set up the situation; the watcher checks each response (watchers.h). */
#include "server/node/inspect.h"
#include "tests/sim/check.h"
#include "tests/sim/scenario.h"
#include "tests/sim/watchers.h"

static bool wait_for(struct scenario_run *s, bool (*condition)(const struct watchers *all),
                     const struct watchers *w)
{
    for (int i = 0; i < 3000 && !scenario_has_failed(s) && !condition(w); i++)
        scenario_advance(s, 10);
    return !scenario_has_failed(s) && condition(w);
}

static struct watchers *watch(struct scenario_run *s, uint32_t node, int64_t revision)
{
    struct watchers *w = watchers_open_at(s->sim, node, revision);
    scenario_expect(s, wait_for(s, watchers_have_begun, w), "the watch was not created");
    return w;
}

static void on_closed(void *owner)
{
    *(bool *)owner = true;
}

/* Waits until the watcher has caught up, checks that it got at least `events`, and closes it. */
static void watch_end(struct scenario_run *s, struct watchers *w, uint64_t events)
{
    scenario_expect(s, wait_for(s, watchers_are_caught_up, w), "events are missing");
    scenario_expect(s, watchers_events(w) >= events, "received %lu events, expected %lu",
                    (unsigned long)watchers_events(w), (unsigned long)events);
    bool is_closed = false;
    if (scenario_has_failed(s))
        return;
    watchers_close(w, on_closed, &is_closed);
    while (!is_closed)
        scenario_advance(s, 10);
}

static void put_many(struct scenario_run *s, uint32_t node, int count)
{
    for (int i = 0; i < count && !scenario_has_failed(s); i++)
        scenario_put(s, node, i % 2 ? "a" : "b", "value");
}

/* Writes enough that the leader discards the entries that an absent member needs. */
static void write_bulk(struct scenario_run *s, uint32_t leader)
{
    enum { PUTS = 2000, VALUE_BYTES = 2 << 10 }; /* more than may be in flight to it */
    static char value[VALUE_BYTES + 1];
    memset(value, 'v', VALUE_BYTES);
    for (int i = 0; i < PUTS && !scenario_has_failed(s); i++)
        scenario_put(s, leader, "a", value);
}

/* etcd 15271: a member that had caught up by a snapshot restarted its watches and sent past events
 * again. Here each watch remembers the next revision that it needs. */
static void test_15271(struct scenario_run *s)
{
    scenario_start(s);
    uint32_t leader = scenario_leader(s);
    uint32_t behind = scenario_other(s, leader, leader);
    struct watchers *w = watch(s, behind, 0);
    put_many(s, leader, 20);
    scenario_wait_caught_up(s, behind);
    scenario_isolate(s, behind);
    write_bulk(s, leader);
    scenario_heal(s);
    scenario_expect(s,
                    node_counters(sim_host_node(scenario_host(s, behind))).snapshots_received > 0,
                    "no snapshot was needed");
    put_many(s, leader, 20);
    watch_end(s, w, 20);
}

/* etcd 20221: a watch from a future revision on a lagging member received events from before that
 * revision. */
static void test_20221(struct scenario_run *s)
{
    scenario_start(s);
    uint32_t leader = scenario_leader(s);
    uint32_t behind = scenario_other(s, leader, leader);
    scenario_isolate(s, behind);
    put_many(s, leader, 30);
    int64_t future = scenario_put(s, leader, "a", "now") + 10;
    struct watchers *w = watch(s, behind, future);
    scenario_heal(s);
    put_many(s, leader, 30);
    watch_end(s, w, 20);
}

/* etcd 18089, 19179: a watch that starts at the compaction revision must see a delete at that
 * revision. */
static void test_19179(struct scenario_run *s)
{
    scenario_start(s);
    uint32_t leader = scenario_leader(s);
    for (int round = 0; round < 5 && !scenario_has_failed(s); round++) {
        put_many(s, leader, 4);
        int64_t deleted = scenario_delete(s, leader, "a");
        put_many(s, leader, (int)prng_below(&s->rng, 4));
        struct scenario_op *op = scenario_begin_compact(s, leader, deleted, true);
        scenario_expect(s, scenario_await(s, op)->is_ok, "the compaction failed");
        watch_end(s, watch(s, leader, deleted), 1);
    }
}

/* etcd 17529: a watch that repeatedly fell behind eventually lost events. In this scenario, writes
 * continue while the watch reads history. */
static void test_17529(struct scenario_run *s)
{
    scenario_start(s);
    scenario_load_uncompacted(s); /* a compaction would cancel the watches */
    scenario_advance(s, 2000);
    struct watchers *w[4];
    for (int i = 0; i < 4 && !scenario_has_failed(s); i++) {
        w[i] = watch(s, (uint32_t)i % 3, 1);
        scenario_advance(s, prng_below(&s->rng, 300));
    }
    scenario_load_end(s);
    for (int i = 0; i < 4 && !scenario_has_failed(s); i++)
        watch_end(s, w[i], 500);
}

const struct scenario scenarios_of_watches[] = {
    { "etcd-15271", "a watch continues across a snapshot without duplicates", test_15271,
      .nodes = 3 },
    { "etcd-20221", "a watch from a future revision receives no older events", test_20221,
      .nodes = 3 },
    { "etcd-19179", "a watch from the compaction revision sees a delete at that revision",
      test_19179, .nodes = 3 },
    { "etcd-17529", "a watch that reads history under load misses no events", test_17529,
      .nodes = 3 },
    { 0 },
};

/* Watches, in situations where etcd's have lost events, repeated them or run ahead. The watcher
 * judges each response (watchers.h); the stories bring about the situation that went wrong. */
#include "server/node/inspect.h"
#include "tests/sim/check.h"
#include "tests/sim/scenario.h"
#include "tests/sim/watchers.h"

static bool wait_for(struct scenario_run *s, bool (*is_so)(const struct watchers *all),
                     const struct watchers *w)
{
    for (int i = 0; i < 3000 && !scenario_run_has_failed(s) && !is_so(w); i++)
        scenario_run_run(s, 10);
    return !scenario_run_has_failed(s) && is_so(w);
}

static struct watchers *watch(struct scenario_run *s, uint32_t node, int64_t revision)
{
    struct watchers *w = watchers_open_at(s->sim, node, revision);
    scenario_run_expect(s, wait_for(s, watchers_have_begun, w), "no watch begins");
    return w;
}

static void on_closed(void *owner)
{
    *(bool *)owner = true;
}

/* Waits until the watch has got all events, at least this many, and ends it. */
static void watch_end(struct scenario_run *s, struct watchers *w, uint64_t events)
{
    scenario_run_expect(s, wait_for(s, watchers_are_level, w), "events are missing");
    scenario_run_expect(s, watchers_events(w) >= events, "%lu events came, not %lu",
                        (unsigned long)watchers_events(w), (unsigned long)events);
    bool is_closed = false;
    if (scenario_run_has_failed(s))
        return;
    watchers_close(w, on_closed, &is_closed);
    while (!is_closed)
        scenario_run_run(s, 10);
}

static void put_many(struct scenario_run *s, uint32_t node, int count)
{
    for (int i = 0; i < count && !scenario_run_has_failed(s); i++)
        scenario_run_put(s, node, i % 2 ? "a" : "b", "value");
}

/* Writes so much that the leader's log no longer reaches back to an absent member. */
static void write_much(struct scenario_run *s, uint32_t leader)
{
    enum { PUTS = 1000, VALUE_BYTES = 2 << 10 };
    static char value[VALUE_BYTES + 1];
    memset(value, 'v', VALUE_BYTES);
    for (int i = 0; i < PUTS && !scenario_run_has_failed(s); i++)
        scenario_run_put(s, leader, "a", value);
}

/* etcd 15271: a member that had caught up by a snapshot restarted its watches and sent past events
 * again. Here each watch remembers the next revision that it needs. */
static void play_15271(struct scenario_run *s)
{
    scenario_run_start(s);
    uint32_t leader = scenario_run_leader(s);
    uint32_t behind = scenario_run_other(s, leader, leader);
    struct watchers *w = watch(s, behind, 0);
    put_many(s, leader, 20);
    scenario_run_wait_caught_up(s, behind);
    scenario_run_isolate(s, behind);
    write_much(s, leader);
    scenario_run_heal(s);
    scenario_run_expect(
        s, node_counters(sim_host_node(scenario_run_host(s, behind))).snapshots_received > 0,
        "no snapshot was needed");
    put_many(s, leader, 20);
    watch_end(s, w, 20);
}

/* etcd 20221: a watch from a future revision, at a member that was behind, got events from before
 * that revision. */
static void play_20221(struct scenario_run *s)
{
    scenario_run_start(s);
    uint32_t leader = scenario_run_leader(s);
    uint32_t behind = scenario_run_other(s, leader, leader);
    scenario_run_isolate(s, behind);
    put_many(s, leader, 30);
    int64_t future = scenario_run_put(s, leader, "a", "now") + 10;
    struct watchers *w = watch(s, behind, future);
    scenario_run_heal(s);
    put_many(s, leader, 30);
    watch_end(s, w, 20);
}

/* etcd 18089 and 19179, seen by a watch: a watch that begins at the compacted revision sees a
 * deletion at that revision. */
static void play_19179(struct scenario_run *s)
{
    scenario_run_start(s);
    uint32_t leader = scenario_run_leader(s);
    for (int round = 0; round < 5 && !scenario_run_has_failed(s); round++) {
        put_many(s, leader, 4);
        int64_t deleted = scenario_run_delete(s, leader, "a");
        put_many(s, leader, (int)prng_below(&s->chance, 4));
        struct scenario_run_op *op = scenario_run_begin_compact(s, leader, deleted, true);
        scenario_run_expect(s, scenario_run_end(s, op)->is_ok, "no compaction");
        watch_end(s, watch(s, leader, deleted), 1);
    }
}

/* etcd 17529: a watch that fell behind again and again lost events in the end. Here writes go on
 * while the watch reads the past. */
static void play_17529(struct scenario_run *s)
{
    scenario_run_start(s);
    scenario_run_load_uncompacted(s); /* or the watches would be cancelled before they read it */
    scenario_run_run(s, 2000);
    struct watchers *w[4];
    for (int i = 0; i < 4 && !scenario_run_has_failed(s); i++) {
        w[i] = watch(s, (uint32_t)i % 3, 1);
        scenario_run_run(s, prng_below(&s->chance, 300));
    }
    scenario_run_load_end(s);
    for (int i = 0; i < 4 && !scenario_run_has_failed(s); i++)
        watch_end(s, w[i], 500);
}

const struct scenario scenarios_of_watches[] = {
    { "etcd-15271", "a watch goes on over a snapshot, and repeats nothing", play_15271, 0 },
    { "etcd-20221", "a watch from the future is told nothing older", play_20221, 0 },
    { "etcd-19179", "a watch from a compacted deletion on is told of it", play_19179, 0 },
    { "etcd-17529", "a watch that reads the past under load misses nothing", play_17529, 0 },
    { 0 },
};

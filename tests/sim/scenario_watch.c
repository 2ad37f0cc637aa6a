/* Watches, in situations where etcd's have lost events, repeated them or run ahead. The watcher
 * judges each response (watchers.h); the stories bring about the situation that went wrong. */
#include "server/node/window.h"
#include "tests/sim/check.h"
#include "tests/sim/scenario.h"
#include "tests/sim/watchers.h"

static bool wait_for(struct scene *s, bool (*is_so)(const struct watchers *all),
                     const struct watchers *w)
{
    for (int i = 0; i < 3000 && !scene_has_failed(s) && !is_so(w); i++)
        scene_run(s, 10);
    return !scene_has_failed(s) && is_so(w);
}

static struct watchers *watch(struct scene *s, uint32_t node, int64_t revision)
{
    struct watchers *w = watchers_open_at(s->sim, node, revision);
    scene_expect(s, wait_for(s, watchers_have_begun, w), "no watch begins");
    return w;
}

static void on_closed(void *owner)
{
    *(bool *)owner = true;
}

/* Waits until the watch has got all events, at least this many, and ends it. */
static void watch_end(struct scene *s, struct watchers *w, uint64_t events)
{
    scene_expect(s, wait_for(s, watchers_are_level, w), "events are missing");
    scene_expect(s, watchers_events(w) >= events, "%lu events came, not %lu",
                 (unsigned long)watchers_events(w), (unsigned long)events);
    bool is_closed = false;
    if (scene_has_failed(s))
        return;
    watchers_close(w, on_closed, &is_closed);
    while (!is_closed)
        scene_run(s, 10);
}

static void put_many(struct scene *s, uint32_t node, int count)
{
    for (int i = 0; i < count && !scene_has_failed(s); i++)
        scene_put(s, node, i % 2 ? "a" : "b", "value");
}

/* Writes so much that the leader's log no longer reaches back to an absent member. */
static void write_much(struct scene *s, uint32_t leader)
{
    enum { PUTS = 1000, VALUE_BYTES = 2 << 10 };
    static char value[VALUE_BYTES + 1];
    memset(value, 'v', VALUE_BYTES);
    for (int i = 0; i < PUTS && !scene_has_failed(s); i++)
        scene_put(s, leader, "a", value);
}

/* etcd 15271: a member that had caught up by a snapshot restarted its watches and sent past events
 * again. Here each watch remembers the next revision that it needs. */
static void play_15271(struct scene *s)
{
    scene_start(s);
    uint32_t leader = scene_leader(s);
    uint32_t behind = scene_other(s, leader, leader);
    struct watchers *w = watch(s, behind, 0);
    put_many(s, leader, 20);
    scene_wait_caught_up(s, behind);
    scene_isolate(s, behind);
    write_much(s, leader);
    scene_heal(s);
    scene_expect(s, node_counters(sim_host_node(scene_host(s, behind))).snapshots_received > 0,
                 "no snapshot was needed");
    put_many(s, leader, 20);
    watch_end(s, w, 20);
}

/* etcd 20221: a watch from a future revision, at a member that was behind, got events from before
 * that revision. */
static void play_20221(struct scene *s)
{
    scene_start(s);
    uint32_t leader = scene_leader(s);
    uint32_t behind = scene_other(s, leader, leader);
    scene_isolate(s, behind);
    put_many(s, leader, 30);
    int64_t future = scene_put(s, leader, "a", "now") + 10;
    struct watchers *w = watch(s, behind, future);
    scene_heal(s);
    put_many(s, leader, 30);
    watch_end(s, w, 20);
}

/* etcd 18089 and 19179, seen by a watch: a watch that begins at the compacted revision sees a
 * deletion at that revision. */
static void play_19179(struct scene *s)
{
    scene_start(s);
    uint32_t leader = scene_leader(s);
    for (int round = 0; round < 5 && !scene_has_failed(s); round++) {
        put_many(s, leader, 4);
        int64_t deleted = scene_delete(s, leader, "a");
        put_many(s, leader, (int)prng_below(&s->chance, 4));
        struct scene_op *op = scene_begin_compact(s, leader, deleted, true);
        scene_expect(s, scene_end(s, op)->is_ok, "no compaction");
        watch_end(s, watch(s, leader, deleted), 1);
    }
}

/* etcd 17529: a watch that fell behind again and again lost events in the end. Here writes go on
 * while the watch reads the past. */
static void play_17529(struct scene *s)
{
    scene_start(s);
    scene_load_uncompacted(s); /* or the watches would be cancelled before they read it */
    scene_run(s, 2000);
    struct watchers *w[4];
    for (int i = 0; i < 4 && !scene_has_failed(s); i++) {
        w[i] = watch(s, (uint32_t)i % 3, 1);
        scene_run(s, prng_below(&s->chance, 300));
    }
    scene_load_end(s);
    for (int i = 0; i < 4 && !scene_has_failed(s); i++)
        watch_end(s, w[i], 500);
}

const struct scenario scenarios_of_watches[] = {
    { "etcd-15271", "a watch goes on over a snapshot, and repeats nothing", play_15271, 0 },
    { "etcd-20221", "a watch from the future is told nothing older", play_20221, 0 },
    { "etcd-19179", "a watch from a compacted deletion on is told of it", play_19179, 0 },
    { "etcd-17529", "a watch that reads the past under load misses nothing", play_17529, 0 },
    { 0 },
};

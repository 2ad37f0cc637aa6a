/* Alarms, and automatic compaction. */
#include <inttypes.h>
#include <stdio.h>

#include "server/node/inspect.h"
#include "server/node/replica/core.h"
#include "tests/sim/scenario.h"

enum { QUOTA_BYTES = 1 << 20, KEYS = 50, PUTS_MAX = 30000, ALARM_ENDS_MS = 90 * 1000 };

static const char no_space[] = "etcdserver: mvcc: database space exceeded";

static const struct scenario_run_answer *put(struct scenario_run *s, uint32_t node, int i)
{
    char key[16];
    snprintf(key, sizeof key, "k%d", i % KEYS);
    return scenario_run_end(
        s, scenario_run_begin_put(s, node, key, "fifty bytes of a value that is written again"));
}

/* Only the error on every member tells etcd's clients about the quota. Reading, deleting and
 * compacting still work, and once there is room the alarm ends by itself. */
static void play_quota(struct scenario_run *s)
{
    for (uint32_t i = 0; i < s->sim->options.node_count; i++)
        scenario_run_host(s, i)->flags.quota_bytes = QUOTA_BYTES;
    scenario_run_start(s);
    uint32_t node = (uint32_t)prng_below(&s->chance, 3);
    struct scenario_run_answer answer = { .is_ok = true };
    int puts = 0;
    while (answer.is_ok && puts < PUTS_MAX && !scenario_run_has_failed(s))
        answer = *put(s, node, puts++);
    scenario_run_expect(s, !answer.is_ok && strcmp(answer.text, no_space) == 0,
                        "after %d puts the answer is \"%s\"", puts, answer.text);
    for (uint32_t i = 0; i < 3 && !scenario_run_has_failed(s); i++) {
        answer = *put(s, i, 0);
        scenario_run_expect(s, !answer.is_ok, "node %" PRIu32 " takes a put beside the alarm", i);
    }
    scenario_run_expect(s, scenario_run_get(s, node, "k1").count == 1,
                        "no read while the alarm is on");
    scenario_run_compact(s, node, scenario_run_delete(s, node, "k1"));
    scenario_run_run(s, ALARM_ENDS_MS);
    for (uint32_t i = 0; i < 3 && !scenario_run_has_failed(s); i++)
        scenario_run_expect(s, put(s, i, 0)->is_ok, "the alarm stays although there is room");
}

/* Puts that copy a value are small, so all of them pass the quota check when they arrive. */
static void play_copies(struct scenario_run *s)
{
    enum { VALUE_BYTES = 4 << 10, COPIES = 1500 };
    enum { BACKLOG_COPIES = 256 }; /* each reserves the largest request, 64 KiB */
    static uint8_t value[VALUE_BYTES];
    struct scenario_run_op *ops[COPIES];
    for (uint32_t i = 0; i < s->sim->options.node_count; i++)
        scenario_run_host(s, i)->flags.quota_bytes = QUOTA_BYTES;
    scenario_run_start(s);
    uint32_t node = (uint32_t)prng_below(&s->chance, 3);
    Etcdserverpb__PutRequest r = ETCDSERVERPB__PUT_REQUEST__INIT;
    r.key = (ProtobufCBinaryData){ 1, (uint8_t[]){ 'k' } };
    r.value = (ProtobufCBinaryData){ sizeof value, value };
    scenario_run_expect(
        s, scenario_run_end(s, scenario_run_begin(s, node, "/etcdserverpb.KV/Put", &r.base))->is_ok,
        "the value is refused");
    r.value.len = 0;
    r.ignore_value = true;
    for (int i = 0; i < COPIES; i++)
        ops[i] = scenario_run_begin(s, node, "/etcdserverpb.KV/Put", &r.base);
    for (int i = 0; i < COPIES; i++)
        scenario_run_end(s, ops[i]);
    int64_t bytes = scenario_run_get(s, node, "k").version * VALUE_BYTES;
    scenario_run_expect(s, bytes < QUOTA_BYTES + 2 * BACKLOG_COPIES * VALUE_BYTES,
                        "%" PRId64 " bytes were written", bytes);
    scenario_run_expect(s, strcmp(put(s, node, 0)->text, no_space) == 0, "there is no alarm");
}

/* One disk that runs low concerns only its member. Two of three concern the whole cluster, until
 * they have room. */
static void play_disks(struct scenario_run *s)
{
    enum { LOW_BYTES = 50 << 20, MUCH_BYTES = 200 << 20 };
    for (uint32_t i = 0; i < s->sim->options.node_count; i++)
        scenario_run_host(s, i)->disk_space_bytes = MUCH_BYTES;
    scenario_run_start(s);
    uint32_t first = (uint32_t)prng_below(&s->chance, 3);
    uint32_t second = (first + 1) % 3;
    scenario_run_host(s, first)->disk_space_bytes = LOW_BYTES;
    scenario_run_run(s, 2000);
    scenario_run_expect(s, put(s, second, 0)->is_ok, "one disk stops everybody");
    scenario_run_host(s, second)->disk_space_bytes = LOW_BYTES;
    scenario_run_run(s, 2000);
    for (uint32_t i = 0; i < 3 && !scenario_run_has_failed(s); i++)
        scenario_run_expect(s, strcmp(put(s, i, 0)->text, no_space) == 0,
                            "writes fill the last disks");
    scenario_run_expect(s, scenario_run_get(s, first, "k0").count == 1,
                        "no read while disks are low");
    scenario_run_host(s, first)->disk_space_bytes = MUCH_BYTES;
    scenario_run_host(s, second)->disk_space_bytes = MUCH_BYTES;
    scenario_run_run(s, ALARM_ENDS_MS);
    scenario_run_expect(s, put(s, first, 0)->is_ok, "the alarm stays although the disks have room");
}

/* History is kept for as long as was configured, and not for much longer. */
static void play_auto_compaction(struct scenario_run *s)
{
    enum { RETENTION_MS = 60 * 1000 };
    for (uint32_t i = 0; i < s->sim->options.node_count; i++)
        scenario_run_host(s, i)->flags.compaction_retention = RETENTION_MS;
    scenario_run_start(s);
    int64_t old = scenario_run_put(s, 0, "k", "old");
    scenario_run_put(s, 0, "k", "later");
    scenario_run_run(s, RETENTION_MS / 2);
    scenario_run_expect(s, scenario_run_get_at(s, 1, "k", old).is_ok,
                        "history is gone before its time");
    sim_host_kill(scenario_run_host(
        s, scenario_run_leader(s))); /* the next leader has recorded revisions, too */
    scenario_run_heal(s);
    scenario_run_run(s, RETENTION_MS);
    struct scenario_run_op *op = scenario_run_begin_txn(s, 1, "k", old, "x", "y");
    scenario_run_expect(s, !scenario_run_end(s, op)->is_ok, "history is kept for too long");
    scenario_run_expect(s, scenario_run_get(s, 1, "k").count == 1, "the newest is gone");
}

static void play_auto_compaction_by_revision(struct scenario_run *s)
{
    enum { KEPT = 5, LOOK_MS = 5 * 60 * 1000 };
    scenario_run_host(s, 0)->flags.compacts_by_revision = true;
    scenario_run_host(s, 0)->flags.compaction_retention = KEPT;
    scenario_run_start(s);
    int64_t newest = 0;
    for (int i = 0; i < 2 * KEPT; i++)
        newest = scenario_run_put(s, 0, "k", "v");
    scenario_run_run(s, LOOK_MS + 10000);
    scenario_run_expect(s, scenario_run_get_at(s, 0, "k", newest - KEPT).is_ok,
                        "too few revisions are kept");
    struct scenario_run_op *op = scenario_run_begin_txn(s, 0, "k", newest - KEPT - 1, "x", "y");
    scenario_run_expect(s, scenario_run_end(s, op)->status == GRPC_OUT_OF_RANGE,
                        "too many revisions are kept");
}

/* From now on the node reports a wrong hash to the others. */
static void pretend(struct scenario_run *s, uint32_t node)
{
    struct sim_host *h = scenario_run_host(s, node);
    if (scenario_run_has_failed(s))
        return;
    const struct machine_state *state = sim_host_window(h)->state;
    struct raft_event applied = {
        .type = RAFT_EV_APPLIED,
        .applied = { state->applied.index, ~machine_state_hash(state) },
    };
    struct sim_proc *before = sim_proc_enter(h->proc);
    node_step(sim_host_node(h), &applied);
    sim_proc_enter(before);
}

/* A member whose state differs from the majority's is taken out of service, and the cluster goes
 * on. */
static void play_corrupt(struct scenario_run *s)
{
    scenario_run_start(s);
    scenario_run_put(s, 0, "k", "v");
    scenario_run_run(s, 1000); /* until members have sent their names: no entry follows */
    s->sim->may_differ = true;
    uint32_t leader = scenario_run_leader(s);
    uint32_t odd = scenario_run_other(s, leader, leader);
    pretend(s, odd);
    scenario_run_run(s, 2000);
    for (uint32_t i = 0; i < 3 && !scenario_run_has_failed(s); i++) {
        struct scenario_run_answer answer = *scenario_run_end(s, scenario_run_begin_get(s, i, "k"));
        if (i == odd)
            scenario_run_expect(
                s, !answer.is_ok && strcmp(answer.text, "etcdserver: corrupt cluster") == 0,
                "the odd member answers \"%s\"", answer.text);
        else
            scenario_run_expect(s, answer.is_ok && answer.count == 1,
                                "a sound member is out, too: %s", answer.text);
    }
}

/* No alarm says who is right, so a follower that differs from its leader authorises nobody. */
static void play_disputed(struct scenario_run *s)
{
    scenario_run_start(s);
    scenario_run_put(s, 0, "k", "v");
    scenario_run_run(s, 1000);
    s->sim->may_differ = true;
    uint32_t leader = scenario_run_leader(s);
    uint32_t follower = scenario_run_other(s, leader, leader);
    pretend(s, leader);
    scenario_run_run(s, 1000);
    struct scenario_run_answer answer =
        *scenario_run_end(s, scenario_run_begin_get(s, follower, "k"));
    scenario_run_expect(s, !answer.is_ok && strcmp(answer.text, "etcdserver: corrupt cluster") == 0,
                        "the follower answers \"%s\"", answer.text);
    scenario_run_put(s, leader, "k", "w"); /* the leader reports its true hash again */
    scenario_run_run(s, 1000);
    scenario_run_expect(s, scenario_run_end(s, scenario_run_begin_get(s, follower, "k"))->is_ok,
                        "it stays closed");
}

const struct scenario scenarios_of_alarms[] = {
    { "quota", "puts end at the quota, and go on once there is room", play_quota, 0 },
    { "copies", "queued puts that copy a value end at the quota, too", play_copies, 0 },
    { "disks", "writes end when a majority's disks run low, and for that time", play_disks, 0 },
    { "auto-compaction", "history goes by itself, and not too early", play_auto_compaction, 0 },
    { "kept-revisions", "or all but a number of revisions", play_auto_compaction_by_revision, 1 },
    { "corrupt", "the member whose state differs from the majority's is out, and no other",
      play_corrupt, 0 },
    { "disputed-hash", "a follower refuses clients while it differs from its leader", play_disputed,
      0 },
    { NULL, NULL, NULL, 0 },
};

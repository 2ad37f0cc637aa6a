/* Alarms, and automatic compaction. */
#include <inttypes.h>
#include <stdio.h>

#include "server/node/window.h"
#include "server/replica/core.h"
#include "tests/sim/scenario.h"

enum { QUOTA_BYTES = 1 << 20, KEYS = 50, PUTS_MAX = 30000, ALARM_ENDS_MS = 90 * 1000 };

static const char no_space[] = "etcdserver: mvcc: database space exceeded";

static const struct scene_answer *put(struct scene *s, uint32_t node, int i)
{
    char key[16];
    snprintf(key, sizeof key, "k%d", i % KEYS);
    return scene_end(s,
                     scene_begin_put(s, node, key, "fifty bytes of a value that is written again"));
}

/* Only the error on every member tells etcd's clients about the quota. Reading, deleting and
 * compacting still work, and once there is room the alarm ends by itself. */
static void play_quota(struct scene *s)
{
    for (uint32_t i = 0; i < s->sim->options.node_count; i++)
        scene_host(s, i)->flags.quota_bytes = QUOTA_BYTES;
    scene_start(s);
    uint32_t node = (uint32_t)prng_below(&s->chance, 3);
    struct scene_answer answer = { .is_ok = true };
    int puts = 0;
    while (answer.is_ok && puts < PUTS_MAX && !scene_has_failed(s))
        answer = *put(s, node, puts++);
    scene_expect(s, !answer.is_ok && strcmp(answer.text, no_space) == 0,
                 "after %d puts the answer is \"%s\"", puts, answer.text);
    for (uint32_t i = 0; i < 3 && !scene_has_failed(s); i++) {
        answer = *put(s, i, 0);
        scene_expect(s, !answer.is_ok, "node %" PRIu32 " takes a put beside the alarm", i);
    }
    scene_expect(s, scene_get(s, node, "k1").count == 1, "no read while the alarm is on");
    scene_compact(s, node, scene_delete(s, node, "k1"));
    scene_run(s, ALARM_ENDS_MS);
    for (uint32_t i = 0; i < 3 && !scene_has_failed(s); i++)
        scene_expect(s, put(s, i, 0)->is_ok, "the alarm stays although there is room");
}

/* Puts that copy a value are small, so all of them pass the quota check when they arrive. */
static void play_copies(struct scene *s)
{
    enum { VALUE_BYTES = 4 << 10, COPIES = 1500 };
    enum { BACKLOG_COPIES = 256 }; /* each reserves the largest request, 64 KiB */
    static uint8_t value[VALUE_BYTES];
    struct scene_op *ops[COPIES];
    for (uint32_t i = 0; i < s->sim->options.node_count; i++)
        scene_host(s, i)->flags.quota_bytes = QUOTA_BYTES;
    scene_start(s);
    uint32_t node = (uint32_t)prng_below(&s->chance, 3);
    Etcdserverpb__PutRequest r = ETCDSERVERPB__PUT_REQUEST__INIT;
    r.key = (ProtobufCBinaryData){ 1, (uint8_t[]){ 'k' } };
    r.value = (ProtobufCBinaryData){ sizeof value, value };
    scene_expect(s, scene_end(s, scene_begin(s, node, "/etcdserverpb.KV/Put", &r.base))->is_ok,
                 "the value is refused");
    r.value.len = 0;
    r.ignore_value = true;
    for (int i = 0; i < COPIES; i++)
        ops[i] = scene_begin(s, node, "/etcdserverpb.KV/Put", &r.base);
    for (int i = 0; i < COPIES; i++)
        scene_end(s, ops[i]);
    int64_t bytes = scene_get(s, node, "k").version * VALUE_BYTES;
    scene_expect(s, bytes < QUOTA_BYTES + 2 * BACKLOG_COPIES * VALUE_BYTES,
                 "%" PRId64 " bytes were written", bytes);
    scene_expect(s, strcmp(put(s, node, 0)->text, no_space) == 0, "there is no alarm");
}

/* One disk that runs low concerns only its member. Two of three concern the whole cluster, until
 * they have room. */
static void play_disks(struct scene *s)
{
    enum { LOW_BYTES = 50 << 20, MUCH_BYTES = 200 << 20 };
    for (uint32_t i = 0; i < s->sim->options.node_count; i++)
        scene_host(s, i)->disk_room_bytes = MUCH_BYTES;
    scene_start(s);
    uint32_t first = (uint32_t)prng_below(&s->chance, 3);
    uint32_t second = (first + 1) % 3;
    scene_host(s, first)->disk_room_bytes = LOW_BYTES;
    scene_run(s, 2000);
    scene_expect(s, put(s, second, 0)->is_ok, "one disk stops everybody");
    scene_host(s, second)->disk_room_bytes = LOW_BYTES;
    scene_run(s, 2000);
    for (uint32_t i = 0; i < 3 && !scene_has_failed(s); i++)
        scene_expect(s, strcmp(put(s, i, 0)->text, no_space) == 0, "writes fill the last disks");
    scene_expect(s, scene_get(s, first, "k0").count == 1, "no read while disks are low");
    scene_host(s, first)->disk_room_bytes = MUCH_BYTES;
    scene_host(s, second)->disk_room_bytes = MUCH_BYTES;
    scene_run(s, ALARM_ENDS_MS);
    scene_expect(s, put(s, first, 0)->is_ok, "the alarm stays although the disks have room");
}

/* History is kept for as long as was configured, and not for much longer. */
static void play_auto_compaction(struct scene *s)
{
    enum { RETENTION_MS = 60 * 1000 };
    for (uint32_t i = 0; i < s->sim->options.node_count; i++)
        scene_host(s, i)->flags.compaction_retention = RETENTION_MS;
    scene_start(s);
    int64_t old = scene_put(s, 0, "k", "old");
    scene_put(s, 0, "k", "later");
    scene_run(s, RETENTION_MS / 2);
    scene_expect(s, scene_get_at(s, 1, "k", old).is_ok, "history is gone before its time");
    sim_host_kill(scene_host(s, scene_leader(s))); /* the next leader has recorded revisions, too */
    scene_heal(s);
    scene_run(s, RETENTION_MS);
    struct scene_op *op = scene_begin_txn(s, 1, "k", old, "x", "y");
    scene_expect(s, !scene_end(s, op)->is_ok, "history is kept for too long");
    scene_expect(s, scene_get(s, 1, "k").count == 1, "the newest is gone");
}

static void play_auto_compaction_by_revision(struct scene *s)
{
    enum { KEPT = 5, LOOK_MS = 5 * 60 * 1000 };
    scene_host(s, 0)->flags.compacts_by_revision = true;
    scene_host(s, 0)->flags.compaction_retention = KEPT;
    scene_start(s);
    int64_t newest = 0;
    for (int i = 0; i < 2 * KEPT; i++)
        newest = scene_put(s, 0, "k", "v");
    scene_run(s, LOOK_MS + 10000);
    scene_expect(s, scene_get_at(s, 0, "k", newest - KEPT).is_ok, "too few revisions are kept");
    struct scene_op *op = scene_begin_txn(s, 0, "k", newest - KEPT - 1, "x", "y");
    scene_expect(s, scene_end(s, op)->status == GRPC_OUT_OF_RANGE, "too many revisions are kept");
}

/* From now on the node reports a wrong hash to the others. */
static void pretend(struct scene *s, uint32_t node)
{
    struct sim_host *h = scene_host(s, node);
    if (scene_has_failed(s))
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
static void play_corrupt(struct scene *s)
{
    scene_start(s);
    scene_put(s, 0, "k", "v");
    scene_run(s, 1000); /* until members have sent their names: no entry follows */
    s->sim->may_differ = true;
    uint32_t leader = scene_leader(s);
    uint32_t odd = scene_other(s, leader, leader);
    pretend(s, odd);
    scene_run(s, 2000);
    for (uint32_t i = 0; i < 3 && !scene_has_failed(s); i++) {
        struct scene_answer answer = *scene_end(s, scene_begin_get(s, i, "k"));
        if (i == odd)
            scene_expect(s,
                         !answer.is_ok && strcmp(answer.text, "etcdserver: corrupt cluster") == 0,
                         "the odd member answers \"%s\"", answer.text);
        else
            scene_expect(s, answer.is_ok && answer.count == 1, "a sound member is out, too: %s",
                         answer.text);
    }
}

/* No alarm says who is right, so a follower that differs from its leader authorises nobody. */
static void play_disputed(struct scene *s)
{
    scene_start(s);
    scene_put(s, 0, "k", "v");
    scene_run(s, 1000);
    s->sim->may_differ = true;
    uint32_t leader = scene_leader(s);
    uint32_t follower = scene_other(s, leader, leader);
    pretend(s, leader);
    scene_run(s, 1000);
    struct scene_answer answer = *scene_end(s, scene_begin_get(s, follower, "k"));
    scene_expect(s, !answer.is_ok && strcmp(answer.text, "etcdserver: corrupt cluster") == 0,
                 "the follower answers \"%s\"", answer.text);
    scene_put(s, leader, "k", "w"); /* the leader reports its true hash again */
    scene_run(s, 1000);
    scene_expect(s, scene_end(s, scene_begin_get(s, follower, "k"))->is_ok, "it stays closed");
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

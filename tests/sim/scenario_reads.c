/* Linearizable reads when leaders change (I11), and long ones that wait for their turn. */
#include <inttypes.h>
#include <stdio.h>

#include "lease.pb-c.h"
#include "rpc.pb-c.h"
#include "server/node/inspect.h"
#include "tests/sim/scenario.h"

static void expect_new(struct scenario_run *s, const struct scenario_run_op *op)
{
    const struct scenario_run_answer *a = &op->answer;
    scenario_run_expect(s, !a->is_ok || !op->is_done || strcmp(a->value, "new") == 0,
                        "%s answers \"%s\" after \"new\" was acknowledged",
                        scenario_run_host(s, op->node)->name, a->value);
}

/* etcd 741: a leader that had been replaced did not know it yet, and answered reads from its own
 * state. Here a leader needs a majority's confirmation for each round of reads. While it is cut off
 * it never gets one; when it was paused and wakes up, it learns of its successor by asking. */
static void play_741(struct scenario_run *s)
{
    scenario_run_start(s);
    uint32_t old = scenario_run_leader(s);
    scenario_run_put(s, old, "key", "old");
    bool is_pause = prng_below(&s->chance, 2);
    if (is_pause && !scenario_run_has_failed(s))
        sim_host_pause(scenario_run_host(s, old));
    else
        scenario_run_isolate(s, old);
    scenario_run_run(s, prng_below(&s->chance, SCENE_ELECTION_MS));
    struct scenario_run_op *early =
        scenario_run_begin_get(s, old, "key"); /* may return the earlier value */
    uint32_t leader = scenario_run_leader_but(s, old);
    scenario_run_put(s, leader, "key", "new");
    struct scenario_run_op *reads[20];
    for (int i = 0; i < 20; i++) {
        reads[i] = scenario_run_begin_get(s, old, "key");
        if (i == 10 && is_pause && !scenario_run_has_failed(s))
            sim_host_resume(scenario_run_host(s, old));
        scenario_run_run_us(s, prng_below(&s->chance, 2000));
    }
    scenario_run_run(s, prng_below(&s->chance, 2 * SCENE_ELECTION_MS));
    scenario_run_heal(s);
    for (int i = 0; i < 20; i++) {
        scenario_run_end(s, reads[i]);
        expect_new(s, reads[i]);
    }
    scenario_run_end(s, early);
}

/* The others have this entry from the leader, and nothing else of the leader's gets through any
 * more. */
static void cut_behind_entry(struct scenario_run *s, uint32_t leader, uint64_t index)
{
    uint32_t n = s->sim->options.node_count;
    uint32_t have = 0;
    for (int i = 0; i < 10000 && have < n - 1 && !scenario_run_has_failed(s); i++) {
        scenario_run_run_us(s, 10);
        have = 0;
        for (uint32_t k = 0; k < n; k++)
            have += k != leader &&
                    raft_last_pos(sim_host_window(scenario_run_host(s, k))->raft).index >= index;
    }
    scenario_run_expect(s, have == n - 1, "the entry does not arrive");
    for (uint32_t k = 0; k < n; k++)
        scenario_run_block(s, leader, k);
}

static uint32_t who_leads_now(struct scenario_run *s)
{
    for (int i = 0; i < 100000 && !scenario_run_has_failed(s); i++) {
        for (uint32_t k = 0; k < s->sim->options.node_count; k++) {
            const struct node_window *node = sim_host_window(scenario_run_host(s, k));
            if (node && node->status.role == RAFT_LEADER)
                return k;
        }
        scenario_run_run_us(s, 20);
    }
    scenario_run_expect(s, false, "no new leader");
    return 0;
}

/* etcd 7331: a new leader answered reads at its commit index before an entry of its own term was
 * committed. That index may be older than what the previous leader had acknowledged. Here the reads
 * wait for that entry. In this story the others have "new", but do not know that it is committed;
 * and the new leader hears no other member for a while, so that it really has to wait. */
static void play_7331(struct scenario_run *s)
{
    scenario_run_start(s);
    uint32_t old = scenario_run_leader(s);
    scenario_run_put(s, old, "key", "old");
    scenario_run_heal(s);
    if (scenario_run_has_failed(s))
        return;
    uint64_t last = raft_last_pos(sim_host_window(scenario_run_host(s, old))->raft).index;
    struct scenario_run_op *put = scenario_run_begin_put(s, old, "key", "new");
    cut_behind_entry(s, old, last + 1);
    scenario_run_expect(s, scenario_run_end(s, put)->is_ok, "a majority has it");
    if (scenario_run_has_failed(s))
        return;
    sim_host_kill(scenario_run_host(s, old));
    uint32_t leader = who_leads_now(s);
    uint32_t other = scenario_run_other(s, old, leader);
    if (scenario_run_has_failed(s))
        return;
    const struct node_window *node = sim_host_window(scenario_run_host(s, leader));
    scenario_run_expect(s, raft_commit_index(node->raft) <= last, "it knows already");
    scenario_run_block(s, other, leader);
    struct scenario_run_op *first = scenario_run_begin_get(s, leader, "key");
    struct scenario_run_op *second = scenario_run_begin_get(s, other, "key");
    scenario_run_run(s, prng_below(&s->chance, SCENE_ELECTION_MS / 2));
    expect_new(s, first);
    scenario_run_join(s);
    scenario_run_expect(s, scenario_run_end(s, first)->is_ok, "the new leader does not answer");
    scenario_run_end(s, second);
    expect_new(s, first);
    expect_new(s, second);
    struct scenario_run_answer now = scenario_run_get(s, other, "key");
    scenario_run_expect(s, strcmp(now.value, "new") == 0, "an acknowledged write is gone");
}

/* etcd 20418: a member asked for a read index, paused, and asked again under the same number. The
 * answer to its first question was then taken for one to the second, and confirmed reads that had
 * begun after it. Here each question has its own number, and an answer confirms only what had been
 * asked before. */
static void play_20418(struct scenario_run *s)
{
    scenario_run_start(s);
    uint32_t leader = scenario_run_leader(s);
    uint32_t reader = scenario_run_other(s, leader, leader);
    uint32_t writer = scenario_run_other(s, leader, reader);
    scenario_run_put(s, writer, "key", "old");
    struct sim_link *back = sim_net_link(&s->sim->net, leader, reader);
    for (int round = 0; round < 5 && !scenario_run_has_failed(s); round++) {
        back->slow_us = (uint32_t)prng_below(&s->chance, 600000);
        struct scenario_run_op *first = scenario_run_begin_get(s, reader, "key");
        scenario_run_run_us(s, prng_below(&s->chance, 1500));
        sim_host_pause(scenario_run_host(s, reader));
        scenario_run_run(s, prng_below(&s->chance, 2 * SCENE_ELECTION_MS));
        int64_t written = scenario_run_put(s, writer, "key", "new");
        struct scenario_run_op *second = scenario_run_begin_get(s, reader, "key");
        scenario_run_run_us(s, prng_below(&s->chance, 50000));
        if (scenario_run_has_failed(s))
            return;
        sim_host_resume(scenario_run_host(s, reader));
        scenario_run_run_us(s, prng_below(&s->chance, 500000));
        struct scenario_run_op *third = scenario_run_begin_get(s, reader, "key");
        back->slow_us = 0;
        scenario_run_end(s, first);
        const struct scenario_run_answer *a = scenario_run_end(s, second);
        const struct scenario_run_answer *b = scenario_run_end(s, third);
        scenario_run_expect(s, !a->is_ok || a->revision >= written, "a read is stale: %" PRId64,
                            a->revision);
        scenario_run_expect(s, !b->is_ok || b->revision >= written, "a read is stale: %" PRId64,
                            b->revision);
    }
}

/* Questions about leases take all places for jobs. A range that comes behind them waits for one to
 * end, and nothing else happens at this member that could wake it. */
static void play_crowd(struct scenario_run *s)
{
    enum { KEYS = 400, JOBS = 8 }; /* the range is too long for the loop; read_jobs_max */
    struct scenario_run_op *puts[KEYS];
    struct scenario_run_op *questions[JOBS];
    scenario_run_start(s);
    uint32_t node = scenario_run_leader(s);
    for (int i = 0; i < KEYS; i++) {
        char key[16];
        snprintf(key, sizeof key, "%03d", i);
        puts[i] = scenario_run_begin_put(s, node, key, "value");
    }
    for (int i = 0; i < KEYS; i++)
        scenario_run_expect(s, scenario_run_end(s, puts[i])->is_ok, "a put fails");
    Etcdserverpb__LeaseLeasesRequest question = ETCDSERVERPB__LEASE_LEASES_REQUEST__INIT;
    for (int i = 0; i < JOBS; i++)
        questions[i] =
            scenario_run_begin(s, node, "/etcdserverpb.Lease/LeaseLeases", &question.base);
    uint8_t zero = 0;
    Etcdserverpb__RangeRequest all = ETCDSERVERPB__RANGE_REQUEST__INIT;
    all.key = all.range_end = (ProtobufCBinaryData){ .len = 1, .data = &zero };
    struct scenario_run_op *range =
        scenario_run_begin(s, node, "/etcdserverpb.KV/Range", &all.base);
    for (int i = 0; i < JOBS; i++)
        scenario_run_expect(s, scenario_run_end(s, questions[i])->is_ok, "a question is refused");
    const struct scenario_run_answer *a = scenario_run_end(s, range);
    scenario_run_expect(s, a->is_ok && a->count == KEYS, "the range waits for ever: status %d, %s",
                        (int)a->status, a->text);
}

const struct scenario scenarios_of_reads[] = {
    { "etcd-741", "a deposed leader answers no stale read", play_741, 0 },
    { "etcd-7331", "nor does a new one before its first commit", play_7331, 0 },
    { "etcd-20418", "nor a member that paused while it asked", play_20418, 0 },
    { "crowded-reads", "a long read begins when any other job ends", play_crowd, 0 },
    { 0 },
};

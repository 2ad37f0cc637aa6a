/* Gray failures: the leader gives way to a better member, and only to a better one. */
#include <stdlib.h>

#include "maintenance.pb-c.h"
#include "server/cluster/measure.h"
#include "server/cluster/transfer.h"
#include "server/node/replica/state.h"
#include "tests/sim/scenario.h"
#include "tests/sim/timing.h"

enum { MS = 1000, RTT_US = 2 * MS, SAMPLES = 21, STEP_MS = 100, EVERYONE = 0xff };

enum gray { GRAY_DISK, GRAY_DELAY, GRAY_LOSS, GRAY_CPU, GRAY_BANDWIDTH, GRAY_KINDS };

static uint32_t node_count(const struct scenario_run *s)
{
    return s->sim->options.node_count;
}

static void set_gray(struct scenario_run *s, uint32_t node, enum gray kind, bool is_on)
{
    struct sim_host *h = scenario_host(s, node);
    if (kind == GRAY_DISK)
        h->disk_faults.slow_us = is_on ? 200 * MS : 0;
    if (kind == GRAY_CPU)
        h->busy_us = is_on ? 50 * MS : 0;
    for (uint32_t i = 0; i < 2 * node_count(s); i++) {
        if (i / 2 == node)
            continue;
        struct sim_link *l = sim_net_link(&s->sim->net, i % 2 ? node : i / 2, i % 2 ? i / 2 : node);
        if (kind == GRAY_DELAY)
            l->slow_us = is_on ? 100 * MS : 0;
        if (kind == GRAY_LOSS)
            l->loss_ppm = is_on ? 200 * 1000 : 0;
        if (kind == GRAY_BANDWIDTH)
            l->bytes_per_ms = is_on ? 10 : 100 * 1000; /* pings alone take 2.5 */
    }
}

static void set_rtt(struct scenario_run *s, uint32_t rtt_us)
{
    for (uint32_t a = 0; a < node_count(s); a++)
        for (uint32_t b = 0; b < node_count(s); b++)
            if (a != b)
                sim_net_link(&s->sim->net, a, b)->base_us = rtt_us / 2;
}

static uint32_t start(struct scenario_run *s)
{
    set_rtt(s, RTT_US);
    scenario_start(s);
    scenario_advance(s, 1000 + prng_below(&s->rng, 1000));
    return scenario_leader(s);
}

static void cut(struct scenario_run *s, uint32_t a, uint32_t b)
{
    scenario_block(s, a, b);
    scenario_block(s, b, a);
}

/* Starts a put at each of these nodes in every step, without waiting for the responses. */
static void write_for(struct scenario_run *s, uint32_t nodes, uint64_t for_ms, uint64_t step_ms)
{
    for (uint64_t ms = 0; ms < for_ms && !scenario_has_failed(s); ms += step_ms) {
        for (uint32_t i = 0; i < node_count(s); i++)
            if (nodes >> i & 1)
                scenario_begin_put(s, i, "key", "value");
        scenario_advance(s, step_ms);
    }
}

static int compare_us(const void *a, const void *b)
{
    return (*(const uint64_t *)a > *(const uint64_t *)b) -
           (*(const uint64_t *)a < *(const uint64_t *)b);
}

/* Returns the highest median put latency of these nodes. */
static uint64_t median_us(struct scenario_run *s, uint32_t nodes)
{
    uint64_t highest_us = 0;
    for (uint32_t node = 0; node < node_count(s); node++) {
        uint64_t took_us[SAMPLES] = { 0 };
        for (uint32_t i = 0; i < SAMPLES && (nodes >> node & 1); i++) {
            struct scenario_op *op = scenario_begin_put(s, node, "key", "timed");
            scenario_expect(s, scenario_await(s, op)->is_ok, "a put failed at node %u", node);
            took_us[i] = op->ended_us - op->began_us;
        }
        qsort(took_us, SAMPLES, sizeof took_us[0], compare_us);
        highest_us = took_us[SAMPLES / 2] > highest_us ? took_us[SAMPLES / 2] : highest_us;
    }
    return highest_us;
}

static uint64_t transfers(struct scenario_run *s, uint32_t node, enum placement_cause cause)
{
    const struct node *n = sim_host_node(scenario_host(s, node));
    return n ? node_counters(n).automatic_transfers[cause] : 0;
}

static uint64_t applied_index(struct scenario_run *s, uint32_t node)
{
    const struct node *n = sim_host_node(scenario_host(s, node));
    return n ? node_status(n).applied_index : 0;
}

static struct scenario_op *begin_move(struct scenario_run *s, uint32_t to)
{
    Etcdserverpb__MoveLeaderRequest move = ETCDSERVERPB__MOVE_LEADER_REQUEST__INIT;
    move.targetid = scenario_host(s, to)->member_id;
    const char *path = "/etcdserverpb.Maintenance/MoveLeader";
    return scenario_begin(s, scenario_leader(s), path, &move.base);
}

static void move_leader(struct scenario_run *s, uint32_t to)
{
    uint32_t old = scenario_leader(s);
    scenario_await(s, begin_move(s, to));
    scenario_expect(s, scenario_leader_except(s, old) == to, "the requested transfer failed");
}

/* Slows the leader's links until it has given way, which begins the wait. Returns its successor. */
static uint32_t begin_wait(struct scenario_run *s)
{
    uint32_t old = scenario_leader(s);
    set_gray(s, old, GRAY_DELAY, true);
    scenario_advance(s, 10000);
    set_gray(s, old, GRAY_DELAY, false);
    scenario_expect(s, scenario_leader(s) != old, "a leader with slow links stayed");
    return scenario_leader(s);
}

/* ---- one member is degraded ---- */

static void degrade_leader(struct scenario_run *s, enum gray kind, enum placement_cause cause)
{
    uint32_t old = start(s);
    uint32_t healthy = EVERYONE & ~(1u << old);
    uint64_t normal_us = median_us(s, healthy);
    uint64_t term = scenario_term(s);
    set_gray(s, old, kind, true);
    write_for(s, healthy, 10000, kind == GRAY_BANDWIDTH ? STEP_MS / 4 : STEP_MS);
    scenario_expect(s, scenario_term(s) > term, "the degraded leader stayed for 10 s");
    uint64_t now_us = median_us(s, healthy);
    scenario_expect(s, now_us <= 2 * normal_us, "the median is %lu us instead of %lu",
                    (unsigned long)now_us, (unsigned long)normal_us);
    /* Loss may also cost the leader its quorum, or break one of its links. */
    scenario_expect(s, kind == GRAY_LOSS || transfers(s, old, cause) == 1, "the cause is wrong");
    term = scenario_term(s);
    write_for(s, healthy, 40000, 5 * STEP_MS);
    scenario_expect(s, scenario_term(s) == term, "a degraded follower caused an election");
}

static void test_slow_disk(struct scenario_run *s)
{
    degrade_leader(s, GRAY_DISK, PLACEMENT_DISK);
}

static void test_slow_links(struct scenario_run *s)
{
    degrade_leader(s, GRAY_DELAY, PLACEMENT_LINK);
}

static void test_lossy_links(struct scenario_run *s)
{
    degrade_leader(s, GRAY_LOSS, PLACEMENT_LINK);
}

static void test_slow_cpu(struct scenario_run *s)
{
    degrade_leader(s, GRAY_CPU, PLACEMENT_LINK);
}

static void test_narrow_links(struct scenario_run *s)
{
    degrade_leader(s, GRAY_BANDWIDTH, PLACEMENT_LINK);
}

/* Under heavy loss TCP backs off for seconds, so the leader's links also fall silent in turn. */
static void test_stalling_links(struct scenario_run *s)
{
    uint32_t old = start(s);
    set_gray(s, old, GRAY_LOSS, true);
    for (uint32_t i = 0; i < 5; i++) {
        uint32_t peer = (old + 1 + i % 2) % 3;
        sim_net_link(&s->sim->net, old, peer)->clogged_until_us = s->sim->now_us + 2000 * MS;
        write_for(s, EVERYONE, 2000, STEP_MS);
    }
    const struct sim_host *leader = sim_leader(s->sim);
    scenario_expect(s, leader && leader->index != old, "the degraded leader stayed for 10 s");
}

/* ---- the same under load, which might explain the delay ---- */

struct loaded_fault {
    struct sim_link link; /* the faults of the leader's links */
    uint32_t busy_us;
    uint32_t puts_per_step;
    uint32_t value_bytes;
};

static void put_for(struct scenario_run *s, const struct loaded_fault *f, uint64_t for_ms)
{
    static char value[32 << 10];
    memset(value, 'v', f->value_bytes);
    uint64_t term = scenario_term(s);
    for (uint32_t step = 0; step < for_ms / 25 && scenario_term(s) == term; step++) {
        for (uint32_t i = 0; i < f->puts_per_step; i++)
            scenario_begin_put(s, (step + i) % node_count(s), "key", value);
        scenario_advance(s, 25);
    }
}

/* Of five members, a follower also has a slow disk. */
static void degrade_loaded_leader(struct scenario_run *s, struct loaded_fault f)
{
    for (uint32_t i = 0; i < s->sim->options.node_count; i++)
        sim_host_use_real_limits(scenario_host(s, i));
    uint32_t old = start(s);
    uint64_t term = scenario_term(s);
    s->patience_ms = 20000;
    put_for(s, &f, 2000);
    scenario_expect(s, scenario_term(s) == term, "the load alone moved the leader");
    for (uint32_t i = 0; i < node_count(s); i++) {
        struct sim_link *l = sim_net_link(&s->sim->net, old, i);
        l->slow_us = f.link.slow_us;
        l->loss_ppm = sim_net_link(&s->sim->net, i, old)->loss_ppm = f.link.loss_ppm;
        l->flow_bytes_per_ms = sim_net_link(&s->sim->net, i, old)->flow_bytes_per_ms =
            f.link.flow_bytes_per_ms;
    }
    scenario_host(s, old)->busy_us = f.busy_us;
    if (node_count(s) == 5)
        scenario_host(s, scenario_other(s, old, old))->disk_faults.slow_us = 900 * MS;
    put_for(s, &f, 10000);
    scenario_expect(s, scenario_term(s) > term, "the degraded leader stayed for 10 s");
    scenario_leader_except(s, old);
}

static void test_loaded_delay(struct scenario_run *s)
{
    degrade_loaded_leader(s, (struct loaded_fault){ .link.slow_us = 200 * MS,
                                                    .puts_per_step = 1,
                                                    .value_bytes = 16 << 10 });
}

static void test_loaded_window(struct scenario_run *s)
{
    degrade_loaded_leader(
        s, (struct loaded_fault){ .link = { .slow_us = 200 * MS, .flow_bytes_per_ms = 100 },
                                  .puts_per_step = 1,
                                  .value_bytes = 30 << 10 });
}

static void test_loaded_loss(struct scenario_run *s)
{
    degrade_loaded_leader(
        s, (struct loaded_fault){ .link = { .loss_ppm = 30000, .flow_bytes_per_ms = 100 },
                                  .puts_per_step = 1,
                                  .value_bytes = 16 << 10 });
}

static void test_loaded_cpu(struct scenario_run *s)
{
    degrade_loaded_leader(s, (struct loaded_fault){
                                 .busy_us = 50 * MS, .puts_per_step = 1, .value_bytes = 16 << 10 });
}

/* The longer delay keeps over a thousand entries in flight. */
static void test_loaded_small_writes(struct scenario_run *s)
{
    uint32_t slow_us = s->sim->options.seed % 2 ? 50 * MS : 600 * MS;
    degrade_loaded_leader(
        s, (struct loaded_fault){ .link.slow_us = slow_us, .puts_per_step = 50, .value_bytes = 1 });
}

/* ---- transfers that a healthy majority needs, even during the wait ---- */

static void expect_served_by(struct scenario_run *s, uint32_t nodes, uint64_t at_ms)
{
    uint64_t deadline_us = s->sim->now_us + at_ms * MS;
    scenario_advance(s, at_ms - 200);
    for (uint32_t i = 0; i < node_count(s); i++)
        if (nodes >> i & 1)
            scenario_put(s, i, "key", "served");
    scenario_expect(s, s->sim->now_us <= deadline_us, "a member did not serve within %lu ms",
                    (unsigned long)at_ms);
}

static void test_link_cut(struct scenario_run *s)
{
    start(s);
    uint32_t old = begin_wait(s);
    scenario_advance(s, 3000);
    cut(s, old, (old + 1 + (uint32_t)prng_below(&s->rng, node_count(s) - 1)) % node_count(s));
    expect_served_by(s, EVERYONE, 5000);
    scenario_expect(s, transfers(s, old, PLACEMENT_REACH) == 1, "the cause is wrong");
    uint64_t term = scenario_term(s);
    scenario_advance(s, 30000);
    scenario_expect(s, scenario_term(s) == term, "a cut between followers caused an election");
}

static void test_link_cut_after_a_delay(struct scenario_run *s)
{
    uint32_t old = start(s);
    uint32_t lost = scenario_other(s, old, old);
    struct sim_link *link = sim_net_link(&s->sim->net, lost, scenario_other(s, old, lost));
    scenario_advance(s, 3000);
    link->slow_us = 300 * MS;
    scenario_advance(s, 200);
    link->slow_us = 0;
    cut(s, old, lost);
    expect_served_by(s, EVERYONE, 4300); /* L1's 5 s must also allow for a distant successor */
}

/* The successor has to catch up, and then be told to campaign, over a slow link. */
static void test_link_cut_and_slow_links(struct scenario_run *s)
{
    uint32_t old = start(s);
    uint32_t slow_us = 300 * MS + (uint32_t)prng_below(&s->rng, 100 * MS);
    scenario_advance(s, 3000);
    for (uint32_t i = 0; i < node_count(s); i++)
        sim_net_link(&s->sim->net, old, i)->slow_us = sim_net_link(&s->sim->net, i, old)->slow_us =
            slow_us;
    cut(s, old, scenario_other(s, old, old));
    write_for(s, 1u << old, 4500, STEP_MS);
    expect_served_by(s, EVERYONE & ~(1u << old), 500);
}

static void test_link_cut_and_change(struct scenario_run *s)
{
    uint32_t old = start(s);
    uint32_t removed = (old + 2) % 5;
    scenario_advance(s, 6000); /* until the members count as healthy enough for a removal */
    cut(s, old, (old + 1) % 5);
    scenario_advance(s, 2500);
    struct member_change removal = { .type = MEMBER_REMOVE,
                                     .id = scenario_host(s, removed)->member_id };
    scenario_expect(s, scenario_change(s, old, removal) == ETCD_OK, "the removal failed");
    expect_served_by(s, EVERYONE & ~(1u << removed), 2500);
}

static void test_three_links_cut(struct scenario_run *s)
{
    uint32_t a = start(s);
    uint32_t c = (a + 2) % 5;
    cut(s, a, (a + 1) % 5);
    cut(s, c, (a + 3) % 5);
    cut(s, c, (a + 4) % 5);
    expect_served_by(s, EVERYONE & ~(1u << c), 5000);
}

/* The election may be won by one end of the broken link. */
static void test_link_cut_and_failover(struct scenario_run *s)
{
    uint32_t old = start(s);
    uint32_t a = scenario_other(s, old, old);
    cut(s, a, scenario_other(s, old, a));
    scenario_advance(s, 5000);
    sim_host_kill(scenario_host(s, old));
    expect_served_by(s, EVERYONE & ~(1u << old), 2000); /* its ends may split the vote */
}

/* The disk hangs while the cluster is idle. With odd seeds, the leader's next entry reaches nobody
 * else either. */
static void test_hung_disk(struct scenario_run *s)
{
    start(s);
    uint32_t old = begin_wait(s);
    scenario_stall_disk(s, old, 20000);
    scenario_advance(s, 5000);
    if (s->sim->options.seed % 2)
        scenario_isolate(s, old);
    scenario_begin_put(s, old, "key", "stuck");
    scenario_advance(s, 300);
    scenario_unblock_all(s);
    expect_served_by(s, EVERYONE & ~(1u << old), 3000);
    scenario_expect(s, scenario_leader(s) != old, "a leader with a hung disk stayed");
}

/* The journal works, but a flush never ends, and so holds back the proposals. */
static void test_hung_flush(struct scenario_run *s)
{
    static char value[4 << 10];
    memset(value, 'v', sizeof value - 1);
    uint32_t old = start(s);
    struct node *node = sim_host_node(scenario_host(s, old));
    node->options.memtable_bytes_max = 32 << 10;
    for (int i = 0; !scenario_has_failed(s) && !work_is_active(&node->work, WORK_FLUSH); i++) {
        if (i % 100 == 0)
            scenario_begin_put(s, old, "key", value);
        scenario_advance_us(s, 10);
    }
    struct sim_job *jobs = scenario_host(s, old)->proc->jobs;
    for (struct sim_job *j = jobs; j < jobs + PROC_JOBS; j++)
        if (j->job && event_is_set(&j->due))
            event_set(&s->sim->events, &j->due, s->sim->now_us + 30000 * MS);
    for (int i = 0; i < 30; i++) {
        scenario_begin_put(s, old, "key", value);
        scenario_advance(s, 10);
    }
    expect_served_by(s, EVERYONE & ~(1u << old), 12000);
    scenario_advance(s, 20000);
}

/* ---- faults that must move nothing ---- */

static void on_transferred(struct node_transfer *transfer, enum etcd_error error)
{
    (void)transfer, (void)error;
}

static void test_all_disks_slow(struct scenario_run *s)
{
    uint32_t leader = start(s);
    uint64_t term = scenario_term(s);
    set_rtt(s, s->sim->options.seed % 2 ? 200 * MS : RTT_US);
    for (uint32_t i = 0; i < node_count(s); i++)
        scenario_host(s, i)->disk_faults.slow_us = 3000 * MS;
    for (uint32_t i = 0; i < 12; i++) {
        uint64_t before = applied_index(s, leader);
        scenario_begin_put(s, i % node_count(s), "key", "slow"); /* it may outlast the call */
        scenario_advance(s, 10000 + prng_below(&s->rng, 5000));
        scenario_expect(s, applied_index(s, leader) > before, "writes stopped");
    }
    write_for(s, EVERYONE, 30000, 5 * STEP_MS);
    scenario_expect(s, scenario_term(s) == term, "slow disks caused an election");
    if (scenario_has_failed(s))
        return;
    static struct node_transfer transfer; /* a call would time out */
    uint32_t to = scenario_other(s, leader, leader);
    transfer =
        (struct node_transfer){ .to = scenario_host(s, to)->member_id, .done = on_transferred };
    struct sim_proc *before = sim_proc_enter(scenario_host(s, leader)->proc);
    node_transfer(sim_host_node(scenario_host(s, leader)), &transfer);
    sim_proc_enter(before);
    sim_proc_wake(scenario_host(s, leader)->proc, s->sim->now_us);
    scenario_expect(s, scenario_leader_except(s, leader) == to, "the transfer failed");
    for (uint32_t i = 0; i < node_count(s); i++)
        set_gray(s, i, GRAY_DISK, false);
}

static uint64_t all_transfers(struct scenario_run *s)
{
    uint64_t count = 0;
    for (uint32_t i = 0; i < node_count(s) * PLACEMENT_CAUSES; i++)
        count += transfers(s, i / PLACEMENT_CAUSES, (enum placement_cause)(i % PLACEMENT_CAUSES));
    return count;
}

/* Three minutes, so that 2,000 seeds make 100 hours. */
static void test_same_fault_everywhere(struct scenario_run *s)
{
    start(s);
    if (s->sim->options.seed % 2 == 0)
        set_rtt(s, timing_log_uniform(&s->rng, 100, TIMING_RTT_US_MAX));
    uint64_t term = scenario_term(s);
    for (enum gray kind = 0; kind <= GRAY_KINDS; kind++) { /* the last is no fault */
        uint64_t pause_ms = prng_below(&s->rng, 10000);
        for (uint32_t i = 0; i < 2 * node_count(s); i++) {
            set_gray(s, i % node_count(s), kind, i < node_count(s));
            if (i + 1 == node_count(s))
                write_for(s, EVERYONE, 30000 - pause_ms, 5 * STEP_MS);
        }
        scenario_advance(s, pause_ms);
    }
    scenario_expect(s, scenario_term(s) == term && all_transfers(s) == 0,
                    "a fault of all members moved the leader");
}

/* At these rates, each link's figure shows the loss only some of the time. */
static void test_loss_everywhere(struct scenario_run *s)
{
    start(s);
    uint64_t term = scenario_term(s);
    uint32_t loss_ppm = 40000 + (uint32_t)prng_below(&s->rng, 60000);
    for (uint32_t i = 0; i < node_count(s) * node_count(s); i++)
        sim_net_link(&s->sim->net, i / node_count(s), i % node_count(s))->loss_ppm = loss_ppm;
    scenario_advance(s, 300 * 1000);
    scenario_expect(s, scenario_term(s) == term, "loss on all links caused an election");
}

/* The link between the followers delays a ping in every two seconds, and then none for ten. */
static void test_lucky_link(struct scenario_run *s)
{
    uint32_t leader = start(s);
    uint32_t a = scenario_other(s, leader, leader);
    struct sim_link *link = sim_net_link(&s->sim->net, a, scenario_other(s, leader, a));
    uint64_t term = scenario_term(s);
    for (uint32_t i = 0; i < 10; i++) {
        link->slow_us = 200 * MS;
        scenario_advance(s, MEASURE_INTERVAL_MS);
        link->slow_us = 0;
        scenario_advance(s, 2000 - MEASURE_INTERVAL_MS);
    }
    for (uint32_t i = 0; i < node_count(s); i++)
        sim_net_link(&s->sim->net, leader, i)->slow_us = 100 * MS;
    scenario_advance(s, 10000);
    scenario_expect(s, scenario_term(s) == term, "a link's run of luck moved the leader");
    scenario_advance(s, 35000);
    scenario_expect(s, scenario_term(s) > term, "the leader stayed after the link had recovered");
}

/* Unlike loss, a steady delay is known to be over as soon as the pings are fast. */
static void test_recovered_link(struct scenario_run *s)
{
    uint32_t leader = start(s);
    uint32_t follower = scenario_other(s, leader, leader);
    set_gray(s, follower, GRAY_DELAY, true);
    scenario_advance(s, 30000);
    set_gray(s, follower, GRAY_DELAY, false);
    begin_wait(s);
}

/* Simulated loss costs one retransmission. This adds TCP's backoff after repeated losses. */
static void back_off_for(struct scenario_run *s, uint32_t from, uint32_t to, uint64_t for_ms)
{
    for (uint64_t ms = 0; ms < for_ms; ms += 2000) {
        sim_net_link(&s->sim->net, from, to)->clogged_until_us = s->sim->now_us + 800 * MS;
        scenario_advance(s, 2000);
    }
}

/* Under heavy loss, each of the follower's links falls silent for seconds at a time. Only one that
 * stays broken is a reason to move. */
static void test_lossy_follower(struct scenario_run *s)
{
    uint32_t leader = start(s);
    uint32_t lossy = scenario_other(s, leader, leader);
    uint32_t third = scenario_other(s, leader, lossy);
    uint64_t term = scenario_term(s);
    set_gray(s, lossy, GRAY_LOSS, true);
    for (uint32_t i = 0; i < 3; i++) {
        back_off_for(s, third, lossy, 6000);
        cut(s, leader, lossy);
        back_off_for(s, third, lossy, 8000);
        scenario_unblock_all(s);
    }
    scenario_expect(s, scenario_term(s) == term, "a lossy follower moved the leader");
    cut(s, leader, lossy);
    back_off_for(s, third, lossy, 130000);
    scenario_expect(s, scenario_leader(s) != leader, "a leader with a broken link stayed");
}

static void test_brief_faults(struct scenario_run *s)
{
    uint32_t leader = start(s);
    uint64_t term = scenario_term(s);
    for (uint32_t i = 0; i < 150; i++) {
        sim_host_pause(scenario_host(s, leader));
        scenario_advance(s, 10);
        sim_host_resume(scenario_host(s, leader));
        write_for(s, 1u << leader, 1, 80 + prng_below(&s->rng, 20));
    }
    for (enum gray kind = GRAY_DISK; kind <= GRAY_DELAY; kind++) {
        set_gray(s, leader, kind, true);
        write_for(s, 1u << leader, 1500, STEP_MS);
        set_gray(s, leader, kind, false);
        scenario_advance(s, 10000);
    }
    scenario_expect(s, scenario_term(s) == term, "a brief fault caused an election");
}

/* The leader's appends fill its links, while the link between the followers is idle. */
static void test_overload(struct scenario_run *s)
{
    enum { IN_FLIGHT = 8 };
    static char value[(128 << 10) + 1];
    memset(value, 'v', (size_t)4096 << s->sim->options.seed % 6);
    uint32_t leader = start(s);
    uint64_t term = scenario_term(s);
    for (uint32_t i = 0; i < node_count(s) * node_count(s); i++)
        sim_net_link(&s->sim->net, i / node_count(s), i % node_count(s))->bytes_per_ms = 500;
    struct scenario_op *ops[IN_FLIGHT] = { 0 };
    uint64_t end_us = s->sim->now_us + 20000 * MS;
    for (uint32_t i = 0; s->sim->now_us < end_us && !scenario_has_failed(s); i++) {
        if (ops[i % IN_FLIGHT])
            scenario_await(s, ops[i % IN_FLIGHT]);
        ops[i % IN_FLIGHT] = scenario_begin_put(s, leader, "key", value);
    }
    scenario_expect(s, scenario_term(s) == term, "the leader's own traffic caused an election");
}

/* ---- the wait, and requested transfers ---- */

/* The slowness always finds the leader. One seed runs the full hour. */
static void test_moving_slowness(struct scenario_run *s)
{
    bool is_long = s->sim->options.seed == 1;
    start(s);
    uint64_t term = scenario_term(s);
    for (uint32_t i = 0; i < (is_long ? 360 : 12); i++) {
        uint32_t leader = scenario_leader(s);
        set_gray(s, leader, GRAY_DELAY, true);
        scenario_advance(s, 10000);
        set_gray(s, leader, GRAY_DELAY, false);
    }
    uint64_t count = scenario_term(s) - term;
    scenario_expect(s, count >= 2 && count <= (is_long ? 12 : 3), "%lu transfers",
                    (unsigned long)count);
}

static void test_requested_move(struct scenario_run *s)
{
    uint32_t far = start(s);
    set_gray(s, far, GRAY_DELAY, true);
    scenario_advance(s, 10000);
    move_leader(s, far);
    write_for(s, 1u << far, 12000, 5 * STEP_MS);
    scenario_expect(s, scenario_leader(s) == far, "a requested transfer was undone");
    /* The first transfer's wait would last for another four seconds. */
    scenario_host(s, far)->disk_faults.slow_us = 500 * MS;
    write_for(s, 1u << far, 7000, STEP_MS);
    scenario_expect(s, scenario_leader(s) != far, "it held although the conditions had changed");
}

static void test_abandoned_move(struct scenario_run *s)
{
    uint32_t leader = start(s);
    uint32_t to = scenario_other(s, leader, leader);
    scenario_host(s, to)->disk_faults.slow_us = 5000 * MS;
    scenario_await(s, scenario_begin_put(s, leader, "key", "value"));
    struct scenario_op *op = begin_move(s, to);
    scenario_expect(s, !scenario_await(s, op)->is_ok, "a member that was behind took over");
    scenario_expect(s, op->ended_us - op->began_us < 1500 * MS, "the failure was reported late");
    set_gray(s, to, GRAY_DISK, false);
}

const struct scenario scenarios_of_placement[] = {
    { "gray-disk", "a leader with a slow disk gives way within 10 s", test_slow_disk, .nodes = 3 },
    { "gray-delay", "so does one with slow links", test_slow_links, .nodes = 3 },
    { "gray-loss", "so does one with lossy links", test_lossy_links, .nodes = 3 },
    { "gray-stalls", "also if they fall silent in turn", test_stalling_links, .nodes = 3 },
    { "gray-cpu", "so does one that is short of CPU", test_slow_cpu, .nodes = 3 },
    { "gray-bandwidth", "so does one that is short of bandwidth", test_narrow_links, .nodes = 3 },
    { "loaded-delay", "a busy leader with slow links gives way within 10 s", test_loaded_delay,
      .nodes = 3 },
    { "loaded-delay-of-five", "also if a follower has a slow disk", test_loaded_delay, .nodes = 5 },
    { "loaded-window", "also if TCP's window is too small for the delay", test_loaded_window,
      .nodes = 3 },
    { "loaded-small-writes", "also under many small writes", test_loaded_small_writes, .nodes = 3 },
    { "loaded-loss", "so does one that a little packet loss throttles", test_loaded_loss,
      .nodes = 3 },
    { "loaded-cpu", "so does one that is short of CPU", test_loaded_cpu, .nodes = 3 },
    { "link-cut", "every member serves within 5 s of losing one link", test_link_cut, .nodes = 3 },
    { "link-cut-after-a-delay", "the same if a ping on another link has just been late",
      test_link_cut_after_a_delay, .nodes = 3 },
    { "link-cut-of-five", "the same with five members", test_link_cut, .nodes = 5 },
    { "link-cut-and-slow-links", "the same if the leader's other links are slow",
      test_link_cut_and_slow_links, .nodes = 5 },
    { "link-cut-and-change", "also across a membership change", test_link_cut_and_change,
      .nodes = 5 },
    { "link-cut-and-failover", "a new leader with a broken link hands over at once",
      test_link_cut_and_failover, .nodes = 5 },
    { "three-links-cut", "the leader serves the fully connected majority", test_three_links_cut,
      .nodes = 5 },
    { "hung-flush", "a leader whose flush hangs hands over", test_hung_flush, .nodes = 3 },
    { "hung-disk", "a leader with a hung disk hands over during the wait", test_hung_disk,
      .nodes = 3 },
    { "all-disks-slow", "with 3 s per fsync, writes and transfers work without an election",
      test_all_disks_slow, .nodes = 3 },
    { "same-fault-everywhere", "a fault of all members moves nothing", test_same_fault_everywhere,
      .nodes = 3 },
    { "loss-everywhere", "nor does packet loss on all links", test_loss_everywhere, .nodes = 3 },
    { "lucky-link", "even if one of them loses nothing for a while", test_lucky_link, .nodes = 3 },
    { "recovered-link", "but a past delay does not hold up a transfer", test_recovered_link,
      .nodes = 3 },
    { "lossy-follower", "nor does packet loss at one follower", test_lossy_follower, .nodes = 3 },
    { "brief-faults", "freezes and short faults of the leader move nothing", test_brief_faults,
      .nodes = 3 },
    { "overloaded-links", "links that the leader's appends fill move nothing", test_overload,
      .nodes = 3 },
    { "moving-slowness", "at most 12 transfers an hour", test_moving_slowness, .nodes = 3 },
    { "requested-move", "move-leader holds until the conditions change", test_requested_move,
      .nodes = 3 },
    { "abandoned-move", "a transfer fails as soon as the leader gives up", test_abandoned_move,
      .nodes = 3 },
    { 0 },
};

/* Two sites and a witness: one scenario for each failure in docs/plan.md#two-sites-and-a-witness.
 * The nodes with even numbers are one site, and those with odd numbers the other, 20 ms apart. */
#include <inttypes.h>

#include "backup/repository/probe.h"
#include "server/cluster/spare.h"
#include "server/node/inspect.h"
#include "server/node/replica/state.h"
#include "server/node/witness.h"
#include "tests/sim/check.h"
#include "tests/sim/fake_witness.h"
#include "tests/sim/scenario.h"
#include "tests/sim/timing.h"

enum {
    TIMEOUT_MS = 60000,
    STEP_MS = 5,
    ONE_WAY_US = 10000,
    SITE_LOST_MS = 2500, /* the limits on the time without writes */
    KILLED_MS = 500,
    REJOIN_MS = 100,
    LONG_MS = 20000,
};

static uint32_t node_count(const struct scenario_run *s)
{
    return s->sim->options.node_count;
}

static uint64_t now_ms(const struct scenario_run *s)
{
    return s->sim->now_us / 1000;
}

static struct node_witness_status status_of(struct scenario_run *s, uint32_t node)
{
    const struct node *running = sim_host_node(scenario_host(s, node));
    return running ? node_witness_status(running) : (struct node_witness_status){ .problem = "" };
}

static bool has_both_sites(struct scenario_run *s)
{
    for (uint32_t i = 0; i < node_count(s); i++)
        if (!status_of(s, i).is_usable)
            return false;
    return fake_witness_is_idle(s->sim->fake_witness);
}

/* Waits until either site may be lost. */
static void wait_tolerant(struct scenario_run *s)
{
    for (uint32_t ms = 0; !scenario_has_failed(s) && !has_both_sites(s); ms += STEP_MS) {
        scenario_expect(s, ms < TIMEOUT_MS, "the cluster did not become fault tolerant");
        fake_witness_want(s->sim->fake_witness);
        scenario_advance(s, STEP_MS);
    }
    scenario_heal(s);
    scenario_advance(s, SCENARIO_HEARTBEAT_MS + prng_below(&s->rng, SCENARIO_ELECTION_MS));
    scenario_reconnect(s);
}

/* Returns the leader. */
static uint32_t begin_empty(struct scenario_run *s)
{
    for (uint32_t a = 0; a < node_count(s); a++)
        for (uint32_t b = 1 - a % 2; b < node_count(s); b += 2)
            sim_net_link(&s->sim->net, a, b)->slow_us = ONE_WAY_US;
    scenario_start(s);
    wait_tolerant(s);
    return scenario_leader(s);
}

static uint32_t begin(struct scenario_run *s)
{
    uint32_t leader = begin_empty(s);
    scenario_put(s, leader, "key", "before");
    return leader;
}

static void site_power_off(struct scenario_run *s, uint32_t node)
{
    for (uint32_t i = node % 2; i < node_count(s) && !scenario_has_failed(s); i += 2)
        sim_host_cut_power(scenario_host(s, i));
}

static void site_start(struct scenario_run *s, uint32_t node)
{
    for (uint32_t i = node % 2; i < node_count(s); i += 2)
        scenario_start_node(s, i);
}

static void sites_cut(struct scenario_run *s)
{
    for (uint32_t a = 0; a < node_count(s); a++)
        for (uint32_t b = 1 - a % 2; b < node_count(s); b += 2)
            scenario_block(s, a, b);
}

static void witness_cut(struct scenario_run *s, bool is_cut)
{
    for (uint32_t i = 0; i < node_count(s); i++)
        scenario_host(s, i)->is_cut_off_from_witness = is_cut;
}

/* Returns a node of this site that leads and has committed an entry of its term, if any. */
static uint32_t serving_leader(struct scenario_run *s, uint32_t site, uint64_t after_term)
{
    for (uint32_t i = site % 2; i < node_count(s); i += 2) {
        const struct sim_host *h = scenario_host(s, i);
        const struct node_debug_state *node = sim_host_is_up(h) ? sim_host_inspect(h) : NULL;
        if (node && node->status.term > after_term && node_leads(sim_host_node(h)))
            return i;
    }
    return SCENARIO_NO_NODE;
}

/* Waits until the site of `node` accepts writes in a new term, and returns its leader. */
static uint32_t expect_continues(struct scenario_run *s, uint32_t node, uint64_t within_ms)
{
    uint64_t began_ms = now_ms(s);
    uint64_t term = scenario_term(s);
    while (!scenario_has_failed(s) && serving_leader(s, node, term) == SCENARIO_NO_NODE) {
        scenario_expect(s, now_ms(s) - began_ms <= within_ms, "no writes for %" PRIu64 " ms",
                        within_ms);
        scenario_advance(s, STEP_MS);
    }
    sim_trace_line(s->sim, "writes resumed after %" PRIu64 " ms", now_ms(s) - began_ms);
    return scenario_has_failed(s) ? 0 : serving_leader(s, node, term);
}

static void expect_stopped(struct scenario_run *s, uint32_t node)
{
    scenario_advance(s, LONG_MS);
    scenario_expect(s, serving_leader(s, node, 0) == SCENARIO_NO_NODE, "the site has a leader");
}

static void expect_value(struct scenario_run *s, uint32_t node, const char *value)
{
    struct scenario_response response = scenario_get(s, node, "key");
    scenario_expect(s, strcmp(response.value, value) == 0, "the key is \"%s\" instead of \"%s\"",
                    response.value, value);
}

/* The leader's site is lost, then the other one, then that one again, when it does not lead. */
static void test_site_lost(struct scenario_run *s)
{
    static const char *const values[] = { "before", "first", "second", "third" };
    uint32_t lost = begin(s);
    for (uint32_t i = 0; i < 3; i++) {
        site_power_off(s, lost);
        uint32_t leader = expect_continues(s, lost + 1, SITE_LOST_MS);
        expect_value(s, leader, values[i]);
        scenario_put(s, leader, "key", values[i + 1]);
        site_start(s, lost);
        wait_tolerant(s);
        lost += i == 0;
    }
}

static void test_member_killed(struct scenario_run *s)
{
    uint32_t leader = begin(s);
    for (uint32_t i = 0; i < 2 && !scenario_has_failed(s); i++) {
        uint32_t killed = (leader + i) % 2;
        sim_host_kill(scenario_host(s, killed));
        leader = expect_continues(s, killed + 1, KILLED_MS);
        expect_value(s, leader, "before");
        scenario_start_node(s, killed);
        wait_tolerant(s);
    }
}

/* Members whose disks are all slow must neither fall silent nor turn to the witness. */
static void test_slow_disks(struct scenario_run *s)
{
    for (uint32_t i = 0; i < s->sim->options.node_count; i++)
        sim_host_use_real_limits(scenario_host(s, i));
    uint32_t leader = begin(s);
    uint64_t term = scenario_term(s);
    struct timing slowest = timing_slowest();
    timing_apply(s->sim, &slowest);
    for (int i = 0; i < 5; i++)
        scenario_put(s, leader ^ 1, "key", "slow");
    scenario_expect(s, scenario_term(s) == term, "slow disks caused an election");
    site_power_off(s, leader);
    scenario_put(s, expect_continues(s, leader + 1, LONG_MS), "key", "alone");
    site_start(s, leader);
    wait_tolerant(s);
}

/* The returning member's disk is faster, but it cannot lead before it has its snapshot. */
static void test_slow_leader_alone(struct scenario_run *s)
{
    for (uint32_t i = 0; i < s->sim->options.node_count; i++)
        sim_host_use_real_limits(scenario_host(s, i));
    uint32_t lost = begin(s) ^ 1;
    site_power_off(s, lost);
    uint32_t leader = expect_continues(s, lost + 1, SITE_LOST_MS);
    scenario_write_bulk(s, leader);
    if (scenario_has_failed(s))
        return;
    uint64_t term = scenario_term(s);
    scenario_advance(s, LONG_MS); /* for its flushes */
    scenario_host(s, leader)->fsync_us = 1500000;
    sim_host_node(scenario_host(s, leader))->options.snapshot_bytes_per_s = 512 << 10;
    site_start(s, lost);
    for (int i = 0; i < 5; i++)
        scenario_put(s, leader, "key", "slow");
    scenario_expect(s, scenario_term(s) == term, "the leader resigned without a successor");
    scenario_host(s, leader)->fsync_us = 0;
    scenario_advance(s, LONG_MS);
    wait_tolerant(s);
}

static void test_link_broken(struct scenario_run *s)
{
    uint32_t leader = begin_empty(s);
    scenario_load(s);
    scenario_advance(s, 500);
    sites_cut(s);
    scenario_expect(s, expect_continues(s, leader, SITE_LOST_MS) == leader, "the leader moved");
    expect_stopped(s, leader + 1);
    uint64_t refusals = 0;
    for (uint32_t i = (leader + 1) % 2; i < node_count(s); i += 2)
        refusals += status_of(s, i).counters.refusals;
    scenario_expect(s, refusals > 0, "the other site never asked");
    scenario_unblock_all(s);
    for (uint32_t ms = 0; !scenario_has_failed(s) && status_of(s, leader).is_in_use; ms++) {
        scenario_expect(s, ms < TIMEOUT_MS, "the other site never counts again");
        scenario_advance(s, 1);
    }
    if (scenario_has_failed(s))
        return;
    /* What counts is the commit: the load's background deletes delay apply at any time. */
    uint64_t last = raft_last_pos(sim_host_inspect(scenario_host(s, leader))->raft).index;
    scenario_advance(s, REJOIN_MS);
    const struct node_debug_state *after = sim_host_inspect(scenario_host(s, leader));
    scenario_expect(s, after->status.role == RAFT_LEADER && raft_commit_index(after->raft) > last,
                    "writes paused for too long");
    scenario_load_end(s);
}

static void test_healthy(struct scenario_run *s)
{
    begin_empty(s);
    scenario_advance(s, 5000); /* the members register the cluster again with a new witness */
    uint64_t requests = fake_witness_requests(s->sim->fake_witness);
    scenario_load(s);
    scenario_advance(s, 5000);
    scenario_load_end(s);
    scenario_expect(s, fake_witness_requests(s->sim->fake_witness) == requests,
                    "client requests involved the witness");
}

static void test_witness_away(struct scenario_run *s)
{
    uint32_t leader = begin(s);
    uint64_t term = scenario_term(s);
    witness_cut(s, true);
    scenario_advance(s, 2 * LONG_MS);
    scenario_put(s, leader, "key", "without");
    scenario_expect(s, scenario_term(s) == term, "losing the witness caused an election");
    scenario_expect(s, !status_of(s, 0).is_usable && !status_of(s, 1).is_usable,
                    "a member has not noticed");
    uint32_t lost = (uint32_t)prng_below(&s->rng, 2);
    site_power_off(s, lost);
    expect_stopped(s, lost + 1);
    witness_cut(s, false);
    expect_value(s, expect_continues(s, lost + 1, 2 * SITE_LOST_MS), "without");
}

/* The put lands before the half tries again, while it does, or after it has succeeded. */
static void test_late_put(struct scenario_run *s)
{
    uint32_t leader = begin(s);
    fake_witness_delay_next_put(s->sim->fake_witness, 1 + prng_below(&s->rng, 3000));
    site_power_off(s, leader + 1);
    scenario_put(s, expect_continues(s, leader, 3 * SITE_LOST_MS), "key", "alone");
    site_start(s, leader + 1);
    wait_tolerant(s);
    site_power_off(s, leader);
    expect_value(s, expect_continues(s, leader + 1, SITE_LOST_MS), "alone");
}

/* One site continues alone, and is then lost too. Returns a node of the other, which is running. */
static uint32_t lose_half(struct scenario_run *s)
{
    uint32_t leader = begin(s);
    uint32_t other = (leader + 1) % 2;
    scenario_wait_caught_up(s, other);
    sim_check_may_lose(s->sim, sim_check_applied(s->sim));
    site_power_off(s, other);
    scenario_put(s, expect_continues(s, leader, SITE_LOST_MS), "key", "alone");
    site_power_off(s, leader);
    site_start(s, other);
    expect_stopped(s, other);
    scenario_expect(s, status_of(s, other).counters.refusals > 0, "it was not refused");
    return other;
}

static void test_half_lost(struct scenario_run *s)
{
    uint32_t other = lose_half(s);
    site_start(s, other + 1);
    wait_tolerant(s);
    expect_value(s, other, "alone");
}

/* Without the closing record, the old half would win the witness again. */
static void test_half_forced(struct scenario_run *s)
{
    uint32_t other = lose_half(s);
    if (scenario_has_failed(s))
        return;
    sim_host_kill(scenario_host(s, other));
    scenario_advance(s, 100);
    scenario_host(s, other)->flags.force_new_cluster = true;
    scenario_start_node(s, other);
    scenario_advance(s, LONG_MS);
    scenario_expect(s, serving_leader(s, other, 0) == other, "the forced member does not lead");
    sites_cut(s);
    site_start(s, other + 1);
    expect_stopped(s, other + 1);
    scenario_expect(s, strstr(status_of(s, 1 - other).problem, "closed"), "it does not say why");
}

static void test_records_lost(struct scenario_run *s)
{
    uint32_t leader = begin(s);
    fake_witness_wipe(s->sim->fake_witness, "");
    site_power_off(s, leader + 1);
    expect_stopped(s, leader);
    scenario_expect(s, strstr(status_of(s, leader).problem, "missing"), "it does not say why");
    site_start(s, leader + 1);
    scenario_heal(s);
}

/* Afterwards, the site that did not lead continues alone. */
static void expect_replaced(struct scenario_run *s, uint32_t leader)
{
    uint64_t old_id = status_of(s, leader).id;
    for (uint32_t ms = 0; !scenario_has_failed(s) && status_of(s, leader).id == old_id;
         ms += STEP_MS) {
        scenario_expect(s, ms < TIMEOUT_MS, "the witness was not replaced");
        scenario_advance(s, STEP_MS);
    }
    wait_tolerant(s);
    site_power_off(s, leader);
    expect_value(s, expect_continues(s, leader + 1, SITE_LOST_MS), "before");
}

static void test_records_expired(struct scenario_run *s)
{
    uint32_t leader = begin(s);
    fake_witness_wipe(s->sim->fake_witness, "");
    expect_replaced(s, leader);
}

static void test_vote_taken(struct scenario_run *s)
{
    struct sim_host *h = scenario_host(s, begin(s));
    if (scenario_has_failed(s))
        return;
    struct witness_record copy = { .witness = status_of(s, h->index).id };
    const struct raft_witness_ask ask = { .witness = copy.witness,
                                          .last_term = scenario_term(s),
                                          .vote = { scenario_term(s) + 1,
                                                    { 1, { h->member_id } } } };
    struct repository *r;
    struct error error;
    bool is_granted;
    struct sim_proc *before = sim_proc_enter(h->proc);
    ASSERT(fake_witness_open_any(&r, FAKE_WITNESS_URL, &error) == REPOSITORY_OK);
    sim_proc_enter(before);
    ASSERT(witness_records_vote(r, &copy, &ask, &is_granted, &error) && is_granted);
    repository_close(r);
    expect_replaced(s, h->index);
    const struct witness_record *record;
    bool is_closed = false;
    for (size_t i = 0; (record = fake_witness_record(s->sim->fake_witness, i)); i++)
        is_closed |= record->witness == copy.witness && record->is_closing;
    scenario_expect(s, is_closed, "the copy can still use the old witness");
}

/* No member has a witness for a while, and the leader says why. */
static void expect_refused(struct scenario_run *s)
{
    for (uint32_t ms = 0; ms < LONG_MS && !scenario_has_failed(s); ms += STEP_MS) {
        fake_witness_want(s->sim->fake_witness);
        scenario_advance(s, STEP_MS);
        for (uint32_t i = 0; i < node_count(s); i++)
            scenario_expect(s, status_of(s, i).id == 0, "a faulty repository has a witness");
    }
    scenario_expect(s, strstr(status_of(s, scenario_leader(s)).problem, "conditional"),
                    "the leader does not say why it has no witness");
}

static void test_racy_refused(struct scenario_run *s)
{
    fake_witness_set_racy(s->sim->fake_witness, true);
    scenario_start(s);
    witness_cut(s, true); /* so that the first probe has no verdict */
    fake_witness_want(s->sim->fake_witness);
    scenario_advance(s, LONG_MS);
    witness_cut(s, false);
    expect_refused(s);
    fake_witness_set_racy(s->sim->fake_witness, false); /* or the race just does not recur */
    for (uint32_t i = 0; i < node_count(s); i++)
        sim_host_cut_power(scenario_host(s, i));
    scenario_heal(s);
    expect_refused(s);
    fake_witness_wipe(s->sim->fake_witness, PROBE_FAULT_NAME);
    wait_tolerant(s);
}

static bool has_no_witness(struct scenario_run *s)
{
    for (uint32_t i = 0; i < node_count(s); i++)
        if (status_of(s, i).id != 0)
            return false;
    return true;
}

/* The other site finds the fault when it first leads, which is while it runs alone. */
static void test_racy_retired(struct scenario_run *s)
{
    uint32_t leader = begin(s);
    fake_witness_set_racy(s->sim->fake_witness, true);
    site_power_off(s, leader);
    uint32_t survivor = expect_continues(s, leader + 1, SITE_LOST_MS);
    scenario_advance(s, LONG_MS);
    expect_value(s, survivor, "before");
    scenario_expect(s, status_of(s, survivor).id != 0, "a site that runs alone has no witness");
    site_start(s, leader);
    scenario_step_until(s, 1000 * STEP_MS, has_no_witness, "the faulty witness was not retired");
    scenario_heal(s);
    expect_refused(s);
    scenario_reconnect(s);
    scenario_put(s, scenario_leader(s), "key", "after");
}

/* The survivor cannot be alone with the witness, so the witness is replaced as well. */
static void test_disk_lost(struct scenario_run *s)
{
    begin(s);
    uint32_t lost = (uint32_t)prng_below(&s->rng, 2);
    struct sim_host *h = scenario_host(s, lost);
    uint64_t old_id = h->member_id;
    site_power_off(s, lost);
    scenario_put(s, expect_continues(s, lost + 1, SITE_LOST_MS), "key", "alone");
    if (scenario_has_failed(s))
        return;
    sim_host_wipe(h);
    h->damage = DAMAGE_BLANK;
    site_start(s, lost);
    wait_tolerant(s);
    scenario_expect(s, h->member_id != old_id, "the blank member has kept its ID");
    site_power_off(s, lost + 1);
    expect_value(s, expect_continues(s, lost, SITE_LOST_MS), "alone");
}

/* For all that the blank members know, later members continue in a site that they cannot reach. */
static void test_registration(struct scenario_run *s)
{
    begin(s);
    if (prng_below(&s->rng, 2)) {
        scenario_advance(s, LONG_MS);
        /* Losing the records too replaces the witness, which also renews the registration. */
        fake_witness_wipe(s->sim->fake_witness, prng_below(&s->rng, 2) ? "witness/clusters/" : "");
        scenario_advance(s, 2 * LONG_MS);
    }
    for (uint32_t i = 0; i < node_count(s) && !scenario_has_failed(s); i++) {
        sim_host_kill(scenario_host(s, i));
        sim_host_wipe(scenario_host(s, i));
        scenario_host(s, i)->has_other_history = true;
    }
    for (int is_cut = 1; is_cut >= 0 && !scenario_has_failed(s); is_cut--) {
        witness_cut(s, is_cut);
        for (uint32_t i = 0; i < node_count(s) && is_cut; i++)
            scenario_start_node(s, i);
        scenario_advance(s, LONG_MS);
        const char *reason = sim_host_waits_for(scenario_host(s, 0));
        scenario_expect(s, strstr(reason, is_cut ? "not yet said" : "--start-over="),
                        "the blank members did not wait for the witness's answer: %s", reason);
    }
}

static void test_spare_keeps_the_sites(struct scenario_run *s)
{
    const struct membership_member spare = { .id = 7,
                                             .name = "spare",
                                             .zone = "a",
                                             .roles = RAFT_LEARNER,
                                             .peer = { 1, { "http://10.0.0.201:1" } } };
    struct sim_host *a = scenario_host(s, 0), *b = scenario_host(s, 1);
    a->flags.zone = "a";
    b->flags.zone = "b";
    a->flags.replace_after_ms = LONG_MS / 4;
    begin(s);
    const struct member_change steps[] = { { .type = MEMBER_REMOVE, .id = b->member_id },
                                           { .type = MEMBER_ADD_LEARNER,
                                             .id = 5,
                                             .peer = { 1, { b->peer_urls[0] } },
                                             .auto_promote = AUTO_PROMOTE_HIDDEN } };
    site_power_off(s, 1);
    expect_continues(s, 0, SITE_LOST_MS);
    for (size_t i = 0; i < 2; i++)
        scenario_expect(s, scenario_change(s, 0, steps[i]) == ETCD_OK, "cannot replace the member");
    for (uint32_t ms = 0; ms < LONG_MS && !scenario_has_failed(s); ms += SCENARIO_ELECTION_MS) {
        struct sim_proc *before = sim_proc_enter(a->proc);
        node_spare_offer(sim_host_node(a), &spare);
        sim_proc_enter(before);
        scenario_advance(s, SCENARIO_ELECTION_MS);
        scenario_expect(s, !sim_check_is_member(s->sim, spare.id), "both voters are in one site");
    }
}

static uint32_t voter_count(struct scenario_run *s, uint32_t node)
{
    const struct membership *m = node_membership(sim_host_node(scenario_host(s, node)));
    uint32_t count = 0;
    for (uint32_t i = 0; i < m->member_count; i++)
        count += (m->members[i].roles & RAFT_VOTER) != 0;
    return count;
}

static void test_promoted_with_witness(struct scenario_run *s)
{
    uint32_t leader = begin(s);
    struct sim_host *h = scenario_host(s, 1 - leader);
    site_power_off(s, leader + 1);
    expect_continues(s, leader, SITE_LOST_MS);
    if (scenario_has_failed(s))
        return;
    sim_host_wipe(h);
    h->damage = DAMAGE_BLANK;
    site_start(s, leader + 1);
    for (uint32_t voters = 2, ms = 0; voters > 0 && !scenario_has_failed(s); ms++) {
        scenario_expect(s, ms < TIMEOUT_MS, "the member was not replaced");
        scenario_advance(s, 1);
        voters -= voter_count(s, leader) == (voters == 2 ? 1 : 2);
    }
    scenario_expect(s, status_of(s, leader).id != 0, "there are two voters without a witness");
    wait_tolerant(s);
}

static void test_damaged_store(struct scenario_run *s)
{
    begin(s);
    struct sim_host *h = scenario_host(s, (uint32_t)prng_below(&s->rng, 2));
    if (scenario_has_failed(s))
        return;
    store_set_damaged(sim_host_inspect(h)->store);
    h->damage = DAMAGE_STORE;
    for (uint32_t ms = 0; h->damage != DAMAGE_NONE && !scenario_has_failed(s); ms += STEP_MS) {
        scenario_expect(s, ms < TIMEOUT_MS, "the member was not repaired");
        scenario_advance(s, STEP_MS);
    }
    wait_tolerant(s);
}

/* The witness refuses the member that has missed a write, which only the damaged one has. */
static void test_damaged_half(struct scenario_run *s)
{
    uint32_t leader = begin(s);
    struct sim_host *h = scenario_host(s, leader);
    site_power_off(s, 1 - leader);
    scenario_put(s, expect_continues(s, leader, SITE_LOST_MS), "key", "alone");
    if (scenario_has_failed(s))
        return;
    h->damage = DAMAGE_STORE;
    struct sim_proc *before = sim_proc_enter(h->proc);
    node_fail_store(sim_host_node(h), NULL, KV_E_CORRUPT);
    sim_proc_enter(before);
    sim_proc_wake(h->proc, s->sim->now_us);
    site_start(s, 1 - leader);
    expect_continues(s, 1 - leader, LONG_MS);
    wait_tolerant(s);
    expect_value(s, leader, "alone");
}

/* As in a rolling restart, one member is stopped as soon as the other is ready. */
static void test_ready_means_tolerant(struct scenario_run *s)
{
    uint32_t leader = begin(s);
    uint32_t other = 1 - leader;
    site_power_off(s, other);
    scenario_put(s, expect_continues(s, leader, SITE_LOST_MS), "key", "alone");
    site_start(s, other);
    scenario_wait_serving(s, other);
    for (uint32_t ms = 0; !scenario_has_failed(s) && status_of(s, other).is_excluded; ms++) {
        scenario_expect(s, ms < TIMEOUT_MS, "the member never becomes ready");
        scenario_advance(s, 1);
    }
    site_power_off(s, leader);
    expect_continues(s, other, SITE_LOST_MS);
    site_start(s, leader);
    wait_tolerant(s);
    expect_value(s, other, "alone");
}

/* The last probe still says that the witness is usable. */
static void test_removal_needs_witness(struct scenario_run *s)
{
    uint32_t leader = begin(s);
    uint32_t dead = (leader + 1) % 4;
    struct member_change removals[2]; /* of the other two, which leaves a tie */
    for (uint32_t i = 0; i < 2; i++)
        removals[i] =
            (struct member_change){ .type = MEMBER_REMOVE,
                                    .id = scenario_host(s, (dead + 1 + i) % 4)->member_id };
    sim_host_cut_power(scenario_host(s, dead));
    scenario_advance_us(s, 4 * ONE_WAY_US); /* for its last messages */
    witness_cut(s, true);
    scenario_expect(s,
                    scenario_change_both(s, leader, removals[0], removals[1]) == ETCD_E_UNHEALTHY,
                    "the removal was not refused");
    scenario_put(s, leader, "key", "after");
    witness_cut(s, false);
    scenario_heal(s);
}

/* Maintenance would normally move the leader at once. */
static void test_alone_keeps_leader(struct scenario_run *s)
{
    uint32_t lost = begin(s);
    site_power_off(s, lost);
    uint32_t leader = expect_continues(s, lost + 1, TIMEOUT_MS);
    if (scenario_has_failed(s))
        return;
    witness_cut(s, true);
    struct member_change change = { .type = MEMBER_SET_MAINTENANCE,
                                    .id = sim_host_inspect(scenario_host(s, leader))->member_id,
                                    .is_in_maintenance = true };
    scenario_expect(s, scenario_change(s, leader, change) == ETCD_OK, "maintenance was refused");
    scenario_advance(s, LONG_MS);
    scenario_expect(s, serving_leader(s, leader, 0) == leader, "the site has given up its leader");
    witness_cut(s, false);
    site_start(s, lost);
    scenario_heal(s);
}

/* The time limit of a vote doubles until it suffices. That takes up to four rounds, each of which
 * begins with an equally slow pre-vote. */
static void test_slow_witness(struct scenario_run *s)
{
    uint32_t lost = begin(s);
    struct sim_host *h = scenario_host(s, 1 - lost % 2);
    h->lookup_ms = 6000 + (uint32_t)prng_below(&s->rng, LONG_MS);
    site_power_off(s, lost);
    expect_value(s, expect_continues(s, lost + 1, 8 * h->lookup_ms), "before");
    h->lookup_ms = 0;
    site_start(s, lost);
    wait_tolerant(s);
}

/* ---- a witness that votes twice (server/cluster/split_brain.h) ---- */

/* The first leader's vote is overwritten, so only the second can win later terms. */
struct split {
    uint32_t first, second;
    uint64_t term;
};

static uint32_t await_leader(struct scenario_run *s, uint32_t site, uint64_t after_term)
{
    for (uint32_t ms = 0; !scenario_has_failed(s); ms++) {
        if (serving_leader(s, site, after_term) != SCENARIO_NO_NODE)
            return serving_leader(s, site, after_term);
        scenario_expect(s, ms < TIMEOUT_MS, "the site has elected no leader");
        scenario_advance(s, 1);
    }
    return 0;
}

/* Returns once the first site leads. It breaks W1 by design, so the checkers follow the second. */
static struct split split_begin(struct scenario_run *s)
{
    struct split split = { .first = begin(s) };
    scenario_advance(s, 5000); /* for the leader's record of this term */
    for (uint32_t i = split.first % 2; i < node_count(s); i += 2)
        scenario_host(s, i)->has_other_history = true;
    split.term = scenario_term(s) + 1;
    fake_witness_race(s->sim->fake_witness);
    sites_cut(s);
    split.first = await_leader(s, split.first, split.term - 1);
    return split;
}

static void split_complete(struct scenario_run *s, struct split *split)
{
    split->second = await_leader(s, split->first + 1, split->term - 1);
    scenario_expect(s, fake_witness_has_voted_twice(s->sim->fake_witness), "the terms differ");
}

static struct split split_with_writes(struct scenario_run *s)
{
    struct split split = split_begin(s);
    split_complete(s, &split);
    scenario_put(s, split.first, "key", "first");
    scenario_put(s, split.second, "key", "second");
    return split;
}

/* Heals the link. The `count` members that are running must stop, and keep their logs. */
static void expect_split_brain(struct scenario_run *s, uint32_t count)
{
    struct raft_pos ends[SIM_DAEMONS_MAX] = { 0 };
    for (uint32_t i = 0; i < node_count(s) && !scenario_has_failed(s); i++)
        if (sim_host_is_up(scenario_host(s, i)))
            ends[i] = raft_last_pos(sim_host_inspect(scenario_host(s, i))->raft);
    scenario_unblock_all(s);
    scenario_advance(s, LONG_MS);
    for (uint32_t i = 0; i < node_count(s) && !scenario_has_failed(s); i++) {
        const struct sim_host *h = scenario_host(s, i);
        if (!sim_host_is_up(h) || !strstr(sim_host_waits_for(h), "split brain"))
            continue;
        count--;
        struct raft_pos end = raft_last_pos(sim_host_inspect(h)->raft);
        scenario_expect(s, end.term == ends[i].term && end.index >= ends[i].index,
                        "the log of %s was replaced", h->name);
    }
    scenario_expect(s, count == 0, "%" PRIu32 " members have not stopped", count);
}

static void expect_local_value(struct scenario_run *s, uint32_t node, const char *value)
{
    scenario_reconnect(s);
    scenario_expect(s, strcmp(scenario_get_serializable(s, node, "key").value, value) == 0,
                    "a site has lost its write");
}

static void leaders_power_off(struct scenario_run *s, struct split split)
{
    if (scenario_has_failed(s))
        return;
    sim_host_cut_power(scenario_host(s, split.first));
    sim_host_cut_power(scenario_host(s, split.second));
}

static void site_restart(struct scenario_run *s, uint32_t node)
{
    site_power_off(s, node);
    scenario_advance(s, 100);
    site_start(s, node);
    scenario_advance(s, 100);
}

/* The second site could win the witness again after its restart, and meets nobody. In the end, the
 * other site's members must not stop the forced one, and keep their directories. */
static void test_split_brain(struct scenario_run *s)
{
    const struct split split = split_with_writes(s);
    scenario_advance(s, LONG_MS);
    expect_split_brain(s, node_count(s));
    expect_local_value(s, split.first, "first");
    expect_local_value(s, split.second, "second");
    site_power_off(s, split.first);
    site_restart(s, split.second);
    expect_split_brain(s, node_count(s) / 2);
    site_power_off(s, split.second);
    scenario_advance(s, 100);
    if (scenario_has_failed(s))
        return;
    struct sim_host *chosen = scenario_host(s, split.second);
    for (int is_forced = 1; is_forced >= 0 && !scenario_has_failed(s); is_forced--) {
        sim_host_kill(chosen);
        scenario_advance(s, 100);
        chosen->flags.force_new_cluster = is_forced;
        scenario_start_node(s, split.second);
        scenario_advance(s, LONG_MS);
    }
    scenario_host(s, split.first)->flags.if_empty = IF_EMPTY_RESTORE;
    scenario_start_node(s, split.first);
    scenario_wait_exit(s, split.first, EXIT_CODE_REMOVED);
    scenario_expect(s, serving_leader(s, split.second, 0) == split.second, "it does not lead");
}

/* The followers' connections outlive the partition, and together they could win the witness. */
static void test_split_brief(struct scenario_run *s)
{
    struct split split = split_begin(s);
    split_complete(s, &split);
    leaders_power_off(s, split);
    expect_split_brain(s, 2);
}

/* The first leader restarts without knowing that its first entry is committed. */
static void test_split_crashed(struct scenario_run *s)
{
    struct split split = split_begin(s);
    site_power_off(s, split.first);
    split_complete(s, &split);
    scenario_put(s, split.second, "key", "second");
    site_start(s, split.first);
    scenario_advance(s, LONG_MS);
    expect_split_brain(s, node_count(s));
}

/* The second site wins more terms than a Hello lists, and trims its log. */
static void test_split_later(struct scenario_run *s)
{
    struct split split = split_with_writes(s);
    scenario_write_bulk(s, split.second);
    scenario_advance(s, LONG_MS);
    site_restart(s, split.first);
    for (uint32_t i = 0; i <= WITNESS_TERMS_MAX; i++) {
        uint64_t term = scenario_term(s);
        site_restart(s, split.second);
        split.second = await_leader(s, split.second, term);
    }
    scenario_advance(s, LONG_MS);
    expect_split_brain(s, node_count(s));
}

/* Only the followers meet. A leader later learns of it from its own follower. */
static void test_split_followers(struct scenario_run *s)
{
    const struct split split = split_with_writes(s);
    scenario_advance(s, LONG_MS);
    leaders_power_off(s, split);
    expect_split_brain(s, 2);
    site_power_off(s, split.first);
    scenario_start_node(s, split.second);
    scenario_advance(s, 100);
    expect_split_brain(s, 2);
}

const struct scenario scenarios_of_sites[] = {
    { "site-lost", "either of two members continues without the other", test_site_lost, .nodes = 2,
      .has_witness = true },
    { "site-lost-4", "either pair of four members continues alone", test_site_lost, .nodes = 4,
      .has_witness = true },
    { "site-slow-witness", "a witness that takes many election timeouts still elects a leader",
      test_slow_witness, .nodes = 2, .has_witness = true },
    { "site-killed", "a member quickly notices that the other was killed", test_member_killed,
      .nodes = 2, .has_witness = true },
    { "site-damaged", "the witness lets one of two members repair its store", test_damaged_store,
      .nodes = 2, .has_witness = true },
    { "site-damaged-half", "a damaged member passes on what it wrote alone", test_damaged_half,
      .nodes = 2, .has_witness = true },
    { "site-slow", "two members with slow disks serve, and so does one", test_slow_disks,
      .nodes = 2, .has_witness = true },
    { "site-slow-4", "the same with two members per site", test_slow_disks, .nodes = 4,
      .has_witness = true },
    { "site-slow-alone", "a slow leader stays until it has a successor", test_slow_leader_alone,
      .nodes = 2, .has_witness = true },
    { "site-link", "the leader's site wins when the link breaks", test_link_broken, .nodes = 2,
      .has_witness = true },
    { "site-link-4", "the same with two members per site", test_link_broken, .nodes = 4,
      .has_witness = true },
    { "site-half-lost", "a site that has missed writes is refused", test_half_lost, .nodes = 2,
      .has_witness = true },
    { "site-half-lost-4", "the same with two members per site", test_half_lost, .nodes = 4,
      .has_witness = true },
    { "site-keeps-leader", "a site that runs alone does not risk an election",
      test_alone_keeps_leader, .nodes = 4, .has_witness = true },
    { "site-forced", "--force-new-cluster closes the witness", test_half_forced, .nodes = 2,
      .has_witness = true },
    { "site-blank", "one of two members is replaced after losing its disk", test_disk_lost,
      .nodes = 2, .has_witness = true },
    { "site-blank-4", "the same with two members per site", test_disk_lost, .nodes = 4,
      .has_witness = true },
    { "site-registered", "blank members ask the witness before they bootstrap", test_registration,
      .nodes = 2, .has_witness = true },
    { "site-spare", "no spare moves a rejoining member to the other site",
      test_spare_keeps_the_sites, .nodes = 2, .has_witness = true },
    { "site-promoted", "the second voter comes with a witness", test_promoted_with_witness,
      .nodes = 2, .has_witness = true },
    { "site-ready", "a member that is ready can continue alone", test_ready_means_tolerant,
      .nodes = 2, .has_witness = true },
    { "witness-stale", "a removal relies only on a fresh probe", test_removal_needs_witness,
      .nodes = 4, .has_witness = true },
    { "witness-idle", "client requests do not involve the witness", test_healthy, .nodes = 2,
      .has_witness = true },
    { "witness-away", "losing the witness matters only if a site is lost", test_witness_away,
      .nodes = 2, .has_witness = true },
    { "witness-late", "a put that times out and lands later is harmless", test_late_put, .nodes = 2,
      .has_witness = true },
    { "witness-late-4", "the same with two members per site", test_late_put, .nodes = 4,
      .has_witness = true },
    { "witness-blank", "a witness that has lost its records does not vote", test_records_lost,
      .nodes = 2, .has_witness = true },
    { "witness-expired", "the leader replaces it while both sites are up", test_records_expired,
      .nodes = 2, .has_witness = true },
    { "witness-taken", "a witness that has voted for a copy is replaced and closed",
      test_vote_taken, .nodes = 2, .has_witness = true },
    { "witness-taken-4", "the same with two members per site", test_vote_taken, .nodes = 4,
      .has_witness = true },
    { "split-brain", "two leaders of one term stop, until one of them is forced", test_split_brain,
      .nodes = 2, .has_witness = true },
    { "split-brain-4", "the same with two members per site", test_split_brain, .nodes = 4,
      .has_witness = true },
    { "split-brain-brief", "they also stop if their connections have survived", test_split_brief,
      .nodes = 4, .has_witness = true },
    { "split-brain-crashed", "an entry that is not applied is evidence too", test_split_crashed,
      .nodes = 2, .has_witness = true },
    { "split-brain-later", "the evidence outlasts restarts, later terms and the log",
      test_split_later, .nodes = 2, .has_witness = true },
    { "split-brain-later-4", "the same with two members per site", test_split_later, .nodes = 4,
      .has_witness = true },
    { "split-brain-followers", "the followers have the evidence, and pass on the proof",
      test_split_followers, .nodes = 4, .has_witness = true },
    { "witness-racy", "a faulty repository gets no witness until the operator clears it",
      test_racy_refused, .nodes = 2, .has_witness = true },
    { "witness-turns-racy", "its witness is retired once both sites are up", test_racy_retired,
      .nodes = 2, .has_witness = true },
    { 0 },
};

/* Members that return at another address, and copies of them (server/cluster/move.h). */

#include "server/node/replica/state.h"
#include "tests/sim/directory.h"
#include "tests/sim/disk_copy.h"
#include "tests/sim/scenario.h"

enum {
    MEMBERS = HEALING_INITIAL_MEMBERS,
    ORIGINAL = 0,
    COPY = MEMBERS,
    STEP_MS = 100,
    LONG_MS = 30000
};

/* Leaves the original stopped, and gives a copy of its disk to another host. Their numbers make
 * both disks encrypted, or neither. */
static void copy_make(struct scenario_run *s)
{
    struct sim_host *original = scenario_host(s, ORIGINAL), *h = scenario_host(s, COPY);
    for (uint32_t i = 0; i < MEMBERS; i++)
        scenario_start_node(s, i);
    for (uint32_t i = 0; i < MEMBERS; i++)
        scenario_wait_serving(s, i);
    scenario_put(s, scenario_leader(s), "key", "before");
    if (scenario_has_failed(s))
        return;
    sim_host_kill(original);
    scenario_advance(s, 2 * SCENARIO_ELECTION_MS);
    struct disk_copy copy = disk_copy_take(original);
    disk_copy_install(&copy, h);
    h->flags.name = original->flags.name;
    h->is_used = true;
}

/* Returns the original's member, as the leader has applied it. */
static struct membership_member member_of(struct scenario_run *s)
{
    const struct node *leader = sim_host_node(scenario_host(s, scenario_leader(s)));
    if (scenario_has_failed(s))
        return (struct membership_member){ .id = 0 };
    return *membership_by_id(&leader->membership, scenario_host(s, ORIGINAL)->member_id);
}

static void wait_moved(struct scenario_run *s)
{
    for (uint32_t ms = 0; !scenario_has_failed(s); ms += STEP_MS) {
        const struct membership_member member = member_of(s);
        if (member.generation > 0 && member.roles == RAFT_VOTER)
            break;
        scenario_expect(s, ms < LONG_MS, "the member was not moved");
        scenario_advance(s, STEP_MS);
    }
    scenario_wait_serving(s, COPY);
}

/* One of the three that take part loses power at some point of the move. */
static void test_new_address(struct scenario_run *s)
{
    uint32_t victim = 1 + (uint32_t)prng_below(&s->rng, MEMBERS);
    copy_make(s);
    for (uint32_t i = 1; i < MEMBERS; i++) /* so that the leader may dial before it commits */
        scenario_host(s, i)->fsync_us = (uint32_t)prng_below(&s->rng, 200000);
    scenario_start_node(s, COPY);
    scenario_advance(s, SCENARIO_ELECTION_MS + prng_below(&s->rng, 600));
    sim_host_cut_power(scenario_host(s, victim));
    sim_host_power_on(scenario_host(s, victim));
    scenario_start_node(s, victim);
    wait_moved(s);
    sim_host_kill(scenario_host(s, 1));
    scenario_advance(s, 3 * SCENARIO_ELECTION_MS);
    scenario_put(s, COPY, "key", "with its vote");
}

static void expect_original_refused(struct scenario_run *s)
{
    scenario_host(s, ORIGINAL)->is_used = true;
    scenario_start_node(s, ORIGINAL);
    scenario_advance(s, STEP_MS);
    for (uint32_t ms = 0; ms < LONG_MS && !scenario_has_failed(s); ms += STEP_MS) {
        const struct node *node = sim_host_node(scenario_host(s, ORIGINAL));
        for (uint32_t i = 1; i < MEMBERS; i++)
            scenario_expect(s, !peer_net_is_up(node->peers, scenario_host(s, i)->member_id),
                            "a member has accepted the original");
        scenario_advance(s, STEP_MS);
    }
    scenario_put(s, COPY, "key", "after");
}

static void test_original_returns(struct scenario_run *s)
{
    copy_make(s);
    scenario_start_node(s, COPY);
    wait_moved(s);
    expect_original_refused(s);
}

/* The original also claims the URL of its successor, which is down. */
static void test_urls_overlap(struct scenario_run *s)
{
    struct sim_host *original = scenario_host(s, ORIGINAL), *copy = scenario_host(s, COPY);
    copy_make(s);
    scenario_start_node(s, COPY);
    wait_moved(s);
    uint32_t generation = member_of(s).generation;
    sim_host_kill(copy);
    copy->is_used = false;
    for (uint32_t i = 1; i < MEMBERS; i++) { /* a new leader does not know how far its log went */
        sim_host_kill(scenario_host(s, i));
        scenario_start_node(s, i);
    }
    original->flags.initial_advertise_peer_urls = "http://10.0.0.1:2380,http://10.0.0.4:2380";
    scenario_start_node(s, ORIGINAL);
    scenario_advance(s, LONG_MS);
    scenario_expect(s, member_of(s).generation == generation, "an old generation has returned");
}

static void test_copy_beside_original(struct scenario_run *s)
{
    copy_make(s);
    scenario_start_node(s, ORIGINAL);
    scenario_wait_serving(s, ORIGINAL);
    scenario_start_node(s, COPY);
    scenario_advance(s, LONG_MS);
    scenario_expect(s, member_of(s).generation == 0, "the copy has displaced a running member");
    scenario_put(s, ORIGINAL, "key", "after");
}

static void test_stale_copy(struct scenario_run *s)
{
    copy_make(s);
    scenario_start_node(s, ORIGINAL);
    scenario_wait_serving(s, ORIGINAL);
    scenario_put(s, ORIGINAL, "key", "after the copy");
    scenario_advance(s, STEP_MS);
    sim_host_kill(scenario_host(s, ORIGINAL));
    scenario_host(s, ORIGINAL)->is_used = false;
    scenario_start_node(s, COPY);
    scenario_advance(s, LONG_MS);
    scenario_expect(s, member_of(s).generation == 0, "an old copy has displaced the member");
}

/* The member is recorded at a URL that leads nowhere, and then gets its flags back. */
static void test_mistyped_address(struct scenario_run *s)
{
    struct sim_host *h = scenario_host(s, ORIGINAL);
    copy_make(s);
    h->flags.initial_advertise_peer_urls = "http://10.0.0.1:9";
    scenario_start_node(s, ORIGINAL);
    scenario_advance(s, SCENARIO_ELECTION_MS + prng_below(&s->rng, 1000));
    sim_host_kill(h);
    h->flags.initial_advertise_peer_urls = h->peer_urls[0];
    scenario_start_node(s, ORIGINAL);
    scenario_advance(s, 10 * SCENARIO_ELECTION_MS);
    scenario_expect(s, member_of(s).roles == RAFT_VOTER, "the member has not regained its vote");
    scenario_put(s, ORIGINAL, "key", "after");
}

/* ---- moves that the operator confirms ---- */

static void accept_and_start(struct scenario_run *s)
{
    if (scenario_has_failed(s))
        return;
    sim_host_kill(scenario_host(s, COPY));
    scenario_host(s, ORIGINAL)->is_used = false;
    data_directory_accept(scenario_host(s, COPY));
    scenario_start_node(s, COPY);
}

/* Either of the two that are left may lead, and one loses power at some point of the move. */
static void test_moved_without_leader(struct scenario_run *s)
{
    enum { DOWN = 1, SURVIVOR = 2 };
    uint32_t victim = prng_below(&s->rng, 2) ? SURVIVOR : COPY;
    copy_make(s);
    sim_host_kill(scenario_host(s, DOWN));
    scenario_start_node(s, COPY);
    scenario_advance(s, LONG_MS);
    scenario_expect(s, !sim_leader(s->sim), "the member has moved without the operator");
    scenario_expect(s, strstr(sim_host_waits_for(scenario_host(s, COPY)), "data-dir accept"),
                    "the member does not say how to end its wait");
    accept_and_start(s);
    scenario_advance(s, prng_below(&s->rng, 2 * SCENARIO_ELECTION_MS));
    sim_host_cut_power(scenario_host(s, victim));
    sim_host_power_on(scenario_host(s, victim));
    scenario_start_node(s, victim);
    wait_moved(s);
    scenario_put(s, COPY, "key", "with its vote");
    scenario_start_node(s, DOWN);
    scenario_wait_serving(s, DOWN);
    scenario_wait_caught_up(s, DOWN);
    scenario_expect(
        s, !scenario_has_failed(s) && !sim_host_node(scenario_host(s, COPY))->record.is_sole_copy,
        "the confirmation outlasts the move");
    expect_original_refused(s);
}

/* The member arrives while the leader has yet to notice that it has lost its quorum. */
static void test_accepted_as_quorum_ends(struct scenario_run *s)
{
    copy_make(s);
    scenario_host(s, ORIGINAL)->is_used = false;
    uint32_t leader = scenario_leader(s);
    sim_host_kill(scenario_host(s, leader == 1 ? 2 : 1));
    accept_and_start(s);
    scenario_advance(s, 3 * SCENARIO_ELECTION_MS);
    wait_moved(s);
    scenario_put(s, COPY, "key", "with its vote");
}

static void test_accepted_with_leader(struct scenario_run *s)
{
    copy_make(s);
    accept_and_start(s);
    wait_moved(s);
    expect_original_refused(s);
}

/* The directory is copied again after its claim has begun, and before any peer has heard of it. */
static void test_accepted_once(struct scenario_run *s)
{
    struct sim_host *h = scenario_host(s, COPY);
    copy_make(s);
    for (uint32_t i = 1; i < MEMBERS; i++)
        sim_host_kill(scenario_host(s, i));
    accept_and_start(s);
    scenario_advance(s, SCENARIO_ELECTION_MS);
    sim_host_kill(h);
    h->flags.initial_advertise_peer_urls = h->peer_urls[1];
    scenario_start_node(s, COPY);
    scenario_start_node(s, 1);
    scenario_advance(s, LONG_MS);
    scenario_expect(s, !sim_leader(s->sim), "one confirmation has covered two moves");
}

const struct scenario scenarios_of_moves[] = {
    { "new-address", "a member that returns at another URL regains its vote", test_new_address,
      .nodes = 4, .spares = 1 },
    { "original-returns", "its directory at the old URL is then refused", test_original_returns,
      .nodes = 4, .spares = 1 },
    { "moved-urls-overlap", "even if it claims both URLs", test_urls_overlap, .nodes = 4,
      .spares = 1 },
    { "copy-beside-original", "a running member is not moved", test_copy_beside_original,
      .nodes = 4, .spares = 1 },
    { "stale-copy-moves", "nor is one whose copy lacks entries", test_stale_copy, .nodes = 4,
      .spares = 1 },
    { "mistyped-address", "an unfinished move can be undone", test_mistyped_address, .nodes = 4,
      .spares = 1 },
    { "moved-without-leader", "the operator can confirm a move that no leader can record",
      test_moved_without_leader, .nodes = 4, .spares = 1 },
    { "accepted-as-quorum-ends", "also while the last leader is stepping down",
      test_accepted_as_quorum_ends, .nodes = 4, .spares = 1 },
    { "accepted-with-leader", "a needless confirmation does no harm", test_accepted_with_leader,
      .nodes = 4, .spares = 1 },
    { "accepted-once", "a confirmation holds for one location", test_accepted_once, .nodes = 4,
      .spares = 1 },
    { 0 },
};

/* Membership changes that must not cost the quorum, and members that heal without an operator. The
 * clusters start with three members, and the remaining hosts are unused. */
#include <stdio.h>

#include "base/buffer.h"
#include "server/cluster/replace.h"
#include "server/cluster/spare.h"
#include "server/node/inspect.h"
#include "tests/sim/check.h"
#include "tests/sim/scenario.h"

enum { ID_BASE = 100, SETTLE_MS = 3000, SLOW_BYTES_PER_S = 8 << 10, HEAL_MS = 600000 };

/* ---- the cluster ---- */

static uint32_t host_count(const struct scenario_run *s)
{
    return s->sim->options.node_count;
}

static void start(struct scenario_run *s)
{
    for (uint32_t i = 0; i < HEALING_INITIAL_MEMBERS; i++)
        scenario_start_node(s, i);
    for (uint32_t i = 0; i < HEALING_INITIAL_MEMBERS; i++)
        scenario_wait_serving(s, i);
}

/* Each new member then needs a snapshot that takes a long time. */
static void start_slow(struct scenario_run *s)
{
    for (uint32_t i = 0; i < host_count(s); i++)
        scenario_host(s, i)->snapshot_bytes_per_s = SLOW_BYTES_PER_S;
    start(s);
    scenario_write_bulk(s, scenario_leader(s));
}

/* Returns the host of the leader with the highest term, or NULL. */
static struct sim_host *leader_find(struct scenario_run *s)
{
    struct sim_host *found = NULL;
    uint64_t term = 0;
    for (uint32_t i = 0; i < host_count(s); i++) {
        const struct node_debug_state *node = sim_host_inspect(scenario_host(s, i));
        if (node && node->status.role == RAFT_LEADER && node->status.term > term) {
            found = scenario_host(s, i);
            term = node->status.term;
        }
    }
    return found;
}

static bool is_voter(const struct raft_config *config, const struct sim_host *h)
{
    for (uint32_t i = 0; i < config->member_count; i++)
        if (config->members[i].id == h->member_id)
            return config->members[i].roles & RAFT_VOTER;
    return false;
}

static bool can_vote(const struct raft_config *config, const struct sim_host *h)
{
    const struct node_debug_state *node = sim_host_inspect(h);
    return h->is_used && node && node->may_vote && is_voter(config, h);
}

/* Whether a majority of the leader's voters remains without this host. */
static bool may_lose(struct scenario_run *s, const struct sim_host *victim)
{
    const struct sim_host *leader = leader_find(s);
    if (!leader)
        return false;
    const struct raft *raft = sim_host_inspect(leader)->raft;
    const struct raft_config_at in_force = raft_config_in_force(raft);
    uint32_t voters = 0, left = 0;
    for (uint32_t i = 0; i < in_force.config.member_count; i++)
        voters += (in_force.config.members[i].roles & RAFT_VOTER) != 0;
    for (uint32_t i = 0; i < host_count(s); i++)
        left += scenario_host(s, i) != victim && can_vote(&in_force.config, scenario_host(s, i));
    return left > voters / 2 && !raft_config_is_joint(&in_force.config) &&
           in_force.index <= raft_commit_index(raft);
}

static void expect_commits(struct scenario_run *s, const char *after)
{
    for (int tries = 0; !scenario_has_failed(s); tries++) {
        const struct sim_host *leader = leader_find(s);
        struct member_change harmless = { .type = MEMBER_SET_MAINTENANCE,
                                          .id = leader ? leader->member_id : 0 };
        if (leader && scenario_change(s, leader->index, harmless) == ETCD_OK)
            return;
        scenario_expect(s, tries < 10, "the cluster commits nothing after %s", after);
        scenario_advance(s, SCENARIO_ELECTION_MS);
    }
}

/* Prepares an unused host, and returns the change that adds it. */
static struct member_change addition_of(struct scenario_run *s, uint32_t node, uint32_t leader)
{
    struct sim_host *h = scenario_host(s, node);
    sim_host_assign_member(h, sim_host_inspect(scenario_host(s, leader))->cluster_id,
                           ID_BASE + node);
    return (struct member_change){ .type = MEMBER_ADD_LEARNER,
                                   .id = ID_BASE + node,
                                   .peer = { 1, { h->peer_urls[0] } },
                                   .auto_promote = AUTO_PROMOTE_HIDDEN };
}

static void add(struct scenario_run *s, uint32_t node, uint32_t leader, enum auto_promote how)
{
    if (scenario_has_failed(s))
        return;
    struct member_change change = addition_of(s, node, leader);
    change.auto_promote = how;
    scenario_expect(s, scenario_change(s, leader, change) == ETCD_OK, "cannot add a member");
    scenario_start_node(s, node);
    scenario_advance(s, SETTLE_MS);
}

static struct member_change removal_of(struct scenario_run *s, uint32_t node)
{
    return (struct member_change){ .type = MEMBER_REMOVE, .id = scenario_host(s, node)->member_id };
}

/* ---- membership changes ---- */

static void test_learner_is_no_voter(struct scenario_run *s)
{
    start_slow(s);
    uint32_t leader = scenario_leader(s);
    uint32_t dies = (leader + 1) % HEALING_INITIAL_MEMBERS;
    add(s, HEALING_INITIAL_MEMBERS, leader, AUTO_PROMOTE_HIDDEN);
    sim_host_kill(scenario_host(s, dies));
    scenario_change(s, leader, removal_of(s, (leader + 2) % HEALING_INITIAL_MEMBERS));
    expect_commits(s, "a removal that relied on a learner");
}

/* Two learners die while they receive snapshots, and a third is waiting for its turn. */
static void test_snapshot_slots(struct scenario_run *s)
{
    start_slow(s);
    uint32_t leader = scenario_leader(s);
    for (uint32_t i = HEALING_INITIAL_MEMBERS; i < host_count(s); i++)
        add(s, i, leader, AUTO_PROMOTE_NO);
    if (scenario_has_failed(s))
        return;
    struct sim_host *last = scenario_host(s, host_count(s) - 1);
    uint64_t failed = node_counters(sim_host_node(scenario_host(s, leader))).snapshots_failed;
    for (uint32_t i = HEALING_INITIAL_MEMBERS; scenario_host(s, i) != last; i++)
        sim_host_kill(scenario_host(s, i));
    scenario_advance(s, SETTLE_MS + SCENARIO_ELECTION_MS);
    scenario_expect(
        s, node_counters(sim_host_node(scenario_host(s, leader))).snapshots_failed > failed,
        "dead members hold the snapshot sessions while %s waits", last->name);
}

static void test_leader_hands_over(struct scenario_run *s)
{
    start(s);
    uint32_t leader = scenario_leader(s);
    scenario_advance(s, SCENARIO_ELECTION_MS);
    struct member_change removal = removal_of(s, leader);
    scenario_expect(s, scenario_change(s, leader, removal) == ETCD_E_NOT_LEADER,
                    "the leader removed itself");
    scenario_advance(s, SCENARIO_ELECTION_MS / 4);
    const struct sim_host *next = leader_find(s);
    if (scenario_expect(s, next && next->index != leader, "leadership was not transferred"))
        scenario_expect(s, scenario_change(s, next->index, removal) == ETCD_OK,
                        "the new leader did not remove the old one");
}

static struct member_change change_choose(struct scenario_run *s, uint32_t node, uint32_t leader)
{
    static const enum member_change_type types[] = { MEMBER_REMOVE, MEMBER_PROMOTE, MEMBER_DEMOTE };
    struct sim_host *h = scenario_host(s, node);
    if (h->is_used)
        return (struct member_change){ .type = types[prng_below(&s->rng, 3)], .id = h->member_id };
    struct member_change change = addition_of(s, node, leader);
    change.id = h->member_id = h->join.member_id = prng_next(&s->rng) | 1;
    change.auto_promote = (enum auto_promote)prng_below(&s->rng, 3);
    if (prng_below(&s->rng, 4) > 0)
        scenario_start_node(s, node);
    return change;
}

/* The operator requests changes without any care, and dead members never come back. Only the leader
 * stands between that and the loss of the quorum. */
static void test_any_accepted_change(struct scenario_run *s)
{
    start_slow(s);
    for (int step = 0; step < 30 && !scenario_has_failed(s); step++) {
        uint32_t node = (uint32_t)prng_below(&s->rng, host_count(s));
        struct sim_host *h = scenario_host(s, node);
        const struct sim_host *leader = leader_find(s);
        if (prng_below(&s->rng, 5) == 0 && may_lose(s, h))
            sim_host_kill(h);
        else if (leader && (h->is_used || !h->proc))
            scenario_change(s, leader->index, change_choose(s, node, leader->index));
        scenario_advance(s, prng_below(&s->rng, 2 * SCENARIO_ELECTION_MS));
        expect_commits(s, "the changes that it accepted");
    }
}

/* ---- blank disks ---- */

static void wipe_and_start(struct scenario_run *s, uint32_t node)
{
    struct sim_host *h = scenario_host(s, node);
    if (scenario_has_failed(s))
        return;
    sim_host_kill(h);
    if (h->proc)
        return; /* it is closing in order to rejoin */
    sim_host_wipe(h);
    h->join = (struct assignment){ 0 }; /* it has only its flags */
    scenario_start_node(s, node);
}

/* A node that --initial-cluster does not list gets the listed members in --join. */
static void auto_join_set(struct sim_host *h)
{
    h->is_used = true;
    h->flags.if_empty = IF_EMPTY_JOIN;
    for (size_t i = 0; i < HEALING_INITIAL_MEMBERS && !strstr(h->flags.initial_cluster, h->name);
         i++)
        h->flags.join.texts[h->flags.join.count++] = h->sim->hosts[i].peer_urls[0];
}

static bool is_healed(struct scenario_run *s, uint32_t node)
{
    const struct sim_host *h = scenario_host(s, node);
    return can_vote(sim_check_config(s->sim), h) && h->is_serving;
}

/* Returns how long it took, in milliseconds. */
static uint64_t wait_healed(struct scenario_run *s, uint32_t node)
{
    uint64_t ms = 0;
    for (; !scenario_has_failed(s) && !is_healed(s, node); ms += 100) {
        scenario_expect(s, ms < HEAL_MS, "%s did not heal: %s", scenario_host(s, node)->name,
                        sim_host_waits_for(scenario_host(s, node)));
        scenario_advance(s, 100);
    }
    return ms;
}

static void test_replacements_are_limited(struct scenario_run *s)
{
    start(s);
    uint32_t node = (scenario_leader(s) + 1) % HEALING_INITIAL_MEMBERS;
    for (int i = 0; i <= REPLACE_BURST; i++) {
        wipe_and_start(s, node);
        uint64_t ms = wait_healed(s, node);
        scenario_expect(s, (ms > REPLACE_INTERVAL_MS / 2) == (i == REPLACE_BURST),
                        "replacement %d took %lu ms", i + 1, (unsigned long)ms);
    }
}

static void test_no_replacement(struct scenario_run *s)
{
    bool is_off = prng_below(&s->rng, 2);
    for (uint32_t i = 0; i < host_count(s); i++)
        scenario_host(s, i)->flags.if_empty = is_off ? IF_EMPTY_WAIT : IF_EMPTY_REPLACE;
    start(s);
    uint32_t leader = scenario_leader(s);
    uint32_t node = (leader + 1) % HEALING_INITIAL_MEMBERS;
    uint64_t id = scenario_host(s, node)->member_id;
    scenario_change(s, leader,
                    (struct member_change){
                        .type = MEMBER_SET_MAINTENANCE, .id = id, .is_in_maintenance = !is_off });
    wipe_and_start(s, node);
    scenario_advance(s, 10 * SETTLE_MS);
    scenario_expect(s, sim_check_is_member(s->sim, id) && !is_healed(s, node),
                    "the member was replaced against the operator's wish");
}

/* Two of the four members that clients see as voters are blank, but only one of them votes. */
static void test_learner_wiped(struct scenario_run *s)
{
    start_slow(s);
    uint32_t leader = scenario_leader(s);
    uint32_t voter = (leader + 1) % HEALING_INITIAL_MEMBERS;
    auto_join_set(scenario_host(s, HEALING_INITIAL_MEMBERS));
    add(s, HEALING_INITIAL_MEMBERS, leader, AUTO_PROMOTE_HIDDEN);
    wipe_and_start(s, voter);
    wipe_and_start(s, HEALING_INITIAL_MEMBERS);
    scenario_advance(s, 3 * SETTLE_MS);
    scenario_expect(s, node_counters(sim_host_node(scenario_host(s, leader))).members_replaced > 0,
                    "neither blank member was replaced");
}

/* The entry that records a new member's disk commits only after that disk has been lost, and the
 * leader has connected to the next one. */
static void test_wiped_while_recorded(struct scenario_run *s)
{
    enum { ADDED = HEALING_INITIAL_MEMBERS, CONNECT_MS = 300 };
    struct sim_host *h = scenario_host(s, ADDED);
    start(s);
    uint32_t leader = scenario_leader(s);
    struct member_change change = addition_of(s, ADDED, leader);
    scenario_expect(s, scenario_change(s, leader, change) == ETCD_OK, "cannot add a member");
    scenario_advance(s, SETTLE_MS);
    for (uint32_t i = 1; i < HEALING_INITIAL_MEMBERS; i++)
        scenario_stall_disk(s, (leader + i) % HEALING_INITIAL_MEMBERS, 3 * CONNECT_MS);
    scenario_start_node(s, ADDED);
    scenario_advance(s, CONNECT_MS);
    sim_host_kill(h);
    sim_host_wipe(h);
    scenario_start_node(s, ADDED);
    wait_healed(s, ADDED);
    scenario_expect(s, h->member_id != change.id, "the first disk was not recorded");
}

/* Half of the members that clients see as voters die before they have caught up. */
static void test_joiner_dies(struct scenario_run *s)
{
    const uint32_t last = host_count(s) - 1;
    start_slow(s);
    for (uint32_t i = HEALING_INITIAL_MEMBERS; i <= last; i++) {
        struct sim_host *h = scenario_host(s, i);
        auto_join_set(h);
        scenario_start_node(s, i);
        scenario_advance(s, SETTLE_MS);
        scenario_expect(s, sim_check_is_member(s->sim, h->member_id), "%s cannot join", h->name);
        if (i < last)
            sim_host_kill(h);
    }
    uint64_t id = scenario_host(s, last)->member_id;
    scenario_advance(s, SPARE_JOIN_TIMEOUTS * SCENARIO_ELECTION_MS + 3 * SETTLE_MS);
    scenario_expect(s, sim_check_is_member(s->sim, id), "a node was removed while it caught up");
    scenario_expect(s, sim_check_config(s->sim)->member_count == HEALING_INITIAL_MEMBERS + 1,
                    "a join was not rolled back");
}

/* The operator announces a replacement at a mistyped URL, and starts it with --join. */
static void test_mistyped_replacement(struct scenario_run *s)
{
    enum { OLD = 2, MANUAL = HEALING_INITIAL_MEMBERS, AUTOMATIC };
    static const char typo[] = "http://10.9.9.9:2380";
    struct sim_host *h = scenario_host(s, MANUAL);
    struct member_change change = { .type = MEMBER_ADD_LEARNER,
                                    .id = ID_BASE,
                                    .peer = { 1, { typo } },
                                    .auto_promote = AUTO_PROMOTE_YES };
    start(s);
    change.replaces = scenario_host(s, OLD)->member_id;
    sim_host_kill(scenario_host(s, OLD));
    scenario_advance(s, 3 * SETTLE_MS);
    scenario_expect(s, scenario_change(s, scenario_leader(s), change) == ETCD_OK,
                    "cannot announce the replacement");
    scenario_advance(s, SETTLE_MS);
    h->is_used = true;
    h->flags.join = (struct options_urls){ { scenario_host(s, 0)->peer_urls[0] }, 1, true };
    scenario_start_node(s, MANUAL);
    scenario_advance(s, 3 * SETTLE_MS);
    scenario_expect(s, sim_check_config(s->sim)->member_count == HEALING_INITIAL_MEMBERS + 1,
                    "the node was added beside the replacement");
    scenario_expect(
        s, strstr(sim_host_waits_for(h), typo) && strstr(sim_host_waits_for(h), h->peer_urls[0]),
        "the node does not name both URLs");

    auto_join_set(scenario_host(s, AUTOMATIC));
    scenario_start_node(s, AUTOMATIC);
    wait_healed(s, AUTOMATIC);

    change.type = MEMBER_SET_PEER_URLS;
    change.peer.urls[0] = h->peer_urls[0];
    scenario_expect(s, scenario_change(s, scenario_leader(s), change) == ETCD_OK,
                    "cannot correct the URL");
    wait_healed(s, MANUAL);
    scenario_advance(s, SETTLE_MS);
    scenario_expect(s, h->member_id == ID_BASE && !sim_check_is_member(s->sim, change.replaces),
                    "the node has not replaced the old member");
}

/* All initial members lose their disks, while a majority of later ones runs. */
static void test_initial_members_wiped(struct scenario_run *s)
{
    start(s);
    scenario_put(s, scenario_leader(s), "key", "kept");
    for (uint32_t i = HEALING_INITIAL_MEMBERS; i < host_count(s); i++) {
        add(s, i, scenario_leader(s), AUTO_PROMOTE_HIDDEN);
        wait_healed(s, i);
    }
    for (uint32_t i = 0; i < HEALING_INITIAL_MEMBERS; i++)
        sim_host_kill(scenario_host(s, i));
    scenario_advance(s, 3 * SETTLE_MS);
    for (uint32_t i = 0; i < HEALING_INITIAL_MEMBERS; i++)
        wipe_and_start(s, i);
    for (uint32_t i = 0; i < HEALING_INITIAL_MEMBERS; i++)
        wait_healed(s, i);
    scenario_reconnect(s);
    scenario_expect(s, strcmp(scenario_get(s, 0, "key").value, "kept") == 0, "a write is lost");
}

/* Every host keeps its flags, as in a StatefulSet. The simulator fails the run if a process
 * exits. */
static void test_random_healing(struct scenario_run *s)
{
    for (uint32_t i = 0; i < host_count(s); i++) {
        auto_join_set(scenario_host(s, i));
        scenario_host(s, i)->is_used = i < HEALING_INITIAL_MEMBERS;
    }
    start(s);
    scenario_put(s, scenario_leader(s), "key", "kept");
    for (int done = 0; done < 50 && !scenario_has_failed(s);) {
        uint32_t node = (uint32_t)prng_below(&s->rng, host_count(s));
        struct sim_host *h = scenario_host(s, node);
        bool is_possible = !h->proc || may_lose(s, h);
        h->is_used = true;
        if (!h->proc)
            scenario_start_node(s, node);
        else if (is_possible && prng_below(&s->rng, 2))
            wipe_and_start(s, node);
        else if (is_possible)
            sim_host_kill(h);
        done += is_possible;
        scenario_advance(s, prng_below(&s->rng, 4) ? prng_below(&s->rng, 500) : SETTLE_MS);
    }
    for (uint32_t i = 0; i < host_count(s); i++) {
        scenario_host(s, i)->is_used = true;
        if (!scenario_host(s, i)->proc)
            scenario_start_node(s, i);
    }
    for (uint32_t i = 0; i < host_count(s); i++)
        wait_healed(s, i);
    scenario_expect(s, sim_check_config(s->sim)->member_count == host_count(s),
                    "the cluster has members that no host runs");
    scenario_reconnect(s);
    for (uint32_t i = 0; i < host_count(s); i++)
        scenario_expect(s, strcmp(scenario_get(s, i, "key").value, "kept") == 0, "a write is lost");
}

/* ---- bootstrap ---- */

static void test_majority_bootstrap(struct scenario_run *s)
{
    bool is_allowed = prng_below(&s->rng, 2);
    uint32_t late = (uint32_t)prng_below(&s->rng, HEALING_INITIAL_MEMBERS);
    uint32_t early = (late + 1) % HEALING_INITIAL_MEMBERS;
    for (uint32_t i = 0; i < HEALING_INITIAL_MEMBERS; i++) {
        scenario_host(s, i)->flags.bootstrap_with_majority = is_allowed;
        if (i != late)
            scenario_start_node(s, i);
    }
    scenario_advance(s, 3 * SETTLE_MS);
    scenario_expect(s, (leader_find(s) != NULL) == is_allowed, "the flag makes no difference");
    scenario_expect(s,
                    is_allowed || strstr(sim_host_waits_for(scenario_host(s, early)),
                                         scenario_host(s, late)->peer_urls[0]),
                    "the members do not say whom they are waiting for");
    scenario_start_node(s, late);
    wait_healed(s, late);
    wipe_and_start(s, late);
    uint64_t id = scenario_host(s, late)->member_id;
    wait_healed(s, late);
    scenario_expect(s, scenario_host(s, late)->member_id != id, "a second disk has the same ID");
}

/* A member that joins ignores the list in its flags, and nothing has changed the membership yet. */
static void test_initial_member_joins(struct scenario_run *s)
{
    for (uint32_t i = 0; i < 2; i++) {
        scenario_host(s, i)->flags.bootstrap_with_majority = true;
        scenario_start_node(s, i);
    }
    scenario_wait_serving(s, 0);
    if (scenario_has_failed(s))
        return;
    struct sim_host *late = scenario_host(s, 2);
    const struct node_debug_state *early = sim_host_inspect(scenario_host(s, 0));
    const struct membership_urls urls = { 1, { late->peer_urls[0] } };
    sim_host_assign_member(late, early->cluster_id,
                           membership_by_peer_urls(early->membership, &urls)->id);
    scenario_start_node(s, 2);
    wait_healed(s, 2);
    sim_host_kill(scenario_host(s, scenario_leader(s)));
    expect_commits(s, "the loss of its leader");
}

/* The new nodes list all hosts, and so does an initial member that then loses its disk. */
static void test_list_has_grown(struct scenario_run *s)
{
    static char list[512];
    struct buffer text = buffer_text(list, sizeof list);
    for (uint32_t i = 0; i < host_count(s); i++)
        buffer_add_format(&text, "%s%s=%s", i > 0 ? "," : "", scenario_host(s, i)->name,
                          scenario_host(s, i)->peer_urls[0]);
    start(s);
    uint64_t cluster_id = sim_host_inspect(scenario_host(s, 0))->cluster_id;
    for (uint32_t i = 0; i < host_count(s); i++) {
        struct sim_host *h = scenario_host(s, i);
        h->flags.initial_cluster = list;
        auto_join_set(h);
        if (i >= HEALING_INITIAL_MEMBERS)
            scenario_start_node(s, i);
    }
    for (uint32_t i = HEALING_INITIAL_MEMBERS; i < host_count(s); i++)
        wait_healed(s, i);
    wipe_and_start(s, 0);
    wait_healed(s, 0);
    for (uint32_t i = 0; i < host_count(s) && !scenario_has_failed(s); i++)
        scenario_expect(s, sim_host_inspect(scenario_host(s, i))->cluster_id == cluster_id,
                        "%s is in another cluster", scenario_host(s, i)->name);
}

/* A blank node of another cluster dials an address that one of our members has taken over. */
static void test_stale_address(struct scenario_run *s)
{
    static const char url[] = "http://10.9.9.9:2380";
    static char list[256];
    struct sim_host *h = scenario_host(s, HEALING_INITIAL_MEMBERS);
    start(s);
    scenario_host(s, 0)->stale_url = url;
    snprintf(list, sizeof list, "other=%s,%s=%s", url, h->name, h->peer_urls[0]);
    h->flags.initial_cluster = list;
    auto_join_set(h);
    scenario_start_node(s, HEALING_INITIAL_MEMBERS);
    scenario_advance(s, 5 * SETTLE_MS);
    scenario_expect(s, sim_check_config(s->sim)->member_count == HEALING_INITIAL_MEMBERS,
                    "a node has joined a cluster that its flags do not name");
}

/* The list grows before the cluster has formed, and the first member keeps the old one. */
static void test_lists_differ(struct scenario_run *s)
{
    static char list[512];
    struct buffer text = buffer_text(list, sizeof list);
    for (uint32_t i = 0; i < host_count(s); i++)
        buffer_add_format(&text, "%s%s=%s", i > 0 ? "," : "", scenario_host(s, i)->name,
                          scenario_host(s, i)->peer_urls[0]);
    scenario_host(s, 1)->flags.initial_cluster = list;
    for (uint32_t i = 0; i < 2; i++)
        scenario_start_node(s, i);
    scenario_advance(s, SETTLE_MS);
    for (uint32_t i = 0; i < 2; i++)
        scenario_expect(
            s, strstr(sim_host_waits_for(scenario_host(s, i)), "another --initial-cluster"),
            "a member does not report that the lists differ");
    scenario_host(s, 1)->flags.initial_cluster = scenario_host(s, 0)->flags.initial_cluster;
    sim_host_kill(scenario_host(s, 1));
    scenario_start_node(s, 1);
    scenario_advance(s, SETTLE_MS);
    scenario_expect(s, strstr(sim_host_waits_for(scenario_host(s, 0)), "once all initial members"),
                    "a member still reports that the lists differ");
    scenario_start_node(s, 2);
    scenario_wait_serving(s, 0);
}

/* An empty cluster that looks older dials a member that was once replaced, under its initial ID. */
static void test_replaced_member_keeps_its_data(struct scenario_run *s)
{
    enum { KEPT = HEALING_INITIAL_MEMBERS - 1, BEHIND_MS = 24 * 3600 * 1000 };
    start(s);
    wipe_and_start(s, KEPT);
    wait_healed(s, KEPT);
    scenario_advance(s, SETTLE_MS);
    for (uint32_t i = 0; i <= KEPT; i++)
        sim_host_kill(scenario_host(s, i));
    for (uint32_t i = 0; i < KEPT; i++) {
        struct sim_host *h = scenario_host(s, i);
        h->flags.bootstrap_with_majority = h->has_other_history = true;
        h->clock_offset_ms = -BEHIND_MS;
        wipe_and_start(s, i);
    }
    scenario_wait_serving(s, 0);
    scenario_start_node(s, KEPT);
    scenario_advance(s, 3 * SETTLE_MS);
    scenario_expect(s, sim_host_is_up(scenario_host(s, KEPT)), "the member with data has yielded");
}

/* Its store is a snapshot in which its predecessor still has its name and peer URL. */
static void test_replacement_restarts(struct scenario_run *s)
{
    start(s);
    uint32_t leader = scenario_leader(s);
    struct sim_host *h = scenario_host(s, (leader + 1) % HEALING_INITIAL_MEMBERS);
    scenario_write_bulk(s, leader);
    wipe_and_start(s, h->index);
    wait_healed(s, h->index);
    struct member_change update = { .type = MEMBER_SET_PEER_URLS,
                                    .id = h->member_id,
                                    .peer = { 1, { h->peer_urls[1] } } };
    scenario_expect(s, scenario_change(s, leader, update) == ETCD_OK, "the update failed");
    scenario_advance(s, SCENARIO_ELECTION_MS / 10);
    sim_host_kill(h);
    scenario_start_node(s, h->index);
    scenario_wait_serving(s, h->index);
}

const struct scenario scenarios_of_healing[] = {
    { "learner-is-no-voter", "a removal does not rely on a member that is still catching up",
      test_learner_is_no_voter, .nodes = 4, .spares = 1 },
    { "snapshot-slots", "dead members do not keep others from receiving a snapshot",
      test_snapshot_slots, .nodes = 6, .spares = 3 },
    { "leader-hands-over", "a leader transfers leadership before it is removed",
      test_leader_hands_over, .nodes = 3 },
    { "any-accepted-change", "the cluster commits after any sequence of accepted changes",
      test_any_accepted_change, .nodes = 7, .spares = 4 },
    { "replacements-limited", "a member that keeps losing its disk is replaced less often",
      test_replacements_are_limited, .nodes = 3 },
    { "no-replacement", "a blank member is not replaced in maintenance, or with --if-empty=wait",
      test_no_replacement, .nodes = 3 },
    { "learner-wiped", "a blank learner does not prevent replacements", test_learner_wiped,
      .nodes = 4, .spares = 1 },
    { "wiped-while-recorded", "a member that loses its disk before that is recorded is replaced",
      test_wiped_while_recorded, .nodes = 4, .spares = 1 },
    { "joiner-dies", "a node that dies while it joins holds up no other, and is removed again",
      test_joiner_dies, .nodes = 7, .spares = 4 },
    { "mistyped-replacement",
      "--join waits for an unstarted replacement, but --if-empty=join does not",
      test_mistyped_replacement, .nodes = 5, .spares = 2 },
    { "initial-members-wiped", "blank initial members hear from the members that joined them",
      test_initial_members_wiped, .nodes = 7, .spares = 4 },
    { "random-healing", "random kills, wipes and additions heal without an operator",
      test_random_healing, .nodes = 5, .spares = 2 },
    { "majority-bootstrap", "a majority bootstraps only on request, and the late member joins",
      test_majority_bootstrap, .nodes = 3 },
    { "initial-member-joins", "a late initial member learns the membership from the log",
      test_initial_member_joins, .nodes = 3 },
    { "list-has-grown", "nodes that were added to --initial-cluster join with --if-empty=join",
      test_list_has_grown, .nodes = 7, .spares = 4 },
    { "stale-address", "a node does not join the cluster that a stale address leads to",
      test_stale_address, .nodes = 4, .spares = 1 },
    { "lists-differ", "blank members report that their lists differ", test_lists_differ, .nodes = 4,
      .spares = 1 },
    { "replaced-member-stays", "a member that was replaced once does not yield to an empty cluster",
      test_replaced_member_keeps_its_data, .nodes = 3 },
    { "replacement-restarts", "a replacement is not mistaken for its predecessor",
      test_replacement_restarts, .nodes = 3 },
    { 0 },
};

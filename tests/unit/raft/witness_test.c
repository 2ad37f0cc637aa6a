/* The witness: its rule, when a candidate asks it, and what it counts for afterwards. */
#include <criterion/criterion.h>

#include "raft/raft_internal.h"
#include "tests/support/raft_cluster.h"
#include "tests/support/raft_rig.h"

static struct raft_half half_of(const char *ids)
{
    struct raft_half half = { 0 };
    for (; *ids; ids++)
        half.ids[half.count++] = (uint64_t)(*ids - '0');
    return half;
}

Test(raft_witness, rule)
{
    static const struct {
        const char *rule;
        uint64_t record_term;
        const char *record_half;
        uint64_t term, last_term;
        const char *half;
        bool grants;
    } rows[] = {
        { "the first vote", 0, "", 1, 0, "1", true },
        { "an entry of a later term", 5, "12", 7, 6, "34", true },
        { "an entry of its term and a shared voter", 5, "12", 6, 5, "32", true },
        { "an entry of its term alone", 5, "12", 6, 5, "34", false },
        { "a shared voter alone", 5, "12", 6, 4, "32", false },
        { "the whole half", 5, "12", 6, 4, "21", true },
        { "more than the whole half", 5, "12", 6, 4, "321", true },
        { "a higher term alone", 5, "12", 9, 4, "34", false },
        { "the same term again", 5, "12", 5, 4, "12", false },
        { "an earlier term", 5, "12", 4, 3, "12", false },
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct raft_witness_vote newest = { rows[i].record_term, half_of(rows[i].record_half) };
        struct raft_witness_ask ask = { .last_term = rows[i].last_term,
                                        .vote = { rows[i].term, half_of(rows[i].half) } };
        cr_assert_eq(raft_witness_grants(&newest, &ask), rows[i].grants, "%s", rows[i].rule);
    }
}

Test(raft_witness, configurations)
{
    static const struct {
        const char *from, *to;
        bool is_valid;
    } rows[] = {
        { "12", "12 W", true },       { "12 W", "12", true },      { "12 W", "123 W", true },
        { "12", "123 W", false },     { "123 W", "12", false },    { "1", "1 W", false },
        { "12 W", "1 W", false },     { "12 W", "1 L2 W", false }, { "12", "B12 3 W", true },
        { "12 W", "B12 3 W", false },
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct raft_config from = cluster_config(rows[i].from);
        struct raft_config to = cluster_config(rows[i].to);
        cr_assert_eq(raft_config_may_follow(&from, &to) == RAFT_OK, rows[i].is_valid, "%s to %s",
                     rows[i].from, rows[i].to);
    }
    struct raft_config from = cluster_config("12 W");
    struct raft_config to = from;
    to.witness.id = 2;
    cr_assert_eq(raft_config_may_follow(&from, &to), RAFT_E_CONFIG, "two witnesses at once");
    to.witness = (struct raft_member){ 1, RAFT_LEARNER };
    cr_assert_not(raft_config_is_valid(&to));
    to.witness = (struct raft_member){ 0, RAFT_VOTER };
    cr_assert_not(raft_config_is_valid(&to));

    to = cluster_config("1");
    struct raft_config joint = cluster_config_towards(&from, &to);
    cr_assert_eq(raft_config_may_follow(&from, &joint), RAFT_OK);
    cr_assert_eq(raft_config_may_follow(&joint, &to), RAFT_OK);
    cr_assert_eq(raft_config_leave_joint(&joint).witness.id, 0);
}

/* ---- one core ---- */

static enum raft_role role_of(const struct rig *rig)
{
    return raft_status(rig->raft).role;
}

static void member_votes(struct rig *rig, uint64_t from, bool granted)
{
    bool is_pre = role_of(rig) == RAFT_PRE_CANDIDATE;
    uint64_t term = raft_status(rig->raft).term + (is_pre && granted);
    rig_receive(rig, (struct raft_msg){ .type = RAFT_MSG_VOTE_RESULT,
                                        .from = from,
                                        .term = term,
                                        .vote_result = { is_pre, granted } });
}

static void witness_votes(struct rig *rig, uint64_t term, bool is_pre, bool granted)
{
    rig_step(rig,
             (struct raft_event){ .type = RAFT_EV_WITNESS, .witness = { term, is_pre, granted } });
}

static void assert_asks(const struct rig *rig, bool is_pre, const char *ids)
{
    const struct raft_witness_ask *ask = rig->ready.witness_ask;
    struct raft_half half = half_of(ids);
    cr_assert_not_null(ask);
    cr_assert_eq(ask->pre_vote, is_pre);
    cr_assert_arr_eq(ask->vote.half.ids, half.ids, sizeof half.ids);
}

/* Returns a pre-candidate for term 2. */
static struct rig pre_candidate(const char *config)
{
    struct rig rig = rig_defaults();
    rig.start.config = cluster_config(config);
    rig.start.hard.term = 1;
    rig_open(&rig, "1");
    rig_tick(&rig, 0);
    rig_tick(&rig, 150);
    cr_assert_eq(role_of(&rig), RAFT_PRE_CANDIDATE);
    return rig;
}

/* Returns a candidate in term 2 that has asked the witness, with member 2 in its half or not. */
static struct rig asking(const char *config, const char *half)
{
    struct rig rig = pre_candidate(config);
    if (half[1])
        member_votes(&rig, 2, true);
    rig_tick(&rig, 25);
    assert_asks(&rig, true, half);
    witness_votes(&rig, 2, true, true);
    cr_assert_null(rig.ready.witness_ask, "its own vote is not durable yet");
    rig_durable(&rig);
    if (half[1])
        member_votes(&rig, 2, true);
    assert_asks(&rig, false, half);
    return rig;
}

/* The NOOP, at index 2, is durable on the leader only. */
static void begin_term(struct rig *rig)
{
    cr_assert_eq(role_of(rig), RAFT_LEADER);
    cr_assert_eq(rig_propose(rig, RAFT_ENTRY_NOOP, 10), RAFT_OK);
    rig_durable(rig);
}

static struct rig leading(const char *config, const char *half)
{
    struct rig rig = asking(config, half);
    witness_votes(&rig, 2, false, true);
    begin_term(&rig);
    return rig;
}

static void change(struct rig *rig, struct raft_config config)
{
    cr_assert_eq(rig_propose_config(rig, &config), RAFT_OK);
}

Test(raft_witness, members_get_time_to_respond)
{
    struct rig rig = pre_candidate("12 W");
    cr_assert_null(rig.ready.witness_ask);
    cr_assert_eq(rig.ready.deadline_ms, rig.now_ms + 25);
    member_votes(&rig, 2, true);
    rig_durable(&rig);
    cr_assert_null(rig.ready.witness_ask);
    cr_assert_eq(rig.ready.deadline_ms, rig.now_ms + 50);
    member_votes(&rig, 2, true);
    begin_term(&rig);
    cr_assert_not(raft_witness_is_in_use(rig.raft));
    cr_assert_eq(raft_commit_index(rig.raft), 0, "both members are needed");
    rig_close(&rig);
}

Test(raft_witness, is_not_asked_if_a_quorum_responds_or_its_vote_is_not_enough)
{
    struct rig rig = pre_candidate("1234 W");
    rig_tick(&rig, 50);
    cr_assert_null(rig.ready.witness_ask);
    member_votes(&rig, 3, false);
    member_votes(&rig, 2, true);
    cr_assert_null(rig.ready.witness_ask);
    rig_close(&rig);
}

Test(raft_witness, pre_votes_after_a_death_ask_immediately_but_once_per_timeout)
{
    struct rig rig = pre_candidate("12 W");
    rig_receive(&rig, (struct raft_msg){ .type = RAFT_MSG_HEARTBEAT, .term = 1 });
    rig_step(&rig, (struct raft_event){ .type = RAFT_EV_LEADER_DEAD });
    assert_asks(&rig, true, "1");
    witness_votes(&rig, 2, true, false);
    for (int i = 0; i < 99; i++) {
        rig_tick(&rig, 1);
        cr_assert_null(rig.ready.witness_ask);
    }
    rig_tick(&rig, 51);
    assert_asks(&rig, true, "1");
    cr_assert_eq(raft_status(rig.raft).term, 1);
    rig_close(&rig);
}

Test(raft_witness, only_the_vote_for_this_election_counts)
{
    struct rig rig = asking("12 W", "1");
    witness_votes(&rig, 2, true, true);
    witness_votes(&rig, 1, false, true);
    rig_tick(&rig, 499);
    cr_assert_eq(role_of(&rig), RAFT_CANDIDATE, "it outlasts a slow witness");
    cr_assert_null(rig.ready.witness_ask);
    witness_votes(&rig, 2, false, false);
    cr_assert_eq(role_of(&rig), RAFT_CANDIDATE, "member 2 may still vote");
    cr_assert_lt(rig.ready.deadline_ms, rig.now_ms + 151);
    rig_close(&rig);
}

Test(raft_witness, a_slow_vote_is_awaited_until_enough_members_respond)
{
    struct rig rig = asking("12 W", "1");
    rig_tick(&rig, 5000);
    cr_assert_eq(role_of(&rig), RAFT_CANDIDATE);
    member_votes(&rig, 2, false);
    rig_tick(&rig, 151);
    cr_assert_eq(role_of(&rig), RAFT_PRE_CANDIDATE);
    rig_close(&rig);
}

Test(raft_witness, has_what_the_whole_half_has)
{
    struct rig rig = leading("1234 W", "12");
    rig_step(&rig, (struct raft_event){ .type = RAFT_EV_READ });
    rig_accept(&rig, 3, 2);
    cr_assert_eq(raft_commit_index(rig.raft), 0, "member 3 is not in the half");
    rig_close(&rig);

    rig = leading("1234 W", "12");
    rig_accept(&rig, 2, 2);
    cr_assert_eq(raft_commit_index(rig.raft), 2);
    rig_step(&rig, (struct raft_event){ .type = RAFT_EV_READ });
    rig_heartbeat_ack(&rig, 3, rig.raft->round);
    cr_assert_eq(rig.ready.read_count, 0);
    rig_heartbeat_ack(&rig, 2, rig.raft->round);
    cr_assert_eq(rig.ready.read_count, 1);
    rig_close(&rig);
}

Test(raft_witness, counts_for_nothing_if_its_vote_never_arrived)
{
    struct rig rig = asking("12 W", "1");
    member_votes(&rig, 2, true);
    begin_term(&rig);
    cr_assert_eq(raft_commit_index(rig.raft), 0);
    rig_accept(&rig, 2, 2);
    cr_assert_eq(raft_status(rig.raft).term, 3, "the put may still land, so the term is renewed");
    rig_close(&rig);
}

Test(raft_witness, a_removed_member_stays_in_the_half)
{
    struct rig rig = leading("1234 W", "12");
    rig_accept(&rig, 2, 2);
    change(&rig, cluster_config("134 W"));
    rig_durable(&rig);
    rig_accept(&rig, 3, 3);
    cr_assert_eq(raft_commit_index(rig.raft), 2);
    rig_close(&rig);
}

Test(raft_witness, a_leader_that_removes_itself_stays_in_the_half)
{
    struct rig rig = leading("1234 W", "12");
    rig_accept(&rig, 2, 2);
    change(&rig, cluster_config("234 W"));
    rig_accept(&rig, 2, 3);
    rig_accept(&rig, 3, 3);
    cr_assert_eq(raft_commit_index(rig.raft), 2, "the entry is not durable on the leader");
    rig_durable(&rig);
    cr_assert_eq(raft_commit_index(rig.raft), 3);
    rig_close(&rig);
}

Test(raft_witness, a_candidate_that_is_no_voter_is_in_its_half)
{
    struct rig rig = leading("1234 W", "12");
    rig_accept(&rig, 2, 2);
    change(&rig, cluster_config("234 W"));
    rig_durable(&rig);
    rig_tick(&rig, 100);
    rig_tick(&rig, 200);
    member_votes(&rig, 2, true);
    member_votes(&rig, 3, true);
    rig_tick(&rig, 25);
    assert_asks(&rig, true, "123");
    rig_close(&rig);
}

Test(raft_witness, the_half_does_not_count_for_another_witness)
{
    struct rig rig = leading("12 W", "1");
    change(&rig, cluster_config("12"));
    rig_durable(&rig);
    rig_accept(&rig, 2, 3);
    struct raft_config next = cluster_config("12 W");
    next.witness.id = 2;
    change(&rig, next);
    rig_durable(&rig);
    cr_assert_eq(raft_commit_index(rig.raft), 3);
    rig_close(&rig);
}

Test(raft_witness, the_term_is_renewed_after_a_quick_round)
{
    struct rig rig = leading("12 W", "1");
    rig_tick(&rig, 500);
    cr_assert_eq(rig_propose(&rig, RAFT_ENTRY_COMMAND, 10), RAFT_OK);
    rig_durable(&rig);
    rig_accept(&rig, 2, 2);
    cr_assert_eq(role_of(&rig), RAFT_LEADER, "member 2 may be far behind");
    cr_assert_eq(rig_propose(&rig, RAFT_ENTRY_COMMAND, 10), RAFT_OK);
    rig_durable(&rig);
    rig_accept(&rig, 2, 3);
    cr_assert_eq(role_of(&rig), RAFT_CANDIDATE);
    rig_durable(&rig);
    cr_assert(rig_message(&rig, RAFT_MSG_VOTE, 2)->vote.transfer);
    cr_assert_null(rig.ready.witness_ask);
    rig_close(&rig);
}

Test(raft_witness, the_term_is_renewed_for_a_member_with_a_slow_disk)
{
    struct rig rig = leading("12 W", "1");
    for (uint64_t match = 2; match <= 3; match++) {
        cr_assert_eq(role_of(&rig), RAFT_LEADER);
        cr_assert_eq(rig_propose(&rig, RAFT_ENTRY_COMMAND, 10), RAFT_OK);
        rig_durable(&rig);
        rig_tick(&rig, 300);
        rig_accept(&rig, 2, match);
    }
    cr_assert_eq(role_of(&rig), RAFT_CANDIDATE);
    rig_durable(&rig);
    rig_tick(&rig, 300);
    cr_assert_null(rig.ready.witness_ask);
    member_votes(&rig, 2, true);
    cr_assert(role_of(&rig) == RAFT_LEADER && !raft_witness_is_in_use(rig.raft));
    rig_close(&rig);
}

Test(raft_witness, a_leader_without_a_quorum_asks_without_waiting)
{
    for (int is_dead = 0; is_dead < 2; is_dead++) {
        struct rig rig = pre_candidate("12 W");
        member_votes(&rig, 2, true);
        rig_durable(&rig);
        member_votes(&rig, 2, true);
        begin_term(&rig);
        if (is_dead)
            rig_step(&rig, (struct raft_event){ .type = RAFT_EV_MEMBER_DEAD, .link = { 2 } });
        else
            rig_tick(&rig, 100);
        rig_durable(&rig);
        assert_asks(&rig, false, "1");
        cr_assert_eq(rig.ready.witness_ask->last_term, 2);
        rig_close(&rig);
    }
}

/* ---- clusters ---- */

static struct cluster *two_sites(uint32_t node_count, uint64_t seed)
{
    struct cluster_options options = cluster_defaults(node_count, seed);
    options.has_witness = true;
    options.witness_max_ms = 5;
    struct cluster *c = cluster_new(&options);
    cluster_start_all(c);
    cluster_run(c, 500);
    cr_assert_neq(cluster_leader(c), 0);
    cr_assert_eq(c->witness_vote_count, 0);
    return c;
}

static bool commits(struct cluster *c)
{
    uint64_t before = c->committed_count;
    if (cluster_leader(c) == 0 || cluster_propose(c, cluster_leader(c), 8) != RAFT_OK)
        return false;
    cluster_run(c, 20);
    return c->committed_count > before;
}

/* A site is the nodes with odd or with even IDs. */
static void crash_site(struct cluster *c, uint64_t site)
{
    for (uint64_t id = 1 + site; id <= c->options.node_count; id += 2)
        cluster_crash(c, id);
}

Test(raft_witness, the_sites_may_fail_in_turn)
{
    for (uint64_t seed = 0; seed < 8; seed++) {
        struct cluster *c = two_sites(seed < 4 ? 2 : 4, seed);
        for (uint64_t turn = seed; turn < seed + 3; turn++) {
            crash_site(c, turn % 2);
            cluster_run(c, 400);
            cr_assert(commits(c), "seed %lu", (unsigned long)seed);
            cluster_start_all(c);
            cluster_run(c, 300);
        }
        cr_assert_eq(c->witness_vote_count, 3);
        cluster_free(c);
    }
}

Test(raft_witness, a_site_that_missed_writes_is_refused)
{
    struct cluster *c = two_sites(2, 1);
    cluster_crash(c, 2);
    cluster_run(c, 400);
    cr_assert(commits(c));
    cluster_crash(c, 1);
    cluster_start(c, 2);
    cluster_run(c, 2000);
    cr_assert_eq(cluster_leader(c), 0);
    cr_assert_gt(cluster_node(c, 2)->witness_ask_count, 0);
    cluster_free(c);
}

Test(raft_witness, a_broken_link_does_not_move_the_leader)
{
    for (uint64_t seed = 0; seed < 20; seed++) {
        struct cluster *c = two_sites(2, seed);
        uint64_t leader = cluster_leader(c);
        cluster_run(c, seed);
        cluster_isolate(c, leader, true);
        cluster_run(c, 400);
        cr_assert_eq(cluster_leader(c), leader);
        cr_assert(commits(c));
        cluster_free(c);
    }
}

Test(raft_witness, a_stalled_disk_counts_as_a_lost_member)
{
    for (uint64_t id = 1; id <= 2; id++) {
        struct cluster *c = two_sites(2, 1);
        cluster_stall(c, id, 10000);
        cr_assert_eq(cluster_propose(c, cluster_leader(c), 8), RAFT_OK);
        cluster_run(c, 100);
        cluster_resign(c, id);
        cluster_run(c, 500);
        cr_assert(commits(c));
        cluster_free(c);
    }
}

Test(raft_witness, a_site_that_receives_only_heartbeats_counts_as_lost)
{
    for (uint32_t count = 2; count <= 4; count += 2) {
        struct cluster *c = two_sites(count, 1);
        uint64_t leader = cluster_leader(c);
        for (uint64_t i = leader % 2; i < count; i += 2)
            c->nodes[i].loses_entries = true;
        cr_assert_not(commits(c));
        cluster_run(c, (RAFT_STALL_TIMEOUTS + 2) * c->options.core.election_timeout_ms);
        cr_assert(commits(c) && cluster_leader(c) == leader);
        cr_assert_eq(c->witness_vote_count, 1);
        cluster_free(c);
    }
}

Test(raft_witness, a_leader_tries_once_to_continue_without_a_member_under_repair)
{
    struct rig rig = rig_defaults();
    rig.start.config.member_count = 2;
    rig.start.config.witness = (struct raft_member){ 9, RAFT_VOTER };
    rig.start.hard = (struct raft_hard_state){ .term = 1 };
    rig.start.log_start = rig.start.flushed = (struct raft_pos){ 1, 5 };
    rig_open(&rig, "");
    for (int attempt = 0; attempt < 2; attempt++) {
        rig_elect(&rig);
        rig_reject(&rig, 2, 5, (struct raft_pos){ 0, 0 });
        rig_receive(&rig, (struct raft_msg){ .type = RAFT_MSG_HEARTBEAT_RESULT,
                                             .term = raft_status(rig.raft).term,
                                             .heartbeat_result = { .is_damaged = true } });
        rig_tick(&rig, 1);
        cr_assert_eq(raft_status(rig.raft).role, attempt == 0 ? RAFT_CANDIDATE : RAFT_LEADER);
        rig_durable(&rig);
        rig_tick(&rig, 10000);
    }
    rig_close(&rig);
}

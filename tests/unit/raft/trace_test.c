/* Scenarios as golden traces of what each node does, in order and in virtual time. Links and disks
 * take 1 ms. Heartbeats are omitted except where they matter. Each test cites the passage of the
 * paper or thesis that it illustrates. */
#include <criterion/criterion.h>
#include <stdlib.h>

#include "base/assert.h"
#include "tests/support/raft_golden.h"

static const char trace_election[] = "0ms n1 start term=0 last=0\n"
                                     "0ms n2 start term=0 last=0\n"
                                     "0ms n3 start term=0 last=0\n"
                                     "105ms n1 precandidate term=0 leader=n0\n"
                                     "105ms n1 prevote term=1 last=0.0 to=n2\n"
                                     "105ms n1 prevote term=1 last=0.0 to=n3\n"
                                     "106ms n2 prevote-grant term=1 to=n1\n"
                                     "106ms n3 prevote-grant term=1 to=n1\n"
                                     "107ms n1 candidate term=1 leader=n0\n"
                                     "107ms n1 persist term=1 vote=n1\n"
                                     "108ms n1 durable\n"
                                     "108ms n1 vote term=1 last=0.0 to=n2\n"
                                     "108ms n1 vote term=1 last=0.0 to=n3\n"
                                     "109ms n2 follower term=1 leader=n0\n"
                                     "109ms n2 persist term=1 vote=n1\n"
                                     "109ms n3 follower term=1 leader=n0\n"
                                     "109ms n3 persist term=1 vote=n1\n"
                                     "110ms n2 durable\n"
                                     "110ms n2 vote-grant term=1 to=n1\n"
                                     "110ms n3 durable\n"
                                     "110ms n3 vote-grant term=1 to=n1\n"
                                     "111ms n1 leader term=1 leader=n1\n"
                                     "111ms n1 persist 1-1\n"
                                     "111ms n1 append term=1 prev=0.0 count=1 commit=0 to=n2\n"
                                     "111ms n1 append term=1 prev=0.0 count=1 commit=0 to=n3\n"
                                     "112ms n2 follower term=1 leader=n1\n"
                                     "112ms n3 follower term=1 leader=n1\n"
                                     "112ms n1 durable\n"
                                     "112ms n2 persist 1-1\n"
                                     "112ms n3 persist 1-1\n"
                                     "113ms n2 durable\n"
                                     "113ms n2 append-resp term=1 match=1 to=n1\n"
                                     "113ms n3 durable\n"
                                     "113ms n3 append-resp term=1 match=1 to=n1\n"
                                     "114ms n1 apply 1-1\n"
                                     "114ms n1 append term=1 prev=1.1 count=0 commit=1 to=n2\n"
                                     "114ms n1 append term=1 prev=1.1 count=0 commit=1 to=n3\n"
                                     "115ms n2 apply 1-1\n"
                                     "115ms n3 apply 1-1\n";

/* Pre-vote (thesis §9.6), the election (Raft §5.2), and the leader's first entry (Raft §8). */
Test(raft_trace, election)
{
    struct cluster_options options = cluster_defaults(3, 1);
    struct cluster *c = cluster_new(&options);
    cluster_trace_begin(c);
    cluster_start_all(c);
    golden_run_until_leader(c);
    cluster_run(c, 8);
    golden_expect(c, trace_election);
    cluster_free(c);
}

static const char trace_lone_voter_elects_itself_at_its_first_tick[] =
    "0ms n1 start term=0 last=0\n"
    "0ms n1 candidate term=1 leader=n0\n"
    "0ms n1 persist term=1 vote=n1\n"
    "1ms n1 durable\n"
    "1ms n1 leader term=1 leader=n1\n"
    "1ms n1 persist 1-1\n"
    "2ms n1 durable\n"
    "2ms n1 apply 1-1\n"
    "3ms n1 persist 2-2\n"
    "3ms n1 read index=1\n"
    "4ms n1 durable\n"
    "4ms n1 apply 2-2\n";

/* Raft §5.2: its own vote is a majority, and its own disk a quorum. */
Test(raft_trace, lone_voter_elects_itself_at_its_first_tick)
{
    struct cluster_options options = cluster_defaults(1, 1);
    struct cluster *c = cluster_new(&options);
    cluster_trace_begin(c);
    cluster_start_all(c);
    cluster_run(c, 3);
    cluster_propose(c, 1, 8);
    cluster_read(c, 1);
    cluster_run(c, 2);
    golden_expect(c, trace_lone_voter_elects_itself_at_its_first_tick);
    cluster_free(c);
}

static const char trace_partitioned_node_is_not_disruptive[] =
    "259ms n2 precandidate term=1 leader=n0\n"
    "259ms n2 prevote term=2 last=1.1 to=n1\n"
    "259ms n2 prevote term=2 last=1.1 to=n3\n"
    "396ms n2 prevote term=2 last=1.1 to=n1\n"
    "396ms n2 prevote term=2 last=1.1 to=n3\n"
    "532ms n2 follower term=1 leader=n1\n";

/* A partitioned node requests pre-votes without incrementing its term, so the leader does not have
 * to step down when it rejoins (thesis §9.6). */
Test(raft_trace, partitioned_node_is_not_disruptive)
{
    struct cluster *c = golden_started(cluster_defaults(3, 1));
    uint64_t leader = cluster_leader(c);
    uint64_t partitioned = leader == 1 ? 2 : 1;
    cluster_trace_begin(c);
    cluster_isolate(c, partitioned, true);
    cluster_run(c, 400);
    cluster_isolate(c, partitioned, false);
    cluster_run(c, 100);
    cr_assert_eq(cluster_leader(c), leader);
    golden_expect(c, trace_partitioned_node_is_not_disruptive);
    cluster_free(c);
}

static const char trace_figure_7_conflicts[] =
    "133ms n2 follower term=8 leader=n1\n"
    "133ms n3 follower term=8 leader=n1\n"
    "133ms n4 follower term=8 leader=n1\n"
    "133ms n5 follower term=8 leader=n1\n"
    "133ms n1 durable\n"
    "133ms n2 append-reject term=8 prev=10 hint=4.4 to=n1\n"
    "133ms n3 persist 11-11\n"
    "133ms n3 append-resp term=8 match=10 to=n1\n"
    "133ms n4 append-reject term=8 prev=10 hint=4.7 to=n1\n"
    "133ms n5 append-reject term=8 prev=10 hint=3.10 to=n1\n"
    "134ms n1 append term=8 prev=4.4 count=7 commit=0 to=n2\n"
    "134ms n3 durable\n"
    "134ms n3 append-resp term=8 match=11 to=n1\n"
    "134ms n1 append term=8 prev=4.5 count=6 commit=0 to=n4\n"
    "134ms n1 append term=8 prev=1.3 count=8 commit=0 to=n5\n"
    "135ms n2 persist 5-11\n"
    "135ms n2 append-resp term=8 match=4 to=n1\n"
    "135ms n4 persist 6-11\n"
    "135ms n4 append-resp term=8 match=5 to=n1\n"
    "135ms n5 persist 4-11\n"
    "135ms n5 append-resp term=8 match=3 to=n1\n"
    "136ms n2 durable\n"
    "136ms n2 append-resp term=8 match=11 to=n1\n"
    "136ms n4 durable\n"
    "136ms n4 append-resp term=8 match=11 to=n1\n"
    "136ms n5 durable\n"
    "136ms n5 append-resp term=8 match=11 to=n1\n"
    "137ms n1 apply 1-11\n"
    "137ms n1 append term=8 prev=8.11 count=0 commit=11 to=n2\n"
    "137ms n1 append term=8 prev=8.11 count=0 commit=11 to=n3\n"
    "137ms n1 append term=8 prev=8.11 count=0 commit=11 to=n4\n"
    "137ms n1 append term=8 prev=8.11 count=0 commit=11 to=n5\n"
    "138ms n2 apply 1-11\n"
    "138ms n3 apply 1-11\n"
    "138ms n4 apply 1-11\n"
    "138ms n5 apply 1-11\n";

/* Raft figure 7, four of its six followers: n2 is (b), n3 is (c), n4 is (e), n5 is (f). */
Test(raft_trace, figure_7_conflicts)
{
    struct cluster_options options = cluster_defaults(5, 1);
    struct cluster *c = cluster_new(&options);
    cluster_preload(c, 1, 7, "1114455666");
    cluster_preload(c, 2, 7, "1114");
    cluster_preload(c, 3, 7, "11144556666");
    cluster_preload(c, 4, 7, "1114444");
    cluster_preload(c, 5, 7, "11122233333");
    for (uint64_t a = 2; a <= 5; a++) /* only n1 can reach a majority */
        for (uint64_t b = 2; b <= 5; b++)
            cluster_cut(c, a, b, true);
    cluster_start_all(c);
    golden_run_until_leader(c);
    cr_assert_eq(cluster_leader(c), 1);
    cluster_trace_begin(c);
    cluster_run(c, 12);
    golden_expect(c, trace_figure_7_conflicts);
    for (uint64_t id = 1; id <= 5; id++)
        cr_assert_eq(cluster_node(c, id)->applied, 11);
    cluster_free(c);
}

static const char trace_figure_8_old_terms_are_not_counted[] =
    "143ms n2 follower term=4 leader=n1\n"
    "143ms n3 follower term=4 leader=n1\n"
    "143ms n1 durable\n"
    "143ms n2 persist 3-3\n"
    "143ms n2 append-resp term=4 match=2 to=n1\n"
    "143ms n3 append-reject term=4 prev=2 hint=1.1 to=n1\n"
    "144ms n2 durable\n"
    "144ms n2 append-resp term=4 match=3 to=n1\n"
    "144ms n1 append term=4 prev=1.1 count=1 commit=0 to=n3\n"
    "145ms n3 persist 2-2\n"
    "145ms n3 append-resp term=4 match=1 to=n1\n"
    "146ms n3 durable\n"
    "146ms n3 append-resp term=4 match=2 to=n1\n"
    "147ms n1 append term=4 prev=2.2 count=1 commit=0 to=n3\n"
    "148ms n3 persist 3-3\n"
    "149ms n3 durable\n"
    "149ms n3 append-resp term=4 match=3 to=n1\n"
    "150ms n1 apply 1-3\n"
    "150ms n1 append term=4 prev=4.3 count=0 commit=3 to=n2\n"
    "150ms n1 append term=4 prev=4.3 count=0 commit=3 to=n3\n"
    "151ms n2 apply 1-3\n"
    "151ms n3 apply 1-3\n";

/* Raft figure 8: index 2 of term 2 is on three of five nodes, but is not committed until an entry
 * of the leader's own term 4 is (§5.4.2). Each message carries one entry, to make that visible. */
Test(raft_trace, figure_8_old_terms_are_not_counted)
{
    struct cluster_options options = cluster_defaults(5, 1);
    options.core.append_bytes_max = 1;
    options.core.inflight_max = 1;
    struct cluster *c = cluster_new(&options);
    cluster_preload(c, 1, 3, "12");
    cluster_preload(c, 2, 3, "12");
    cluster_preload(c, 3, 3, "1");
    cluster_preload(c, 4, 3, "1");
    cluster_preload(c, 5, 3, "13");
    for (uint64_t id = 1; id <= 3; id++)
        cluster_start(c, id);
    cluster_cut(c, 2, 3, true);
    cluster_cut(c, 3, 2, true);
    golden_run_until_leader(c);
    cr_assert_eq(cluster_leader(c), 1);
    cluster_trace_begin(c);
    cluster_run(c, 14);
    golden_expect(c, trace_figure_8_old_terms_are_not_counted);
    cluster_free(c);
}

static const char trace_dead_leader_is_replaced_at_once[] =
    "126ms n2 precandidate term=1 leader=n0\n"
    "126ms n2 prevote term=2 last=1.1 dead to=n1\n"
    "126ms n2 prevote term=2 last=1.1 dead to=n3\n"
    "126ms n3 precandidate term=1 leader=n0\n"
    "126ms n3 prevote term=2 last=1.1 dead to=n1\n"
    "126ms n3 prevote term=2 last=1.1 dead to=n2\n"
    "127ms n3 follower term=1 leader=n0\n"
    "127ms n3 prevote-grant term=2 to=n2\n"
    "127ms n2 prevote-grant term=2 to=n3\n"
    "128ms n2 candidate term=2 leader=n0\n"
    "128ms n2 persist term=2 vote=n2\n"
    "129ms n2 durable\n"
    "129ms n2 vote term=2 last=1.1 dead to=n1\n"
    "129ms n2 vote term=2 last=1.1 dead to=n3\n"
    "130ms n3 follower term=2 leader=n0\n"
    "130ms n3 persist term=2 vote=n2\n"
    "131ms n3 durable\n"
    "131ms n3 vote-grant term=2 to=n2\n"
    "132ms n2 leader term=2 leader=n2\n"
    "132ms n2 persist 2-2\n"
    "132ms n2 append term=2 prev=1.1 count=1 commit=1 to=n1\n"
    "132ms n2 append term=2 prev=1.1 count=1 commit=1 to=n3\n"
    "133ms n3 follower term=2 leader=n2\n"
    "133ms n2 durable\n"
    "133ms n3 persist 2-2\n"
    "133ms n3 append-resp term=2 match=1 to=n2\n"
    "134ms n3 durable\n"
    "134ms n3 append-resp term=2 match=2 to=n2\n"
    "135ms n2 apply 2-2\n"
    "135ms n2 append term=2 prev=2.2 count=0 commit=2 to=n3\n"
    "136ms n3 apply 2-2\n";

/* Thesis §4.2.3 explains leader stickiness. Here the leader's process dies and both followers
 * detect it, so they need not wait. Both campaign, n3 yields to n2, and there is a new leader long
 * before the election timeout. */
Test(raft_trace, dead_leader_is_replaced_at_once)
{
    struct cluster *c = golden_started(cluster_defaults(3, 1));
    uint64_t dead = cluster_leader(c);
    cluster_crash(c, dead);
    cluster_trace_begin(c);
    uint64_t died_ms = c->now_ms;
    for (uint64_t id = 1; id <= 3; id++)
        if (id != dead)
            cluster_leader_dead(c, id);
    golden_run_until_leader(c);
    cr_assert_lt(c->now_ms - died_ms, 50);
    cluster_run(c, 4);
    golden_expect(c, trace_dead_leader_is_replaced_at_once);
    cluster_free(c);
}

/* Failover after a crash, over many seeds. The worst case stays within tens of milliseconds. */
Test(raft_trace, slow_dead_leader_failover_times)
{
    uint64_t sum_ms = 0;
    uint64_t worst_ms = 0;
    enum { SEEDS = 200 };
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        struct cluster *c = golden_started(cluster_defaults(seed % 2 == 0 ? 3 : 5, seed));
        uint64_t dead = cluster_leader(c);
        uint64_t died_ms = c->now_ms;
        cluster_crash(c, dead);
        for (uint64_t id = 1; id <= c->options.node_count; id++)
            if (id != dead)
                cluster_leader_dead(c, id);
        golden_run_until_leader(c);
        sum_ms += c->now_ms - died_ms;
        if (c->now_ms - died_ms > worst_ms)
            worst_ms = c->now_ms - died_ms;
        cluster_free(c);
    }
    if (getenv("RAFT_TRACE"))
        fprintf(stderr, "failover: mean %lu ms, worst %lu ms\n", (unsigned long)(sum_ms / SEEDS),
                (unsigned long)worst_ms);
    cr_assert_lt(sum_ms / SEEDS, 10);
    cr_assert_lt(worst_ms, 50);
}

static const char trace_lost_append_is_sent_again[] =
    "126ms n1 persist 2-2\n"
    "126ms n1 append term=1 prev=1.1 count=1 commit=1 to=n2\n"
    "126ms n1 append term=1 prev=1.1 count=1 commit=1 to=n3\n"
    "126ms n1 persist 3-3\n"
    "126ms n1 append term=1 prev=1.2 count=1 commit=1 to=n2\n"
    "126ms n1 append term=1 prev=1.2 count=1 commit=1 to=n3\n"
    "127ms n1 durable\n"
    "127ms n3 persist 2-2\n"
    "127ms n2 append-reject term=1 prev=2 hint=1.1 to=n1\n"
    "127ms n3 persist 3-3\n"
    "128ms n3 durable\n"
    "128ms n3 append-resp term=1 match=2 to=n1\n"
    "128ms n1 append term=1 prev=1.1 count=2 commit=1 to=n2\n"
    "129ms n3 durable\n"
    "129ms n3 append-resp term=1 match=3 to=n1\n"
    "129ms n1 apply 2-2\n"
    "129ms n2 persist 2-3\n"
    "130ms n1 apply 3-3\n"
    "130ms n1 append term=1 prev=1.3 count=0 commit=3 to=n3\n"
    "130ms n2 durable\n"
    "130ms n2 append-resp term=1 match=3 to=n1\n"
    "131ms n3 apply 2-3\n"
    "131ms n1 append term=1 prev=1.3 count=0 commit=3 to=n2\n"
    "132ms n2 apply 2-3\n"
    "132ms n2 append-resp term=1 match=3 to=n1\n"
    "136ms n1 persist 4-4\n"
    "136ms n1 append term=1 prev=1.3 count=1 commit=3 to=n2\n"
    "136ms n1 append term=1 prev=1.3 count=1 commit=3 to=n3\n"
    "137ms n1 durable\n"
    "137ms n3 persist 4-4\n"
    "138ms n3 durable\n"
    "138ms n3 append-resp term=1 match=4 to=n1\n"
    "139ms n1 apply 4-4\n"
    "139ms n1 append term=1 prev=1.4 count=0 commit=4 to=n2\n"
    "139ms n1 append term=1 prev=1.4 count=0 commit=4 to=n3\n"
    "140ms n3 apply 4-4\n"
    "173ms n1 append term=1 prev=1.4 count=0 commit=4 to=n2\n"
    "174ms n2 append-reject term=1 prev=4 hint=1.3 to=n1\n"
    "175ms n1 append term=1 prev=1.3 count=1 commit=4 to=n2\n"
    "176ms n2 persist 4-4\n"
    "176ms n2 apply 4-4\n"
    "177ms n2 durable\n"
    "177ms n2 append-resp term=1 match=4 to=n1\n";

/* Thesis §10.2.1: appends are pipelined, and the link silently drops one. The gap is detected
 * immediately if another append follows, and otherwise by the next heartbeats. */
Test(raft_trace, lost_append_is_sent_again)
{
    struct cluster *c = golden_started(cluster_defaults(3, 1));
    uint64_t leader = cluster_leader(c);
    uint64_t other = leader == 1 ? 2 : 1;
    cluster_trace_begin(c);
    cluster_cut(c, leader, other, true);
    IGNORE(cluster_propose(c, leader, 8), "accepted");
    cluster_cut(c, leader, other, false);
    IGNORE(cluster_propose(c, leader, 8), "accepted");
    cluster_run(c, 10);
    cluster_cut(c, leader, other, true);
    IGNORE(cluster_propose(c, leader, 8), "accepted");
    cluster_run(c, 4);
    cluster_cut(c, leader, other, false);
    cluster_run(c, 60);
    golden_expect(c, trace_lost_append_is_sent_again);
    cr_assert_eq(cluster_node(c, other)->applied, 4);
    cluster_free(c);
}

/* Golden traces of leadership transfers and stalled disks (see trace_test.c). */
#include <criterion/criterion.h>

#include "base/assert.h"
#include "tests/support/raft_golden.h"

static const char trace_transfer[] = "126ms n1 persist 2-2\n"
                                     "126ms n1 append term=1 prev=1.1 count=1 commit=1 to=n2\n"
                                     "126ms n1 append term=1 prev=1.1 count=1 commit=1 to=n3\n"
                                     "126ms n1 transfer to=n3\n"
                                     "127ms n1 durable\n"
                                     "127ms n2 persist 2-2\n"
                                     "127ms n3 persist 2-2\n"
                                     "128ms n2 durable\n"
                                     "128ms n2 append-resp term=1 match=2 to=n1\n"
                                     "128ms n3 durable\n"
                                     "128ms n3 append-resp term=1 match=2 to=n1\n"
                                     "129ms n1 apply 2-2\n"
                                     "129ms n1 append term=1 prev=1.2 count=0 commit=2 to=n2\n"
                                     "129ms n1 append term=1 prev=1.2 count=0 commit=2 to=n3\n"
                                     "129ms n1 timeoutnow term=1 to=n3\n"
                                     "130ms n2 apply 2-2\n"
                                     "130ms n3 apply 2-2\n"
                                     "130ms n3 candidate term=2 leader=n0\n"
                                     "130ms n3 persist term=2 vote=n3\n"
                                     "131ms n3 durable\n"
                                     "131ms n3 vote term=2 last=1.2 transfer to=n1\n"
                                     "131ms n3 vote term=2 last=1.2 transfer to=n2\n"
                                     "132ms n1 follower term=2 leader=n0\n"
                                     "132ms n1 persist term=2 vote=n3\n"
                                     "132ms n2 follower term=2 leader=n0\n"
                                     "132ms n2 persist term=2 vote=n3\n"
                                     "133ms n1 durable\n"
                                     "133ms n1 vote-grant term=2 to=n3\n"
                                     "133ms n2 durable\n"
                                     "133ms n2 vote-grant term=2 to=n3\n"
                                     "134ms n3 leader term=2 leader=n3\n"
                                     "134ms n3 persist 3-3\n"
                                     "134ms n3 append term=2 prev=1.2 count=1 commit=2 to=n1\n"
                                     "134ms n3 append term=2 prev=1.2 count=1 commit=2 to=n2\n"
                                     "135ms n1 follower term=2 leader=n3\n"
                                     "135ms n2 follower term=2 leader=n3\n"
                                     "135ms n3 durable\n"
                                     "135ms n1 persist 3-3\n"
                                     "135ms n1 append-resp term=2 match=2 to=n3\n"
                                     "135ms n2 persist 3-3\n"
                                     "135ms n2 append-resp term=2 match=2 to=n3\n"
                                     "136ms n1 durable\n"
                                     "136ms n1 append-resp term=2 match=3 to=n3\n"
                                     "136ms n2 durable\n"
                                     "136ms n2 append-resp term=2 match=3 to=n3\n"
                                     "137ms n3 apply 3-3\n"
                                     "137ms n3 append term=2 prev=2.3 count=0 commit=3 to=n1\n"
                                     "137ms n3 append term=2 prev=2.3 count=0 commit=3 to=n2\n"
                                     "138ms n1 apply 3-3\n"
                                     "138ms n2 apply 3-3\n";

/* Thesis §3.10: the leader stops accepting proposals, and the target catches up and campaigns
 * immediately. The others vote for it although they have just heard from the leader. */
Test(raft_trace_transfer, transfer)
{
    struct cluster *c = golden_started(cluster_defaults(3, 1));
    cr_assert_eq(cluster_leader(c), 1);
    cluster_trace_begin(c);
    IGNORE(cluster_propose(c, 1, 8), "accepted");
    cr_assert_eq(cluster_transfer(c, 1, 3), RAFT_OK);
    cr_assert_eq(cluster_propose(c, 1, 8), RAFT_E_FULL);
    cluster_run(c, 15);
    golden_expect(c, trace_transfer);
    cr_assert_eq(cluster_leader(c), 3);
    cluster_free(c);
}

static const char trace_transfer_times_out[] =
    "126ms n1 persist 2-2\n"
    "126ms n1 append term=1 prev=1.1 count=1 commit=1 to=n2\n"
    "126ms n1 append term=1 prev=1.1 count=1 commit=1 to=n3\n"
    "126ms n1 transfer to=n3\n"
    "127ms n1 durable\n"
    "127ms n2 persist 2-2\n"
    "128ms n2 durable\n"
    "128ms n2 append-resp term=1 match=2 to=n1\n"
    "129ms n1 apply 2-2\n"
    "129ms n1 append term=1 prev=1.2 count=0 commit=2 to=n2\n"
    "129ms n1 append term=1 prev=1.2 count=0 commit=2 to=n3\n"
    "130ms n2 apply 2-2\n"
    "219ms n3 precandidate term=1 leader=n0\n"
    "219ms n3 prevote term=2 last=1.1 to=n1\n"
    "219ms n3 prevote term=2 last=1.1 to=n2\n"
    "231ms n1 persist 3-3\n"
    "231ms n1 append term=1 prev=1.2 count=1 commit=2 to=n2\n"
    "231ms n1 append term=1 prev=1.2 count=1 commit=2 to=n3\n"
    "232ms n1 durable\n"
    "232ms n2 persist 3-3\n"
    "233ms n2 durable\n"
    "233ms n2 append-resp term=1 match=3 to=n1\n"
    "234ms n1 apply 3-3\n"
    "234ms n1 append term=1 prev=1.3 count=0 commit=3 to=n2\n"
    "234ms n1 append term=1 prev=1.3 count=0 commit=3 to=n3\n"
    "235ms n2 apply 3-3\n";

/* Thesis §3.10: the target is unreachable, so the leader resumes after an election timeout. */
Test(raft_trace_transfer, transfer_times_out)
{
    struct cluster *c = golden_started(cluster_defaults(3, 1));
    cr_assert_eq(cluster_leader(c), 1);
    cluster_isolate(c, 3, true);
    cluster_trace_begin(c);
    IGNORE(cluster_propose(c, 1, 8), "accepted");
    cr_assert_eq(cluster_transfer(c, 1, 3), RAFT_OK);
    cluster_run(c, 95);
    cr_assert_eq(cluster_propose(c, 1, 8), RAFT_E_FULL);
    cluster_run(c, 10);
    cr_assert_eq(cluster_propose(c, 1, 8), RAFT_OK);
    cluster_run(c, 5);
    golden_expect(c, trace_transfer_times_out);
    cr_assert_eq(cluster_leader(c), 1);
    cluster_free(c);
}

/* Uses the timeouts of a real cluster. */
static struct cluster *slow_cluster(void)
{
    struct cluster_options options = cluster_defaults(3, 1);
    options.core.election_timeout_ms = 1000;
    options.core.heartbeat_ms = 100;
    struct cluster *c = golden_started(options);
    cluster_run(c, 10);
    return c;
}

static const char trace_a_short_stall_of_a_disk[] =
    "1148ms n1 persist 2-2\n"
    "1148ms n1 append term=1 prev=1.1 count=1 commit=1 to=n2\n"
    "1148ms n1 append term=1 prev=1.1 count=1 commit=1 to=n3\n"
    "1149ms n2 persist 2-2\n"
    "1149ms n3 persist 2-2\n"
    "1150ms n2 durable\n"
    "1150ms n2 append-resp term=1 match=2 to=n1\n"
    "1150ms n3 durable\n"
    "1150ms n3 append-resp term=1 match=2 to=n1\n"
    "1151ms n1 apply 2-2\n"
    "1151ms n1 append term=1 prev=1.2 count=0 commit=2 to=n2\n"
    "1151ms n1 append term=1 prev=1.2 count=0 commit=2 to=n3\n"
    "1152ms n2 apply 2-2\n"
    "1152ms n3 apply 2-2\n"
    "1349ms n1 durable\n";

/* Thesis §10.2.1: the leader's disk is just one member of a majority. If it stalls for 200 ms, the
 * others commit without it and there is no election. The leader applies the entry meanwhile. */
Test(raft_trace_transfer, a_short_stall_of_a_disk)
{
    struct cluster *c = slow_cluster();
    uint64_t leader = cluster_leader(c);
    uint64_t elections = c->elections;
    cluster_trace_begin(c);
    cluster_stall(c, leader, 200);
    IGNORE(cluster_propose(c, leader, 8), "accepted");
    cluster_run(c, 205);
    golden_expect(c, trace_a_short_stall_of_a_disk);
    for (uint64_t id = 1; id <= 3; id++) {
        cluster_stall(c, id, 200);
        IGNORE(cluster_propose(c, leader, 8), "accepted");
        cluster_run(c, 1500);
    }
    cr_assert_eq(c->elections, elections);
    cr_assert_eq(cluster_leader(c), leader);
    cluster_free(c);
}

static const char trace_a_long_stall_of_the_leaders_disk[] =
    "1148ms n1 persist 2-2\n"
    "1148ms n1 append term=1 prev=1.1 count=1 commit=1 to=n2\n"
    "1148ms n1 append term=1 prev=1.1 count=1 commit=1 to=n3\n"
    "1149ms n2 persist 2-2\n"
    "1149ms n3 persist 2-2\n"
    "1150ms n2 durable\n"
    "1150ms n2 append-resp term=1 match=2 to=n1\n"
    "1150ms n3 durable\n"
    "1150ms n3 append-resp term=1 match=2 to=n1\n"
    "1151ms n1 apply 2-2\n"
    "1151ms n1 append term=1 prev=1.2 count=0 commit=2 to=n2\n"
    "1151ms n1 append term=1 prev=1.2 count=0 commit=2 to=n3\n"
    "1152ms n2 apply 2-2\n"
    "1152ms n3 apply 2-2\n"
    "2148ms n1 follower term=1 leader=n0\n"
    "2148ms n1 timeoutnow term=1 to=n2\n"
    "2149ms n2 candidate term=2 leader=n0\n"
    "2149ms n2 persist term=2 vote=n2\n"
    "2150ms n2 durable\n"
    "2150ms n2 vote term=2 last=1.2 transfer to=n1\n"
    "2150ms n2 vote term=2 last=1.2 transfer to=n3\n"
    "2151ms n1 follower term=2 leader=n0\n"
    "2151ms n1 persist term=2 vote=n2\n"
    "2151ms n3 follower term=2 leader=n0\n"
    "2151ms n3 persist term=2 vote=n2\n"
    "2152ms n3 durable\n"
    "2152ms n3 vote-grant term=2 to=n2\n"
    "2153ms n2 leader term=2 leader=n2\n"
    "2153ms n2 persist 3-3\n"
    "2153ms n2 append term=2 prev=1.2 count=1 commit=2 to=n1\n"
    "2153ms n2 append term=2 prev=1.2 count=1 commit=2 to=n3\n"
    "2154ms n1 follower term=2 leader=n2\n"
    "2154ms n3 follower term=2 leader=n2\n"
    "2154ms n2 durable\n"
    "2154ms n1 persist 3-3\n"
    "2154ms n3 persist 3-3\n"
    "2154ms n3 append-resp term=2 match=2 to=n2\n"
    "2155ms n3 durable\n"
    "2155ms n3 append-resp term=2 match=3 to=n2\n"
    "2156ms n2 apply 3-3\n"
    "2156ms n2 append term=2 prev=2.3 count=0 commit=3 to=n3\n"
    "2157ms n3 apply 3-3\n"
    "2255ms n2 append term=2 prev=1.2 count=1 commit=3 to=n1\n"
    "2256ms n1 apply 3-3\n"
    "2355ms n2 append term=2 prev=1.2 count=1 commit=3 to=n1\n"
    "2455ms n2 append term=2 prev=1.2 count=1 commit=3 to=n1\n"
    "2555ms n2 append term=2 prev=1.2 count=1 commit=3 to=n1\n"
    "2649ms n1 durable\n"
    "2649ms n1 vote-grant term=2 to=n2\n"
    "2649ms n1 append-resp term=2 match=2 to=n2\n"
    "2651ms n1 durable\n"
    "2651ms n1 append-resp term=2 match=3 to=n2\n";

/* Thesis §3.10: a leader that resigns because of its disk transfers leadership. During the
 * stall it neither votes nor campaigns, and afterwards it is a follower. */
Test(raft_trace_transfer, a_long_stall_of_the_leaders_disk)
{
    struct cluster *c = slow_cluster();
    uint64_t leader = cluster_leader(c);
    cluster_trace_begin(c);
    cluster_stall(c, leader, 1500);
    IGNORE(cluster_propose(c, leader, 8), "accepted");
    cluster_run(c, 1000);
    cluster_resign(c, leader);
    cluster_run(c, 510);
    golden_expect(c, trace_a_long_stall_of_the_leaders_disk);
    cr_assert_neq(cluster_leader(c), leader);
    cr_assert_eq(c->elections, 2);
    cluster_free(c);
}

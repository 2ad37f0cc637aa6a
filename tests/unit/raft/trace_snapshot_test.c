/* Golden traces of snapshots and repair (see trace_test.c). */
#include <criterion/criterion.h>

#include "base/assert.h"
#include "tests/support/raft_golden.h"

static void propose(struct cluster *c, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        cr_assert_eq(cluster_propose(c, cluster_leader(c), 8), RAFT_OK);
        cluster_run(c, 10);
    }
}

static void flush_and_trim(struct cluster *c)
{
    c->options.trim_permille = 1000;
    for (int i = 0; i < 16; i++) /* a flush trims only at random */
        for (uint64_t id = 1; id <= c->options.node_count; id++)
            if (cluster_node(c, id)->is_up)
                cluster_flush(c, id);
    c->options.trim_permille = 0;
}

static const char trace_snapshot_to_a_far_behind_node[] =
    "226ms n3 start term=1 last=1\n"
    "232ms n3 follower term=1 leader=n1\n"
    "232ms n3 apply 1-1\n"
    "233ms n1 append term=1 prev=1.5 count=0 commit=11 to=n3\n"
    "234ms n3 append-reject term=1 prev=5 hint=1.1 to=n1\n"
    "235ms n1 append term=1 prev=1.1 count=0 commit=11 to=n3\n"
    "236ms n3 append-resp term=1 match=1 to=n1\n"
    "238ms n1 snapshot 1.11 to=n3\n"
    "252ms n1 snapshot 1.11 failed to=n3\n"
    "286ms n1 persist 12-12\n"
    "286ms n1 append term=1 prev=1.11 count=1 commit=11 to=n2\n"
    "287ms n1 durable\n"
    "287ms n2 persist 12-12\n"
    "288ms n2 durable\n"
    "288ms n2 append-resp term=1 match=12 to=n1\n"
    "289ms n1 apply 12-12\n"
    "289ms n1 append term=1 prev=1.12 count=0 commit=12 to=n2\n"
    "290ms n2 apply 12-12\n"
    "353ms n1 snapshot 1.12 to=n3\n"
    "353ms n1 append term=1 prev=1.11 count=0 commit=12 to=n3\n"
    "354ms n3 append-reject term=1 prev=11 hint=1.1 to=n1\n"
    "357ms n3 install 1.12\n"
    "357ms n3 config index=0 123\n"
    "358ms n1 snapshot 1.12 sent to=n3\n"
    "358ms n1 append term=1 prev=1.12 count=0 commit=12 to=n3\n"
    "359ms n3 append-resp term=1 match=12 to=n1\n";

/* Raft §7: while 3 is down, the others discard the entries that it needs. The first snapshot fails
 * and is retried after a backoff. Log replication then resumes. */
Test(raft_trace_snapshot, snapshot_to_a_far_behind_node)
{
    struct cluster_options options = cluster_defaults(3, 1);
    options.flush_permille = 0;
    options.core.window_bytes_keep = 0;
    struct cluster *c = golden_started(options);
    cr_assert_eq(cluster_leader(c), 1);
    cluster_crash(c, 3);
    propose(c, 10);
    flush_and_trim(c);
    cluster_trace_begin(c);
    c->options.snapshot_fail_permille = 1000;
    cluster_start(c, 3);
    cluster_run(c, 60);
    c->options.snapshot_fail_permille = 0;
    IGNORE(cluster_propose(c, 1, 8), "accepted");
    cluster_run(c, 150);
    golden_expect(c, trace_snapshot_to_a_far_behind_node);
    cr_assert_eq(cluster_node(c, 3)->applied, 12);
    cluster_free(c);
}

static const char trace_repair_of_a_lost_tail[] =
    "206ms n1 persist 7-7\n"
    "206ms n1 append term=1 prev=1.6 count=1 commit=6 to=n2\n"
    "206ms n1 append term=1 prev=1.6 count=1 commit=6 to=n3\n"
    "206ms n3 start term=1 last=3 awaits repair\n"
    "207ms n1 durable\n"
    "207ms n3 follower term=1 leader=n1\n"
    "207ms n3 append-reject term=1 prev=6 hint=1.3 to=n1\n"
    "208ms n1 append term=1 prev=1.3 count=4 commit=6 to=n3\n"
    "209ms n3 persist 4-7\n"
    "209ms n3 apply 1-6\n"
    "209ms n3 append-resp term=1 match=3 to=n1\n"
    "210ms n3 durable\n"
    "210ms n3 append-resp term=1 match=7 to=n1\n"
    "211ms n1 heartbeat term=1 round=6 commit=6 to=n2\n"
    "211ms n1 heartbeat term=1 round=6 commit=6 to=n3\n"
    "212ms n3 caught-up\n"
    "212ms n3 heartbeat-resp term=1 round=6 to=n1\n"
    "215ms n3 append-resp term=1 match=7 to=n1\n"
    "216ms n1 apply 7-7\n"
    "216ms n1 append term=1 prev=1.7 count=0 commit=7 to=n2\n"
    "216ms n1 append term=1 prev=1.7 count=0 commit=7 to=n3\n"
    "217ms n3 apply 7-7\n"
    "231ms n1 heartbeat term=1 round=7 commit=6 to=n2\n"
    "231ms n1 heartbeat term=1 round=7 commit=7 to=n3\n"
    "232ms n3 heartbeat-resp term=1 round=7 to=n1\n"
    "251ms n1 heartbeat term=1 round=8 commit=6 to=n2\n"
    "251ms n1 heartbeat term=1 round=8 commit=7 to=n3\n";

/* Log replication (Raft §5.3) restores what a disk has lost, and until then the node does not count
 * toward quorums (raft/repair.c, I7). 3 has lost entries 4 to 6 and 2 is down, so nothing new is
 * committed until 3 is repaired. */
Test(raft_trace_snapshot, repair_of_a_lost_tail)
{
    struct cluster_options options = cluster_defaults(3, 1);
    options.flush_permille = 0;
    options.traces_heartbeats = true;
    struct cluster *c = golden_started(options);
    cr_assert_eq(cluster_leader(c), 1);
    propose(c, 5);
    cluster_crash(c, 3);
    cluster_lose_entries(c, 3, 3, false);
    cluster_run(c, 30);
    cluster_crash(c, 2);
    cluster_trace_begin(c);
    IGNORE(cluster_propose(c, 1, 8), "accepted");
    cluster_start(c, 3);
    cluster_run(c, 45);
    golden_expect(c, trace_repair_of_a_lost_tail);
    cr_assert_eq(cluster_node(c, 3)->applied, 7);
    cluster_free(c);
}

static const char trace_a_node_that_lost_its_tail_does_not_vote[] =
    "176ms n3 start term=1 last=4 awaits repair\n"
    "289ms n2 precandidate term=1 leader=n0\n"
    "289ms n2 prevote term=2 last=1.4 to=n1\n"
    "289ms n2 prevote term=2 last=1.4 to=n3\n"
    "426ms n2 prevote term=2 last=1.4 to=n1\n"
    "426ms n2 prevote term=2 last=1.4 to=n3\n"
    "426ms n1 start term=1 last=6\n"
    "426ms n1 apply 1-5\n"
    "427ms n1 prevote-reject term=1 to=n2\n"
    "553ms n1 precandidate term=1 leader=n0\n"
    "553ms n1 prevote term=2 last=1.6 to=n2\n"
    "553ms n1 prevote term=2 last=1.6 to=n3\n"
    "554ms n2 follower term=1 leader=n0\n"
    "554ms n2 prevote-grant term=2 to=n1\n"
    "555ms n1 candidate term=2 leader=n0\n"
    "555ms n1 persist term=2 vote=n1\n"
    "556ms n1 durable\n"
    "556ms n1 vote term=2 last=1.6 to=n2\n"
    "556ms n1 vote term=2 last=1.6 to=n3\n"
    "557ms n2 follower term=2 leader=n0\n"
    "557ms n2 persist term=2 vote=n1\n"
    "557ms n3 follower term=2 leader=n0\n"
    "557ms n3 persist term=2 vote=n0\n"
    "558ms n2 durable\n"
    "558ms n2 vote-grant term=2 to=n1\n"
    "558ms n3 durable\n"
    "559ms n1 leader term=2 leader=n1\n"
    "559ms n1 persist 7-7\n"
    "559ms n1 append term=2 prev=1.6 count=1 commit=5 to=n2\n"
    "559ms n1 append term=2 prev=1.6 count=1 commit=5 to=n3\n"
    "560ms n2 follower term=2 leader=n1\n"
    "560ms n3 follower term=2 leader=n1\n"
    "560ms n1 durable\n"
    "560ms n2 append-reject term=2 prev=6 hint=1.4 to=n1\n"
    "560ms n3 append-reject term=2 prev=6 hint=1.4 to=n1\n"
    "561ms n1 append term=2 prev=1.6 count=1 commit=5 to=n3\n"
    "561ms n1 append term=2 prev=1.4 count=3 commit=5 to=n2\n"
    "561ms n1 append term=2 prev=1.4 count=3 commit=5 to=n3\n"
    "562ms n3 append-reject term=2 prev=6 hint=1.4 to=n1\n"
    "562ms n2 persist 5-7\n"
    "562ms n2 apply 5-5\n"
    "562ms n2 append-resp term=2 match=4 to=n1\n"
    "562ms n3 persist 5-7\n"
    "562ms n3 apply 1-5\n"
    "562ms n3 append-resp term=2 match=4 to=n1\n"
    "563ms n2 durable\n"
    "563ms n2 append-resp term=2 match=7 to=n1\n"
    "563ms n3 durable\n"
    "563ms n3 caught-up\n"
    "563ms n3 append-resp term=2 match=7 to=n1\n"
    "564ms n1 apply 6-7\n"
    "564ms n1 append term=2 prev=2.7 count=0 commit=7 to=n2\n"
    "564ms n1 append term=2 prev=2.7 count=0 commit=7 to=n3\n"
    "565ms n2 apply 6-7\n"
    "565ms n3 apply 6-7\n"
    "566ms n3 append-resp term=2 match=7 to=n1\n";

/* Why a node under repair must not vote (Raft §5.4.1): 1 and 3 committed entries 5 and 6, and 3 has
 * lost them. 2 never had them, and campaigns while the leader is down. With 3's vote it would win,
 * and the entries would be gone. Instead, the leader returns and repairs 3, and all nodes get
 * them. */
Test(raft_trace_snapshot, a_node_that_lost_its_tail_does_not_vote)
{
    struct cluster_options options = cluster_defaults(3, 1);
    options.flush_permille = 0;
    struct cluster *c = golden_started(options);
    cr_assert_eq(cluster_leader(c), 1);
    propose(c, 3);
    cluster_isolate(c, 2, true);
    propose(c, 2);
    cr_assert_eq(raft_commit_index(cluster_node(c, 1)->raft), 6);
    cluster_crash(c, 1);
    cluster_crash(c, 3);
    cluster_lose_entries(c, 3, 4, false);
    cluster_isolate(c, 2, false);
    cluster_trace_begin(c);
    cluster_start(c, 3);
    cluster_run(c, 250);
    cr_assert_eq(cluster_leader(c), 0);
    cluster_start(c, 1);
    golden_run_until_leader(c);
    cluster_run(c, 60);
    golden_expect(c, trace_a_node_that_lost_its_tail_does_not_vote);
    for (uint64_t id = 1; id <= 3; id++)
        cr_assert_eq(cluster_node(c, id)->applied, 7);
    cluster_free(c);
}

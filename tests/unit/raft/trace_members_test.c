/* Golden traces of membership changes (see trace_test.c). */
#include <criterion/criterion.h>

#include "base/assert.h"
#include "tests/support/raft_golden.h"

static void propose(struct cluster *c, const char *text)
{
    struct raft_config config = cluster_config(text);
    cr_assert_eq(cluster_propose_config(c, cluster_leader(c), &config), RAFT_OK);
}

static const char trace_joint_change_with_a_failing_majority[] =
    "126ms n1 persist 2-2\n"
    "126ms n1 config index=2 45 B1 O23\n"
    "126ms n1 append term=1 prev=1.1 count=1 commit=1 to=n2\n"
    "126ms n1 append term=1 prev=1.1 count=1 commit=1 to=n3\n"
    "126ms n1 append term=1 prev=1.1 count=1 commit=1 to=n4\n"
    "126ms n1 append term=1 prev=1.1 count=1 commit=1 to=n5\n"
    "127ms n1 durable\n"
    "127ms n2 persist 2-2\n"
    "127ms n2 config index=2 45 B1 O23\n"
    "127ms n3 persist 2-2\n"
    "127ms n3 config index=2 45 B1 O23\n"
    "128ms n2 durable\n"
    "128ms n2 append-resp term=1 match=2 to=n1\n"
    "128ms n3 durable\n"
    "128ms n3 append-resp term=1 match=2 to=n1\n"
    "131ms n1 persist 3-3\n"
    "131ms n1 append term=1 prev=1.2 count=1 commit=1 to=n2\n"
    "131ms n1 append term=1 prev=1.2 count=1 commit=1 to=n3\n"
    "132ms n1 durable\n"
    "132ms n2 persist 3-3\n"
    "132ms n3 persist 3-3\n"
    "133ms n2 durable\n"
    "133ms n2 append-resp term=1 match=3 to=n1\n"
    "133ms n3 durable\n"
    "133ms n3 append-resp term=1 match=3 to=n1\n"
    "171ms n4 start term=0 last=0\n"
    "172ms n4 follower term=1 leader=n1\n"
    "172ms n4 persist term=1 vote=n0\n"
    "173ms n4 durable\n"
    "173ms n1 append term=1 prev=1.1 count=2 commit=1 to=n4\n"
    "174ms n4 append-reject term=1 prev=1 hint=0.0 to=n1\n"
    "175ms n1 append term=1 prev=0.0 count=3 commit=1 to=n4\n"
    "176ms n4 persist 1-3\n"
    "176ms n4 config index=2 45 B1 O23\n"
    "176ms n4 apply 1-1\n"
    "177ms n4 durable\n"
    "177ms n4 append-resp term=1 match=3 to=n1\n"
    "178ms n1 apply 2-3\n"
    "178ms n1 append term=1 prev=1.3 count=0 commit=3 to=n2\n"
    "178ms n1 append term=1 prev=1.3 count=0 commit=3 to=n3\n"
    "178ms n1 append term=1 prev=1.3 count=0 commit=3 to=n4\n"
    "178ms n1 persist 4-4\n"
    "178ms n1 config index=4 145\n"
    "178ms n1 append term=1 prev=1.3 count=1 commit=3 to=n4\n"
    "179ms n2 apply 2-3\n"
    "179ms n3 apply 2-3\n"
    "179ms n4 apply 2-3\n"
    "179ms n1 durable\n"
    "179ms n4 persist 4-4\n"
    "179ms n4 config index=4 145\n"
    "180ms n4 durable\n"
    "180ms n4 append-resp term=1 match=4 to=n1\n"
    "181ms n1 apply 4-4\n"
    "181ms n1 append term=1 prev=1.4 count=0 commit=4 to=n4\n"
    "182ms n4 apply 4-4\n";

/* Raft §6, thesis §4.3: {1,2,3} becomes {1,4,5}. While 4 and 5 are down, the new half has no
 * majority, so neither the joint configuration nor any later entry commits, although the whole old
 * half has them. Once 4 is back, both halves have a majority. */
Test(raft_trace_members, joint_change_with_a_failing_majority)
{
    struct cluster_options options = cluster_defaults(5, 1);
    options.spare_count = 2;
    struct cluster *c = golden_started(options);
    cr_assert_eq(cluster_leader(c), 1);
    cluster_crash(c, 4);
    cluster_crash(c, 5);
    cluster_trace_begin(c);
    propose(c, "45 B1 O23");
    cluster_run(c, 5);
    IGNORE(cluster_propose(c, 1, 8), "accepted");
    cluster_run(c, 40);
    cr_assert_eq(raft_commit_index(cluster_node(c, 1)->raft), 1);
    cluster_start(c, 4);
    cluster_run(c, 40);
    golden_expect(c, trace_joint_change_with_a_failing_majority);
    cr_assert_eq(raft_commit_index(cluster_node(c, 1)->raft), 4);
    cluster_free(c);
}

static const char trace_joint_change_reverts_when_its_leader_dies[] =
    "126ms n1 persist 2-2\n"
    "126ms n1 config index=2 45 B1 O23\n"
    "126ms n1 append term=1 prev=1.1 count=1 commit=1 to=n2\n"
    "126ms n1 append term=1 prev=1.1 count=1 commit=1 to=n3\n"
    "126ms n1 append term=1 prev=1.1 count=1 commit=1 to=n4\n"
    "126ms n1 append term=1 prev=1.1 count=1 commit=1 to=n5\n"
    "127ms n1 durable\n"
    "128ms n1 crash\n"
    "128ms n2 precandidate term=1 leader=n0\n"
    "128ms n2 prevote term=2 last=1.1 dead to=n1\n"
    "128ms n2 prevote term=2 last=1.1 dead to=n3\n"
    "129ms n3 prevote-grant term=2 to=n2\n"
    "130ms n2 candidate term=2 leader=n0\n"
    "130ms n2 persist term=2 vote=n2\n"
    "131ms n2 durable\n"
    "131ms n2 vote term=2 last=1.1 dead to=n1\n"
    "131ms n2 vote term=2 last=1.1 dead to=n3\n"
    "132ms n3 follower term=2 leader=n0\n"
    "132ms n3 persist term=2 vote=n2\n"
    "133ms n3 durable\n"
    "133ms n3 vote-grant term=2 to=n2\n"
    "134ms n2 leader term=2 leader=n2\n"
    "134ms n2 persist 2-2\n"
    "134ms n2 append term=2 prev=1.1 count=1 commit=1 to=n1\n"
    "134ms n2 append term=2 prev=1.1 count=1 commit=1 to=n3\n"
    "135ms n3 follower term=2 leader=n2\n"
    "135ms n2 durable\n"
    "135ms n3 persist 2-2\n"
    "135ms n3 append-resp term=2 match=1 to=n2\n"
    "136ms n3 durable\n"
    "136ms n3 append-resp term=2 match=2 to=n2\n"
    "137ms n2 apply 2-2\n"
    "137ms n2 append term=2 prev=2.2 count=0 commit=2 to=n3\n"
    "138ms n3 apply 2-2\n"
    "144ms n1 start term=1 last=2\n"
    "144ms n1 config index=2 45 B1 O23\n"
    "155ms n1 follower term=2 leader=n2\n"
    "155ms n1 persist term=2 vote=n0\n"
    "156ms n1 durable\n"
    "156ms n2 append term=2 prev=1.1 count=1 commit=2 to=n1\n"
    "157ms n1 persist 2-2\n"
    "157ms n1 config index=0 123\n"
    "157ms n1 apply 2-2\n"
    "157ms n1 append-resp term=2 match=1 to=n2\n"
    "158ms n1 durable\n"
    "158ms n1 append-resp term=2 match=2 to=n2\n";

/* Raft §6, §5.3: the leader dies with a joint configuration that only it has. Its successor uses
 * the old one. When the old leader returns, its entry is truncated and its configuration
 * reverts. */
Test(raft_trace_members, joint_change_reverts_when_its_leader_dies)
{
    struct cluster_options options = cluster_defaults(5, 1);
    options.spare_count = 2;
    struct cluster *c = golden_started(options);
    cr_assert_eq(cluster_leader(c), 1);
    cluster_isolate(c, 1, true);
    cluster_trace_begin(c);
    propose(c, "45 B1 O23");
    cluster_run(c, 2);
    cluster_crash(c, 1);
    cluster_leader_dead(c, 2);
    golden_run_until_leader(c);
    cluster_run(c, 10);
    cluster_isolate(c, 1, false);
    cluster_start(c, 1);
    cluster_run(c, 40);
    golden_expect(c, trace_joint_change_reverts_when_its_leader_dies);
    cr_assert_eq(raft_config_in_force(cluster_node(c, 1)->raft).index, 0);
    cluster_free(c);
}

static const char trace_a_configuration_is_in_force_when_it_is_in_the_log[] =
    "126ms n1 persist 2-2\n"
    "126ms n1 config index=2 1234\n"
    "126ms n1 append term=1 prev=1.1 count=1 commit=1 to=n2\n"
    "126ms n1 append term=1 prev=1.1 count=1 commit=1 to=n3\n"
    "126ms n1 append term=1 prev=1.1 count=1 commit=1 to=n4\n"
    "127ms n1 durable\n"
    "127ms n2 persist 2-2\n"
    "127ms n2 config index=2 1234\n"
    "127ms n4 follower term=1 leader=n1\n"
    "127ms n4 persist term=1 vote=n0\n"
    "127ms n4 append-reject term=1 prev=1 hint=0.0 to=n1\n"
    "128ms n2 durable\n"
    "128ms n2 append-resp term=1 match=2 to=n1\n"
    "128ms n4 durable\n"
    "128ms n1 append term=1 prev=0.0 count=2 commit=1 to=n4\n"
    "129ms n4 persist 1-2\n"
    "129ms n4 config index=2 1234\n"
    "129ms n4 apply 1-1\n"
    "130ms n4 durable\n"
    "130ms n4 append-resp term=1 match=2 to=n1\n"
    "131ms n1 apply 2-2\n"
    "131ms n1 append term=1 prev=1.2 count=0 commit=2 to=n2\n"
    "131ms n1 append term=1 prev=1.2 count=0 commit=2 to=n3\n"
    "131ms n1 append term=1 prev=1.2 count=0 commit=2 to=n4\n"
    "132ms n2 apply 2-2\n"
    "132ms n4 apply 2-2\n"
    "132ms n2 append-resp term=1 match=2 to=n1\n"
    "132ms n4 append-resp term=1 match=2 to=n1\n"
    "138ms n1 persist 3-3\n"
    "138ms n1 config index=3 12345\n"
    "138ms n1 append term=1 prev=1.2 count=1 commit=2 to=n2\n"
    "138ms n1 append term=1 prev=1.2 count=1 commit=2 to=n3\n"
    "138ms n1 append term=1 prev=1.2 count=1 commit=2 to=n4\n"
    "138ms n1 append term=1 prev=1.2 count=1 commit=2 to=n5\n"
    "139ms n1 durable\n"
    "139ms n2 persist 3-3\n"
    "139ms n2 config index=3 12345\n"
    "139ms n4 persist 3-3\n"
    "139ms n4 config index=3 12345\n"
    "139ms n5 follower term=1 leader=n1\n"
    "139ms n5 persist term=1 vote=n0\n"
    "139ms n5 append-reject term=1 prev=2 hint=0.0 to=n1\n"
    "139ms n1 crash\n"
    "139ms n2 precandidate term=1 leader=n0\n"
    "139ms n2 prevote term=2 last=1.3 dead to=n1\n"
    "139ms n2 prevote term=2 last=1.3 dead to=n3\n"
    "139ms n2 prevote term=2 last=1.3 dead to=n4\n"
    "139ms n2 prevote term=2 last=1.3 dead to=n5\n"
    "140ms n2 durable\n"
    "140ms n2 append-resp term=1 match=3 to=n1\n"
    "140ms n4 durable\n"
    "140ms n4 append-resp term=1 match=3 to=n1\n"
    "140ms n5 durable\n"
    "140ms n3 prevote-grant term=2 to=n2\n"
    "199ms n2 prevote term=2 last=1.3 dead to=n4\n"
    "200ms n4 prevote-grant term=2 to=n2\n"
    "246ms n3 precandidate term=1 leader=n0\n"
    "246ms n3 prevote term=2 last=1.1 to=n1\n"
    "246ms n3 prevote term=2 last=1.1 to=n2\n"
    "247ms n2 prevote-reject term=1 to=n3\n"
    "259ms n2 candidate term=2 leader=n0\n"
    "259ms n2 persist term=2 vote=n2\n"
    "260ms n2 durable\n"
    "260ms n2 vote term=2 last=1.3 dead to=n1\n"
    "260ms n2 vote term=2 last=1.3 dead to=n3\n"
    "260ms n2 vote term=2 last=1.3 dead to=n4\n"
    "260ms n2 vote term=2 last=1.3 dead to=n5\n"
    "261ms n3 follower term=2 leader=n0\n"
    "261ms n3 persist term=2 vote=n2\n"
    "261ms n4 follower term=2 leader=n0\n"
    "261ms n4 persist term=2 vote=n2\n"
    "262ms n3 durable\n"
    "262ms n3 vote-grant term=2 to=n2\n"
    "262ms n4 durable\n"
    "262ms n4 vote-grant term=2 to=n2\n"
    "262ms n5 follower term=1 leader=n0\n"
    "263ms n2 leader term=2 leader=n2\n"
    "263ms n2 persist 4-4\n"
    "263ms n2 append term=2 prev=1.3 count=1 commit=2 to=n1\n"
    "263ms n2 append term=2 prev=1.3 count=1 commit=2 to=n3\n"
    "263ms n2 append term=2 prev=1.3 count=1 commit=2 to=n4\n"
    "263ms n2 append term=2 prev=1.3 count=1 commit=2 to=n5\n"
    "264ms n3 follower term=2 leader=n2\n"
    "264ms n4 follower term=2 leader=n2\n"
    "264ms n2 durable\n"
    "264ms n3 append-reject term=2 prev=3 hint=1.1 to=n2\n"
    "264ms n4 persist 4-4\n"
    "264ms n4 append-resp term=2 match=3 to=n2\n"
    "265ms n2 append term=2 prev=1.1 count=1 commit=2 to=n3\n"
    "265ms n4 durable\n"
    "265ms n4 append-resp term=2 match=4 to=n2\n"
    "266ms n3 persist 2-2\n"
    "266ms n3 config index=2 1234\n"
    "266ms n3 apply 2-2\n"
    "266ms n3 append-resp term=2 match=1 to=n2\n"
    "267ms n3 durable\n"
    "267ms n3 append-resp term=2 match=2 to=n2\n"
    "267ms n2 append term=2 prev=1.2 count=2 commit=2 to=n3\n"
    "268ms n3 persist 3-4\n"
    "268ms n3 config index=3 12345\n"
    "269ms n3 durable\n"
    "269ms n3 append-resp term=2 match=4 to=n2\n"
    "270ms n2 apply 3-4\n"
    "270ms n2 append term=2 prev=2.4 count=0 commit=4 to=n3\n"
    "270ms n2 append term=2 prev=2.4 count=0 commit=4 to=n4\n"
    "271ms n3 apply 3-4\n"
    "271ms n4 apply 3-4\n";

/* Raft §6 (etcd issue 7625): {1,2,3} adds 4 and then 5 while 3 is unreachable. The leader dies just
 * after the second entry reaches 2, which cannot apply it until much later. 2 uses it anyway: it
 * and 3 would be two of three, but it needs three of five. */
Test(raft_trace_members, a_configuration_is_in_force_when_it_is_in_the_log)
{
    struct cluster_options options = cluster_defaults(5, 1);
    options.spare_count = 2;
    struct cluster *c = golden_started(options);
    cr_assert_eq(cluster_leader(c), 1);
    cluster_isolate(c, 3, true);
    cluster_trace_begin(c);
    propose(c, "1234");
    cluster_run(c, 12);
    propose(c, "12345");
    cluster_run(c, 1);
    cluster_crash(c, 1);
    cluster_cut(c, 2, 4, true);
    cluster_cut(c, 2, 5, true);
    cluster_isolate(c, 3, false);
    cluster_leader_dead(c, 2);
    cluster_run(c, 60);
    cr_assert_eq(cluster_leader(c), 0, "two are not enough");
    cluster_cut(c, 2, 4, false);
    cluster_link(c, 2, 4, true);
    cluster_run(c, 80);
    cr_assert_eq(cluster_leader(c), 2);
    golden_expect(c, trace_a_configuration_is_in_force_when_it_is_in_the_log);
    cluster_free(c);
}

static const char trace_a_promotion_is_persisted[] =
    "126ms n1 persist 2-2\n"
    "126ms n1 config index=2 123\n"
    "126ms n1 append term=1 prev=1.1 count=1 commit=1 to=n2\n"
    "126ms n1 append term=1 prev=1.1 count=1 commit=1 to=n3\n"
    "127ms n1 durable\n"
    "127ms n2 persist 2-2\n"
    "127ms n2 config index=2 123\n"
    "127ms n3 persist 2-2\n"
    "127ms n3 config index=2 123\n"
    "128ms n2 durable\n"
    "128ms n2 append-resp term=1 match=2 to=n1\n"
    "128ms n3 durable\n"
    "128ms n3 append-resp term=1 match=2 to=n1\n"
    "129ms n1 apply 2-2\n"
    "129ms n1 append term=1 prev=1.2 count=0 commit=2 to=n2\n"
    "129ms n1 append term=1 prev=1.2 count=0 commit=2 to=n3\n"
    "130ms n2 apply 2-2\n"
    "130ms n3 apply 2-2\n"
    "136ms n1 crash\n"
    "136ms n2 crash\n"
    "136ms n3 crash\n"
    "136ms n2 start term=1 last=2\n"
    "136ms n3 start term=1 last=2\n"
    "244ms n3 precandidate term=1 leader=n0\n"
    "244ms n3 prevote term=2 last=1.2 to=n1\n"
    "244ms n3 prevote term=2 last=1.2 to=n2\n"
    "245ms n2 prevote-grant term=2 to=n3\n"
    "246ms n3 candidate term=2 leader=n0\n"
    "246ms n3 persist term=2 vote=n3\n"
    "247ms n3 durable\n"
    "247ms n3 vote term=2 last=1.2 to=n1\n"
    "247ms n3 vote term=2 last=1.2 to=n2\n"
    "248ms n2 follower term=2 leader=n0\n"
    "248ms n2 persist term=2 vote=n3\n"
    "249ms n2 durable\n"
    "249ms n2 vote-grant term=2 to=n3\n"
    "250ms n3 leader term=2 leader=n3\n"
    "250ms n3 persist 3-3\n"
    "250ms n3 append term=2 prev=1.2 count=1 commit=2 to=n1\n"
    "250ms n3 append term=2 prev=1.2 count=1 commit=2 to=n2\n"
    "251ms n2 follower term=2 leader=n3\n"
    "251ms n3 durable\n"
    "251ms n2 persist 3-3\n"
    "251ms n2 append-resp term=2 match=2 to=n3\n"
    "252ms n2 durable\n"
    "252ms n2 append-resp term=2 match=3 to=n3\n"
    "253ms n3 apply 3-3\n"
    "253ms n3 append term=2 prev=2.3 count=0 commit=3 to=n2\n"
    "254ms n2 apply 3-3\n";

/* Thesis §4.2.1 (etcd issues 19557, 20793): a learner is promoted and every node crashes. After the
 * restart it is still a voter, and the election depends on its vote. */
Test(raft_trace_members, a_promotion_is_persisted)
{
    struct cluster_options options = cluster_defaults(3, 1);
    options.learner_count = 1;
    struct cluster *c = golden_started(options);
    cluster_trace_begin(c);
    propose(c, "123");
    cluster_run(c, 10);
    for (uint64_t id = 1; id <= 3; id++) {
        if (id != 2)
            cluster_flush(c, id); /* 2 recovers it from its journal, the others from the store */
        cluster_crash(c, id);
    }
    for (uint64_t id = 2; id <= 3; id++)
        cluster_start(c, id);
    golden_run_until_leader(c);
    cluster_run(c, 5);
    golden_expect(c, trace_a_promotion_is_persisted);
    cluster_free(c);
}

static const char trace_a_leader_removes_itself[] =
    "126ms n1 persist 2-2\n"
    "126ms n1 config index=2 23\n"
    "126ms n1 append term=1 prev=1.1 count=1 commit=1 to=n2\n"
    "126ms n1 append term=1 prev=1.1 count=1 commit=1 to=n3\n"
    "127ms n1 durable\n"
    "127ms n2 persist 2-2\n"
    "127ms n2 config index=2 23\n"
    "127ms n3 persist 2-2\n"
    "127ms n3 config index=2 23\n"
    "128ms n2 durable\n"
    "128ms n2 append-resp term=1 match=2 to=n1\n"
    "128ms n3 durable\n"
    "128ms n3 append-resp term=1 match=2 to=n1\n"
    "129ms n1 follower term=1 leader=n0\n"
    "129ms n1 apply 2-2\n"
    "129ms n1 append term=1 prev=1.2 count=0 commit=2 to=n2\n"
    "129ms n1 append term=1 prev=1.2 count=0 commit=2 to=n3\n"
    "129ms n1 timeoutnow term=1 to=n2\n"
    "130ms n2 apply 2-2\n"
    "130ms n3 apply 2-2\n"
    "130ms n2 candidate term=2 leader=n0\n"
    "130ms n2 persist term=2 vote=n2\n"
    "131ms n2 durable\n"
    "131ms n2 vote term=2 last=1.2 transfer to=n3\n"
    "132ms n3 follower term=2 leader=n0\n"
    "132ms n3 persist term=2 vote=n2\n"
    "133ms n3 durable\n"
    "133ms n3 vote-grant term=2 to=n2\n"
    "134ms n2 leader term=2 leader=n2\n"
    "134ms n2 persist 3-3\n"
    "134ms n2 append term=2 prev=1.2 count=1 commit=2 to=n3\n"
    "135ms n3 follower term=2 leader=n2\n"
    "135ms n2 durable\n"
    "135ms n3 persist 3-3\n"
    "135ms n3 append-resp term=2 match=2 to=n2\n"
    "136ms n3 durable\n"
    "136ms n3 append-resp term=2 match=3 to=n2\n"
    "137ms n2 apply 3-3\n"
    "137ms n2 append term=2 prev=2.3 count=0 commit=3 to=n3\n"
    "138ms n3 apply 3-3\n";

/* Thesis §4.2.2: the leader continues without counting itself until its removal is committed,
 * transfers leadership to the most up-to-date voter, and steps down. No member waits for an
 * election timeout, and the removed member causes no disruption later. */
Test(raft_trace_members, a_leader_removes_itself)
{
    struct cluster *c = golden_started(cluster_defaults(3, 1));
    cr_assert_eq(cluster_leader(c), 1);
    cluster_trace_begin(c);
    propose(c, "23");
    cluster_run(c, 300);
    golden_expect(c, trace_a_leader_removes_itself);
    cr_assert_neq(cluster_leader(c), 1);
    cr_assert_neq(cluster_leader(c), 0);
    cluster_free(c);
}

static const char trace_a_removed_member_may_still_be_needed[] =
    "129ms n1 persist 2-2\n"
    "129ms n1 config index=2 2\n"
    "129ms n1 append term=1 prev=1.1 count=1 commit=1 to=n2\n"
    "130ms n1 durable\n"
    "132ms n1 crash\n"
    "132ms n1 start term=1 last=2\n"
    "132ms n1 config index=2 2\n"
    "227ms n2 precandidate term=1 leader=n0\n"
    "227ms n2 prevote term=2 last=1.1 to=n1\n"
    "228ms n1 prevote-reject term=1 to=n2\n"
    "229ms n2 follower term=1 leader=n0\n"
    "261ms n1 precandidate term=1 leader=n0\n"
    "261ms n1 prevote term=2 last=1.2 to=n2\n"
    "262ms n2 prevote-grant term=2 to=n1\n"
    "263ms n1 candidate term=2 leader=n0\n"
    "263ms n1 persist term=2 vote=n1\n"
    "264ms n1 durable\n"
    "264ms n1 vote term=2 last=1.2 to=n2\n"
    "265ms n2 follower term=2 leader=n0\n"
    "265ms n2 persist term=2 vote=n1\n"
    "266ms n2 durable\n"
    "266ms n2 vote-grant term=2 to=n1\n"
    "267ms n1 leader term=2 leader=n1\n"
    "267ms n1 persist 3-3\n"
    "267ms n1 append term=2 prev=1.2 count=1 commit=1 to=n2\n"
    "268ms n2 follower term=2 leader=n1\n"
    "268ms n1 durable\n"
    "268ms n2 append-reject term=2 prev=2 hint=1.1 to=n1\n"
    "269ms n1 append term=2 prev=1.1 count=2 commit=1 to=n2\n"
    "270ms n2 persist 2-3\n"
    "270ms n2 config index=2 2\n"
    "270ms n2 append-resp term=2 match=1 to=n1\n"
    "271ms n2 durable\n"
    "271ms n2 append-resp term=2 match=3 to=n1\n"
    "272ms n1 follower term=2 leader=n0\n"
    "272ms n1 apply 2-3\n"
    "272ms n1 append term=2 prev=2.3 count=0 commit=3 to=n2\n"
    "272ms n1 timeoutnow term=2 to=n2\n"
    "273ms n2 apply 2-3\n"
    "273ms n2 candidate term=3 leader=n0\n"
    "273ms n2 persist term=3 vote=n2\n"
    "274ms n2 durable\n"
    "274ms n2 leader term=3 leader=n2\n"
    "274ms n2 persist 4-4\n"
    "275ms n2 durable\n"
    "275ms n2 apply 4-4\n";

/* Thesis §4.2.2, figure 4.6: in {1,2}, leader 1 removes itself and restarts before 2 has that
 * entry. 2 needs 1's vote and cannot get it, so 1 campaigns once more, needing only 2's vote. */
Test(raft_trace_members, a_removed_member_may_still_be_needed)
{
    struct cluster *c = golden_started(cluster_defaults(2, 3));
    uint64_t leader = cluster_leader(c);
    cluster_isolate(c, leader, true);
    cluster_trace_begin(c);
    propose(c, leader == 1 ? "2" : "1");
    cluster_run(c, 3);
    cluster_crash(c, leader);
    cluster_isolate(c, leader, false);
    cluster_start(c, leader);
    cluster_run(c, 300);
    golden_expect(c, trace_a_removed_member_may_still_be_needed);
    cr_assert_eq(cluster_leader(c), 3 - leader);
    cluster_free(c);
}

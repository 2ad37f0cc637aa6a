/* Golden traces of linearizable reads (see trace_test.c). */
#include <criterion/criterion.h>

#include "base/assert.h"
#include "tests/support/raft_golden.h"

static const char trace_read_index_at_a_new_leader[] =
    "111ms n1 heartbeat term=1 round=2 commit=0 to=n2\n"
    "111ms n1 heartbeat term=1 round=2 commit=0 to=n3\n"
    "112ms n2 follower term=1 leader=n1\n"
    "112ms n2 heartbeat-resp term=1 round=1 to=n1\n"
    "112ms n3 follower term=1 leader=n1\n"
    "112ms n3 heartbeat-resp term=1 round=1 to=n1\n"
    "112ms n1 durable\n"
    "112ms n2 persist 1-1\n"
    "112ms n3 persist 1-1\n"
    "112ms n2 heartbeat-resp term=1 round=2 to=n1\n"
    "112ms n3 heartbeat-resp term=1 round=2 to=n1\n"
    "112ms n2 readindex term=1 to=n1\n"
    "113ms n2 durable\n"
    "113ms n2 append-resp term=1 match=1 to=n1\n"
    "113ms n3 durable\n"
    "113ms n3 append-resp term=1 match=1 to=n1\n"
    "114ms n1 apply 1-1\n"
    "114ms n1 append term=1 prev=1.1 count=0 commit=1 to=n2\n"
    "114ms n1 readindex-result term=1 index=1 to=n2\n"
    "114ms n1 read index=1\n"
    "114ms n1 append term=1 prev=1.1 count=0 commit=1 to=n3\n"
    "115ms n2 apply 1-1\n"
    "115ms n2 read index=1\n"
    "115ms n3 apply 1-1\n";

/* Both local and forwarded reads wait until a new leader has committed an entry of its own term
 * (thesis §6.4; etcd issue 7331). */
Test(raft_trace_read, read_index_at_a_new_leader)
{
    struct cluster_options options = cluster_defaults(3, 1);
    options.traces_heartbeats = true;
    struct cluster *c = cluster_new(&options);
    cluster_start_all(c);
    golden_run_until_leader(c);
    uint64_t leader = cluster_leader(c);
    cluster_trace_begin(c);
    cluster_read(c, leader);
    cluster_run(c, 1);
    cluster_read(c, leader == 1 ? 2 : 1);
    cluster_run(c, 7);
    golden_expect(c, trace_read_index_at_a_new_leader);
    cluster_free(c);
}

static const char trace_stale_reads_at_a_deposed_leader[] =
    "256ms n2 persist 3-3\n"
    "256ms n2 append term=2 prev=2.2 count=1 commit=2 to=n3\n"
    "257ms n2 durable\n"
    "257ms n3 persist 3-3\n"
    "258ms n3 durable\n"
    "258ms n3 append-resp term=2 match=3 to=n2\n"
    "259ms n2 apply 3-3\n"
    "259ms n2 append term=2 prev=2.3 count=0 commit=3 to=n3\n"
    "260ms n3 apply 3-3\n"
    "263ms n2 read index=3\n"
    "433ms n1 follower term=1 leader=n0\n"
    "433ms n1 read refused\n"
    "482ms n1 follower term=2 leader=n2\n"
    "482ms n1 persist term=2 vote=n0\n"
    "483ms n1 durable\n"
    "483ms n2 append term=2 prev=1.1 count=2 commit=3 to=n1\n"
    "484ms n1 persist 2-3\n"
    "484ms n1 apply 2-3\n"
    "484ms n1 append-resp term=2 match=1 to=n2\n"
    "485ms n1 durable\n"
    "485ms n1 append-resp term=2 match=3 to=n2\n";

/* Raft §8, thesis §6.4 (etcd issue 741): a partitioned leader still believes that it is the leader
 * while the others elect a new one. A read at the old leader gets no quorum for its round, so it is
 * refused when that leader steps down rather than served from stale state. */
Test(raft_trace_read, stale_reads_at_a_deposed_leader)
{
    struct cluster_options options = cluster_defaults(3, 5);
    options.core.election_timeout_ms = 200; /* so that the old leader steps down late */
    struct cluster *c = golden_started(options);
    uint64_t old = cluster_leader(c);
    cluster_isolate(c, old, true);
    for (uint64_t id = 1; id <= 3; id++)
        if (id != old)
            cluster_leader_dead(c, id); /* so that they elect quickly */
    while (cluster_leader(c) == old)
        cluster_step(c, c->now_ms + 100);
    cluster_run(c, 5);
    uint64_t new = cluster_leader(c);
    cr_assert_neq(new, old);
    cr_assert_eq(raft_status(cluster_node(c, old)->raft).role, RAFT_LEADER);
    cluster_trace_begin(c);
    IGNORE(cluster_propose(c, new, 8), "accepted");
    cluster_run(c, 5);
    cluster_read(c, old);
    cluster_read(c, new);
    cluster_run(c, 200);
    cluster_isolate(c, old, false);
    cluster_run(c, 45);
    golden_expect(c, trace_stale_reads_at_a_deposed_leader);
    cluster_free(c);
}

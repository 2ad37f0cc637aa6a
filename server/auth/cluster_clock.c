#include "server/auth/cluster_clock.h"

#include "base/number.h"
#include "proto/pb_arena.h"

enum { RETRY_MS = 200, TIMEOUT_MS = 1000, MESSAGE_BYTES_MAX = 512 << 10 };

static void on_response(struct node_rpc *rpc, enum etcd_error error, struct slice bytes)
{
    struct cluster_clock_peer *p = LIST_ENTRY(rpc, struct cluster_clock_peer, rpc);
    if (error != ETCD_OK || io_now_ms(p->io) - p->pending.now_ms > TIMEOUT_MS)
        return;
    struct arena a;
    arena_init(&a, MESSAGE_BYTES_MAX);
    const Holdfastpb__MemberStatsResponse *response =
        (Holdfastpb__MemberStatsResponse *)pb_arena_unpack(
            &a, &holdfastpb__member_stats_response__descriptor, bytes);
    if (response) {
        p->last = p->pending;
        p->last.peer_wall_ms = response->unix_ms;
        p->due_ms = p->pending.now_ms + CLUSTER_CLOCK_POLL_MS;
    }
    arena_done(&a);
}

static void reading_request(struct cluster_clock_peer *p, struct node *node)
{
    Holdfastpb__MemberStatsRequest stats = HOLDFASTPB__MEMBER_STATS_REQUEST__INIT;
    stats.only_time = true;
    Holdfastpb__LeaderRequest request = HOLDFASTPB__LEADER_REQUEST__INIT;
    request.body_case = HOLDFASTPB__LEADER_REQUEST__BODY_MEMBER_STATS;
    request.member_stats = &stats;
    p->pending.now_ms = io_now_ms(p->io);
    p->pending.wall_ms = p->io->ops->wall_ms(p->io);
    p->rpc.done = on_response;
    struct arena a;
    arena_init(&a, MESSAGE_BYTES_MAX);
    if (pb_arena_pack(&a, &request.base, &p->rpc.request))
        node_call_member(node, p->member, &p->rpc);
    arena_done(&a);
}

void cluster_clock_poll(struct cluster_clock *c, struct node *node, struct io *io)
{
    if (io_now_ms(io) < c->due_ms)
        return;
    c->due_ms = io_now_ms(io) + RETRY_MS;
    const struct membership *all = node_membership(node);
    uint64_t own_id = node_status(node).member_id;
    for (uint32_t i = 0; i < RAFT_MEMBERS_MAX; i++) {
        struct cluster_clock_peer *p = &c->peers[i];
        uint64_t id = i < all->member_count ? all->members[i].id : 0;
        if (id == own_id)
            id = 0;
        if (p->member != id) {
            node_cancel_rpc(&p->rpc);
            *p = (struct cluster_clock_peer){ .io = io, .member = id };
        }
        /* A member that has not connected back to us yet drops its response. */
        if (io_now_ms(io) - p->pending.now_ms > TIMEOUT_MS)
            node_cancel_rpc(&p->rpc);
        if (id != 0 && !p->rpc.node && io_now_ms(io) >= p->due_ms)
            reading_request(p, node);
    }
}

void cluster_clock_done(struct cluster_clock *c)
{
    for (size_t i = 0; i < RAFT_MEMBERS_MAX; i++)
        node_cancel_rpc(&c->peers[i].rpc);
}

/* The monotonic clock stops while the machine is suspended, and the wall clock may be set back, so
 * the one that has advanced more counts. */
static uint64_t extrapolate(const struct cluster_clock_reading *r, uint64_t now_ms,
                            uint64_t wall_ms)
{
    return r->peer_wall_ms + max_u64(now_ms - r->now_ms, max_u64(wall_ms, r->wall_ms) - r->wall_ms);
}

uint64_t cluster_clock_ms(const struct cluster_clock *c, struct io *io)
{
    uint64_t own_ms = io->ops->wall_ms(io);
    uint64_t sorted[RAFT_MEMBERS_MAX]; /* the others' times */
    size_t count = 0;
    size_t member_count = 1;
    for (const struct cluster_clock_peer *p = c->peers; p < c->peers + RAFT_MEMBERS_MAX; p++) {
        member_count += p->member != 0;
        if (p->last.peer_wall_ms == 0)
            continue;
        uint64_t peer_ms = extrapolate(&p->last, io_now_ms(io), own_ms);
        size_t at = count++;
        for (; at > 0 && sorted[at - 1] > peer_ms; at--)
            sorted[at] = sorted[at - 1];
        sorted[at] = peer_ms;
    }
    size_t majority = member_count / 2 + 1;
    if (count >= majority && sorted[majority - 1] + CLUSTER_CLOCK_TOLERANCE_MS < own_ms)
        return sorted[majority - 1];
    if (count >= majority && sorted[count - majority] > own_ms + CLUSTER_CLOCK_TOLERANCE_MS)
        return sorted[count - majority];
    return own_ms;
}

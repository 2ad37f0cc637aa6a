#include "server/standby/group_streams.h"

#include "server/cluster/forming.h"
#include "server/standby/promotion.h"

static void poll_run(struct io_job *job)
{
    struct group_streams *g = LIST_ENTRY(job, struct group_streams, job);
    const struct membership *group = g->config->group;
    const struct membership_member *self = membership_by_name(group, g->config->name);
    g->found = nullptr;
    for (uint32_t i = 0; i < group->member_count && !g->found; i++) {
        const struct membership_member *other = &group->members[i];
        struct peer_join_query query = { .kind = PEER_JOIN_POLL, .history = g->history };
        struct peer_join_response response;
        if (other != self && promotion_request(g->config, other->peer.urls[0], &query, &response) &&
            response.is_streaming)
            g->found = other->name;
    }
}

static void poll_done(struct io_job *job)
{
    struct group_streams *g = LIST_ENTRY(job, struct group_streams, job);
    g->is_running = false;
    g->streaming = g->found;
}

void group_streams_turn_end(struct group_streams *g)
{
    if (!g->is_due || g->is_running)
        return;
    g->is_due = false;
    g->is_running = true;
    g->history = node_history(g->config->node);
    io_job_start(g->config->io, &g->job, IO_POOL_REMOTE, poll_run, poll_done);
}

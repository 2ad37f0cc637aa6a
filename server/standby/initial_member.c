#include "server/standby/initial_member.h"

#include "base/log.h"
#include "server/cluster/admit.h"
#include "server/cluster/force.h"
#include "server/cluster/forming.h"
#include "server/standby/promotion.h"

enum { RESEND_MS = 500 };

static void promote_send(struct initial_member *m, const struct membership_member *other)
{
    struct peer_join_query query = {
        .kind = m->plan.bumps ? PEER_JOIN_PROMOTE_BUMP : PEER_JOIN_PROMOTE,
        .first_term = m->plan.first_term,
        .point = m->plan.point,
        .history = m->history,
    };
    struct peer_join_response response;
    if (!promotion_request(m->config, other->peer.urls[0], &query, &response))
        return;
    m->is_late |= response.member_id != 0 && response.member_id != m->member_id;
    if (response.refusal[0] != '\0')
        error_set(&m->refusal, "%s", response.refusal);
}

static void send_run(struct io_job *job)
{
    struct initial_member *m = LIST_ENTRY(job, struct initial_member, job);
    const struct membership *group = m->config->group;
    const struct membership_member *self = membership_by_name(group, m->config->name);
    for (uint32_t i = 0; i < group->member_count; i++)
        if (&group->members[i] != self)
            promote_send(m, &group->members[i]);
}

static void send_done(struct io_job *job)
{
    struct initial_member *m = LIST_ENTRY(job, struct initial_member, job);
    m->is_sending = false;
    if (error_is_set(&m->refusal) &&
        log_limit_allows(&m->refusals, slice_of_text(m->refusal.message), io_now_ms(m->config->io)))
        LOG_WARNF("a standby of the group refuses to be promoted with this one",
                  log_text("why", m->refusal.message));
    m->not_before_ms = io_now_ms(m->config->io) + RESEND_MS;
}

static void send_begin(struct initial_member *m)
{
    m->member_id = node_status(m->config->node).member_id;
    m->history = node_history(m->config->node);
    error_clear(&m->refusal);
    m->is_sending = true;
    io_job_start(m->config->io, &m->job, IO_POOL_REMOTE, send_run, send_done);
}

/* Without the repository, standbys of one group that are promoted concurrently can start different
 * clusters, none of which may reach a quorum. The one with the highest term wins. */
static bool yield_to_rival(struct initial_member *m)
{
    uint64_t own = m->plan.first_term;
    return node_promotion_request(m->config->node)->first_term > own &&
           node_force_withdraw(m->config->node);
}

void initial_member_init(struct initial_member *m, const struct role_config *config,
                         const struct promotion_plan *plan)
{
    *m = (struct initial_member){ .config = config, .plan = *plan, .change.config = config };
}

bool initial_member_turn_end(struct initial_member *m, uint64_t now_ms)
{
    if (m->is_sending || role_change_is_pending(&m->change, now_ms))
        return false;
    if (!node_status(m->config->node).new_cluster_due)
        return true;
    if (m->is_late || yield_to_rival(m)) {
        /* As a standby, it will be promoted by the rival, or join late. */
        m->state = INITIAL_MEMBER_WITHDRAWING;
        role_change_begin(&m->change, &(struct lifecycle_event){ .kind = EVENT_SUPERSEDED });
    } else if (now_ms >= m->not_before_ms) {
        send_begin(m);
    } else {
        io_wake_at(m->config->io, m->not_before_ms);
    }
    return false;
}

void initial_member_stop(struct initial_member *m)
{
    role_change_stop(&m->change);
}

bool initial_member_is_idle(const struct initial_member *m)
{
    return !m->is_sending && !m->change.is_running;
}

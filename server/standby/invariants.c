#include "server/standby/invariants.h"

#include "base/assert.h"
#include "server/node/inspect.h"
#include "server/node/min_point.h"
#include "server/standby/demotion.h"
#include "server/standby/initial_member.h"
#include "server/standby/internal.h"

static void check_log_receiver(const struct log_receiver *t)
{
    ASSERT(t->options.url_count > 0 || t->step == LOG_RECEIVER_IDLE);
    ASSERT((t->block != NULL) == (t->step == LOG_RECEIVER_UNPACKING));
    /* The response would overwrite that segment. */
    ASSERT(t->step != LOG_RECEIVER_QUERYING || !t->pending_segment.block);
}

static void check_promotion(const struct standby *s)
{
    const struct pending_promotion *p = &s->promotion;
    const struct lifecycle_event *next = &s->next_role;
    switch (p->state) {
    case PROMOTION_NONE: /* a refused promotion leaves nothing for the next one to inherit */
        ASSERT(next->kind != EVENT_PROMOTED && next->promotion.first_term == 0);
        ASSERT(p->fence.index == 0);
        break;
    case PROMOTION_REQUESTED:
        ASSERT(next->kind == EVENT_PROMOTED || next->kind == EVENT_INVITED);
        break;
    case PROMOTION_BY_PEER: /* the peer needs its vote, so it must not wait indefinitely */
        ASSERT(next->kind == EVENT_PROMOTED && next->promotion.first_term != 0);
        ASSERT(p->fence.index == 0 && p->archive_timeout_ms != UINT64_MAX);
        break;
    }
    /* The old cluster can renew its lease until the record is stored. */
    ASSERT(p->lease_end_ms == 0 || next->promotion.first_term != 0);
}

/* Saving the role is the point of no return. */
static void check_role_change(const struct standby *s)
{
    const struct lifecycle_event *role = &s->change.role;
    if (role->kind == EVENT_INVITED) {
        ASSERT(role->assigned.member_id == s->late_join.confirmed_id); /* not by the log alone */
        return;
    }
    ASSERT(role->kind == EVENT_PROMOTED && role->promotion.first_term != 0);
    ASSERT(io_now_ms(s->config->io) >= s->promotion.lease_end_ms);
    /* The standby that the operator has promoted defines the new cluster's history. */
    ASSERT(!role->promotion.discards || s->promotion.state != PROMOTION_REQUESTED);
}

void standby_check_invariants(const struct standby *s)
{
    const struct node *node = s->config->node;
    const struct node_status status = node_status(node);
    ASSERT(status.is_read_only && status.raft.role == RAFT_FOLLOWER);
    ASSERT(s->state != STANDBY_REPLACING || s->replace_reason);
    /* Otherwise it would serve the wrong state again after a restart. */
    ASSERT(s->state != STANDBY_INCONSISTENT || node_min_point_is_invalidated(node));
    ASSERT(!s->readiness.request.is_running || s->readiness.is_checking);
    ASSERT(!s->late_join.is_running || !(s->job.is_running || s->change.is_running));
    check_log_receiver(&s->log_receiver);
    check_promotion(s);
    if (s->change.is_running)
        check_role_change(s);
}

void initial_member_check_invariants(const struct initial_member *m)
{
    ASSERT(!node_status(m->config->node).is_read_only);
    /* It does not invite others to a cluster that it is leaving. */
    if (m->change.is_running)
        ASSERT(m->state == INITIAL_MEMBER_WITHDRAWING && !m->is_sending);
}

static bool is_halted(const struct node *node)
{
    struct node_debug_state state;
    return node_debug_state(node, &state) && state.has_failed;
}

void demotion_check_invariants(const struct demotion *d)
{
    ASSERT(!d->job.is_running || d->state == DEMOTION_WATCHING);
    /* The demotion record declares that the member will never accept another entry. */
    ASSERT(!d->upload.has_record || d->state == DEMOTION_RECORDING);
    switch (d->state) {
    case DEMOTION_WATCHING:
        ASSERT(d->change.role.kind == EVENT_NONE && final_upload_is_idle(&d->upload));
        break;
    case DEMOTION_UPLOADING:
        ASSERT(d->change.role.kind == EVENT_NONE && d->is_superseded);
        break;
    case DEMOTION_HALTED: /* as a standby, it will discard whatever it has not uploaded */
        ASSERT(d->is_superseded && is_halted(d->config->node));
        ASSERT(!d->change.is_running || final_upload_is_idle(&d->upload));
        break;
    case DEMOTION_RECORDING:
        ASSERT(d->change.role.kind == EVENT_SUPERSEDED && !d->change.is_running);
        break;
    case DEMOTION_WITHDRAWING:
        ASSERT(final_upload_is_idle(&d->upload));
        break;
    }
}

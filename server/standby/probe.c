#include "server/standby/probe.h"

#include "base/assert.h"
#include "base/log.h"
#include "server/cluster/forming.h"
#include "server/node/auth_state.h"
#include "server/node/follow.h"
#include "server/node/min_point.h"
#include "state/members/epoch.h"

/* ---- what members report ---- */

static bool lacks_position(const struct probe *p, const struct probe_report *report)
{
    const struct lineage_pos own = node_lineage_applied(p->node);
    return lineage_pos_is_later(&report->applied, &own);
}

/* Auth epochs are comparable only within one lineage, which a restore, promotion or forced restart
 * ends. Until its first entry, a restored cluster shows the ID of its source with a higher epoch,
 * so the position must be one that the standby can reach. */
static bool lacks_auth(const struct probe *p, const struct probe_report *report)
{
    const struct lineage_pos own = node_lineage_applied(p->node);
    enum lineage_order order = lineage_compare(&report->applied.id, &own.id);
    if (order != LINEAGE_SAME)
        return order == LINEAGE_LATER;
    return epoch_of(report->applied.pos.term) == epoch_of(own.pos.term) &&
           lacks_position(p, report) && report->auth_epoch > node_auth_epoch(p->node);
}

/* Ordinary writes must not keep raising the minimum recovery point, or a lagging standby would
 * never reach it. */
static bool is_new(const struct probe *p, const struct probe_report *report)
{
    enum lineage_order order = lineage_compare(&report->applied.id, &p->raised.applied.id);
    return order != LINEAGE_SAME || report->auth_epoch > p->raised.auth_epoch;
}

static void point_raise(struct probe *p, const struct probe_report *report)
{
    p->raised = *report;
    node_min_point_raise_to(p->node, &report->applied);
}

static void clients_refuse(struct probe *p, const struct probe_report *report)
{
    point_raise(p, report);
    node_auth_state_on_superseded(p->node);
}

void probe_record(struct probe *p, const char *url, const struct peer_log_response *response)
{
    if (response->history.size != LINEAGE_BYTES)
        return;
    const struct probe_report report = {
        .applied = { lineage_decode(response->history.data), response->applied },
        .auth_epoch = response->auth_epoch,
        .at_ms = io_now_ms(p->io),
    };
    const struct lineage_pos floor = node_lineage_required(p->node);
    enum lineage_order order = lineage_compare(&report.applied.id, &floor.id);
    if (order == LINEAGE_NOT_LATER)
        return;
    if (!p->is_ahead) {
        p->ahead = report;
        p->is_ahead = lacks_position(p, &report);
    }
    if (!lacks_auth(p, &report) || !is_new(p, &report))
        return;
    if (order == LINEAGE_LATER) {
        LOG_WARNF("a member is on a newer timeline: this standby serves no clients until it has "
                  "caught up",
                  log_text("url", url));
        clients_refuse(p, &report);
    } else if (node_auth_refusal(p->node) == ETCD_E_AUTH_UNKNOWN) {
        point_raise(p, &report); /* not serving yet, so there is no grace period */
    } else if (!p->is_pending) {
        p->is_pending = true;
        p->pending = report;
    }
}

static void reports_check(struct probe *p, uint64_t now_ms)
{
    p->is_ahead = p->is_ahead && lacks_position(p, &p->ahead);
    p->is_pending = p->is_pending && lacks_auth(p, &p->pending);
    if (!p->is_pending || now_ms < p->pending.at_ms + PROBE_GRACE_MS)
        return;
    LOG_WARNF(
        "a member has newer users or roles: this standby serves no clients until it has caught up",
        log_number("index", p->pending.applied.pos.index));
    p->is_pending = false;
    clients_refuse(p, &p->pending);
}

/* ---- polling ---- */

static bool has_polled_all(const struct probe *p)
{
    for (size_t i = 0; i < p->member_count; i++)
        if (!p->members[i].is_polled)
            return false;
    return true;
}

static void member_end(struct probe_member *m)
{
    struct probe *p = m->probe;
    m->is_querying = false;
    m->is_polled = true;
    m->not_before_ms = io_now_ms(p->io) + PROBE_INTERVAL_MS;
    if (has_polled_all(p))
        node_auth_state_hold(p->node, false);
}

static void on_response(struct peer_log_request *request, const struct peer_log_response *response)
{
    struct probe_member *m = LIST_ENTRY(request, struct probe_member, request);
    probe_record(m->probe, request->url, response);
    member_end(m);
}

static void member_query(struct probe_member *m)
{
    struct node *node = m->probe->node;
    m->request.query = (struct peer_log_query){ .cluster_id = node_status(node).cluster_id,
                                                .is_probe = true,
                                                .is_promoting = m->probe->is_promoting,
                                                .timeline_in_doubt = m->probe->timeline_in_doubt,
                                                .history = node_history(node),
                                                .readiness = m->probe->readiness };
    m->is_querying = true;
    if (node_log_request(node, &m->request) != PEER_OK)
        member_end(m);
}

void probe_turn_end(struct probe *p)
{
    uint64_t now_ms = io_now_ms(p->io);
    reports_check(p, now_ms);
    if (p->is_pending)
        io_wake_at(p->io, p->pending.at_ms + PROBE_GRACE_MS);
    for (size_t i = 0; i < p->member_count; i++) {
        struct probe_member *m = &p->members[i];
        if (!m->is_querying && now_ms >= m->not_before_ms)
            member_query(m);
        if (!m->is_querying)
            io_wake_at(p->io, m->not_before_ms);
    }
}

/* A query in flight counts. Restarting it would let a client keep it from ever completing. */
void probe_refresh(struct probe *p)
{
    for (size_t i = 0; i < p->member_count; i++) {
        p->members[i].is_polled = false;
        p->members[i].not_before_ms = 0;
    }
}

bool probe_is_done(const struct probe *p)
{
    return has_polled_all(p) && !p->is_pending;
}

bool probe_has_overshot(const struct probe *p)
{
    const struct lineage_pos own = node_lineage_applied(p->node);
    const struct lineage_pos point = node_lineage_required(p->node);
    return p->raised.at_ms != 0 && !lineage_pos_is_later(&point, &p->raised.applied) &&
           epoch_of(p->raised.applied.pos.term) == epoch_of(own.pos.term) &&
           !lacks_auth(p, &p->raised);
}

uint64_t probe_behind_since_ms(const struct probe *p)
{
    return p->is_ahead ? p->ahead.at_ms : UINT64_MAX;
}

/* ---- life cycle ---- */

void probe_init(struct probe *p, struct io *io, struct node *node, const char *const *urls,
                size_t url_count)
{
    ASSERT(url_count <= PROBE_MEMBERS_MAX);
    *p = (struct probe){ .io = io, .node = node, .member_count = url_count };
    for (uint32_t i = 0; i < url_count; i++)
        p->members[i] = (struct probe_member){
            .probe = p, .request = { .url = urls[i], .channel = i + 1, .done = on_response }
        };
    node_auth_state_hold(node, url_count > 0);
}

void probe_stop(struct probe *p)
{
    for (size_t i = 0; i < p->member_count; i++)
        node_log_close(p->node, p->members[i].request.channel);
}

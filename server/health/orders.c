/* Finds the promotions, switchovers and `unfence` requests that may still change which cluster is
 * the primary (server/archiver/order.h). */
#include <inttypes.h>

#include "server/archiver/order.h"
#include "server/health/internal.h"

static const char fix_pending[] =
    "Let its command finish, or stop that to abandon it (runbook: HoldfastOperationPending).";

static void promotion_note(const struct check *c, struct slice url, bool is_pending,
                           uint64_t in_doubt)
{
    struct slice address = health_address(url);
    if (is_pending)
        health_note(c, HEALTH_WARNING, fix_pending, "standby %.*s is being promoted",
                    (int)address.size, address.data);
    else if (in_doubt != 0)
        health_note(c, HEALTH_FAILED,
                    "Cancel it with `holdfastctl unfence` on the primary, or promote the standby "
                    "again (runbook: HoldfastTimelineRecordInDoubt).",
                    "standby %.*s has sent timeline record %" PRIu64
                    ", which promotes it if it is ever stored",
                    (int)address.size, address.data, in_doubt);
}

static bool has_responded(const struct health_input *in, const char *peer_url)
{
    for (const struct health_source *s = in->sources; s < in->sources + in->count; s++)
        if (s->response && s->response->view && strcmp(s->response->view->peer_url, peer_url) == 0)
            return true;
    return false;
}

/* Every member recalls each standby that has polled it, and the latest poll counts. */
static bool is_latest(const struct health *h, const Holdfastpb__StandbyStats *recalled)
{
    const Holdfastpb__StandbyStats *latest = NULL;
    for (const struct health_member *m = h->members; m < h->members + h->count; m++)
        for (size_t i = 0; m->report && i < m->report->n_standbys; i++)
            if (strcmp(m->report->standbys[i]->peer_url, recalled->peer_url) == 0 &&
                (!latest || m->report->standbys[i]->unseen_ms < latest->unseen_ms))
                latest = m->report->standbys[i];
    return latest == recalled;
}

static void check_promotions(const struct check *c)
{
    const struct health *h = c->health;
    const struct health_input *in = c->input;
    for (const struct health_source *s = in->sources; s < in->sources + in->count; s++) {
        bool is_pending = health_statistic(s->response, "holdfast_promotion_pending") != 0;
        if (health_is_standby(s->response) || (is_pending && s->response->view))
            promotion_note(c, health_standby_url(s), is_pending,
                           health_statistic(s->response, "holdfast_timeline_record_in_doubt"));
    }
    for (const struct health_member *m = h->members; m < h->members + h->count; m++) {
        for (size_t i = 0; m->report && i < m->report->n_standbys; i++) {
            const Holdfastpb__StandbyStats *s = m->report->standbys[i];
            if (is_latest(h, s) && !has_responded(in, s->peer_url))
                promotion_note(c, slice_of_text(s->peer_url),
                               s->is_promoting && s->unseen_ms < ORDER_TTL_MS,
                               s->timeline_in_doubt);
        }
    }
}

/* This state is replicated, so the leader's is the newest. */
static void check_fence(const struct check *c)
{
    const struct health *h = c->health;
    const struct health_member *m = h->leader;
    for (size_t i = 0; i < h->count && !m; i++)
        m = h->members[i].report ? &h->members[i] : NULL;
    if (!m)
        return;
    uint64_t in_doubt = health_statistic(m->report, "holdfast_timeline_record_in_doubt");
    if (health_is_set(m, "holdfast_unfence_pending"))
        health_note(c, HEALTH_WARNING, fix_pending, "`unfence` is waiting for the repository");
    else if (health_is_set(m, "holdfast_switchover_pending"))
        health_note(c, HEALTH_WARNING,
                    "It completes or rolls back automatically, provided that the leader can write "
                    "to the repository (runbook: HoldfastOperationPending).",
                    "a switchover has stopped writes");
    else if (in_doubt != 0)
        health_note(c, HEALTH_FAILED,
                    "Run `holdfastctl unfence` on the cluster that is to be the primary (runbook: "
                    "HoldfastTimelineRecordInDoubt).",
                    "`unfence` has sent timeline record %" PRIu64
                    ", which takes effect if it is ever stored",
                    in_doubt);
}

void health_check_orders(const struct check *c)
{
    check_promotions(c);
    check_fence(c);
}

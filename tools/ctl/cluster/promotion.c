#include "tools/ctl/cluster/promotion.h"

#include <inttypes.h>

#include "server/archiver/order.h"
#include "tools/ctl/cli/output.h"
#include "tools/ctl/cluster/fence.h"
#include "tools/ctl/cluster/source.h"

enum { EXPLAIN_MS = 5000 };

Holdfastpb__StandbyResponse *promotion_begin(struct promotion *p,
                                             Holdfastpb__StandbyRequest *request,
                                             struct arena *arena)
{
    request->promotes = true;
    request->instead_of =
        (char *)(uintptr_t)ctl_flag_slice(&p->chosen->args, &standby_instead_of_flag).data;
    Holdfastpb__StandbyResponse *r = standby_require(p->chosen, request, arena, &p->why);
    p->since_ms = clock_now_ms();
    if (r) {
        p->last = standby_received_of(r);
        p->requires_auth = r->requires_auth;
    }
    return r;
}

/* ---- polling ---- */

static enum promotion_phase because(struct promotion *p, enum promotion_phase phase,
                                    const char *why)
{
    ctl_fail(&p->why, CTL_EXIT_ERROR, "%s", why);
    return phase;
}

/* After a restart, it may have withdrawn in favour of another standby of its group, whose cluster
 * it is about to join. */
static enum promotion_phase standby_phase(struct promotion *p, const Holdfastpb__StandbyResponse *r)
{
    /* Sending the record is progress too, and so is seeing it stored. */
    if (r->header->revision > p->last.revision || r->timeline_in_doubt != p->timeline_in_doubt)
        p->since_ms = clock_now_ms();
    if (r->header->revision >= p->last.revision)
        p->last = standby_received_of(r);
    p->timeline_in_doubt = r->timeline_in_doubt;
    if (r->refusal[0] != '\0')
        return because(p, PROMOTION_FAILED, r->refusal);
    if (!r->is_promoted && r->timeline_in_doubt != 0)
        return because(p, PROMOTION_STUCK, "the standby restarted while it was sending its record");
    if (!r->is_promoted)
        return because(p, p->has_restarted ? PROMOTION_UNREACHABLE : PROMOTION_FAILED,
                       "the standby restarted before the promotion completed, and is still a "
                       "standby; if no other cluster has been promoted, promote it again");
    if (r->lease_wait_ms > 0) {
        p->lease_ms = p->lease_ms > 0 ? p->lease_ms : r->lease_wait_ms;
        return because(p, PROMOTION_LEASE, "the lease of the old cluster has not expired");
    }
    if (r->archive_error[0] == '\0')
        return because(p, PROMOTION_PENDING, "the standby is still reading the archive");
    ctl_fail(&p->why, CTL_EXIT_ERROR, "the standby keeps retrying: %s. %s", r->archive_error,
             r->lacks_key ? "Restart it with the right --backup-keys, and promote it again"
                          : "If the archive is lost, or has a gap that no old member can fill, run "
                            "`standby promote --without-archive`");
    return PROMOTION_STUCK;
}

/* The fence is read again after the revision, since only a cluster that serves clients is known to
 * have adopted its record or done without. A read that failed may have been refused by a new fence
 * for so long that this is the last poll. */
static enum promotion_phase member_phase(struct promotion *p, const struct ctl *ctl)
{
    CTL_ARENA(arena);
    Holdfastpb__FenceStatusResponse *fence = ctl_fence_get(ctl, &arena, &p->why);
    bool is_serving = false;
    if (fence && !fence->is_fenced) {
        is_serving = ctl_revision_read(ctl, &p->revision, &p->why);
        fence = ctl_fence_get(ctl, &arena, &p->why);
    }
    enum promotion_phase phase = PROMOTION_FORMING;
    if (fence && fence->is_fenced) {
        ctl_fail(&p->why, CTL_EXIT_ERROR, "the new cluster is fenced: %s", fence->reason);
        phase = fence->is_from_repository ? PROMOTION_FAILED : phase;
    } else if (fence && is_serving) {
        p->cluster_id = fence->header->cluster_id;
        p->fork_index = fence->fork_index;
        p->first_revision = fence->first_revision;
        p->has_record = fence->timeline != 0;
        phase = PROMOTION_SERVING;
    }
    return phase;
}

/* The rest of the group can form the cluster even if the promoted standby is lost. A successful
 * read alone proves nothing, because a new leader serves reads before it has bumped the revision
 * and replaced the old members. */
static enum promotion_phase phase_find(struct promotion *p)
{
    CTL_ARENA(arena);
    Holdfastpb__StandbyRequest query = HOLDFASTPB__STANDBY_REQUEST__INIT;
    struct ctl_error why;
    const struct ctl *ctl = p->chosen;
    query.renews = !p->is_abandoned;
    Holdfastpb__StandbyResponse *r = standby_call(ctl, &query, &arena, &why);
    query.renews = false;
    if (!r && p->group->args.endpoint_count > 1)
        r = standby_call(ctl = p->group, &query, &arena, &why);
    enum promotion_phase phase = PROMOTION_UNREACHABLE;
    if (!r || (r->is_standby && ctl != p->chosen)) {
        ctl_fail(&p->why, CTL_EXIT_ERROR,
                 "the standby does not respond (%s), so it is down, or is waiting for a majority "
                 "of its group: start the other standbys in its --initial-cluster",
                 why.cause.message);
    } else if (r->is_standby) {
        phase = standby_phase(p, r);
    } else if (r->awaits_group) {
        p->timeline_in_doubt = 0;
        phase = because(p, PROMOTION_FORMING, standby_waiting_message);
    } else {
        p->timeline_in_doubt = 0;
        p->has_auth = r->has_auth;
        phase = member_phase(p, ctl);
    }
    return phase;
}

void promotion_poll(struct promotion *p)
{
    enum promotion_phase phase = phase_find(p);
    p->has_restarted |= phase == PROMOTION_UNREACHABLE || phase == PROMOTION_FORMING;
    if (phase != p->phase)
        p->since_ms = clock_now_ms();
    p->phase = phase;
}

/* ---- waiting ---- */

/* Says what becomes of a promotion that the command stops waiting for. Returns false. */
static bool give_up(struct promotion *p)
{
    const struct error why = p->why.cause;
    if (p->phase == PROMOTION_FORMING || p->phase == PROMOTION_UNREACHABLE)
        return ctl_fail(&p->why, CTL_EXIT_ERROR,
                        "the promotion has not completed, but continues if its timeline record "
                        "was stored: %s",
                        why.message);
    if (p->timeline_in_doubt != 0)
        return ctl_fail(&p->why, CTL_EXIT_ERROR,
                        "the promotion is in doubt: timeline record %" PRIu32
                        " was sent without a response, and completes it if it is ever stored. Run "
                        "this command again, or cancel it with `holdfastctl unfence` on the old "
                        "cluster: %s",
                        p->timeline_in_doubt, why.message);
    if (p->phase == PROMOTION_FAILED)
        return false;
    return ctl_fail(&p->why, CTL_EXIT_ERROR,
                    "the promotion has not completed, and lapses in %d s unless its timeline "
                    "record is stored by then (see `standby status`): %s",
                    ORDER_TTL_MS / 1000, why.message);
}

/* An archive that fails intermittently makes the first two phases alternate, so the whole wait has
 * a limit too. That starts again while the standby makes progress, unless the archive has failed.
 */
bool promotion_wait(struct promotion *p)
{
    uint64_t end_ms = clock_now_ms() + 3 * STANDBY_TIMEOUT_MS;
    unsigned explained = 0; /* a bit for each phase */
    bool is_replaying = true;
    for (promotion_poll(p); p->phase < PROMOTION_FAILED; promotion_poll(p)) {
        uint64_t now_ms = clock_now_ms();
        bool is_lease = p->phase == PROMOTION_LEASE;
        is_replaying &= p->phase == PROMOTION_PENDING;
        if (is_replaying)
            end_ms = p->since_ms + 3 * STANDBY_TIMEOUT_MS;
        if (!is_lease &&
            (now_ms > p->since_ms + STANDBY_TIMEOUT_MS || now_ms > end_ms + p->lease_ms))
            return give_up(p);
        if (!(explained >> p->phase & 1) && (is_lease || now_ms >= p->since_ms + EXPLAIN_MS)) {
            explained |= 1u << p->phase;
            if (is_lease)
                printf("Waiting %" PRIu64 " s for the lease of the old cluster to expire.\n",
                       (p->lease_ms + 999) / 1000);
            else
                printf("Still waiting: %s.\n", p->why.cause.message);
            fflush(stdout);
        }
        clock_sleep_ms(STANDBY_POLL_MS);
    }
    if (p->phase != PROMOTION_SERVING)
        return give_up(p);
    output_id(p->group->result, "cluster_id", p->cluster_id);
    output_int(p->group->result, "start_revision", p->revision);
    output_bool(p->group->result, "has_timeline_record", p->has_record);
    return true;
}

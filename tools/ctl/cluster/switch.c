/* standby switch: a planned switchover.
 *
 * The command fences the old cluster, and promotes the standby once that has the fence. To abort,
 * it asks the old cluster to lift the fence. Both sides then try to store the next timeline record,
 * and only one can, so an abort is safe at any moment and needs no contact with the standby. The
 * old cluster aborts in the same way if the command stops renewing the fence (order.h). */
#include <inttypes.h>

#include "backup/format/heartbeat.h"
#include "base/escape.h"
#include "raft/types.h"
#include "server/archiver/order.h"
#include "state/members/epoch.h"
#include "tools/ctl/cli/output.h"
#include "tools/ctl/cli/region.h"
#include "tools/ctl/cluster/fence.h"
#include "tools/ctl/cluster/promotion.h"
#include "tools/ctl/cluster/source.h"
#include "tools/ctl/commands.h"

enum { STUCK_MS = 5000 }; /* a standby retries twice in this time */

struct switchover {
    struct ctl source; /* --from */
    struct ctl standby;
    struct client *client; /* of the source */
    const char *from;
    bool was_fenced;       /* before this command */
    bool keeps_fence;      /* that was not a switchover's fence, so this command does not lift it */
    uint64_t renew_ms;     /* when the fence is due for renewal */
    struct raft_pos fence; /* where writes stopped */
    bool is_promoted;      /* the request may have reached the standby */
    struct promotion promotion;
};

/* ---- preconditions ---- */

static bool source_check(struct switchover *s, struct ctl_error *ret_error)
{
    CTL_ARENA(arena);
    Holdfastpb__FenceStatusResponse *fence = ctl_fence_get(&s->source, &arena, ret_error);
    Holdfastpb__StandbyResponse *r =
        fence ? standby_require(&s->standby, NULL, &arena, ret_error) : NULL;
    bool ok = r != NULL;
    if (ok && r->header->cluster_id != fence->header->cluster_id)
        ok = ctl_fail(ret_error, CTL_EXIT_ERROR,
                      "the standby follows cluster %016" PRIx64
                      ", but --from refers to cluster %016" PRIx64,
                      r->header->cluster_id, fence->header->cluster_id);
    s->was_fenced = ok && fence->is_fenced;
    s->keeps_fence = s->was_fenced && !fence->is_switchover;
    return ok;
}

static bool catch_up_wait(const struct switchover *s, struct ctl_error *ret_error)
{
    uint64_t end_ms = clock_now_ms() + STANDBY_TIMEOUT_MS;
    bool ok = true;
    bool is_caught_up = false;
    while (ok && !is_caught_up) {
        CTL_ARENA(arena);
        Holdfastpb__StandbyResponse *r = standby_require(&s->standby, NULL, &arena, ret_error);
        if (!r)
            return false;
        is_caught_up = r->has_caught_up && r->lag_ms <= STANDBY_LAG_MS_MAX;
        if (r->archive_error[0] != '\0')
            ok = ctl_fail(ret_error, CTL_EXIT_ERROR, "the standby cannot replicate: %s",
                          r->archive_error);
        else if (!is_caught_up && clock_now_ms() > end_ms)
            ok =
                ctl_fail(ret_error, CTL_EXIT_ERROR, "the standby is still behind; try again later");
        else if (!is_caught_up)
            clock_sleep_ms(STANDBY_POLL_MS);
    }
    return ok;
}

/* A clone has the cluster ID of its original. The standby must have caught up, because the primary
 * may have begun an epoch recently. */
static bool epoch_check(const struct switchover *s, struct ctl_error *ret_error)
{
    CTL_ARENA(arena);
    Holdfastpb__FenceStatusResponse *fence = ctl_fence_get(&s->source, &arena, ret_error);
    Holdfastpb__StandbyResponse *r =
        fence ? standby_require(&s->standby, NULL, &arena, ret_error) : NULL;
    return r && (epoch_of(r->header->raft_term) == epoch_of(fence->header->raft_term) ||
                 ctl_fail(ret_error, CTL_EXIT_ERROR,
                          "--from is not the cluster that the standby follows, but a restored, "
                          "forced or superseded copy with the same ID"));
}

/* The standby checks the repository and the rest of its group. */
static bool dry_run(const struct switchover *s, struct heartbeat *ret_heartbeat,
                    struct ctl_error *ret_error)
{
    Holdfastpb__StandbyRequest request = HOLDFASTPB__STANDBY_REQUEST__INIT;
    request.instead_of =
        (char *)(uintptr_t)ctl_flag_slice(&s->standby.args, &standby_instead_of_flag).data;
    uint64_t end_ms = clock_now_ms() + STANDBY_TIMEOUT_MS;
    bool ok = true;
    bool is_checking = true;
    for (request.is_dry_run = true; ok && is_checking; request.is_dry_run = false) {
        CTL_ARENA(arena);
        Holdfastpb__StandbyResponse *r = standby_require(&s->standby, &request, &arena, ret_error);
        if (!r)
            return false;
        is_checking = r->is_checking;
        *ret_heartbeat = (struct heartbeat){ .number = r->check_heartbeat,
                                             .timeout_ms = r->check_heartbeat_timeout_ms };
        if (is_checking ? clock_now_ms() > end_ms : r->check_error[0] != '\0')
            ok = ctl_fail(ret_error, CTL_EXIT_ERROR, "the standby cannot be promoted: %s",
                          is_checking ? "checking the repository timed out" : r->check_error);
        else if (is_checking)
            clock_sleep_ms(STANDBY_POLL_MS);
    }
    return ok;
}

/* Repeats the dry run until it finds a new heartbeat. Nothing else shows that the primary can write
 * to the standby's repository, and not just to a copy of it. It must, in order to archive its last
 * changes, and to compete for the timeline record in an abort. */
static bool repository_check(const struct switchover *s, struct ctl_error *ret_error)
{
    struct heartbeat first, latest;
    if (!dry_run(s, &first, ret_error))
        return false;
    if (s->was_fenced)
        return true; /* its writes have stopped already, and so may its heartbeats */
    uint64_t end_ms = clock_now_ms() + first.timeout_ms;
    for (bool is_late = false; !is_late;) {
        is_late = clock_now_ms() > end_ms;
        clock_sleep_ms(STANDBY_POLL_MS);
        if (!dry_run(s, &latest, ret_error))
            return false;
        if (latest.number > first.number)
            return true;
    }
    return ctl_fail(ret_error, CTL_EXIT_ERROR,
                    "the primary writes no heartbeats to the standby's repository; check that both "
                    "have the same first --backup-repository, and that the primary can reach it");
}

/* Also queries the cluster: an `auth disable` that has not yet reached the standby would lock this
 * command out after it has stopped writes. */
static bool auth_check(const struct switchover *s, struct ctl_error *ret_error)
{
    CTL_ARENA(arena);
    Holdfastpb__StandbyResponse *r = standby_require(&s->standby, NULL, &arena, ret_error);
    if (!r)
        return false;
    if (!r->requires_auth)
        return true;
    Etcdserverpb__AuthStatusRequest request = ETCDSERVERPB__AUTH_STATUS_REQUEST__INIT;
    const Etcdserverpb__AuthStatusResponse *status =
        ctl_ask(s->client, &client_auth_status, &request.base, &arena, ret_error);
    if (!status)
        return false;
    return status->enabled || ctl_fail(ret_error, CTL_EXIT_ERROR, "%s", standby_no_auth_message);
}

static bool preconditions_check(struct switchover *s, struct ctl_error *ret_error)
{
    struct ctl_error why;
    return (source_check(s, &why) && catch_up_wait(s, &why) && repository_check(s, &why) &&
            epoch_check(s, &why) && auth_check(s, &why)) ||
           ctl_fail(ret_error, why.code, "switchover not started: %s", why.cause.message);
}

/* ---- the cutover ---- */

/* The fence is a log position, because a revision would not cover users, roles and leases, and the
 * alarm on a standby may be from an earlier switchover. */
static bool writes_stop(struct switchover *s, struct ctl_error *ret_error)
{
    CTL_ARENA(arena);
    Holdfastpb__LogPositionRequest request = HOLDFASTPB__LOG_POSITION_REQUEST__INIT;
    Holdfastpb__SwitchoverRequest fence = HOLDFASTPB__SWITCHOVER_REQUEST__INIT;
    if (!s->keeps_fence)
        printf("Stopping writes on the old cluster. If this command is interrupted, the switchover "
               "completes, or rolls back after %d s.\n",
               ORDER_TTL_MS / 1000);
    fflush(stdout);
    s->renew_ms = clock_now_ms() + ORDER_RENEW_MS;
    if (!ctl_ask(s->client, &client_switchover, &fence.base, &arena, ret_error))
        return false;
    const Holdfastpb__LogPositionResponse *r =
        ctl_ask(s->client, &client_log_position, &request.base, &arena, ret_error);
    if (!r)
        return false;
    s->fence = (struct raft_pos){ .term = r->header->raft_term, .index = r->index };
    return true;
}

/* An old cluster that does not respond must not hold up the promotion again and again. */
static void fence_renew(struct switchover *s)
{
    CTL_ARENA(arena);
    Holdfastpb__SwitchoverRequest request = HOLDFASTPB__SWITCHOVER_REQUEST__INIT;
    struct ctl_error ignored;
    request.renews = true;
    if (clock_now_ms() >= s->renew_ms)
        s->renew_ms = ctl_ask(s->client, &client_switchover, &request.base, &arena, &ignored)
                          ? clock_now_ms() + ORDER_RENEW_MS
                          : UINT64_MAX;
}

static Holdfastpb__StandbyRequest request_at_fence(const struct switchover *s)
{
    Holdfastpb__StandbyRequest request = HOLDFASTPB__STANDBY_REQUEST__INIT;
    request.fence_index = s->fence.index;
    request.fence_term = s->fence.term;
    request.keeps_revisions = true;
    return request;
}

/* The rest of the group receives the promoted standby's log. */
static bool fence_wait(struct switchover *s, struct ctl_error *ret_error)
{
    const Holdfastpb__StandbyRequest request = request_at_fence(s);
    uint64_t end_ms = clock_now_ms() + STANDBY_TIMEOUT_MS;
    for (; clock_now_ms() <= end_ms; clock_sleep_ms(STANDBY_POLL_MS)) {
        CTL_ARENA(arena);
        Holdfastpb__StandbyResponse *r = standby_require(&s->standby, &request, &arena, ret_error);
        if (!r)
            return false;
        if (r->has_fence)
            return true;
        fence_renew(s);
    }
    return ctl_fail(ret_error, CTL_EXIT_ERROR,
                    "the standby did not receive the last changes: writes stopped at log index "
                    "%" PRIu64,
                    s->fence.index);
}

/* Returns true once the standby is known to have become a member. */
static bool promotion_run(struct switchover *s, struct ctl_error *ret_error)
{
    CTL_ARENA(arena);
    struct promotion *p = &s->promotion;
    Holdfastpb__StandbyRequest request = request_at_fence(s);
    uint64_t end_ms = clock_now_ms() + STANDBY_TIMEOUT_MS;
    puts("Promoting the standby.");
    fflush(stdout);
    s->is_promoted = true;
    bool is_waiting = promotion_begin(p, &request, &arena) != NULL;
    while (is_waiting) {
        clock_sleep_ms(STANDBY_POLL_MS);
        promotion_poll(p);
        if (p->phase == PROMOTION_FORMING || p->phase == PROMOTION_SERVING)
            return true;
        if (p->phase == PROMOTION_PENDING)
            fence_renew(s);
        is_waiting =
            p->phase != PROMOTION_FAILED &&
            clock_now_ms() < (p->phase == PROMOTION_PENDING ? end_ms : p->since_ms + STUCK_MS);
    }
    *ret_error = p->why;
    return false;
}

/* ---- aborting ---- */

static bool standby_has_won(struct switchover *s)
{
    if (s->is_promoted)
        promotion_poll(&s->promotion);
    return s->promotion.phase == PROMOTION_FORMING || s->promotion.phase == PROMOTION_SERVING;
}

/* Returns true if it was too late, so that the switchover continues. The standby is polled between
 * attempts, because old members with --standby-of stop answering once it has won. */
static bool abort_is_too_late(struct switchover *s)
{
    struct ctl_error why;
    enum ctl_unfence_result result = CTL_UNFENCE_UNKNOWN;
    uint64_t end_ms = clock_now_ms() + STANDBY_TIMEOUT_MS;
    s->promotion.is_abandoned = true;
    puts("The switchover is not making progress. Trying to abort it.");
    fflush(stdout);
    for (; result == CTL_UNFENCE_UNKNOWN && clock_now_ms() < end_ms;
         clock_sleep_ms(STANDBY_POLL_MS)) {
        result = ctl_unfence(&s->source, 0, STUCK_MS, &why);
        if (result == CTL_UNFENCE_UNKNOWN && standby_has_won(s))
            return true;
    }
    if (result == CTL_UNFENCE_REFUSED && s->is_promoted) {
        puts("It is too late to abort: a promotion has stored its timeline record.");
        fflush(stdout);
        return true;
    }
    output_bool(s->standby.result, "is_rolled_back", result == CTL_UNFENCE_SERVING);
    if (result == CTL_UNFENCE_SERVING)
        puts("The switch was rolled back: the old cluster accepts writes again.");
    else
        fprintf(s->source.errors,
                "Warning: the switchover could not be aborted: %s\nNo write is lost, and only one "
                "of the two clusters can become the primary. The old one rolls back automatically "
                "once it can, unless the standby has won. To find out which, run:\n"
                "    holdfastctl --endpoints %s unfence\n",
                why.cause.message, SHELL_WORD(s->from));
    return false;
}

/* Returns whether the switchover continues after all. Another fence is left alone, since it may
 * be that of a promotion without a timeline record. */
static bool failure_handle(struct switchover *s)
{
    if (!s->keeps_fence)
        return abort_is_too_late(s);
    if (s->promotion.phase == PROMOTION_UNREACHABLE)
        return true; /* it may be restarting as a member */
    fprintf(s->source.errors,
            "Warning: the old cluster was fenced before this command, so it still rejects writes. "
            "Unless a standby was promoted with --without-archive, abort the switchover with:\n"
            "    holdfastctl --endpoints %s unfence\n",
            SHELL_WORD(s->from));
    return false;
}

static void choices_print(const struct switchover *s)
{
    fprintf(s->source.errors,
            "The old cluster stays fenced, and has every write that it "
            "acknowledged. Choose one:\n"
            "  - Complete the switchover: start a majority of the standby's group. If the promoted "
            "standby has restarted as a standby, run this command again.\n"
            "  - Return to the old cluster: stop the standbys, and run the following. It names the "
            "--supersede-timeline that gives up their timeline.\n"
            "        holdfastctl --endpoints %s unfence\n",
            SHELL_WORD(s->from));
}

/* ---- the command ---- */

/* Another promotion in the same group may have come first, without the last writes. */
static bool cluster_wait(struct switchover *s, struct ctl_error *ret_error)
{
    struct promotion *p = &s->promotion;
    if (!promotion_wait(p)) {
        choices_print(s);
        *ret_error = p->why;
        return false;
    }
    return p->fork_index >= s->fence.index ||
           ctl_fail(ret_error, CTL_EXIT_ERROR,
                    "another promotion came first, and the new cluster lacks the log after index "
                    "%" PRIu64 ", although writes stopped at %" PRIu64
                    ": list the lost writes with `standby lost`",
                    p->fork_index, s->fence.index);
}

static bool switch_over(struct switchover *s, struct ctl_error *ret_error)
{
    if (!preconditions_check(s, ret_error))
        return false;
    uint64_t start_ms = clock_now_ms();
    bool is_promoted =
        writes_stop(s, ret_error) && fence_wait(s, ret_error) && promotion_run(s, ret_error);
    if (!(is_promoted || failure_handle(s)) || !cluster_wait(s, ret_error))
        return false;
    uint64_t pause_ms = clock_now_ms() - start_ms;
    output_uint(s->standby.result, "pause_ms", pause_ms);
    printf(
        "Switched at revision %" PRId64 ". Writes were paused for %" PRIu64 " ms.\n"
        "Point clients at the new endpoints. The old cluster rejects writes. Its members become\n"
        "standbys of the new cluster if they have --standby-of; otherwise restart them with it.\n",
        s->promotion.revision, pause_ms);
    return true;
}

/* Both regions are one cluster, with the same CA and users. */
static void source_defaults_set(struct ctl_args *args)
{
    ctl_flag_default(args, &ctl_from_flag, ctl_flag_text(args, &ctl_standby_endpoints_flag));
    ctl_flag_default(args, &ctl_from_cacert_flag, ctl_flag_text(args, &ctl_cacert_flag));
    ctl_flag_default(args, &ctl_from_cert_flag, ctl_flag_text(args, &ctl_cert_flag));
    ctl_flag_default(args, &ctl_from_key_flag, ctl_flag_text(args, &ctl_key_flag));
}

static enum ctl_exit standby_switch_run(struct ctl *ctl)
{
    static struct switchover s; /* large */
    struct ctl_error error;
    if (!ctl_region_swap(ctl, &error))
        return ctl_report(ctl, &error);
    source_defaults_set(&ctl->args);
    if (ctl_flag_slice(&ctl->args, &ctl_from_flag).size == 0)
        return ctl_report_format(ctl, CTL_EXIT_BAD_ARGS,
                                 "--from is required: the endpoints of the primary cluster");
    s.from = ctl_flag_text(&ctl->args, &ctl_from_flag);
    printf("Switching over from %s.\n", s.from);
    s.promotion = (struct promotion){ .group = ctl, .chosen = &s.standby };
    standby_choose(ctl, &s.standby);
    bool ok = ctl_source_of(ctl, &s.source, &error) &&
              ctl_client_open(&s.source, s.source.args.endpoints, s.source.args.endpoint_count,
                              &s.client, &error) &&
              switch_over(&s, &error);
    client_close(s.client);
    return ok ? CTL_EXIT_SUCCESS : ctl_report(ctl, &error);
}

const struct ctl_command ctl_standby_switch_command = {
    .name = "standby switch",
    .summary = "Performs a planned switchover to a standby, without losing writes",
    .details =
        "Checks that a majority of the standbys is ready, stops writes on the primary, waits\n"
        "for a standby to catch up, and promotes it. If interrupted, it completes or rolls back\n"
        "automatically. Without a context that lists both regions, --endpoints is the standby, "
        "and\n"
        "--from is the primary.",
    .examples = "holdfastctl standby switch --endpoints s1:2379 --from n1:2379,n2:2379,n3:2379",
    .is_action = true,
    .run = standby_switch_run,
    .flags = CTL_COMMAND_FLAGS(&ctl_from_flag, &ctl_from_user_flag, &ctl_from_password_flag,
                               &ctl_from_cacert_flag, &ctl_from_cert_flag, &ctl_from_key_flag,
                               &standby_instead_of_flag),
};

/* unfence: makes a fenced cluster serve clients again. */
#include "tools/ctl/cluster/fence.h"

#include <inttypes.h>

#include "server/archiver/order.h"
#include "tools/ctl/cluster/source.h"
#include "tools/ctl/cluster/state.h"
#include "tools/ctl/commands.h"

static const struct flag supersede_flag =
    FLAG("supersede-timeline", FLAG_INT, "0",
         "supersede this timeline, and give up the writes that only it has");
static const struct flag timeout_flag =
    FLAG("timeout", FLAG_DURATION, "1m", "how long to wait for the cluster to serve clients",
         .max = CTL_TIMEOUT_MS_MAX);

enum { POLL_MS = 50 };

Holdfastpb__FenceStatusResponse *ctl_fence_get(const struct ctl *ctl, struct arena *arena,
                                               struct ctl_error *ret_error)
{
    Holdfastpb__FenceStatusRequest request = HOLDFASTPB__FENCE_STATUS_REQUEST__INIT;
    return ctl_call(ctl, &client_fence_status, &request.base, arena, ret_error);
}

void ctl_fence_explain(const struct ctl *ctl)
{
    CTL_ARENA(arena);
    struct ctl_error ignored;
    Holdfastpb__FenceStatusResponse *fence = ctl_fence_get(ctl, &arena, &ignored);
    if (fence && fence->is_fenced)
        fprintf(ctl->errors, "The cluster is fenced: %s\n", fence->reason);
}

/* Only the leader knows why it has not stored a record. */
static void pending_explain(const struct ctl *ctl, const Holdfastpb__FenceStatusResponse *fence,
                            struct ctl_error *ret_error)
{
    CTL_ARENA(arena);
    Holdfastpb__MemberStatsRequest request = HOLDFASTPB__MEMBER_STATS_REQUEST__INIT;
    const char *why = "the leader is waiting for the backup repository, or for the lease of the "
                      "superseded cluster to expire";
    request.id = fence->leader;
    request.after_ms = UINT64_MAX;
    const Holdfastpb__MemberStatsResponse *r =
        ctl_call(ctl, &ctl_member_stats, &request.base, &arena, ret_error);
    if (r) {
        if (!r->is_unreachable && !r->backup)
            why = "the leader has no --backup-repository, so it cannot rule out that a standby was "
                  "promoted: restart the members with that flag";
        else if (r->backup && r->backup->fence_error[0] != '\0')
            why = r->backup->fence_error;
    }
    const char *state = fence->is_fenced ? "the cluster is still fenced"
                                         : "the cluster is not fenced, but a promotion that is in "
                                           "doubt could still supersede it";
    if (fence->timeline_in_doubt != 0)
        ctl_fail(ret_error, CTL_EXIT_ERROR,
                 "%s. The request is in doubt: timeline record %" PRIu32
                 " has been sent, and completes it if it is ever stored: %s",
                 state, fence->timeline_in_doubt, why);
    else
        ctl_fail(ret_error, CTL_EXIT_ERROR,
                 "%s. The request lapses in %d s, unless the leader stores a timeline record by "
                 "then: %s",
                 state, ORDER_TTL_MS / 1000, why);
}

/* An unfenced leader may still be suspended. */
static bool is_serving(const struct ctl *ctl, struct ctl_error *ret_error)
{
    int64_t revision;
    struct ctl_error why;
    return ctl_revision_read(ctl, &revision, &why) ||
           ctl_fail(ret_error, CTL_EXIT_ERROR,
                    "the cluster is not fenced, but does not serve clients: %s", why.cause.message);
}

struct unfence {
    const struct ctl *ctl;
    uint32_t supersedes;
    uint64_t renewed_term; /* 0: the request has not been renewed */
    uint64_t renewed_ms;
};

static bool request_send(const struct unfence *u, bool renews, struct ctl_error *ret_error)
{
    CTL_ARENA(arena);
    Holdfastpb__UnfenceRequest request = HOLDFASTPB__UNFENCE_REQUEST__INIT;
    request.supersede_timeline = u->supersedes;
    request.renews = renews;
    return ctl_call(u->ctl, &client_unfence, &request.base, &arena, ret_error) != NULL;
}

/* Each leader waits for a renewal of its own. After a failure, the next poll tries again. */
static void request_keep(struct unfence *u, const Holdfastpb__FenceStatusResponse *fence)
{
    struct ctl_error ignored;
    bool is_due = fence->has_lapsed || fence->header->raft_term != u->renewed_term ||
                  clock_now_ms() >= u->renewed_ms + ORDER_RENEW_MS;
    if (!is_due || !request_send(u, !fence->has_lapsed, &ignored))
        return;
    u->renewed_term = fence->has_lapsed ? 0 : fence->header->raft_term;
    u->renewed_ms = clock_now_ms();
}

static enum ctl_unfence_result result_poll(struct unfence *u, bool is_last,
                                           struct ctl_error *ret_error)
{
    CTL_ARENA(arena);
    struct ctl_error why;
    Holdfastpb__FenceStatusResponse *fence = ctl_fence_get(u->ctl, &arena, &why);
    if (!fence) {
        ctl_fail(ret_error, CTL_EXIT_ERROR,
                 "the request was accepted, but its result is unknown: %s", why.cause.message);
    } else if (fence->is_lift_requested || fence->has_lapsed) {
        if (is_last)
            pending_explain(u->ctl, fence, ret_error);
        else
            request_keep(u, fence);
    } else if (fence->is_fenced) {
        ctl_fail(ret_error, CTL_EXIT_ERROR, "the cluster stays fenced: %s", fence->reason);
        return CTL_UNFENCE_REFUSED;
    } else if (is_serving(u->ctl, ret_error)) {
        return CTL_UNFENCE_SERVING;
    }
    return CTL_UNFENCE_UNKNOWN;
}

/* The polls are linearizable, so each of them sees the request or what became of it. The first one
 * keeps requests from piling up at a member that hangs, where one would pass for a renewal of
 * another. */
enum ctl_unfence_result ctl_unfence(const struct ctl *ctl, uint32_t supersedes, uint64_t timeout_ms,
                                    struct ctl_error *ret_error)
{
    CTL_ARENA(arena);
    struct unfence u = { .ctl = ctl, .supersedes = supersedes };
    if (!ctl_fence_get(ctl, &arena, ret_error) || !request_send(&u, false, ret_error))
        return CTL_UNFENCE_UNKNOWN;
    for (uint64_t end_ms = clock_now_ms() + timeout_ms;; clock_sleep_ms(POLL_MS)) {
        bool is_last = clock_now_ms() >= end_ms;
        enum ctl_unfence_result result = result_poll(&u, is_last, ret_error);
        if (result != CTL_UNFENCE_UNKNOWN || is_last)
            return result;
    }
}

static enum ctl_exit unfence_run(struct ctl *ctl)
{
    struct ctl_error error;
    int64_t supersedes = ctl_flag_int(&ctl->args, &supersede_flag);
    if (supersedes < 0 || supersedes > UINT32_MAX)
        return ctl_report_format(ctl, CTL_EXIT_BAD_ARGS,
                                 "invalid --supersede-timeline %" PRId64
                                 ": use the number that `holdfastctl alarm list` shows",
                                 supersedes);
    if (ctl_unfence(ctl, (uint32_t)supersedes, ctl_flag_ms(&ctl->args, &timeout_flag), &error) !=
        CTL_UNFENCE_SERVING)
        return ctl_report(ctl, &error);
    fputs("The cluster is not fenced, and serves clients.\n", ctl->out);
    output_bool(ctl->result, "is_fenced", false);
    return CTL_EXIT_SUCCESS;
}

const struct ctl_command ctl_unfence_command = {
    .name = "unfence",
    .summary = "Makes a fenced cluster serve clients again",
    .details =
        "Without flags, this aborts a switchover, or cancels a promotion that is in doubt. That\n"
        "loses nothing: it is refused if another cluster has been promoted. The refusal names "
        "that\n"
        "cluster's timeline. With --supersede-timeline, this cluster replaces that one, whose "
        "writes\n"
        "are given up.",
    .examples = "holdfastctl unfence --endpoints n1:2379,n2:2379,n3:2379",
    .is_action = true,
    .run = unfence_run,
    .flags = CTL_COMMAND_FLAGS(&supersede_flag, &timeout_flag),
};

/* standby status, standby promote, standby switch: replication status, failover and switchover. */
#include <inttypes.h>
#include <stdio.h>
#include <time.h>

#include "cluster.pb-c.h"
#include "maintenance.pb-c.h"
#include "server/machine/succession.h"
#include "tools/ctl/cli/probe.h"
#include "tools/ctl/cluster/old_cluster.h"
#include "tools/ctl/cluster/state.h"
#include "tools/ctl/commands.h"
#include "tools/ctl/migrate/source.h"

static const struct flag keep_revisions_flag =
    FLAG("keep-revisions", FLAG_BOOL, "false",
         "do not bump the revision; safe only if no writes were lost");
static const struct flag force_flag =
    FLAG("force", FLAG_BOOL, "false", "promote even if the old cluster still responds");
static const struct flag without_archive_flag =
    FLAG("without-archive", FLAG_BOOL, "false",
         "promote even if the archive is unreachable; changes that only it has are lost");
static const struct flag instead_of_flag =
    FLAG("instead-of", FLAG_TEXT, "",
         "take over from this standby, which was promoted earlier and then lost");

enum {
    LAG_MS_MAX = 5000,
    POLL_MS = 50,
    TIMEOUT_MS = 60000,
    EXPLAIN_MS = 5000,
    STUCK_MS = 5000 /* a standby retries twice in this time */
};

static const struct client_method standby = {
    .path = "/holdfastpb.Operations/Standby",
    .response = &holdfastpb__standby_response__descriptor,
    .reads_only = true, /* idempotent */
};

static const char waiting_message[] =
    "the standby was promoted and is waiting for a majority of its group: start the other standbys "
    "in its --initial-cluster";

static const char no_auth_message[] =
    "the standby serves no clients while authentication is disabled: enable authentication on the "
    "cluster, or restart the standby with --standby-allow-no-auth";

static const char *member_message(const Holdfastpb__StandbyResponse *r)
{
    return r->awaits_group ? waiting_message : "this node is a cluster member, not a standby";
}

enum standby_action {
    STANDBY_QUERY,
    STANDBY_PROMOTE,
    STANDBY_PROMOTE_NO_BUMP,
    STANDBY_CHECK,
    STANDBY_SWITCH, /* keeps revisions; never retried, since a retry could outlive a cancellation */
    STANDBY_CANCEL,
};

static bool standby_call_fenced(const struct ctl *ctl, enum standby_action action,
                                struct raft_pos fence, Holdfastpb__StandbyResponse **ret_response,
                                struct ctl_error *ret_error)
{
    Holdfastpb__StandbyRequest request = HOLDFASTPB__STANDBY_REQUEST__INIT;
    ProtobufCMessage *response = NULL;
    struct client_method method = standby;
    method.reads_only = action != STANDBY_SWITCH;
    request.keeps_revisions = action == STANDBY_PROMOTE_NO_BUMP || action == STANDBY_SWITCH;
    request.promotes = action == STANDBY_PROMOTE || request.keeps_revisions;
    request.fence_index = fence.index;
    request.fence_term = fence.term;
    request.is_dry_run = action == STANDBY_CHECK;
    request.cancels = action == STANDBY_CANCEL;
    request.without_archive = ctl_flag_bool(&ctl->args, &without_archive_flag);
    request.instead_of = (char *)(uintptr_t)ctl_flag_slice(&ctl->args, &instead_of_flag).data;
    if (!ctl_call(ctl, &method, &request.base, &response, ret_error))
        return false;
    *ret_response = (Holdfastpb__StandbyResponse *)response;
    if ((*ret_response)->is_standby)
        return true;
    ctl_fail(ret_error, CTL_EXIT_ERROR, "%s", member_message(*ret_response));
    protobuf_c_message_free_unpacked(response, NULL);
    return false;
}

static bool standby_call(const struct ctl *ctl, enum standby_action action,
                         Holdfastpb__StandbyResponse **ret_response, struct ctl_error *ret_error)
{
    return standby_call_fenced(ctl, action, (struct raft_pos){ 0 }, ret_response, ret_error);
}

/* The newest change that a standby has. */
struct received {
    int64_t revision;
    uint64_t wall_ms; /* 0: unknown */
    uint64_t standby_id;
};

static struct received received_of(const Holdfastpb__StandbyResponse *r)
{
    return (struct received){ r->header->revision, r->wall_ms, r->header->member_id };
}

static void print_received(struct received received)
{
    printf("revision %" PRId64, received.revision);
    if (received.wall_ms > 0) {
        char text[32];
        time_t seconds = (time_t)(received.wall_ms / 1000);
        struct tm utc;
        strftime(text, sizeof text, "%Y-%m-%dT%H:%M:%SZ", gmtime_r(&seconds, &utc));
        printf(", written at %s", text);
    }
    puts("");
}

static void print_state(const Holdfastpb__StandbyResponse *r)
{
    print_received(received_of(r));
    if (r->member[0] != '\0')
        printf("replicating from the member at %s\n", r->member);
    else if (r->members_error[0] != '\0')
        printf("not replicating from any member: %s\n", r->members_error);
    if (r->archive_error[0] != '\0')
        printf("cannot replicate%s: %s\n", r->member[0] != '\0' ? " from the archive" : "",
               r->archive_error);
    else if (!r->has_caught_up)
        puts("still catching up");
    else if (r->lag_ms > LAG_MS_MAX)
        printf("last caught up %" PRIu64 " s ago\n", r->lag_ms / 1000);
    else
        printf("caught up with %s\n", r->member[0] != '\0' ? "this member" : "the archive");
    if (r->lacks_auth)
        puts(no_auth_message);
    if (r->refusal[0] != '\0')
        printf("promotion refused: %s\n", r->refusal);
}

/* ---- status ---- */

/* Prints one standby's status. The standbys of a group replicate independently. */
static enum ctl_exit probe_print(struct ctl *ctl, const struct ctl_probe *probe,
                                 bool is_one_of_many)
{
    const Holdfastpb__StandbyResponse *r = (const Holdfastpb__StandbyResponse *)probe->response;
    if (r == NULL)
        return ctl_report(ctl, &probe->error);
    if (is_one_of_many)
        printf("%s: ", probe->name);
    if (r->is_standby)
        print_state(r);
    else
        puts(member_message(r));
    return r->is_standby && r->archive_error[0] == '\0' ? CTL_EXIT_SUCCESS : CTL_EXIT_ERROR;
}

static enum ctl_exit standby_status_run(struct ctl *ctl)
{
    Holdfastpb__StandbyRequest request = HOLDFASTPB__STANDBY_REQUEST__INIT;
    const struct ctl_probe spec = { .method = &standby, .request = &request.base };
    struct ctl_probes probes =
        ctl_probes_run(ctl, ctl->args.endpoints, ctl->args.endpoint_count, &spec);
    enum ctl_exit worst = probes.items != NULL ? CTL_EXIT_SUCCESS : CTL_EXIT_ERROR;
    for (size_t i = 0; i < probes.count && probes.items != NULL; i++) {
        enum ctl_exit exit = probe_print(ctl, &probes.items[i], probes.count > 1);
        worst = exit != CTL_EXIT_SUCCESS ? exit : worst;
    }
    ctl_probes_done(&probes);
    return worst;
}

/* ---- failover ---- */

/* The initial state of the new cluster. */
struct outcome {
    int64_t revision;
    bool has_auth;
};

/* Returns true once the promotion is complete. A successful read does not prove that, because a new
 * leader serves reads before it has bumped the revision and replaced the old members. */
static bool is_promotion_complete(const struct ctl *ctl, bool *ret_has_auth,
                                  struct ctl_error *ret_error)
{
    Holdfastpb__StandbyRequest request = HOLDFASTPB__STANDBY_REQUEST__INIT;
    ProtobufCMessage *response = NULL;
    if (!ctl_call(ctl, &standby, &request.base, &response, ret_error))
        return false;
    const Holdfastpb__StandbyResponse *r = (const Holdfastpb__StandbyResponse *)response;
    bool waits = r->awaits_group || r->is_standby;
    *ret_has_auth = r->has_auth;
    protobuf_c_message_free_unpacked(response, NULL);
    return !waits || ctl_fail(ret_error, CTL_EXIT_ERROR, "%s", waiting_message);
}

/* Prints, once, the reason for a wait with deadline end_ms after it has lasted EXPLAIN_MS. */
static void wait_explain(uint64_t end_ms, const char *what, const char *hint, bool *is_explained)
{
    if (*is_explained || what[0] == '\0' || clock_now_ms() + TIMEOUT_MS < end_ms + EXPLAIN_MS)
        return;
    printf("Still waiting: %s. %s\n"
           "Interrupting this command does not cancel the promotion.\n",
           what, hint);
    fflush(stdout);
    *is_explained = true;
}

/* Waits until the standby has become a cluster, and reads its revision. */
static bool wait_for_cluster(const struct ctl *ctl, struct outcome *ret_outcome,
                             struct ctl_error *ret_error)
{
    uint64_t end_ms = clock_now_ms() + TIMEOUT_MS;
    bool is_explained = false;
    while (!is_promotion_complete(ctl, &ret_outcome->has_auth, ret_error) ||
           !ctl_revision_read(ctl, &ret_outcome->revision, ret_error)) {
        wait_explain(end_ms, waiting_message, "The old cluster must stay stopped.", &is_explained);
        if (clock_now_ms() > end_ms)
            return false;
        clock_sleep_ms(POLL_MS);
    }
    return true;
}

/* Waits until the standby claims the promotion in the repository and restarts as a member, or is
 * refused. Any other restart discards the promotion. Updates `last` as more changes arrive. */
static bool wait_for_claim(const struct ctl *ctl, struct received *last,
                           struct ctl_error *ret_error)
{
    struct ctl_error ignored_error;
    Holdfastpb__StandbyResponse *response;
    uint64_t end_ms = clock_now_ms() + TIMEOUT_MS;
    bool ok = true;
    bool is_explained = false;
    while (ok && standby_call(ctl, STANDBY_QUERY, &response, &ignored_error)) {
        wait_explain(end_ms, response->archive_error,
                     "If the archive is lost, add --without-archive.", &is_explained);
        if (response->header->member_id == last->standby_id &&
            response->header->revision >= last->revision)
            *last = received_of(response);
        if (response->refusal[0] != '\0')
            ok = ctl_fail(ret_error, CTL_EXIT_ERROR, "%s", response->refusal);
        else if (!response->is_promoted && ctl->args.endpoint_count == 1) /* the same standby */
            ok = ctl_fail(ret_error, CTL_EXIT_ERROR,
                          "the standby restarted before the promotion completed, and is still a "
                          "standby; if no other cluster has been promoted, promote it again");
        else if (clock_now_ms() > end_ms)
            ok = ctl_fail(ret_error, CTL_EXIT_ERROR,
                          "the promotion has not completed, and the standby keeps retrying: %s. If "
                          "the archive is lost, add --without-archive",
                          response->archive_error);
        protobuf_c_message_free_unpacked(&response->base, NULL);
        clock_sleep_ms(POLL_MS);
    }
    return ok;
}

/* Fails if the new cluster's revision is too low, which can happen only if another standby of the
 * group was also promoted and won. */
static bool outcome_check(const struct outcome *outcome, int64_t min_revision,
                          struct ctl_error *ret_error)
{
    return outcome->revision >= min_revision ||
           ctl_fail(ret_error, CTL_EXIT_ERROR,
                    "the new cluster is at revision %" PRId64
                    ", but this standby's data implies at least %" PRId64
                    ": check the data before you send clients to it",
                    outcome->revision, min_revision);
}

static bool promote(const struct ctl *ctl, struct ctl_error *ret_error)
{
    struct outcome outcome;
    Holdfastpb__StandbyResponse *response;
    bool keeps = ctl_flag_bool(&ctl->args, &keep_revisions_flag);
    if (!standby_call(ctl, keeps ? STANDBY_PROMOTE_NO_BUMP : STANDBY_PROMOTE, &response, ret_error))
        return false;
    struct received last = received_of(response);
    if (response->archive_error[0] != '\0')
        printf("The standby cannot replicate: %s\n", response->archive_error);
    if (response->is_below_min_point && ctl_flag_bool(&ctl->args, &without_archive_flag))
        fputs("Warning: this standby is behind its minimum recovery point, so the new cluster may "
              "accept revoked credentials. Review its users and roles before clients connect.\n",
              ctl->errors);
    bool expects_auth = response->requires_auth;
    protobuf_c_message_free_unpacked(&response->base, NULL);
    puts("Applying the rest of the archive and contacting the other standbys in the group.");
    fflush(stdout);
    if (!wait_for_claim(ctl, &last, ret_error))
        return false;
    if (!wait_for_cluster(ctl, &outcome, ret_error))
        return wait_for_claim(ctl, &last, ret_error) &&
               ctl_fail(ret_error, CTL_EXIT_ERROR, "%s", waiting_message);
    if (expects_auth && !outcome.has_auth)
        fputs("Warning: authentication is disabled in the new cluster, which will serve anonymous "
              "clients. If it was enabled in the old cluster, the backup was rolled back.\n",
              ctl->errors);
    int64_t min_revision = last.revision + (keeps ? 0 : (int64_t)SUCCESSION_REVISION_BUMP);
    if (!outcome_check(&outcome, min_revision, ret_error))
        return false;
    /* This standby, or another in its group, may have received more since the last poll. */
    printf("The standby received everything up to %s",
           outcome.revision == min_revision ? "" : "at least ");
    print_received(last);
    puts("Promotion complete. Point clients at the new endpoints.");
    fflush(stdout);
    return true;
}

static enum ctl_exit standby_promote_run(struct ctl *ctl)
{
    struct ctl_error error;
    bool is_forced = ctl_flag_bool(&ctl->args, &force_flag);
    Etcdserverpb__MemberListResponse *old = old_cluster_members(ctl, &error);
    bool ok = (is_forced || (old && old_cluster_is_down(ctl, old, &error))) && promote(ctl, &error);
    if (ok && is_forced)
        old_cluster_fence(ctl, old);
    etcdserverpb__member_list_response__free_unpacked(old, NULL);
    return ok ? CTL_EXIT_SUCCESS : ctl_report(ctl, &error);
}

/* ---- switchover ---- */

static bool follows_source(const struct ctl *ctl, struct client *source,
                           struct ctl_error *ret_error)
{
    struct client_error why;
    Holdfastpb__ClusterStateResponse *state;
    Holdfastpb__StandbyResponse *response;
    if (!ctl_state_read(source, &state, &why)) {
        ctl_error_of_call(&why, ret_error);
        return false;
    }
    uint64_t source_id = state->header->cluster_id;
    protobuf_c_message_free_unpacked(&state->base, NULL);
    if (!standby_call(ctl, STANDBY_QUERY, &response, ret_error))
        return false;
    uint64_t id = response->header->cluster_id;
    protobuf_c_message_free_unpacked(&response->base, NULL);
    return id == source_id ||
           ctl_fail(ret_error, CTL_EXIT_ERROR,
                    "switchover not started: the standby follows cluster %016" PRIx64
                    ", but --from refers to cluster %016" PRIx64,
                    id, source_id);
}

/* Waits for the standby to catch up, so that writes are not stopped for one that is stuck or far
 * behind. */
static bool wait_for_catch_up(const struct ctl *ctl, struct ctl_error *ret_error)
{
    uint64_t end_ms = clock_now_ms() + TIMEOUT_MS;
    bool ok = true;
    bool is_caught_up = false;
    while (ok && !is_caught_up) {
        Holdfastpb__StandbyResponse *response;
        if (!standby_call(ctl, STANDBY_QUERY, &response, ret_error))
            return false;
        is_caught_up = response->has_caught_up && response->lag_ms <= LAG_MS_MAX;
        if (response->archive_error[0] != '\0')
            ok = ctl_fail(ret_error, CTL_EXIT_ERROR,
                          "switchover not started: the standby cannot replicate: %s",
                          response->archive_error);
        else if (!is_caught_up && clock_now_ms() > end_ms)
            ok = ctl_fail(ret_error, CTL_EXIT_ERROR,
                          "switchover not started: the standby is still behind; try again later");
        else if (!is_caught_up)
            clock_sleep_ms(POLL_MS);
        protobuf_c_message_free_unpacked(&response->base, NULL);
    }
    return ok;
}

/* Also queries the cluster: an `auth disable` that has not yet reached the standby would lock this
 * command out after it has stopped writes. */
static bool auth_check(const struct ctl *ctl, struct client *source, struct ctl_error *ret_error)
{
    Holdfastpb__StandbyResponse *response;
    if (!standby_call(ctl, STANDBY_QUERY, &response, ret_error))
        return false;
    bool requires_auth = response->requires_auth;
    protobuf_c_message_free_unpacked(&response->base, NULL);
    if (!requires_auth)
        return true;
    Etcdserverpb__AuthStatusRequest request = ETCDSERVERPB__AUTH_STATUS_REQUEST__INIT;
    ProtobufCMessage *status = NULL;
    struct client_error why;
    if (!client_call(source, &client_auth_status, &request.base, &status, &why)) {
        ctl_error_of_call(&why, ret_error);
        return false;
    }
    bool is_enabled = ((const Etcdserverpb__AuthStatusResponse *)status)->enabled;
    protobuf_c_message_free_unpacked(status, NULL);
    return is_enabled ||
           ctl_fail(ret_error, CTL_EXIT_ERROR, "switchover not started: %s", no_auth_message);
}

static bool promotion_check(const struct ctl *ctl, struct ctl_error *ret_error)
{
    uint64_t end_ms = clock_now_ms() + TIMEOUT_MS;
    bool ok = true;
    bool is_checking = true;
    for (enum standby_action action = STANDBY_CHECK; ok && is_checking; action = STANDBY_QUERY) {
        Holdfastpb__StandbyResponse *response;
        if (!standby_call(ctl, action, &response, ret_error))
            return false;
        is_checking = response->is_checking;
        if (is_checking ? clock_now_ms() > end_ms : response->check_error[0] != '\0')
            ok =
                ctl_fail(ret_error, CTL_EXIT_ERROR,
                         "switchover not started: the standby cannot be promoted: %s",
                         is_checking ? "checking the repository timed out" : response->check_error);
        else if (is_checking)
            clock_sleep_ms(POLL_MS);
        protobuf_c_message_free_unpacked(&response->base, NULL);
    }
    return ok;
}

/* Reads the fence: the log position at which this command stopped writes. A revision would not
 * cover users, roles and leases, and the alarm on a standby may be from an earlier switchover. */
static bool fence_get(struct client *source, struct raft_pos *ret_fence,
                      struct ctl_error *ret_error)
{
    Holdfastpb__LogPositionRequest request = HOLDFASTPB__LOG_POSITION_REQUEST__INIT;
    ProtobufCMessage *message;
    struct client_error why;
    if (!client_call(source, &client_log_position, &request.base, &message, &why)) {
        ctl_error_of_call(&why, ret_error);
        return false;
    }
    const Holdfastpb__LogPositionResponse *r = (const Holdfastpb__LogPositionResponse *)message;
    *ret_fence = (struct raft_pos){ .term = r->header->raft_term, .index = r->index };
    protobuf_c_message_free_unpacked(message, NULL);
    return true;
}

/* Polls all of --endpoints, since any of them may receive the promotion request. The promoted
 * standby checks the fence itself, and the rest of its group receives its log. */
static bool wait_for_fence(const struct ctl *ctl, struct raft_pos fence,
                           struct ctl_error *ret_error)
{
    Holdfastpb__StandbyRequest request = HOLDFASTPB__STANDBY_REQUEST__INIT;
    const struct ctl_probe spec = { .method = &standby, .request = &request.base };
    uint64_t end_ms = clock_now_ms() + TIMEOUT_MS;
    request.fence_index = fence.index;
    request.fence_term = fence.term;
    for (; clock_now_ms() <= end_ms; clock_sleep_ms(POLL_MS)) {
        struct ctl_probes probes =
            ctl_probes_run(ctl, ctl->args.endpoints, ctl->args.endpoint_count, &spec);
        size_t standbys = 0;
        size_t fenced = 0;
        for (size_t i = 0; i < probes.count && probes.items; i++) {
            const Holdfastpb__StandbyResponse *r =
                (const Holdfastpb__StandbyResponse *)probes.items[i].response;
            standbys += r && r->is_standby;
            fenced += r && r->has_fence;
        }
        ctl_probes_done(&probes);
        if (standbys == 0)
            return ctl_fail(ret_error, CTL_EXIT_ERROR, "no standby is responding");
        if (fenced == standbys)
            return true;
    }
    return ctl_fail(
        ret_error, CTL_EXIT_ERROR,
        "a standby did not receive the last changes: writes stopped at log index %" PRIu64,
        fence.index);
}

/* Returns true if the standby confirms that no promotion is pending. */
static bool is_unpromoted(const struct ctl *ctl)
{
    struct ctl_error ignored;
    Holdfastpb__StandbyResponse *response;
    if (!standby_call(ctl, STANDBY_QUERY, &response, &ignored))
        return false;
    bool is_promoted = response->is_promoted;
    protobuf_c_message_free_unpacked(&response->base, NULL);
    return !is_promoted;
}

/* Monitors the promotion of the standby `id`, and cancels it if it is stuck. Returns true only if
 * that standby confirms the cancellation; *ret_error then holds the reason. */
static bool promotion_cancel_if_stuck(const struct ctl *ctl, uint64_t id,
                                      struct ctl_error *ret_error)
{
    struct ctl_error ignored;
    Holdfastpb__StandbyResponse *r;
    uint64_t healthy_ms = clock_now_ms();
    uint64_t end_ms = healthy_ms + TIMEOUT_MS;
    enum standby_action action = STANDBY_QUERY;
    bool is_pending = true;
    bool is_cancelled = false;
    while (is_pending && standby_call(ctl, action, &r, &ignored)) {
        uint64_t now_ms = clock_now_ms();
        is_pending = r->is_promoted && now_ms < end_ms + STUCK_MS;
        is_cancelled = r->is_cancelled && r->header->member_id == id;
        if (is_cancelled)
            ctl_fail(ret_error, CTL_EXIT_ERROR, "the promotion was cancelled: %s",
                     r->archive_error[0] != '\0' ? r->archive_error : "it timed out");
        if (r->archive_error[0] == '\0')
            healthy_ms = now_ms;
        action = now_ms > healthy_ms + STUCK_MS || now_ms > end_ms ? STANDBY_CANCEL : STANDBY_QUERY;
        protobuf_c_message_free_unpacked(&r->base, NULL);
        clock_sleep_ms(POLL_MS);
    }
    return is_cancelled;
}

/* Promotes the standby once it has reached the fence. On failure, *ret_may_resume is true only if
 * this command can no longer cause a promotion. */
static bool cut_over(const struct ctl *ctl, struct client *source, int64_t *revision,
                     bool *ret_may_resume, struct ctl_error *ret_error)
{
    Holdfastpb__StandbyResponse *response;
    struct received last = { 0 };
    struct outcome outcome;
    struct raft_pos fence;
    *ret_may_resume = false;
    if (!fence_get(source, &fence, ret_error) || !wait_for_fence(ctl, fence, ret_error)) {
        *ret_may_resume = is_unpromoted(ctl);
        return false;
    }
    puts("Promoting the standby. From this point, do not re-enable writes on the old cluster.");
    fflush(stdout);
    if (!standby_call_fenced(ctl, STANDBY_SWITCH, fence, &response, ret_error))
        return false;
    uint64_t id = response->header->member_id;
    protobuf_c_message_free_unpacked(&response->base, NULL);
    *ret_may_resume = promotion_cancel_if_stuck(ctl, id, ret_error);
    if (*ret_may_resume || !wait_for_claim(ctl, &last, ret_error) ||
        !wait_for_cluster(ctl, &outcome, ret_error) ||
        !outcome_check(&outcome, *revision, ret_error))
        return false;
    *revision = outcome.revision;
    return true;
}

/* Counts the old cluster's MOVED alarms, and optionally disarms them. Other alarms are left
 * alone. */
static bool moved_alarms_visit(struct client *source, bool disarms, size_t *ret_count,
                               struct client_error *ret_error)
{
    Etcdserverpb__AlarmRequest request = ETCDSERVERPB__ALARM_REQUEST__INIT;
    ProtobufCMessage *message = NULL;
    struct client_method list = client_maintenance_alarm;
    list.reads_only = true;
    if (!client_call(source, &list, &request.base, &message, ret_error))
        return false;
    const Etcdserverpb__AlarmResponse *r = (const Etcdserverpb__AlarmResponse *)message;
    request.action = ETCDSERVERPB__ALARM_REQUEST__ALARM_ACTION__DEACTIVATE;
    request.alarm = ETCDSERVERPB__ALARM_TYPE__MOVED;
    bool ok = true;
    *ret_count = 0;
    for (size_t i = 0; i < r->n_alarms && ok; i++) {
        ProtobufCMessage *reply = NULL;
        if (r->alarms[i]->alarm != request.alarm)
            continue;
        ++*ret_count;
        request.memberid = r->alarms[i]->memberid;
        ok = !disarms ||
             client_call(source, &client_maintenance_alarm, &request.base, &reply, ret_error);
        protobuf_c_message_free_unpacked(reply, NULL);
    }
    protobuf_c_message_free_unpacked(message, NULL);
    return ok;
}

static void roll_back(const struct ctl *ctl, struct client *source, bool may_resume)
{
    size_t count;
    struct client_error why;
    struct slice from = ctl_flag_slice(&ctl->args, &ctl_from_flag);
    if (may_resume && moved_alarms_visit(source, true, &count, &why)) {
        puts("The switch was rolled back: the old cluster accepts writes again.");
        return;
    }
    fprintf(ctl->errors,
            "Warning: the old cluster may still reject writes, and a standby may yet be promoted.\n"
            "To abandon the switch, restart the standbys, which discards a pending promotion.\n"
            "Only if `standby status` then shows that every one is still a standby, run:\n"
            "    holdfastctl --endpoints %.*s alarm disarm\n",
            (int)from.size, (const char *)from.data);
}

static bool switch_over(struct ctl *ctl, struct client *source, struct ctl_error *ret_error)
{
    int64_t revision;
    struct client_error why;
    size_t earlier_alarms; /* of another switch or a failover, which this command must not undo */
    bool may_resume;
    if (!follows_source(ctl, source, ret_error) || !wait_for_catch_up(ctl, ret_error) ||
        !promotion_check(ctl, ret_error) || !auth_check(ctl, source, ret_error))
        return false;
    if (!moved_alarms_visit(source, false, &earlier_alarms, &why)) {
        ctl_error_of_call(&why, ret_error);
        return false;
    }
    uint64_t start_ms = clock_now_ms();
    ctl_writes_stop_announce(ctl);
    if (!ctl_writes_stop(source, ETCDSERVERPB__ALARM_TYPE__MOVED, &revision, &why)) {
        ctl_error_of_call(&why, ret_error);
        return false;
    }
    if (!cut_over(ctl, source, &revision, &may_resume, ret_error)) {
        roll_back(ctl, source, may_resume && earlier_alarms == 0);
        return false;
    }
    printf(
        "Switched at revision %" PRId64 ". Writes were paused for %" PRIu64 " ms.\n"
        "Point clients at the new endpoints. The old cluster rejects writes. Its members become\n"
        "standbys of the new cluster if they have --standby-of; otherwise restart them with it.\n",
        revision, clock_now_ms() - start_ms);
    return true;
}

static enum ctl_exit standby_switch_run(struct ctl *ctl)
{
    static struct ctl source; /* large */
    struct client *client = NULL;
    struct ctl_error error;
    bool ok = ctl_flag_slice(&ctl->args, &ctl_from_flag).size > 0 ||
              ctl_fail(&error, CTL_EXIT_BAD_ARGS,
                       "--from is required: the endpoints of the primary cluster");
    ok = ok && ctl_source_of(ctl, &source, &error) &&
         ctl_client_open(&source, source.args.endpoints, source.args.endpoint_count, &client,
                         &error) &&
         switch_over(ctl, client, &error);
    client_close(client);
    return ok ? CTL_EXIT_SUCCESS : ctl_report(ctl, &error);
}

const struct ctl_command ctl_standby_status_command = {
    .name = "standby status",
    .summary = "Shows a standby's replication status",
    .details = "A standby is a read-only replica of another cluster: holdfastd --standby-of URL.",
    .run = standby_status_run,
};

const struct ctl_command ctl_standby_switch_command = {
    .name = "standby switch",
    .summary = "Performs a planned switchover to a standby, without losing writes",
    .details =
        "--endpoints is the standby, and --from is the primary cluster. Stops writes on the\n"
        "primary, waits for the standby to catch up, and then promotes it.",
    .run = standby_switch_run,
    .flags = CTL_COMMAND_FLAGS(&ctl_from_flag, &ctl_from_user_flag, &ctl_from_password_flag,
                               &ctl_from_cacert_flag, &ctl_from_cert_flag, &ctl_from_key_flag,
                               &instead_of_flag),
};

const struct ctl_command ctl_standby_promote_command = {
    .name = "standby promote",
    .summary = "Fails over to a standby after the primary cluster is lost",
    .details =
        "The standby applies the rest of the archive and forms a cluster with the other\n"
        "standbys in its --initial-cluster, a majority of which must be reachable. The revision\n"
        "is bumped by 1,000,000,000, because clients may have seen revisions that were lost.\n"
        "If standbys in several regions are promoted, only the first promotion succeeds.",
    .run = standby_promote_run,
    .flags = CTL_COMMAND_FLAGS(&keep_revisions_flag, &force_flag, &without_archive_flag,
                               &instead_of_flag),
};

#include "tools/ctl/cluster/old_cluster.h"

#include <inttypes.h>
#include <stdio.h>

#include "maintenance.pb-c.h"
#include "tools/ctl/cli/probe.h"
#include "tools/ctl/cluster/source.h"
#include "tools/ctl/cluster/standby.h"

enum { PROBE_MS_MAX = 5000 };

/* If the heartbeat is checked too, the probe only finds a sign of life sooner. */
constexpr uint64_t BRIEF_PROBE_MS = 1500;

Etcdserverpb__MemberListResponse *old_cluster_members(const struct ctl *ctl, struct arena *arena,
                                                      struct ctl_error *ret_error)
{
    Etcdserverpb__MemberListRequest request = ETCDSERVERPB__MEMBER_LIST_REQUEST__INIT;
    return ctl_call(ctl, &client_cluster_member_list, &request.base, arena, ret_error);
}

/* Some of these endpoints are likely to be down, so the timeout is capped. */
static struct ctl_probes probes_run(const struct ctl *ctl, const struct slice *urls, size_t count,
                                    const struct ctl_probe *spec, uint64_t timeout_ms)
{
    static struct ctl short_timeout; /* large */
    short_timeout = *ctl;
    struct flag_value *timeout = ctl_flag_override(&short_timeout.args, &ctl_command_timeout_flag);
    timeout->ms = timeout->ms > timeout_ms ? timeout_ms : timeout->ms;
    return ctl_probes_run(&short_timeout, urls, count, spec);
}

/* Requests each member's status. */
static struct ctl_probes members_probe(const struct ctl *ctl,
                                       const Etcdserverpb__MemberListResponse *list,
                                       uint64_t timeout_ms)
{
    static const Etcdserverpb__StatusRequest status = ETCDSERVERPB__STATUS_REQUEST__INIT;
    const struct ctl_probe spec = { .method = &client_maintenance_status, .request = &status.base };
    struct slice urls[CTL_ENDPOINT_COUNT_MAX];
    size_t count = 0;
    for (size_t i = 0; i < list->n_members; i++)
        for (size_t k = 0; k < list->members[i]->n_clienturls && count < CTL_ENDPOINT_COUNT_MAX;
             k++)
            urls[count++] = slice_of_text(list->members[i]->clienturls[k]);
    return probes_run(ctl, urls, count, &spec, timeout_ms);
}

/* ---- signs of life ---- */

#define ARCHIVE_HINT "If the archive is lost or has a gap, run `standby promote --without-archive`"

static bool refuse(struct ctl_error *ret_error, const char *sign, const char *where)
{
    return ctl_fail(ret_error, CTL_EXIT_ERROR,
                    "the old cluster still %s %s, so promoting would lose writes and could cause "
                    "split brain; use `standby switch`, stop it first, or add --force to fence it",
                    sign, where);
}

static bool members_are_silent(const struct ctl *ctl, const Etcdserverpb__MemberListResponse *list,
                               uint64_t timeout_ms, struct ctl_error *ret_error)
{
    struct ctl_probes probes = members_probe(ctl, list, timeout_ms);
    bool is_down = true;
    for (size_t i = 0; i < probes.count && probes.items && is_down; i++)
        is_down = (!probes.items[i].response && !probes.items[i].is_denied) ||
                  refuse(ret_error, "responds at", probes.items[i].name);
    ctl_probes_done(&probes);
    return is_down;
}

/* The standby may reach members that this machine does not. `r` is NULL after a failure. */
static bool standby_is_alone(const Holdfastpb__StandbyResponse *r, struct ctl_error *ret_error)
{
    return r && (r->member[0] == '\0' || refuse(ret_error, "serves the standby at", r->member));
}

static bool endpoints_are_alone(const struct ctl *group, struct ctl_error *ret_error)
{
    static const Holdfastpb__StandbyRequest query = HOLDFASTPB__STANDBY_REQUEST__INIT;
    const struct ctl_probe spec = { .method = &standby_method, .request = &query.base };
    struct ctl_probes probes =
        probes_run(group, group->args.endpoints, group->args.endpoint_count, &spec, BRIEF_PROBE_MS);
    bool is_alone = true;
    for (size_t i = 0; i < probes.count && is_alone; i++) {
        const Holdfastpb__StandbyResponse *r =
            (const Holdfastpb__StandbyResponse *)probes.items[i].response;
        is_alone = !r || standby_is_alone(r, ret_error);
    }
    ctl_probes_done(&probes);
    return is_alone;
}

/* The chosen standby may be the only one that is cut off from the members. It polls its group,
 * while this machine asks the standbys in --endpoints, which it may not know or reach. */
static bool standbys_are_alone(const struct ctl *ctl, const struct ctl *group,
                               struct ctl_error *ret_error)
{
    CTL_ARENA(first);
    Holdfastpb__StandbyRequest request = HOLDFASTPB__STANDBY_REQUEST__INIT;
    request.polls_group = true;
    if (!standby_require(ctl, &request, &first, ret_error) ||
        !endpoints_are_alone(group, ret_error))
        return false;
    for (uint64_t end_ms = clock_now_ms() + STANDBY_TIMEOUT_MS; clock_now_ms() <= end_ms;
         clock_sleep_ms(STANDBY_POLL_MS)) {
        CTL_ARENA(arena);
        const Holdfastpb__StandbyResponse *r = standby_require(ctl, nullptr, &arena, ret_error);
        if (!standby_is_alone(r, ret_error))
            return false;
        if (!r->is_polling_group)
            return r->streaming_standby[0] == '\0' ||
                   refuse(ret_error, "serves the standby", r->streaming_standby);
    }
    return ctl_fail(ret_error, CTL_EXIT_ERROR,
                    "cannot tell whether the old cluster is alive: the standby has not finished "
                    "polling its group. Restart it, or promote another");
}

static const Holdfastpb__StandbyResponse *observe(const struct ctl *ctl, struct arena *arena,
                                                  struct ctl_error *ret_error)
{
    Holdfastpb__StandbyRequest request = HOLDFASTPB__STANDBY_REQUEST__INIT;
    request.observes = true;
    const Holdfastpb__StandbyResponse *r = standby_require(ctl, &request, arena, ret_error);
    if (!r || r->liveness)
        return r;
    ctl_fail(ret_error, CTL_EXIT_ERROR,
             "the standby's release cannot check whether the old cluster is alive: make sure that "
             "the old members serve no clients, and add --force");
    return nullptr;
}

static const char *why_unknown(const Holdfastpb__StandbyResponse *r)
{
    if (r->liveness->error[0] != '\0')
        return r->liveness->error;
    return r->archive_error[0] != '\0' ? r->archive_error : "the repository is slow or unreliable";
}

/* Only what the standby has seen after `began_ms` counts. A segment is a write too, so the time
 * limit starts again while the standby replays the archive. */
static bool silence_wait(const struct ctl *ctl, uint64_t began_ms,
                         enum old_cluster_state *ret_state, struct ctl_error *ret_error)
{
    uint64_t progress_ms = began_ms;
    int64_t revision = 0;
    for (bool is_explained = false;; clock_sleep_ms(STANDBY_POLL_MS)) {
        CTL_ARENA(arena);
        uint64_t now_ms = clock_now_ms();
        const Holdfastpb__StandbyResponse *r = observe(ctl, &arena, ret_error);
        if (!standby_is_alone(r, ret_error))
            return false;
        const Holdfastpb__Liveness *l = r->liveness;
        if (l->alive_age_ms <= now_ms - began_ms)
            return refuse(ret_error, "writes to", "its repository");
        if (l->read_age_ms <= now_ms - began_ms && (l->is_fenced || l->is_silent)) {
            *ret_state = l->is_fenced   ? OLD_CLUSTER_FENCED
                         : l->has_lease ? OLD_CLUSTER_LEASED
                                        : OLD_CLUSTER_UNKNOWN;
            return true;
        }
        progress_ms = r->header->revision > revision ? now_ms : progress_ms;
        revision = r->header->revision;
        if (now_ms > progress_ms + l->timeout_ms + STANDBY_TIMEOUT_MS)
            return ctl_fail(ret_error, CTL_EXIT_ERROR,
                            "cannot tell whether the old cluster is alive: %s. " ARCHIVE_HINT,
                            why_unknown(r));
        if (!is_explained && now_ms >= began_ms + BRIEF_PROBE_MS) {
            is_explained = true;
            if (l->error[0] != '\0' || r->archive_error[0] != '\0')
                printf("Still waiting to see whether the old cluster is alive: %s. " ARCHIVE_HINT
                       ".\n",
                       why_unknown(r));
            else
                printf("Waiting until the old cluster has written no heartbeat for %" PRIu32
                       " s.\n",
                       (l->timeout_ms + 999) / 1000);
            fflush(stdout);
        }
    }
}

bool old_cluster_check(const struct ctl *ctl, const struct ctl *group,
                       const Etcdserverpb__MemberListResponse *list, bool without_archive,
                       enum old_cluster_state *ret_state, struct ctl_error *ret_error)
{
    CTL_ARENA(arena);
    *ret_state = OLD_CLUSTER_UNKNOWN;
    if (without_archive)
        return members_are_silent(ctl, list, PROBE_MS_MAX, ret_error) &&
               standbys_are_alone(ctl, group, ret_error);
    uint64_t began_ms = clock_now_ms();
    return observe(ctl, &arena, ret_error) &&
           members_are_silent(ctl, list, BRIEF_PROBE_MS, ret_error) &&
           silence_wait(ctl, began_ms, ret_state, ret_error) &&
           standbys_are_alone(ctl, group, ret_error);
}

/* ---- fencing ---- */

static bool is_member_of(const struct ctl_probe *probe,
                         const Etcdserverpb__MemberListResponse *list)
{
    const Etcdserverpb__StatusResponse *r = (const Etcdserverpb__StatusResponse *)probe->response;
    for (size_t i = 0; r != NULL && i < list->n_members; i++)
        if (list->members[i]->id == r->header->member_id)
            return list->header->cluster_id == r->header->cluster_id;
    return false;
}

static bool fence_through(const struct ctl_probe *probe)
{
    int64_t revision;
    struct client *client = NULL;
    struct client_error why;
    struct ctl_error error;
    bool ok = ctl_client_open(probe->ctl, &probe->endpoint, 1, &client, &error) &&
              ctl_writes_stop(client, ETCDSERVERPB__ALARM_TYPE__MOVED, &revision, &why);
    client_close(client);
    if (ok)
        printf("The old cluster is fenced at revision %" PRId64 " and rejects writes.\n", revision);
    else
        fprintf(probe->ctl->errors,
                "Warning: the old member at %s did not confirm that it rejects writes: stop it\n",
                probe->name);
    return ok;
}

/* The old members may be unable to learn of the new cluster from the repository. Each
 * responder's identity is checked, because an address may have moved to the new cluster, and
 * because a standby that is promoted late joins the very cluster that it was following. */
bool old_cluster_fence(const struct ctl *ctl, const Etcdserverpb__MemberListResponse *old)
{
    CTL_ARENA(arena);
    struct ctl_error error;
    Etcdserverpb__MemberListResponse *now = old ? old_cluster_members(ctl, &arena, &error) : NULL;
    if (now == NULL)
        return false;
    struct ctl_probes probes = members_probe(ctl, old, PROBE_MS_MAX);
    bool is_fenced = false;
    for (size_t i = 0; i < probes.count && probes.items && !is_fenced; i++)
        is_fenced = is_member_of(&probes.items[i], old) && !is_member_of(&probes.items[i], now) &&
                    fence_through(&probes.items[i]);
    ctl_probes_done(&probes);
    return is_fenced;
}

#include "tools/ctl/cluster/old_cluster.h"

#include <inttypes.h>
#include <stdio.h>

#include "maintenance.pb-c.h"
#include "tools/ctl/cli/probe.h"
#include "tools/ctl/migrate/source.h"

enum { PROBE_MS_MAX = 5000 };

Etcdserverpb__MemberListResponse *old_cluster_members(const struct ctl *ctl, struct arena *arena,
                                                      struct ctl_error *ret_error)
{
    Etcdserverpb__MemberListRequest request = ETCDSERVERPB__MEMBER_LIST_REQUEST__INIT;
    return ctl_call(ctl, &client_cluster_member_list, &request.base, arena, ret_error);
}

/* Requests each member's status. They are most likely all down, so the timeout is capped. */
static struct ctl_probes members_probe(const struct ctl *ctl,
                                       const Etcdserverpb__MemberListResponse *list)
{
    static struct ctl short_timeout; /* large */
    static const Etcdserverpb__StatusRequest status = ETCDSERVERPB__STATUS_REQUEST__INIT;
    short_timeout = *ctl;
    struct flag_value *timeout = ctl_flag_override(&short_timeout.args, &ctl_command_timeout_flag);
    timeout->ms = timeout->ms > PROBE_MS_MAX ? PROBE_MS_MAX : timeout->ms;
    const struct ctl_probe spec = { .method = &client_maintenance_status, .request = &status.base };
    struct slice urls[CTL_ENDPOINT_COUNT_MAX];
    size_t count = 0;
    for (size_t i = 0; i < list->n_members; i++)
        for (size_t k = 0; k < list->members[i]->n_clienturls && count < CTL_ENDPOINT_COUNT_MAX;
             k++)
            urls[count++] = slice_of_text(list->members[i]->clienturls[k]);
    return ctl_probes_run(&short_timeout, urls, count, &spec);
}

bool old_cluster_is_down(const struct ctl *ctl, const Etcdserverpb__MemberListResponse *list,
                         struct ctl_error *ret_error)
{
    struct ctl_probes probes = members_probe(ctl, list);
    bool is_down = true;
    for (size_t i = 0; i < probes.count && probes.items && is_down; i++)
        is_down = probes.items[i].response == NULL ||
                  ctl_fail(ret_error, CTL_EXIT_ERROR,
                           "the old cluster still responds at %s, so promoting would cause split "
                           "brain; stop it first, or add --force",
                           probes.items[i].name);
    ctl_probes_done(&probes);
    return is_down;
}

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
    struct ctl_probes probes = members_probe(ctl, old);
    bool is_fenced = false;
    for (size_t i = 0; i < probes.count && probes.items && !is_fenced; i++)
        is_fenced = is_member_of(&probes.items[i], old) && !is_member_of(&probes.items[i], now) &&
                    fence_through(&probes.items[i]);
    ctl_probes_done(&probes);
    return is_fenced;
}

#include "tools/ctl/cli/probe.h"

#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/escape.h"
#include "base/thread.h"
#include "cluster.pb-c.h"
#include "maintenance.pb-c.h"

const struct flag ctl_cluster_flag =
    FLAG("cluster", FLAG_BOOL, "false", "use the endpoints of all cluster members");

/* Completes a health check: a member with an active alarm responds, but is not healthy. */
static void probe_check_alarms(struct ctl_probe *p, struct client *client)
{
    CTL_ARENA(arena);
    Etcdserverpb__StatusRequest request = ETCDSERVERPB__STATUS_REQUEST__INIT;
    struct client_error error;
    const Etcdserverpb__StatusResponse *status =
        client_ask(client, &client_maintenance_status, &request.base, &arena, &error);
    if (!status) {
        ctl_fail(&p->error, CTL_EXIT_ERROR, "Unable to fetch the alarm list");
        return;
    }
    bool no_space = false;
    bool corrupt = false;
    for (size_t i = 0; i < status->n_errors; i++) {
        no_space = no_space || strstr(status->errors[i], "NOSPACE") != NULL;
        corrupt = corrupt || strstr(status->errors[i], "CORRUPT") != NULL;
    }
    if (no_space || corrupt)
        ctl_fail(&p->error, CTL_EXIT_ERROR, "Active Alarm(s): %s%s", no_space ? "NOSPACE " : "",
                 corrupt ? "CORRUPT " : "");
}

/* As in etcd, a call without a user is an invalid argument. */
static bool is_denial(enum grpc_status code)
{
    return code == GRPC_UNAUTHENTICATED || code == GRPC_PERMISSION_DENIED ||
           code == GRPC_INVALID_ARGUMENT;
}

static void *probe_run(void *argument)
{
    struct ctl_probe *p = argument;
    struct client *client = NULL;
    if (!ctl_client_open(p->ctl, &p->endpoint, 1, &client, &p->error))
        return NULL;
    uint64_t start_ns = clock_now_ns();
    struct client_error why;
    p->response = client_ask(client, p->method, p->request, &p->arena, &why);
    p->took_ns = clock_now_ns() - start_ns;
    if (!p->response) {
        ctl_error_of_call(&why, &p->error);
        p->is_denied = is_denial(why.code) || client_was_rejected(client);
    }
    if (p->response && p->checks_alarms)
        probe_check_alarms(p, client);
    client_close(client);
    return NULL;
}

struct ctl_probes ctl_probes_run(const struct ctl *ctl, const struct slice *endpoints, size_t count,
                                 const struct ctl_probe *spec)
{
    struct ctl_probes probes = { .items = calloc(count + 1, sizeof *probes.items), .count = count };
    if (probes.items == NULL)
        return (struct ctl_probes){ 0 };
    for (size_t i = 0; i < count; i++) {
        struct ctl_probe *p = &probes.items[i];
        *p = *spec;
        arena_init(&p->arena, SIZE_MAX); /* for one response */
        p->ctl = ctl;
        p->endpoint = endpoints[i];
        size_t size = endpoints[i].size < sizeof p->name ? endpoints[i].size : sizeof p->name - 1;
        memcpy(p->name, endpoints[i].data, size);
        p->has_thread = thread_start(&p->thread, THREAD_STACK_BYTES, probe_run, p) == 0;
        if (!p->has_thread)
            probe_run(p);
    }
    for (size_t i = 0; i < count; i++) {
        if (probes.items[i].has_thread)
            pthread_join(probes.items[i].thread, NULL);
    }
    return probes;
}

void ctl_probes_done(struct ctl_probes *probes)
{
    for (size_t i = 0; i < probes->count; i++)
        arena_done(&probes->items[i].arena);
    free(probes->items);
}

bool ctl_endpoints_choose(const struct ctl *ctl, struct slice *ret_endpoints, size_t *ret_count,
                          struct arena *arena, struct ctl_error *ret_error)
{
    const struct ctl_args *args = &ctl->args;
    if (!ctl_flag_bool(args, &ctl_cluster_flag)) {
        memcpy(ret_endpoints, args->endpoints, args->endpoint_count * sizeof *ret_endpoints);
        *ret_count = args->endpoint_count;
        return true;
    }
    Etcdserverpb__MemberListRequest request = ETCDSERVERPB__MEMBER_LIST_REQUEST__INIT;
    struct ctl_error error;
    request.linearizable = true;
    const Etcdserverpb__MemberListResponse *list =
        ctl_call(ctl, &client_cluster_member_list, &request.base, arena, &error);
    if (!list)
        return ctl_fail(ret_error, CTL_EXIT_ERROR,
                        "failed to fetch endpoints from etcd cluster member list: %s",
                        error.cause.message);
    *ret_count = 0;
    for (size_t i = 0; i < list->n_members; i++) {
        for (size_t url = 0; url < list->members[i]->n_clienturls; url++) {
            if (*ret_count == CTL_ENDPOINT_COUNT_MAX)
                return ctl_fail(ret_error, CTL_EXIT_ERROR, "the cluster has too many endpoints");
            ret_endpoints[(*ret_count)++] =
                slice_of_text(escape_terminal_in(arena, list->members[i]->clienturls[url]));
        }
    }
    return true;
}

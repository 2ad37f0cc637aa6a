/* Maintenance.Downgrade: checks whether the previous release could run the cluster again.
 *
 * That depends only on the feature level, which never decreases (server/cluster/feature_level.h).
 * While the previous release supports the cluster's level, its members can join at any time. There
 * is therefore nothing to enable or cancel, and the request is not recorded. */
#include <ctype.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/log.h"
#include "maintenance.pb-c.h"
#include "server/cluster/feature_level.h"
#include "server/services/handlers.h"

struct version {
    long long major;
    long long minor;
};

static char cluster_version[] = "3.7"; /* SERVICE_STORAGE_VERSION without the patch level */
static const struct version previous_version = { 3, 6 };

/* Allocated in the call's arena. */
struct downgrade_call {
    struct read read;
    struct api_call *call;
    bool has_target; /* false for CANCEL */
    struct version target;
};

/* Parses MAJOR.MINOR[.PATCH[suffix]] (etcd: convertToClusterVersion). */
static bool version_parse(const char *text, struct version *ret_version)
{
    static const char suffix[] =
        "+-.0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz";
    long long numbers[3] = { 0 };
    for (int i = 0; i < 3; i++) {
        if (i == 2 && *text == '\0')
            break;
        if (i > 0 && *text++ != '.')
            return false;
        char *end;
        errno = 0;
        numbers[i] = strtoll(text, &end, 10);
        if (!isdigit((unsigned char)*text) || errno != 0)
            return false;
        text = end;
    }
    *ret_version = (struct version){ numbers[0], numbers[1] };
    return *text == '\0' || ((*text == '-' || *text == '+') && text[strspn(text, suffix)] == '\0');
}

static enum etcd_error target_check(const struct node *node, const struct version *target)
{
    if (target->major != previous_version.major || target->minor != previous_version.minor)
        return ETCD_E_DOWNGRADE_TARGET;
    if (node_level_allows_downgrade(node))
        return ETCD_OK;
    LOG_WARNF("downgrade rejected: the previous version does not support the cluster's "
              "feature level, which cannot be lowered",
              log_number("feature-level", node_machine_state(node)->feature_level));
    return ETCD_E_DOWNGRADE_TARGET;
}

static void on_confirmed(struct read *read, enum etcd_error error)
{
    struct downgrade_call *d = LIST_ENTRY(read, struct downgrade_call, read);
    api_wait_end(d->call);
    struct api *api = d->call->api;
    if (error == ETCD_OK && d->has_target)
        error = target_check(api->options.node, &d->target);
    if (error != ETCD_OK) {
        api_call_finish(d->call, error);
        return;
    }
    Etcdserverpb__ResponseHeader header = api_header(api);
    Etcdserverpb__DowngradeResponse response = ETCDSERVERPB__DOWNGRADE_RESPONSE__INIT;
    response.header = &header;
    response.version = cluster_version;
    api_call_reply(d->call, &response.base);
}

void service_maintenance_downgrade(struct api_call *call, const ProtobufCMessage *request)
{
    const Etcdserverpb__DowngradeRequest *r = (const Etcdserverpb__DowngradeRequest *)request;
    struct downgrade_call *d = api_call_zalloc(call, sizeof *d);
    if (!d)
        return;
    /* An enum on the wire may have any value. */
    if ((uint32_t)r->action > ETCDSERVERPB__DOWNGRADE_REQUEST__DOWNGRADE_ACTION__CANCEL) {
        api_call_finish(call, ETCD_E_UNKNOWN_ACTION);
        return;
    }
    d->call = call;
    d->has_target = r->action != ETCDSERVERPB__DOWNGRADE_REQUEST__DOWNGRADE_ACTION__CANCEL;
    if (d->has_target && !version_parse(r->version, &d->target)) {
        api_call_finish(call, ETCD_E_DOWNGRADE_FORMAT);
        return;
    }
    d->read.done = on_confirmed;
    api_read_cancellable(call, &d->read);
}

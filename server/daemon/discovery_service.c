#include "server/daemon/discovery_service.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/buffer.h"
#include "base/number.h"
#include "client/client.h"
#include "proto/pb_value.h"
#include "rpc.pb-c.h"
#include "state/members/membership.h"

enum {
    KEY_BYTES_MAX = OPTIONS_DISCOVERY_TOKEN_BYTES_MAX + 64,
    RESPONSE_BYTES_MAX = 1 << 20,
    ARENA_BYTES_MAX = 16 * RESPONSE_BYTES_MAX,
};

/* One attempt, on one endpoint. */
struct lookup {
    const struct options *options;
    struct client *client;
    struct arena arena; /* for the responses */
    bool is_rejected;   /* the failure was caused by the configuration, so retrying is pointless */
    bool may_register;
    uint64_t member_id;
    /* What the service has. */
    uint64_t size;
    uint64_t count; /* of registered members, up to `size` */
    bool has_own;   /* among those */
    struct buffer cluster;
};

struct key {
    char text[KEY_BYTES_MAX];
};

static struct key key_of(const struct lookup *l, const char *suffix)
{
    struct key key;
    snprintf(key.text, sizeof key.text, "/_etcd/registry/%s/%s", l->options->discovery.token,
             suffix);
    return key;
}

static struct key own_key(const struct lookup *l)
{
    char suffix[32];
    snprintf(suffix, sizeof suffix, "members/%" PRIx64, l->member_id);
    return key_of(l, suffix);
}

/* INVALID_ARGUMENT includes a wrong password, a malformed endpoint and an unreadable certificate.
 */
static bool call_failed(struct lookup *l, const struct client_error *why, struct error *error)
{
    l->is_rejected = why->code == GRPC_INVALID_ARGUMENT || why->code == GRPC_PERMISSION_DENIED;
    return error_set(error, "%s", why->message);
}

static bool service_connect(struct lookup *l, const char *endpoint, struct error *error)
{
    const struct options_discovery *flags = &l->options->discovery;
    const struct client_options options = {
        .endpoints = &endpoint,
        .endpoint_count = 1,
        .tls = { .ca_file = flags->ca_file,
                 .cert_file = flags->cert_file,
                 .key_file = flags->key_file,
                 .skips_verify = flags->skips_verify,
                 .is_default = !flags->is_insecure || flags->skips_verify },
        .dial_timeout_ms = (uint32_t)flags->dial_timeout_ms,
        .call_timeout_ms =
            (uint32_t)min_u64(flags->dial_timeout_ms + flags->request_timeout_ms, UINT32_MAX),
        .receive_bytes_max = RESPONSE_BYTES_MAX,
        .tries_once = true,
    };
    struct client_error why;
    bool ok =
        client_open(&l->client, &options, &why) &&
        (flags->user[0] == '\0' || client_login(l->client, flags->user, flags->password, &why));
    return ok || call_failed(l, &why, error);
}

static const void *service_ask(struct lookup *l, const struct client_method *method,
                               const ProtobufCMessage *request, struct error *error)
{
    struct client_error why;
    const void *response = client_ask(l->client, method, request, &l->arena, &why);
    if (!response)
        call_failed(l, &why, error);
    return response;
}

/* Returns the keys in the order of their creation. `end` is "" for a single key. */
static const Etcdserverpb__RangeResponse *range(struct lookup *l, const char *key, const char *end,
                                                struct error *error)
{
    Etcdserverpb__RangeRequest request = ETCDSERVERPB__RANGE_REQUEST__INIT;
    request.key = pb_of_text(key);
    request.range_end = pb_of_text(end);
    request.sort_order = ETCDSERVERPB__RANGE_REQUEST__SORT_ORDER__ASCEND;
    request.sort_target = ETCDSERVERPB__RANGE_REQUEST__SORT_TARGET__CREATE;
    return service_ask(l, &client_kv_range, &request.base, error);
}

static bool size_read(struct lookup *l, struct error *error)
{
    struct key key = key_of(l, "_config/size");
    const Etcdserverpb__RangeResponse *found = range(l, key.text, "", error);
    char text[24];
    const char *why;
    if (!found)
        return false;
    if (found->n_kvs == 0) {
        l->is_rejected = true;
        return error_set(error, "discovery: size key not found: put the number of members at %s",
                         key.text);
    }
    ProtobufCBinaryData value = found->kvs[0]->value;
    snprintf(text, sizeof text, "%.*s", (int)value.len, value.len > 0 ? (char *)value.data : "");
    if (number_parse_uint(text, 10, &l->size, &why) && l->size > 0 && l->size <= RAFT_MEMBERS_MAX)
        return true;
    l->is_rejected = true;
    return error_set(error, "discovery: size key is bad: %s must be a number from 1 to %d",
                     key.text, (int)RAFT_MEMBERS_MAX);
}

static bool members_read(struct lookup *l, struct error *error)
{
    const Etcdserverpb__RangeResponse *found =
        range(l, key_of(l, "members/").text, key_of(l, "members0").text, error);
    if (!found)
        return false;
    l->count = 0;
    l->has_own = false;
    buffer_truncate(&l->cluster, 0);
    for (size_t i = 0; i < found->n_kvs && l->count < l->size; i++) {
        struct slice value = slice_trim(slice_of_pb(found->kvs[i]->value));
        if (value.size == 0 || !memchr(value.data, '=', value.size))
            continue; /* etcd skips it too */
        l->has_own |= slice_is_text(slice_of_pb(found->kvs[i]->key), own_key(l).text);
        buffer_add_format(&l->cluster, "%s%.*s", l->count++ > 0 ? "," : "", (int)value.size,
                          (const char *)value.data);
    }
    l->is_rejected = l->cluster.has_overflowed;
    return !l->cluster.has_overflowed || error_set(error, "the list of members is too long");
}

/* --initial-cluster has its default, which is this member alone. */
static bool own_put(struct lookup *l, struct error *error)
{
    struct key key = own_key(l);
    Etcdserverpb__PutRequest request = ETCDSERVERPB__PUT_REQUEST__INIT;
    request.key = pb_of_text(key.text);
    request.value = pb_of_text(l->options->initial_cluster);
    return service_ask(l, &client_kv_put, &request.base, error);
}

static bool endpoint_ask(struct lookup *l, const char *endpoint, struct error *error)
{
    arena_init(&l->arena, ARENA_BYTES_MAX);
    bool ok = service_connect(l, endpoint, error) && size_read(l, error) && members_read(l, error);
    if (ok && l->may_register && !l->has_own && l->count < l->size)
        ok = own_put(l, error) && members_read(l, error);
    client_close(l->client);
    l->client = NULL;
    arena_done(&l->arena);
    if (!ok && !strstr(error->message, endpoint)) /* connection errors name it already */
        error_wrap(error, "%.300s", endpoint);
    return ok || error_wrap(error, "--discovery-endpoints");
}

static bool own_id_read(struct lookup *l, struct error *error)
{
    struct membership own;
    membership_init(&own);
    bool ok = membership_parse_initial(&own, l->options->initial_cluster,
                                       l->options->discovery.token, error) == MEMBERSHIP_OK;
    l->member_id = ok ? own.members[0].id : 0;
    membership_done(&own);
    return ok || error_wrap(error, "--initial-advertise-peer-urls");
}

static bool lookup_run(struct lookup *l, bool *ret_can_retry, struct error *error)
{
    const struct options_urls *endpoints = &l->options->discovery.endpoints;
    bool ok = false;
    *ret_can_retry = own_id_read(l, error);
    for (size_t i = 0; i < endpoints->count && !ok && *ret_can_retry; i++) {
        ok = endpoint_ask(l, endpoints->texts[i], error);
        *ret_can_retry = !l->is_rejected;
    }
    if (!ok)
        return false;
    if (l->count < l->size)
        return error_set(error, "%" PRIu64 " of %" PRIu64 " members have registered", l->count,
                         l->size);
    *ret_can_retry = false;
    return l->has_own ||
           error_set(error,
                     "discovery: cluster is full; use --join instead of the discovery flags to "
                     "add this member, or another --discovery-token for a new cluster");
}

bool discovery_service_register(const struct options *options, bool *ret_can_retry,
                                struct error *error)
{
    char text[DISCOVERY_TEXT_BYTES_MAX];
    struct lookup l = { .options = options,
                        .may_register = true,
                        .cluster = buffer_text(text, sizeof text) };
    return lookup_run(&l, ret_can_retry, error);
}

bool discovery_service_read(const struct options *options, char text[DISCOVERY_TEXT_BYTES_MAX],
                            struct error *error)
{
    struct lookup l = { .options = options,
                        .cluster = buffer_text(text, DISCOVERY_TEXT_BYTES_MAX) };
    bool can_retry;
    return lookup_run(&l, &can_retry, error);
}

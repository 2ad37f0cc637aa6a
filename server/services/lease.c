/* etcdserverpb.Lease, except LeaseKeepAlive (keep_alive.c). Grants and revocations are commands,
 * TTL queries go to the leader (server/lease/rpc.h), and lists are read by jobs. */
#include "lease.pb-c.h"

#include <stdlib.h>

#include "server/api/lookup.h"
#include "server/api/propose.h"
#include "server/api/slow.h"
#include "server/lease/rpc.h"
#include "server/services/handlers.h"
#include "state/keyspace/lease_access.h"

/* ---- grant, revoke ---- */

static void on_granted(struct api_call *call, const struct command_reply *reply)
{
    Etcdserverpb__ResponseHeader header = api_header(call->api);
    Etcdserverpb__LeaseGrantResponse response = ETCDSERVERPB__LEASE_GRANT_RESPONSE__INIT;
    response.header = &header;
    response.id = reply->lease.id;
    response.ttl = reply->lease.ttl_s;
    api_call_reply(call, &response.base);
}

/* A lease has to outlive an election (etcd: minLeaseTTL). */
static int64_t ttl_s_min(const struct api *api)
{
    return ((int64_t)api->options.election_timeout_ms * 3 / 2 + 999) / 1000;
}

static int64_t id_choose(struct io *io)
{
    int64_t id;
    do
        id = (int64_t)(io->ops->random(io) >> 1);
    while (id == 0);
    return id;
}

void service_lease_grant(struct api_call *call, const ProtobufCMessage *request)
{
    const Etcdserverpb__LeaseGrantRequest *r = (const Etcdserverpb__LeaseGrantRequest *)request;
    int64_t ttl_s = ttl_s_min(call->api);
    Holdfastpb__LeaseGrant grant = HOLDFASTPB__LEASE_GRANT__INIT;
    grant.id = r->id != 0 ? r->id : id_choose(call->api->options.io);
    grant.ttl_s = r->ttl > ttl_s ? r->ttl : ttl_s;
    Holdfastpb__Command command = PB_COMMAND(LEASE_GRANT, lease_grant, &grant);
    if (grant.ttl_s > KEYSPACE_LEASE_TTL_S_MAX)
        api_call_finish(call, ETCD_E_LEASE_TTL_TOO_LARGE);
    else
        api_propose(call, &command, on_granted);
}

static void on_revoked(struct api_call *call, const struct command_reply *reply)
{
    Etcdserverpb__ResponseHeader header = api_header(call->api);
    header.revision = reply->revoke_revision; /* later entries may have overtaken it */
    Etcdserverpb__LeaseRevokeResponse response = ETCDSERVERPB__LEASE_REVOKE_RESPONSE__INIT;
    response.header = &header;
    api_call_reply(call, &response.base);
}

void service_lease_revoke(struct api_call *call, const ProtobufCMessage *request)
{
    int64_t id = ((const Etcdserverpb__LeaseRevokeRequest *)request)->id;
    Holdfastpb__LeaseRevoke revoke = HOLDFASTPB__LEASE_REVOKE__INIT;
    revoke.ids = &id;
    revoke.n_ids = 1;
    Holdfastpb__Command command = PB_COMMAND(LEASE_REVOKE, lease_revoke, &revoke);
    api_propose(call, &command, on_revoked);
}

/* ---- listing leases ---- */

/* A user who may not read a key must not learn that it is attached to a lease (etcd:
 * checkLeaseLeases). */
static enum keyspace_err keys_are_readable(struct lookup_job *job, int64_t lease)
{
    struct lease_access access = { .kind = PERMISSION_READ,
                                   .permissions = job->base.keys.permissions,
                                   .is_cancelled = &job->base.is_cancelled };
    bool is_allowed = true;
    enum keyspace_err err = KEYSPACE_OK;
    if (!job->base.keys.has_all)
        err = lease_access_check(&access, job->base.view, lease, NULL, &is_allowed);
    if (!is_allowed)
        job->base.error = ETCD_E_PERMISSION_DENIED;
    return err;
}

static enum keyspace_err leases_list(struct lookup_job *job)
{
    struct keyspace_rows rows;
    struct keyspace_lease lease;
    void *leases = NULL;
    size_t count = 0;
    bool found = true;
    enum keyspace_err err = keyspace_leases_open(&rows, job->base.view);
    while (err == KEYSPACE_OK && found && job->base.error == ETCD_OK) {
        err = keyspace_leases_next(&rows, &lease, &found);
        if (err != KEYSPACE_OK || !found)
            break;
        Etcdserverpb__LeaseStatus *status = arena_alloc(&job->base.arena, sizeof *status);
        if (!status || !lookup_grow(job, &leases, sizeof status, count)) {
            keyspace_rows_close(&rows);
            return KEYSPACE_OK;
        }
        etcdserverpb__lease_status__init(status);
        status->id = lease.id;
        ((Etcdserverpb__LeaseStatus **)leases)[count++] = status;
        err = keys_are_readable(job, lease.id);
    }
    keyspace_rows_close(&rows);
    Etcdserverpb__LeaseLeasesResponse response = ETCDSERVERPB__LEASE_LEASES_RESPONSE__INIT;
    response.header = &job->base.header;
    response.leases = leases;
    response.n_leases = count;
    if (err == KEYSPACE_OK)
        lookup_pack(job, &response.base);
    return err;
}

void service_lease_leases(struct api_call *call, const ProtobufCMessage *request)
{
    (void)request;
    api_lookup(call, leases_list, NULL, 0);
}

/* ---- TimeToLive ---- */

/* Heap-allocated, since the call may end before the leader responds. */
struct ttl_call {
    struct api_call *call;         /* NULL: it has ended */
    struct budget_detached charge; /* holds the charge after the call ends */
    bool wants_keys;
    struct lease_rpc rpc;
};

struct keys_query {
    int64_t lease;
    struct lease_result ttl_result;
};

static void ttl_fill(Etcdserverpb__LeaseTimeToLiveResponse *response,
                     Etcdserverpb__ResponseHeader *header, int64_t lease,
                     const struct lease_result *ttl_result)
{
    etcdserverpb__lease_time_to_live_response__init(response);
    response->header = header;
    response->id = lease;
    response->ttl = ttl_result->found ? ttl_result->remaining_s : -1;
    response->grantedttl = ttl_result->ttl_s;
}

static enum keyspace_err keys_list(struct lookup_job *job)
{
    const struct keys_query *q = job->query;
    struct keyspace_rows rows;
    struct keyspace_lease_key attached;
    void *keys = NULL;
    size_t count = 0;
    bool found = true;
    enum keyspace_err err = keys_are_readable(job, q->lease);
    if (err != KEYSPACE_OK || job->base.error != ETCD_OK)
        return err;
    err = keyspace_lease_keys_open(&rows, job->base.view, q->lease, slice_of(NULL, 0), NULL);
    while (err == KEYSPACE_OK && found) {
        err = keyspace_lease_keys_next(&rows, &attached, &found);
        if (err != KEYSPACE_OK || !found)
            break;
        if (!arena_copy(&job->base.arena, attached.key, &attached.key) ||
            !lookup_grow(job, &keys, sizeof(ProtobufCBinaryData), count)) {
            keyspace_rows_close(&rows);
            return KEYSPACE_OK;
        }
        ((ProtobufCBinaryData *)keys)[count++] = pb_of_slice(attached.key);
    }
    keyspace_rows_close(&rows);
    Etcdserverpb__LeaseTimeToLiveResponse response;
    ttl_fill(&response, &job->base.header, q->lease, &q->ttl_result);
    response.keys = keys;
    response.n_keys = count;
    if (err == KEYSPACE_OK)
        lookup_pack(job, &response.base);
    return err;
}

static void ttl_reply(const struct ttl_call *t, enum etcd_error error)
{
    const struct lease_rpc *rpc = &t->rpc;
    budget_release(api_call_account(t->call), BUDGET_LEASE_RPCS, 1);
    slow_raft_wait_end(t->call);
    if (error == ETCD_OK)
        error = caller_check_again(t->call);
    if (error != ETCD_OK) {
        api_call_finish(t->call, error);
        return;
    }
    if (t->wants_keys && rpc->result.found) {
        const struct keys_query query = { rpc->id, rpc->result };
        api_lookup(t->call, keys_list, &query, sizeof query); /* sees any preceding put */
        return;
    }
    Etcdserverpb__LeaseTimeToLiveResponse response;
    Etcdserverpb__ResponseHeader header = api_header(t->call->api);
    ttl_fill(&response, &header, rpc->id, &rpc->result);
    api_call_reply(t->call, &response.base);
}

static void on_time_to_live(struct lease_rpc *rpc, enum etcd_error error)
{
    struct ttl_call *t = LIST_ENTRY(rpc, struct ttl_call, rpc);
    if (t->call)
        ttl_reply(t, error);
    budget_detached_release(&t->charge, 1);
    free(t);
}

static void ttl_on_cancel(void *owner, struct api_call *call)
{
    struct ttl_call *t = owner;
    budget_detach(&t->charge, api_call_account(call), BUDGET_LEASE_RPCS, 1);
    t->call = NULL;
}

void service_lease_time_to_live(struct api_call *call, const ProtobufCMessage *request)
{
    const Etcdserverpb__LeaseTimeToLiveRequest *r =
        (const Etcdserverpb__LeaseTimeToLiveRequest *)request;
    struct ttl_call *t = calloc(1, sizeof *t);
    if (!t || !budget_take(api_call_account(call), BUDGET_LEASE_RPCS, 1)) {
        free(t);
        api_call_finish(call, ETCD_E_TOO_MANY_REQUESTS);
        return;
    }
    t->call = call;
    t->wants_keys = r->keys;
    t->rpc.id = r->id;
    t->rpc.done = on_time_to_live;
    api_call_on_cancel(call, ttl_on_cancel, t);
    slow_raft_wait_begin(call);
    node_lease_rpc(call->api->options.node, &t->rpc);
}

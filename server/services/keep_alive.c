/* etcdserverpb.Lease/LeaseKeepAlive: a stream of renewals, each of which is forwarded to the leader
 * (server/lease/rpc.h).
 *
 * A renewal extends the lifetime of the lease's keys, so while authentication is enabled it
 * requires permission to write all of them (etcd: checkLeaseRenew). */
#include <stdlib.h>

#include "lease.pb-c.h"
#include "server/api/caller.h"
#include "server/api/job.h"
#include "server/api/traffic.h"
#include "server/lease/rpc.h"
#include "server/services/handlers.h"
#include "state/keyspace/lease_access.h"
#include "state/keyspace/lease_writers.h"

enum {
    RENEWALS_MAX = 4096,        /* outstanding requests per stream */
    QUEUED_BYTES_MAX = 1 << 20, /* responses queued for its client */
    LOOP_STEPS_MAX = 500,       /* to check a lease's keys; more needs a job (I10) */
};

struct renewal {
    struct lease_rpc rpc;
    struct keep_alive *stream;     /* NULL: closed, but the node still holds the request */
    struct budget_detached charge; /* holds the charge after the stream closes */
    struct list link;
    struct list wait_link; /* in services->lease_check_waits */
    uint64_t scan_id;      /* of the scan of the lease's keys (lease_writers.h) */
    int64_t revision; /* at the request; the lease cannot expire before it (etcd: leaseKeepAlive) */
    bool is_submitted;
    bool is_done;
};

/* A stream, allocated in its call's arena. Responses are sent in request order. */
struct keep_alive {
    struct api_call *call;
    struct list renewals;
    uint32_t count;
    bool has_ended; /* the client has half-closed the stream */
};

/* Checks a lease that has many or long keys, or whose keys may have to be read from disk. */
struct check_job {
    struct api_job base;
    int64_t lease;
    bool is_allowed;
    enum keyspace_err err;
};

/* A renewal that the node still holds stays charged to its principal, and is freed by
 * on_renewed. */
static void renewal_release(struct renewal *renewal)
{
    list_remove(&renewal->wait_link);
    list_remove(&renewal->link);
    renewal->stream->count--;
    struct budget_account *account = api_call_account(renewal->stream->call);
    renewal->stream = NULL;
    if (renewal->is_submitted && !renewal->is_done) {
        budget_detach(&renewal->charge, account, BUDGET_LEASE_RPCS, 1);
    } else {
        budget_release(account, BUDGET_LEASE_RPCS, 1);
        free(renewal);
    }
}

static void on_cancel(void *owner, struct api_call *call)
{
    struct keep_alive *k = owner;
    (void)call;
    while (!list_is_empty(&k->renewals))
        renewal_release(LIST_ENTRY(k->renewals.next, struct renewal, link));
}

static bool renewal_send(struct renewal *renewal)
{
    struct api_call *call = renewal->stream->call;
    if (api_call_waiting_bytes(call) > QUEUED_BYTES_MAX)
        return false;
    Etcdserverpb__ResponseHeader header = ETCDSERVERPB__RESPONSE_HEADER__INIT;
    Etcdserverpb__LeaseKeepAliveResponse response = ETCDSERVERPB__LEASE_KEEP_ALIVE_RESPONSE__INIT;
    header.revision = renewal->revision;
    api_fill_header(call->api, &header);
    response.header = &header;
    response.id = renewal->rpc.id;
    response.ttl = renewal->rpc.result.found ? renewal->rpc.result.ttl_s : 0;
    return api_call_send(call, &response.base);
}

static void keep_alive_advance(struct keep_alive *k)
{
    while (!list_is_empty(&k->renewals)) {
        struct renewal *renewal = LIST_ENTRY(k->renewals.next, struct renewal, link);
        if (!renewal->is_done)
            return;
        if (!renewal_send(renewal)) {
            api_call_abort(k->call, ETCD_E_TOO_MANY_REQUESTS);
            return;
        }
        renewal_release(renewal);
    }
    if (k->has_ended)
        api_call_finish(k->call, ETCD_OK);
}

static void on_renewed(struct lease_rpc *rpc, enum etcd_error error)
{
    struct renewal *renewal = LIST_ENTRY(rpc, struct renewal, rpc);
    struct keep_alive *k = renewal->stream;
    if (!k) {
        budget_detached_release(&renewal->charge, 1);
        free(renewal);
        return;
    }
    renewal->is_done = true;
    if (error != ETCD_OK)
        api_call_abort(k->call, error);
    else
        keep_alive_advance(k);
}

/* ---- permission checks ---- */

static struct lease_writers *writers_of(const struct renewal *renewal)
{
    return keyspace_lease_writers(renewal->stream->call->keyspace);
}

static void renewal_submit(struct renewal *renewal)
{
    renewal->is_submitted = true;
    node_lease_rpc(renewal->stream->call->api->options.node, &renewal->rpc);
}

static void on_checked(struct renewal *renewal, enum keyspace_err err, bool is_allowed)
{
    struct api_call *call = renewal->stream->call;
    if (err != KEYSPACE_OK) {
        api_call_abort(call, err == KEYSPACE_E_NOMEM ? ETCD_E_TOO_MANY_REQUESTS : ETCD_E_STOPPED);
    } else if (!is_allowed) {
        api_call_abort(call, ETCD_E_PERMISSION_DENIED);
    } else {
        lease_writers_end(writers_of(renewal), renewal->rpc.id, renewal->scan_id);
        renewal_submit(renewal);
    }
}

static void report_error(struct api *api, const struct kv *kv, enum keyspace_err err)
{
    enum etcd_error error = node_read_error(api->options.node, kv, kv_err_of_keyspace(err));
    api->jobs_refused += error == ETCD_E_TOO_MANY_REQUESTS;
}

static void refuse_busy(struct renewal *renewal, uint64_t *counter)
{
    ++*counter;
    api_call_abort(renewal->stream->call, ETCD_E_TOO_MANY_REQUESTS);
}

static void checks_advance(struct services *s);

/* Queues the renewal for a check job. It holds no view while it waits. */
static void check_wait(struct renewal *renewal)
{
    struct services *s = services_of(renewal->stream->call);
    list_push_back(&s->lease_check_waits, &renewal->wait_link);
    checks_advance(s);
}

static void check_run(struct api_job *base)
{
    struct check_job *job = (struct check_job *)base;
    struct lease_access access = { .kind = PERMISSION_WRITE,
                                   .permissions = base->keys.permissions,
                                   .is_cancelled = &base->is_cancelled };
    job->err = lease_access_check(&access, base->view, job->lease, NULL, &job->is_allowed);
}

static void check_done(struct api_job *base)
{
    struct check_job *job = (struct check_job *)base;
    struct services *s = services_of_api(base->api);
    s->lease_checks_running--;
    if (base->call)
        on_checked(base->owner, job->err, job->is_allowed);
    report_error(base->api, base->kv, job->err);
    checks_advance(s);
}

static const struct api_job_type check_type = { .pool = IO_POOL_DISK,
                                                .run = check_run,
                                                .done = check_done };

static void scan_begin(struct renewal *renewal)
{
    struct api_call *call = renewal->stream->call;
    renewal->scan_id =
        lease_writers_begin(writers_of(renewal), renewal->rpc.id, call->user, call->auth_epoch);
}

/* Takes ownership of `keys` if it starts a job. */
static void check_as_job(struct renewal *renewal, struct caller_perms *keys)
{
    struct api_call *call = renewal->stream->call;
    struct check_job *job = api_job_new(&check_type, call, renewal, sizeof *job);
    if (!job) {
        refuse_busy(renewal, &call->api->jobs_refused);
        return;
    }
    if (!api_job_open_view(&job->base)) {
        api_job_free(&job->base);
        refuse_busy(renewal, &call->api->views_refused);
        return;
    }
    scan_begin(renewal);
    job->base.keys = *keys;
    *keys = (struct caller_perms){ 0 };
    job->lease = renewal->rpc.id;
    services_of(call)->lease_checks_running++;
    api_job_start(&job->base);
}

static void check_on_loop(struct renewal *renewal, const struct caller_perms *keys)
{
    struct api *api = renewal->stream->call->api;
    struct keyspace_read read;
    bool is_allowed;
    if (keyspace_read_begin(renewal->stream->call->keyspace, NULL, &read) != KEYSPACE_READ_OK) {
        refuse_busy(renewal, &api->views_refused);
        return;
    }
    scan_begin(renewal);
    struct lease_access access = { .kind = PERMISSION_WRITE, .permissions = keys->permissions };
    uint64_t steps_left = LOOP_STEPS_MAX;
    enum keyspace_err err =
        lease_access_check(&access, read.view, renewal->rpc.id, &steps_left, &is_allowed);
    kv_view_close(read.view);
    report_error(api, NULL, err);
    if (err == KEYSPACE_MORE)
        check_wait(renewal);
    else
        on_checked(renewal, err, is_allowed);
}

/* as_job: the renewal has waited in the queue and may now start a job. */
static void renewal_begin(struct renewal *renewal, bool as_job)
{
    struct api_call *call = renewal->stream->call;
    struct services *s = services_of(call);
    struct caller_perms keys;
    if (lease_writers_has(writers_of(renewal), renewal->rpc.id, call->user, call->auth_epoch)) {
        renewal_submit(renewal);
        return;
    }
    enum etcd_error error = caller_perms_ref(call, &keys);
    if (error != ETCD_OK)
        api_call_abort(call, error);
    else if (keys.has_all)
        renewal_submit(renewal);
    else if (as_job)
        check_as_job(renewal, &keys);
    else if (s->api.cold.is_cold)
        check_wait(renewal);
    else
        check_on_loop(renewal, &keys);
    caller_perms_unref(&keys);
}

static void checks_advance(struct services *s)
{
    struct list *link;
    while (s->lease_checks_running < SERVICE_LEASE_CHECKS_MAX &&
           (link = list_pop_front(&s->lease_check_waits)))
        renewal_begin(LIST_ENTRY(link, struct renewal, wait_link), true);
}

/* ---- the stream ---- */

static struct keep_alive *keep_alive_open(struct api_call *call)
{
    struct keep_alive *k = arena_zalloc(call->arena, sizeof *k);
    if (!k)
        return NULL;
    k->call = call;
    list_init(&k->renewals);
    api_call_on_cancel(call, on_cancel, k);
    return k;
}

void service_lease_keep_alive(struct api_call *call, const ProtobufCMessage *request)
{
    struct keep_alive *k = call->owner ? call->owner : keep_alive_open(call);
    struct renewal *renewal = k && k->count < RENEWALS_MAX ? calloc(1, sizeof *renewal) : NULL;
    if (!renewal || !budget_take(api_call_account(call), BUDGET_LEASE_RPCS, 1)) {
        free(renewal);
        if (k)
            api_call_abort(call, ETCD_E_TOO_MANY_REQUESTS);
        else
            api_call_finish(call, ETCD_E_TOO_MANY_REQUESTS);
        return;
    }
    renewal->stream = k;
    renewal->revision = keyspace_state(call->keyspace)->revision;
    renewal->rpc.id = ((const Etcdserverpb__LeaseKeepAliveRequest *)request)->id;
    renewal->rpc.renews = true;
    renewal->rpc.done = on_renewed;
    list_init(&renewal->link);
    list_init(&renewal->wait_link);
    list_push_back(&k->renewals, &renewal->link);
    k->count++;
    traffic_count_request(call, nullptr);
    renewal_begin(renewal, false);
}

void service_lease_keep_alive_end(struct api_call *call)
{
    struct keep_alive *k = call->owner;
    if (!k) {
        api_call_finish(call, ETCD_OK);
        return;
    }
    k->has_ended = true;
    keep_alive_advance(k);
}

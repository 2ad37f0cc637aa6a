#include "server/api/admission.h"

#include "proto/pb_arena.h"
#include "rpc.pb-c.h"
#include "server/api/api.h"
#include "server/api/caller.h"
#include "server/api/redirect.h"
#include "server/api/space.h"
#include "state/keyspace/check.h"

/* Allocated in the call's arena. */
struct deferred {
    struct api_call *call;
    const ProtobufCMessage *request;
    struct read read;
};

static bool is_serializable_range(const ProtobufCMessage *request)
{
    return request->descriptor == &etcdserverpb__range_request__descriptor &&
           ((const Etcdserverpb__RangeRequest *)request)->serializable;
}

bool api_is_serializable(const ProtobufCMessage *request)
{
    return request->descriptor == &etcdserverpb__txn_request__descriptor
               ? txn_is_serializable((const Etcdserverpb__TxnRequest *)request)
               : is_serializable_range(request);
}

enum etcd_error api_fence_check(const struct api_call *call)
{
    if (api_redirect_ends_watch(call))
        return ETCD_E_STANDBY;
    if (!node_is_fenced(call->api->options.node) || (call->method->traits & API_IGNORES_FENCE))
        return ETCD_OK;
    return call->checked_request && api_is_serializable(call->checked_request) ? ETCD_OK
                                                                               : ETCD_E_MOVED;
}

/* Whether the call is served from this member's state. */
static bool accesses_keys(const struct api_method *method)
{
    return method->access == API_READS_KEYS || method->access == API_WRITES_KEYS;
}

/* Runs a request that has been authorised. */
static void serve(struct api_call *call, const ProtobufCMessage *request)
{
    if (call->api->options.audit && !api_audit_admits(call, request)) {
        api_call_abort(call, ETCD_E_NO_AUDIT);
        return;
    }
    /* Requests for keys have no string fields. */
    if (!accesses_keys(call->method) && pb_strings_have_nul(request->descriptor, call->message)) {
        api_call_abort(call, ETCD_E_NUL);
        return;
    }
    if (!(call->method->traits & API_USES_QUOTA) || api_has_space(call, request))
        call->method->handle(call, request);
}

/* Fails the call and returns NULL if its arena is full. */
static struct deferred *defer(struct api_call *call, const ProtobufCMessage *request,
                              void (*done)(struct read *read, enum etcd_error error))
{
    struct deferred *d = arena_zalloc(call->arena, sizeof *d);
    if (!d || !arena_copy(call->arena, call->message, &call->message)) {
        api_call_abort(call, ETCD_E_REQUEST_TOO_LARGE);
        return NULL;
    }
    *d = (struct deferred){
        .call = call,
        .request = request,
        .read = { .done = done, .may_overtake = read_needs_no_keys, .caller = call },
    };
    return d;
}

/* ---- waiting for the auth state ---- */

static void refuse(struct api_call *call, enum etcd_error refusal)
{
    call->api->auth_unknown_refused++;
    api_call_abort(call, refusal);
}

static void on_auth_known(struct read *read, enum etcd_error error)
{
    struct deferred *d = LIST_ENTRY(read, struct deferred, read);
    api_wait_end(d->call);
    api_call_on_cancel(d->call, NULL, NULL);
    if (error == ETCD_OK) {
        if (grpc_call_reidentify(d->call->grpc))
            api_admit(d->call, d->request);
        else
            api_call_abort(d->call, ETCD_E_TOO_MANY_REQUESTS);
    } else if (error == ETCD_E_TIMEOUT) {
        refuse(d->call, ETCD_E_AUTH_UNKNOWN);
    } else {
        api_call_abort(d->call, error);
    }
}

static void await_on_cancel(void *owner, struct api_call *call)
{
    struct deferred *d = owner;
    node_cancel_await_auth(call->api->options.node, &d->read);
}

static void await_auth(struct api_call *call, const ProtobufCMessage *request)
{
    if (call->method->traits & API_CLIENT_STREAMS) {
        refuse(call, ETCD_E_AUTH_UNKNOWN);
        return;
    }
    struct deferred *d = defer(call, request, on_auth_known);
    if (!d)
        return;
    api_call_on_cancel(call, await_on_cancel, d);
    slow_raft_wait_begin(call);
    node_await_auth(call->api->options.node, &d->read);
}

/* ---- confirming a denial ---- */

/* Whether the denial could be caused by this member's lag. A standby has no leader to confirm
 * it. */
static bool denial_may_be_stale(const struct api_call *call, const ProtobufCMessage *request,
                                enum etcd_error error)
{
    if (error != ETCD_E_PERMISSION_DENIED &&
        !(error == ETCD_E_INVALID_AUTH_TOKEN && caller_token_is_ahead(call)))
        return false;
    return !api_method_is_stream(call->method) && !is_serializable_range(request) &&
           !call->api->options.standby;
}

/* api_read has repeated the check. */
static void on_confirmed(struct read *read, enum etcd_error error)
{
    struct deferred *d = LIST_ENTRY(read, struct deferred, read);
    api_wait_end(d->call);
    if (error == ETCD_OK)
        serve(d->call, d->request);
    else
        api_call_abort(d->call, error);
}

static void confirm_on_cancel(void *owner, struct api_call *call)
{
    struct deferred *d = owner;
    node_cancel_read(call->api->options.node, &d->read);
}

static void confirm_denial(struct api_call *call, const ProtobufCMessage *request)
{
    struct deferred *d = defer(call, request, on_confirmed);
    if (!d)
        return;
    api_call_on_cancel(call, confirm_on_cancel, d);
    api_read(call, &d->read);
}

/* ---- the decision ---- */

void api_admit(struct api_call *call, const ProtobufCMessage *request)
{
    enum etcd_error error = caller_check_method(call, request);
    if (api_redirects(call)) {
        api_redirect(call);
        return;
    }
    if (error == ETCD_E_AUTH_UNKNOWN) {
        await_auth(call, request);
        return;
    }
    if (error == ETCD_E_NO_AUTH || error == ETCD_E_CORRUPT) {
        refuse(call, error);
        return;
    }
    if (accesses_keys(call->method) && node_has_corrupt_alarm(call->api->options.node)) {
        api_call_abort(call, ETCD_E_CORRUPT);
        return;
    }
    if (error == ETCD_OK)
        error = api_fence_check(call);
    if (call->api->options.audit && api_method_is_stream(call->method))
        api_audit_request(call, request, error); /* the caller is known now */
    if (error == ETCD_OK)
        serve(call, request);
    else if (denial_may_be_stale(call, request, error))
        confirm_denial(call, request);
    else
        api_call_abort(call, error);
}

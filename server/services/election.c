/* v3electionpb.Election: the owner of the oldest key in the queue is the leader, and that key holds
 * the proclaimed value. */
#include "election.pb-c.h"
#include "server/services/handlers.h"
#include "server/services/lock_queue.h"
#include "watch.pb-c.h"

enum { OBSERVE_BYTES_MAX = 1 << 20 }; /* queued for one client */

static const char no_leader_key[] = "\"leader\" field must be provided";

static void reply(struct queue_waiter *p, const ProtobufCMessage *response)
{
    api_call_reply(p->nested.outer, response);
    queue_done(p);
}

/* ---- Campaign ---- */

static void on_elected(struct queue_waiter *p)
{
    V3electionpb__LeaderKey leader = V3ELECTIONPB__LEADER_KEY__INIT;
    V3electionpb__CampaignResponse response = V3ELECTIONPB__CAMPAIGN_RESPONSE__INIT;
    leader.name = (ProtobufCBinaryData){ p->prefix.size - 1, (uint8_t *)(uintptr_t)p->prefix.data };
    leader.key = pb_of_slice(p->key);
    leader.rev = p->revision;
    leader.lease = p->lease;
    response.header = &p->header;
    response.leader = &leader;
    reply(p, &response.base);
}

void service_election_campaign(struct api_call *call, const ProtobufCMessage *request)
{
    const V3electionpb__CampaignRequest *r = (const V3electionpb__CampaignRequest *)request;
    struct queue_waiter *p = queue_waiter_new(call, r->name);
    if (p)
        queue_join(p, r->lease, r->value, on_elected);
}

/* ---- Proclaim, Resign ---- */

static bool on_proclaimed(void *owner, const ProtobufCMessage *result)
{
    struct queue_waiter *p = owner;
    const Etcdserverpb__TxnResponse *r = (const Etcdserverpb__TxnResponse *)result;
    if (!r->succeeded) {
        api_call_abort_unknown(p->nested.outer, "election: not leader");
        return false;
    }
    V3electionpb__ProclaimResponse response = V3ELECTIONPB__PROCLAIM_RESPONSE__INIT;
    response.header = r->header;
    reply(p, &response.base);
    return false;
}

void service_election_proclaim(struct api_call *call, const ProtobufCMessage *request)
{
    const V3electionpb__ProclaimRequest *r = (const V3electionpb__ProclaimRequest *)request;
    if (!r->leader) {
        api_call_abort_unknown(call, no_leader_key);
        return;
    }
    struct queue_waiter *p = queue_waiter_new(call, r->leader->name);
    if (!p)
        return;
    struct queue_txn txn;
    queue_txn_init(&txn, r->leader->key, r->leader->rev);
    queue_txn_put(&txn, r->value, r->leader->lease);
    nested_begin(&p->nested, "/etcdserverpb.KV/Txn", &txn.request.base, on_proclaimed);
}

static bool on_resigned(void *owner, const ProtobufCMessage *result)
{
    V3electionpb__ResignResponse response = V3ELECTIONPB__RESIGN_RESPONSE__INIT;
    response.header = ((const Etcdserverpb__TxnResponse *)result)->header;
    reply(owner, &response.base);
    return false;
}

void service_election_resign(struct api_call *call, const ProtobufCMessage *request)
{
    const V3electionpb__ResignRequest *r = (const V3electionpb__ResignRequest *)request;
    if (!r->leader) {
        api_call_abort_unknown(call, no_leader_key);
        return;
    }
    struct queue_waiter *p = queue_waiter_new(call, r->leader->name);
    if (!p)
        return;
    struct queue_txn txn;
    queue_txn_init(&txn, r->leader->key, r->leader->rev);
    queue_txn_delete(&txn);
    nested_begin(&p->nested, "/etcdserverpb.KV/Txn", &txn.request.base, on_resigned);
}

/* ---- Leader ---- */

static bool on_leader(void *owner, const ProtobufCMessage *result)
{
    struct queue_waiter *p = owner;
    const Etcdserverpb__RangeResponse *r = (const Etcdserverpb__RangeResponse *)result;
    if (r->n_kvs == 0) {
        api_call_abort_unknown(p->nested.outer, "election: no leader");
        return false;
    }
    V3electionpb__LeaderResponse response = V3ELECTIONPB__LEADER_RESPONSE__INIT;
    response.header = r->header;
    response.kv = r->kvs[0];
    reply(p, &response.base);
    return false;
}

void service_election_leader(struct api_call *call, const ProtobufCMessage *request)
{
    struct queue_waiter *p =
        queue_waiter_new(call, ((const V3electionpb__LeaderRequest *)request)->name);
    if (p)
        queue_read_first(p, on_leader);
}

/* ---- Observe: streams the leader, its proclaimed values and its successors ---- */

static bool observe_first(void *owner, const ProtobufCMessage *result);

static void observe_resume(void *owner, struct api_call *call)
{
    (void)call;
    queue_read_first(owner, observe_first);
}

/* Sends one LeaderResponse. Returns false if the nested call has been closed instead. A client that
 * lags skips to the newest value once it has read its queue. */
static bool observe_send(struct queue_waiter *p, Etcdserverpb__ResponseHeader *header,
                         Mvccpb__KeyValue *kv)
{
    V3electionpb__LeaderResponse response = V3ELECTIONPB__LEADER_RESPONSE__INIT;
    response.header = header;
    response.kv = kv;
    struct api_call *call = p->nested.outer;
    if (api_call_waiting_bytes(call) > OBSERVE_BYTES_MAX) {
        nested_close(&p->nested);
        api_call_on_drained(call, observe_resume);
        return false;
    }
    if (api_call_send(call, &response.base))
        return true;
    api_call_abort(call, ETCD_E_TOO_MANY_REQUESTS);
    return false;
}

static void watch(struct queue_waiter *p, ProtobufCBinaryData key, ProtobufCBinaryData end,
                  int64_t revision, bool (*fn)(void *owner, const ProtobufCMessage *result))
{
    Etcdserverpb__WatchCreateRequest create = ETCDSERVERPB__WATCH_CREATE_REQUEST__INIT;
    create.key = key;
    create.range_end = end;
    create.start_revision = revision;
    Etcdserverpb__WatchRequest request = ETCDSERVERPB__WATCH_REQUEST__INIT;
    request.request_union_case = ETCDSERVERPB__WATCH_REQUEST__REQUEST_UNION_CREATE_REQUEST;
    request.create_request = &create;
    nested_begin(&p->nested, "/etcdserverpb.Watch/Watch", &request.base, fn);
}

/* Handles events on the leader's key. If the key is deleted or a compaction cancels the watch,
 * reads the oldest key again. */
static bool on_leader_event(void *owner, const ProtobufCMessage *result)
{
    struct queue_waiter *p = owner;
    const Etcdserverpb__WatchResponse *r = (const Etcdserverpb__WatchResponse *)result;
    bool is_over = r->canceled;
    for (size_t i = 0; i < r->n_events && !is_over; i++) {
        is_over = r->events[i]->type == MVCCPB__EVENT__EVENT_TYPE__DELETE;
        if (!is_over && !observe_send(p, r->header, r->events[i]->kv))
            return false;
    }
    if (is_over)
        queue_read_first(p, observe_first);
    return !is_over;
}

/* A candidate may have appeared, so read the oldest key. */
static bool on_queue_event(void *owner, const ProtobufCMessage *result)
{
    const Etcdserverpb__WatchResponse *r = (const Etcdserverpb__WatchResponse *)result;
    if (r->n_events == 0 && !r->canceled)
        return true;
    queue_read_first(owner, observe_first);
    return false;
}

static bool observe_first(void *owner, const ProtobufCMessage *result)
{
    struct queue_waiter *p = owner;
    const Etcdserverpb__RangeResponse *r = (const Etcdserverpb__RangeResponse *)result;
    int64_t next = r->header->revision + 1;
    if (r->n_kvs == 0) {
        watch(p, pb_of_slice(p->prefix), pb_of_slice(p->end), next, on_queue_event);
        return false;
    }
    if (observe_send(p, r->header, r->kvs[0]))
        watch(p, r->kvs[0]->key, (ProtobufCBinaryData){ 0 }, next, on_leader_event);
    return false;
}

void service_election_observe(struct api_call *call, const ProtobufCMessage *request)
{
    struct queue_waiter *p =
        queue_waiter_new(call, ((const V3electionpb__LeaderRequest *)request)->name);
    if (p)
        queue_read_first(p, observe_first);
}

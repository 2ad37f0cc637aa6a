/* v3lockpb.Lock. The response contains the key, and its header the revision at which the lock was
 * acquired. A client that writes under the lock compares the key's create revision in the same
 * transaction. */
#include "lock.pb-c.h"
#include "server/services/handlers.h"
#include "server/services/lock_queue.h"

static void reply(struct queue_waiter *p, Etcdserverpb__ResponseHeader *header)
{
    V3lockpb__LockResponse response = V3LOCKPB__LOCK_RESPONSE__INIT;
    response.header = header;
    response.key = pb_of_slice(p->key);
    api_call_reply(p->inner.outer, &response.base);
    queue_done(p);
}

static bool on_key_read(void *owner, const ProtobufCMessage *result)
{
    struct queue_waiter *p = owner;
    const Etcdserverpb__RangeResponse *r = (const Etcdserverpb__RangeResponse *)result;
    if (r->n_kvs > 0 && r->kvs[0]->create_revision == p->revision)
        reply(p, r->header);
    else
        api_call_abort_unknown(p->inner.outer, "mutex: session is expired");
    return false;
}

/* No older key is left, but the lease may have expired during the wait. */
static void on_reached(struct queue_waiter *p)
{
    if (!p->has_waited) {
        reply(p, &p->header);
        return;
    }
    Etcdserverpb__RangeRequest request = ETCDSERVERPB__RANGE_REQUEST__INIT;
    request.key = pb_of_slice(p->key);
    inner_begin(&p->inner, "/etcdserverpb.KV/Range", &request.base, on_key_read);
}

void service_lock_lock(struct api_call *call, const ProtobufCMessage *request)
{
    const V3lockpb__LockRequest *r = (const V3lockpb__LockRequest *)request;
    struct queue_waiter *p = queue_waiter_new(call, r->name);
    if (p)
        queue_join(p, r->lease, (ProtobufCBinaryData){ 0 }, on_reached);
}

/* ---- Unlock ---- */

static void unlock_on_cancel(void *owner, struct api_call *call)
{
    (void)call;
    inner_close(owner);
}

static bool on_deleted(void *owner, const ProtobufCMessage *result)
{
    struct inner_call *inner = owner;
    V3lockpb__UnlockResponse response = V3LOCKPB__UNLOCK_RESPONSE__INIT;
    response.header = ((const Etcdserverpb__DeleteRangeResponse *)result)->header;
    api_call_reply(inner->outer, &response.base);
    inner_close(inner);
    return false;
}

void service_lock_unlock(struct api_call *call, const ProtobufCMessage *request)
{
    struct inner_call *inner = arena_alloc(call->arena, sizeof *inner);
    if (!inner) {
        api_call_finish(call, ETCD_E_REQUEST_TOO_LARGE);
        return;
    }
    inner_init(inner, call, inner);
    api_call_on_cancel(call, unlock_on_cancel, inner);
    Etcdserverpb__DeleteRangeRequest delete_range = ETCDSERVERPB__DELETE_RANGE_REQUEST__INIT;
    delete_range.key = ((const V3lockpb__UnlockRequest *)request)->key;
    inner_begin(inner, "/etcdserverpb.KV/DeleteRange", &delete_range.base, on_deleted);
}

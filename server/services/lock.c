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
    api_call_reply(p->nested.outer, &response.base);
    queue_done(p);
}

static bool on_key_read(void *owner, const ProtobufCMessage *result)
{
    struct queue_waiter *p = owner;
    const Etcdserverpb__RangeResponse *r = (const Etcdserverpb__RangeResponse *)result;
    if (r->n_kvs > 0 && r->kvs[0]->create_revision == p->revision)
        reply(p, r->header);
    else
        api_call_abort_unknown(p->nested.outer, "mutex: session is expired");
    return false;
}

/* No older key is left, but the lease may have expired during the wait. */
static void on_acquired(struct queue_waiter *p)
{
    if (!p->has_waited) {
        reply(p, &p->header);
        return;
    }
    Etcdserverpb__RangeRequest request = ETCDSERVERPB__RANGE_REQUEST__INIT;
    request.key = pb_of_slice(p->key);
    nested_begin(&p->nested, "/etcdserverpb.KV/Range", &request.base, on_key_read);
}

void service_lock_lock(struct api_call *call, const ProtobufCMessage *request)
{
    const V3lockpb__LockRequest *r = (const V3lockpb__LockRequest *)request;
    struct queue_waiter *p = queue_waiter_new(call, r->name);
    if (p)
        queue_join(p, r->lease, (ProtobufCBinaryData){ 0 }, on_acquired);
}

/* ---- Unlock ---- */

static void unlock_on_cancel(void *owner, struct api_call *call)
{
    (void)call;
    nested_close(owner);
}

static bool on_deleted(void *owner, const ProtobufCMessage *result)
{
    struct nested_call *nested = owner;
    V3lockpb__UnlockResponse response = V3LOCKPB__UNLOCK_RESPONSE__INIT;
    response.header = ((const Etcdserverpb__DeleteRangeResponse *)result)->header;
    api_call_reply(nested->outer, &response.base);
    nested_close(nested);
    return false;
}

void service_lock_unlock(struct api_call *call, const ProtobufCMessage *request)
{
    struct nested_call *nested = arena_alloc(call->arena, sizeof *nested);
    if (!nested) {
        api_call_finish(call, ETCD_E_REQUEST_TOO_LARGE);
        return;
    }
    nested_init(nested, call, nested);
    api_call_on_cancel(call, unlock_on_cancel, nested);
    Etcdserverpb__DeleteRangeRequest delete_range = ETCDSERVERPB__DELETE_RANGE_REQUEST__INIT;
    delete_range.key = ((const V3lockpb__UnlockRequest *)request)->key;
    nested_begin(nested, "/etcdserverpb.KV/DeleteRange", &delete_range.base, on_deleted);
}

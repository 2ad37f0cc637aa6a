#include "server/services/lock_queue.h"

#include <inttypes.h>
#include <stdlib.h>

#include "base/assert.h"
#include "base/buffer.h"
#include "command.pb-c.h"
#include "lease.pb-c.h"
#include "proto/pb_value.h"
#include "server/api/audit.h"
#include "server/api/caller.h"
#include "server/services/handlers.h"
#include "watch.pb-c.h"

enum { LEASE_TTL_S = 60, LEASE_TEXT_BYTES = 18 }; /* etcd: concurrency/session.go */

#define KV    "/etcdserverpb.KV/"
#define RANGE KV "Range"
#define TXN   KV "Txn"

/* ---- requests ---- */

void queue_txn_init(struct queue_txn *t, ProtobufCBinaryData key, int64_t revision)
{
    etcdserverpb__txn_request__init(&t->request);
    etcdserverpb__compare__init(&t->compare);
    etcdserverpb__request_op__init(&t->ops[0]);
    etcdserverpb__request_op__init(&t->ops[1]);
    t->compare.target = ETCDSERVERPB__COMPARE__COMPARE_TARGET__CREATE;
    t->compare.target_union_case = ETCDSERVERPB__COMPARE__TARGET_UNION_CREATE_REVISION;
    t->compare.create_revision = revision;
    t->compare.key = key;
    t->compares[0] = &t->compare;
    t->success[0] = &t->ops[0];
    t->failure[0] = &t->ops[1];
    t->request.compare = t->compares;
    t->request.n_compare = 1;
    t->request.success = t->success;
    t->request.n_success = 1;
}

void queue_txn_put(struct queue_txn *t, ProtobufCBinaryData value, int64_t lease)
{
    etcdserverpb__put_request__init(&t->put);
    t->put.key = t->compare.key;
    t->put.value = value;
    t->put.lease = lease;
    t->ops[0].request_case = ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_PUT;
    t->ops[0].request_put = &t->put;
}

void queue_txn_delete(struct queue_txn *t)
{
    etcdserverpb__delete_range_request__init(&t->delete_range);
    t->delete_range.key = t->compare.key;
    t->ops[0].request_case = ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_DELETE_RANGE;
    t->ops[0].request_delete_range = &t->delete_range;
}

void queue_txn_else_read(struct queue_txn *t)
{
    etcdserverpb__range_request__init(&t->range);
    t->range.key = t->compare.key;
    t->ops[1].request_case = ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_RANGE;
    t->ops[1].request_range = &t->range;
    t->request.failure = t->failure;
    t->request.n_failure = 1;
}

/* Builds a request for the first or last key of the queue, by create revision. */
static Etcdserverpb__RangeRequest range_of_queue(const struct queue_waiter *p,
                                                 Etcdserverpb__RangeRequest__SortOrder order)
{
    Etcdserverpb__RangeRequest request = ETCDSERVERPB__RANGE_REQUEST__INIT;
    request.key = pb_of_slice(p->prefix);
    request.range_end = pb_of_slice(p->end);
    request.limit = 1;
    request.sort_target = ETCDSERVERPB__RANGE_REQUEST__SORT_TARGET__CREATE;
    request.sort_order = order;
    return request;
}

void queue_read_first(struct queue_waiter *p,
                      bool (*fn)(void *owner, const ProtobufCMessage *response))
{
    Etcdserverpb__RangeRequest request =
        range_of_queue(p, ETCDSERVERPB__RANGE_REQUEST__SORT_ORDER__ASCEND);
    nested_begin(&p->nested, RANGE, &request.base, fn);
}

/* ---- waiting: each waiter watches its predecessor, so a release wakes only one ---- */

static void wait_for_older(struct queue_waiter *p);

static bool on_watch(void *owner, const ProtobufCMessage *response)
{
    struct queue_waiter *p = owner;
    const Etcdserverpb__WatchResponse *r = (const Etcdserverpb__WatchResponse *)response;
    if (r->n_events == 0 && !r->canceled)
        return true;
    wait_for_older(p);
    return false;
}

static void watch_older(struct queue_waiter *p, const Etcdserverpb__RangeResponse *r)
{
    Etcdserverpb__WatchCreateRequest create = ETCDSERVERPB__WATCH_CREATE_REQUEST__INIT;
    Etcdserverpb__WatchCreateRequest__FilterType filter =
        ETCDSERVERPB__WATCH_CREATE_REQUEST__FILTER_TYPE__NOPUT;
    create.key = r->kvs[0]->key;
    create.start_revision = r->header->revision + 1;
    create.filters = &filter;
    create.n_filters = 1;
    Etcdserverpb__WatchRequest request = ETCDSERVERPB__WATCH_REQUEST__INIT;
    request.request_union_case = ETCDSERVERPB__WATCH_REQUEST__REQUEST_UNION_CREATE_REQUEST;
    request.create_request = &create;
    nested_begin(&p->nested, "/etcdserverpb.Watch/Watch", &request.base, on_watch);
}

static bool on_older(void *owner, const ProtobufCMessage *response)
{
    struct queue_waiter *p = owner;
    const Etcdserverpb__RangeResponse *r = (const Etcdserverpb__RangeResponse *)response;
    if (r->n_kvs == 0)
        p->acquired(p);
    else
        watch_older(p, r);
    return false;
}

static void wait_for_older(struct queue_waiter *p)
{
    p->has_waited = true;
    Etcdserverpb__RangeRequest request =
        range_of_queue(p, ETCDSERVERPB__RANGE_REQUEST__SORT_ORDER__DESCEND);
    request.max_create_revision = p->revision - 1;
    nested_begin(&p->nested, RANGE, &request.base, on_older);
}

/* ---- joining ---- */

static bool on_value_put(void *owner, const ProtobufCMessage *response)
{
    struct queue_waiter *p = owner;
    const Etcdserverpb__TxnResponse *r = (const Etcdserverpb__TxnResponse *)response;
    if (!r->succeeded) {
        api_call_abort_unknown(p->nested.outer, "election: not leader");
        return false;
    }
    p->owned_revision = r->header->revision;
    wait_for_older(p);
    return false;
}

/* Updates the value of the key that the lease already had in the queue. */
static void value_put(struct queue_waiter *p)
{
    struct queue_txn txn;
    queue_txn_init(&txn, pb_of_slice(p->key), p->revision);
    queue_txn_put(&txn, pb_of_slice(p->value), p->lease);
    nested_begin(&p->nested, TXN, &txn.request.base, on_value_put);
}

static bool on_first(void *owner, const ProtobufCMessage *response)
{
    struct queue_waiter *p = owner;
    const Etcdserverpb__RangeResponse *r = (const Etcdserverpb__RangeResponse *)response;
    p->header = *r->header; /* an older key may have been deleted since ours was put */
    if (r->n_kvs > 0 && r->kvs[0]->create_revision == p->revision)
        p->acquired(p);
    else
        wait_for_older(p);
    return false;
}

/* Checks whether our key is the oldest. This is separate from the transaction that put the key, or
 * every member would read the whole queue during apply. This member has applied the put, so a
 * serializable read is enough. */
static void check_if_first(struct queue_waiter *p)
{
    Etcdserverpb__RangeRequest request =
        range_of_queue(p, ETCDSERVERPB__RANGE_REQUEST__SORT_ORDER__ASCEND);
    request.serializable = true;
    nested_begin(&p->nested, RANGE, &request.base, on_first);
}

static bool on_joined(void *owner, const ProtobufCMessage *response)
{
    struct queue_waiter *p = owner;
    const Etcdserverpb__TxnResponse *r = (const Etcdserverpb__TxnResponse *)response;
    if (p->nested.outer->user.size == 0)
        caller_set_user(p->nested.outer); /* a lagging member may have missed the login */
    p->header = *r->header;
    p->revision = r->header->revision;
    p->owned_revision = r->header->revision;
    if (!r->succeeded) {
        const Mvccpb__KeyValue *kv = r->responses[0]->response_range->kvs[0];
        p->revision = kv->create_revision;
        p->owned_revision = kv->lease == p->lease ? kv->mod_revision : 0;
        if (!slice_equal(slice_of_pb(kv->value), p->value)) {
            value_put(p);
            return false;
        }
    }
    check_if_first(p);
    return false;
}

static void join(struct queue_waiter *p)
{
    /* Format the lease ID as Go does, so that the key matches those of etcd's clients. */
    bool is_negative = p->lease < 0;
    uint64_t number = is_negative ? -(uint64_t)p->lease : (uint64_t)p->lease;
    char *suffix = (char *)p->storage + p->end.size + p->prefix.size;
    struct buffer text = buffer_text(suffix, LEASE_TEXT_BYTES);
    buffer_add_format(&text, "%s%" PRIx64, is_negative ? "-" : "", number);
    p->key = slice_of(p->prefix.data, p->prefix.size + text.size);
    struct queue_txn txn;
    queue_txn_init(&txn, pb_of_slice(p->key), 0);
    queue_txn_put(&txn, pb_of_slice(p->value), p->lease);
    queue_txn_else_read(&txn);
    nested_begin(&p->nested, TXN, &txn.request.base, on_joined);
}

static bool on_granted(void *owner, const ProtobufCMessage *response)
{
    struct queue_waiter *p = owner;
    p->lease = ((const Etcdserverpb__LeaseGrantResponse *)response)->id;
    join(p);
    return false;
}

void queue_join(struct queue_waiter *p, int64_t lease, ProtobufCBinaryData value,
                void (*acquired)(struct queue_waiter *waiter))
{
    p->lease = lease;
    p->value = slice_of_pb(value);
    p->acquired = acquired;
    if (lease != 0) {
        join(p);
        return;
    }
    Etcdserverpb__LeaseGrantRequest request = ETCDSERVERPB__LEASE_GRANT_REQUEST__INIT;
    request.ttl = LEASE_TTL_S;
    nested_begin(&p->nested, "/etcdserverpb.Lease/LeaseGrant", &request.base, on_granted);
}

/* ---- cleanup ---- */

/* Deletes the key of a call that has ended. The caller controls its size and timing, so it is
 * scheduled, charged, paced and audited like any other write by that caller. */
struct cleanup {
    struct request request;
    struct queue_txn txn;
    struct arena arena;            /* for the reply */
    struct buffer bytes;           /* exactly sized for the command, the key and the user names */
    struct budget_detached charge; /* of BUDGET_WRITES */
    struct budget_detached memory; /* of BUDGET_REQUEST_BYTES */
    struct api_audit_detached audit;
};

/* This may exceed the budget, but only by a bounded amount: the transaction and its command hold
 * three copies of the name, and the call that is ending releases as many. */
static void cleanup_charge_memory(struct cleanup *d, struct budget_account *account)
{
    uint64_t bytes = 0;
    budget_adjust(account, BUDGET_REQUEST_BYTES, &bytes, d->bytes.size);
    budget_detach(&d->memory, account, BUDGET_REQUEST_BYTES, bytes);
}

static void cleanup_free(struct cleanup *d)
{
    budget_detached_release(&d->charge, 1);
    budget_detached_release(&d->memory, d->memory.amount);
    arena_done(&d->arena);
    free(d->bytes.data);
    free(d);
}

/* If the delete failed, the key expires with its lease. */
static void on_cleaned_up(struct request *request)
{
    struct cleanup *d = LIST_ENTRY(request, struct cleanup, request);
    const struct command_reply *reply = &request->reply;
    api_audit_detached_end(&d->audit, reply->error,
                           reply->error == ETCD_OK ? reply->txn->header->revision : 0);
    cleanup_free(d);
}

void queue_done(struct queue_waiter *p)
{
    nested_close(&p->nested);
}

/* The cleanup skips the permission check, so it must not delete anything written after the caller's
 * last write. */
static void cleanup_txn_init(struct queue_txn *t, struct slice key, int64_t owned_revision)
{
    queue_txn_init(t, pb_of_slice(key), 0);
    t->compare.target = ETCDSERVERPB__COMPARE__COMPARE_TARGET__MOD;
    t->compare.target_union_case = ETCDSERVERPB__COMPARE__TARGET_UNION_MOD_REVISION;
    t->compare.mod_revision = owned_revision;
    queue_txn_delete(t);
}

static struct slice cleanup_copy(struct cleanup *d, struct slice bytes)
{
    ASSERT(buffer_add(&d->bytes, bytes));
    return slice_of(d->bytes.data + d->bytes.size - bytes.size, bytes.size);
}

/* Returns false if memory is short or the audit log has no space for the record. */
static bool cleanup_prepare(struct cleanup *d, const struct queue_waiter *p, struct api_call *call)
{
    struct slice audited_user = api_call_user(call);
    caller_attribute(call, &d->request);
    if (d->request.auth_epoch != 0) /* 0 is the control socket */
        d->request.auth_epoch = AUTH_EPOCH_EXEMPT;
    cleanup_txn_init(&d->txn, p->key, p->owned_revision);
    Holdfastpb__Command command = PB_COMMAND(TXN, txn, &d->txn.request);
    size_t command_bytes = holdfastpb__command__get_packed_size(&command);
    size_t size = command_bytes + p->key.size + audited_user.size + d->request.user.size;
    d->bytes = buffer_fixed(malloc(size), size);
    if (!d->bytes.data)
        return false;
    holdfastpb__command__pack(&command, buffer_extend(&d->bytes, command_bytes));
    d->request.command = buffer_slice(&d->bytes);
    d->request.user = cleanup_copy(d, d->request.user);
    audited_user = cleanup_copy(d, audited_user);
    cleanup_txn_init(&d->txn, cleanup_copy(d, p->key), p->owned_revision); /* for the audit log */
    d->request.cost = keyspace_command_cost(&command);
    d->request.reply.arena = &d->arena;
    d->request.done = on_cleaned_up;
    return api_audit_detach(&d->audit, call, audited_user, TXN, &d->txn.request.base);
}

static void on_cancel(void *owner, struct api_call *call)
{
    struct queue_waiter *p = owner;
    struct services *s = services_of(call);
    nested_close(&p->nested);
    struct cleanup *d = p->owned_revision > 0 ? calloc(1, sizeof *d) : NULL;
    if (!d)
        return;
    struct budget_account *account = api_call_account(call);
    arena_init(&d->arena, s->api.options.request_bytes_max * 4);
    bool is_charged = budget_take(account, BUDGET_WRITES, 1);
    if (is_charged)
        budget_detach(&d->charge, account, BUDGET_WRITES, 1);
    if (!is_charged || !cleanup_prepare(d, p, call)) {
        s->lock_cleanups_refused++;
        cleanup_free(d);
        return;
    }
    cleanup_charge_memory(d, account);
    node_submit(s->api.options.node, &d->request);
}

/* ---- creation ---- */

struct queue_waiter *queue_waiter_new(struct api_call *call, ProtobufCBinaryData name)
{
    size_t prefix_bytes = name.len + 1;
    size_t copied_bytes = 2 * prefix_bytes + LEASE_TEXT_BYTES;
    struct queue_waiter *p = arena_alloc(call->arena, sizeof *p + copied_bytes);
    if (!p) {
        api_call_finish(call, ETCD_E_REQUEST_TOO_LARGE);
        return NULL;
    }
    *p = (struct queue_waiter){ .has_waited = false };
    nested_init(&p->nested, call, p);
    uint8_t *end = p->storage;
    uint8_t *prefix = end + prefix_bytes;
    if (name.len > 0) {
        memcpy(end, name.data, name.len);
        memcpy(prefix, name.data, name.len);
    }
    prefix[name.len] = '/';
    end[name.len] = '/' + 1;
    p->prefix = slice_of(prefix, prefix_bytes);
    p->end = slice_of(end, prefix_bytes);
    api_call_on_cancel(call, on_cancel, p);
    return p;
}

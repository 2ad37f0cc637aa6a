#include "tools/ctl/backup/revert.h"

#include "lease.pb-c.h"
#include "proto/etcd_error.h"

Etcdserverpb__TxnResponse *revert_send(struct revert_writer *w,
                                       const Etcdserverpb__TxnRequest *request, struct arena *arena,
                                       struct client_error *ret_why)
{
    if (!w->is_unmarked) {
        void *response = client_ask(w->client, &client_repair, &request->base, arena, ret_why);
        w->is_unmarked =
            response == NULL &&
            (ret_why->code == GRPC_UNIMPLEMENTED || ret_why->code == GRPC_PERMISSION_DENIED ||
             strcmp(ret_why->message, etcd_error_text(ETCD_E_NOT_CAPABLE)) == 0);
        if (!w->is_unmarked)
            return response;
    }
    return client_ask(w->client, &client_kv_txn, &request->base, arena, ret_why);
}

bool revert_writer_probe(struct revert_writer *w, struct ctl_error *ret_error)
{
    CTL_ARENA(arena);
    const Etcdserverpb__TxnRequest request = ETCDSERVERPB__TXN_REQUEST__INIT;
    struct client_error why;
    return revert_send(w, &request, &arena, &why) != NULL || ctl_error_of_call(&why, ret_error);
}

bool revert_lacks_lease(const struct client_error *why)
{
    return strcmp(why->message, etcd_error_text(ETCD_E_LEASE_NOT_FOUND)) == 0;
}

bool revert_lease_read(struct client *client, int64_t lease, bool *ret_has_ended,
                       struct ctl_error *ret_error)
{
    CTL_ARENA(arena);
    Etcdserverpb__LeaseTimeToLiveRequest request = ETCDSERVERPB__LEASE_TIME_TO_LIVE_REQUEST__INIT;
    request.id = lease;
    const Etcdserverpb__LeaseTimeToLiveResponse *response =
        ctl_ask(client, &client_lease_time_to_live, &request.base, &arena, ret_error);
    *ret_has_ended = response != NULL && response->ttl < 0;
    return response != NULL;
}

static bool fail_incomplete(struct ctl_error *ret_error)
{
    return ctl_fail(ret_error, CTL_EXIT_ERROR, "the server's response is incomplete");
}

/* Sends a transaction that only reads. Returns a complete response, or NULL. */
static Etcdserverpb__TxnResponse *txn_call(struct client *client,
                                           const Etcdserverpb__TxnRequest *request,
                                           struct arena *arena, struct ctl_error *ret_error)
{
    struct client_method method = client_kv_txn;
    method.reads_only = true;
    Etcdserverpb__TxnResponse *response =
        ctl_ask(client, &method, &request->base, arena, ret_error);
    if (response == NULL ||
        (response->header != NULL && response->n_responses == request->n_success))
        return response;
    fail_incomplete(ret_error);
    return NULL;
}

/* An empty transaction is serializable, so a standby, a fenced cluster or a member that is behind
 * would answer it. One that nests an empty transaction goes through the log. */
bool revert_cluster_read(struct client *client, struct revert_cluster *ret_cluster,
                         struct ctl_error *ret_error)
{
    CTL_ARENA(arena);
    Etcdserverpb__TxnRequest empty = ETCDSERVERPB__TXN_REQUEST__INIT, request = empty;
    Etcdserverpb__RequestOp op = ETCDSERVERPB__REQUEST_OP__INIT, *ops = &op;
    op.request_case = ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_TXN;
    op.request_txn = &empty;
    request.success = &ops;
    request.n_success = 1;
    Etcdserverpb__TxnResponse *response = txn_call(client, &request, &arena, ret_error);
    if (response == NULL)
        return false;
    *ret_cluster =
        (struct revert_cluster){ response->header->cluster_id, response->header->revision };
    return true;
}

/* Returns how many items fit in a transaction, where a key is in both a compare and a put. */
static size_t batch_count(const struct revert_item *items, size_t count)
{
    size_t taken = 0;
    for (size_t bytes = 0; taken < count && taken < REVERT_BATCH_KEYS; taken++) {
        bytes += 2 * items[taken].key.size + items[taken].value.size;
        if (taken > 0 && bytes > REVERT_BATCH_BYTES)
            break;
    }
    return taken;
}

/* ---- reading ---- */

static bool batch_read(struct client *client, struct revert_item *items, size_t count,
                       struct ctl_error *ret_error)
{
    CTL_ARENA(arena);
    Etcdserverpb__RangeRequest gets[REVERT_BATCH_KEYS];
    Etcdserverpb__RequestOp ops[REVERT_BATCH_KEYS], *op_list[REVERT_BATCH_KEYS];
    Etcdserverpb__TxnRequest request = ETCDSERVERPB__TXN_REQUEST__INIT;
    for (size_t i = 0; i < count; i++) {
        etcdserverpb__range_request__init(&gets[i]);
        gets[i].key = pb_of_slice(items[i].key);
        etcdserverpb__request_op__init(&ops[i]);
        ops[i].request_case = ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_RANGE;
        ops[i].request_range = &gets[i];
        op_list[i] = &ops[i];
    }
    request.success = op_list;
    request.n_success = count;
    Etcdserverpb__TxnResponse *response = txn_call(client, &request, &arena, ret_error);
    if (response == NULL)
        return false;
    for (size_t i = 0; i < count; i++) {
        const Etcdserverpb__RangeResponse *got = response->responses[i]->response_range;
        const Mvccpb__KeyValue *live = got != NULL && got->n_kvs > 0 ? got->kvs[0] : NULL;
        items[i].live_revision = live ? live->mod_revision : 0;
        items[i].live_lease = live ? live->lease : 0;
        items[i].is_same = live && slice_equal(slice_of_pb(live->value), items[i].value);
    }
    return true;
}

bool revert_read(struct client *client, struct revert_item *items, size_t count,
                 struct ctl_error *ret_error)
{
    for (size_t at = 0, taken; at < count; at += taken) {
        taken = batch_count(items + at, count - at);
        if (!batch_read(client, items + at, taken, ret_error))
            return false;
    }
    return true;
}

/* ---- writing ---- */

struct batch {
    Etcdserverpb__TxnRequest request;
    Etcdserverpb__Compare compares[REVERT_BATCH_KEYS + 1], *compare_list[REVERT_BATCH_KEYS + 1];
    Etcdserverpb__PutRequest puts[REVERT_BATCH_KEYS];
    Etcdserverpb__RequestOp ops[REVERT_BATCH_KEYS], *op_list[REVERT_BATCH_KEYS];
};

static void compare_add(struct batch *b, const struct revert_item *item)
{
    Etcdserverpb__Compare *compare = &b->compares[b->request.n_compare];
    b->compare_list[b->request.n_compare++] = compare;
    etcdserverpb__compare__init(compare);
    compare->key = pb_of_slice(item->key);
    compare->result = ETCDSERVERPB__COMPARE__COMPARE_RESULT__EQUAL;
    compare->target = ETCDSERVERPB__COMPARE__COMPARE_TARGET__MOD;
    compare->target_union_case = ETCDSERVERPB__COMPARE__TARGET_UNION_MOD_REVISION;
    compare->mod_revision = item->live_revision;
}

static void put_add(struct batch *b, const struct revert_item *item)
{
    size_t i = b->request.n_success++;
    compare_add(b, item);
    etcdserverpb__put_request__init(&b->puts[i]);
    b->puts[i].key = pb_of_slice(item->key);
    b->puts[i].value = pb_of_slice(item->value);
    b->puts[i].lease = item->lease;
    etcdserverpb__request_op__init(&b->ops[i]);
    b->ops[i].request_case = ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_PUT;
    b->ops[i].request_put = &b->puts[i];
    b->op_list[i] = &b->ops[i];
}

bool revert_write_together(struct revert_writer *w, struct revert_item *items, size_t count,
                           const struct revert_item *guard, bool *ret_is_put,
                           struct ctl_error *ret_error)
{
    CTL_ARENA(arena);
    struct batch b = { .request = ETCDSERVERPB__TXN_REQUEST__INIT };
    ASSERT(count <= REVERT_BATCH_KEYS);
    b.request.compare = b.compare_list;
    b.request.success = b.op_list;
    for (size_t i = 0; i < count; i++)
        if (items[i].is_wanted)
            put_add(&b, &items[i]);
    if (guard != NULL)
        compare_add(&b, guard);
    *ret_is_put = true;
    if (b.request.n_success == 0)
        return true;
    struct client_error why;
    Etcdserverpb__TxnResponse *response = revert_send(w, &b.request, &arena, &why);
    *ret_is_put = response != NULL && response->succeeded;
    if (response == NULL && count == 1 && revert_lacks_lease(&why)) {
        items->has_expired = true;
        items->is_wanted = false;
    }
    if (response == NULL)
        return revert_lacks_lease(&why) || ctl_error_of_call(&why, ret_error);
    if (response->header == NULL)
        return fail_incomplete(ret_error);
    for (size_t i = 0; i < count && response->succeeded; i++)
        items[i].put_revision = items[i].is_wanted ? response->header->revision : 0;
    return true;
}

/* A batch that conflicts with a client's write, or with the end of a lease, is repeated key by key.
 */
bool revert_write(struct revert_writer *w, struct revert_item *items, size_t count,
                  struct ctl_error *ret_error)
{
    for (size_t at = 0, taken; at < count; at += taken) {
        bool is_whole, is_put;
        taken = batch_count(items + at, count - at);
        if (!revert_write_together(w, items + at, taken, NULL, &is_whole, ret_error))
            return false;
        for (size_t i = at; i < at + taken && !is_whole; i++)
            if (!revert_write_together(w, items + i, 1, NULL, &is_put, ret_error))
                return false;
    }
    return true;
}

#include "tools/ctl/undo/revert.h"

/* Returns a response that has a header, or NULL. */
static Etcdserverpb__TxnResponse *txn_call(struct client *client,
                                           const Etcdserverpb__TxnRequest *request,
                                           struct arena *arena, struct ctl_error *ret_error)
{
    struct client_method method = client_kv_txn;
    struct client_error why;
    method.reads_only = request->n_compare == 0;
    Etcdserverpb__TxnResponse *response = client_ask(client, &method, &request->base, arena, &why);
    if (!response) {
        ctl_error_of_call(&why, ret_error);
        if (why.code == GRPC_OUT_OF_RANGE)
            error_set(&ret_error->cause,
                      "the cluster was compacted during the restore, so it is unknown which keys "
                      "clients have deleted; run the command again to restore the rest");
        return NULL;
    }
    if (response->header != NULL &&
        (!method.reads_only || response->n_responses == request->n_success))
        return response;
    ctl_fail(ret_error, CTL_EXIT_ERROR, "the server's response is incomplete");
    return NULL;
}

bool revert_cluster_read(struct client *client, struct revert_cluster *ret_cluster,
                         struct ctl_error *ret_error)
{
    CTL_ARENA(arena);
    const Etcdserverpb__TxnRequest request = ETCDSERVERPB__TXN_REQUEST__INIT;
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

static bool batch_read(struct client *client, int64_t revision, struct revert_item *items,
                       size_t count, struct ctl_error *ret_error)
{
    CTL_ARENA(arena);
    Etcdserverpb__RangeRequest gets[REVERT_BATCH_KEYS];
    Etcdserverpb__RequestOp ops[REVERT_BATCH_KEYS], *op_list[REVERT_BATCH_KEYS];
    Etcdserverpb__TxnRequest request = ETCDSERVERPB__TXN_REQUEST__INIT;
    for (size_t i = 0; i < count; i++) {
        etcdserverpb__range_request__init(&gets[i]);
        gets[i].key = pb_of_slice(items[i].key);
        gets[i].revision = revision;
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
        items[i].is_same = live && slice_equal(slice_of_pb(live->value), items[i].value);
    }
    return true;
}

bool revert_read(struct client *client, int64_t revision, struct revert_item *items, size_t count,
                 struct ctl_error *ret_error)
{
    for (size_t at = 0, taken; at < count; at += taken) {
        taken = batch_count(items + at, count - at);
        if (!batch_read(client, revision, items + at, taken, ret_error))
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
    etcdserverpb__request_op__init(&b->ops[i]);
    b->ops[i].request_case = ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_PUT;
    b->ops[i].request_put = &b->puts[i];
    b->op_list[i] = &b->ops[i];
}

bool revert_write_together(struct client *client, struct revert_item *items, size_t count,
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
    Etcdserverpb__TxnResponse *response = txn_call(client, &b.request, &arena, ret_error);
    if (response == NULL)
        return false;
    *ret_is_put = response->succeeded;
    for (size_t i = 0; i < count && response->succeeded; i++)
        items[i].put_revision = items[i].is_wanted ? response->header->revision : 0;
    return true;
}

/* A batch that conflicts with a client's write is repeated key by key. */
bool revert_write(struct client *client, struct revert_item *items, size_t count,
                  struct ctl_error *ret_error)
{
    for (size_t at = 0, taken; at < count; at += taken) {
        bool is_whole, is_put;
        taken = batch_count(items + at, count - at);
        if (!revert_write_together(client, items + at, taken, NULL, &is_whole, ret_error))
            return false;
        for (size_t i = at; i < at + taken && !is_whole; i++)
            if (!revert_write_together(client, items + i, 1, NULL, &is_put, ret_error))
                return false;
    }
    return true;
}

#include "jepsen/load/kv.h"

#include <string.h>

#include "base/assert.h"

static ProtobufCBinaryData bytes_of(const char *text)
{
    /* protobuf-c takes a non-const pointer, but only reads through it. */
    return (ProtobufCBinaryData){ .len = strlen(text), .data = (uint8_t *)(uintptr_t)text };
}

void response_free(void *response)
{
    if (response)
        protobuf_c_message_free_unpacked(response, NULL);
}

/* ---- transactions ---- */

void txn_begin(struct txn *t)
{
    t->request = (Etcdserverpb__TxnRequest)ETCDSERVERPB__TXN_REQUEST__INIT;
    t->request.compare = t->compare_list;
    t->request.success = t->op_list;
}

static Etcdserverpb__Compare *txn_if(struct txn *t, const char *key)
{
    size_t i = t->request.n_compare++;
    ASSERT(i < TXN_STEPS_MAX);
    t->compares[i] = (Etcdserverpb__Compare)ETCDSERVERPB__COMPARE__INIT;
    t->compares[i].key = bytes_of(key);
    t->compares[i].result = ETCDSERVERPB__COMPARE__COMPARE_RESULT__EQUAL;
    t->compare_list[i] = &t->compares[i];
    return t->compare_list[i];
}

void txn_if_value(struct txn *t, const char *key, const char *value)
{
    Etcdserverpb__Compare *c = txn_if(t, key);
    c->target = ETCDSERVERPB__COMPARE__COMPARE_TARGET__VALUE;
    c->target_union_case = ETCDSERVERPB__COMPARE__TARGET_UNION_VALUE;
    c->value = bytes_of(value);
}

void txn_if_mod(struct txn *t, const char *key, int64_t mod_revision)
{
    Etcdserverpb__Compare *c = txn_if(t, key);
    c->target = ETCDSERVERPB__COMPARE__COMPARE_TARGET__MOD;
    c->target_union_case = ETCDSERVERPB__COMPARE__TARGET_UNION_MOD_REVISION;
    c->mod_revision = mod_revision;
}

void txn_if_create(struct txn *t, const char *key, int64_t create_revision)
{
    Etcdserverpb__Compare *c = txn_if(t, key);
    c->target = ETCDSERVERPB__COMPARE__COMPARE_TARGET__CREATE;
    c->target_union_case = ETCDSERVERPB__COMPARE__TARGET_UNION_CREATE_REVISION;
    c->create_revision = create_revision;
}

static size_t txn_step(struct txn *t)
{
    size_t i = t->request.n_success++;
    ASSERT(i < TXN_STEPS_MAX);
    t->ops[i] = (Etcdserverpb__RequestOp)ETCDSERVERPB__REQUEST_OP__INIT;
    t->op_list[i] = &t->ops[i];
    return i;
}

void txn_get(struct txn *t, const char *key)
{
    size_t i = txn_step(t);
    t->gets[i] = (Etcdserverpb__RangeRequest)ETCDSERVERPB__RANGE_REQUEST__INIT;
    t->gets[i].key = bytes_of(key);
    t->ops[i].request_case = ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_RANGE;
    t->ops[i].request_range = &t->gets[i];
}

void txn_put(struct txn *t, const char *key, const char *value)
{
    size_t i = txn_step(t);
    t->puts[i] = (Etcdserverpb__PutRequest)ETCDSERVERPB__PUT_REQUEST__INIT;
    t->puts[i].key = bytes_of(key);
    t->puts[i].value = bytes_of(value);
    t->ops[i].request_case = ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_PUT;
    t->ops[i].request_put = &t->puts[i];
}

void txn_delete(struct txn *t, const char *key)
{
    size_t i = txn_step(t);
    t->deletes[i] = (Etcdserverpb__DeleteRangeRequest)ETCDSERVERPB__DELETE_RANGE_REQUEST__INIT;
    t->deletes[i].key = bytes_of(key);
    t->ops[i].request_case = ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_DELETE_RANGE;
    t->ops[i].request_delete_range = &t->deletes[i];
}

Etcdserverpb__TxnResponse *txn_run(struct worker *w, struct txn *t, struct client_error *ret_error)
{
    ProtobufCMessage *response = NULL;
    if (!client_call(w->client, &client_kv_txn, &t->request.base, &response, ret_error))
        return NULL;
    return (Etcdserverpb__TxnResponse *)response;
}

const Mvccpb__KeyValue *txn_found(const Etcdserverpb__TxnResponse *response, size_t i)
{
    ASSERT(i < response->n_responses);
    const Etcdserverpb__ResponseOp *op = response->responses[i];
    ASSERT(op->response_case == ETCDSERVERPB__RESPONSE_OP__RESPONSE_RESPONSE_RANGE);
    return op->response_range->n_kvs > 0 ? op->response_range->kvs[0] : NULL;
}

/* ---- one key, or a range ---- */

Etcdserverpb__PutResponse *kv_put(struct worker *w, const char *key, const char *value,
                                  int64_t lease, struct client_error *ret_error)
{
    Etcdserverpb__PutRequest request = ETCDSERVERPB__PUT_REQUEST__INIT;
    ProtobufCMessage *response = NULL;
    request.key = bytes_of(key);
    request.value = bytes_of(value);
    request.lease = lease;
    if (!client_call(w->client, &client_kv_put, &request.base, &response, ret_error))
        return NULL;
    return (Etcdserverpb__PutResponse *)response;
}

static Etcdserverpb__RangeResponse *range_run(struct worker *w, Etcdserverpb__RangeRequest *request,
                                              const char *key, const char *end,
                                              struct client_error *ret_error)
{
    ProtobufCMessage *response = NULL;
    request->key = bytes_of(key);
    if (end)
        request->range_end = bytes_of(end);
    if (!client_call(w->client, &client_kv_range, &request->base, &response, ret_error))
        return NULL;
    return (Etcdserverpb__RangeResponse *)response;
}

Etcdserverpb__RangeResponse *kv_range(struct worker *w, const char *key, const char *end,
                                      struct client_error *ret_error)
{
    Etcdserverpb__RangeRequest request = ETCDSERVERPB__RANGE_REQUEST__INIT;
    return range_run(w, &request, key, end, ret_error);
}

Etcdserverpb__RangeResponse *kv_oldest(struct worker *w, const char *key, const char *end,
                                       struct client_error *ret_error)
{
    Etcdserverpb__RangeRequest request = ETCDSERVERPB__RANGE_REQUEST__INIT;
    request.limit = 1;
    request.sort_order = ETCDSERVERPB__RANGE_REQUEST__SORT_ORDER__ASCEND;
    request.sort_target = ETCDSERVERPB__RANGE_REQUEST__SORT_TARGET__CREATE;
    return range_run(w, &request, key, end, ret_error);
}

/* ---- complete operations ---- */

bool op_txn(struct worker *w, const char *f, struct txn *t)
{
    struct client_error error;
    op_invoke(w, f);
    Etcdserverpb__TxnResponse *r = txn_run(w, t, &error);
    bool is_done = r && r->succeeded;
    if (r)
        op_end(w, is_done ? OP_OK : OP_FAIL, r->header->revision);
    else
        op_end_failed(w, &error);
    response_free(r);
    return is_done;
}

bool op_put(struct worker *w, const char *f, const char *key, const char *value)
{
    struct client_error error;
    op_invoke(w, f);
    Etcdserverpb__PutResponse *r = kv_put(w, key, value, 0, &error);
    bool is_done = r != NULL;
    if (r)
        op_end(w, OP_OK, r->header->revision);
    else
        op_end_failed(w, &error);
    response_free(r);
    return is_done;
}

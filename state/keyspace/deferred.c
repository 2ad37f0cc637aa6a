#include "state/keyspace/deferred.h"

bool deferred_add(struct deferred_ops *list, struct arena *arena, struct deferred_op op)
{
    ASSERT(list->count <= op.op && op.op < list->op_count);
    if (!list->items)
        list->items = arena_alloc(arena, (list->op_count - op.op) * sizeof op);
    if (!list->items)
        return false;
    list->items[list->count++] = op;
    return true;
}

bool deferred_move(struct deferred_ops *list, struct arena *to)
{
    size_t bytes = list->count * sizeof *list->items;
    if (bytes == 0)
        return true;
    struct deferred_op *items = arena_alloc(to, bytes);
    if (!items)
        return false;
    list->items = memcpy(items, list->items, bytes);
    return true;
}

Etcdserverpb__RangeResponse *deferred_range(struct arena *arena, int64_t revision)
{
    Etcdserverpb__RangeResponse *response = arena_alloc(arena, sizeof *response);
    Etcdserverpb__ResponseHeader *header = range_header(arena, revision);
    if (!response || !header)
        return NULL;
    etcdserverpb__range_response__init(response);
    response->header = header;
    return response;
}

/* Without `items`, this only counts the operations. */
struct stripping {
    struct deferred_ops list;
    struct deferred_ops earlier; /* those that apply has deferred, and that are still ahead */
    uint32_t changes;
};

/* Returns whether the operation's results are to be removed. */
static bool strip_next(struct stripping *s, bool has_results, uint32_t changes)
{
    bool was_deferred = s->earlier.count > 0 && s->earlier.items->op == s->list.op_count;
    if (was_deferred) {
        s->earlier.items++;
        s->earlier.count--;
    }
    bool strips = (has_results || was_deferred) && s->list.items;
    if (strips)
        s->list.items[s->list.count++] = (struct deferred_op){ s->list.op_count, s->changes };
    s->list.op_count++;
    s->changes += changes;
    return strips;
}

static void strip(struct stripping *s, ProtobufCMessage *response)
{
    if (response->descriptor == &etcdserverpb__range_response__descriptor) {
        Etcdserverpb__RangeResponse *range = (Etcdserverpb__RangeResponse *)response;
        if (strip_next(s, range->n_kvs > 0, 0))
            range->n_kvs = 0;
    } else if (response->descriptor == &etcdserverpb__put_response__descriptor) {
        Etcdserverpb__PutResponse *put = (Etcdserverpb__PutResponse *)response;
        if (strip_next(s, put->prev_kv != NULL, 1))
            put->prev_kv = NULL;
    } else if (response->descriptor == &etcdserverpb__delete_range_response__descriptor) {
        Etcdserverpb__DeleteRangeResponse *deleted = (Etcdserverpb__DeleteRangeResponse *)response;
        if (strip_next(s, deleted->n_prev_kvs > 0, (uint32_t)deleted->deleted))
            deleted->n_prev_kvs = 0;
    } else if (response->descriptor == &etcdserverpb__txn_response__descriptor) {
        Etcdserverpb__TxnResponse *txn = (Etcdserverpb__TxnResponse *)response;
        for (size_t i = 0; i < txn->n_responses; i++) {
            /* The members of the union are all messages. */
            if (txn->responses[i]->response_case != ETCDSERVERPB__RESPONSE_OP__RESPONSE__NOT_SET)
                strip(s, (ProtobufCMessage *)txn->responses[i]->response_txn);
        }
    }
}

bool deferred_strip(ProtobufCMessage *response, struct arena *arena, struct deferred_ops *list)
{
    struct stripping s = { 0 };
    strip(&s, response);
    struct deferred_op *items = arena_alloc(arena, (s.list.op_count + 1) * sizeof *items);
    if (!items)
        return false;
    s = (struct stripping){ .list.items = items, .earlier = *list };
    strip(&s, response);
    *list = s.list;
    return true;
}

/* Operations are visited in reverse order, so that it is known whether changes follow each one. */
struct completion {
    struct range_context context;
    struct deferred_ops left; /* the operations that have not been visited yet */
    bool changes_follow;      /* after the operation that is being completed */
    enum range_outcome outcome;
    enum kv_err kv_err;
};

/* Pops the last operation; call once for each. Returns false if it was not deferred. */
static bool take_last(struct completion *c, uint32_t *ret_changes)
{
    struct deferred_ops *left = &c->left;
    left->op_count--;
    if (left->count == 0 || left->items[left->count - 1].op != left->op_count)
        return false;
    *ret_changes = left->items[--left->count].changes;
    return true;
}

/* Returns NULL on failure, with the reason in c->outcome. */
static Etcdserverpb__RangeResponse *read_at(struct completion *c,
                                            const Etcdserverpb__RangeRequest *r,
                                            struct kv_revision at)
{
    Etcdserverpb__RangeResponse *response;
    enum etcd_error error;
    c->context.revision = at.main;
    c->context.visible_changes = at.sub;
    c->outcome = range_execute(&c->context, r, &response, &error, &c->kv_err);
    return c->outcome == RANGE_DONE ? response : NULL;
}

static void complete_range(struct completion *c, const Etcdserverpb__RangeRequest *r,
                           Etcdserverpb__ResponseOp *op)
{
    struct kv_revision at = { .main = op->response_range->header->revision };
    if (!take_last(c, &at.sub))
        return;
    if (!c->changes_follow)
        at.sub = 0;
    op->response_range = read_at(c, r, at);
}

/* No other operation of the transaction changes the key of a put. */
static void complete_put(struct completion *c, const Etcdserverpb__PutRequest *r,
                         Etcdserverpb__PutResponse *response)
{
    uint32_t changes;
    c->changes_follow = true;
    if (!take_last(c, &changes))
        return;
    Etcdserverpb__RangeRequest range = ETCDSERVERPB__RANGE_REQUEST__INIT;
    range.key = r->key;
    struct kv_revision at = { .main = response->header->revision - 1 };
    const Etcdserverpb__RangeResponse *before = read_at(c, &range, at);
    if (before && before->n_kvs > 0)
        response->prev_kv = before->kvs[0];
}

/* An earlier delete in the transaction may already have removed some of the keys. */
static void complete_delete(struct completion *c, const Etcdserverpb__DeleteRangeRequest *r,
                            Etcdserverpb__DeleteRangeResponse *response)
{
    struct kv_revision at = { .main = response->header->revision };
    c->changes_follow |= response->deleted > 0;
    if (!take_last(c, &at.sub))
        return;
    if (at.sub == 0)
        at.main--;
    Etcdserverpb__RangeRequest range = ETCDSERVERPB__RANGE_REQUEST__INIT;
    range.key = r->key;
    range.range_end = r->range_end;
    const Etcdserverpb__RangeResponse *before = read_at(c, &range, at);
    if (!before)
        return;
    response->prev_kvs = before->kvs;
    response->n_prev_kvs = before->n_kvs;
}

static void complete_txn(struct completion *c, const Etcdserverpb__TxnRequest *r,
                         Etcdserverpb__TxnResponse *response)
{
    Etcdserverpb__RequestOp **ops = response->succeeded ? r->success : r->failure;
    for (size_t i = response->n_responses; i > 0 && c->outcome == RANGE_DONE; i--) {
        const Etcdserverpb__RequestOp *request_op = ops[i - 1];
        Etcdserverpb__ResponseOp *op = response->responses[i - 1];
        if (request_op->request_case == ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_RANGE)
            complete_range(c, request_op->request_range, op);
        else if (request_op->request_case == ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_PUT)
            complete_put(c, request_op->request_put, op->response_put);
        else if (request_op->request_case == ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_DELETE_RANGE)
            complete_delete(c, request_op->request_delete_range, op->response_delete_range);
        else if (request_op->request_case == ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_TXN)
            complete_txn(c, request_op->request_txn, op->response_txn);
    }
}

enum range_outcome deferred_complete(const struct range_context *context,
                                     const struct deferred_ops *list,
                                     const ProtobufCMessage *request, ProtobufCMessage *response,
                                     Etcdserverpb__ResponseHeader **ret_header,
                                     enum kv_err *ret_kv_err)
{
    struct completion c = { .context = *context, .left = *list, .outcome = RANGE_DONE };
    if (response->descriptor == &etcdserverpb__txn_response__descriptor) {
        Etcdserverpb__TxnResponse *txn = (Etcdserverpb__TxnResponse *)response;
        complete_txn(&c, (const Etcdserverpb__TxnRequest *)request, txn);
        *ret_header = txn->header;
    } else if (response->descriptor == &etcdserverpb__put_response__descriptor) {
        Etcdserverpb__PutResponse *put = (Etcdserverpb__PutResponse *)response;
        complete_put(&c, (const Etcdserverpb__PutRequest *)request, put);
        *ret_header = put->header;
    } else {
        Etcdserverpb__DeleteRangeResponse *deleted = (Etcdserverpb__DeleteRangeResponse *)response;
        complete_delete(&c, (const Etcdserverpb__DeleteRangeRequest *)request, deleted);
        *ret_header = deleted->header;
    }
    *ret_kv_err = c.kv_err;
    return c.outcome;
}

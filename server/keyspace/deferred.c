#include "server/keyspace/deferred.h"

#include "server/machine/internal.h"

/* The mark has to survive packing. It is in raft_term, which is 0 in the header of an operation. */
void later_mark(struct machine_write *w, Etcdserverpb__ResponseHeader *header, uint32_t changes)
{
    header->raft_term = (uint64_t)changes + 1;
    w->has_later = true;
}

/* False: there is no mark. */
static bool mark_take(Etcdserverpb__ResponseHeader *header, uint32_t *ret_changes)
{
    if (header->raft_term == 0)
        return false;
    *ret_changes = (uint32_t)(header->raft_term - 1);
    header->raft_term = 0;
    return true;
}

Etcdserverpb__RangeResponse *later_range(struct machine_write *w, struct arena *arena)
{
    Etcdserverpb__RangeResponse *response = arena_alloc(arena, sizeof *response);
    Etcdserverpb__ResponseHeader *header = range_header(arena, machine_write_revision(w));
    if (!response || !header)
        return NULL;
    etcdserverpb__range_response__init(response);
    response->header = header;
    later_mark(w, header, w->sub);
    return response;
}

struct completion {
    struct range_context context;
    bool changes_follow; /* behind the operation that is completed now */
    enum range_outcome outcome;
    enum kv_err kv_err;
};

/* NULL: c->outcome says why. */
static Etcdserverpb__RangeResponse *read_at(struct completion *c,
                                            const Etcdserverpb__RangeRequest *r,
                                            struct kv_revision at)
{
    Etcdserverpb__RangeResponse *response;
    enum etcd_error error;
    c->context.revision = at.main;
    c->context.first_changes = at.sub;
    c->outcome = range_execute(&c->context, r, &response, &error, &c->kv_err);
    return c->outcome == RANGE_DONE ? response : NULL;
}

static void complete_range(struct completion *c, const Etcdserverpb__RangeRequest *r,
                           Etcdserverpb__ResponseOp *op)
{
    struct kv_revision at = { .main = op->response_range->header->revision };
    if (!mark_take(op->response_range->header, &at.sub))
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
    if (!mark_take(response->header, &changes))
        return;
    Etcdserverpb__RangeRequest range = ETCDSERVERPB__RANGE_REQUEST__INIT;
    range.key = r->key;
    struct kv_revision at = { .main = response->header->revision - 1 };
    const Etcdserverpb__RangeResponse *before = read_at(c, &range, at);
    if (before && before->n_kvs > 0)
        response->prev_kv = before->kvs[0];
}

/* An earlier delete of the transaction may have taken some of the keys. */
static void complete_delete(struct completion *c, const Etcdserverpb__DeleteRangeRequest *r,
                            Etcdserverpb__DeleteRangeResponse *response)
{
    struct kv_revision at = { .main = response->header->revision };
    c->changes_follow |= response->deleted > 0;
    if (!mark_take(response->header, &at.sub))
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

/* Begins with the last operation, so each one knows whether changes follow it. */
static void complete_txn(struct completion *c, const Etcdserverpb__TxnRequest *r,
                         Etcdserverpb__TxnResponse *response)
{
    Etcdserverpb__RequestOp **ops = response->succeeded ? r->success : r->failure;
    for (size_t i = response->n_responses; i > 0 && c->outcome == RANGE_DONE; i--) {
        const Etcdserverpb__RequestOp *asked = ops[i - 1];
        Etcdserverpb__ResponseOp *op = response->responses[i - 1];
        if (asked->request_case == ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_RANGE)
            complete_range(c, asked->request_range, op);
        else if (asked->request_case == ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_PUT)
            complete_put(c, asked->request_put, op->response_put);
        else if (asked->request_case == ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_DELETE_RANGE)
            complete_delete(c, asked->request_delete_range, op->response_delete_range);
        else if (asked->request_case == ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_TXN)
            complete_txn(c, asked->request_txn, op->response_txn);
    }
}

enum range_outcome later_complete(const struct range_context *context,
                                  const ProtobufCMessage *request, ProtobufCMessage *response,
                                  Etcdserverpb__ResponseHeader **ret_header,
                                  enum kv_err *ret_kv_err)
{
    struct completion c = { .context = *context, .outcome = RANGE_DONE };
    if (response->descriptor == &etcdserverpb__txn_response__descriptor) {
        Etcdserverpb__TxnResponse *txn = (Etcdserverpb__TxnResponse *)response;
        complete_txn(&c, (const Etcdserverpb__TxnRequest *)request, txn);
        *ret_header = txn->header;
    } else {
        Etcdserverpb__DeleteRangeResponse *deleted = (Etcdserverpb__DeleteRangeResponse *)response;
        complete_delete(&c, (const Etcdserverpb__DeleteRangeRequest *)request, deleted);
        *ret_header = deleted->header;
    }
    *ret_kv_err = c.kv_err;
    return c.outcome;
}

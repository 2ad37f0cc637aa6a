/* Translates the caller's arguments to protobuf messages. */
#include "client/library/internal.h"

struct builder builder_of(struct holdfast *h)
{
    struct builder b = { .h = h, .status = is_open(h) ? HOLDFAST_OK : HOLDFAST_INVALID };
    arena_init(&b.arena, LIBRARY_ARENA_BYTES_MAX);
    return b;
}

/* Returns false after any failure, also an earlier one. */
static bool require(struct builder *b, bool condition, const char *otherwise)
{
    if (b->status == HOLDFAST_OK && !condition)
        b->status = fail(b->h, HOLDFAST_INVALID, otherwise);
    return b->status == HOLDFAST_OK;
}

/* Allocates the counterparts of the `count` items at `from`, and one more. NULL after any failure.
 */
static void *allocate(struct builder *b, const void *from, size_t count, size_t size)
{
    if (!require(b, from || count == 0, "a required argument is NULL") ||
        !require(b, count < LIBRARY_ARENA_BYTES_MAX / size, "the request is too large"))
        return NULL;
    void *items = arena_zalloc(&b->arena, (count + 1) * size);
    if (!items)
        b->status = fail_no_memory(b->h);
    return items;
}

static ProtobufCBinaryData build_bytes(struct builder *b, struct holdfast_bytes bytes)
{
    uint8_t *copy = allocate(b, bytes.data, bytes.size, 1);
    if (!copy)
        return (ProtobufCBinaryData){ 0 };
    slice_copy(copy, slice_of(bytes.data, bytes.size));
    return (ProtobufCBinaryData){ .len = bytes.size, .data = copy };
}

void build_range(struct builder *b, struct holdfast_range range, ProtobufCBinaryData *ret_key,
                 ProtobufCBinaryData *ret_end)
{
    require(b, range.is_prefix || range.key.size > 0, "the key is empty");
    require(b, !range.is_prefix || range.end.size == 0, "a prefix cannot have an end");
    require(b, range.revision >= 0 && range.limit >= 0, "the revision or the limit is negative");
    *ret_key = build_bytes(b, range.key);
    *ret_end = build_bytes(b, range.is_prefix ? range.key : range.end);
    if (!ret_end->data || !range.is_prefix)
        return;
    while (ret_end->len > 0 && ++ret_end->data[ret_end->len - 1] == 0)
        ret_end->len--;
    /* One NUL stands for no bound. */
    ret_key->len += ret_key->len == 0;
    ret_end->len += ret_end->len == 0;
}

void build_op(struct builder *b, const struct holdfast_op *op, Etcdserverpb__RequestOp *ret_op)
{
    const struct holdfast_range range = op->range;
    etcdserverpb__request_op__init(ret_op);
    require(b, (unsigned)op->type <= HOLDFAST_DELETE, "unknown operation");
    require(b, op->type == HOLDFAST_GET || (range.revision == 0 && range.limit == 0),
            "a write cannot have a revision or a limit");
    union {
        Etcdserverpb__RangeRequest get;
        Etcdserverpb__PutRequest put;
        Etcdserverpb__DeleteRangeRequest del;
    } *r = allocate(b, op, 1, sizeof *r);
    if (!r)
        return;
    b->writes |= op->type != HOLDFAST_GET;
    switch (op->type) {
    case HOLDFAST_GET:
        etcdserverpb__range_request__init(&r->get);
        build_range(b, range, &r->get.key, &r->get.range_end);
        r->get.revision = range.revision;
        r->get.limit = range.limit;
        ret_op->request_case = ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_RANGE;
        ret_op->request_range = &r->get;
        break;
    case HOLDFAST_PUT:
        require(b, !range.is_prefix && range.end.size == 0, "a put needs a single key");
        etcdserverpb__put_request__init(&r->put);
        r->put.key = build_bytes(b, range.key);
        r->put.value = build_bytes(b, op->value);
        r->put.lease = op->lease;
        ret_op->request_case = ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_PUT;
        ret_op->request_put = &r->put;
        break;
    case HOLDFAST_DELETE:
        etcdserverpb__delete_range_request__init(&r->del);
        build_range(b, range, &r->del.key, &r->del.range_end);
        ret_op->request_case = ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_DELETE_RANGE;
        ret_op->request_delete_range = &r->del;
        break;
    }
}

static Etcdserverpb__RequestOp **build_ops(struct builder *b, const struct holdfast_op *ops,
                                           size_t count)
{
    Etcdserverpb__RequestOp **list = allocate(b, ops, count, sizeof *list);
    Etcdserverpb__RequestOp *items = allocate(b, ops, count, sizeof *items);
    for (size_t i = 0; items && i < count; i++) {
        list[i] = &items[i];
        build_op(b, &ops[i], list[i]);
    }
    return list;
}

/* The public enums have the protocol's values, and the members of its union are in the same order.
 */
static void build_compare(struct builder *b, const struct holdfast_compare *from,
                          Etcdserverpb__Compare *to)
{
    require(b,
            (unsigned)from->field <= HOLDFAST_LEASE &&
                (unsigned)from->relation <= HOLDFAST_NOT_EQUAL,
            "unknown comparison");
    etcdserverpb__compare__init(to);
    to->key = build_bytes(b, from->key);
    to->result = (Etcdserverpb__Compare__CompareResult)from->relation;
    to->target = (Etcdserverpb__Compare__CompareTarget)from->field;
    to->target_union_case = ETCDSERVERPB__COMPARE__TARGET_UNION_VERSION + (unsigned)from->field;
    if (from->field == HOLDFAST_VALUE)
        to->value = build_bytes(b, from->value);
    else
        to->version = from->number;
}

void build_txn(struct builder *b, const struct holdfast_transaction *txn,
               Etcdserverpb__TxnRequest *ret_request)
{
    Etcdserverpb__TxnRequest *r = ret_request;
    etcdserverpb__txn_request__init(r);
    if (!require(b, txn != NULL, "the transaction is NULL"))
        return;
    r->n_compare = txn->compare_count;
    r->compare = allocate(b, txn->compares, r->n_compare, sizeof *r->compare);
    Etcdserverpb__Compare *items = allocate(b, txn->compares, r->n_compare, sizeof *items);
    for (size_t i = 0; items && i < r->n_compare; i++) {
        r->compare[i] = &items[i];
        build_compare(b, &txn->compares[i], &items[i]);
    }
    r->n_success = txn->then_count;
    r->success = build_ops(b, txn->then_ops, txn->then_count);
    r->n_failure = txn->else_count;
    r->failure = build_ops(b, txn->else_ops, txn->else_count);
}

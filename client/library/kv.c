/* Reads, writes and transactions. */
#include "client/library/internal.h"

struct holdfast_bytes holdfast_text(const char *text)
{
    return (struct holdfast_bytes){ text, text ? strlen(text) : 0 };
}

struct holdfast_range holdfast_key(const char *key)
{
    return (struct holdfast_range){ .key = holdfast_text(key) };
}

/* NULL yields an invalid range, so that it cannot delete every key. */
struct holdfast_range holdfast_prefix(const char *prefix)
{
    return (struct holdfast_range){ .key = holdfast_text(prefix), .is_prefix = prefix != NULL };
}

enum holdfast_status kv_send(struct builder *b, const struct client_method *method,
                             const ProtobufCMessage *request, struct holdfast_result **ret_result)
{
    ProtobufCMessage *response = NULL;
    enum holdfast_status status = b->status;
    if (ret_result)
        *ret_result = NULL;
    if (status == HOLDFAST_OK)
        status = connection_call(b->h, method, !b->writes, request, ret_result ? &response : NULL);
    if (response) {
        if (result_make(b->h, request, response, ret_result) != HOLDFAST_OK)
            status = b->writes ? HOLDFAST_IN_DOUBT : HOLDFAST_FAILED;
        protobuf_c_message_free_unpacked(response, NULL);
    }
    arena_done(&b->arena);
    return status;
}

static enum holdfast_status op_send(struct holdfast *h, const struct client_method *method,
                                    const struct holdfast_op *op,
                                    struct holdfast_result **ret_result)
{
    struct builder b = builder_of(h);
    Etcdserverpb__RequestOp built;
    build_op(&b, op, &built);
    const void *request = built.request_range; /* or any other member of the union */
    return kv_send(&b, method, request, ret_result);
}

enum holdfast_status holdfast_get(struct holdfast *h, struct holdfast_range range,
                                  struct holdfast_result **ret_result)
{
    const struct holdfast_op op = { .type = HOLDFAST_GET, .range = range };
    return op_send(h, &client_kv_range, &op, ret_result);
}

enum holdfast_status holdfast_put(struct holdfast *h, struct holdfast_bytes key,
                                  struct holdfast_bytes value, int64_t lease,
                                  struct holdfast_result **ret_result)
{
    const struct holdfast_op op = { HOLDFAST_PUT, { .key = key }, value, lease };
    return op_send(h, &client_kv_put, &op, ret_result);
}

enum holdfast_status holdfast_delete(struct holdfast *h, struct holdfast_range range,
                                     struct holdfast_result **ret_result)
{
    const struct holdfast_op op = { .type = HOLDFAST_DELETE, .range = range };
    return op_send(h, &client_kv_delete_range, &op, ret_result);
}

enum holdfast_status holdfast_txn(struct holdfast *h, const struct holdfast_transaction *txn,
                                  struct holdfast_result **ret_result)
{
    struct builder b = builder_of(h);
    Etcdserverpb__TxnRequest request;
    build_txn(&b, txn, &request);
    return kv_send(&b, &client_kv_txn, &request.base, ret_result);
}

/* Translates responses to results. Any submessage of a response may be missing. */
#include <stdlib.h>

#include "client/library/internal.h"

#include "watch.pb-c.h"

struct result {
    struct holdfast_result top; /* must be the first member */
    struct arena arena;
    const char *failure; /* NULL: none */
};

static const char MALFORMED[] = "the server's response is malformed";

/* The extra item terminates a string. */
static void *allocate(struct result *r, size_t count, size_t size)
{
    void *items =
        count < LIBRARY_ARENA_BYTES_MAX / size ? arena_zalloc(&r->arena, (count + 1) * size) : NULL;
    if (!items)
        r->failure = "out of memory";
    return items;
}

static struct holdfast_bytes bytes_copy(struct result *r, ProtobufCBinaryData from)
{
    char *copy = allocate(r, from.len, 1);
    if (copy)
        slice_copy(copy, slice_of(from.data, from.len));
    return (struct holdfast_bytes){ copy, from.len };
}

static struct holdfast_kv kv_copy(struct result *r, const Mvccpb__KeyValue *from)
{
    return (struct holdfast_kv){
        .key = bytes_copy(r, from->key),
        .value = bytes_copy(r, from->value),
        .create_revision = from->create_revision,
        .mod_revision = from->mod_revision,
        .version = from->version,
        .lease = from->lease,
    };
}

/* Callers add one to the revision, to watch from there. */
static void header_copy(struct result *r, const Etcdserverpb__ResponseHeader *header)
{
    if (header && header->revision >= 0 && header->revision < INT64_MAX)
        r->top.revision = header->revision;
    else
        r->failure = MALFORMED;
}

/* Copies the response to a get, a put or a delete, and returns its header. */
static const Etcdserverpb__ResponseHeader *op_copy(struct result *r, const ProtobufCMessage *from,
                                                   struct holdfast_result *to)
{
    if (from->descriptor == client_kv_put.response)
        return ((const Etcdserverpb__PutResponse *)from)->header;
    if (from->descriptor == client_kv_delete_range.response) {
        const Etcdserverpb__DeleteRangeResponse *del = (const void *)from;
        to->total = del->deleted;
        return del->header;
    }
    const Etcdserverpb__RangeResponse *range = (const void *)from;
    struct holdfast_kv *kvs = allocate(r, range->n_kvs, sizeof *kvs);
    for (size_t i = 0; kvs && i < range->n_kvs; i++)
        kvs[i] = kv_copy(r, range->kvs[i]);
    to->kvs = kvs;
    to->kv_count = range->n_kvs;
    to->total = range->count;
    return range->header;
}

static void txn_copy(struct result *r, const Etcdserverpb__TxnRequest *request,
                     const Etcdserverpb__TxnResponse *from)
{
    Etcdserverpb__RequestOp **sent = from->succeeded ? request->success : request->failure;
    size_t count = from->succeeded ? request->n_success : request->n_failure;
    struct holdfast_result *ops = allocate(r, count, sizeof *ops);
    r->top =
        (struct holdfast_result){ .succeeded = from->succeeded, .ops = ops, .op_count = count };
    header_copy(r, from->header);
    for (size_t i = 0; ops && i < count; i++) {
        ops[i].revision = r->top.revision;
        if (i < from->n_responses &&
            (int)from->responses[i]->response_case == (int)sent[i]->request_case)
            op_copy(r, (const void *)from->responses[i]->response_range, &ops[i]);
        else
            r->failure = MALFORMED;
    }
}

/* The watcher has validated them. */
static void events_copy(struct result *r, const Etcdserverpb__WatchResponse *from)
{
    struct holdfast_kv *kvs = allocate(r, from->n_events, sizeof *kvs);
    r->top = (struct holdfast_result){ .kvs = kvs, .kv_count = from->n_events };
    for (size_t i = 0; kvs && i < from->n_events; i++) {
        kvs[i] = kv_copy(r, from->events[i]->kv);
        kvs[i].is_deleted = from->events[i]->type == MVCCPB__EVENT__EVENT_TYPE__DELETE;
        r->top.revision = kvs[i].mod_revision;
    }
}

enum holdfast_status result_make(struct holdfast *h, const ProtobufCMessage *request,
                                 const ProtobufCMessage *response,
                                 struct holdfast_result **ret_result)
{
    struct result *r = calloc(1, sizeof *r);
    if (!r)
        return fail_no_memory(h);
    arena_init(&r->arena, LIBRARY_ARENA_BYTES_MAX);
    if (response->descriptor == client_watch.response)
        events_copy(r, (const void *)response);
    else if (response->descriptor == client_kv_txn.response)
        txn_copy(r, (const void *)request, (const void *)response);
    else
        header_copy(r, op_copy(r, response, &r->top));
    const char *failure = r->failure;
    if (failure) {
        holdfast_result_free(&r->top);
        return fail(h, HOLDFAST_FAILED, failure);
    }
    *ret_result = &r->top;
    return HOLDFAST_OK;
}

void holdfast_result_free(struct holdfast_result *result)
{
    struct result *r = (struct result *)result;
    if (r)
        arena_done(&r->arena);
    free(r);
}

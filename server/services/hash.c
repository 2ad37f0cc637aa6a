#include "server/services/hash.h"

#include "state/machine/machine.h"

/* The hash covers all changes after `first`, and the keys as of `last`. */
struct span {
    int64_t first;
    int64_t last;
};

static enum range_outcome hash_of(const struct range_context *c, struct span span,
                                  uint32_t *ret_hash, enum kv_err *ret_kv_err)
{
    uint64_t hash = 0;
    enum kv_err err = kv_view_hash(c->view, span.first, span.last, c->is_cancelled, &hash);
    if (err != KV_OK) {
        *ret_kv_err = err;
        return RANGE_FAILED;
    }
    uint32_t half = (uint32_t)(hash ^ (hash >> 32));
    *ret_hash = half == 0 ? 1 : half; /* JSON omits a 0, but clients expect the field */
    return RANGE_DONE;
}

static enum range_outcome hash_all(struct range_context *c, ProtobufCMessage **ret_response,
                                   Etcdserverpb__ResponseHeader **ret_header,
                                   enum kv_err *ret_kv_err)
{
    Etcdserverpb__HashResponse *response = arena_alloc(c->arena, sizeof *response);
    if (!response)
        return RANGE_TOO_LARGE;
    etcdserverpb__hash_response__init(response);
    response->header = *ret_header = range_header(c->arena, c->revision);
    *ret_response = &response->base;
    struct span span = { c->compact_revision, c->revision };
    return *ret_header ? hash_of(c, span, &response->hash, ret_kv_err) : RANGE_TOO_LARGE;
}

static enum range_outcome hash_kv(struct range_context *c, const Etcdserverpb__HashKVRequest *r,
                                  ProtobufCMessage **ret_response,
                                  Etcdserverpb__ResponseHeader **ret_header,
                                  enum etcd_error *ret_error, enum kv_err *ret_kv_err)
{
    int64_t revision = r->revision == 0 ? c->revision : r->revision;
    if (revision > c->revision || revision < c->compact_revision) {
        *ret_error = revision > c->revision ? ETCD_E_FUTURE_REVISION : ETCD_E_COMPACTED;
        return RANGE_REFUSED;
    }
    Etcdserverpb__HashKVResponse *response = arena_alloc(c->arena, sizeof *response);
    if (!response)
        return RANGE_TOO_LARGE;
    etcdserverpb__hash_kvresponse__init(response);
    response->header = *ret_header = range_header(c->arena, c->revision);
    response->compact_revision = keyspace_etcd_compact_revision(c->compact_revision);
    response->hash_revision = revision;
    *ret_response = &response->base;
    /* Hash no history, so that a compaction does not change the result. */
    struct span span = { revision, revision };
    return *ret_header ? hash_of(c, span, &response->hash, ret_kv_err) : RANGE_TOO_LARGE;
}

enum range_outcome hash_execute(struct range_context *context, const ProtobufCMessage *request,
                                ProtobufCMessage **ret_response,
                                Etcdserverpb__ResponseHeader **ret_header,
                                enum etcd_error *ret_error, enum kv_err *ret_kv_err)
{
    if (request->descriptor == &etcdserverpb__hash_request__descriptor)
        return hash_all(context, ret_response, ret_header, ret_kv_err);
    return hash_kv(context, (const Etcdserverpb__HashKVRequest *)request, ret_response, ret_header,
                   ret_error, ret_kv_err);
}

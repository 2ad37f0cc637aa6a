#include "tests/support/etcd_fake.h"

#include <criterion/criterion.h>
#include <stdlib.h>

#include "base/prng.h"
#include "proto/pb_arena.h"
#include "rpc.pb-c.h"
#include "rpc/http/grpc.h"
#include "tests/support/loop_fixture.h"

enum {
    KEYS_MAX = 999,
    KEY_BYTES = 4,
    DELAY_MS = 3,
    STALE_REVISIONS = 6,
    BUG_ONE_IN = 12,
    PARTIAL_ONE_IN = 2
};

struct version {
    int64_t mod, create, version; /* version 0: deleted */
    struct slice value;           /* owns its memory */
};

struct key {
    struct version *versions;
    size_t count;
};

struct etcd_fake {
    struct etcd_fake_options options;
    struct grpc_server *server;
    struct prng rng;
    int64_t revision, compacted;
    struct key keys[KEYS_MAX];
    uint64_t bugs_triggered;
    void (*closed)(void *owner);
    void *closed_owner;
};

/* A pending call. It is executed when its timer first fires, and responds when the timer fires
 * again. */
struct pending {
    struct etcd_fake *fake;
    struct grpc_call *call;
    struct timer timer;
    const ProtobufCMessage *request;
    ProtobufCMessage *response;
    enum grpc_status status;
    const char *text;
    bool is_executed;
};

/* ---- the store ---- */

static const struct version absent;

static uint32_t key_number(ProtobufCBinaryData key)
{
    cr_assert(key.len == KEY_BYTES && key.data[0] == 'k');
    uint32_t number = 0;
    for (int i = 1; i < KEY_BYTES; i++)
        number = number * 10 + (uint32_t)(key.data[i] - '0');
    cr_assert_leq(number, KEYS_MAX);
    return number;
}

static uint32_t end_number(ProtobufCBinaryData key, ProtobufCBinaryData end)
{
    return end.len == 0 ? key_number(key) + 1 : key_number(end);
}

static const struct version *version_at(const struct etcd_fake *f, uint32_t key, int64_t revision)
{
    const struct key *k = &f->keys[key];
    for (size_t i = k->count; i > 0; i--) {
        if (k->versions[i - 1].mod <= revision)
            return &k->versions[i - 1];
    }
    return &absent;
}

static void version_add(struct etcd_fake *f, uint32_t key, const struct version *v)
{
    struct key *k = &f->keys[key];
    k->versions = realloc(k->versions, (k->count + 1) * sizeof *k->versions);
    cr_assert(k->versions);
    k->versions[k->count++] = *v;
}

static void store_put(struct etcd_fake *f, const Etcdserverpb__PutRequest *put, int64_t revision)
{
    uint32_t key = key_number(put->key);
    const struct version *old = version_at(f, key, revision);
    uint8_t *value = malloc(put->value.len + 1);
    cr_assert(value);
    if (put->value.len > 0)
        memcpy(value, put->value.data, put->value.len);
    struct version v = { .mod = revision,
                         .create = old->version > 0 ? old->create : revision,
                         .version = old->version + 1,
                         .value = slice_of(value, put->value.len) };
    version_add(f, key, &v);
}

static int64_t store_delete(struct etcd_fake *f, const Etcdserverpb__DeleteRangeRequest *del,
                            int64_t revision)
{
    int64_t deleted = 0;
    for (uint32_t k = key_number(del->key); k < end_number(del->key, del->range_end); k++) {
        if (version_at(f, k, revision)->version > 0) {
            version_add(f, k, &(struct version){ .mod = revision });
            deleted++;
        }
    }
    return deleted;
}

static bool compare_holds(const struct etcd_fake *f, const Etcdserverpb__Compare *c)
{
    const struct version *v = version_at(f, key_number(c->key), f->revision);
    if (c->target == ETCDSERVERPB__COMPARE__COMPARE_TARGET__VALUE)
        return v->version > 0 && slice_equal(v->value, slice_of(c->value.data, c->value.len));
    bool is_mod = c->target == ETCDSERVERPB__COMPARE__COMPARE_TARGET__MOD;
    bool is_create = c->target == ETCDSERVERPB__COMPARE__COMPARE_TARGET__CREATE;
    int64_t is = v->version == 0 ? 0 : is_mod ? v->mod : is_create ? v->create : v->version;
    int64_t to = is_mod ? c->mod_revision : is_create ? c->create_revision : c->version;
    if (c->result == ETCDSERVERPB__COMPARE__COMPARE_RESULT__EQUAL)
        return is == to;
    if (c->result == ETCDSERVERPB__COMPARE__COMPARE_RESULT__GREATER)
        return is > to;
    if (c->result == ETCDSERVERPB__COMPARE__COMPARE_RESULT__LESS)
        return is < to;
    cr_assert_eq(c->result, ETCDSERVERPB__COMPARE__COMPARE_RESULT__NOT_EQUAL);
    return is != to;
}

/* ---- responses, allocated in the call's arena ---- */

static void *call_zalloc(struct pending *h, size_t size)
{
    void *out = arena_zalloc(grpc_call_arena(h->call), size);
    cr_assert(out);
    return out;
}

static Etcdserverpb__ResponseHeader *header(struct pending *h, int64_t revision)
{
    Etcdserverpb__ResponseHeader *out = call_zalloc(h, sizeof *out);
    etcdserverpb__response_header__init(out);
    out->revision = revision;
    return out;
}

static Mvccpb__KeyValue *key_value(struct pending *h, uint32_t key, const struct version *v)
{
    Mvccpb__KeyValue *kv = call_zalloc(h, sizeof *kv);
    mvccpb__key_value__init(kv);
    kv->key = (ProtobufCBinaryData){ .len = KEY_BYTES, .data = call_zalloc(h, KEY_BYTES) };
    kv->key.data[0] = 'k';
    kv->key.data[1] = (uint8_t)('0' + key / 100);
    kv->key.data[2] = (uint8_t)('0' + key / 10 % 10);
    kv->key.data[3] = (uint8_t)('0' + key % 10);
    kv->create_revision = v->create;
    kv->mod_revision = v->mod;
    kv->version = v->version;
    kv->value.len = v->value.size;
    kv->value.data = (uint8_t *)(uintptr_t)v->value.data;
    return kv;
}

static Etcdserverpb__RangeResponse *range(struct pending *h, const Etcdserverpb__RangeRequest *r,
                                          int64_t revision)
{
    struct etcd_fake *f = h->fake;
    Etcdserverpb__RangeResponse *out = call_zalloc(h, sizeof *out);
    etcdserverpb__range_response__init(out);
    uint32_t first = key_number(r->key), end = end_number(r->key, r->range_end);
    out->kvs = call_zalloc(h, (end - first) * sizeof(Mvccpb__KeyValue *));
    out->header = header(h, f->revision);
    int64_t at = r->revision > 0 ? r->revision : revision;
    for (uint32_t k = first; k < end; k++) {
        const struct version *v = version_at(f, k, at);
        if (v->version == 0)
            continue;
        out->count++;
        if (r->limit == 0 || out->count <= r->limit)
            out->kvs[out->n_kvs++] = key_value(h, k, v);
    }
    out->more = out->count > (int64_t)out->n_kvs;
    return out;
}

/* ---- methods ---- */

/* Decides whether to trigger `bug` now. Always returns false if another bug is configured. */
static bool triggers_bug(struct etcd_fake *f, enum etcd_fake_bug bug)
{
    /* Few transactions qualify for partial application, so trigger that bug more often. */
    uint64_t one_in = bug == ETCD_FAKE_PARTIAL_TXN ? PARTIAL_ONE_IN : BUG_ONE_IN;
    bool triggers = f->options.bug == bug && prng_below(&f->rng, one_in) == 0;
    f->bugs_triggered += triggers;
    return triggers;
}

static int64_t stale_revision(const struct etcd_fake *f)
{
    return f->revision > STALE_REVISIONS ? f->revision - STALE_REVISIONS : 1;
}

static void range_execute(struct pending *h, const Etcdserverpb__RangeRequest *r)
{
    struct etcd_fake *f = h->fake;
    if (r->revision > 0 && r->revision < f->compacted) {
        h->status = GRPC_OUT_OF_RANGE;
        h->text = "etcdserver: mvcc: required revision has been compacted";
        return;
    }
    Etcdserverpb__RangeResponse *out;
    if (!r->serializable && r->revision == 0 && triggers_bug(f, ETCD_FAKE_STALE_READ)) {
        out = range(h, r, stale_revision(f));
        out->header->revision = stale_revision(f);
    } else if (r->revision == 0 && triggers_bug(f, ETCD_FAKE_STALE_VALUE)) {
        out = range(h, r, stale_revision(f));
    } else {
        out = range(h, r, f->revision);
    }
    h->response = &out->base;
}

static Etcdserverpb__PutResponse *put(struct pending *h, const Etcdserverpb__PutRequest *r,
                                      int64_t revision)
{
    Etcdserverpb__PutResponse *out = call_zalloc(h, sizeof *out);
    etcdserverpb__put_response__init(out);
    uint32_t key = key_number(r->key);
    const struct version *old = version_at(h->fake, key, revision);
    if (r->prev_kv && old->version > 0)
        out->prev_kv = key_value(h, key, old);
    store_put(h->fake, r, revision);
    return out;
}

static void put_execute(struct pending *h, const Etcdserverpb__PutRequest *r)
{
    struct etcd_fake *f = h->fake;
    Etcdserverpb__PutResponse *out = call_zalloc(h, sizeof *out);
    etcdserverpb__put_response__init(out);
    if (!triggers_bug(f, ETCD_FAKE_LOST_WRITE))
        out = put(h, r, ++f->revision);
    out->header = header(h, f->revision);
    h->response = &out->base;
}

static Etcdserverpb__DeleteRangeResponse *delete_range(struct pending *h,
                                                       const Etcdserverpb__DeleteRangeRequest *r,
                                                       int64_t revision)
{
    Etcdserverpb__DeleteRangeResponse *out = call_zalloc(h, sizeof *out);
    etcdserverpb__delete_range_response__init(out);
    uint32_t first = key_number(r->key), end = end_number(r->key, r->range_end);
    out->prev_kvs = call_zalloc(h, (end - first) * sizeof(Mvccpb__KeyValue *));
    for (uint32_t k = first; k < end && r->prev_kv; k++) {
        const struct version *old = version_at(h->fake, k, revision);
        if (old->version > 0)
            out->prev_kvs[out->n_prev_kvs++] = key_value(h, k, old);
    }
    out->deleted = store_delete(h->fake, r, revision);
    return out;
}

static void delete_execute(struct pending *h, const Etcdserverpb__DeleteRangeRequest *r)
{
    struct etcd_fake *f = h->fake;
    Etcdserverpb__DeleteRangeResponse *out = delete_range(h, r, f->revision + 1);
    f->revision += out->deleted > 0;
    out->header = header(h, f->revision);
    h->response = &out->base;
}

static Etcdserverpb__ResponseOp *op_execute(struct pending *h, const Etcdserverpb__RequestOp *op,
                                            int64_t revision, bool *wrote)
{
    Etcdserverpb__ResponseOp *out = call_zalloc(h, sizeof *out);
    etcdserverpb__response_op__init(out);
    if (op->request_case == ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_RANGE) {
        out->response_case = ETCDSERVERPB__RESPONSE_OP__RESPONSE_RESPONSE_RANGE;
        out->response_range = range(h, op->request_range, revision);
    } else if (op->request_case == ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_PUT) {
        out->response_case = ETCDSERVERPB__RESPONSE_OP__RESPONSE_RESPONSE_PUT;
        out->response_put = put(h, op->request_put, revision);
        *wrote = true;
    } else {
        out->response_case = ETCDSERVERPB__RESPONSE_OP__RESPONSE_RESPONSE_DELETE_RANGE;
        out->response_delete_range = delete_range(h, op->request_delete_range, revision);
        *wrote = *wrote || out->response_delete_range->deleted > 0;
    }
    return out;
}

static bool is_put(const Etcdserverpb__RequestOp *op)
{
    return op->request_case == ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_PUT;
}

static void txn_execute(struct pending *h, const Etcdserverpb__TxnRequest *r)
{
    struct etcd_fake *f = h->fake;
    Etcdserverpb__TxnResponse *out = call_zalloc(h, sizeof *out);
    etcdserverpb__txn_response__init(out);
    out->succeeded = true;
    for (size_t i = 0; i < r->n_compare; i++)
        out->succeeded = out->succeeded && compare_holds(f, r->compare[i]);
    if (!out->succeeded)
        out->succeeded = triggers_bug(f, ETCD_FAKE_COMPARE_MISSED);
    size_t count = out->succeeded ? r->n_success : r->n_failure;
    Etcdserverpb__RequestOp **ops = out->succeeded ? r->success : r->failure;
    bool wrote = false;
    bool is_partial =
        count > 1 && is_put(ops[0]) && is_put(ops[1]) && triggers_bug(f, ETCD_FAKE_PARTIAL_TXN);
    out->responses = call_zalloc(h, (count + 1) * sizeof(Etcdserverpb__ResponseOp *));
    for (size_t i = 0; i < count; i++) {
        /* To apply the transaction partly, repeat the first put in place of the second. */
        const Etcdserverpb__RequestOp *op = is_partial && i == 1 ? ops[0] : ops[i];
        out->responses[out->n_responses++] = op_execute(h, op, f->revision + 1, &wrote);
    }
    f->revision += wrote;
    out->header = header(h, f->revision);
    h->response = &out->base;
}

static void compact_execute(struct pending *h, const Etcdserverpb__CompactionRequest *r)
{
    struct etcd_fake *f = h->fake;
    Etcdserverpb__CompactionResponse *out = call_zalloc(h, sizeof *out);
    etcdserverpb__compaction_response__init(out);
    if (r->revision <= f->compacted) {
        h->status = GRPC_OUT_OF_RANGE;
        h->text = "etcdserver: mvcc: required revision has been compacted";
        return;
    }
    f->compacted = r->revision;
    out->header = header(h, f->revision);
    h->response = &out->base;
}

static void request_execute(struct pending *h)
{
    const ProtobufCMessage *m = h->request;
    if (m->descriptor == &etcdserverpb__range_request__descriptor)
        range_execute(h, (const void *)m);
    else if (m->descriptor == &etcdserverpb__put_request__descriptor)
        put_execute(h, (const void *)m);
    else if (m->descriptor == &etcdserverpb__delete_range_request__descriptor)
        delete_execute(h, (const void *)m);
    else if (m->descriptor == &etcdserverpb__txn_request__descriptor)
        txn_execute(h, (const void *)m);
    else
        compact_execute(h, (const void *)m);
}

static void pending_fail(struct pending *h, enum grpc_status status, const char *text)
{
    h->status = status;
    h->text = text;
}

/* Executes or rejects the call. */
static void pending_execute(struct pending *h)
{
    struct etcd_fake *f = h->fake;
    uint64_t roll = prng_below(&f->rng, 100);
    bool is_write = h->request->descriptor != &etcdserverpb__range_request__descriptor &&
                    h->request->descriptor != &etcdserverpb__compaction_request__descriptor;
    if (is_write && triggers_bug(f, ETCD_FAKE_FALSE_REFUSAL)) {
        request_execute(h);
        pending_fail(h, GRPC_UNAVAILABLE, "etcdserver: no leader");
    } else if (roll < f->options.refuse_percent) {
        pending_fail(h, GRPC_UNAVAILABLE, "etcdserver: no leader");
    } else if (roll < f->options.refuse_percent + f->options.lost_request_percent) {
        pending_fail(h, GRPC_UNAVAILABLE, "etcdserver: request timed out");
    } else {
        request_execute(h);
        if (h->status == GRPC_OK && is_write && triggers_bug(f, ETCD_FAKE_APPLIED_TWICE)) {
            ProtobufCMessage *first = h->response;
            request_execute(h);
            h->response = first;
        }
        if (roll >= 100 - f->options.lost_response_percent)
            pending_fail(h, GRPC_UNAVAILABLE, "etcdserver: request timed out");
    }
}

static void pending_respond(struct pending *h)
{
    if (h->status != GRPC_OK) {
        grpc_call_finish(h->call, h->status, h->text);
        return;
    }
    uint8_t *to = grpc_call_send(h->call, protobuf_c_message_get_packed_size(h->response));
    cr_assert(to);
    protobuf_c_message_pack(h->response, to);
    grpc_call_finish(h->call, GRPC_OK, NULL);
}

static void pending_wait(struct pending *h)
{
    struct io *io = h->fake->options.io;
    uint64_t delay_ms = prng_below(&h->fake->rng, DELAY_MS);
    io_timer_set(io, &h->timer, io_now_ms(io) + delay_ms);
}

static void on_pending_timer(void *owner)
{
    struct pending *h = owner;
    if (h->is_executed) {
        pending_respond(h);
        return;
    }
    h->is_executed = true;
    pending_execute(h);
    pending_wait(h);
}

static void on_pending_cancel(void *owner, struct grpc_call *call)
{
    (void)call;
    struct pending *h = owner;
    io_timer_cancel(h->fake->options.io, &h->timer);
}

static void defer_call(struct etcd_fake *f, struct grpc_call *call, struct slice message,
                       const ProtobufCMessageDescriptor *descriptor)
{
    struct arena *arena = grpc_call_arena(call);
    struct slice kept;
    struct pending *h = arena_zalloc(arena, sizeof *h);
    cr_assert(h && arena_copy(arena, message, &kept));
    h->fake = f;
    h->call = call;
    h->request = pb_arena_unpack(arena, descriptor, kept);
    cr_assert(h->request);
    timer_init(&h->timer, on_pending_timer, h);
    grpc_call_on_cancel(call, on_pending_cancel, h);
    pending_wait(h);
}

#define METHOD(name, message_type)                                                             \
    static void on_##name(void *owner, struct grpc_call *call, struct slice message)           \
    {                                                                                          \
        defer_call(owner, call, message, &etcdserverpb__##message_type##_request__descriptor); \
    }

METHOD(compact, compaction)
METHOD(delete_range, delete_range)
METHOD(put, put)
METHOD(range, range)
METHOD(txn, txn)

static const struct grpc_method methods[] = {
    { "/etcdserverpb.KV/Compact", false, on_compact, NULL },
    { "/etcdserverpb.KV/DeleteRange", false, on_delete_range, NULL },
    { "/etcdserverpb.KV/Put", false, on_put, NULL },
    { "/etcdserverpb.KV/Range", false, on_range, NULL },
    { "/etcdserverpb.KV/Txn", false, on_txn, NULL },
    { "/holdfastpb.Operations/Repair", false, on_txn, NULL }, /* the workload sends some */
};

/* ---- test interface ---- */

struct etcd_fake *etcd_fake_open(const struct etcd_fake_options *options)
{
    struct etcd_fake *f = calloc(1, sizeof *f);
    cr_assert(f);
    f->options = *options;
    f->rng = prng_seeded(options->seed);
    f->revision = 1;
    const struct grpc_options grpc = {
        .io = options->io,
        .methods = methods,
        .method_count = sizeof methods / sizeof methods[0],
        .owner = f,
        .connection_count_max = 1000,
        .stream_count_max = 1000,
        .message_bytes_max = 4 << 20,
        .call_count_max = 100000,
        .header_bytes_max = 64 << 20,
        .request_bytes_max = 64 << 20,
        .response_bytes_max = 1u << 30,
        .connection_out_bytes_max = 64 << 20,
        .write_stall_ms = 10 * 1000,
        .keepalive_min_ms = 5 * 1000,
        .keepalive_timeout_ms = 20 * 1000,
    };
    enum grpc_err err = grpc_server_open(&f->server, &grpc);
    cr_assert_eq(err, GRPC_SERVER_OK, "%s", grpc_server_strerror(err));
    return f;
}

struct io_addr etcd_fake_listen(struct etcd_fake *f)
{
    struct io_addr any = loop_fixture_loopback(), bound;
    cr_assert_eq(grpc_server_listen(f->server, &any, &bound), 0);
    return bound;
}

void etcd_fake_flush(struct etcd_fake *f)
{
    grpc_server_flush(f->server);
}

int64_t etcd_fake_revision(const struct etcd_fake *f)
{
    return f->revision;
}

uint64_t etcd_fake_bugs_triggered(const struct etcd_fake *f)
{
    return f->bugs_triggered;
}

static void on_server_closed(void *owner)
{
    struct etcd_fake *f = owner;
    void (*fn)(void *) = f->closed;
    void *fn_owner = f->closed_owner;
    for (uint32_t k = 0; k < KEYS_MAX; k++) {
        for (size_t i = 0; i < f->keys[k].count; i++)
            free((void *)(uintptr_t)f->keys[k].versions[i].value.data);
        free(f->keys[k].versions);
    }
    free(f);
    fn(fn_owner);
}

void etcd_fake_close(struct etcd_fake *f, void (*fn)(void *owner), void *owner)
{
    f->closed = fn;
    f->closed_owner = owner;
    grpc_server_close(f->server, 0, on_server_closed, f);
}

#include "tools/bench/load.h"

#include <stdlib.h>

#include "base/assert.h"
#include "base/bytes.h"
#include "tools/bench/response.h"

enum {
    HEAD_BYTES = 64,      /* enough to show whether a key follows the header */
    TXN_HEAD_BYTES = 256, /* a txn response, excluding its key */
    MIXED_READS_OF_TEN = 9,
};

#define PATH(text)                                \
    {                                             \
        (const uint8_t *)(text), sizeof(text) - 1 \
    }

static const struct slice path_put = PATH("/etcdserverpb.KV/Put");
static const struct slice path_range = PATH("/etcdserverpb.KV/Range");
static const struct slice path_txn = PATH("/etcdserverpb.KV/Txn");
static const struct slice path_compact = PATH("/etcdserverpb.KV/Compact");
static const struct slice path_grant = PATH("/etcdserverpb.Lease/LeaseGrant");
static const struct slice path_keep_alive = PATH("/etcdserverpb.Lease/LeaseKeepAlive");
static const struct slice path_lock = PATH("/v3lockpb.Lock/Lock");
static const struct slice path_unlock = PATH("/v3lockpb.Lock/Unlock");
static const struct slice path_login = PATH("/etcdserverpb.Auth/Authenticate");
static const struct slice path_check = PATH("/grpc.health.v1.Health/Check");

/* ---- opening ---- */

static bool has_revisions(const struct bench_load *l)
{
    return l->options->workload == BENCH_TXN || bench_is_kubernetes(l->options);
}

static bool order_open(struct bench_load *l)
{
    uint64_t count = l->options->keys;
    l->order = malloc(count * sizeof *l->order);
    if (!l->order)
        return false;
    for (uint64_t i = 0; i < count; i++) {
        uint64_t j = prng_below(&l->prng, i + 1); /* Fisher-Yates shuffle, inside-out variant */
        l->order[i] = l->order[j];
        l->order[j] = (uint32_t)i;
    }
    return true;
}

bool bench_load_open(struct bench_load *l, const struct bench_options *options, size_t slot_count)
{
    *l = (struct bench_load){
        .options = options,
        .keys = { slice_of_text(options->key_prefix), options->key_bytes },
        .slot_count = slot_count,
        .prng = prng_seeded(options->seed),
        .value = malloc(options->value_bytes + 1),
        .slots = calloc(slot_count, sizeof *l->slots),
    };
    if (!l->value || !l->slots)
        return false;
    for (size_t i = 0; i < options->value_bytes; i++)
        l->value[i] = (uint8_t)prng_next(&l->prng);
    if (options->workload == BENCH_LOAD)
        return order_open(l);
    if (!has_revisions(l))
        return true;
    if (bench_is_kubernetes(options) && !bench_kubernetes_open(&l->kubernetes, options, slot_count))
        return false;
    l->revisions = calloc(options->keys, sizeof *l->revisions);
    return l->revisions != NULL;
}

void bench_load_close(struct bench_load *l)
{
    for (size_t i = 0; l->slots && i < l->slot_count; i++) {
        bench_request_done(&l->slots[i].put);
        bench_request_done(&l->slots[i].other);
    }
    bench_kubernetes_close(&l->kubernetes);
    free(l->slots);
    free(l->value);
    free(l->revisions);
    free(l->order);
    *l = (struct bench_load){ 0 };
}

bool bench_load_is_once(const struct bench_load *l)
{
    return l->options->workload == BENCH_LOAD || l->options->workload == BENCH_LEASE;
}

bool bench_load_is_creating(const struct bench_load *l)
{
    return l->kubernetes.create_count > 0;
}

void bench_load_tick(struct bench_load *l, uint64_t now_ns)
{
    if (bench_is_kubernetes(l->options))
        bench_kubernetes_tick(&l->kubernetes, now_ns);
}

uint64_t bench_load_total(const struct bench_load *l)
{
    return bench_load_is_once(l) ? l->options->keys : l->options->total;
}

bool bench_load_watches(const struct bench_load *l, uint64_t first, uint64_t count,
                        struct bench_request *ret_request)
{
    struct bench_watches watches = { .count = count, .from_revision = l->options->watch_from };
    if (bench_is_kubernetes(l->options)) {
        struct bench_operation resource = bench_kubernetes_list(&l->kubernetes, first);
        watches.first_key = resource.key;
        watches.end_key = resource.end_key;
        watches.prev_kv = true;
    } else {
        bool is_put_one = l->options->workload == BENCH_PUT_ONE;
        watches.of_one_key = is_put_one || l->options->watch_keys;
        watches.first_key = first;
        watches.keys = is_put_one ? 1 : l->options->keys;
    }
    return bench_request_watches(ret_request, &l->keys, &watches);
}

size_t bench_load_head_bytes(const struct bench_load *l)
{
    return has_revisions(l) ? TXN_HEAD_BYTES + l->keys.prefix.size + l->keys.digits : HEAD_BYTES;
}

/* ---- requests ---- */

static uint64_t random_key(struct bench_load *l)
{
    return prng_below(&l->prng, l->options->keys);
}

/* Picks one of the slot's own keys at random. A slot owns every slot_count-th key. */
static uint64_t own_key(struct bench_load *l, size_t slot)
{
    uint64_t count = (l->options->keys - slot + l->slot_count - 1) / l->slot_count;
    return slot + prng_below(&l->prng, count) * l->slot_count;
}

/* Picks the first key of a page at random, such that the page is full if all keys exist. */
static uint64_t random_page(struct bench_load *l)
{
    uint64_t keys = l->options->keys;
    uint64_t limit = l->options->limit;
    return keys > limit && !l->options->first ? prng_below(&l->prng, keys - limit + 1) : 0;
}

static bool put_next(struct bench_load *l, struct bench_slot *s, uint64_t key,
                     struct bench_load_request *r)
{
    if (!s->put.bytes.data &&
        !bench_request_put(&s->put, &l->keys, slice_of(l->value, l->options->value_bytes)))
        return false;
    s->is_read = false;
    bench_request_set_key(&s->put, &l->keys, key);
    *r = (struct bench_load_request){ path_put, bench_request_bytes(&s->put) };
    return true;
}

/* Unlike a single value, a whole snapshot would compress well if the value were repeated. */
static bool load_next(struct bench_load *l, struct bench_slot *s, struct bench_load_request *r)
{
    if (!put_next(l, s, l->order[l->next++ % l->options->keys], r))
        return false;
    uint8_t *end = s->put.bytes.data + s->put.bytes.size;
    for (size_t left = l->options->value_bytes; left >= 8; left -= 8)
        put_le64(end - left, prng_next(&l->prng));
    return true;
}

/* Encodes the read request of the workload; only the key changes later. */
static bool read_template(const struct bench_load *l, struct bench_slot *s)
{
    enum bench_workload workload = l->options->workload;
    bool is_range = workload == BENCH_RANGE || workload == BENCH_COUNT;
    return bench_request_range(&s->other, &l->keys,
                               &(struct bench_range){
                                   .to_end = is_range,
                                   .limit = workload == BENCH_RANGE ? l->options->limit : 0,
                                   .serializable = workload == BENCH_GET_SERIALIZABLE ||
                                                   (is_range && l->options->serializable),
                                   .count_only = workload == BENCH_COUNT,
                               });
}

static bool read_next(struct bench_load *l, struct bench_slot *s, uint64_t key,
                      struct bench_load_request *r)
{
    if (!s->other.bytes.data && !read_template(l, s))
        return false;
    s->is_read = l->options->workload != BENCH_COUNT;
    bench_request_set_key(&s->other, &l->keys, key);
    *r = (struct bench_load_request){ path_range, bench_request_bytes(&s->other) };
    return true;
}

static bool txn_next(struct bench_load *l, struct bench_slot *s, uint64_t key, struct slice value,
                     struct bench_load_request *r)
{
    struct bench_txn txn = {
        .key = key,
        .mod_revision = l->revisions[key],
        .value = value,
        .deletes = s->deletes,
    };
    if (!bench_request_txn(&s->other, &l->keys, &txn))
        return false;
    s->is_read = false;
    s->is_txn = true;
    s->key = key;
    *r = (struct bench_load_request){ path_txn, bench_request_bytes(&s->other) };
    return true;
}

static bool kubernetes_next(struct bench_load *l, size_t slot, struct bench_load_request *r)
{
    struct bench_slot *s = &l->slots[slot];
    struct bench_operation op = bench_kubernetes_next(&l->kubernetes, slot, l->revisions);
    s->deletes = op.verb == BENCH_DELETE;
    if (op.verb == BENCH_WRITE || op.verb == BENCH_DELETE)
        return txn_next(l, s, op.key, op.value, r);

    struct bench_range range = { op.key, .end = op.end_key,
                                 .limit = op.verb == BENCH_LIST ? l->options->limit : 0 };
    if (op.verb == BENCH_COMPACT ? !bench_request_compact(&s->other, op.revision)
                                 : !bench_request_range(&s->other, &l->keys, &range))
        return false;
    s->is_txn = false;
    s->is_read = op.verb == BENCH_READ && l->revisions[op.key] > 0;
    *r = (struct bench_load_request){ op.verb == BENCH_COMPACT ? path_compact : path_range,
                                      bench_request_bytes(&s->other) };
    return true;
}

static bool grant_next(struct bench_load *l, struct bench_slot *s, struct bench_load_request *r)
{
    if (!bench_request_grant(&s->other, l->options->ttl_s, ++l->next))
        return false;
    *r = (struct bench_load_request){ path_grant, bench_request_bytes(&s->other) };
    return true;
}

static bool keep_alive_next(struct bench_load *l, struct bench_slot *s,
                            struct bench_load_request *r)
{
    if (!bench_request_keep_alive(&s->other, 1 + random_key(l)))
        return false;
    *r = (struct bench_load_request){ path_keep_alive, bench_request_bytes(&s->other) };
    return true;
}

static bool lock_next(struct bench_load *l, size_t slot, struct bench_load_request *r)
{
    struct bench_slot *s = &l->slots[slot];
    if (!s->has_lock)
        s->key = random_key(l);
    struct bench_lock lock = { s->key, .lease = slot + 1 };
    if (s->has_lock ? !bench_request_unlock(&s->other, &l->keys, &lock)
                    : !bench_request_lock(&s->other, &l->keys, &lock))
        return false;
    *r = (struct bench_load_request){ s->has_lock ? path_unlock : path_lock,
                                      bench_request_bytes(&s->other) };
    return true;
}

static bool login_next(const struct bench_load *l, struct bench_slot *s,
                       struct bench_load_request *r)
{
    const struct bench_options *o = l->options;
    if (!s->other.bytes.data &&
        !bench_request_login(&s->other, o->user_name, slice_of_text(o->password)))
        return false;
    *r = (struct bench_load_request){ path_login, bench_request_bytes(&s->other) };
    return true;
}

static bool echo_next(struct bench_slot *s, struct bench_load_request *r)
{
    if (!s->other.bytes.data && !bench_request_empty(&s->other))
        return false;
    *r = (struct bench_load_request){ path_check, bench_request_bytes(&s->other) };
    return true;
}

bool bench_load_next(struct bench_load *l, size_t slot, struct bench_load_request *ret_request)
{
    struct bench_slot *s = &l->slots[slot];
    switch (l->options->workload) {
    case BENCH_PUT:
        return put_next(l, s, l->next++ % l->options->keys, ret_request);
    case BENCH_PUT_RANDOM:
        return put_next(l, s, random_key(l), ret_request);
    case BENCH_PUT_ONE:
        return put_next(l, s, 0, ret_request);
    case BENCH_LOAD:
        return load_next(l, s, ret_request);
    case BENCH_GET:
    case BENCH_GET_SERIALIZABLE:
        return read_next(l, s, random_key(l), ret_request);
    case BENCH_RANGE:
        return read_next(l, s, random_page(l), ret_request);
    case BENCH_COUNT:
        return read_next(l, s, 0, ret_request);
    case BENCH_MIXED:
        return prng_below(&l->prng, 10) < MIXED_READS_OF_TEN
                   ? read_next(l, s, random_key(l), ret_request)
                   : put_next(l, s, random_key(l), ret_request);
    case BENCH_TXN:
        return txn_next(l, s, own_key(l, slot), slice_of(l->value, l->options->value_bytes),
                        ret_request);
    case BENCH_KUBERNETES:
    case BENCH_KUBERNETES_LARGE:
        return kubernetes_next(l, slot, ret_request);
    case BENCH_LEASE:
        return grant_next(l, s, ret_request);
    case BENCH_KEEP_ALIVE:
        return keep_alive_next(l, s, ret_request);
    case BENCH_LOCK:
        return lock_next(l, slot, ret_request);
    case BENCH_LOGIN:
        return login_next(l, s, ret_request);
    case BENCH_ECHO:
        return echo_next(s, ret_request);
    case BENCH_LIMIT:
    case BENCH_WORKLOAD_COUNT:
        break;
    }
    ASSERT(false && "a workload without requests");
    return false;
}

/* ---- responses ---- */

static enum bench_outcome txn_response(struct bench_load *l, const struct bench_slot *s,
                                       struct slice message)
{
    struct bench_response_txn txn;
    if (!bench_response_txn(message, &txn))
        return BENCH_MALFORMED;
    if (txn.revision > l->kubernetes.revision)
        l->kubernetes.revision = txn.revision;
    if (!txn.succeeded)
        l->revisions[s->key] = txn.mod_revision;
    else
        l->revisions[s->key] = s->deletes ? 0 : txn.revision;
    return txn.succeeded ? BENCH_DONE : BENCH_COMPARE_FAILED;
}

enum bench_outcome bench_load_response(struct bench_load *l, size_t slot, struct slice message)
{
    struct bench_slot *s = &l->slots[slot];
    s->has_lock = l->options->workload == BENCH_LOCK && !s->has_lock;
    if (l->options->workload == BENCH_KEEP_ALIVE)
        return bench_response_is_alive(message) ? BENCH_DONE : BENCH_DONE_EMPTY;
    if (s->is_txn)
        return txn_response(l, s, message);
    return s->is_read && !bench_response_has_key(message) ? BENCH_DONE_EMPTY : BENCH_DONE;
}

#include "tools/bench/kubernetes.h"

#include <inttypes.h>
#include <stdlib.h>

enum {
    LIST_PERCENT = 1,
    READ_PERCENT = 17,
    DELETE_PERCENT = 8,
    OBJECT_BYTES_MIN = 700,
    OBJECT_BYTES_MAX = 2500,
    LARGE_BYTES_MIN = 10000,
    LARGE_BYTES_MAX = 70000,
    NODE_LEASE_BYTES = 500,
    NODE_LEASE_RESOURCES = 4, /* the large variant has node leases in every fourth type */
    TEXT_BYTES = 16 << 20,
};

/* ---- values ---- */

static const char *word(struct prng *prng)
{
    static const char *const words[] = {
        "api",     "auth",   "batch",   "billing", "cache",   "canary",  "cart",     "checkout",
        "config",  "data",   "edge",    "events",  "gateway", "index",   "ingest",   "ledger",
        "metrics", "mirror", "orders",  "payment", "proxy",   "queue",   "registry", "render",
        "search",  "shard",  "sidecar", "staging", "store",   "tracing", "web",      "worker",
    };
    return words[prng_below(prng, sizeof words / sizeof words[0])];
}

/* Appends a fragment of a pod manifest. %w stands for a word, %d for a number and %x for eight
 * random hexadecimal digits. The result compresses about as well as real manifests do. */
static void add_fragment(struct buffer *text, struct prng *prng)
{
    static const char *const fragments[] = {
        "{\"name\":\"%w_%w_ENDPOINT\",\"value\":\"https://%w-%w.%w.svc.cluster.local:%d\"},",
        "{\"name\":\"%w_%w_TOKEN\",\"valueFrom\":{\"secretKeyRef\":{\"name\":\"%w-%x\"}}},",
        "\"image\":\"registry.example.com/%w/%w@sha256:%x%x%x%x%x%x%x%x\",",
        "\"resources\":{\"limits\":{\"cpu\":\"%dm\",\"memory\":\"%dMi\"},\"requests\":{}},",
        "{\"name\":\"%w-%w\",\"mountPath\":\"/var/run/%w/%w\",\"readOnly\":true},",
        "\"readinessProbe\":{\"httpGet\":{\"path\":\"/%w/healthz\",\"port\":%d},\"period\":10},",
        "\"k:{\\\"name\\\":\\\"%w_%w\\\"}\":{\".\":{},\"f:name\":{},\"f:value\":{}},",
        "\"k:{\\\"mountPath\\\":\\\"/%w/%w\\\"}\":{\".\":{},\"f:mountPath\":{},\"f:name\":{}},",
        "\"app.kubernetes.io/%w\":\"%w-%w\",\"pod-template-hash\":\"%x\",",
        "{\"type\":\"Ready\",\"status\":\"True\",\"lastTransitionTime\":%d%d,\"reason\":\"%w\"},",
        "\"ownerReferences\":[{\"kind\":\"ReplicaSet\",\"name\":\"%w-%x\",\"uid\":\"%x%x%x%x\"}],",
        "\"terminationMessagePath\":\"/dev/termination-log\",\"imagePullPolicy\":\"Always\",",
    };
    const char *at = fragments[prng_below(prng, sizeof fragments / sizeof fragments[0])];
    for (; *at != '\0'; at++) {
        if (*at != '%')
            buffer_add_byte(text, (uint8_t)*at);
        else if (*++at == 'w')
            buffer_add_text(text, word(prng));
        else if (*at == 'd')
            buffer_add_format(text, "%" PRIu64, prng_below(prng, 10000));
        else
            buffer_add_format(text, "%08" PRIx32, (uint32_t)prng_next(prng));
    }
}

static uint64_t resource_keys(const struct bench_kubernetes *k)
{
    return k->options->keys / BENCH_RESOURCES;
}

/* An object keeps its size when it is updated, so the amount of live data is constant. */
static size_t object_bytes(const struct bench_kubernetes *k, uint64_t key)
{
    struct prng of_key = prng_seeded(key);
    if (k->options->workload == BENCH_KUBERNETES)
        return OBJECT_BYTES_MIN + prng_below(&of_key, OBJECT_BYTES_MAX - OBJECT_BYTES_MIN);
    if (key / resource_keys(k) % NODE_LEASE_RESOURCES == 0)
        return NODE_LEASE_BYTES;
    return LARGE_BYTES_MIN + prng_below(&of_key, LARGE_BYTES_MAX - LARGE_BYTES_MIN);
}

static struct bench_operation write_of(struct bench_kubernetes *k, uint64_t key)
{
    size_t size = object_bytes(k, key);
    const uint8_t *value = k->text.data + prng_below(&k->prng, k->text.size - size);
    return (struct bench_operation){ BENCH_WRITE, key, .value = slice_of(value, size) };
}

/* ---- keys ---- */

static uint64_t slots_per_resource(uint64_t slot_count)
{
    return (slot_count + BENCH_RESOURCES - 1) / BENCH_RESOURCES;
}

uint64_t bench_kubernetes_keys_min(uint64_t slot_count)
{
    return slots_per_resource(slot_count) * BENCH_RESOURCES;
}

/* The slots of one resource type take its keys in turn. */
static uint64_t stride(const struct bench_kubernetes *k, size_t slot)
{
    return slots_per_resource(k->slot_count - slot % BENCH_RESOURCES);
}

static uint64_t object_count(const struct bench_kubernetes *k, size_t slot)
{
    return (resource_keys(k) - slot / BENCH_RESOURCES + stride(k, slot) - 1) / stride(k, slot);
}

static uint64_t object_key(const struct bench_kubernetes *k, size_t slot, uint64_t object)
{
    return bench_kubernetes_list(k, slot).key + slot / BENCH_RESOURCES + object * stride(k, slot);
}

struct bench_operation bench_kubernetes_list(const struct bench_kubernetes *k, uint64_t number)
{
    uint64_t first = number % BENCH_RESOURCES * resource_keys(k);
    return (struct bench_operation){ BENCH_LIST, first, .end_key = first + resource_keys(k) };
}

/* ---- operations ---- */

bool bench_kubernetes_open(struct bench_kubernetes *k, const struct bench_options *options,
                           size_t slot_count)
{
    *k = (struct bench_kubernetes){
        .options = options,
        .prng = prng_seeded(options->seed),
        .text = buffer_growable(TEXT_BYTES),
        .slot_count = slot_count,
        .created = calloc(slot_count, sizeof *k->created),
    };
    if (!k->created || !buffer_reserve(&k->text, TEXT_BYTES))
        return false;
    while (!k->text.has_overflowed)
        add_fragment(&k->text, &k->prng);
    for (size_t slot = 0; slot < slot_count; slot++)
        k->create_count += object_count(k, slot);
    return true;
}

void bench_kubernetes_close(struct bench_kubernetes *k)
{
    buffer_done(&k->text);
    free(k->created);
    *k = (struct bench_kubernetes){ 0 };
}

struct bench_operation bench_kubernetes_next(struct bench_kubernetes *k, size_t slot,
                                             const uint64_t *revisions)
{
    uint64_t count = object_count(k, slot);
    if (k->created[slot] < count) {
        k->create_count--;
        return write_of(k, object_key(k, slot, k->created[slot]++));
    }
    if (k->compact_revision > 0) {
        struct bench_operation compact = { BENCH_COMPACT, .revision = k->compact_revision };
        k->compact_revision = 0;
        return compact;
    }
    uint64_t percent = prng_below(&k->prng, 100);
    uint64_t key = object_key(k, slot, prng_below(&k->prng, count));
    if (percent < LIST_PERCENT)
        return bench_kubernetes_list(k, slot);
    if (percent < LIST_PERCENT + READ_PERCENT)
        return (struct bench_operation){ BENCH_READ, .key = key };
    if (percent < LIST_PERCENT + READ_PERCENT + DELETE_PERCENT && revisions[key] > 0)
        return (struct bench_operation){ BENCH_DELETE, .key = key };
    return write_of(k, key);
}

void bench_kubernetes_tick(struct bench_kubernetes *k, uint64_t now_ns)
{
    if (k->options->compact_s == 0 || now_ns < k->period_end_ns ||
        k->revision == k->period_revision)
        return;
    k->compact_revision = k->period_revision;
    k->period_revision = k->revision;
    k->period_end_ns = now_ns + k->options->compact_s * 1000000000;
}

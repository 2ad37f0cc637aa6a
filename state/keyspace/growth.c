#include "state/keyspace/growth.h"

#include "base/number.h"
#include "base/prefix.h"
#include "state/keyspace/internal.h"

constexpr uint64_t SAMPLES_PER_QUOTA = 2 * GROWTH_SAMPLES;
constexpr uint64_t WINDOWS_PER_QUOTA = 20; /* for the narrowest window */
constexpr size_t LOOKUP_ARENA_BYTES_MAX = 64 << 20;

struct growth *keyspace_growth(const struct keyspace *ks)
{
    return ks->growth;
}

static struct slice sample_key(const struct growth_sample *s)
{
    return slice_of(s->key, min_u64(s->key_bytes, sizeof s->key));
}

void growth_add(struct growth *g, const struct kv_record *put)
{
    uint64_t stride = g->quota_bytes / SAMPLES_PER_QUOTA;
    uint64_t bytes = GROWTH_OVERHEAD_BYTES + put->key.size +
                     (put->compressed.size > 0 ? put->compressed.size : put->value_bytes);
    if (stride == 0)
        return;
    if (bytes < g->bytes_left) {
        g->bytes_left -= bytes;
        return;
    }
    /* A put weighs as many strides as it spans. Their length varies, so that clients that take
     * turns are all sampled. */
    uint64_t beyond = bytes - g->bytes_left;
    g->bytes_left = stride / 2 + 1 + put->checksum % stride;
    g->first += g->end - g->first == GROWTH_SAMPLES;
    struct growth_sample *s = &g->samples[g->end++ % GROWTH_SAMPLES];
    s->revision = put->mod.main;
    s->weight = stride + beyond;
    s->key_bytes = (uint32_t)put->key.size;
    slice_copy(s->key, slice_of(put->key.data, sample_key(s).size));
}

/* ---- the culprit ---- */

static int64_t newest_scope_revision(const struct quotas *quotas)
{
    int64_t revision = 0;
    for (const struct quota *q = quotas->items; q < quotas->items + quotas->count; q++)
        if (q->kind == QUOTA_SCOPE && q->revision > revision)
            revision = q->revision;
    return revision;
}

/* Data that has stopped growing is not to blame, however much of it there is. */
static bool is_growing(const struct weighted_key *newest, size_t count, struct slice prefix)
{
    for (size_t i = 0; i < count; i++)
        if (slice_has_prefix(newest[i].key, prefix))
            return true;
    return false;
}

/* A narrow window shows a sudden flood in a store that was nearly full already. A slow leak only
 * stands out in a wider one, where it outweighs the churn. So the window is doubled for as long as
 * there are samples, and a wider one counts if it makes the answer more specific. */
static struct slice culprit_find(const struct weighted_key *newest_first, size_t count,
                                 uint64_t window_bytes)
{
    struct slice culprit = {};
    uint64_t bytes = 0;
    size_t narrowest = 0;
    for (size_t n = 1; n <= count; n++) {
        bytes += newest_first[n - 1].weight;
        if (n < GROWTH_SAMPLES_MIN || (bytes < window_bytes && n < count))
            continue;
        narrowest = narrowest > 0 ? narrowest : n;
        struct slice prefix = prefix_dominant(newest_first, n, true);
        if (slice_has_prefix(prefix, culprit) && is_growing(newest_first, narrowest, prefix))
            culprit = prefix;
        window_bytes = 2 * bytes;
    }
    return culprit;
}

struct growth_summary growth_summarise(const struct growth *g, struct quotas *quotas)
{
    struct weighted_key keys[GROWTH_SAMPLES];
    struct growth_summary summary = {};
    int64_t since = newest_scope_revision(quotas);
    for (uint64_t i = g->end; i > g->first; i--) {
        const struct growth_sample *s = &g->samples[(i - 1) % GROWTH_SAMPLES];
        if (s->revision <= since || quota_is_in_scope(quotas, sample_key(s)))
            continue;
        keys[summary.samples++] = (struct weighted_key){ sample_key(s), s->weight };
        summary.bytes += s->weight;
    }
    summary.prefix = culprit_find(keys, summary.samples, g->quota_bytes / WINDOWS_PER_QUOTA);
    return summary;
}

/* ---- sweeping ---- */

void growth_sweep_begin(struct growth_sweep *s, const struct growth *g)
{
    s->copy = *g;
    memset(s->is_gone, 0, sizeof s->is_gone);
}

/* A key that is too long for its sample cannot be looked up, and stays. */
enum kv_err growth_sweep_run(struct growth_sweep *s, const struct keyspace_read *read)
{
    struct arena arena = { .bytes_max = LOOKUP_ARENA_BYTES_MAX };
    enum kv_err err = KV_OK;
    for (uint64_t i = s->copy.first; i < s->copy.end && err == KV_OK; i++) {
        const struct growth_sample *sample = &s->copy.samples[i % GROWTH_SAMPLES];
        struct kv_record record;
        bool found;
        if (sample->revision >= read->compact_revision || sample->key_bytes > sizeof sample->key)
            continue;
        arena_reset(&arena);
        err = kv_view_get(read->view, sample_key(sample), read->compact_revision, false, &arena,
                          &record, &found);
        s->is_gone[i % GROWTH_SAMPLES] =
            err == KV_OK && (!found || record.mod.main != sample->revision);
    }
    arena_done(&arena);
    return err;
}

void growth_sweep_end(const struct growth_sweep *s, struct growth *g)
{
    uint64_t kept = g->first;
    for (uint64_t i = g->first; i < g->end; i++)
        if (i >= s->copy.end || !s->is_gone[i % GROWTH_SAMPLES])
            g->samples[kept++ % GROWTH_SAMPLES] = g->samples[i % GROWTH_SAMPLES];
    g->end = kept;
}

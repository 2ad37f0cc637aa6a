/* An insert-only skip list (Pugh 1990), as in LevelDB: the single writer links a fully initialized
 * node with a release store at each level, bottom up, and readers load links with acquire. Nodes
 * are never unlinked, so readers need no other synchronization.
 *
 * A node's memory layout is
 *   upper-level links | level 0 link | struct memtable_node | key | struct node_data
 * so a comparison usually touches one cache line, which holds the link, the key prefix as an
 * integer, the revision and the key. Values are stored separately to keep the nodes dense.
 *
 * Each upper-level link carries a sum: the live key delta of the nodes from its own up to, but not
 * including, its target (the spans of Pugh's "A Skip List Cookbook", 1990, §3.4, as in Redis sorted
 * sets). One search thus yields the prefix sum at any position. At level 0, the sum is the node's
 * own delta. Only the writer reads sums until the memtable is frozen.
 *
 * The point lookup that each put needs uses a hash index (storage/memory/memtable_index.h). */
#include "storage/memory/memtable.h"

#include <stdatomic.h>
#include <stdlib.h>

#include "base/array.h"
#include "base/bytes.h"
#include "base/prng.h"
#include "storage/memory/chunks.h"
#include "storage/memory/memtable_index.h"

enum {
    HEIGHT_MAX = 12,    /* a quarter of the nodes reach the next level: enough for 16 M nodes */
    SAMPLE_NODES = 128, /* nodes inserted per sample */
    VERSION_STEPS = 8   /* older versions to step over before a search is cheaper */
};

struct memtable_node {
    uint64_t prefix; /* the key's first 8 bytes as an integer, zero-padded */
    int64_t main;
    uint32_t key_bytes;
    int8_t delta; /* live key delta: 1, 0 or -1 */
    uint8_t key[];
};

/* Fields that comparisons do not need. They follow the key, aligned. */
struct node_data {
    _Atomic(struct memtable_node *) next_inserted;
    const uint8_t *value; /* its compressed form directly precedes it */
    int64_t create_revision;
    int64_t version;
    int64_t lease;
    uint64_t checksum;
    uint32_t value_bytes;
    uint32_t compressed_bytes;
    uint32_t sub;
    bool tombstone;
    bool is_only_compressed;
};

/* The starting point for the next insert, at one level. */
struct finger {
    struct memtable_node *node;
    int64_t sum; /* sum of all nodes before it */
};

/* A sparse index of every SAMPLE_NODES-th node in insertion order. */
struct samples {
    const struct memtable_node **nodes;
    size_t count;
    size_t capacity;
};

struct memtable {
    struct memtable_node *head; /* sentinel before all nodes; has links only */
    atomic_int height;          /* number of levels in use */
    struct memtable_index index;
    /* The following fields are private to the writer. The finger holds, at each level, the last
     * inserted node or its predecessor. */
    struct finger finger[HEIGHT_MAX];
    struct samples samples;
    int64_t sum;        /* sum of all deltas */
    size_t delta_count; /* number of nonzero deltas */
    struct prng prng;
    struct chunks nodes;
    struct chunks values;
    size_t compressed_bytes; /* the part of `values` that holds compressed forms */
    size_t omitted_bytes;    /* the values that are present only in that form */
    _Atomic(struct memtable_node *) first_inserted;
    struct memtable_node *last_inserted;
    struct kv_revision last_mod;
    size_t count;
    uint32_t refs;
    _Atomic(struct memtable *) rows; /* system table rows; NULL: none changed */
};

/* The position that a search is looking for. */
struct target {
    uint64_t prefix;
    struct slice key;
    int64_t revision;
};

/* ---- nodes ---- */

static size_t round_up(size_t size)
{
    return (size + 7) & ~(size_t)7;
}

/* Links precede the node, with level 0 nearest. Each upper-level link is next to its sum. */
static _Atomic(struct memtable_node *) *link_at(const struct memtable_node *node, int level)
{
    return (_Atomic(struct memtable_node *) *)node - 1 - 2 * level;
}

static int64_t *sum_at(const struct memtable_node *node, int level)
{
    return (int64_t *)(uintptr_t)node - 2 * level;
}

/* Returns the sum of the nodes from this one up to its successor at this level. */
static int64_t span_sum(const struct memtable_node *node, int level)
{
    return level == 0 ? node->delta : *sum_at(node, level);
}

static struct memtable_node *link_load(const struct memtable_node *node, int level)
{
    return atomic_load_explicit(link_at(node, level), memory_order_acquire);
}

static struct node_data *data_of(const struct memtable_node *node)
{
    size_t offset = round_up(offsetof(struct memtable_node, key) + node->key_bytes);
    return (struct node_data *)(void *)((uint8_t *)node + offset);
}

static uint64_t key_prefix(struct slice key)
{
    uint8_t padded[8] = { 0 };
    if (key.size >= sizeof padded)
        return get_be64(key.data);
    slice_copy(padded, key);
    return get_be64(padded);
}

static struct target target_of(struct slice key, int64_t revision)
{
    return (struct target){ .prefix = key_prefix(key), .key = key, .revision = revision };
}

/* Orders by key, then newest first. Equal prefixes do not mean equal keys: shorter keys are padded
 * with zeros. */
static bool node_is_before(const struct memtable_node *node, const struct target *t)
{
    if (node->prefix != t->prefix)
        return node->prefix < t->prefix;
    int order = slice_compare(slice_of(node->key, node->key_bytes), t->key);
    return order != 0 ? order < 0 : node->main > t->revision;
}

static struct memtable_node *node_alloc(struct memtable *m, size_t key_bytes, int height)
{
    size_t links_bytes = (2 * (size_t)height - 1) * sizeof(struct memtable_node *);
    size_t node_bytes = round_up(offsetof(struct memtable_node, key) + key_bytes);
    uint8_t *p = chunks_alloc(&m->nodes, links_bytes + node_bytes + sizeof(struct node_data));
    if (!p)
        return NULL;
    struct memtable_node *node = (struct memtable_node *)(void *)(p + links_bytes);
    node->key_bytes = (uint32_t)key_bytes;
    node->delta = 0;
    for (int level = 0; level < height; level++)
        atomic_init(link_at(node, level), NULL);
    for (int level = 1; level < height; level++)
        *sum_at(node, level) = 0;
    return node;
}

/* A put with version 1 creates a key, and a tombstone always deletes a live one. */
static int8_t delta_of(const struct kv_record *record)
{
    if (record->tombstone)
        return -1;
    return record->version == 1;
}

static struct memtable_node *node_new(struct memtable *m, const struct kv_record *record,
                                      uint64_t prefix, int height)
{
    struct memtable_node *node = node_alloc(m, record->key.size, height);
    struct slice compressed = record->compressed;
    size_t size = compressed.size + record->value.size;
    uint8_t *value = size > 0 ? chunks_alloc(&m->values, size) : NULL;
    if (!node || (size > 0 && !value))
        return NULL;
    uint32_t value_bytes = (uint32_t)record->value.size;
    if (compressed.size > 0) {
        slice_copy(value, compressed);
        value += compressed.size;
        value_bytes = record->value_bytes;
        m->compressed_bytes += compressed.size;
        m->omitted_bytes += value_bytes - record->value.size;
    }
    node->prefix = prefix;
    node->main = record->mod.main;
    node->delta = delta_of(record);
    slice_copy(node->key, record->key);
    if (value)
        slice_copy(value, record->value);
    struct node_data *node_data = data_of(node);
    *node_data = (struct node_data){ .value = value,
                                     .create_revision = record->create_revision,
                                     .version = record->version,
                                     .lease = record->lease,
                                     .checksum = record->checksum,
                                     .value_bytes = value_bytes,
                                     .compressed_bytes = (uint32_t)compressed.size,
                                     .is_only_compressed = value_bytes != record->value.size,
                                     .sub = record->mod.sub,
                                     .tombstone = record->tombstone };
    return node;
}

/* ---- the memtable ---- */

struct memtable *memtable_new_pooled(struct hash_seed seed, struct chunk_pool *pool)
{
    struct memtable *m = calloc(1, sizeof *m);
    if (!m)
        return NULL;
    m->refs = 1;
    chunks_init(&m->nodes, pool);
    chunks_init(&m->values, pool);
    /* A client that could predict the heights could put all tall nodes at one end of the keyspace,
     * making searches at the other end linear. */
    m->prng = prng_seeded(hash_bytes(seed, slice_of(NULL, 0)));
    atomic_init(&m->height, 1);
    m->head = node_alloc(m, 0, HEIGHT_MAX);
    if (!m->head || !memtable_index_init(&m->index, seed, &m->nodes)) {
        memtable_unref(m);
        return NULL;
    }
    for (int level = 0; level < HEIGHT_MAX; level++)
        m->finger[level].node = m->head;
    return m;
}

struct memtable *memtable_new(struct hash_seed seed)
{
    return memtable_new_pooled(seed, NULL);
}

struct memtable *memtable_ref(struct memtable *m)
{
    ASSERT(m->refs > 0);
    m->refs++;
    return m;
}

void memtable_unref(struct memtable *m)
{
    if (!m)
        return;
    ASSERT(m->refs > 0);
    if (--m->refs > 0)
        return;
    memtable_unref(atomic_load_explicit(&m->rows, memory_order_relaxed));
    chunks_done(&m->nodes);
    chunks_done(&m->values);
    free(m->samples.nodes);
    free(m);
}

size_t memtable_bytes(const struct memtable *m)
{
    const struct memtable *rows = memtable_rows(m);
    return sizeof *m + m->nodes.total_bytes + m->values.total_bytes + m->omitted_bytes +
           m->samples.capacity * sizeof(struct memtable_node *) + (rows ? memtable_bytes(rows) : 0);
}

size_t memtable_filled_bytes(const struct memtable *m)
{
    const struct memtable *rows = memtable_rows(m);
    return m->nodes.total_bytes - m->nodes.available_bytes + m->values.total_bytes -
           m->values.available_bytes + m->omitted_bytes - m->compressed_bytes +
           (rows ? memtable_filled_bytes(rows) : 0);
}

size_t memtable_count(const struct memtable *m)
{
    return m->count;
}

/* Follows a link during a search. Most steps overshoot and drop down a level, so prefetch that
 * level's node during the comparison. */
static struct memtable_node *link_try(const struct memtable_node *node, int level)
{
    if (level > 0)
        __builtin_prefetch(link_load(node, level - 1));
    return link_load(node, level);
}

/* Returns the first node at or after the target. */
static struct memtable_node *find(const struct memtable *m, const struct target *t)
{
    struct memtable_node *at = m->head;
    const struct memtable_node *too_far = NULL; /* overshoot from the level above */
    int level = atomic_load_explicit(&m->height, memory_order_relaxed) - 1;
    for (;;) {
        struct memtable_node *next = link_try(at, level);
        if (next && next != too_far && node_is_before(next, t)) {
            at = next;
            continue;
        }
        if (level == 0)
            return next;
        too_far = next;
        level--;
    }
}

/* Finds, at each level in use, the last node before the target and the sum of the nodes before it.
 * Writer's thread only. */
static void fingers_find(const struct memtable *m, const struct target *t, struct finger *ret)
{
    struct finger at = { .node = m->head };
    const struct memtable_node *too_far = NULL;
    int level = atomic_load_explicit(&m->height, memory_order_relaxed) - 1;
    while (level >= 0) {
        struct memtable_node *next = link_try(at.node, level);
        if (next && next != too_far && node_is_before(next, t)) {
            at.sum += span_sum(at.node, level);
            at.node = next;
            continue;
        }
        too_far = next;
        ret[level--] = at;
    }
}

/* Keys often arrive in order. If the target immediately follows the last insert, the finger is
 * valid at every level, because no node lies between that insert and its successor. */
static bool finger_fits(const struct memtable *m, const struct target *t)
{
    const struct memtable_node *last = m->finger[0].node;
    if (last != m->head && !node_is_before(last, t))
        return false;
    const struct memtable_node *next = link_load(last, 0);
    return !next || !node_is_before(next, t);
}

/* Draws a random height. One node in four reaches the next level. */
static int height_draw(struct prng *p)
{
    uint64_t top = (uint64_t)1 << (2 * (HEIGHT_MAX - 1));
    return 1 + __builtin_ctzll(prng_next(p) | top) / 2;
}

static void height_raise(struct memtable *m, int height)
{
    int before = atomic_load_explicit(&m->height, memory_order_relaxed);
    if (height <= before)
        return;
    for (int level = before; level < height; level++)
        *sum_at(m->head, level) = m->sum; /* the head's NULL link spans all nodes */
    /* A reader that sees the old height still finds everything, one level lower. One that sees the
     * new height before the links finds the head's NULL link. */
    atomic_store_explicit(&m->height, height, memory_order_relaxed);
}

/* Splits the spans that the new node falls into at its own levels, and adds to the spans above. */
static void sums_add(struct memtable *m, struct memtable_node *node, int height)
{
    int64_t before = m->finger[0].sum + m->finger[0].node->delta;
    for (int level = 1; level < height; level++) {
        const struct finger *f = &m->finger[level];
        int64_t *whole = sum_at(f->node, level);
        int64_t left = before - f->sum;
        *sum_at(node, level) = *whole - left + node->delta;
        *whole = left;
    }
    for (int level = 0; level < height; level++)
        m->finger[level].sum = before;
    if (node->delta == 0)
        return;
    int in_use = atomic_load_explicit(&m->height, memory_order_relaxed);
    for (int level = height; level < in_use; level++)
        *sum_at(m->finger[level].node, level) += node->delta;
    m->sum += node->delta;
    m->delta_count++;
}

static void link_in(struct memtable *m, struct memtable_node *node, int height)
{
    for (int level = 0; level < height; level++) {
        struct memtable_node *before = m->finger[level].node;
        /* Readers follow this link only after reaching the node at this level or a higher one. */
        atomic_store_explicit(link_at(node, level), link_load(before, level), memory_order_relaxed);
        atomic_store_explicit(link_at(before, level), node, memory_order_release);
        m->finger[level].node = node;
    }
    if (m->last_inserted)
        atomic_store_explicit(&data_of(m->last_inserted)->next_inserted, node,
                              memory_order_release);
    else
        atomic_store_explicit(&m->first_inserted, node, memory_order_release);
    m->last_inserted = node;
}

static bool revision_is_after(struct kv_revision a, struct kv_revision b)
{
    return a.main > b.main || (a.main == b.main && a.sub > b.sub);
}

bool memtable_insert(struct memtable *m, const struct kv_record *record)
{
    ASSERT(record->key.size <= UINT32_MAX);
    ASSERT(record->value.size <= UINT32_MAX);
    ASSERT(m->count == 0 || revision_is_after(record->mod, m->last_mod));
    bool is_sample = m->count % SAMPLE_NODES == 0;
    if (is_sample && !ARRAY_RESERVE(m->samples.nodes, m->samples.capacity, m->samples.count + 1))
        return false;
    struct target t = target_of(record->key, record->mod.main);
    int height = height_draw(&m->prng);
    struct memtable_node *node = node_new(m, record, t.prefix, height);
    if (!node)
        return false;
    if (!finger_fits(m, &t))
        fingers_find(m, &t, m->finger);
    height_raise(m, height);
    sums_add(m, node, height);
    link_in(m, node, height);
    memtable_index_put(&m->index, node);
    if (is_sample)
        m->samples.nodes[m->samples.count++] = node;
    m->last_mod = record->mod;
    m->count++;
    return true;
}

const struct memtable *memtable_rows(const struct memtable *m)
{
    return atomic_load_explicit(&m->rows, memory_order_acquire);
}

bool memtable_insert_row(struct memtable *m, struct kv_record *row)
{
    struct memtable *rows = atomic_load_explicit(&m->rows, memory_order_relaxed);
    if (!rows) {
        rows = memtable_new_pooled(m->index.seed, m->nodes.pool);
        if (!rows)
            return false;
        atomic_store_explicit(&m->rows, rows, memory_order_release);
    }
    row->mod.sub = (uint32_t)rows->count;
    return memtable_insert(rows, row);
}

/* ---- reading ---- */

void memtable_prefetch_get(const struct memtable *m, const struct slice *keys, size_t count)
{
    for (size_t i = 0; i < count; i++)
        memtable_index_prefetch(&m->index, keys[i]);
}

/* One of several interleaved searches. */
struct descent {
    struct target target;
    const struct memtable_node *at;
    const struct memtable_node *too_far;
    int level; /* -1: finished */
};

static void descend(struct descent *d)
{
    const struct memtable_node *next = link_load(d->at, d->level);
    if (next && next != d->too_far && node_is_before(next, &d->target)) {
        d->at = next;
    } else {
        d->too_far = next;
        if (--d->level < 0)
            return;
    }
    __builtin_prefetch(link_load(d->at, d->level));
}

void memtable_prefetch(const struct memtable *m, const struct slice *keys, size_t count)
{
    ASSERT(count <= MEMTABLE_PREFETCH_MAX);
    memtable_prefetch_get(m, keys, count);
    struct descent descents[MEMTABLE_PREFETCH_MAX];
    for (size_t i = 0; i < count; i++)
        descents[i] = (struct descent){
            .target = target_of(keys[i], INT64_MAX),
            .at = m->head,
            .level = atomic_load_explicit(&m->height, memory_order_relaxed) - 1,
        };
    for (size_t left = count; left > 0;) {
        left = 0;
        for (size_t i = 0; i < count; i++) {
            if (descents[i].level >= 0)
                descend(&descents[i]);
            left += descents[i].level >= 0;
        }
    }
}

const struct memtable_node *memtable_seek(const struct memtable *m, struct slice key,
                                          int64_t revision)
{
    struct target t = target_of(key, revision);
    return find(m, &t);
}

static const struct memtable_node *get_by_search(const struct memtable *m, struct slice key,
                                                 int64_t revision)
{
    const struct memtable_node *node = memtable_seek(m, key, revision);
    return node && slice_equal(memtable_key(node), key) ? node : NULL;
}

const struct memtable_node *memtable_get(const struct memtable *m, struct slice key,
                                         int64_t revision)
{
    const struct memtable_node *node;
    if (!memtable_index_get(&m->index, key, &node))
        return get_by_search(m, key, revision);
    for (int step = 0; node && node->main > revision; step++) {
        if (step == VERSION_STEPS)
            return get_by_search(m, key, revision);
        node = link_load(node, 0);
        if (node && !slice_equal(memtable_key(node), key))
            return NULL;
    }
    return node;
}

const struct memtable_node *memtable_next(const struct memtable_node *node)
{
    return link_load(node, 0);
}

struct slice memtable_key(const struct memtable_node *node)
{
    return slice_of(node->key, node->key_bytes);
}

int64_t memtable_revision(const struct memtable_node *node)
{
    return node->main;
}

int memtable_delta(const struct memtable_node *node)
{
    return node->delta;
}

struct slice memtable_compressed(const struct memtable_node *node)
{
    uint32_t size = data_of(node)->compressed_bytes;
    return slice_of(size > 0 ? data_of(node)->value - size : NULL, size);
}

struct kv_record memtable_record(const struct memtable_node *node)
{
    const struct slice none = { 0 };
    const struct node_data *node_data = data_of(node);
    return (struct kv_record){ .key = slice_of(node->key, node->key_bytes),
                               .value = node_data->is_only_compressed
                                            ? none
                                            : slice_of(node_data->value, node_data->value_bytes),
                               .compressed =
                                   node_data->is_only_compressed ? memtable_compressed(node) : none,
                               .mod = { .main = node->main, .sub = node_data->sub },
                               .create_revision = node_data->create_revision,
                               .version = node_data->version,
                               .lease = node_data->lease,
                               .tombstone = node_data->tombstone,
                               .value_bytes = node_data->value_bytes,
                               .checksum = node_data->checksum };
}

const struct memtable_node *memtable_next_inserted(const struct memtable *m,
                                                   const struct memtable_node *node)
{
    return atomic_load_explicit(node ? &data_of(node)->next_inserted : &m->first_inserted,
                                memory_order_acquire);
}

const struct memtable_node *memtable_seek_inserted(const struct memtable *m, int64_t revision)
{
    /* Find the last sample that is not too new, or else the first one. */
    size_t low = 0;
    size_t high = m->samples.count;
    while (high - low > 1) {
        size_t middle = low + (high - low) / 2;
        if (m->samples.nodes[middle]->main <= revision)
            low = middle;
        else
            high = middle;
    }
    const struct memtable_node *node = m->samples.count > 0 ? m->samples.nodes[low] : NULL;
    while (node && node->main <= revision)
        node = memtable_next_inserted(m, node);
    return node;
}

/* ---- live keys ---- */

/* Returns the sum of all nodes whose keys are before `key`. */
static int64_t sum_before(const struct memtable *m, struct slice key)
{
    struct target t = target_of(key, INT64_MAX);
    struct finger before[HEIGHT_MAX];
    fingers_find(m, &t, before);
    return before[0].sum + before[0].node->delta;
}

int64_t memtable_live_delta(const struct memtable *m, const struct key_interval *keys)
{
    if (m->delta_count == 0)
        return 0;
    int64_t end = keys->end_is_open ? m->sum : sum_before(m, keys->end);
    return end - (keys->start.size > 0 ? sum_before(m, keys->start) : 0);
}

size_t memtable_delta_count(const struct memtable *m)
{
    return m->delta_count;
}

int64_t memtable_newest(const struct memtable *m)
{
    return m->last_mod.main;
}

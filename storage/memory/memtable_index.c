/* Extendible hashing (Fagin, Nievergelt, Pippenger and Strong 1979). A directory indexed by the
 * upper bits of a key's hash points to segments, which are small tables with linear probing. A
 * half-full segment is split in two by the next bit of the hash. If the directory does not use that
 * bit yet, it is doubled first, which copies only pointers. A put therefore copies at most one
 * segment and one directory, whereas rehashing a large table would stall the loop for milliseconds
 * (I10).
 *
 * A slot is one word, either 0 or
 *   node address without its three low zero bits | 19-bit tag
 * so a miss usually costs one cache miss and touches no node.
 *
 * 21 bits of the hash are used:
 *   12 for the directory | low 7 bits of the ideal slot | high 2 bits of the ideal slot
 * The tag holds all but the last two. A key is always close to its ideal slot, so its slot and tag
 * determine the ideal slot (`ideal_at`), and a segment can be split without reading the nodes.
 *
 * Readers take no lock. Release stores change a slot from 0 to its key's first node, and then to
 * each newer node. A reader that loads it with acquire sees the node and its links, and hence all
 * older versions of the key.
 *
 * The writer fills a new segment or directory before publishing it with a release store. The old
 * one stays in memory, unchanged, for readers that still use it. Readers miss nothing:
 *   1. A reader loads the directory once, and then one of its entries once.
 *   2. So it gets a directory, and from it a segment, at least as new as when it started.
 *   3. Any such segment has the keys put earlier, because a put stores into the current segment,
 *      and every later segment is filled from it before being published.
 * The entries that share a segment are updated one at a time, which is harmless because no put runs
 * concurrently.
 *
 * To disable the index, the writer publishes a NULL directory before any key is missing from the
 * segments. A reader that still gets a directory started earlier. */
#include "storage/memory/memtable_index.h"

#include "storage/memory/chunks.h"

enum {
    ADDRESS_BITS = 48, /* of user-space addresses on x86-64 and aarch64 */
    ALIGN_BITS = 3,
    TAG_BITS = 64 - ADDRESS_BITS + ALIGN_BITS,
    QUARTER_BITS = 2, /* ideal slot bits that the tag lacks */
    HASH_BITS = TAG_BITS + QUARTER_BITS,
    SEGMENT_BITS = 9,
    SEGMENT_SLOTS = 1 << SEGMENT_BITS,
    NEAR_BITS = SEGMENT_BITS - QUARTER_BITS,
    DEPTH_MAX = HASH_BITS - SEGMENT_BITS,
    SPLIT_KEYS = SEGMENT_SLOTS / 2,
    /* Segments at DEPTH_MAX cannot be split, and may hold more than SPLIT_KEYS keys. */
    SEGMENT_KEYS_MAX = SEGMENT_SLOTS / 4 * 3,
    KEYS_MAX = SPLIT_KEYS << DEPTH_MAX
};

_Static_assert(sizeof(uintptr_t) == sizeof(uint64_t), "a word holds an address");
_Static_assert(INDEX_PROBES_MAX <= 1 << NEAR_BITS, "ideal_at depends on this");

struct index_segment {
    /* depth and count are private to the writer. */
    uint32_t depth; /* number of upper hash bits that all its keys share */
    uint32_t count; /* number of keys */
    _Atomic(uint64_t) slots[SEGMENT_SLOTS];
};

/* Has 2^depth entries, of which 2^(depth - segment->depth) adjacent ones share a segment. */
struct index_directory {
    uint32_t depth;
    _Atomic(struct index_segment *) entries[];
};

/* ---- words ---- */

static uint64_t low_bits(uint64_t x, uint32_t count)
{
    return x & (((uint64_t)1 << count) - 1);
}

static uint64_t hash_of(const struct memtable_index *x, struct slice key)
{
    return hash_bytes(x->seed, key) >> (64 - HASH_BITS);
}

static uint64_t tag_of(uint64_t hash)
{
    return hash >> QUARTER_BITS;
}

static uint64_t ideal_of(uint64_t hash)
{
    return low_bits(hash, QUARTER_BITS) << NEAR_BITS | low_bits(tag_of(hash), NEAR_BITS);
}

static const struct memtable_node *word_node(uint64_t word)
{
    return (const struct memtable_node *)(uintptr_t)(word >> TAG_BITS << ALIGN_BITS);
}

static uint64_t word_of(const struct memtable_node *node, uint64_t hash)
{
    uint64_t word = (uint64_t)(uintptr_t)node << (64 - ADDRESS_BITS) | tag_of(hash);
    ASSERT(word_node(word) == node); /* the address fits into the word */
    return word;
}

static bool word_matches(uint64_t word, uint64_t hash, struct slice key)
{
    return low_bits(word ^ tag_of(hash), TAG_BITS) == 0 &&
           slice_equal(memtable_key(word_node(word)), key);
}

/* Recovers a word's ideal slot. The tag has its low bits, which suffice because the word is less
 * than a quarter of the segment past it. */
static uint64_t ideal_at(uint64_t slot, uint64_t word)
{
    return slot - low_bits(slot - word, NEAR_BITS);
}

/* ---- segments ---- */

static struct index_segment *segment_new(struct chunks *memory, uint32_t depth)
{
    struct index_segment *s = chunks_alloc(memory, sizeof *s);
    if (!s)
        return NULL;
    memset(s, 0, sizeof *s);
    s->depth = depth;
    return s;
}

/* Wraps around at the end of the segment. */
static _Atomic(uint64_t) *slot_at(struct index_segment *s, uint64_t position)
{
    return &s->slots[low_bits(position, SEGMENT_BITS)];
}

/* Returns the key's slot and its word, or the empty slot where it belongs and 0. Returns NULL if
 * neither is within the probe limit. */
static _Atomic(uint64_t) *slot_find(struct index_segment *s, uint64_t hash, struct slice key,
                                    uint64_t *ret_word)
{
    uint64_t position = ideal_of(hash);
    for (uint64_t i = 0; i < INDEX_PROBES_MAX; i++) {
        _Atomic(uint64_t) *slot = slot_at(s, position + i);
        uint64_t word = atomic_load_explicit(slot, memory_order_acquire);
        if (word == 0 || word_matches(word, hash, key)) {
            *ret_word = word;
            return slot;
        }
    }
    return NULL;
}

/* Stores the word for a new key in an unpublished segment. */
static void word_insert(struct index_segment *s, uint64_t position, uint64_t word)
{
    uint64_t end = position + INDEX_PROBES_MAX;
    while (atomic_load_explicit(slot_at(s, position), memory_order_relaxed) != 0)
        position++;
    ASSERT(position < end);
    atomic_store_explicit(slot_at(s, position), word, memory_order_relaxed);
    s->count++;
}

/* Copies the words in slot order, starting at an empty slot. Each word then lands in its old slot
 * or closer to its ideal slot, since the earlier words leave that slot free, so both halves always
 * have space. */
static void halves_fill(struct index_segment *const halves[2], struct index_segment *from)
{
    ASSERT(from->count < SEGMENT_SLOTS);
    ASSERT(from->depth < DEPTH_MAX);
    uint32_t shift = TAG_BITS - 1 - from->depth;
    uint64_t start = SEGMENT_SLOTS; /* offset by a full wrap to avoid negative positions */
    while (atomic_load_explicit(slot_at(from, start), memory_order_relaxed) != 0)
        start++;
    for (uint64_t slot = start; slot < start + SEGMENT_SLOTS; slot++) {
        uint64_t word = atomic_load_explicit(slot_at(from, slot), memory_order_relaxed);
        if (word != 0)
            word_insert(halves[word >> shift & 1], ideal_at(slot, word), word);
    }
}

/* ---- the directory ---- */

static struct index_directory *directory_new(struct chunks *memory, uint32_t depth)
{
    struct index_directory *d;
    d = chunks_alloc(memory, sizeof *d + ((size_t)1 << depth) * sizeof d->entries[0]);
    if (d)
        d->depth = depth;
    return d;
}

static uint64_t entry_of(const struct index_directory *d, uint64_t hash)
{
    return hash >> (HASH_BITS - d->depth);
}

static struct index_segment *segment_of(const struct index_directory *d, uint64_t hash)
{
    return atomic_load_explicit(&d->entries[entry_of(d, hash)], memory_order_acquire);
}

static void directory_publish(struct memtable_index *x, struct index_directory *d)
{
    atomic_store_explicit(&x->directory, d, memory_order_release);
}

/* Returns NULL if out of memory. */
static struct index_directory *directory_double(struct memtable_index *x,
                                                const struct index_directory *from)
{
    struct index_directory *d = directory_new(x->memory, from->depth + 1);
    if (!d)
        return NULL;
    for (size_t i = 0; i >> from->depth == 0; i++) {
        struct index_segment *s = atomic_load_explicit(&from->entries[i], memory_order_relaxed);
        atomic_init(&d->entries[2 * i], s);
        atomic_init(&d->entries[2 * i + 1], s);
    }
    directory_publish(x, d);
    return d;
}

/* ---- the index ---- */

bool memtable_index_init(struct memtable_index *x, struct hash_seed seed, struct chunks *memory)
{
    struct index_segment *s = segment_new(memory, 0);
    struct index_directory *d = s ? directory_new(memory, 0) : NULL;
    *x = (struct memtable_index){ .seed = seed, .memory = memory };
    atomic_init(&x->directory, d);
    if (!d)
        return false;
    atomic_init(&d->entries[0], s);
    return true;
}

/* Splits the hash's segment once. All keys may end up in one half, which the next put then splits.
 * Returns the hash's new segment, or the old one if out of memory or at DEPTH_MAX. */
static struct index_segment *segment_split(struct memtable_index *x, uint64_t hash)
{
    struct index_directory *d = atomic_load_explicit(&x->directory, memory_order_relaxed);
    struct index_segment *full = segment_of(d, hash);
    if (full->depth == DEPTH_MAX)
        return full;
    if (full->depth == d->depth) {
        d = directory_double(x, d);
        if (!d)
            return full;
    }
    struct index_segment *halves[2];
    for (int i = 0; i < 2; i++) {
        halves[i] = segment_new(x->memory, full->depth + 1);
        if (!halves[i])
            return full;
    }
    halves_fill(halves, full);
    uint32_t half_bits = d->depth - full->depth - 1; /* 2^half_bits entries point to each half */
    uint64_t first = entry_of(d, hash) >> (half_bits + 1) << (half_bits + 1);
    for (uint64_t i = 0; i >> (half_bits + 1) == 0; i++)
        atomic_store_explicit(&d->entries[first + i], halves[i >> half_bits], memory_order_release);
    return segment_of(d, hash);
}

void memtable_index_put(struct memtable_index *x, const struct memtable_node *node)
{
    const struct index_directory *d = atomic_load_explicit(&x->directory, memory_order_relaxed);
    if (!d)
        return;
    struct slice key = memtable_key(node);
    uint64_t hash = hash_of(x, key);
    struct index_segment *s = segment_of(d, hash);
    uint64_t before = 0;
    _Atomic(uint64_t) *slot = slot_find(s, hash, key, &before);
    if (before == 0) {
        if (s->count >= SPLIT_KEYS) {
            s = segment_split(x, hash);
            slot = slot_find(s, hash, key, &before);
        }
        if (!slot || s->count == SEGMENT_KEYS_MAX || x->count == KEYS_MAX) {
            directory_publish(x, NULL);
            return;
        }
        s->count++;
        x->count++;
    }
    atomic_store_explicit(slot, word_of(node, hash), memory_order_release);
}

void memtable_index_prefetch(const struct memtable_index *x, struct slice key)
{
    const struct index_directory *d = atomic_load_explicit(&x->directory, memory_order_acquire);
    if (!d)
        return;
    uint64_t hash = hash_of(x, key);
    __builtin_prefetch(slot_at(segment_of(d, hash), ideal_of(hash)));
}

bool memtable_index_get(const struct memtable_index *x, struct slice key,
                        const struct memtable_node **ret_node)
{
    const struct index_directory *d = atomic_load_explicit(&x->directory, memory_order_acquire);
    if (!d)
        return false;
    uint64_t hash = hash_of(x, key);
    uint64_t word = 0;
    slot_find(segment_of(d, hash), hash, key, &word);
    *ret_node = word_node(word);
    return true;
}

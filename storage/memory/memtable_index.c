/* Extendible hashing (Fagin, Nievergelt, Pippenger and Strong 1979). A directory, addressed by the
 * upper bits of a key's hash, leads to segments, which are small tables with linear probing. A
 * segment that is half full is split in two by the next bit of the hash. If the directory does not
 * use that bit yet, the directory is doubled first, which copies only pointers. So a put moves at
 * most one segment and one directory. Rehashing one large table would hold up the loop for
 * milliseconds (I10).
 *
 * A slot is one word: 0, or
 *   the address of a node, without its lowest three bits, which are 0 | a tag of 19 bits
 * A key that is not there mostly costs one cache miss, and no node is looked at.
 *
 * 21 bits of a key's hash count:
 *   12 that the directory may use | 7 for the place in the segment | the 2 upper bits of that place
 * The tag has all but the last two. A key is always near its place, so slot and tag together give
 * that place (`place_at`), and a segment can be split without reading the nodes.
 *
 * Readers take no lock. A slot goes from 0 to the first node of its key, and then to each newer
 * node, by release stores. A reader that loads it with acquire sees the node and its links, and so
 * all older versions of the key.
 *
 * The writer fills a new segment or directory first and then publishes it with a release store. The
 * old one stays in memory, unchanged, because readers may still use it. Readers miss nothing:
 *   1. a reader loads the directory once, then one of its entries once
 *   2. so it gets the directory that was current when it began, or a later one, and from it the
 *      segment that the entry named then, or a later one
 *   3. keys that were put before are in each of these: a put stores into the current segment, and
 *      every later segment is filled from it before it is published.
 * Several entries lead to one segment and change one after the other. That does no harm, because
 * nothing is put meanwhile.
 *
 * An index that gives up publishes NULL before any key is missing from the segments. A reader that
 * still gets a directory began before that. */
#include "storage/memory/memtable_index.h"

#include "base/assert.h"
#include "storage/memory/chunks.h"

enum {
    ADDRESS_BITS = 48, /* of user-space addresses on x86-64 and aarch64 */
    ALIGN_BITS = 3,
    TAG_BITS = 64 - ADDRESS_BITS + ALIGN_BITS,
    QUARTER_BITS = 2, /* bits of the place that the tag lacks: they select a quarter of the
                       * segment */
    HASH_BITS = TAG_BITS + QUARTER_BITS,
    SEGMENT_BITS = 9,
    SEGMENT_SLOTS = 1 << SEGMENT_BITS,
    NEAR_BITS = SEGMENT_BITS - QUARTER_BITS,
    DEPTH_MAX = HASH_BITS - SEGMENT_BITS,
    SPLIT_KEYS = SEGMENT_SLOTS / 2,
    /* Segments of depth DEPTH_MAX cannot be split any more and may hold more than SPLIT_KEYS
     * keys. */
    SEGMENT_KEYS_MAX = SEGMENT_SLOTS / 4 * 3,
    KEYS_MAX = SPLIT_KEYS << DEPTH_MAX
};

_Static_assert(sizeof(uintptr_t) == sizeof(uint64_t), "a word holds an address");
_Static_assert(INDEX_PROBES_MAX <= 1 << NEAR_BITS, "place_at needs it");

struct index_segment {
    /* Only the writer uses the fields from here on. */
    uint32_t depth; /* number of upper hash bits that all its keys share */
    uint32_t count; /* number of keys */
    _Atomic(uint64_t) slots[SEGMENT_SLOTS];
};

/* 2^depth entries; 2^(depth - segment->depth) neighbouring entries lead to the same segment. */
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

static uint64_t place_of(uint64_t hash)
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

static bool word_is_of(uint64_t word, uint64_t hash, struct slice key)
{
    return low_bits(word ^ tag_of(hash), TAG_BITS) == 0 &&
           slice_equal(memtable_key(word_node(word)), key);
}

/* The tag has the lower bits of the place that the hash names. The word is less than a quarter of
 * the segment behind that place, so these bits are enough. */
static uint64_t place_at(uint64_t slot, uint64_t word)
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

/* A place past the end continues at the start. */
static _Atomic(uint64_t) *slot_at(struct index_segment *s, uint64_t place)
{
    return &s->slots[low_bits(place, SEGMENT_BITS)];
}

/* Finds the key's slot and its word, or the empty slot where the key would go and 0. NULL: neither
 * is within reach. */
static _Atomic(uint64_t) *slot_find(struct index_segment *s, uint64_t hash, struct slice key,
                                    uint64_t *ret_word)
{
    uint64_t place = place_of(hash);
    for (uint64_t i = 0; i < INDEX_PROBES_MAX; i++) {
        _Atomic(uint64_t) *slot = slot_at(s, place + i);
        uint64_t word = atomic_load_explicit(slot, memory_order_acquire);
        if (word == 0 || word_is_of(word, hash, key)) {
            *ret_word = word;
            return slot;
        }
    }
    return NULL;
}

/* Stores a word for a key that is not there yet, in a segment that is not published yet. */
static void word_take(struct index_segment *s, uint64_t place, uint64_t word)
{
    uint64_t end = place + INDEX_PROBES_MAX;
    while (atomic_load_explicit(slot_at(s, place), memory_order_relaxed) != 0)
        place++;
    ASSERT(place < end);
    atomic_store_explicit(slot_at(s, place), word, memory_order_relaxed);
    s->count++;
}

/* Copies words in the order of slots, beginning at an empty one. Each word then gets the slot that
 * it had, or one nearer to its place, because the words before it left that slot free. So both
 * halves always have room. */
static void halves_fill(struct index_segment *const halves[2], struct index_segment *from)
{
    ASSERT(from->count < SEGMENT_SLOTS);
    ASSERT(from->depth < DEPTH_MAX);
    uint32_t shift = TAG_BITS - 1 - from->depth;
    uint64_t start = SEGMENT_SLOTS; /* one full turn ahead, so that places do not become negative */
    while (atomic_load_explicit(slot_at(from, start), memory_order_relaxed) != 0)
        start++;
    for (uint64_t slot = start; slot < start + SEGMENT_SLOTS; slot++) {
        uint64_t word = atomic_load_explicit(slot_at(from, slot), memory_order_relaxed);
        if (word != 0)
            word_take(halves[word >> shift & 1], place_at(slot, word), word);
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

/* NULL when memory is exhausted. */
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

/* Splits the segment that the hash leads to, once. Nothing rules out that all keys end
 * up in one half; the next put then splits that one. Returns the segment that the hash leads to
 * afterwards. It is the same as before when memory is exhausted or the directory may not use more
 * bits. */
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
    uint32_t half_bits = d->depth - full->depth - 1; /* 2^half_bits entries lead to each half */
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
    __builtin_prefetch(slot_at(segment_of(d, hash), place_of(hash)));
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

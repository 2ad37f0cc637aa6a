/* memtable_index.h: finds the newest node of a key in a memtable by the key's hash.
 *
 * Most keys that are looked up in a memtable are not in it. The skip list finds that out with a
 * cache miss per level, this index with one. It grows in small steps: the longest put takes
 * microseconds (I10).
 * Owner:  its memtable; the memory belongs to that memtable's chunks and is freed with them.
 * Thread: one writer. Readers on other threads need no lock: they find everything that was put
 *         before they began, and perhaps later puts.
 * Bounds: up to 2^20 keys, each at most INDEX_PROBES_MAX slots behind the place that its hash
 *         names. Past that the index gives up for good, and the skip list is searched instead. That
 *         happens only if the memtable grows far beyond the size at which it is flushed. */
#ifndef STORAGE_MEMORY_MEMTABLE_INDEX_H
#define STORAGE_MEMORY_MEMTABLE_INDEX_H

#include <stdatomic.h>

#include "base/assert.h"
#include "storage/memory/memtable.h"

enum { INDEX_PROBES_MAX = 128 };

struct chunks;
struct index_directory;

struct memtable_index {
    _Atomic(struct index_directory *) directory; /* NULL: the index has given up */
    struct hash_seed seed;
    /* Only the writer uses the fields from here on. */
    struct chunks *memory;
    size_t count; /* number of keys */
};

/* False when memory is exhausted. */
bool memtable_index_init(struct memtable_index *x, struct hash_seed seed, struct chunks *memory)
    MUST_USE;

/* `node` is now the newest of its key. It must already be linked, because readers reach it at once.
 * When memory is exhausted the index stops growing, and gives up when it is full. */
void memtable_index_put(struct memtable_index *x, const struct memtable_node *node);

/* Prefetches the key's slot. */
void memtable_index_prefetch(const struct memtable_index *x, struct slice key);

/* The newest node of the key, or NULL. Returns false when the index has given up. */
bool memtable_index_get(const struct memtable_index *x, struct slice key,
                        const struct memtable_node **ret_node) MUST_USE;

#endif

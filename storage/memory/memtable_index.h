/* memtable_index.h: a hash index from a key to its newest node in a memtable.
 *
 * Most memtable lookups miss. A miss costs the skip list one cache miss per level, but this index
 * only one in total. The index grows incrementally, so the slowest put takes microseconds (I10).
 *
 * Owner:  the memtable, from whose chunks it allocates.
 * Thread: one writer. Readers on other threads need no lock, and find everything that was put
 *         before they started, and possibly more.
 * Order:  a lookup follows three pointers, each stored with release and loaded with acquire: the
 *         directory, its entry for a segment, and the segment's slot for a node. A new directory or
 *         segment is filled without ordering, which the release that publishes it then provides.
 * Bounds: 2^20 keys, each within INDEX_PROBES_MAX slots of its ideal slot. Beyond that, the index
 *         disables itself permanently and the skip list is searched instead. That happens only if
 *         the memtable grows far beyond its flush size. */
#ifndef STORAGE_MEMORY_MEMTABLE_INDEX_H
#define STORAGE_MEMORY_MEMTABLE_INDEX_H

#include <stdatomic.h>

#include "base/assert.h"
#include "storage/memory/memtable.h"

enum { INDEX_PROBES_MAX = 128 };

struct chunks;
struct index_directory;

struct memtable_index {
    _Atomic(struct index_directory *) directory; /* NULL: the index is disabled */
    struct hash_seed seed;
    /* The following fields are private to the writer. */
    struct chunks *memory;
    size_t count; /* number of keys */
};

/* Returns false if out of memory. */
bool memtable_index_init(struct memtable_index *x, struct hash_seed seed, struct chunks *memory)
    MUST_USE;

/* Records `node` as the newest of its key. It must already be linked, because readers can reach it
 * immediately. When out of memory, the index stops growing and disables itself once full. */
void memtable_index_put(struct memtable_index *x, const struct memtable_node *node);

/* Prefetches the key's slot. */
void memtable_index_prefetch(const struct memtable_index *x, struct slice key);

/* Finds the key's newest node, or NULL. Returns false if the index is disabled. */
bool memtable_index_get(const struct memtable_index *x, struct slice key,
                        const struct memtable_node **ret_node) MUST_USE;

#endif

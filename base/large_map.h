/* large_map.h: a map (map.h) that can grow to millions of entries without a long pause (I10).
 *
 * Resizing a map rehashes all its entries at once. To bound that pause, only the first
 * LARGE_MAP_FIRST_MAX entries share one map, and the rest are spread over LARGE_MAP_SHARDS shards.
 * Owner:    the caller, who also owns the values.
 * Thread:   one at a time. */
#ifndef BASE_LARGE_MAP_H
#define BASE_LARGE_MAP_H

#include "base/assert.h"
#include "base/map.h"

enum { LARGE_MAP_FIRST_MAX = 1 << 16, LARGE_MAP_SHARDS = 64 };

struct large_map {
    struct map first;
    struct map *shards; /* NULL while they are all empty */
    size_t count;
};

void large_map_init(struct large_map *m, struct hash_seed seed);
void large_map_done(struct large_map *m);

void *large_map_get(const struct large_map *m, uint64_t key); /* NULL: absent */

/* The key must be absent and the value non-NULL. Returns false if out of memory. */
bool large_map_put(struct large_map *m, uint64_t key, void *value) MUST_USE;

void *large_map_remove(struct large_map *m, uint64_t key); /* returns the value; NULL: absent */

#endif

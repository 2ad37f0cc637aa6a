/* map.h: a hash map from 64-bit ids to pointers, open addressing, linear probing.
 *
 * Keys are hashed under a secret seed (base/hash.h), so clients may choose them.
 *
 * Owner:  the caller of map_init; the values stay the caller's.
 * Thread: the owner's. Bounds: count_max, fixed at map_init; past it map_put says false (I8).
 *         The table shrinks as it empties: beyond 256 bytes, it takes at most 128 for each entry.
 */
#ifndef BASE_MAP_H
#define BASE_MAP_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/hash.h"

struct map_slot {
    uint64_t key;
    void *value; /* NULL: the slot is empty */
};

struct map {
    struct map_slot *slots; /* a power of two; doubled when half full */
    size_t slot_count;
    size_t count;
    size_t count_max;
    struct hash_seed seed;
};

void map_init(struct map *m, struct hash_seed seed, size_t count_max);

/* The key under which to store a name. Two names share a key only by chance, but they can, so
 * compare the name after map_get. */
uint64_t map_key_of(const struct map *m, struct slice name);

/* NULL when absent. */
void *map_get(const struct map *m, uint64_t key);

/* Adds or replaces; value is not NULL. False at count_max or without memory. */
bool map_put(struct map *m, uint64_t key, void *value);

/* Returns the value that was there, or NULL. */
void *map_remove(struct map *m, uint64_t key);

/* Visits all values: start with *position = 0; NULL ends the walk. The map must not change
 * meanwhile. The order depends on the seed, so it must reach neither the replicated state nor a
 * client. */
void *map_next(const struct map *m, size_t *position);

void map_done(struct map *m);

#endif

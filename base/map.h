/* map.h: a hash map from 64-bit IDs to pointers, using open addressing with linear probing.
 *
 * Keys are hashed with a secret seed (base/hash.h), so it is safe to let clients choose them.
 *
 * Owner:    the caller of map_init, who also keeps ownership of the values.
 * Thread:   the owner's.
 * Bounds:   count_max, fixed at map_init; beyond it, map_put returns false (I8). The table shrinks
 *           as it empties: above 256 bytes, it uses at most 128 bytes per entry. */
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

/* Returns the key under which to store a name. Collisions are unlikely but possible, so compare the
 * name after map_get. */
uint64_t map_key_of(const struct map *m, struct slice name);

/* Returns NULL if the key is absent. */
void *map_get(const struct map *m, uint64_t key);

/* Adds or replaces a non-NULL value. Returns false at count_max or if out of memory. */
bool map_put(struct map *m, uint64_t key, void *value);

/* Returns the removed value, or NULL. */
void *map_remove(struct map *m, uint64_t key);

/* Iterates over all values, starting with *position = 0, and returns NULL at the end. The map must
 * not change during the iteration. The order depends on the seed, so it must not affect the
 * replicated state or be visible to a client. */
void *map_next(const struct map *m, size_t *position);

void map_done(struct map *m);

#endif

#include "base/large_map.h"

#include <stdlib.h>

void large_map_init(struct large_map *m, struct hash_seed seed)
{
    *m = (struct large_map){ 0 };
    map_init(&m->first, seed, LARGE_MAP_FIRST_MAX);
}

static bool shards_open(struct large_map *m)
{
    m->shards = calloc(LARGE_MAP_SHARDS, sizeof *m->shards);
    for (size_t i = 0; m->shards && i < LARGE_MAP_SHARDS; i++)
        map_init(&m->shards[i], m->first.seed, SIZE_MAX);
    return m->shards != NULL;
}

static void shards_close(struct large_map *m)
{
    for (size_t i = 0; m->shards && i < LARGE_MAP_SHARDS; i++)
        map_done(&m->shards[i]);
    free(m->shards);
    m->shards = NULL;
}

void large_map_done(struct large_map *m)
{
    shards_close(m);
    map_done(&m->first);
    m->count = 0;
}

/* Uses the upper half of the hash, because the map itself indexes by the lower half. */
static struct map *shard_of(const struct large_map *m, uint64_t key)
{
    return &m->shards[(hash_u64(m->first.seed, key) >> 32) % LARGE_MAP_SHARDS];
}

void *large_map_get(const struct large_map *m, uint64_t key)
{
    void *value = map_get(&m->first, key);
    return value || !m->shards ? value : map_get(shard_of(m, key), key);
}

bool large_map_put(struct large_map *m, uint64_t key, void *value)
{
    bool fits_first = m->first.count < LARGE_MAP_FIRST_MAX;
    if (!fits_first && !m->shards && !shards_open(m))
        return false;
    if (!map_put(fits_first ? &m->first : shard_of(m, key), key, value))
        return false;
    m->count++;
    return true;
}

void *large_map_remove(struct large_map *m, uint64_t key)
{
    void *value = map_remove(&m->first, key);
    if (!value && m->shards)
        value = map_remove(shard_of(m, key), key);
    m->count -= value != NULL;
    if (m->count == m->first.count)
        shards_close(m);
    return value;
}

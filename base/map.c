#include "base/map.h"

#include <stdlib.h>

#include "base/assert.h"

/* A table is at most half full, so one that was just resized is far from both thresholds. */
enum { SLOTS_MIN = 16, SLOTS_PER_ENTRY_MAX = 8 };

void map_init(struct map *m, struct hash_seed seed, size_t count_max)
{
    ASSERT(hash_seed_is_set(seed));
    *m = (struct map){ .count_max = count_max, .seed = seed };
}

uint64_t map_key_of(const struct map *m, struct slice name)
{
    return hash_bytes(m->seed, name);
}

/* Returns the slot that holds key, or the empty slot where it would go. */
static size_t map_find(const struct map *m, uint64_t key)
{
    size_t mask = m->slot_count - 1;
    size_t i = (size_t)hash_u64(m->seed, key) & mask;
    while (m->slots[i].value && m->slots[i].key != key)
        i = (i + 1) & mask;
    return i;
}

void *map_get(const struct map *m, uint64_t key)
{
    return m->slot_count == 0 ? NULL : m->slots[map_find(m, key)].value;
}

static bool map_resize(struct map *m, size_t slot_count)
{
    struct map old = *m;
    struct map_slot *slots = calloc(slot_count, sizeof *slots);
    if (!slots)
        return false;
    m->slots = slots;
    m->slot_count = slot_count;
    for (size_t i = 0; i < old.slot_count; i++) {
        if (old.slots[i].value)
            m->slots[map_find(m, old.slots[i].key)] = old.slots[i];
    }
    free(old.slots);
    return true;
}

bool map_put(struct map *m, uint64_t key, void *value)
{
    ASSERT(value);
    if (m->slot_count > 0) {
        struct map_slot *slot = &m->slots[map_find(m, key)];
        if (slot->value) {
            slot->value = value;
            return true;
        }
    }
    if (m->count >= m->count_max)
        return false;
    if ((m->count + 1) * 2 > m->slot_count &&
        !map_resize(m, m->slot_count ? m->slot_count * 2 : SLOTS_MIN))
        return false;
    m->slots[map_find(m, key)] = (struct map_slot){ key, value };
    m->count++;
    return true;
}

void *map_remove(struct map *m, uint64_t key)
{
    if (m->slot_count == 0)
        return NULL;
    size_t mask = m->slot_count - 1;
    size_t hole = map_find(m, key);
    void *removed = m->slots[hole].value;
    if (!removed)
        return NULL;
    m->count--;
    /* Backward-shift deletion: move displaced entries into the hole (Knuth, 6.4 Algorithm R). */
    for (size_t i = (hole + 1) & mask; m->slots[i].value; i = (i + 1) & mask) {
        size_t ideal = (size_t)hash_u64(m->seed, m->slots[i].key) & mask;
        if (((i - ideal) & mask) >= ((i - hole) & mask)) {
            m->slots[hole] = m->slots[i];
            hole = i;
        }
    }
    m->slots[hole].value = NULL;
    if (m->slot_count > SLOTS_MIN && m->slot_count > m->count * SLOTS_PER_ENTRY_MAX)
        IGNORE(!map_resize(m, m->slot_count / 2), "the next removal tries again");
    return removed;
}

void *map_next(const struct map *m, size_t *position)
{
    while (*position < m->slot_count) {
        void *value = m->slots[(*position)++].value;
        if (value)
            return value;
    }
    return NULL;
}

void map_done(struct map *m)
{
    free(m->slots);
    *m = (struct map){ .count_max = m->count_max, .seed = m->seed };
}

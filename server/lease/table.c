#include "server/lease/table.h"

#include <stdlib.h>

struct lease_table *lease_table_new(struct hash_seed seed, uint64_t now_ms)
{
    struct lease_table *t = calloc(1, sizeof *t);
    if (!t)
        return NULL;
    for (size_t i = 0; i < LEASE_MAPS; i++)
        map_init(&t->maps[i], seed, SIZE_MAX / 4);
    for (size_t i = 0; i < LEASE_SLOTS; i++)
        list_init(&t->slots[i]);
    list_init(&t->due);
    list_init(&t->expired);
    list_init(&t->checkpoints);
    t->next_slot = now_ms / LEASE_SLOT_MS;
    return t;
}

void lease_table_free(struct lease_table *t)
{
    if (!t)
        return;
    for (size_t i = 0; i < LEASE_MAPS; i++) {
        size_t position = 0;
        struct lease_entry *e;
        while ((e = map_next(&t->maps[i], &position)) != NULL)
            free(e);
        map_done(&t->maps[i]);
    }
    free(t);
}

/* Uses the upper half of the hash, because the map itself uses the lower half. */
static struct map *map_of(const struct lease_table *t, int64_t id)
{
    uint64_t hash = hash_u64(t->maps[0].seed, (uint64_t)id);
    return (struct map *)(uintptr_t)&t->maps[hash >> 32 & (LEASE_MAPS - 1)];
}

struct lease_entry *lease_table_add(struct lease_table *t, int64_t id)
{
    struct lease_entry *e = calloc(1, sizeof *e);
    if (!e)
        return NULL;
    e->id = id;
    e->checkpoint_ms = UINT64_MAX;
    list_init(&e->link);
    if (!map_put(map_of(t, id), (uint64_t)id, e)) {
        free(e);
        return NULL;
    }
    t->count++;
    return e;
}

struct lease_entry *lease_table_find(const struct lease_table *t, int64_t id)
{
    return map_get(map_of(t, id), (uint64_t)id);
}

void lease_table_remove(struct lease_table *t, struct lease_entry *e)
{
    list_remove(&e->link);
    ASSERT(map_remove(map_of(t, e->id), (uint64_t)e->id) == e);
    t->count--;
    free(e);
}

static uint64_t due_ms(const struct lease_entry *e)
{
    return e->expires_ms < e->checkpoint_ms ? e->expires_ms : e->checkpoint_ms;
}

void lease_table_schedule(struct lease_table *t, struct lease_entry *e)
{
    uint64_t slot = due_ms(e) / LEASE_SLOT_MS;
    list_remove(&e->link);
    if (slot < t->next_slot) {
        list_push_back(&t->due, &e->link);
        return;
    }
    if (slot - t->next_slot >= LEASE_SLOTS) /* clamp to the last slot of this rotation */
        slot = t->next_slot + LEASE_SLOTS - 1;
    list_push_back(&t->slots[slot % LEASE_SLOTS], &e->link);
    if (slot < t->first_slot)
        t->first_slot = slot;
}

/* Moves the next slot's leases to the due list. */
static void slot_advance(struct lease_table *t)
{
    struct list *slot = &t->slots[t->next_slot % LEASE_SLOTS];
    list_splice_back(&t->due, slot);
    t->next_slot++;
}

struct lease_entry *lease_table_due(struct lease_table *t, uint64_t now_ms, uint32_t *steps)
{
    uint64_t now_slot = now_ms / LEASE_SLOT_MS; /* this slot has not elapsed yet */
    if (now_slot > t->next_slot + LEASE_SLOTS) {
        for (size_t i = 0; i < LEASE_SLOTS; i++) /* the process was suspended */
            slot_advance(t);
        t->next_slot = now_slot;
    }
    while (*steps > 0) {
        while (list_is_empty(&t->due) && t->next_slot < now_slot)
            slot_advance(t);
        struct list *first = list_pop_front(&t->due);
        if (!first)
            return NULL;
        (*steps)--;
        struct lease_entry *e = LIST_ENTRY(first, struct lease_entry, link);
        if (due_ms(e) <= now_ms)
            return e;
        lease_table_schedule(t, e); /* the lease was renewed */
    }
    return NULL;
}

uint64_t lease_table_next_ms(struct lease_table *t)
{
    if (!list_is_empty(&t->due))
        return t->next_slot * LEASE_SLOT_MS;
    if (t->first_slot < t->next_slot)
        t->first_slot = t->next_slot;
    for (; t->first_slot < t->next_slot + LEASE_SLOTS; t->first_slot++) {
        if (!list_is_empty(&t->slots[t->first_slot % LEASE_SLOTS]))
            return (t->first_slot + 1) * LEASE_SLOT_MS;
    }
    return UINT64_MAX;
}

void lease_queue_push(struct list *queue, struct lease_entry *e, bool is_urgent)
{
    list_remove(&e->link);
    if (is_urgent)
        list_push_front(queue, &e->link);
    else
        list_push_back(queue, &e->link);
}

struct lease_entry *lease_queue_pop(struct list *queue)
{
    struct list *first = list_pop_front(queue);
    return first ? LIST_ENTRY(first, struct lease_entry, link) : NULL;
}

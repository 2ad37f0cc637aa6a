/* Records every change to every key as soon as the first member applies it. */
#include <stdlib.h>

#include "base/assert.h"
#include "storage/kv/changes.h"
#include "tests/sim/check_internal.h"

const struct sim_changes *sim_check_changes(const struct sim *sim)
{
    return &sim->check->changes;
}

static void note(struct sim_changes *c, const struct kv_record *record)
{
    if (c->count == c->capacity) {
        c->capacity = c->capacity ? 2 * c->capacity : 4096;
        c->all = realloc(c->all, c->capacity * sizeof *c->all);
        ASSERT(c->all);
    }
    uint8_t *key = malloc(record->key.size + 1);
    ASSERT(key);
    memcpy(key, record->key.data, record->key.size);
    c->all[c->count++] = (struct sim_change){ .key = slice_of(key, record->key.size),
                                              .mod = record->mod,
                                              .is_delete = record->tombstone,
                                              .checksum = record->checksum };
}

void check_changes(struct sim_host *h, const struct node_debug_state *node)
{
    struct sim_changes *c = &h->sim->check->changes;
    const struct machine_state *state = node->state;
    struct kv_view *view;
    if (state->compact_revision > c->compact_revision)
        c->compact_revision = state->compact_revision;
    if (state->revision <= c->revision || kv_view_open(node->kv, &view) != KV_OK)
        return; /* no view is free; retry in the next turn */
    struct arena arena;
    struct kv_changes changes;
    struct kv_record record;
    bool found = true;
    arena_init(&arena, SIZE_MAX);
    kv_changes_begin(&changes, view, c->revision + 1, state->revision);
    while (found && kv_changes_next(&changes, &arena, &record, &found) == KV_OK) {
        if (found)
            note(c, &record);
    }
    c->revision = state->revision;
    arena_done(&arena);
    kv_view_close(view);
}

void check_changes_done(struct sim_check *check)
{
    for (size_t i = 0; i < check->changes.count; i++)
        free((void *)(uintptr_t)check->changes.all[i].key.data);
    free(check->changes.all);
}

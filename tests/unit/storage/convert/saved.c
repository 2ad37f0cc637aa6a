#include "tests/unit/storage/convert/saved.h"

#include <stdio.h>

#include "base/assert.h"

constexpr uint32_t KEYS = 150;
constexpr int64_t FIRST_END = 200;
constexpr int64_t PUBLISHED_END = 380;
constexpr int64_t UNPUBLISHED_END = 410;
constexpr uint64_t ENTRIES = 3; /* per flush */

static uint8_t *bytes_new(struct store_model *m, size_t size)
{
    uint8_t *bytes = arena_alloc(&m->arena, size + 1);
    ASSERT(bytes);
    return bytes;
}

static struct slice key_make(struct store_model *m, uint32_t number)
{
    static const size_t long_sizes[] = { 447, 448, 449, 896, 1500 };
    size_t size = number % 30 == 7 ? long_sizes[number / 30] : 12;
    uint8_t *bytes = bytes_new(m, size);
    memset(bytes, 'k', size);
    snprintf((char *)bytes + size - 3, 4, "%03u", number % 1000);
    return slice_of(bytes, size);
}

static struct slice value_make(struct store_model *m, int64_t revision)
{
    size_t size = revision % 45 == 0 ? 5000 + (size_t)revision * 10 : prng_below(&m->prng, 60);
    uint8_t *bytes = bytes_new(m, size);
    uint8_t mask = revision % 2 == 0 ? 0x03 : 0xff; /* compressible or not */
    for (size_t i = 0; i < size; i++)
        bytes[i] = (uint8_t)prng_next(&m->prng) & mask;
    return slice_of(bytes, size);
}

static void change_add(struct store_model *m, uint32_t number, struct kv_revision mod)
{
    struct slice key = key_make(m, number);
    const struct kv_record *before = nullptr;
    for (size_t i = 0; i < m->record_count; i++)
        if (slice_equal(m->records[i].key, key))
            before = m->records[i].tombstone ? nullptr : &m->records[i];
    struct kv_record record = store_rig_record(key, value_make(m, mod.main), mod);
    record.lease = mod.main % 9 == 0 ? 0x7e57 : 0;
    record.create_revision = before ? before->create_revision : mod.main;
    record.version = before ? before->version + 1 : 1;
    record.checksum = kv_record_checksum(&record);
    bool deletes = before && mod.main % 7 == 0;
    m->records[m->record_count++] = deletes ? store_rig_tombstone(key, mod) : record;
}

static void changes_add(struct store_model *m, int64_t end)
{
    while (m->revision < end) {
        int64_t revision = ++m->revision;
        change_add(m, 1 + (uint32_t)prng_below(&m->prng, KEYS - 1),
                   (struct kv_revision){ revision, 0 });
        if (revision % 3 == 0)
            change_add(m, 0, (struct kv_revision){ revision, 1 });
    }
}

/* Holds the model's changes after the published revision. */
static struct memtable *memtable_make(const struct store_rig *rig, const struct store_model *m)
{
    struct memtable *memtable = memtable_new(hash_seed_fixed(1));
    for (size_t i = 0; i < m->record_count; i++)
        if (m->records[i].mod.main > store_published(rig->store)->revision)
            ASSERT(memtable_insert(memtable, &m->records[i]));
    return memtable;
}

static void changes_publish(struct store_rig *rig, struct store_model *m, int64_t compact_revision)
{
    struct memtable *memtable = memtable_make(rig, m);
    struct raft_entry entries[ENTRIES];
    struct raft_pos pos = store_published(rig->store)->applied;
    pos.term++;
    for (uint32_t i = 0; i < ENTRIES; i++) {
        pos.index++;
        entries[i] = store_rig_entry(pos, i == 1 ? 5000 : 40);
        for (int row = 0; row < 4; row++)
            rows_model_change(&m->rows, memtable, (int64_t)pos.index);
    }
    struct store_flush flush = store_rig_flush_of(rig, memtable, entries, ENTRIES);
    flush.state.revision = m->revision;
    flush.state.compact_revision = compact_revision;
    flush.state.state_hash = 3 * (uint64_t)m->revision;
    flush.state.cluster_hash = 5 * (uint64_t)m->revision;
    flush.state.membership = slice_of_text("the members");
    ASSERT(store_rig_flush(rig, &flush) == STORE_OK);
    while (flush.compaction_pending) {
        flush = store_rig_flush_of(rig, nullptr, nullptr, 0);
        ASSERT(store_rig_flush(rig, &flush) == STORE_OK);
    }
    for (uint32_t i = 0; i < ENTRIES; i++)
        block_unref(entries[i].block);
    memtable_unref(memtable);
}

void saved_history_write(struct store_rig *rig, struct store_model *model)
{
    store_model_init(model, 9);
    model->prng = prng_seeded(9);
    changes_add(model, FIRST_END);
    changes_publish(rig, model, 60);
    store_model_compact(model, 60);
    store_set_append_only(rig->store);
    changes_add(model, PUBLISHED_END);
    changes_publish(rig, model, 300);

    changes_add(model, UNPUBLISHED_END);
    struct memtable *memtable = memtable_make(rig, model);
    struct store_flush spill = store_rig_flush_of(rig, memtable, nullptr, 0);
    spill.state.unpublished_index = spill.state.applied.index + ENTRIES;
    ASSERT(store_rig_flush(rig, &spill) == STORE_OK);
    memtable_unref(memtable);
}

void saved_history_continue(struct store_rig *rig, struct store_model *model)
{
    changes_publish(rig, model, 400);
    store_model_compact(model, 400);
}

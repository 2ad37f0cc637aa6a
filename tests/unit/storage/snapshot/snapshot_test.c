#include <criterion/criterion.h>
#include <malloc.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/assert.h"
#include "base/bytes.h"
#include "base/checksum.h"
#include "storage/snapshot/switch.h"
#include "storage/store/write.h"
#include "storage/tree/compress.h"
#include "tests/support/snapshot_rig.h"
#include "tests/support/store_model.h"

enum { ENTRIES_MAX = 200 };

static struct store_rig from;
static struct store_rig to;
static struct store_model model;
static struct raft_entry entries[ENTRIES_MAX];
static size_t entry_count;
static int64_t compact_revision;

static void setup(void)
{
    store_rig_init(&from);
    store_rig_init(&to);
    to.options.keys = &store_rig_keys; /* the receiver encrypts; the sender does not */
    store_model_init(&model, 7);
    entry_count = 0;
    compact_revision = 0;
    cr_assert_eq(store_rig_open(&from), STORE_OK);
}

static void teardown(void)
{
    for (size_t i = 0; i < entry_count; i++)
        block_unref(entries[i].block);
    store_model_done(&model);
    store_rig_close(&from);
    store_rig_close(&to);
    snapshot_rig_clear(&from);
    snapshot_rig_clear(&to);
    store_rig_done(&from);
    store_rig_done(&to);
}

TestSuite(snapshot, .init = setup, .fini = teardown);

/* Flushes one entry with this many changes, and compacts as far as allowed. */
static void flush(int changes)
{
    struct memtable *memtable = memtable_new(hash_seed_fixed(1));
    for (int i = 0; i < changes; i++)
        store_model_change(&model, memtable);
    struct raft_pos pos = { .term = 1 + entry_count / 5, .index = entry_count + 1 };
    for (int i = 0; i < changes / 2; i++)
        rows_model_change(&model.rows, memtable, (int64_t)pos.index);
    entries[entry_count] = store_rig_entry(pos, 40);
    struct store_flush f = store_rig_flush_of(&from, memtable, &entries[entry_count], 1);
    entry_count++;
    f.state.revision = model.revision;
    f.state.compact_revision = compact_revision;
    f.state.state_hash = 0xabc0 + pos.index;
    f.state.feature_level = 2;
    f.state.membership = slice_of((const uint8_t *)"members", 7);
    cr_assert_eq(store_rig_flush(&from, &f), STORE_OK);
    memtable_unref(memtable);
}

/* Installs the received snapshot, and checks its state against the sender's and its contents
 * against the model. */
static void install_and_expect(const struct store_model *expected, const struct store_state *state)
{
    cr_assert_eq(store_switch(snapshot_rig_dir(&to)), STORE_OK);
    cr_assert_eq(store_rig_open(&to), STORE_OK, "%s", to.error.message);
    cr_assert_eq(to.state.applied.index, state->applied.index);
    cr_assert_eq(to.state.applied.term, state->applied.term);
    cr_assert_eq(to.state.log_start.index, state->applied.index);
    cr_assert_eq(to.state.log_start.term, state->applied.term);
    cr_assert_eq(to.state.revision, state->revision);
    cr_assert_eq(to.state.compact_revision, state->compact_revision);
    cr_assert_eq(to.state.compacted_revision, state->compacted_revision);
    cr_assert_eq(to.state.state_hash, state->state_hash);
    cr_assert_eq(to.state.feature_level, state->feature_level);
    cr_assert(slice_equal(to.state.membership, slice_of((const uint8_t *)"members", 7)));
    store_model_expect(expected, &to);
}

Test(snapshot, slow_transfers_with_any_chunk_and_batch_size)
{
    static const uint32_t row_bytes[] = { SNAPSHOT_ROW_BYTES_MIN, 4096, 100000,
                                          SNAPSHOT_ROW_BYTES_MAX };
    static const uint64_t batch_bytes[] = { 1, 64 << 10, 16 << 20 };
    for (int i = 0; i < 5; i++)
        flush(30);
    for (size_t i = 0; i < 4; i++) {
        for (size_t k = 0; k < 3; k++) {
            to.options.dirty_bytes_max = k == 0 ? 64 << 10 : 64 << 20;
            struct store_state state = *store_published(from.store);
            struct snapshot_sink *sink = snapshot_rig_sink(&to, batch_bytes[k]);
            snapshot_rig_copy(snapshot_rig_source(&from, row_bytes[i]), sink);
            install_and_expect(&model, &state);
            store_rig_close(&to);
        }
    }
}

Test(snapshot, slow_transfers_values_that_span_many_chunks)
{
    model.value_bytes_max = 3 << 20;
    for (int i = 0; i < 4; i++)
        flush(10);
    struct store_state state = *store_published(from.store);
    struct snapshot_sink *sink = snapshot_rig_sink(&to, 1 << 20);
    snapshot_rig_copy(snapshot_rig_source(&from, 20000), sink);
    install_and_expect(&model, &state);
}

Test(snapshot, transfers_an_empty_store)
{
    flush(0);
    struct store_state state = *store_published(from.store);
    struct snapshot_sink *sink = snapshot_rig_sink(&to, 1 << 20);
    snapshot_rig_copy(snapshot_rig_source(&from, 4096), sink);
    install_and_expect(&model, &state);
}

static void flush_memtable(struct memtable *memtable)
{
    entries[entry_count] =
        store_rig_entry((struct raft_pos){ .term = 1, .index = entry_count + 1 }, 40);
    struct store_flush f = store_rig_flush_of(&from, memtable, &entries[entry_count++], 1);
    f.state.revision = model.revision;
    cr_assert_eq(store_rig_flush(&from, &f), STORE_OK);
    memtable_unref(memtable);
}

/* Flushes `count` keys in scattered order, outside the model. */
static void flush_keys(uint32_t count, struct slice value)
{
    struct memtable *memtable = memtable_new(hash_seed_fixed(1));
    for (uint32_t i = 0; i < count; i++) {
        uint8_t key[8];
        put_be64(key, checksum_u64(0, i));
        struct kv_record record = store_rig_record(slice_of(key, sizeof key), value,
                                                   (struct kv_revision){ ++model.revision, 0 });
        ASSERT(memtable_insert(memtable, &record));
    }
    flush_memtable(memtable);
}

/* Rewriting the tree would leave all its old pages free. Appending rewrites only the last block. */
Test(snapshot, key_tree_is_written_once)
{
    flush_keys(30000, slice_of_text("v"));
    to.options.dirty_bytes_max = 1 << 20; /* the blocks must be small, like the tree */
    struct snapshot_sink *sink = snapshot_rig_sink(&to, 256 << 10);
    snapshot_rig_copy(snapshot_rig_source(&from, 100000), sink);
    cr_assert_eq(store_switch(snapshot_rig_dir(&to)), STORE_OK);
    cr_assert_eq(store_rig_open(&to), STORE_OK);
    struct store_usage usage = store_usage(to.store);
    cr_assert_lt(usage.file_bytes, usage.in_use_bytes + usage.key_tree_bytes / 2);
    cr_assert_eq(store_rig_scrub(to.store), STORE_OK);
    cr_assert_eq(to.state.tombstone_bytes, store_published(from.store)->tombstone_bytes);
}

Test(snapshot, a_chunk_has_stored_frames_up_to_their_plain_size)
{
    static const uint8_t zeros[10000];
    flush_keys(20, slice_of(zeros, sizeof zeros));
    struct snapshot_source *source = snapshot_rig_source(&from, 5 * sizeof zeros);
    block_unref(snapshot_rig_read(source, 0).block);
    cr_assert_eq(snapshot_source_progress(source).rows, 5);
    cr_assert_lt(snapshot_source_progress(source).bytes, 1000);
    snapshot_source_close(source);
}

/* The first chunk has only table rows, and reading them frees the memory of a partly sent record.
 */
Test(snapshot, rereading_the_first_chunk_does_not_disturb_a_long_record)
{
    uint8_t value[20000];
    for (size_t i = 0; i < sizeof value; i++)
        value[i] = (uint8_t)prng_next(&model.prng);
    flush_keys(1, slice_of(value, sizeof value));
    struct memtable *rows = memtable_new(hash_seed_fixed(1));
    struct kv_record row = { .key = slice_of_text("row"), .value = slice_of(value, 4000) };
    kv_record_finalize(&row);
    row.mod.main = 2;
    cr_assert(memtable_insert_row(rows, &row));
    flush_memtable(rows);
    struct snapshot_source *source = snapshot_rig_source(&from, SNAPSHOT_ROW_BYTES_MIN);
    struct snapshot_sink *sink = snapshot_rig_sink(&to, 1 << 20);
    IGNORE(mallopt(M_PERTURB, 0x55) == 0, "sanitizers use their own allocator");
    for (uint64_t seq = 0; snapshot_source_may_read(source, seq); seq++) {
        struct snapshot_read read = snapshot_rig_read(source, seq);
        cr_assert_eq(snapshot_rig_add(sink, read.chunk).err, SNAPSHOT_OK);
        block_unref(read.block);
        block_unref(snapshot_rig_read(source, 0).block);
    }
    cr_assert_eq(snapshot_sink_progress(sink).rows, 2);
    snapshot_source_close(source);
    snapshot_rig_end(sink, false);
}

/* Later flushes are not part of the snapshot, and the installed store accepts further entries. */
Test(snapshot, is_unaffected_by_later_flushes)
{
    flush(50);
    struct store_state state = *store_published(from.store);
    size_t records = model.record_count + rows_model_count(&model.rows, 1);
    struct snapshot_source *source = snapshot_rig_source(&from, SNAPSHOT_ROW_BYTES_MIN);
    struct snapshot_sink *sink = snapshot_rig_sink(&to, 1 << 20);
    cr_assert_eq(snapshot_source_pos(source).index, 1);
    cr_assert_null(snapshot_sink_meta(sink));
    uint64_t seq = 0;
    for (bool last = false; !last; seq++) {
        struct snapshot_read read = snapshot_rig_read(source, seq);
        cr_assert_eq(read.err, SNAPSHOT_OK);
        cr_assert_eq(snapshot_rig_add(sink, read.chunk).err, SNAPSHOT_OK);
        cr_assert(snapshot_source_ack(source, seq + 1));
        last = read.last;
        block_unref(read.block);
        if (entry_count < 20)
            flush(3);
    }
    cr_assert_eq(snapshot_sink_meta(sink)->state.applied.index, 1);
    cr_assert_eq(snapshot_source_progress(source).rows, records);
    cr_assert_eq(snapshot_source_progress(source).chunks, seq);
    cr_assert_eq(snapshot_sink_progress(sink).rows, records);
    cr_assert_eq(snapshot_sink_progress(sink).bytes, snapshot_source_progress(source).bytes);
    cr_assert_gt(snapshot_sink_progress(sink).bytes_estimate, 0);
    snapshot_source_close(source);
    snapshot_rig_end(sink, true);
    size_t all = model.record_count;
    model.record_count = records;
    install_and_expect(&model, &state);
    model.record_count = all;
    struct store_flush f = store_rig_flush_of(&to, NULL, &entries[1], 3);
    cr_assert_eq(store_rig_flush(&to, &f), STORE_OK);
    store_rig_reopen(&to);
    cr_assert_eq(to.state.applied.index, 4);
    cr_assert_eq(to.state.log_start.index, 1);
}

/* ---- concurrent compaction ---- */

/* Compacts the received store and checks that it matches the compacted model: nothing is missing,
 * and no deleted key has reappeared. */
static void compacted_expect(const struct store_model *snapshot, int64_t compacted)
{
    struct store_model expected = *snapshot;
    store_model_compact(&expected, compacted);
    struct store_flush f = store_rig_flush_of(&to, NULL, NULL, 0);
    f.state.compact_revision = compacted;
    cr_assert_eq(store_rig_flush(&to, &f), STORE_OK);
    cr_assert_not(f.compaction_pending);
    store_model_expect(&expected, &to);
}

static void stream_under_compaction(struct prng *prng)
{
    struct snapshot_source *source =
        snapshot_rig_source(&from, SNAPSHOT_ROW_BYTES_MIN + (uint32_t)prng_below(prng, 4000));
    struct snapshot_sink *sink = snapshot_rig_sink(&to, prng_below(prng, 1 << 20));
    static uint64_t sums[20000];
    uint64_t read_to = 0;
    uint64_t last_seq = UINT64_MAX;
    uint64_t next_seq = 0;
    while (next_seq <= last_seq) {
        uint64_t seq = next_seq + prng_below(prng, read_to + 1 - next_seq);
        if (!snapshot_source_may_read(source, seq))
            seq = next_seq;
        struct snapshot_read read = snapshot_rig_read(source, seq);
        cr_assert_eq(read.err, SNAPSHOT_OK);
        uint64_t sum = checksum(read.chunk, 0);
        cr_assert(seq == read_to || sums[seq] == sum, "chunk %lu differs when read again", seq);
        sums[seq] = sum;
        if (seq == read_to)
            read_to++;
        if (read.last)
            last_seq = seq;
        struct snapshot_add add = snapshot_rig_add(sink, read.chunk);
        cr_assert_eq(add.err, seq == next_seq ? SNAPSHOT_OK : SNAPSHOT_E_SEQ);
        next_seq = add.next_seq;
        block_unref(read.block);
        if (prng_below(prng, 2) == 0)
            cr_assert(snapshot_source_ack(source, next_seq));
        else if (read_to - next_seq > 20 || prng_below(prng, 20) == 0)
            cr_assert(snapshot_source_ack(source, next_seq));
        if (!snapshot_source_may_read(source, next_seq) && next_seq <= last_seq)
            cr_assert(snapshot_source_ack(source, next_seq));
        if (entry_count + 2 < ENTRIES_MAX && prng_below(prng, 3) == 0) {
            compact_revision +=
                (int64_t)prng_below(prng, (uint64_t)(model.revision - compact_revision) + 1);
            flush((int)prng_below(prng, 4));
        }
    }
    snapshot_source_close(source);
    snapshot_rig_end(sink, true);
}

static void compaction_run(uint64_t seed)
{
    struct prng prng = prng_seeded(seed);
    for (int i = 0; i < 4; i++)
        flush(25);
    compact_revision = 1 + (int64_t)prng_below(&prng, (uint64_t)model.revision);
    flush(5);
    struct store_model snapshot = model;
    struct store_state state = *store_published(from.store);
    stream_under_compaction(&prng);
    cr_assert_eq(store_switch(snapshot_rig_dir(&to)), STORE_OK);
    cr_assert_eq(store_rig_open(&to), STORE_OK, "%s", to.error.message);
    cr_assert_eq(to.state.revision, state.revision);
    /* Check at the snapshot's compact revision, then at its latest revision. */
    compacted_expect(&snapshot, state.compact_revision);
    compacted_expect(&snapshot, state.revision);
    compact_revision = model.revision;
    flush(0);
    cr_assert_eq(store_published(from.store)->compacted_revision, compact_revision,
                 "compaction must finish once the pin ends");
}

Test(snapshot, slow_is_complete_despite_concurrent_compaction)
{
    teardown();
    for (uint64_t seed = 1; seed <= 60; seed++) {
        setup();
        compaction_run(seed);
        teardown();
    }
    setup();
}

Test(snapshot, compaction_advances_with_acks)
{
    flush(50);
    struct snapshot_source *source = snapshot_rig_source(&from, 2000);
    compact_revision = model.revision;
    cr_assert_not(store_may_compact(from.store, compact_revision));
    flush(1);
    cr_assert_eq(store_published(from.store)->compacted_revision, 0);
    uint64_t seq = 0;
    int64_t before = 0;
    int moved = 0;
    for (bool last = false; !last; seq++) {
        struct snapshot_read read = snapshot_rig_read(source, seq);
        last = read.last;
        block_unref(read.block);
        cr_assert(snapshot_source_ack(source, seq + 1));
        flush(1);
        int64_t now = store_published(from.store)->compacted_revision;
        cr_assert_geq(now, before);
        moved += now > before;
        before = now;
    }
    cr_assert_gt(moved, 3);
    snapshot_source_close(source);
    flush(1);
    cr_assert_eq(store_published(from.store)->compacted_revision, compact_revision);
}

static struct io_job *held_back;

static void hold_back(struct io *io, struct io_job *job)
{
    (void)io;
    held_back = job;
}

static void on_held_back(struct snapshot_read *read)
{
    *(bool *)read->owner = true;
}

/* 1. A chunk is reread for a receiver that appears to lack it.
 * 2. Before the job runs, that chunk and later ones are acknowledged, and a compaction is due.
 * 3. The job must still find its rows. */
Test(snapshot, ack_does_not_release_rows_that_a_job_still_needs)
{
    flush(80);
    struct snapshot_source *source = snapshot_rig_source(&from, SNAPSHOT_ROW_BYTES_MIN);
    for (uint64_t seq = 0; seq < 8; seq++) {
        struct snapshot_read read = snapshot_rig_read(source, seq);
        cr_assert_eq(read.err, SNAPSHOT_OK);
        block_unref(read.block);
    }
    cr_assert(snapshot_source_ack(source, 1));
    const struct io_ops *ops = from.io.io.ops;
    struct io_ops slow = *ops;
    slow.offload = hold_back;
    bool is_done = false;
    struct snapshot_read again = { .seq = 1, .done = on_held_back, .owner = &is_done };
    from.io.io.ops = &slow;
    snapshot_source_read(source, &again);
    from.io.io.ops = ops;
    cr_assert(snapshot_source_ack(source, 8));
    compact_revision = model.revision;
    flush(1);
    held_back->run(held_back);
    held_back->done(held_back);
    cr_assert(is_done);
    cr_assert_eq(again.err, SNAPSHOT_OK);
    block_unref(again.block);
    int64_t before = store_published(from.store)->compacted_revision;
    flush(1);
    cr_assert_gt(store_published(from.store)->compacted_revision, before,
                 "compaction must then resume");
    snapshot_source_close(source);
}

/* An unreachable receiver must not block compaction forever. */
Test(snapshot, hold_expires_at_its_deadline)
{
    flush(50);
    struct snapshot_source *source = snapshot_rig_source(&from, 2000);
    struct snapshot_read read = snapshot_rig_read(source, 0);
    cr_assert_eq(read.err, SNAPSHOT_OK);
    block_unref(read.block);
    compact_revision = model.revision;
    from.io.now_us = (SNAPSHOT_RIG_HOLD_MS - 1) * 1000;
    flush(1);
    cr_assert_eq(store_published(from.store)->compacted_revision, 0);
    cr_assert(snapshot_source_renew(source, 2 * SNAPSHOT_RIG_HOLD_MS));
    from.io.now_us = SNAPSHOT_RIG_HOLD_MS * 1000;
    flush(1);
    cr_assert_eq(store_published(from.store)->compacted_revision, 0, "the deadline was extended");
    from.io.now_us = 2 * SNAPSHOT_RIG_HOLD_MS * 1000;
    read = snapshot_rig_read(source, 1);
    cr_assert_eq(read.err, SNAPSHOT_OK, "nothing has been compacted yet");
    block_unref(read.block);
    cr_assert(store_may_compact(from.store, compact_revision));
    flush(1);
    cr_assert_eq(store_published(from.store)->compacted_revision, compact_revision);
    read = snapshot_rig_read(source, 1);
    cr_assert_eq(read.err, SNAPSHOT_E_EXPIRED);
    cr_assert_null(read.block);
    cr_assert_not(snapshot_source_renew(source, UINT64_MAX));
    snapshot_source_close(source);
}

Test(snapshot, open_is_refused_during_a_flush_or_at_the_hold_limit)
{
    flush(1);
    struct snapshot_source_options options = { .id = 1, .row_bytes_max = 4096 };
    struct snapshot_source *sources[STORE_PINS_MAX + 1];
    from.store->busy = true; /* as if a flush were running */
    cr_assert_eq(snapshot_source_open(&sources[0], from.store, &options), SNAPSHOT_E_BUSY);
    from.store->busy = false;
    for (size_t i = 0; i < STORE_PINS_MAX; i++)
        cr_assert_eq(snapshot_source_open(&sources[i], from.store, &options), SNAPSHOT_OK);
    cr_assert_eq(snapshot_source_open(&sources[STORE_PINS_MAX], from.store, &options),
                 SNAPSHOT_E_BUSY);
    for (size_t i = 0; i < STORE_PINS_MAX; i++)
        snapshot_source_close(sources[i]);
    cr_assert_eq(snapshot_source_open(&sources[0], from.store, &options), SNAPSHOT_OK);
    snapshot_source_close(sources[0]);
}

Test(snapshot, send_window_is_bounded)
{
    flush(60);
    struct snapshot_source *source = snapshot_rig_source(&from, SNAPSHOT_ROW_BYTES_MIN);
    uint64_t seq = 0;
    for (; snapshot_source_may_read(source, seq); seq++) {
        struct snapshot_read read = snapshot_rig_read(source, seq);
        cr_assert_eq(read.err, SNAPSHOT_OK);
        block_unref(read.block);
    }
    cr_assert_eq(seq, SNAPSHOT_WINDOW_MAX);
    cr_assert_not(snapshot_source_ack(source, seq + 1), "more than was read");
    cr_assert(snapshot_source_ack(source, 3));
    cr_assert_not(snapshot_source_may_read(source, 2));
    cr_assert(snapshot_source_may_read(source, 3));
    cr_assert(snapshot_source_may_read(source, seq + 0));
    cr_assert(snapshot_source_ack(source, 1), "a stale ack changes nothing");
    cr_assert_not(snapshot_source_may_read(source, 1));
    snapshot_source_close(source);
}

/* ---- damage ---- */

Test(snapshot, damaged_row_fails_the_read)
{
    flush(40);
    for (size_t at = 0; at < 60; at++) {
        store_rig_flip_record(&from, model.records[7].mod, at);
        struct snapshot_source *source = snapshot_rig_source(&from, SNAPSHOT_ROW_BYTES_MAX);
        cr_assert_eq(snapshot_rig_read(source, 0).err, SNAPSHOT_E_CORRUPT, "byte %zu", at);
        snapshot_source_close(source);
        store_rig_flip_record(&from, model.records[7].mod, at);
    }
}

/* Random bytes are stored literally, so the damaged frame still decompresses. */
Test(snapshot, damaged_frame_fails_the_read)
{
    uint8_t value[2000] = { 0 };
    for (size_t i = 0; i < 300; i++)
        value[i] = (uint8_t)prng_next(&model.prng);
    flush_keys(1, slice_of(value, sizeof value));
    for (size_t at = 200; at < 220; at++) {
        store_rig_flip_record(&from, (struct kv_revision){ .main = model.revision }, at);
        struct snapshot_source *source = snapshot_rig_source(&from, SNAPSHOT_ROW_BYTES_MAX);
        cr_assert_eq(snapshot_rig_read(source, 0).err, SNAPSHOT_E_CORRUPT, "byte %zu", at);
        snapshot_source_close(source);
        store_rig_flip_record(&from, (struct kv_revision){ .main = model.revision }, at);
    }
}

/* ---- the sink ---- */

static uint8_t *chunk_copy(struct slice chunk)
{
    uint8_t *copy = malloc(chunk.size);
    cr_assert_not_null(copy);
    memcpy(copy, chunk.data, chunk.size);
    return copy;
}

/* Returns a sink that has received `count` chunks from `from`, with the next chunk in *ret_read. */
static struct snapshot_sink *sink_after(uint64_t count, struct snapshot_source **ret_source,
                                        struct snapshot_read *ret_read)
{
    *ret_source = snapshot_rig_source(&from, 3000);
    struct snapshot_sink *sink = snapshot_rig_sink(&to, 1 << 20);
    for (uint64_t seq = 0; seq < count; seq++) {
        struct snapshot_read read = snapshot_rig_read(*ret_source, seq);
        cr_assert_eq(snapshot_rig_add(sink, read.chunk).err, SNAPSHOT_OK);
        block_unref(read.block);
    }
    *ret_read = snapshot_rig_read(*ret_source, count);
    cr_assert_eq(ret_read->err, SNAPSHOT_OK);
    return sink;
}

Test(snapshot, sink_fails_permanently_on_a_damaged_chunk)
{
    flush(60);
    struct prng prng = prng_seeded(5);
    for (int i = 0; i < 100; i++) {
        struct snapshot_source *source;
        struct snapshot_read read;
        struct snapshot_sink *sink = sink_after(prng_below(&prng, 3), &source, &read);
        uint8_t *bad = chunk_copy(read.chunk);
        bad[prng_below(&prng, read.chunk.size)] ^= (uint8_t)(1u << prng_below(&prng, 8));
        size_t size = i % 5 == 0 ? prng_below(&prng, read.chunk.size) : read.chunk.size;
        cr_assert_eq(snapshot_rig_add(sink, slice_of(bad, size)).err, SNAPSHOT_E_BAD);
        cr_assert_eq(snapshot_rig_add(sink, read.chunk).err, SNAPSHOT_E_BAD,
                     "the error is permanent");
        free(bad);
        block_unref(read.block);
        snapshot_source_close(source);
        snapshot_rig_end(sink, true);
        cr_assert_not(snapshot_rig_has(&to, STORE_DIR_NEW),
                      "an incomplete snapshot must be removed");
    }
}

/* Each chunk is valid on its own; only the chain checksum ties it to the previous ones. */
Test(snapshot, sink_rejects_a_chunk_with_the_wrong_chain)
{
    flush(60);
    struct snapshot_source *source;
    struct snapshot_read read;
    struct snapshot_sink *sink = sink_after(1, &source, &read);
    uint8_t *other = chunk_copy(read.chunk);
    struct snapshot_chunk_header header;
    struct slice meta;
    struct slice rows;
    cr_assert_eq(snapshot_chunk_decode(slice_of(other, read.chunk.size), &header, &meta, &rows),
                 SNAPSHOT_OK);
    snapshot_chunk_finish(other, &header, header.chain);
    cr_assert_eq(snapshot_rig_add(sink, slice_of(other, read.chunk.size)).err, SNAPSHOT_E_BAD);
    free(other);
    block_unref(read.block);
    snapshot_source_close(source);
    snapshot_rig_end(sink, false);
}

static bool child_adds(const struct snapshot_read *reads, size_t count)
{
    struct snapshot_sink *sink = snapshot_rig_sink(&to, 1);
    for (size_t i = 0; i < count; i++) {
        if (snapshot_rig_add(sink, reads[i].chunk).err != SNAPSHOT_OK)
            return false;
    }
    return true;
}

/* Rows are written as they arrive, but the state is published only with the last chunk. */
Test(snapshot, sink_killed_midway_publishes_nothing)
{
    flush(60);
    struct snapshot_source *source = snapshot_rig_source(&from, 3000);
    struct snapshot_read reads[2] = { snapshot_rig_read(source, 0), snapshot_rig_read(source, 1) };
    cr_assert_not(reads[1].last);
    pid_t child = fork();
    if (child == 0)
        _exit(child_adds(reads, 2) ? 0 : 1);
    int status;
    cr_assert_eq(waitpid(child, &status, 0), child);
    cr_assert_eq(status, 0);
    const char *dir = snapshot_rig_dir(&to);
    char whole[sizeof to.path];
    memcpy(whole, to.path, sizeof whole);
    int size = snprintf(to.path, sizeof to.path, "%s/%s", dir, STORE_DIR_NEW);
    cr_assert(size > 0 && (size_t)size < sizeof to.path);
    cr_assert_eq(store_rig_open(&to), STORE_OK, "%s", to.error.message);
    cr_assert_eq(to.state.applied.index, 0);
    cr_assert_eq(to.state.membership.size, 0);
    store_rig_close(&to);
    memcpy(to.path, whole, sizeof whole);
    block_unref(reads[0].block);
    block_unref(reads[1].block);
    snapshot_source_close(source);
}

Test(snapshot, sink_accepts_chunks_only_in_order)
{
    flush(60);
    struct snapshot_source *source;
    struct snapshot_read first;
    struct snapshot_sink *sink = sink_after(0, &source, &first);
    struct snapshot_read second = snapshot_rig_read(source, 1);
    struct snapshot_add add = snapshot_rig_add(sink, second.chunk);
    cr_assert(add.err == SNAPSHOT_E_SEQ && add.next_seq == 0);
    cr_assert_eq(snapshot_rig_add(sink, first.chunk).err, SNAPSHOT_OK);
    add = snapshot_rig_add(sink, first.chunk);
    cr_assert(add.err == SNAPSHOT_E_SEQ && add.next_seq == 1, "a duplicate is rejected");
    cr_assert_eq(snapshot_rig_add(sink, second.chunk).err, SNAPSHOT_OK);
    cr_assert(snapshot_rig_has(&to, STORE_DIR_NEW));
    block_unref(first.block);
    block_unref(second.block);
    snapshot_source_close(source);
    snapshot_rig_end(sink, true);
    cr_assert_not(snapshot_rig_has(&to, STORE_DIR_NEW));
}

Test(snapshot, sink_rejects_chunks_of_another_snapshot_or_cluster)
{
    flush(60);
    struct snapshot_source *source;
    struct snapshot_read read;
    struct snapshot_sink *sink = sink_after(0, &source, &read);
    uint8_t *other = chunk_copy(read.chunk);
    put_le64(other + 24, SNAPSHOT_RIG_ID + 1);
    put_le64(other, checksum(slice_of(other + 8, read.chunk.size - 8), 0));
    cr_assert_eq(snapshot_rig_add(sink, slice_of(other, read.chunk.size)).err, SNAPSHOT_E_FOREIGN);
    free(other);
    snapshot_rig_end(sink, true);
    to.options.cluster_id++;
    sink = snapshot_rig_sink(&to, 1 << 20);
    cr_assert_eq(snapshot_rig_add(sink, read.chunk).err, SNAPSHOT_E_FOREIGN);
    snapshot_rig_end(sink, true);
    block_unref(read.block);
    snapshot_source_close(source);
}

/* Adds a chunk with a valid checksum, as a buggy sender might build it. */
static enum snapshot_err forged_add(const struct kv_record *records, size_t count, size_t cut_bytes,
                                    uint64_t rows_total)
{
    static uint8_t chunk[1 << 16];
    struct arena arena;
    arena_init(&arena, 1 << 20);
    struct slice meta;
    const struct snapshot_meta claimed = {
        .cluster_id = STORE_RIG_CLUSTER,
        .state = { .applied = { .term = 1, .index = 9 }, .revision = 50, .feature_level = 1 },
    };
    cr_assert(snapshot_meta_encode(&claimed, &arena, &meta));
    memcpy(chunk + SNAPSHOT_HEADER_BYTES, meta.data, meta.size);
    uint8_t *at = chunk + SNAPSHOT_HEADER_BYTES + meta.size;
    uint8_t *rows = at;
    for (size_t i = 0; i < count; i++) {
        snapshot_row_encode(at, &records[i]);
        at += SNAPSHOT_ROW_HEADER_BYTES;
        memcpy(at, records[i].key.data, records[i].key.size);
        at += records[i].key.size;
        slice_copy(at, snapshot_row_value(&records[i]));
        at += snapshot_row_value(&records[i]).size;
    }
    struct snapshot_chunk_header header = {
        .id = SNAPSHOT_RIG_ID,
        .flags = SNAPSHOT_FIRST | SNAPSHOT_LAST,
        .meta_bytes = (uint32_t)meta.size,
        .row_bytes = (uint32_t)((size_t)(at - rows) - cut_bytes),
        .rows_total = rows_total,
        .row_bytes_total = (uint64_t)(at - rows) - cut_bytes,
    };
    snapshot_chunk_finish(chunk, &header, snapshot_chain_start(SNAPSHOT_RIG_ID));
    struct snapshot_sink *sink = snapshot_rig_sink(&to, 1 << 20);
    size_t size = SNAPSHOT_HEADER_BYTES + meta.size + header.row_bytes;
    struct snapshot_add add = snapshot_rig_add(sink, slice_of(chunk, size));
    snapshot_rig_end(sink, true);
    cr_assert_eq(snapshot_rig_has(&to, STORE_DIR_NEW), add.err == SNAPSHOT_OK);
    arena_done(&arena);
    return add.err;
}

Test(snapshot, sink_rejects_impossible_rows)
{
    struct slice key = slice_of((const uint8_t *)"k", 1);
    struct slice value = slice_of((const uint8_t *)"v", 1);
    struct kv_record good = store_rig_record(key, value, (struct kv_revision){ 7, 0 });
    struct kv_record pair[2] = { good, good };
    cr_assert_eq(forged_add(&good, 1, 0, 1), SNAPSHOT_OK);
    cr_assert_eq(forged_add(&good, 1, 0, 2), SNAPSHOT_E_BAD, "wrong row total");
    cr_assert_eq(forged_add(&good, 1, 1, 1), SNAPSHOT_E_BAD, "truncated row");
    cr_assert_eq(forged_add(&good, 1, SNAPSHOT_ROW_HEADER_BYTES, 0), SNAPSHOT_E_BAD, "likewise");
    cr_assert_eq(forged_add(pair, 2, 0, 2), SNAPSHOT_E_BAD, "duplicate revision");
    pair[1] = store_rig_record(key, value, (struct kv_revision){ 7, 1 });
    cr_assert_eq(forged_add(pair, 2, 0, 2), SNAPSHOT_E_BAD, "a revision changes a key twice");
    pair[1] = store_rig_record(key, value, (struct kv_revision){ 6, 9 });
    cr_assert_eq(forged_add(pair, 2, 0, 2), SNAPSHOT_E_BAD, "decreasing revisions");
    pair[1] = store_rig_record(key, value, (struct kv_revision){ 51, 0 });
    cr_assert_eq(forged_add(pair, 2, 0, 2), SNAPSHOT_E_BAD, "past the snapshot's revision");
    pair[1] = store_rig_record(key, value, (struct kv_revision){ 8, 0 });
    pair[1].checksum++;
    cr_assert_eq(forged_add(pair, 2, 0, 2), SNAPSHOT_E_BAD, "wrong record checksum");
    pair[1] = store_rig_tombstone(key, (struct kv_revision){ 8, 0 });
    cr_assert_eq(forged_add(pair, 2, 0, 2), SNAPSHOT_OK);
    pair[1].value = value;
    pair[1].value_bytes = 1;
    pair[1].checksum = kv_record_checksum(&pair[1]);
    cr_assert_eq(forged_add(pair, 2, 0, 2), SNAPSHOT_E_BAD, "a tombstone with a value");
}

Test(snapshot, sink_verifies_compressed_values)
{
    static const uint8_t plain[1000] = "a value";
    uint8_t bytes[100];
    size_t size;
    uint8_t *frame = compress_value(slice_of(plain, sizeof plain), &size);
    put_le32(bytes, sizeof plain);
    put_le64(bytes + COMPRESSED_AT_CHECKSUM, checksum(slice_of(plain, sizeof plain), 0));
    memcpy(bytes + COMPRESSED_AT_FRAME, frame, size);
    free(frame);
    struct kv_record record = store_rig_record(slice_of_text("k"), slice_of(plain, sizeof plain),
                                               (struct kv_revision){ 7, 0 });
    record.compressed = slice_of(bytes, COMPRESSED_AT_FRAME + size);
    cr_assert_eq(forged_add(&record, 1, 0, 1), SNAPSHOT_OK);
    for (size_t at = 0; at <= COMPRESSED_AT_FRAME; at++) {
        struct kv_record forged = record;
        bytes[at] ^= 0x40;
        kv_record_finalize(&forged);
        cr_assert_eq(forged_add(&forged, 1, 0, 1), SNAPSHOT_E_BAD, "byte %zu", at);
        bytes[at] ^= 0x40;
    }
    while (--record.compressed.size > 0)
        cr_assert_eq(forged_add(&record, 1, 0, 1), SNAPSHOT_E_BAD, "truncated");
}

Test(snapshot, discarded_complete_snapshot_is_removed)
{
    flush(10);
    struct snapshot_source *source = snapshot_rig_source(&from, SNAPSHOT_ROW_BYTES_MAX);
    struct snapshot_sink *sink = snapshot_rig_sink(&to, 1 << 20);
    struct snapshot_read read = snapshot_rig_read(source, 0);
    cr_assert(snapshot_rig_add(sink, read.chunk).complete);
    cr_assert(snapshot_rig_has(&to, STORE_DIR_NEW));
    block_unref(read.block);
    snapshot_source_close(source);
    snapshot_rig_end(sink, false);
    cr_assert_not(snapshot_rig_has(&to, STORE_DIR_NEW));
}

/* Fuzzes compressed records, as the record reader and the scrub find them in a store.
 *
 * The linker redirects the store's calls of compress.h here (tools/make/test.mk). A real flush then
 * writes the input's frame in place of the compressor's, with a valid header, checksum and
 * encryption, so every frame reaches the decoder. Patches may damage the rows afterwards. */
#include <stdlib.h>

#include "base/assert.h"
#include "storage/store/access.h"
#include "storage/store/scrub.h"
#include "storage/store/write.h"
#include "storage/tree/compress.h"
#include "storage/tree/rev.h"
#include "tests/fuzz/fuzz.h"
#include "tests/support/store_rig.h"

enum { INPUT_ENCRYPTED = 1 };
enum patch { PATCH_BYTE, PATCH_RESIZE, PATCH_REMOVE, PATCH_KINDS };
enum { PATCHES_MAX = 3, PATCH_BYTES = 5, ARENA_BYTES = 3 * REV_TREE_RECORD_BYTES_MAX };
enum { DIRTY_BYTES = 128 << 10, BLOCK_BYTES = DIRTY_BYTES / STORE_DIRTY_BLOCKS };

static const struct kv_revision mod = { .main = 2 };

/* ---- standing in for the compressor ---- */

static const struct slice *planted; /* NULL: compress as usual */
static unsigned decode_count;

__typeof__(compress_value) __real_compress_value, __wrap_compress_value;
__typeof__(compress_restore) __real_compress_restore, __wrap_compress_restore;

uint8_t *__wrap_compress_value(struct slice value, size_t *ret_bytes)
{
    if (planted == NULL)
        return __real_compress_value(value, ret_bytes);
    uint8_t *frame = malloc(planted->size + 1);
    ASSERT(frame != NULL);
    slice_copy(frame, *planted);
    *ret_bytes = planted->size;
    return frame;
}

enum store_err __wrap_compress_restore(struct slice frame, size_t value_bytes, struct arena *arena,
                                       struct slice *ret_value)
{
    decode_count++;
    return __real_compress_restore(frame, value_bytes, arena, ret_value);
}

/* ---- building the store ---- */

static void record_plant(struct store_rig *rig, const struct kv_record *record, struct slice frame)
{
    struct memtable *memtable = memtable_new(hash_seed_fixed(1));
    ASSERT(memtable != NULL && memtable_insert(memtable, record));
    struct store_flush flush = store_rig_flush_of(rig, memtable, NULL, 0);
    flush.state.revision = mod.main;
    planted = &frame;
    ASSERT(store_rig_flush(rig, &flush) == STORE_OK);
    planted = NULL;
    memtable_unref(memtable);
}

/* A patch is its kind, the row's position in the tree, an offset or size (2 bytes) and a byte. */
static void patch_apply(MDB_cursor *cursor, struct fuzz_reader *r)
{
    enum patch kind = fuzz_u8(r) % PATCH_KINDS;
    unsigned position = fuzz_u8(r);
    size_t at = fuzz_u16(r);
    uint8_t byte = fuzz_u8(r);
    MDB_val key;
    MDB_val row;
    int rc = mdb_cursor_get(cursor, &key, &row, MDB_FIRST);
    for (; rc == MDB_SUCCESS && position > 0; position--)
        rc = mdb_cursor_get(cursor, &key, &row, MDB_NEXT);
    if (rc != MDB_SUCCESS)
        return;
    if (kind == PATCH_REMOVE) {
        ASSERT(mdb_cursor_del(cursor, 0) == MDB_SUCCESS);
        return;
    }
    uint8_t bytes[2 * BLOCK_BYTES] = { 0 };
    uint8_t key_bytes[UINT8_MAX];
    ASSERT(row.mv_size <= sizeof bytes && key.mv_size <= sizeof key_bytes);
    row.mv_data = memcpy(bytes, row.mv_data, row.mv_size);
    key.mv_data = memcpy(key_bytes, key.mv_data, key.mv_size);
    if (kind == PATCH_RESIZE)
        row.mv_size = at % sizeof bytes;
    else if (row.mv_size > 0)
        bytes[at % row.mv_size] = byte;
    ASSERT(mdb_cursor_put(cursor, &key, &row, 0) == MDB_SUCCESS);
}

static void rows_patch(struct store *store, struct slice patches)
{
    struct store_handles handles = store_handles(store);
    struct fuzz_reader r = { patches };
    MDB_txn *txn;
    MDB_cursor *cursor;
    ASSERT(mdb_txn_begin(handles.env, NULL, 0, &txn) == MDB_SUCCESS);
    ASSERT(mdb_cursor_open(txn, handles.rev, &cursor) == MDB_SUCCESS);
    while (r.left.size > 0)
        patch_apply(cursor, &r);
    ASSERT(mdb_txn_commit(txn) == MDB_SUCCESS);
}

/* ---- reading it ---- */

/* Returns false for damage. Anything other than the record that was written is a failure. */
static bool record_is_readable(struct store *store, const struct kv_record *want,
                               struct arena *arena)
{
    struct store_handles handles = store_handles(store);
    struct kv_record got;
    MDB_txn *txn;
    struct rev_cursor cursor = { 0 };
    ASSERT(mdb_txn_begin(handles.env, NULL, MDB_RDONLY, &txn) == MDB_SUCCESS);
    ASSERT(rev_cursor_open(&cursor, txn, handles.rev) == STORE_OK);
    enum store_err err = rev_cursor_get(&cursor, mod, arena, &got);
    ASSERT(err == STORE_OK || err == STORE_E_CORRUPT);
    if (err == STORE_OK)
        ASSERT(slice_equal(got.key, want->key) && slice_equal(got.value, want->value));
    rev_cursor_close(&cursor);
    mdb_txn_abort(txn);
    return err == STORE_OK;
}

/* A read needs neither the tree's total nor the checks of an index, but the scrub verifies them. */
static bool structure_is_intact(struct store *store)
{
    struct store_handles handles = store_handles(store);
    struct block_range range;
    uint64_t live_bytes;
    MDB_txn *txn;
    MDB_cursor *cursor;
    ASSERT(mdb_txn_begin(handles.env, NULL, MDB_RDONLY, &txn) == MDB_SUCCESS);
    ASSERT(mdb_cursor_open(txn, handles.rev, &cursor) == MDB_SUCCESS);
    bool ok = block_tree_live_bytes(txn, handles.rev, &live_bytes) == STORE_OK &&
              block_tree_find(cursor, slice_of(NULL, 0), &range) == STORE_OK &&
              rev_tree_verify(&range) == STORE_OK;
    while (ok && !block_range_is_last(&range))
        ok = block_tree_next(cursor, range.last, &range) == STORE_OK &&
             rev_tree_verify(&range) == STORE_OK;
    mdb_cursor_close(cursor);
    mdb_txn_abort(txn);
    return ok;
}

static bool scrub_passes(struct store *store)
{
    enum store_err err = store_rig_scrub(store);
    ASSERT(err == STORE_OK || err == STORE_E_CORRUPT);
    return err == STORE_OK;
}

/* An input is a flags byte, the size of the value (2 bytes), the number of patches, the patches and
 * the frame. If the frame decodes to that size, the record gets the checksum of the result. */
static void record_run(struct slice input)
{
    static const uint8_t filler[UINT16_MAX];
    struct fuzz_reader r = { input };
    struct store_rig rig;
    struct arena arena;
    store_rig_init(&rig);
    arena_init(&arena, ARENA_BYTES);
    rig.options.dirty_bytes_max = DIRTY_BYTES;
    rig.options.keys = fuzz_u8(&r) & INPUT_ENCRYPTED ? &store_rig_keys : NULL;
    ASSERT(store_rig_open(&rig) == STORE_OK);
    size_t value_bytes = fuzz_u16(&r);
    struct slice patches = fuzz_take(&r, (size_t)(fuzz_u8(&r) % (PATCHES_MAX + 1)) * PATCH_BYTES);
    struct slice frame = r.left;
    struct slice value;
    bool decodes = __real_compress_restore(frame, value_bytes, &arena, &value) == STORE_OK;
    struct kv_record record = store_rig_record(
        slice_of_text("key"), decodes ? value : slice_of(filler, value_bytes), mod);
    record_plant(&rig, &record, frame);
    rows_patch(rig.store, patches);
    decode_count = 0;
    bool is_readable = record_is_readable(rig.store, &record, &arena);
    ASSERT(scrub_passes(rig.store) == (is_readable && structure_is_intact(rig.store)));
    /* The reader refuses a frame that saves nothing, without decoding it. */
    if (patches.size == 0 && frame.size < value_bytes)
        ASSERT(is_readable == decodes && decode_count == 2);
    arena_done(&arena);
    store_rig_done(&rig);
}

/* ---- seeds ---- */

static const struct seed {
    const char *name;
    uint8_t flags;
    uint16_t value_bytes;
    uint8_t letter_count;
    uint8_t patch_count;
    uint8_t patches[PATCHES_MAX][PATCH_BYTES];
} seeds[] = {
    { "run", 0, 60000, 1, 0, { { 0 } } },
    { "one-block", 0, 1100, 4, 0, { { 0 } } },
    { "one-block-encrypted", INPUT_ENCRYPTED, 1100, 4, 0, { { 0 } } },
    { "two-blocks", 0, 9000, 16, 0, { { 0 } } },
    { "two-blocks-encrypted", INPUT_ENCRYPTED, 9000, 16, 0, { { 0 } } },
    { "header", 0, 2000, 1, 2, { { PATCH_BYTE, 2, 13, 0, 9 }, { PATCH_BYTE, 2, 20, 0, 0xff } } },
    { "resized", 0, 9000, 16, 2, { { PATCH_BYTE, 2, 14, 0, 16 }, { PATCH_RESIZE, 4, 9, 0, 0 } } },
    { "removed", INPUT_ENCRYPTED, 9000, 16, 1, { { PATCH_REMOVE, 4, 0, 0, 0 } } },
};

static void record_seeds(fuzz_seed_fn *add, void *owner)
{
    static uint8_t value[UINT16_MAX];
    static struct fuzz_writer w;
    for (const struct seed *s = seeds; s < seeds + sizeof seeds / sizeof seeds[0]; s++) {
        struct prng prng = prng_seeded(1);
        for (size_t i = 0; i < s->value_bytes; i++)
            value[i] = (uint8_t)('a' + prng_below(&prng, s->letter_count));
        size_t frame_bytes;
        uint8_t *frame = __real_compress_value(slice_of(value, s->value_bytes), &frame_bytes);
        ASSERT(frame != NULL && (frame_bytes > BLOCK_BYTES) == (s->letter_count == 16));
        w.size = 0;
        fuzz_put_u8(&w, s->flags);
        fuzz_put_u16(&w, s->value_bytes);
        fuzz_put_u8(&w, s->patch_count);
        fuzz_put(&w, slice_of(s->patches, (size_t)s->patch_count * PATCH_BYTES));
        fuzz_put(&w, slice_of(frame, frame_bytes));
        add(owner, s->name, slice_of(w.bytes, w.size));
        free(frame);
    }
}

const struct fuzz_target fuzz_record = { "record", 1000, record_run, record_seeds, NULL };

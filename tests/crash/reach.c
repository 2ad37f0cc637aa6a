#include "tests/crash/reach.h"

#include "storage/tree/compress.h"
#include "storage/tree/key_index_write.h"
#include "storage/tree/pack.h"
#include "storage/tree/rev_write.h"
#include "tests/crash/record.h"

static enum reach reached;
static size_t frame_bytes; /* of the last value that was compressed */

void reach_note(enum reach what)
{
    reached |= what;
}

enum reach reach_noted(void)
{
    return reached;
}

static void note_if(bool condition, enum reach what)
{
    if (condition && record_is_active())
        reach_note(what);
}

#define WRAPPED(name) typeof(name) __real_##name, __wrap_##name
WRAPPED(compress_value);
WRAPPED(pack_rewrite);
WRAPPED(rev_builder_write);
WRAPPED(rev_tree_rewrite);
WRAPPED(key_index_rewrite);

uint8_t *__wrap_compress_value(struct slice value, size_t *ret_bytes)
{
    uint8_t *frame = __real_compress_value(value, ret_bytes);
    frame_bytes = frame != NULL ? *ret_bytes : 0;
    return frame;
}

enum store_err __wrap_pack_rewrite(MDB_cursor *reader, MDB_txn *txn, const struct pack_range *range)
{
    note_if(true, REACH_REPACK);
    return __real_pack_rewrite(reader, txn, range);
}

enum store_err __wrap_rev_builder_write(const struct rev_builder *b, MDB_cursor *cursor,
                                        struct slice after, struct slice last)
{
    note_if(b->first_offset > 0, REACH_SPAN);
    note_if(frame_bytes > b->block_bytes, REACH_COMPRESSED_SPAN);
    return __real_rev_builder_write(b, cursor, after, last);
}

enum store_err __wrap_rev_tree_rewrite(MDB_txn *txn, MDB_dbi dbi, size_t block_bytes,
                                       struct slice position, uint32_t range_count)
{
    note_if(range_count > 1, REACH_RECORD_COLLECTION);
    return __real_rev_tree_rewrite(txn, dbi, block_bytes, position, range_count);
}

/* Each block has a summary, and the tree has one more row for its total. */
static size_t block_count(MDB_txn *txn, MDB_dbi dbi)
{
    MDB_stat stat;
    ASSERT(mdb_stat(txn, dbi, &stat) == MDB_SUCCESS);
    return (stat.ms_entries - 1) / 2;
}

enum store_err __wrap_key_index_rewrite(MDB_txn *txn, struct key_index index, size_t block_bytes,
                                        struct slice position, uint32_t range_count,
                                        const struct kv_record *records, size_t count)
{
    size_t before = block_count(txn, index.blocks);
    enum store_err err =
        __real_key_index_rewrite(txn, index, block_bytes, position, range_count, records, count);
    size_t after = err == STORE_OK ? block_count(txn, index.blocks) : before;
    note_if(count > 0 && before > 0, REACH_KEY_REWRITE);
    note_if(before > 0 && after > before, REACH_KEY_SPLIT);
    note_if(count == 0 && after < before, REACH_KEY_COLLECTION);
    return err;
}

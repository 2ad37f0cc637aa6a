#include "tests/crash/reach.h"

#include "storage/tree/compress.h"
#include "storage/tree/pack.h"
#include "storage/tree/rev.h"
#include "tests/crash/record.h"

static enum reach reached;

void reach_note(enum reach what)
{
    reached |= what;
}

enum reach reach_noted(void)
{
    return reached;
}

__typeof__(compress_value) __real_compress_value, __wrap_compress_value;
__typeof__(pack_rewrite) __real_pack_rewrite, __wrap_pack_rewrite;

uint8_t *__wrap_compress_value(struct slice value, size_t *ret_bytes)
{
    uint8_t *frame = __real_compress_value(value, ret_bytes);
    if (frame != NULL && *ret_bytes > REV_TREE_CHUNK_BYTES && record_is_active())
        reach_note(REACH_COMPRESSED_CHUNKS);
    return frame;
}

enum store_err __wrap_pack_rewrite(MDB_cursor *reader, MDB_txn *txn, size_t page_bytes,
                                   const struct pack_range *range)
{
    if (record_is_active())
        reach_note(REACH_REPACK);
    return __real_pack_rewrite(reader, txn, page_bytes, range);
}

/* key_block_format.h: what the reader and the builder of key blocks share (key_block.h). */
#ifndef STORAGE_TREE_KEY_BLOCK_FORMAT_H
#define STORAGE_TREE_KEY_BLOCK_FORMAT_H

#include "base/checksum.h"
#include "storage/tree/key_block.h"

enum : uint32_t {
    KEY_BLOCK_END_BYTES = 2,
    KEY_BLOCK_REVISION_BYTES = 8,
    KEY_BLOCK_CHECK_BYTES = 4,
    KEY_BLOCK_PAGE_HEADER_BYTES = KEY_BLOCK_PAGE_GROUPS * KEY_BLOCK_END_BYTES,
    KEY_BLOCK_AT_MASKS = 2,
    KEY_BLOCK_MASK_BYTES = 2,
    KEY_BLOCK_PAGE_MASKS_BYTES = KEY_BLOCK_PAGE_GROUPS * KEY_BLOCK_MASK_BYTES,
};

/* `group` counts from the start of the block. */
static inline uint32_t key_block_check(struct slice rows, uint64_t id, uint32_t group)
{
    return (uint32_t)checksum_u64(checksum(rows, 0), id + group);
}

#endif

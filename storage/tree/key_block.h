/* key_block.h: a block of the key index, which holds rows by key, and then newest first.
 *
 * A row's position (block_tree.h) has the key as its head, and the inverted revision as its number.
 *
 *   block:    the end of each fence in the block (2 each) | fences | zeros | pages
 *   fence:    the revision (8) and key of a page's first row
 *   page:     the end of each of 12 groups in the page (2 each) | groups | zeros
 *   group:    1 to 16 rows | check (4); the groups that a page does not use are empty
 *   row:      the size of the prefix shared with the group's previous key, the size of the rest
 *             (varints) | the rest | revision (varint) | size (1) | header (record_row.h, with sub)
 *   summary:  page size (2) | for each page and group, a bit for each live row (2)
 * Numbers are little-endian. Pages end with the block, and are thus aligned with those of the file.
 * Fences have no checksum: a search verifies the rows on both sides of its result instead.
 *
 * Internal to storage/. Thread: any. Errors: store_err. */
#ifndef STORAGE_TREE_KEY_BLOCK_H
#define STORAGE_TREE_KEY_BLOCK_H

#include "base/buffer.h"
#include "storage/tree/block_tree.h"

enum : uint32_t {
    KEY_BLOCK_KEY_BYTES_MAX = BLOCK_TREE_HEAD_BYTES_MAX,
    KEY_BLOCK_GROUP_ROWS = 16,
    KEY_BLOCK_PAGE_GROUPS = 12,
};

struct key_row {
    struct slice key;
    int64_t revision;
    struct slice header;
};

static inline int key_row_compare(const struct key_row *a, const struct key_row *b)
{
    int order = slice_compare(a->key, b->key);
    return order != 0 ? order : (a->revision < b->revision) - (a->revision > b->revision);
}

/* A key that is too long for a block gets the position that just precedes it. */
void key_position_set(struct block_position *p, struct slice key, int64_t revision);
struct block_position key_position_of(struct slice key, int64_t revision);

/* The inverse, for the bound of a range that is neither empty nor the end of the tree. */
struct key_row key_row_at(struct slice position);

/* ---- reading ---- */

/* Reads the live rows of a range, and lives as long as that does. It points into itself, so do not
 * move it. */
struct key_block_reader {
    struct key_row row; /* the current one */
    size_t row_bytes;
    uint64_t id;
    struct slice block;
    const uint8_t *masks;
    uint32_t page_bytes;
    uint32_t page_count;
    uint32_t next_group;
    uint32_t next_row; /* in the current group */
    uint32_t live;     /* its mask, from that row on */
    const uint8_t *at;
    const uint8_t *end;
    uint8_t key[KEY_BLOCK_KEY_BYTES_MAX];
};

/* Begins before the first row. A range without a block has no rows. */
enum store_err key_block_open(struct key_block_reader *r, const struct block_range *range) MUST_USE;
enum store_err key_block_next(struct key_block_reader *r, bool *ret_found) MUST_USE;

/* Moves to the first row at or after the target, which must not point into the reader. */
enum store_err key_block_seek(struct key_block_reader *r, const struct key_row *target,
                              bool *ret_found) MUST_USE;

/* Marks the current row as dead. The reader must have been opened on the draft's range. */
void key_block_remove(const struct key_block_reader *r, struct block_draft *draft);

/* Estimates from the summary how much of a block the live rows would take after a rewrite. Unlike
 * live_bytes, this includes their fences and the slack of their pages. */
uint64_t key_block_packed_bytes(const struct block_range *range);

/* Verifies the fences and all groups, including those of dead rows. */
enum store_err key_block_verify(const struct block_range *range) MUST_USE;

/* ---- building (key_block_write.c) ---- */

/* Collects rows in pages, and then divides those among blocks. The caller bounds its memory. */
struct key_builder {
    size_t block_bytes;
    uint32_t page_bytes;
    struct buffer pages;
    uint32_t group; /* the open one, in the last page */
    uint32_t group_rows;
    uint32_t fill; /* of that page */
};

void key_builder_init(struct key_builder *b, size_t block_bytes);
void key_builder_done(struct key_builder *b);

/* Rows must ascend. One that does not follow the previous row is a duplicate, and is ignored. */
enum store_err key_builder_add(struct key_builder *b, const struct key_row *row) MUST_USE;

/* Covers the positions in (after, last] of the tree with these rows. */
enum store_err key_builder_write(struct key_builder *b, MDB_cursor *cursor, struct slice after,
                                 struct slice last) MUST_USE;

#endif

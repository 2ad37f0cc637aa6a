/* rev_block.h: a block of the rev tree, which holds pieces of records in revision order.
 *
 * A piece is usually a whole record (rev_record.h). Only the first piece may continue a record, and
 * only the last may leave one unfinished. A byte's position (block_tree.h) has the revision (8, BE)
 * as its head, and the sub-revision and the byte's offset in its record as its number.
 *
 *   block:    index | pieces | zeros
 *   index:    groups of up to 16 entries (8 each), each group followed by a check (4)
 *   entry:    the piece's code (46 bits), above its end among the pieces (18 bits)
 *   code:     (revision - base) << sub bits | sub-revision
 *   summary:  count (4) | base (8) | the last code (8) |
 *             the first piece's offset in its record (4) |
 *             the size of the unfinished record, or 0 (4) | sub bits (1) |
 *             a bit for each live piece
 *
 * Numbers are little-endian.
 *
 * Internal to storage/. Thread: any. Errors: STORE_E_CORRUPT. */
#ifndef STORAGE_TREE_REV_BLOCK_H
#define STORAGE_TREE_REV_BLOCK_H

#include "storage/memory/record.h"
#include "storage/tree/block_tree.h"

enum : uint32_t {
    REV_BLOCK_PIECES_MAX = 8192,
    REV_BLOCK_GROUP_PIECES = 16,
    REV_BLOCK_WHOLE_SHARE = 32, /* a record of up to this share of a block is not split */
};

struct rev_piece {
    struct kv_revision mod;
    uint32_t offset; /* in the record */
    uint32_t record_bytes;
    struct slice bytes;
};

static inline int rev_compare(struct kv_revision a, struct kv_revision b)
{
    return a.main != b.main ? (a.main > b.main) - (a.main < b.main)
                            : (a.sub > b.sub) - (a.sub < b.sub);
}

void rev_position_set(struct block_position *p, struct kv_revision mod, uint32_t offset);
struct block_position rev_position_of(struct kv_revision mod, uint32_t offset);

/* ---- reading ---- */

/* Points into a range, and lives as long as that does. */
struct rev_block {
    uint64_t id;
    uint32_t count;
    int64_t base;
    uint64_t last_code;
    uint32_t first_offset;
    uint32_t unfinished_bytes;
    uint8_t sub_bits;
    const uint8_t *live;
    const uint8_t *index;
    struct slice pieces;
};

/* Reads only the summary. A range without a block has no pieces. */
enum store_err rev_block_open(const struct block_range *range, struct rev_block *ret_block)
    MUST_USE;

/* Estimates from the summary how much of a block the live pieces would take after a rewrite. Unlike
 * live_bytes, this includes their share of the slack that a full block has. */
uint64_t rev_block_packed_bytes(const struct block_range *range);

/* Returns whether a record at mod would begin in this block, judging by its first and last pieces.
 */
bool rev_block_spans(const struct rev_block *b, struct kv_revision mod);

/* Returns the first piece at or after mod, or the count. It trusts the index, which is safe for a
 * caller that expects mod itself and verifies its record. */
uint32_t rev_block_search(const struct rev_block *b, struct kv_revision mod);

/* The same, but verifies the entries on both sides of the result. */
enum store_err rev_block_seek(const struct rev_block *b, struct kv_revision mod, uint32_t *ret_at)
    MUST_USE;

/* Returns the part of the index that a search for mod is likely to read. */
struct slice rev_block_search_span(const struct rev_block *b, struct kv_revision mod);

/* Verifies the group of this piece's entry. */
enum store_err rev_block_verify(const struct rev_block *b, uint32_t at) MUST_USE;

/* Returns the first live piece from `at` on, or the count. */
uint32_t rev_block_next_live(const struct rev_block *b, uint32_t at);

/* Checks only that the piece is within the block. */
enum store_err rev_block_piece(const struct rev_block *b, uint32_t at, struct rev_piece *ret_piece)
    MUST_USE;

/* Marks a piece of the draft's block as dead, unless it is already. */
void rev_block_remove(struct block_draft *draft, uint32_t at, const struct rev_piece *piece);

/* ---- building ---- */

struct rev_builder {
    size_t block_bytes;
    uint32_t count;
    uint32_t first_offset;
    uint32_t last_end; /* the offset after the last piece, in its record */
    uint32_t last_record_bytes;
    uint32_t subs; /* the union of all sub-revisions' bits */
    struct kv_revision mods[REV_BLOCK_PIECES_MAX];
    uint32_t ends[REV_BLOCK_PIECES_MAX];
    uint8_t pieces[BLOCK_TREE_BYTES_MAX];
};

/* Empties the builder, for a block of this size. */
void rev_builder_reset(struct rev_builder *b, size_t block_bytes);

/* Returns how many bytes of a record at mod would fit. */
size_t rev_builder_space(const struct rev_builder *b, struct kv_revision mod);

/* Adds a piece that fits. It must begin a later record, or continue the last one. */
void rev_builder_add(struct rev_builder *b, const struct rev_piece *piece);

/* Returns the position at which the block ends. The builder must not be empty. */
struct block_position rev_builder_last(const struct rev_builder *b);

/* Adds the block to the tree, for the positions in (after, last]. */
enum store_err rev_builder_write(const struct rev_builder *b, MDB_cursor *cursor,
                                 struct slice after, struct slice last) MUST_USE;

#endif

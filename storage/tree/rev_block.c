#include "storage/tree/rev_block.h"

#include "base/bytes.h"
#include "base/checksum.h"
#include "base/number.h"
#include "storage/tree/rev_record.h"

enum : uint32_t {
    END_BITS = 18,
    CODE_BITS = 64 - END_BITS,
    ENTRY_BYTES = 8,
    CHECK_BYTES = 4,
    RECORD_BYTES_MAX = REV_TREE_RECORD_BYTES_MAX + REV_RECORD_OVERHEAD_BYTES_MAX,
    /* The summary. */
    AT_COUNT = 0,
    AT_BASE = 4,
    AT_LAST_CODE = 12,
    AT_FIRST_OFFSET = 20,
    AT_UNFINISHED_BYTES = 24,
    AT_SUB_BITS = 28,
    AT_LIVE = 29,
};
static_assert(BLOCK_TREE_BYTES_MAX <= 1 << END_BITS);
static_assert(AT_LIVE + REV_BLOCK_PIECES_MAX / 8 <= BLOCK_TREE_SUMMARY_BYTES_MAX);

void rev_position_set(struct block_position *p, struct kv_revision mod, uint32_t offset)
{
    uint8_t head[8];
    put_be64(head, (uint64_t)mod.main);
    uint64_t number = (uint64_t)mod.sub << 32 | offset;
    p->size = block_position_put(p->bytes, slice_of(head, sizeof head), number).size;
}

struct block_position rev_position_of(struct kv_revision mod, uint32_t offset)
{
    struct block_position p;
    rev_position_set(&p, mod, offset);
    return p;
}

static size_t entry_offset(uint32_t at)
{
    return at * ENTRY_BYTES + at / REV_BLOCK_GROUP_PIECES * CHECK_BYTES;
}

static size_t index_bytes(uint32_t count)
{
    return count == 0 ? 0 : entry_offset(count - 1) + ENTRY_BYTES + CHECK_BYTES;
}

/* Returns the entries of the group that has this piece. Their check follows them. */
static struct slice group_of(const uint8_t *index, uint32_t count, uint32_t at)
{
    uint32_t first = at - at % REV_BLOCK_GROUP_PIECES;
    return slice_of(index + entry_offset(first),
                    min_u64(count - first, REV_BLOCK_GROUP_PIECES) * ENTRY_BYTES);
}

static uint32_t group_check(struct slice group, uint64_t id, uint32_t at)
{
    return (uint32_t)checksum(group, id + at / REV_BLOCK_GROUP_PIECES);
}

/* ---- reading ---- */

enum store_err rev_block_open(const struct block_range *range, struct rev_block *ret_block)
{
    const uint8_t *summary = range->summary.data;
    struct rev_block *b = ret_block;
    *b = (struct rev_block){ .id = range->id };
    if (range->block.size == 0)
        return STORE_OK;
    if (range->summary.size < AT_LIVE)
        return STORE_E_CORRUPT;
    b->count = get_le32(summary + AT_COUNT);
    b->base = (int64_t)get_le64(summary + AT_BASE);
    b->last_code = get_le64(summary + AT_LAST_CODE);
    b->first_offset = get_le32(summary + AT_FIRST_OFFSET);
    b->unfinished_bytes = get_le32(summary + AT_UNFINISHED_BYTES);
    b->sub_bits = summary[AT_SUB_BITS];
    b->live = summary + AT_LIVE;
    if (b->count == 0 || b->count > REV_BLOCK_PIECES_MAX || b->base < 0 || b->sub_bits > 32 ||
        b->last_code >> CODE_BITS != 0 || b->first_offset > RECORD_BYTES_MAX ||
        b->unfinished_bytes > RECORD_BYTES_MAX ||
        range->summary.size != AT_LIVE + (b->count + 7) / 8 ||
        index_bytes(b->count) > range->block.size)
        return STORE_E_CORRUPT;
    b->index = range->block.data;
    b->pieces =
        slice_of(b->index + index_bytes(b->count), range->block.size - index_bytes(b->count));
    return STORE_OK;
}

uint64_t rev_block_packed_bytes(const struct block_range *range)
{
    struct rev_block b;
    if (range->live_bytes == 0 || rev_block_open(range, &b) != STORE_OK || b.count == 0)
        return range->live_bytes;
    uint64_t size = range->block.size;
    uint64_t used = (uint64_t)range->live_bytes + range->dead_bytes;
    uint64_t checks = index_bytes(b.count) - b.count * ENTRY_BYTES;
    bool is_full = b.count == REV_BLOCK_PIECES_MAX ||
                   used + checks + ENTRY_BYTES + CHECK_BYTES + size / REV_BLOCK_WHOLE_SHARE >= size;
    return (is_full ? size : used + checks) * range->live_bytes / used;
}

static uint64_t entry_at(const struct rev_block *b, uint32_t at)
{
    return get_le64(b->index + entry_offset(at));
}

static uint64_t code_at(const struct rev_block *b, uint32_t at)
{
    return entry_at(b, at) >> END_BITS;
}

static size_t end_at(const struct rev_block *b, uint32_t at)
{
    return entry_at(b, at) & ((1U << END_BITS) - 1);
}

/* Returns the lowest code at or after mod, or one above all codes. */
static uint64_t code_of(const struct rev_block *b, struct kv_revision mod)
{
    if (mod.main < b->base)
        return 0;
    uint64_t distance = (uint64_t)(mod.main - b->base);
    if (distance > b->last_code >> b->sub_bits)
        return b->last_code + 1;
    return (distance << b->sub_bits) + min_u64(mod.sub, (uint64_t)1 << b->sub_bits);
}

bool rev_block_spans(const struct rev_block *b, struct kv_revision mod)
{
    return b->count > 0 && mod.main > b->base && code_of(b, mod) <= b->last_code;
}

/* Revisions are usually spread evenly, so the piece is likely to be in [*ret_low, *ret_high]. */
static void guess(const struct rev_block *b, uint64_t code, uint32_t *ret_low, uint32_t *ret_high)
{
    constexpr uint32_t MARGIN = 12;
    uint32_t at = (uint32_t)(min_u64(code, b->last_code) * b->count / (b->last_code + 1));
    *ret_low = at > MARGIN ? at - MARGIN : 0;
    *ret_high = (uint32_t)min_u64(at + MARGIN, b->count - 1);
}

uint32_t rev_block_search(const struct rev_block *b, struct kv_revision mod)
{
    uint64_t code = code_of(b, mod);
    if (b->count == 0 || code > b->last_code)
        return b->count;
    uint32_t low, high;
    guess(b, code, &low, &high);
    if (code_at(b, low) > code) {
        high = low;
        low = 0;
    } else if (code_at(b, high) < code) {
        low = high;
        high = b->count;
    }
    while (low < high) {
        uint32_t middle = low + (high - low) / 2;
        if (code_at(b, middle) < code)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

struct slice rev_block_search_span(const struct rev_block *b, struct kv_revision mod)
{
    if (b->count == 0)
        return slice_of(nullptr, 0);
    uint32_t low, high;
    guess(b, code_of(b, mod), &low, &high);
    return slice_of(b->index + entry_offset(low),
                    entry_offset(high) + ENTRY_BYTES - entry_offset(low));
}

enum store_err rev_block_verify(const struct rev_block *b, uint32_t at)
{
    struct slice group = group_of(b->index, b->count, at);
    return get_le32(group.data + group.size) == group_check(group, b->id, at) ? STORE_OK
                                                                              : STORE_E_CORRUPT;
}

enum store_err rev_block_seek(const struct rev_block *b, struct kv_revision mod, uint32_t *ret_at)
{
    uint64_t code = code_of(b, mod);
    uint32_t at = *ret_at = rev_block_search(b, mod);
    if (at > 0 && (rev_block_verify(b, at - 1) != STORE_OK || code_at(b, at - 1) >= code))
        return STORE_E_CORRUPT;
    if (at < b->count && (rev_block_verify(b, at) != STORE_OK || code_at(b, at) < code))
        return STORE_E_CORRUPT;
    return STORE_OK;
}

uint32_t rev_block_next_live(const struct rev_block *b, uint32_t at)
{
    for (; at < b->count; at += 8 - at % 8) {
        unsigned bits = (unsigned)b->live[at / 8] >> at % 8;
        if (bits != 0)
            return (uint32_t)min_u64(at + (unsigned)__builtin_ctz(bits), b->count);
    }
    return b->count;
}

enum store_err rev_block_piece(const struct rev_block *b, uint32_t at, struct rev_piece *ret_piece)
{
    uint64_t code = code_at(b, at);
    uint64_t distance = code >> b->sub_bits;
    size_t start = at > 0 ? end_at(b, at - 1) : 0;
    size_t end = end_at(b, at);
    if (start >= end || end > b->pieces.size || distance > (uint64_t)(INT64_MAX - b->base))
        return STORE_E_CORRUPT;
    uint32_t offset = at == 0 ? b->first_offset : 0;
    uint32_t record_end = offset + (uint32_t)(end - start);
    bool is_unfinished = at == b->count - 1 && b->unfinished_bytes > 0;
    *ret_piece = (struct rev_piece){
        .mod = { b->base + (int64_t)distance, (uint32_t)(code - (distance << b->sub_bits)) },
        .offset = offset,
        .record_bytes = is_unfinished ? b->unfinished_bytes : record_end,
        .bytes = slice_of(b->pieces.data + start, end - start),
    };
    return record_end <= ret_piece->record_bytes ? STORE_OK : STORE_E_CORRUPT;
}

void rev_block_remove(struct block_draft *draft, uint32_t at, const struct rev_piece *piece)
{
    uint8_t *bits = &draft->summary[AT_LIVE + at / 8];
    uint8_t bit = (uint8_t)(1 << at % 8);
    if (*bits & bit)
        block_draft_on_removed(draft, ENTRY_BYTES + piece->bytes.size);
    *bits &= (uint8_t)~bit;
}

/* ---- building ---- */

void rev_builder_reset(struct rev_builder *b, size_t block_bytes)
{
    ASSERT(block_bytes <= sizeof b->pieces);
    b->block_bytes = block_bytes;
    b->count = 0;
    b->subs = 0;
}

static uint8_t bits_of(uint32_t subs)
{
    return subs == 0 ? 0 : (uint8_t)(32 - __builtin_clz(subs));
}

static uint32_t pieces_bytes(const struct rev_builder *b)
{
    return b->count > 0 ? b->ends[b->count - 1] : 0;
}

static bool is_unfinished(const struct rev_builder *b)
{
    return b->count > 0 && b->last_end < b->last_record_bytes;
}

size_t rev_builder_space(const struct rev_builder *b, struct kv_revision mod)
{
    uint32_t count = b->count + !is_unfinished(b);
    uint64_t distance = b->count > 0 ? (uint64_t)(mod.main - b->mods[0].main) : 0;
    if (count > REV_BLOCK_PIECES_MAX || distance >> (CODE_BITS - bits_of(b->subs | mod.sub)) != 0)
        return 0;
    return b->block_bytes - min_u64(b->block_bytes, index_bytes(count) + pieces_bytes(b));
}

void rev_builder_add(struct rev_builder *b, const struct rev_piece *piece)
{
    uint32_t start = pieces_bytes(b);
    if (b->count == 0)
        b->first_offset = piece->offset;
    if (!is_unfinished(b))
        b->mods[b->count++] = piece->mod;
    slice_copy(b->pieces + start, piece->bytes);
    b->ends[b->count - 1] = start + (uint32_t)piece->bytes.size;
    b->last_end = piece->offset + (uint32_t)piece->bytes.size;
    b->last_record_bytes = piece->record_bytes;
    b->subs |= piece->mod.sub;
}

struct block_position rev_builder_last(const struct rev_builder *b)
{
    return rev_position_of(b->mods[b->count - 1], is_unfinished(b) ? b->last_end - 1 : UINT32_MAX);
}

static uint64_t code_build(const struct rev_builder *b, uint32_t at)
{
    return (uint64_t)(b->mods[at].main - b->mods[0].main) << bits_of(b->subs) | b->mods[at].sub;
}

static size_t summary_build(const struct rev_builder *b, uint8_t *to)
{
    put_le32(to + AT_COUNT, b->count);
    put_le64(to + AT_BASE, (uint64_t)b->mods[0].main);
    put_le64(to + AT_LAST_CODE, code_build(b, b->count - 1));
    put_le32(to + AT_FIRST_OFFSET, b->first_offset);
    put_le32(to + AT_UNFINISHED_BYTES, is_unfinished(b) ? b->last_record_bytes : 0);
    to[AT_SUB_BITS] = bits_of(b->subs);
    memset(to + AT_LIVE, 0xff, b->count / 8);
    to[AT_LIVE + b->count / 8] = (uint8_t)((1 << b->count % 8) - 1);
    return AT_LIVE + (b->count + 7) / 8;
}

enum store_err rev_builder_write(const struct rev_builder *b, MDB_cursor *cursor,
                                 struct slice after, struct slice last)
{
    uint8_t summary[BLOCK_TREE_SUMMARY_BYTES_MAX];
    struct block_range range = {
        .after = after,
        .last = last,
        .live_bytes = b->count * ENTRY_BYTES + pieces_bytes(b),
        .summary = slice_of(summary, summary_build(b, summary)),
        .block = slice_of(nullptr, b->block_bytes),
    };
    uint8_t *block;
    enum store_err err = block_tree_add(cursor, &range, &block);
    if (err != STORE_OK)
        return err;
    for (uint32_t at = 0; at < b->count; at++)
        put_le64(block + entry_offset(at), code_build(b, at) << END_BITS | b->ends[at]);
    for (uint32_t at = 0; at < b->count; at += REV_BLOCK_GROUP_PIECES) {
        struct slice group = group_of(block, b->count, at);
        put_le32(block + entry_offset(at) + group.size, group_check(group, range.id, at));
    }
    memcpy(block + index_bytes(b->count), b->pieces, pieces_bytes(b));
    return STORE_OK;
}

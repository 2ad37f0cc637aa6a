#include "base/bytes.h"
#include "base/number.h"
#include "base/varint.h"
#include "storage/tree/key_block_format.h"

void key_position_set(struct block_position *p, struct slice key, int64_t revision)
{
    if (key.size > KEY_BLOCK_KEY_BYTES_MAX) {
        key.size = KEY_BLOCK_KEY_BYTES_MAX;
        revision = 0;
    }
    p->size = block_position_put(p->bytes, key, ~(uint64_t)revision).size;
}

struct block_position key_position_of(struct slice key, int64_t revision)
{
    struct block_position p;
    key_position_set(&p, key, revision);
    return p;
}

struct key_row key_row_at(struct slice position)
{
    struct slice key = slice_of(position.data + 1, position.size - 10);
    return (struct key_row){ .key = key, .revision = (int64_t)~get_be64(key.data + key.size) };
}

enum store_err key_block_open(struct key_block_reader *r, const struct block_range *range)
{
    r->id = range->id;
    r->block = range->block;
    r->page_count = r->next_group = r->live = 0;
    if (range->block.size == 0)
        return STORE_OK;
    if (range->summary.size < KEY_BLOCK_AT_MASKS + KEY_BLOCK_PAGE_MASKS_BYTES)
        return STORE_E_CORRUPT;
    r->page_bytes = get_le16(range->summary.data);
    r->masks = range->summary.data + KEY_BLOCK_AT_MASKS;
    size_t page_count = (range->summary.size - KEY_BLOCK_AT_MASKS) / KEY_BLOCK_PAGE_MASKS_BYTES;
    if (r->page_bytes < KEY_BLOCK_PAGE_HEADER_BYTES ||
        page_count * (KEY_BLOCK_END_BYTES + r->page_bytes) > r->block.size)
        return STORE_E_CORRUPT;
    r->page_count = (uint32_t)page_count;
    return STORE_OK;
}

/* A fence and its end are as large as a position with the same key. */
uint64_t key_block_packed_bytes(const struct block_range *range)
{
    struct key_block_reader r;
    if (range->live_bytes == 0 || key_block_open(&r, range) != STORE_OK || r.page_count == 0)
        return range->live_bytes;
    uint64_t fence_bytes = max_u64(range->after.size, range->last.size);
    uint64_t bytes = r.page_count * (r.page_bytes + fence_bytes);
    return bytes * range->live_bytes / ((uint64_t)range->live_bytes + range->dead_bytes);
}

/* ---- parts of a block, unverified ---- */

static uint32_t group_count(const struct key_block_reader *r)
{
    return r->page_count * KEY_BLOCK_PAGE_GROUPS;
}

static uint32_t mask_of(const struct key_block_reader *r, uint32_t group)
{
    return get_le16(r->masks + group * KEY_BLOCK_MASK_BYTES);
}

/* Returns an item of an area that begins with the ends of its `count` items; empty if they are out
 * of bounds. */
static struct slice item_of(struct slice area, uint32_t count, uint32_t at)
{
    const uint8_t *ends = area.data + at * KEY_BLOCK_END_BYTES;
    size_t start = at > 0 ? get_le16(ends - KEY_BLOCK_END_BYTES) : count * KEY_BLOCK_END_BYTES;
    size_t end = get_le16(ends);
    return start < end && end <= area.size ? slice_of(area.data + start, end - start)
                                           : slice_of(nullptr, 0);
}

static bool fence_get(const struct key_block_reader *r, uint32_t page, struct key_row *ret_row)
{
    struct slice fence = item_of(r->block, r->page_count, page);
    if (fence.size < KEY_BLOCK_REVISION_BYTES)
        return false;
    ret_row->revision = (int64_t)get_le64(fence.data);
    ret_row->key =
        slice_of(fence.data + KEY_BLOCK_REVISION_BYTES, fence.size - KEY_BLOCK_REVISION_BYTES);
    return true;
}

/* Returns the group's rows, which its check follows; empty if there are none. */
static struct slice group_of(const struct key_block_reader *r, uint32_t group)
{
    size_t from_end = (r->page_count - group / KEY_BLOCK_PAGE_GROUPS) * r->page_bytes;
    struct slice page = slice_of(r->block.data + r->block.size - from_end, r->page_bytes);
    struct slice rows = item_of(page, KEY_BLOCK_PAGE_GROUPS, group % KEY_BLOCK_PAGE_GROUPS);
    rows.size = rows.size > KEY_BLOCK_CHECK_BYTES ? rows.size - KEY_BLOCK_CHECK_BYTES : 0;
    return rows;
}

/* Decodes a row, whose key lacks the shared prefix. Returns the address after it, or null if it is
 * malformed. */
static inline const uint8_t *row_parse(const uint8_t *at, const uint8_t *end, uint64_t *ret_shared,
                                       struct key_row *ret_row)
{
    uint64_t rest_bytes, revision;
    at = varint_get(at, end, ret_shared);
    if (at != nullptr)
        at = varint_get(at, end, &rest_bytes);
    if (at == nullptr || rest_bytes > (size_t)(end - at))
        return nullptr;
    ret_row->key = slice_of(at, rest_bytes);
    at = varint_get(at + rest_bytes, end, &revision);
    if (at == nullptr || revision > INT64_MAX || at == end || *at >= end - at)
        return nullptr;
    ret_row->revision = (int64_t)revision;
    ret_row->header = slice_of(at + 1, *at);
    return at + 1 + *at;
}

static bool first_row_get(const struct key_block_reader *r, uint32_t group, struct key_row *ret_row)
{
    struct slice rows = group_of(r, group);
    uint64_t shared;
    return rows.size > 0 &&
           row_parse(rows.data, rows.data + rows.size, &shared, ret_row) != nullptr;
}

/* ---- rows ---- */

static enum store_err group_enter(struct key_block_reader *r, uint32_t group)
{
    struct slice rows = group_of(r, group);
    if (rows.size == 0 || get_le32(rows.data + rows.size) != key_block_check(rows, r->id, group))
        return STORE_E_CORRUPT;
    r->at = rows.data;
    r->end = rows.data + rows.size;
    r->live = mask_of(r, group);
    r->next_group = group + 1;
    r->next_row = 0;
    r->row.key = slice_of(r->key, 0);
    return STORE_OK;
}

static inline bool row_advance(struct key_block_reader *r)
{
    struct key_row row;
    uint64_t shared;
    const uint8_t *next = row_parse(r->at, r->end, &shared, &row);
    if (next == nullptr || shared > r->row.key.size || row.key.size > sizeof r->key - shared)
        return false;
    memcpy(r->key + shared, row.key.data, row.key.size);
    r->row.key.size = shared + row.key.size;
    r->row.revision = row.revision;
    r->row.header = row.header;
    r->row_bytes = (size_t)(next - r->at);
    r->at = next;
    r->next_row++;
    return true;
}

enum store_err key_block_next(struct key_block_reader *r, bool *ret_found)
{
    *ret_found = false;
    if (r->live == 0) {
        while (r->next_group < group_count(r) && mask_of(r, r->next_group) == 0)
            r->next_group++;
        if (r->next_group == group_count(r))
            return STORE_OK;
        enum store_err err = group_enter(r, r->next_group);
        if (err != STORE_OK)
            return err;
    }
    for (bool is_live = false; !is_live; r->live >>= 1) {
        is_live = r->live & 1;
        if (!row_advance(r))
            return STORE_E_CORRUPT;
    }
    *ret_found = true;
    return STORE_OK;
}

typedef bool first_row_fn(const struct key_block_reader *r, uint32_t at, struct key_row *ret_row);

/* Returns the last item in [low, high) that begins at or before the target, or else `low`. */
static uint32_t item_search(const struct key_block_reader *r, first_row_fn *first_get, uint32_t low,
                            uint32_t high, const struct key_row *target)
{
    while (high - low > 1) {
        uint32_t middle = low + (high - low) / 2;
        struct key_row first;
        if (first_get(r, middle, &first) && key_row_compare(&first, target) <= 0)
            low = middle;
        else
            high = middle;
    }
    return low;
}

/* Damage may lead the search to an earlier group, which only takes longer, or to a later one. */
enum store_err key_block_seek(struct key_block_reader *r, const struct key_row *target,
                              bool *ret_found)
{
    *ret_found = false;
    if (r->page_count == 0)
        return STORE_OK;
    uint32_t group = item_search(r, fence_get, 0, r->page_count, target) * KEY_BLOCK_PAGE_GROUPS;
    group = item_search(r, first_row_get, group, group + KEY_BLOCK_PAGE_GROUPS, target);
    struct key_row first;
    enum store_err err = group_enter(r, group);
    if (err == STORE_OK && group > 0 &&
        !(first_row_get(r, group, &first) && key_row_compare(&first, target) <= 0))
        err = STORE_E_CORRUPT;
    while (err == STORE_OK) {
        err = key_block_next(r, ret_found);
        if (!*ret_found || key_row_compare(&r->row, target) >= 0)
            break;
    }
    return err;
}

void key_block_remove(const struct key_block_reader *r, struct block_draft *draft)
{
    uint32_t group = r->next_group - 1;
    put_le16(draft->summary + KEY_BLOCK_AT_MASKS + group * KEY_BLOCK_MASK_BYTES,
             (uint16_t)(mask_of(r, group) & ~(1U << (r->next_row - 1))));
    block_draft_on_removed(draft, r->row_bytes);
}

enum store_err key_block_verify(const struct block_range *range)
{
    struct key_block_reader r;
    enum store_err err = key_block_open(&r, range);
    for (uint32_t group = 0; err == STORE_OK && group < group_count(&r); group++) {
        bool begins_page = group % KEY_BLOCK_PAGE_GROUPS == 0;
        if (!begins_page && group_of(&r, group).size == 0 && mask_of(&r, group) == 0)
            continue;
        struct key_row fence, first;
        err = group_enter(&r, group);
        if (err == STORE_OK && begins_page &&
            !(fence_get(&r, group / KEY_BLOCK_PAGE_GROUPS, &fence) &&
              first_row_get(&r, group, &first) && key_row_compare(&fence, &first) == 0))
            err = STORE_E_CORRUPT;
    }
    return err;
}

/* Builds key blocks (key_block.h). */
#include "base/bytes.h"
#include "base/varint.h"
#include "storage/tree/key_block_format.h"
#include "storage/tree/page_size.h"
#include "storage/tree/record_row.h"

enum : uint32_t {
    ROW_BYTES_MAX = 1 + 2 + KEY_BLOCK_KEY_BYTES_MAX + VARINT_BYTES_MAX + 1 + RECORD_ROW_BYTES_MAX,
    FENCE_BYTES_MAX = KEY_BLOCK_END_BYTES + KEY_BLOCK_REVISION_BYTES + KEY_BLOCK_KEY_BYTES_MAX,
    /* For blocks too small for pages of the file's size. */
    SMALL_BLOCK_BYTES_MAX = 4 * STORE_PAGE_BYTES,
    SMALL_PAGE_BYTES = 576,
    PAGES_MAX = (BLOCK_TREE_SUMMARY_BYTES_MAX - KEY_BLOCK_AT_MASKS) / KEY_BLOCK_PAGE_MASKS_BYTES,
};
static_assert(KEY_BLOCK_PAGE_HEADER_BYTES + ROW_BYTES_MAX + KEY_BLOCK_CHECK_BYTES <=
              SMALL_PAGE_BYTES);
static_assert(FENCE_BYTES_MAX + SMALL_PAGE_BYTES <= BLOCK_TREE_BYTES_MIN - BLOCK_TREE_HEADER_BYTES);
static_assert(PAGES_MAX * FENCE_BYTES_MAX <= UINT16_MAX);

struct row_copy {
    int64_t revision;
    size_t key_bytes;
    uint8_t key[KEY_BLOCK_KEY_BYTES_MAX];
};

/* An item of key_builder.pages. Its checks are set only once it has a place in a block. */
struct page {
    struct row_copy first;
    struct row_copy last;
    uint32_t live_bytes;
    uint16_t masks[KEY_BLOCK_PAGE_GROUPS];
    uint8_t bytes[STORE_PAGE_BYTES];
};

void key_builder_init(struct key_builder *b, size_t block_bytes)
{
    *b = (struct key_builder){
        .block_bytes = block_bytes,
        .page_bytes = block_bytes > SMALL_BLOCK_BYTES_MAX ? STORE_PAGE_BYTES : SMALL_PAGE_BYTES,
        .pages = buffer_growable(BUFFER_UNCAPPED), /* bounded by the caller */
    };
}

void key_builder_done(struct key_builder *b)
{
    buffer_done(&b->pages);
}

static size_t page_count(const struct key_builder *b)
{
    return b->pages.size / sizeof(struct page);
}

static struct page *page_at(const struct key_builder *b, size_t at)
{
    return (struct page *)b->pages.data + at;
}

static struct key_row row_of(const struct row_copy *copy)
{
    return (struct key_row){ .key = slice_of(copy->key, copy->key_bytes),
                             .revision = copy->revision };
}

static void row_remember(struct row_copy *copy, const struct key_row *row)
{
    copy->revision = row->revision;
    copy->key_bytes = row->key.size;
    slice_copy(copy->key, row->key);
}

/* ---- rows ---- */

static size_t row_bytes(const struct key_row *row, size_t shared)
{
    size_t rest = row->key.size - shared;
    return varint_size(shared) + varint_size(rest) + rest + varint_size((uint64_t)row->revision) +
           1 + row->header.size;
}

static size_t shared_bytes(const struct row_copy *last, struct slice key)
{
    size_t size = last->key_bytes < key.size ? last->key_bytes : key.size;
    size_t shared = 0;
    while (shared + 8 <= size && memcmp(last->key + shared, key.data + shared, 8) == 0)
        shared += 8;
    while (shared < size && last->key[shared] == key.data[shared])
        shared++;
    return shared;
}

/* Leaves space for the check. The groups that follow stay empty until they end, too. */
static void group_end(struct key_builder *b, struct page *page)
{
    if (b->group_rows == 0)
        return;
    b->fill += KEY_BLOCK_CHECK_BYTES;
    put_le16(page->bytes + b->group * KEY_BLOCK_END_BYTES, (uint16_t)b->fill);
    page->masks[b->group++] = (uint16_t)((1U << b->group_rows) - 1);
    b->group_rows = 0;
}

static struct page *page_begin(struct key_builder *b, const struct key_row *first)
{
    struct page *page = (struct page *)buffer_extend(&b->pages, sizeof *page);
    if (page == nullptr)
        return nullptr;
    memset(page, 0, sizeof *page);
    row_remember(&page->first, first);
    b->group = 0;
    b->fill = KEY_BLOCK_PAGE_HEADER_BYTES;
    return page;
}

static bool row_fits(const struct key_builder *b, const struct key_row *row, size_t shared)
{
    return b->group < KEY_BLOCK_PAGE_GROUPS &&
           b->fill + row_bytes(row, shared) + KEY_BLOCK_CHECK_BYTES <= b->page_bytes;
}

enum store_err key_builder_add(struct key_builder *b, const struct key_row *row)
{
    ASSERT(row->key.size <= KEY_BLOCK_KEY_BYTES_MAX);
    if (row->header.size > RECORD_ROW_BYTES_MAX)
        return STORE_E_CORRUPT;
    struct page *page = b->pages.size > 0 ? page_at(b, page_count(b) - 1) : nullptr;
    size_t shared = 0;
    if (page != nullptr) {
        const struct key_row last = row_of(&page->last);
        if (key_row_compare(row, &last) <= 0)
            return STORE_OK;
        shared = shared_bytes(&page->last, row->key);
        if (b->group_rows == KEY_BLOCK_GROUP_ROWS || !row_fits(b, row, shared)) {
            group_end(b, page);
            shared = 0;
        }
    }
    if (page == nullptr || !row_fits(b, row, shared))
        page = page_begin(b, row);
    if (page == nullptr)
        return STORE_E_NOMEM;
    struct slice rest = slice_of(row->key.data + shared, row->key.size - shared);
    uint8_t *start = page->bytes + b->fill;
    uint8_t *to = varint_put(varint_put(start, shared), rest.size);
    slice_copy(to, rest);
    to = varint_put(to + rest.size, (uint64_t)row->revision);
    *to++ = (uint8_t)row->header.size;
    slice_copy(to, row->header);
    uint32_t size = (uint32_t)(to + row->header.size - start);
    b->fill += size;
    b->group_rows++;
    page->live_bytes += size;
    row_remember(&page->last, row);
    return STORE_OK;
}

/* ---- blocks ---- */

static size_t fence_bytes(const struct page *page)
{
    return KEY_BLOCK_REVISION_BYTES + page->first.key_bytes;
}

/* Returns how many pages from `first` on fit in a block. */
static size_t pages_fitting(const struct key_builder *b, size_t first)
{
    size_t count = 0;
    for (size_t bytes = 0; first + count < page_count(b) && count < PAGES_MAX; count++) {
        bytes += KEY_BLOCK_END_BYTES + fence_bytes(page_at(b, first + count)) + b->page_bytes;
        if (bytes > b->block_bytes)
            break;
    }
    return count;
}

static void page_put(const struct key_builder *b, const struct page *page, uint64_t id,
                     uint32_t first_group, uint8_t *to)
{
    memcpy(to, page->bytes, b->page_bytes);
    size_t start = KEY_BLOCK_PAGE_HEADER_BYTES;
    for (uint32_t i = 0; i < KEY_BLOCK_PAGE_GROUPS && page->masks[i] != 0; i++) {
        size_t end = get_le16(to + i * KEY_BLOCK_END_BYTES);
        struct slice rows = slice_of(to + start, end - start - KEY_BLOCK_CHECK_BYTES);
        put_le32(to + start + rows.size, key_block_check(rows, id, first_group + i));
        start = end;
    }
}

/* The range has its bounds. */
static enum store_err block_put(const struct key_builder *b, const struct page *pages, size_t count,
                                MDB_cursor *cursor, struct block_range range)
{
    uint8_t summary[BLOCK_TREE_SUMMARY_BYTES_MAX];
    uint8_t *to = summary + KEY_BLOCK_AT_MASKS;
    put_le16(summary, (uint16_t)b->page_bytes);
    for (size_t i = 0; i < count; i++) {
        range.live_bytes += pages[i].live_bytes;
        for (size_t group = 0; group < KEY_BLOCK_PAGE_GROUPS; group++, to += KEY_BLOCK_MASK_BYTES)
            put_le16(to, pages[i].masks[group]);
    }
    range.summary = slice_of(summary, (size_t)(to - summary));
    range.block.size = b->block_bytes;
    uint8_t *block;
    enum store_err err = block_tree_add(cursor, &range, &block);
    if (err != STORE_OK)
        return err;
    size_t end = count * KEY_BLOCK_END_BYTES;
    for (size_t i = 0; i < count; i++) {
        put_le64(block + end, (uint64_t)pages[i].first.revision);
        slice_copy(block + end + KEY_BLOCK_REVISION_BYTES, row_of(&pages[i].first).key);
        end += fence_bytes(&pages[i]);
        put_le16(block + i * KEY_BLOCK_END_BYTES, (uint16_t)end);
        page_put(b, &pages[i], range.id, (uint32_t)i * KEY_BLOCK_PAGE_GROUPS,
                 block + b->block_bytes - (count - i) * b->page_bytes);
    }
    return STORE_OK;
}

/* A full block would split off a nearly empty one at each rewrite, so pages are spread evenly. The
 * exception is the end of the tree, where a snapshot's keys are appended. */
enum store_err key_builder_write(struct key_builder *b, MDB_cursor *cursor, struct slice after,
                                 struct slice last)
{
    size_t total = page_count(b);
    if (total == 0)
        return block_tree_bridge(cursor, after, last);
    group_end(b, page_at(b, total - 1));
    bool spreads = !block_range_is_last(&(struct block_range){ .last = last });
    struct block_position from = block_position_copy(after);
    enum store_err err = STORE_OK;
    for (size_t first = 0, count; first < total && err == STORE_OK; first += count) {
        count = pages_fitting(b, first);
        ASSERT(count > 0);
        size_t blocks_left = (total - first + count - 1) / count;
        if (spreads)
            count = (total - first + blocks_left - 1) / blocks_left;
        const struct key_row row = row_of(&page_at(b, first + count - 1)->last);
        const struct block_position to = first + count == total
                                             ? block_position_copy(last)
                                             : key_position_of(row.key, row.revision);
        err = block_put(b, page_at(b, first), count, cursor,
                        (struct block_range){ .after = block_position_slice(&from),
                                              .last = block_position_slice(&to) });
        from = to;
    }
    return err;
}

#include "storage/snapshot/bolt_write.h"

#include <stdlib.h>

#include "base/buffer.h"
#include "base/bytes.h"

enum {
    LEVELS_MAX = 32, /* enough, since a branch has at least two children */
    FIRST_PAGES = 3, /* two meta pages and an empty free list */
};

/* The elements of a page that is not full yet. */
struct level {
    struct buffer elements; /* with offsets relative to `data` */
    struct buffer data;     /* keys and values; empty in a measuring writer */
    struct buffer first_key;
    size_t data_bytes;
    uint32_t count;
    uint64_t pages; /* written so far on this level for this bucket */
};

struct bolt_writer {
    bool is_sizing;
    uint64_t page_count; /* as passed to bolt_writer_new */
    uint64_t next_page;
    struct level levels[LEVELS_MAX]; /* level 0: leaves */
    const char *names[BOLT_BUCKETS_MAX];
    uint64_t roots[BOLT_BUCKETS_MAX];
    uint32_t bucket_count;
    struct buffer out;
};

/* ---- pages ---- */

static void page_header(uint8_t *page, uint64_t id, enum bolt_page_kind kind, uint32_t count,
                        uint64_t pages)
{
    put_le64(page + BOLT_AT_ID, id);
    put_le16(page + BOLT_AT_KIND, (uint16_t)kind);
    put_le16(page + BOLT_AT_COUNT, (uint16_t)count);
    put_le32(page + BOLT_AT_OVERFLOW, (uint32_t)(pages - 1));
}

static size_t level_bytes(const struct level *level)
{
    return BOLT_PAGE_HEADER_BYTES + (size_t)level->count * BOLT_ELEMENT_BYTES + level->data_bytes;
}

/* Copies the elements into their page. On disk, an offset is relative to its element, so add the
 * size of this element and the ones after it. */
static void elements_copy(uint8_t *to, const struct level *level, bool is_leaf)
{
    size_t at_offset = is_leaf ? 4 : 0;
    memcpy(to, level->elements.data, level->elements.size);
    for (uint32_t i = 0; i < level->count; i++) {
        uint8_t *offset = to + (size_t)i * BOLT_ELEMENT_BYTES + at_offset;
        put_le32(offset, get_le32(offset) + (level->count - i) * BOLT_ELEMENT_BYTES);
    }
}

/* Writes the level's pending page, and returns its number in *ret_page. */
static bool level_write(struct bolt_writer *w, struct level *level, uint64_t *ret_page)
{
    bool is_leaf = level == &w->levels[0];
    size_t size = level_bytes(level);
    uint64_t pages = (size + BOLT_PAGE_BYTES - 1) / BOLT_PAGE_BYTES;
    *ret_page = w->next_page;
    w->next_page += pages;
    level->pages++;
    if (w->is_sizing)
        return true;
    uint8_t *page = buffer_extend(&w->out, (size_t)pages * BOLT_PAGE_BYTES);
    if (page == NULL)
        return false;
    memset(page, 0, BOLT_PAGE_HEADER_BYTES);
    page_header(page, *ret_page, is_leaf ? BOLT_LEAF : BOLT_BRANCH, level->count, pages);
    uint8_t *at = page + BOLT_PAGE_HEADER_BYTES;
    if (level->count > 0) {
        elements_copy(at, level, is_leaf);
        at += level->elements.size;
        memcpy(at, level->data.data, level->data.size);
        at += level->data.size;
    }
    memset(at, 0, (size_t)pages * BOLT_PAGE_BYTES - size);
    return true;
}

static void level_clear(struct level *level)
{
    buffer_truncate(&level->elements, 0);
    buffer_truncate(&level->data, 0);
    buffer_truncate(&level->first_key, 0);
    level->data_bytes = 0;
    level->count = 0;
}

static bool child_add(struct bolt_writer *w, uint32_t at, struct slice key, uint64_t page);

/* Writes the level's page to the file, and adds it to the level above as a child. */
static bool level_flush(struct bolt_writer *w, uint32_t at)
{
    struct level *level = &w->levels[at];
    uint64_t page;
    if (!level_write(w, level, &page))
        return false;
    bool ok = child_add(w, at + 1, buffer_slice(&level->first_key), page);
    level_clear(level);
    return ok;
}

/* Adds an element of this size, starting a new page if it does not fit in the current one. */
static uint8_t *element_add(struct bolt_writer *w, uint32_t at, struct slice key,
                            size_t value_bytes)
{
    struct level *level = &w->levels[at];
    size_t capacity = at == 0 ? BOLT_LEAF_BYTES : BOLT_PAGE_BYTES;
    uint32_t count_min = at == 0 ? 1 : 2;
    size_t needed = BOLT_ELEMENT_BYTES + key.size + value_bytes;
    if (level->count >= count_min && level_bytes(level) + needed > capacity && !level_flush(w, at))
        return NULL;
    if (level->count == 0 && !buffer_add(&level->first_key, key))
        return NULL;
    uint8_t *element = buffer_extend(&level->elements, BOLT_ELEMENT_BYTES);
    if (element == NULL || (!w->is_sizing && !buffer_add(&level->data, key)))
        return NULL;
    level->count++;
    return element;
}

static bool child_add(struct bolt_writer *w, uint32_t at, struct slice key, uint64_t page)
{
    ASSERT(at < LEVELS_MAX);
    uint8_t *element = element_add(w, at, key, 0);
    if (element == NULL)
        return false;
    struct level *level = &w->levels[at];
    put_le32(element, (uint32_t)level->data_bytes);
    put_le32(element + 4, (uint32_t)key.size);
    put_le64(element + 8, page);
    level->data_bytes += key.size;
    return true;
}

static bool leaf_add(struct bolt_writer *w, struct slice key, struct slice value, uint32_t flags)
{
    uint8_t *element = element_add(w, 0, key, value.size);
    if (element == NULL || (!w->is_sizing && !buffer_add(&w->levels[0].data, value)))
        return false;
    struct level *leaf = &w->levels[0];
    put_le32(element, flags);
    put_le32(element + 4, (uint32_t)leaf->data_bytes);
    put_le32(element + 8, (uint32_t)key.size);
    put_le32(element + 12, (uint32_t)value.size);
    leaf->data_bytes += key.size + value.size;
    return true;
}

/* Finishes a bucket by writing its levels bottom up, until one has a single page. */
static bool tree_end(struct bolt_writer *w, uint64_t *ret_root)
{
    uint32_t at = 0;
    while (w->levels[at].pages > 0) {
        if (!level_flush(w, at))
            return false;
        at++;
    }
    bool ok = level_write(w, &w->levels[at], ret_root);
    for (uint32_t i = 0; i <= at; i++) {
        level_clear(&w->levels[i]);
        w->levels[i].pages = 0;
    }
    return ok;
}

/* ---- the file ---- */

static void meta_fill(uint8_t *page, uint64_t number, uint64_t page_count)
{
    page_header(page, number, BOLT_META, 0, 1);
    put_le32(page + BOLT_AT_MAGIC, BOLT_MAGIC);
    put_le32(page + BOLT_AT_VERSION, BOLT_VERSION);
    put_le32(page + BOLT_AT_PAGE_BYTES, BOLT_PAGE_BYTES);
    put_le64(page + BOLT_AT_ROOT, page_count - 1);
    put_le64(page + BOLT_AT_FREELIST, 2);
    put_le64(page + BOLT_AT_PAGE_COUNT, page_count);
    put_le64(page + BOLT_AT_TRANSACTION, number); /* page 0 has the even transaction numbers */
    put_le64(page + BOLT_AT_SUM, bolt_meta_checksum(page));
}

struct bolt_writer *bolt_writer_new(uint64_t page_count)
{
    struct bolt_writer *w = calloc(1, sizeof *w);
    if (w == NULL)
        return NULL;
    w->is_sizing = page_count == 0;
    w->page_count = page_count;
    w->next_page = FIRST_PAGES;
    /* A level holds one page or one large row, and the caller keeps taking the output. */
    w->out = buffer_growable(BUFFER_UNCAPPED);
    for (uint32_t i = 0; i < LEVELS_MAX; i++) {
        struct level *level = &w->levels[i];
        level->elements = level->data = level->first_key = buffer_growable(BUFFER_UNCAPPED);
    }
    if (w->is_sizing)
        return w;
    uint8_t *first = buffer_extend(&w->out, (size_t)FIRST_PAGES * BOLT_PAGE_BYTES);
    if (first == NULL) {
        free(w);
        return NULL;
    }
    memset(first, 0, (size_t)FIRST_PAGES * BOLT_PAGE_BYTES);
    meta_fill(first, 0, page_count);
    meta_fill(first + BOLT_PAGE_BYTES, 1, page_count);
    page_header(first + 2 * (size_t)BOLT_PAGE_BYTES, 2, BOLT_FREELIST, 0, 1);
    return w;
}

void bolt_writer_free(struct bolt_writer *w)
{
    if (w == NULL)
        return;
    for (uint32_t i = 0; i < LEVELS_MAX; i++) {
        buffer_done(&w->levels[i].elements);
        buffer_done(&w->levels[i].data);
        buffer_done(&w->levels[i].first_key);
    }
    buffer_done(&w->out);
    free(w);
}

bool bolt_writer_bucket(struct bolt_writer *w, const char *name)
{
    ASSERT(w->bucket_count < BOLT_BUCKETS_MAX);
    ASSERT(w->bucket_count == 0 || strcmp(w->names[w->bucket_count - 1], name) < 0);
    if (w->bucket_count > 0 && !tree_end(w, &w->roots[w->bucket_count - 1]))
        return false;
    w->names[w->bucket_count++] = name;
    return true;
}

bool bolt_writer_put(struct bolt_writer *w, struct slice key, struct slice value)
{
    ASSERT(w->bucket_count > 0);
    return leaf_add(w, key, value, 0);
}

bool bolt_writer_end(struct bolt_writer *w)
{
    ASSERT(w->bucket_count > 0);
    if (!tree_end(w, &w->roots[w->bucket_count - 1]))
        return false;
    for (uint32_t i = 0; i < w->bucket_count; i++) {
        uint8_t bucket[BOLT_BUCKET_BYTES] = { 0 };
        put_le64(bucket, w->roots[i]);
        if (!leaf_add(w, slice_of_text(w->names[i]), slice_of(bucket, sizeof bucket),
                      BOLT_ELEMENT_IS_BUCKET))
            return false;
    }
    uint64_t root;
    return tree_end(w, &root) && (w->is_sizing || w->next_page == w->page_count);
}

uint64_t bolt_writer_page_count(const struct bolt_writer *w)
{
    return w->next_page;
}

struct slice bolt_writer_output(const struct bolt_writer *w)
{
    return buffer_slice(&w->out);
}

void bolt_writer_output_taken(struct bolt_writer *w)
{
    buffer_truncate(&w->out, 0);
}

#include "storage/snapshot/bolt_read.h"

#include <stdarg.h>

#include "base/assert.h"
#include "base/bytes.h"

enum {
    PAGE_BYTES_MIN = 1 << 10,
    PAGE_BYTES_MAX = 64 << 10,
};

DEFINE_STRERROR(bolt_strerror, enum bolt_err, BOLT_ERRORS)

PRINTF_FORMAT(2, 3) static enum bolt_err damaged(struct bolt_file *file, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    error_vset(&file->error, format, args);
    va_end(args);
    return BOLT_E_DAMAGED;
}

static enum bolt_err bytes_read(struct bolt_file *file, uint64_t offset, uint8_t *to, size_t size)
{
    int64_t got = file->io->ops->file_read(file->io, file->fd, to, size, offset);
    if (got >= 0 && (uint64_t)got == size)
        return BOLT_OK;
    error_set(&file->error, "%s at offset %llu",
              got < 0 ? strerror((int)-got) : "unexpected end of file", (unsigned long long)offset);
    return got < 0 ? BOLT_E_IO : BOLT_E_DAMAGED;
}

/* ---- the meta pages ---- */

/* Returns true if `page` is a valid meta page for this file, and adopts it if it is the newest. */
static bool meta_load(struct bolt_file *file, const uint8_t *page, uint64_t offset)
{
    uint32_t page_bytes = get_le32(page + BOLT_AT_PAGE_BYTES);
    uint64_t page_count = get_le64(page + BOLT_AT_PAGE_COUNT);
    uint64_t transaction = get_le64(page + BOLT_AT_TRANSACTION);
    if (get_le32(page + BOLT_AT_MAGIC) != BOLT_MAGIC ||
        get_le32(page + BOLT_AT_VERSION) != BOLT_VERSION ||
        get_le64(page + BOLT_AT_SUM) != bolt_meta_checksum(page))
        return false;
    if (page_bytes < PAGE_BYTES_MIN || page_bytes > PAGE_BYTES_MAX ||
        (page_bytes & (page_bytes - 1)) != 0 || (offset != 0 && offset != page_bytes))
        return false;
    if (file->page_bytes != 0 && transaction < file->transaction)
        return true;
    file->page_bytes = page_bytes;
    file->root = get_le64(page + BOLT_AT_ROOT);
    file->page_count = page_count;
    file->transaction = transaction;
    return true;
}

static enum bolt_err no_meta(struct bolt_file *file, const uint8_t *first)
{
    if (get_le32(first + BOLT_AT_MAGIC) != BOLT_MAGIC)
        return BOLT_E_FOREIGN;
    if (get_le32(first + BOLT_AT_VERSION) != BOLT_VERSION)
        return BOLT_E_VERSION;
    return damaged(file, "both meta pages have bad checksums");
}

/* The second meta page starts at an offset equal to the page size, which is known only if the first
 * is intact. Otherwise, try all possible sizes. */
enum bolt_err bolt_file_open(struct bolt_file *file, struct io *io, int fd, uint64_t file_bytes)
{
    *file = (struct bolt_file){ .io = io, .fd = fd, .file_bytes = file_bytes };
    uint8_t first[BOLT_META_BYTES];
    uint8_t second[BOLT_META_BYTES];
    if (file_bytes < 2 * PAGE_BYTES_MIN)
        return BOLT_E_FOREIGN;
    enum bolt_err err = bytes_read(file, 0, first, sizeof first);
    bool any = err == BOLT_OK && meta_load(file, first, 0);
    for (uint64_t at = PAGE_BYTES_MIN; at <= PAGE_BYTES_MAX && err == BOLT_OK; at *= 2) {
        if (at + sizeof second > file_bytes || (any && at > file->page_bytes))
            break;
        err = bytes_read(file, at, second, sizeof second);
        any = err == BOLT_OK && (meta_load(file, second, at) || any);
    }
    if (err != BOLT_OK)
        return err;
    if (!any)
        return no_meta(file, first);
    if (file->page_count > file_bytes / file->page_bytes)
        return damaged(
            file, "it is truncated: it has %llu bytes, but should have %llu pages of %u bytes",
            (unsigned long long)file_bytes, (unsigned long long)file->page_count, file->page_bytes);
    return BOLT_OK;
}

/* ---- pages ---- */

/* Checks the page's kind, and that its elements fit in it. `page` is used only in messages. */
static enum bolt_err frame_begin(struct bolt_file *file, struct bolt_frame *frame, uint64_t page)
{
    uint16_t kind = get_le16(frame->bytes.data + BOLT_AT_KIND);
    frame->page = page;
    frame->count = get_le16(frame->bytes.data + BOLT_AT_COUNT);
    frame->next = 0;
    frame->is_leaf = kind == BOLT_LEAF;
    if (kind != BOLT_LEAF && kind != BOLT_BRANCH)
        return damaged(file, "page %llu is neither a branch nor a leaf", (unsigned long long)page);
    if (frame->count > (frame->bytes.size - BOLT_PAGE_HEADER_BYTES) / BOLT_ELEMENT_BYTES)
        return damaged(file, "page %llu has more elements than fit in it",
                       (unsigned long long)page);
    return BOLT_OK;
}

static enum bolt_err page_read(struct bolt_walk *walk, struct bolt_frame *frame, uint64_t page)
{
    struct bolt_file *file = walk->file;
    if (page < 2 || page >= file->page_count)
        return damaged(file, "reference to page %llu, but there are only %llu pages",
                       (unsigned long long)page, (unsigned long long)file->page_count);
    if (walk->pages_read >= file->page_count) /* overflow pages may overshoot */
        return damaged(file, "page %llu is part of a cycle", (unsigned long long)page);
    buffer_truncate(&frame->bytes, 0);
    uint8_t *to = buffer_extend(&frame->bytes, file->page_bytes);
    if (to == NULL)
        return BOLT_E_NOMEM;
    const uint64_t offset = page * file->page_bytes;
    enum bolt_err err = bytes_read(file, offset, to, file->page_bytes);
    if (err != BOLT_OK)
        return err;
    if (get_le64(frame->bytes.data + BOLT_AT_ID) != page)
        return damaged(file, "page %llu claims to be page %llu", (unsigned long long)page,
                       (unsigned long long)get_le64(frame->bytes.data + BOLT_AT_ID));
    const uint64_t pages = 1 + (uint64_t)get_le32(frame->bytes.data + BOLT_AT_OVERFLOW);
    if (pages > file->page_count - page || pages > BOLT_PAGE_RUN_BYTES_MAX / file->page_bytes)
        return damaged(file, "page %llu extends past the end of the file",
                       (unsigned long long)page);
    size_t rest_bytes = (size_t)(pages - 1) * file->page_bytes;
    to = buffer_extend(&frame->bytes, rest_bytes);
    if (to == NULL)
        return BOLT_E_NOMEM;
    if (pages > 1)
        err = bytes_read(file, offset + file->page_bytes, to, rest_bytes);
    walk->pages_read += pages;
    return err == BOLT_OK ? frame_begin(file, frame, page) : err;
}

/* Locates a slice whose `offset` is relative to the element. */
static bool element_slice(const struct bolt_frame *frame, uint32_t i, uint64_t offset,
                          uint64_t size, struct slice *ret_slice)
{
    uint64_t begin = BOLT_PAGE_HEADER_BYTES + (uint64_t)i * BOLT_ELEMENT_BYTES + offset;
    if (begin > frame->bytes.size || size > frame->bytes.size - begin)
        return false;
    *ret_slice = slice_of(frame->bytes.data + begin, (size_t)size);
    return true;
}

static enum bolt_err element_key(struct bolt_file *file, const struct bolt_frame *frame, uint32_t i,
                                 struct slice *ret_key)
{
    const uint8_t *element =
        frame->bytes.data + BOLT_PAGE_HEADER_BYTES + (size_t)i * BOLT_ELEMENT_BYTES;
    const uint8_t *at = element + (frame->is_leaf ? 4 : 0);
    uint32_t key_bytes = get_le32(element + (frame->is_leaf ? 8 : 4));
    if (element_slice(frame, i, get_le32(at), key_bytes, ret_key))
        return BOLT_OK;
    return damaged(file, "element %u of page %llu is out of bounds", i,
                   (unsigned long long)frame->page);
}

/* ---- the walk ---- */

/* Checks a key against the bounds that the parent branch sets for the current child. */
static enum bolt_err bounds_check(struct bolt_walk *walk, struct slice key)
{
    if (walk->depth < 2)
        return BOLT_OK;
    const struct bolt_frame *branch = &walk->frames[walk->depth - 2];
    struct slice bound;
    enum bolt_err err = element_key(walk->file, branch, branch->next - 1, &bound);
    bool is_within = err == BOLT_OK && slice_compare(key, bound) >= 0;
    if (is_within && branch->next < branch->count) {
        err = element_key(walk->file, branch, branch->next, &bound);
        is_within = err == BOLT_OK && slice_compare(key, bound) < 0;
    }
    if (err != BOLT_OK || is_within)
        return err;
    return damaged(walk->file, "page %llu has keys outside its range",
                   (unsigned long long)walk->frames[walk->depth - 1].page);
}

static enum bolt_err order_check(struct bolt_walk *walk, struct slice key)
{
    struct slice last = buffer_slice(&walk->last_key);
    if (walk->any && slice_compare(key, last) <= 0)
        return damaged(walk->file, "the keys of page %llu are out of order",
                       (unsigned long long)walk->frames[walk->depth - 1].page);
    buffer_truncate(&walk->last_key, 0);
    if (!buffer_add(&walk->last_key, key))
        return BOLT_E_NOMEM;
    walk->any = true;
    return BOLT_OK;
}

static enum bolt_err descend(struct bolt_walk *walk, uint64_t page)
{
    if (walk->depth == BOLT_DEPTH_MAX)
        return damaged(walk->file, "page %llu is too deep in the tree", (unsigned long long)page);
    walk->depth++;
    return page_read(walk, &walk->frames[walk->depth - 1], page);
}

static enum bolt_err element_next(struct bolt_walk *walk, uint32_t *ret_flags,
                                  struct slice *ret_key, struct slice *ret_value, bool *ret_found)
{
    *ret_found = false;
    while (walk->depth > 0) {
        struct bolt_frame *frame = &walk->frames[walk->depth - 1];
        if (frame->next == frame->count) {
            walk->depth--;
            continue;
        }
        uint32_t i = frame->next++;
        const uint8_t *element =
            frame->bytes.data + BOLT_PAGE_HEADER_BYTES + (size_t)i * BOLT_ELEMENT_BYTES;
        if (!frame->is_leaf) {
            enum bolt_err err = descend(walk, get_le64(element + 8));
            if (err != BOLT_OK)
                return err;
            continue;
        }
        enum bolt_err err = element_key(walk->file, frame, i, ret_key);
        if (err != BOLT_OK)
            return err;
        uint64_t value_at = (uint64_t)get_le32(element + 4) + ret_key->size;
        if (!element_slice(frame, i, value_at, get_le32(element + 12), ret_value))
            return damaged(walk->file, "element %u of page %llu is out of bounds", i,
                           (unsigned long long)frame->page);
        *ret_flags = get_le32(element);
        *ret_found = true;
        err = bounds_check(walk, *ret_key);
        return err == BOLT_OK ? order_check(walk, *ret_key) : err;
    }
    return BOLT_OK;
}

enum bolt_err bolt_walk_next(struct bolt_walk *walk, struct slice *ret_key, struct slice *ret_value,
                             bool *ret_found)
{
    uint32_t flags = 0;
    enum bolt_err err = element_next(walk, &flags, ret_key, ret_value, ret_found);
    if (err == BOLT_OK && *ret_found && flags != 0)
        return damaged(walk->file, "page %llu has an unexpected nested bucket",
                       (unsigned long long)walk->frames[walk->depth - 1].page);
    return err;
}

static void walk_init(struct bolt_walk *walk, struct bolt_file *file)
{
    *walk =
        (struct bolt_walk){ .file = file, .last_key = buffer_growable(BOLT_PAGE_RUN_BYTES_MAX) };
    for (uint32_t i = 0; i < BOLT_DEPTH_MAX; i++)
        walk->frames[i].bytes = buffer_growable(BOLT_PAGE_RUN_BYTES_MAX);
}

void bolt_walk_close(struct bolt_walk *walk)
{
    for (uint32_t i = 0; i < BOLT_DEPTH_MAX; i++)
        buffer_done(&walk->frames[i].bytes);
    buffer_done(&walk->last_key);
    *walk = (struct bolt_walk){ 0 };
}

/* Opens a small bucket, which is stored inline as a leaf. */
static enum bolt_err inline_open(struct bolt_walk *walk, struct slice leaf, uint64_t page)
{
    struct bolt_frame *frame = &walk->frames[0];
    if (leaf.size < BOLT_PAGE_HEADER_BYTES)
        return damaged(walk->file, "page %llu has an inline bucket without a header",
                       (unsigned long long)page);
    buffer_truncate(&frame->bytes, 0);
    if (!buffer_add(&frame->bytes, leaf))
        return BOLT_E_NOMEM;
    walk->depth = 1;
    enum bolt_err err = frame_begin(walk->file, frame, page);
    if (err == BOLT_OK && !frame->is_leaf)
        return damaged(walk->file, "page %llu has an inline bucket that is not a leaf",
                       (unsigned long long)page);
    return err;
}

static enum bolt_err bucket_open(struct bolt_walk *walk, const struct bolt_walk *root,
                                 struct slice value)
{
    uint64_t page = root->frames[root->depth - 1].page;
    if (value.size < BOLT_BUCKET_BYTES)
        return damaged(walk->file, "page %llu has a truncated bucket", (unsigned long long)page);
    uint64_t first = get_le64(value.data);
    return first != 0
               ? descend(walk, first)
               : inline_open(
                     walk, slice_of(value.data + BOLT_BUCKET_BYTES, value.size - BOLT_BUCKET_BYTES),
                     page);
}

enum bolt_err bolt_walk_open(struct bolt_walk *walk, struct bolt_file *file, const char *bucket,
                             bool *ret_found)
{
    walk_init(walk, file);
    *ret_found = false;
    struct bolt_walk root;
    walk_init(&root, file);
    enum bolt_err err = descend(&root, file->root);
    while (err == BOLT_OK && !*ret_found) {
        uint32_t flags = 0;
        struct slice key;
        struct slice value;
        bool any;
        err = element_next(&root, &flags, &key, &value, &any);
        if (err != BOLT_OK || !any)
            break;
        *ret_found = flags == BOLT_ELEMENT_IS_BUCKET && slice_is_text(key, bucket);
        if (*ret_found)
            err = bucket_open(walk, &root, value);
    }
    bolt_walk_close(&root);
    return err;
}

#include "storage/snapshot/trailer.h"

#include <openssl/evp.h>
#include <stdlib.h>

#include "base/assert.h"
#include "base/bytes.h"
#include "base/checksum.h"

enum {
    AT_SUM = 0,
    AT_MAGIC = 8,
    AT_FORMAT = 16,
    AT_BLOCK_BYTES = 20,
    AT_PAGES_BYTES = 24,
    AT_TRAILER_BYTES = 32,
    MAGIC_BYTES = 8,
    SECTOR_BYTES = 512, /* etcd assumes a hash if size % 512 == 32 */
};

static const uint8_t magic[MAGIC_BYTES] = "HFSEAL\0";

/* ---- layout ---- */

static uint64_t padded_bytes(uint64_t pages_bytes)
{
    uint64_t blocks = (pages_bytes + TRAILER_BLOCK_BYTES - 1) / TRAILER_BLOCK_BYTES;
    uint64_t used = 8 * blocks + TRAILER_FOOTER_BYTES;
    return (used + TRAILER_PAGE_BYTES - 1) / TRAILER_PAGE_BYTES * TRAILER_PAGE_BYTES;
}

uint64_t trailer_bytes(uint64_t pages_bytes)
{
    return padded_bytes(pages_bytes) + ETCD_SHA256_BYTES;
}

static uint64_t trailer_checksum(const uint8_t *trailer, size_t size)
{
    const uint8_t *footer = trailer + size - TRAILER_FOOTER_BYTES;
    uint64_t seed = checksum(slice_of(footer + AT_MAGIC, TRAILER_FOOTER_BYTES - AT_MAGIC), 0);
    return checksum(slice_of(trailer, size - TRAILER_FOOTER_BYTES), seed);
}

/* ---- block checksums ---- */

/* Continues a block's checksum over more pages. */
static uint64_t pages_checksum(struct slice pages, uint64_t sum)
{
    for (size_t at = 0; at < pages.size; at += TRAILER_PAGE_BYTES)
        sum = checksum(slice_of(pages.data + at, TRAILER_PAGE_BYTES), sum);
    return sum;
}

/* ---- writing ---- */

struct trailer_writer {
    EVP_MD_CTX *hash;
    uint64_t pages_bytes;
    uint64_t added_bytes;
    size_t size; /* of `bytes`: trailer and hash */
    uint8_t bytes[];
};

struct trailer_writer *trailer_writer_new(uint64_t pages_bytes)
{
    size_t size = (size_t)trailer_bytes(pages_bytes);
    struct trailer_writer *w = calloc(1, sizeof *w + size);
    if (w == NULL)
        return NULL;
    w->pages_bytes = pages_bytes;
    w->size = size;
    w->hash = EVP_MD_CTX_new();
    if (w->hash == NULL || EVP_DigestInit_ex(w->hash, EVP_sha256(), NULL) != 1) {
        trailer_writer_free(w);
        return NULL;
    }
    return w;
}

void trailer_writer_free(struct trailer_writer *w)
{
    if (w == NULL)
        return;
    EVP_MD_CTX_free(w->hash);
    free(w);
}

void trailer_writer_add(struct trailer_writer *w, struct slice pages)
{
    ASSERT(pages.size % TRAILER_PAGE_BYTES == 0);
    ASSERT(pages.size <= w->pages_bytes - w->added_bytes);
    if (pages.size > 0)
        EVP_DigestUpdate(w->hash, pages.data, pages.size);
    while (pages.size > 0) {
        uint8_t *sum = w->bytes + 8 * (w->added_bytes / TRAILER_BLOCK_BYTES);
        size_t size = TRAILER_BLOCK_BYTES - (size_t)(w->added_bytes % TRAILER_BLOCK_BYTES);
        size = size < pages.size ? size : pages.size;
        put_le64(sum, pages_checksum(slice_of(pages.data, size), get_le64(sum)));
        w->added_bytes += size;
        pages = slice_of(pages.data + size, pages.size - size);
    }
}

struct slice trailer_writer_end(struct trailer_writer *w)
{
    ASSERT(w->added_bytes == w->pages_bytes);
    size_t size = w->size - ETCD_SHA256_BYTES;
    uint8_t *footer = w->bytes + size - TRAILER_FOOTER_BYTES;
    memcpy(footer + AT_MAGIC, magic, MAGIC_BYTES);
    put_le32(footer + AT_FORMAT, TRAILER_FORMAT);
    put_le32(footer + AT_BLOCK_BYTES, TRAILER_BLOCK_BYTES);
    put_le64(footer + AT_PAGES_BYTES, w->pages_bytes);
    put_le64(footer + AT_TRAILER_BYTES, size);
    put_le64(footer + AT_SUM, trailer_checksum(w->bytes, size));
    EVP_DigestUpdate(w->hash, w->bytes, size);
    EVP_DigestFinal_ex(w->hash, w->bytes + size, NULL);
    return slice_of(w->bytes, w->size);
}

/* ---- checking ---- */

struct check {
    struct io *io;
    int fd;
    uint64_t hashed_bytes; /* size of the file without the hash */
    uint8_t *trailer;      /* NULL: the file has no trailer, or a damaged one */
    uint64_t pages_bytes;
    struct error *error;
};

static enum trailer_verdict read_at(const struct check *c, uint64_t offset, uint8_t *to,
                                    size_t size)
{
    int64_t got = c->io->ops->file_read(c->io, c->fd, to, size, offset);
    if (got >= 0 && (uint64_t)got == size)
        return TRAILER_INTACT;
    return FAIL(c->error, TRAILER_UNREADABLE, "%s at offset %llu",
                got < 0 ? strerror((int)-got) : "unexpected end of file",
                (unsigned long long)offset);
}

/* Loads the trailer. Without a valid one, only the hash is checked. */
static enum trailer_verdict trailer_load(struct check *c)
{
    uint8_t footer[TRAILER_FOOTER_BYTES];
    if (c->hashed_bytes < sizeof footer)
        return TRAILER_INTACT;
    enum trailer_verdict verdict =
        read_at(c, c->hashed_bytes - sizeof footer, footer, sizeof footer);
    uint64_t pages_bytes = get_le64(footer + AT_PAGES_BYTES);
    if (verdict != TRAILER_INTACT || memcmp(footer + AT_MAGIC, magic, MAGIC_BYTES) != 0 ||
        get_le32(footer + AT_FORMAT) != TRAILER_FORMAT ||
        get_le32(footer + AT_BLOCK_BYTES) != TRAILER_BLOCK_BYTES || pages_bytes > c->hashed_bytes ||
        pages_bytes % TRAILER_PAGE_BYTES != 0 ||
        padded_bytes(pages_bytes) != c->hashed_bytes - pages_bytes)
        return verdict;
    size_t size = (size_t)(c->hashed_bytes - pages_bytes);
    uint8_t *trailer = malloc(size);
    if (trailer == NULL)
        return TRAILER_NO_MEMORY;
    verdict = read_at(c, pages_bytes, trailer, size);
    if (verdict != TRAILER_INTACT || get_le64(footer + AT_SUM) != trailer_checksum(trailer, size)) {
        free(trailer);
        return verdict;
    }
    c->trailer = trailer;
    c->pages_bytes = pages_bytes;
    return TRAILER_INTACT;
}

/* Checks a block that was just read. The last block may include part of the trailer. */
static enum trailer_verdict block_check(const struct check *c, uint64_t offset, struct slice block)
{
    if (c->trailer == NULL || offset >= c->pages_bytes)
        return TRAILER_INTACT;
    uint64_t left = c->pages_bytes - offset;
    size_t size = left < block.size ? (size_t)left : block.size;
    if (pages_checksum(slice_of(block.data, size), 0) ==
        get_le64(c->trailer + 8 * (offset / TRAILER_BLOCK_BYTES)))
        return TRAILER_INTACT;
    return FAIL(c->error, TRAILER_DAMAGED, "it is damaged between bytes %llu and %llu of %llu",
                (unsigned long long)offset, (unsigned long long)(offset + size),
                (unsigned long long)(c->hashed_bytes + ETCD_SHA256_BYTES));
}

static enum trailer_verdict hash_check(const struct check *c, EVP_MD_CTX *hash)
{
    uint8_t actual[EVP_MAX_MD_SIZE];
    uint8_t expected[ETCD_SHA256_BYTES];
    EVP_DigestFinal_ex(hash, actual, NULL);
    enum trailer_verdict verdict = read_at(c, c->hashed_bytes, expected, sizeof expected);
    if (verdict != TRAILER_INTACT || memcmp(actual, expected, sizeof expected) == 0)
        return verdict;
    if (c->trailer != NULL)
        error_set(c->error, "its data is intact, but the SHA-256 in its last %d bytes is damaged",
                  ETCD_SHA256_BYTES);
    else
        error_set(c->error,
                  "its SHA-256 does not match the one at its end; the damage cannot be located");
    return TRAILER_DAMAGED;
}

static enum trailer_verdict blocks_check(const struct check *c, EVP_MD_CTX *hash, uint8_t *buffer,
                                         void (*progress)(void *owner, uint64_t bytes), void *owner)
{
    for (uint64_t at = 0; at < c->hashed_bytes; at += TRAILER_BLOCK_BYTES) {
        uint64_t left = c->hashed_bytes - at;
        size_t size = left < TRAILER_BLOCK_BYTES ? (size_t)left : TRAILER_BLOCK_BYTES;
        enum trailer_verdict verdict = read_at(c, at, buffer, size);
        if (verdict == TRAILER_INTACT)
            verdict = block_check(c, at, slice_of(buffer, size));
        if (verdict != TRAILER_INTACT)
            return verdict;
        EVP_DigestUpdate(hash, buffer, size);
        if (progress != NULL)
            progress(owner, at + size);
    }
    return hash_check(c, hash);
}

enum trailer_verdict trailer_check(struct io *io, int fd, uint64_t file_bytes,
                                   void (*progress)(void *owner, uint64_t bytes), void *owner,
                                   struct error *error)
{
    error_clear(error);
    if (file_bytes % SECTOR_BYTES != ETCD_SHA256_BYTES)
        return TRAILER_NO_HASH;
    struct check c = {
        .io = io, .fd = fd, .hashed_bytes = file_bytes - ETCD_SHA256_BYTES, .error = error
    };
    uint8_t *buffer = malloc(TRAILER_BLOCK_BYTES);
    EVP_MD_CTX *hash = EVP_MD_CTX_new();
    enum trailer_verdict verdict = TRAILER_NO_MEMORY;
    if (buffer != NULL && hash != NULL && EVP_DigestInit_ex(hash, EVP_sha256(), NULL) == 1)
        verdict = trailer_load(&c);
    if (verdict == TRAILER_INTACT)
        verdict = blocks_check(&c, hash, buffer, progress, owner);
    EVP_MD_CTX_free(hash);
    free(buffer);
    free(c.trailer);
    return verdict;
}

#include "storage/snapshot/seal.h"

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
    AT_SEAL_BYTES = 32,
    MAGIC_BYTES = 8,
    SECTOR_BYTES = 512, /* etcd assumes a hash if size % 512 == 32 */
};

static const uint8_t magic[MAGIC_BYTES] = "HFSEAL\0";

/* ---- layout ---- */

static uint64_t trailer_bytes(uint64_t pages_bytes)
{
    uint64_t blocks = (pages_bytes + SEAL_BLOCK_BYTES - 1) / SEAL_BLOCK_BYTES;
    uint64_t used = 8 * blocks + SEAL_FOOTER_BYTES;
    return (used + SEAL_PAGE_BYTES - 1) / SEAL_PAGE_BYTES * SEAL_PAGE_BYTES;
}

uint64_t seal_bytes(uint64_t pages_bytes)
{
    return trailer_bytes(pages_bytes) + SEAL_HASH_BYTES;
}

static uint64_t trailer_checksum(const uint8_t *trailer, size_t size)
{
    const uint8_t *footer = trailer + size - SEAL_FOOTER_BYTES;
    uint64_t seed = checksum(slice_of(footer + AT_MAGIC, SEAL_FOOTER_BYTES - AT_MAGIC), 0);
    return checksum(slice_of(trailer, size - SEAL_FOOTER_BYTES), seed);
}

/* ---- block checksums ---- */

/* Continues a block's checksum over more pages. */
static uint64_t pages_checksum(struct slice pages, uint64_t sum)
{
    for (size_t at = 0; at < pages.size; at += SEAL_PAGE_BYTES)
        sum = checksum(slice_of(pages.data + at, SEAL_PAGE_BYTES), sum);
    return sum;
}

/* ---- writing ---- */

struct seal_writer {
    EVP_MD_CTX *hash;
    uint64_t pages_bytes;
    uint64_t added_bytes;
    size_t size; /* of `bytes`: trailer and hash */
    uint8_t bytes[];
};

struct seal_writer *seal_writer_new(uint64_t pages_bytes)
{
    size_t size = (size_t)seal_bytes(pages_bytes);
    struct seal_writer *w = calloc(1, sizeof *w + size);
    if (w == NULL)
        return NULL;
    w->pages_bytes = pages_bytes;
    w->size = size;
    w->hash = EVP_MD_CTX_new();
    if (w->hash == NULL || EVP_DigestInit_ex(w->hash, EVP_sha256(), NULL) != 1) {
        seal_writer_free(w);
        return NULL;
    }
    return w;
}

void seal_writer_free(struct seal_writer *w)
{
    if (w == NULL)
        return;
    EVP_MD_CTX_free(w->hash);
    free(w);
}

void seal_writer_add(struct seal_writer *w, struct slice pages)
{
    ASSERT(pages.size % SEAL_PAGE_BYTES == 0);
    ASSERT(pages.size <= w->pages_bytes - w->added_bytes);
    if (pages.size > 0)
        EVP_DigestUpdate(w->hash, pages.data, pages.size);
    while (pages.size > 0) {
        uint8_t *sum = w->bytes + 8 * (w->added_bytes / SEAL_BLOCK_BYTES);
        size_t size = SEAL_BLOCK_BYTES - (size_t)(w->added_bytes % SEAL_BLOCK_BYTES);
        size = size < pages.size ? size : pages.size;
        put_le64(sum, pages_checksum(slice_of(pages.data, size), get_le64(sum)));
        w->added_bytes += size;
        pages = slice_of(pages.data + size, pages.size - size);
    }
}

struct slice seal_writer_end(struct seal_writer *w)
{
    ASSERT(w->added_bytes == w->pages_bytes);
    size_t size = w->size - SEAL_HASH_BYTES;
    uint8_t *footer = w->bytes + size - SEAL_FOOTER_BYTES;
    memcpy(footer + AT_MAGIC, magic, MAGIC_BYTES);
    put_le32(footer + AT_FORMAT, SEAL_FORMAT);
    put_le32(footer + AT_BLOCK_BYTES, SEAL_BLOCK_BYTES);
    put_le64(footer + AT_PAGES_BYTES, w->pages_bytes);
    put_le64(footer + AT_SEAL_BYTES, size);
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
    uint8_t *trailer;      /* NULL: the file has no seal, or a damaged one */
    uint64_t pages_bytes;
    struct error *error;
};

static enum seal_verdict read_at(const struct check *c, uint64_t offset, uint8_t *to, size_t size)
{
    int64_t got = c->io->ops->file_read(c->io, c->fd, to, size, offset);
    if (got >= 0 && (uint64_t)got == size)
        return SEAL_INTACT;
    return FAIL(c->error, SEAL_UNREADABLE, "%s at offset %llu",
                got < 0 ? strerror((int)-got) : "unexpected end of file",
                (unsigned long long)offset);
}

/* Loads the seal. Without a valid one, only the hash is checked. */
static enum seal_verdict trailer_load(struct check *c)
{
    uint8_t footer[SEAL_FOOTER_BYTES];
    if (c->hashed_bytes < sizeof footer)
        return SEAL_INTACT;
    enum seal_verdict verdict = read_at(c, c->hashed_bytes - sizeof footer, footer, sizeof footer);
    uint64_t pages_bytes = get_le64(footer + AT_PAGES_BYTES);
    if (verdict != SEAL_INTACT || memcmp(footer + AT_MAGIC, magic, MAGIC_BYTES) != 0 ||
        get_le32(footer + AT_FORMAT) != SEAL_FORMAT ||
        get_le32(footer + AT_BLOCK_BYTES) != SEAL_BLOCK_BYTES || pages_bytes > c->hashed_bytes ||
        pages_bytes % SEAL_PAGE_BYTES != 0 ||
        trailer_bytes(pages_bytes) != c->hashed_bytes - pages_bytes)
        return verdict;
    size_t size = (size_t)(c->hashed_bytes - pages_bytes);
    uint8_t *trailer = malloc(size);
    if (trailer == NULL)
        return SEAL_NO_MEMORY;
    verdict = read_at(c, pages_bytes, trailer, size);
    if (verdict != SEAL_INTACT || get_le64(footer + AT_SUM) != trailer_checksum(trailer, size)) {
        free(trailer);
        return verdict;
    }
    c->trailer = trailer;
    c->pages_bytes = pages_bytes;
    return SEAL_INTACT;
}

/* Checks a block that was just read. The last block may include part of the seal. */
static enum seal_verdict block_check(const struct check *c, uint64_t offset, struct slice block)
{
    if (c->trailer == NULL || offset >= c->pages_bytes)
        return SEAL_INTACT;
    uint64_t left = c->pages_bytes - offset;
    size_t size = left < block.size ? (size_t)left : block.size;
    if (pages_checksum(slice_of(block.data, size), 0) ==
        get_le64(c->trailer + 8 * (offset / SEAL_BLOCK_BYTES)))
        return SEAL_INTACT;
    return FAIL(c->error, SEAL_DAMAGED, "it is damaged between bytes %llu and %llu of %llu",
                (unsigned long long)offset, (unsigned long long)(offset + size),
                (unsigned long long)(c->hashed_bytes + SEAL_HASH_BYTES));
}

static enum seal_verdict hash_check(const struct check *c, EVP_MD_CTX *hash)
{
    uint8_t actual[EVP_MAX_MD_SIZE];
    uint8_t expected[SEAL_HASH_BYTES];
    EVP_DigestFinal_ex(hash, actual, NULL);
    enum seal_verdict verdict = read_at(c, c->hashed_bytes, expected, sizeof expected);
    if (verdict != SEAL_INTACT || memcmp(actual, expected, sizeof expected) == 0)
        return verdict;
    if (c->trailer != NULL)
        error_set(c->error, "its data is intact, but the SHA-256 in its last %d bytes is damaged",
                  SEAL_HASH_BYTES);
    else
        error_set(c->error,
                  "its SHA-256 does not match the one at its end; the damage cannot be located");
    return SEAL_DAMAGED;
}

static enum seal_verdict blocks_check(const struct check *c, EVP_MD_CTX *hash, uint8_t *buffer,
                                      void (*progress)(void *owner, uint64_t bytes), void *owner)
{
    for (uint64_t at = 0; at < c->hashed_bytes; at += SEAL_BLOCK_BYTES) {
        uint64_t left = c->hashed_bytes - at;
        size_t size = left < SEAL_BLOCK_BYTES ? (size_t)left : SEAL_BLOCK_BYTES;
        enum seal_verdict verdict = read_at(c, at, buffer, size);
        if (verdict == SEAL_INTACT)
            verdict = block_check(c, at, slice_of(buffer, size));
        if (verdict != SEAL_INTACT)
            return verdict;
        EVP_DigestUpdate(hash, buffer, size);
        if (progress != NULL)
            progress(owner, at + size);
    }
    return hash_check(c, hash);
}

enum seal_verdict seal_check(struct io *io, int fd, uint64_t file_bytes,
                             void (*progress)(void *owner, uint64_t bytes), void *owner,
                             struct error *error)
{
    error_clear(error);
    if (file_bytes % SECTOR_BYTES != SEAL_HASH_BYTES)
        return SEAL_NO_HASH;
    struct check c = {
        .io = io, .fd = fd, .hashed_bytes = file_bytes - SEAL_HASH_BYTES, .error = error
    };
    uint8_t *buffer = malloc(SEAL_BLOCK_BYTES);
    EVP_MD_CTX *hash = EVP_MD_CTX_new();
    enum seal_verdict verdict = SEAL_NO_MEMORY;
    if (buffer != NULL && hash != NULL && EVP_DigestInit_ex(hash, EVP_sha256(), NULL) == 1)
        verdict = trailer_load(&c);
    if (verdict == SEAL_INTACT)
        verdict = blocks_check(&c, hash, buffer, progress, owner);
    EVP_MD_CTX_free(hash);
    free(buffer);
    free(c.trailer);
    return verdict;
}

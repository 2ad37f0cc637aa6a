/* Fuzzes backup files, including the header of an encrypted one. */
#include <openssl/evp.h>
#include <stdlib.h>

#include "backup/format/container_format.h"
#include "base/assert.h"
#include "base/bytes.h"
#include "base/checksum.h"
#include "tests/fuzz/fuzz.h"

enum { RESEALED = 1, PART_BYTES = 1000 };

static bool read_from(void *owner, uint64_t offset, uint8_t *to, size_t size)
{
    const struct slice *file = owner;
    ASSERT(offset <= file->size && size <= file->size - offset);
    memcpy(to, file->data + offset, size);
    return true;
}

/* Recomputes the checksums of the head, frames and index, as far as they can be located. */
static void reseal(uint8_t *file, size_t size)
{
    static uint8_t summed[2 * FUZZ_INPUT_BYTES_MAX];
    if (size < CONTAINER_PREAMBLE_BYTES + container_index_size(0))
        return;
    size_t head_bytes = CONTAINER_PREAMBLE_BYTES + (size_t)get_le32(file + 28);
    size_t index_bytes = container_index_size(get_le32(file + size - 8));
    if (head_bytes > size || index_bytes > size - head_bytes)
        return;
    put_le64(file + 8, checksum(slice_of(file + 16, head_bytes - 16), 0));
    uint8_t *entries = file + size - index_bytes + CONTAINER_INDEX_BEGIN_BYTES;
    uint8_t *end = file + size - CONTAINER_INDEX_END_BYTES;
    size_t at = head_bytes;
    for (uint8_t *entry = entries; entry < end; entry += CONTAINER_ENTRY_BYTES) {
        size_t frame_bytes = get_le32(entry);
        if (frame_bytes > size - at)
            return;
        EVP_Digest(file + at, frame_bytes, entry + 8, NULL, EVP_sha256(), NULL);
        at += frame_bytes;
    }
    size_t entries_bytes = (size_t)(end - entries);
    memcpy(summed, file, head_bytes);
    memcpy(summed + head_bytes, entries, entries_bytes);
    EVP_Digest(summed, head_bytes + entries_bytes, end, NULL, EVP_sha256(), NULL);
}

static void run(struct slice input)
{
    static struct age_identity identity;
    static uint8_t bytes[FUZZ_INPUT_BYTES_MAX];
    static bool has_recipient;
    memcpy(identity.key, "not a secret: it is in this test", sizeof identity.key);
    has_recipient = has_recipient || age_identity_recipient(&identity, &identity.recipient);
    struct fuzz_reader r = { input };
    unsigned kind = fuzz_u8(&r);
    struct slice file = slice_of(bytes, r.left.size);
    if (file.size > 0)
        memcpy(bytes, r.left.data, file.size);
    if (kind & RESEALED)
        reseal(bytes, file.size);
    uint8_t *header, part[PART_BYTES];
    size_t size;
    if (container_header_read(file, NULL, 0, &header, &size) == CONTAINER_OK)
        free(header);
    IGNORE(container_authenticate(file) != CONTAINER_OK, "any");
    const struct container_source source = { file.size, read_from, &file };
    const struct container_keys keys = { &identity, 1, NULL, 0, 0 };
    struct container_reader *reader;
    if (container_reader_open(&reader, &source, &keys) != CONTAINER_OK)
        return;
    uint64_t content_bytes = container_content_bytes(reader);
    IGNORE(container_read(reader, content_bytes / 2, part, sizeof part, &size) != CONTAINER_OK,
           "any");
    container_reader_close(reader);
}

/* ---- seeds ---- */

static bool file_put(void *owner, struct slice bytes)
{
    fuzz_put(owner, bytes);
    return true;
}

static void seeds(fuzz_seed_fn *add, void *owner)
{
    static const char encrypted[] =
        "age-encryption.org/v1\n"
        "-> X25519 CQAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA\n"
        "AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA\n"
        "-> holdfast with arguments\n"
        "AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA\n"
        "\n"
        "--- AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA\n"
        "0123456789abcdef0123456789abcdef";
    struct fuzz_writer w = { .size = 0 };
    fuzz_put_u8(&w, RESEALED);
    const struct container_writer_options options = { .header = slice_of("header", 6),
                                                      .write = file_put,
                                                      .owner = &w };
    struct container_writer *writer;
    ASSERT(container_writer_open(&writer, &options) == CONTAINER_OK);
    ASSERT(container_write(writer, slice_of("content, content, content", 25)) == CONTAINER_OK);
    ASSERT(container_writer_end(writer) == CONTAINER_OK);
    container_writer_close(writer);
    add(owner, "plain", slice_of(w.bytes, w.size));
    w.size = 0;
    fuzz_put_u8(&w, 0);
    fuzz_put(&w, slice_of_text(encrypted));
    add(owner, "encrypted", slice_of(w.bytes, w.size));
}

const struct fuzz_target fuzz_container = { "container", 10000, run, seeds, NULL };

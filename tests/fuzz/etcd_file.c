/* Fuzzes an etcd database or snapshot file, as passed to `snapshot restore`. */
#include "base/assert.h"
#include "base/bytes.h"
#include "storage/snapshot/bolt_write.h"
#include "storage/snapshot/etcd_status.h"
#include "storage/snapshot/import.h"
#include "storage/snapshot/trailer.h"
#include "tests/fuzz/fuzz.h"

enum { RESEALED = 1, ROWS = 6 };

/* ---- in-memory file ---- */

static uint8_t file_bytes[FUZZ_INPUT_BYTES_MAX];
static size_t file_size;

static int64_t size_of(struct io *io, int fd)
{
    (void)io, (void)fd;
    return (int64_t)file_size;
}

static int64_t read_from(struct io *io, int fd, void *to, size_t size, uint64_t offset)
{
    (void)io, (void)fd;
    size_t left = offset < file_size ? file_size - (size_t)offset : 0;
    size_t got = size < left ? size : left;
    if (got > 0)
        memcpy(to, file_bytes + offset, got);
    return (int64_t)got;
}

static uint64_t random_fixed(struct io *io)
{
    (void)io;
    return 1;
}

static const struct io_ops ops = { .random = random_fixed,
                                   .file_size = size_of,
                                   .file_read = read_from };
static struct io io = { .ops = &ops };

/* ---- the target ---- */

static void rows_import(struct etcd_file *file)
{
    const struct snapshot_import_options options = { .id = 1,
                                                     .cluster_id = 1,
                                                     .applied = { .term = 1, .index = 1 },
                                                     .feature_level = 1,
                                                     .bump_revisions = 1000 };
    struct snapshot_import *import;
    if (snapshot_import_open(&import, file, &options) != BOLT_OK)
        return;
    struct slice chunk;
    bool last = false;
    while (!last)
        ASSERT(snapshot_import_next(import, &chunk, &last) == BOLT_OK); /* validated at open */
    snapshot_import_close(import);
}

static void run(struct slice input)
{
    struct fuzz_reader r = { input };
    unsigned kind = fuzz_u8(&r);
    file_size = r.left.size;
    if (file_size > 0)
        memcpy(file_bytes, r.left.data, file_size);
    for (size_t at = 0; (kind & RESEALED) != 0 && at <= BOLT_PAGE_BYTES; at += BOLT_PAGE_BYTES) {
        if (at + BOLT_META_BYTES <= file_size)
            put_le64(file_bytes + at + BOLT_AT_SUM, bolt_meta_checksum(file_bytes + at));
    }
    struct error error;
    IGNORE(trailer_check(&io, 0, file_size, NULL, NULL, &error) == TRAILER_INTACT, "any");
    struct etcd_file file;
    struct etcd_status status;
    struct etcd_hash_kv hash;
    if (etcd_file_open(&file, &io, 0) != BOLT_OK)
        return;
    IGNORE(etcd_status_read(&file, &status) != BOLT_OK, "any");
    IGNORE(etcd_hash_kv_read(&file, 0, &hash) != BOLT_OK, "any");
    rows_import(&file);
}

/* ---- seeds ---- */

static void rows_put(struct bolt_writer *w)
{
    static const uint8_t value[50] = { 'v' };
    for (uint32_t i = 0; i < ROWS; i++) {
        struct kv_record record = { .key = slice_of_text(i % 2 ? "b" : "key"),
                                    .mod = { .main = 2 + i },
                                    .tombstone = i == 4 };
        if (!record.tombstone) {
            record.value = slice_of(value, sizeof value - i);
            record.create_revision = 2 + i;
            record.version = 1;
        }
        uint8_t key[ETCD_ROW_KEY_BYTES_MAX];
        uint8_t packed[128];
        size_t size = etcd_row_value_size(&record);
        ASSERT(size <= sizeof packed);
        etcd_row_value_pack(&record, packed);
        ASSERT(
            bolt_writer_put(w, slice_of(key, etcd_row_key(&record, key)), slice_of(packed, size)));
    }
}

static void seeds(fuzz_seed_fn *add, void *owner)
{
    static struct fuzz_writer seed;
    uint64_t pages = 0;
    for (int pass = 0; pass < 2; pass++) {
        struct bolt_writer *w = bolt_writer_new(pages);
        ASSERT(w != NULL);
        ASSERT(bolt_writer_bucket(w, "key"));
        rows_put(w);
        ASSERT(bolt_writer_bucket(w, "meta"));
        ASSERT(bolt_writer_put(w, slice_of_text("finishedCompactRev"),
                               slice_of("\0\0\0\0\0\0\0\3_\0\0\0\0\0\0\0\0", 17)));
        ASSERT(bolt_writer_end(w));
        pages = bolt_writer_page_count(w);
        seed.size = 0;
        fuzz_put_u8(&seed, RESEALED);
        fuzz_put(&seed, bolt_writer_output(w));
        bolt_writer_free(w);
    }
    add(owner, "whole", slice_of(seed.bytes, seed.size));
}

const struct fuzz_target fuzz_etcd_file = {
    .name = "etcd_file", .runs = 20000, .run = run, .seeds = seeds
};

/* Reads snapshots saved by etcd 3.4.23 and 3.7.1; see tests/fixtures/README.md. */
#include <criterion/criterion.h>
#include <stdio.h>
#include <stdlib.h>

#include "storage/snapshot/bolt_write.h"
#include "storage/snapshot/etcd_status.h"
#include "storage/snapshot/import.h"
#include "storage/snapshot/trailer.h"
#include "tests/support/fake_io.h"

enum { FIXTURE_BYTES_MAX = 1 << 20 };

static struct fake_io *fake;
static struct io *io;
static int fd;

static void setup(void)
{
    fake = fake_io_new(1);
    io = fake_io_io(fake);
    int dir_fd = fake_io_root(fake);
    fd = io->ops->file_open(io, dir_fd, "db", IO_OPEN_CREATE);
    io->ops->file_close(io, dir_fd);
}

static void teardown(void)
{
    io->ops->file_close(io, fd);
    fake_io_free(fake);
}

TestSuite(etcd_file, .init = setup, .fini = teardown);

static uint64_t fixture_load(const char *path)
{
    static uint8_t bytes[FIXTURE_BYTES_MAX];
    FILE *file = fopen(path, "rb");
    cr_assert_not_null(file, "%s: run the tests from the repository root", path);
    size_t size = fread(bytes, 1, sizeof bytes, file);
    fclose(file);
    cr_assert_eq(io->ops->file_write_now(io, fd, slice_of(bytes, size), 0), 0);
    return size;
}

static const struct {
    const char *key;
    const char *value; /* NULL: deleted */
    struct kv_revision mod;
    int64_t create_revision;
    int64_t version;
} rows[] = {
    { "key2", "value2", { 3, 0 }, 3, 1 }, { "key3", "value3", { 4, 0 }, 4, 1 },
    { "key4", "value4", { 5, 0 }, 5, 1 }, { "key5", "value5", { 6, 0 }, 6, 1 },
    { "key1", "second", { 7, 0 }, 2, 2 }, { "key1", "third", { 8, 0 }, 2, 3 },
    { "key2", NULL, { 9, 0 }, 0, 0 },     { "a", "one", { 10, 0 }, 10, 1 },
    { "b", "two", { 10, 1 }, 10, 1 },     { "key3", NULL, { 10, 2 }, 0, 0 },
    { "leased", "v", { 11, 0 }, 11, 1 },
};
enum { ROW_COUNT = sizeof rows / sizeof rows[0], BIG_BYTES = 6000 };

static void rows_expect(struct etcd_file *file)
{
    struct etcd_walk walk;
    struct kv_record record;
    bool found;
    cr_assert_eq(etcd_walk_open(&walk, file), BOLT_OK);
    for (size_t i = 0; i < ROW_COUNT; i++) {
        cr_assert_eq(etcd_walk_next(&walk, &record, &found), BOLT_OK, "%s",
                     file->bolt.error.message);
        cr_assert(found);
        cr_assert(slice_equal(record.key, slice_of_text(rows[i].key)));
        cr_assert_eq(record.tombstone, rows[i].value == NULL);
        if (rows[i].value != NULL)
            cr_assert(slice_equal(record.value, slice_of_text(rows[i].value)));
        cr_assert_eq(record.mod.main, rows[i].mod.main);
        cr_assert_eq(record.mod.sub, rows[i].mod.sub);
        cr_assert_eq(record.create_revision, rows[i].create_revision);
        cr_assert_eq(record.version, rows[i].version);
        cr_assert_eq(record.lease != 0, strcmp(rows[i].key, "leased") == 0);
        cr_assert_eq(record.checksum, kv_record_checksum(&record));
    }
    cr_assert_eq(etcd_walk_next(&walk, &record, &found), BOLT_OK);
    cr_assert(found);
    cr_assert_eq(record.value.size, BIG_BYTES);
    cr_assert_eq(etcd_walk_next(&walk, &record, &found), BOLT_OK);
    cr_assert_not(found);
    cr_assert_eq(etcd_file_revision(file, &walk), 12);
    etcd_walk_close(&walk);
}

Test(etcd_file, reads_files_from_each_etcd_version)
{
    static const struct {
        const char *path;
        const char *storage_version;
        bool has_term;
    } files[] = {
        { "tests/fixtures/etcd-3.4.db", "", false },
        { "tests/fixtures/etcd-3.7.db", "3.7.0", true },
    };
    for (size_t i = 0; i < sizeof files / sizeof files[0]; i++) {
        uint64_t size = fixture_load(files[i].path);
        struct error error;
        cr_assert_eq(trailer_check(io, fd, size, NULL, NULL, &error), TRAILER_INTACT, "%s",
                     error.message);
        struct etcd_file file;
        cr_assert_eq(etcd_file_open(&file, io, fd), BOLT_OK, "%s", file.bolt.error.message);
        cr_assert_eq(file.compact_revision, 7);
        cr_assert_eq(file.compacted_revision, 7);
        cr_assert_gt(file.applied_index, 12);
        cr_assert_eq(file.applied_term > 0, files[i].has_term);
        cr_assert_str_eq(file.storage_version, files[i].storage_version);
        rows_expect(&file);
        /* Start with a new file, because the next fixture may be shorter. */
        teardown();
        setup();
    }
}

/* The expected values are those that etcdutl 3.7.1 prints. */
Test(etcd_file, hashes_match_etcdutl)
{
    static const struct {
        const char *path;
        struct etcd_status status;
        uint32_t hash_kv;
    } files[] = {
        { "tests/fixtures/etcd-3.4.db", { 1166910755, 12, 7, 36864, "" }, 3476290294 },
        { "tests/fixtures/etcd-3.7.db", { 3381198027, 12, 7, 32768, "3.7.0" }, 2590961484 },
    };
    for (size_t i = 0; i < sizeof files / sizeof files[0]; i++) {
        fixture_load(files[i].path);
        struct etcd_file file;
        struct etcd_status status;
        struct etcd_hash_kv hash;
        cr_assert_eq(etcd_file_open(&file, io, fd), BOLT_OK);
        cr_assert_eq(etcd_status_read(&file, &status), BOLT_OK);
        cr_assert_eq(status.hash, files[i].status.hash);
        cr_assert_eq(status.revision, files[i].status.revision);
        cr_assert_eq(status.key_count, files[i].status.key_count);
        cr_assert_eq(status.size_bytes, files[i].status.size_bytes);
        cr_assert_str_eq(status.version, files[i].status.version);
        cr_assert_eq(etcd_hash_kv_read(&file, 0, &hash), BOLT_OK);
        cr_assert_eq(hash.hash, files[i].hash_kv);
        cr_assert_eq(hash.revision, 12);
        cr_assert_eq(hash.compact_revision, 7);
        teardown();
        setup();
    }
}

/* Imports the file. Whatever it contains, this must terminate without failing an assertion. */
static void file_read(void)
{
    struct etcd_file file;
    struct snapshot_import *import = NULL;
    const struct snapshot_import_options options = {
        .id = 1, .cluster_id = 1, .applied = { .term = 1, .index = 1 }, .feature_level = 1
    };
    if (etcd_file_open(&file, io, fd) != BOLT_OK ||
        snapshot_import_open(&import, &file, &options) != BOLT_OK)
        return;
    bool last = false;
    struct slice chunk;
    while (!last)
        cr_assert_eq(snapshot_import_next(import, &chunk, &last), BOLT_OK);
    snapshot_import_close(import);
}

Test(etcd_file, slow_survives_any_flipped_bit)
{
    uint64_t size = fixture_load("tests/fixtures/etcd-3.7.db");
    struct prng prng = prng_seeded(9);
    for (int round = 0; round < 3000; round++) {
        uint64_t at = prng_below(&prng, size);
        uint8_t mask = (uint8_t)(1u << prng_below(&prng, 8));
        fake_disk_flip(fake_io_disk(fake), "db", at, mask);
        file_read();
        struct error error;
        cr_assert_eq(trailer_check(io, fd, size, NULL, NULL, &error), TRAILER_DAMAGED);
        fake_disk_flip(fake_io_disk(fake), "db", at, mask);
    }
}

/* ---- forged files ---- */

static uint64_t forge_pass(const struct kv_record *records, size_t count, uint64_t page_count)
{
    struct bolt_writer *w = bolt_writer_new(page_count);
    cr_assert(bolt_writer_bucket(w, "key"));
    for (size_t i = 0; i < count; i++) {
        uint8_t key[ETCD_ROW_KEY_BYTES_MAX];
        uint8_t value[256];
        size_t size = etcd_row_value_size(&records[i]);
        cr_assert_leq(size, sizeof value);
        etcd_row_value_pack(&records[i], value);
        size_t key_bytes = etcd_row_key(&records[i], key);
        cr_assert(bolt_writer_put(w, slice_of(key, key_bytes), slice_of(value, size)));
    }
    cr_assert(bolt_writer_bucket(w, "meta"));
    cr_assert(bolt_writer_end(w));
    if (page_count > 0)
        cr_assert_eq(io->ops->file_write_now(io, fd, bolt_writer_output(w), 0), 0);
    uint64_t pages = bolt_writer_page_count(w);
    bolt_writer_free(w);
    return pages;
}

static void forge(const struct kv_record *records, size_t count, struct etcd_file *ret_file)
{
    forge_pass(records, count, forge_pass(records, count, 0));
    cr_assert_eq(etcd_file_open(ret_file, io, fd), BOLT_OK);
}

Test(etcd_file, rejects_two_changes_with_the_same_revision)
{
    const struct kv_record records[] = {
        { .key = slice_of_text("k"), .mod = { 5, 0 }, .create_revision = 5, .version = 1 },
        { .key = slice_of_text("k"), .mod = { 5, 0 }, .tombstone = true },
    };
    struct etcd_file file;
    struct etcd_walk walk;
    struct kv_record record;
    bool found;
    forge(records, 2, &file);
    cr_assert_eq(etcd_walk_open(&walk, &file), BOLT_OK);
    cr_assert_eq(etcd_walk_next(&walk, &record, &found), BOLT_OK);
    cr_assert_eq(etcd_walk_next(&walk, &record, &found), BOLT_E_DAMAGED);
    etcd_walk_close(&walk);
}

/* A cluster restored at this revision could not accept a write. */
Test(etcd_file, rejects_a_revision_that_would_overflow)
{
    const struct kv_record last = {
        .key = slice_of_text("k"), .mod = { INT64_MAX, 0 }, .create_revision = 5, .version = 1
    };
    struct etcd_file file;
    forge(&last, 1, &file);
    for (uint64_t bump = 0; bump <= 1000; bump += 1000) {
        const struct snapshot_import_options options = { .id = 1,
                                                         .cluster_id = 1,
                                                         .applied = { .term = 1, .index = 1 },
                                                         .feature_level = 1,
                                                         .bump_revisions = bump };
        struct snapshot_import *import = NULL;
        cr_assert_eq(snapshot_import_open(&import, &file, &options), BOLT_E_DAMAGED);
    }
}

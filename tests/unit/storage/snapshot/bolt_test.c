#include <criterion/criterion.h>

#include "base/bytes.h"
#include "storage/snapshot/bolt_read.h"
#include "storage/snapshot/bolt_write.h"
#include "tests/support/fake_io.h"

enum { VALUE_BYTES_MAX = 40000, NAME_COUNT = 4 };

static struct fake_io *fake;
static struct io *io;
static int dir_fd;
static int fd;

static void setup(void)
{
    fake = fake_io_new(1);
    io = fake_io_io(fake);
    dir_fd = fake_io_root(fake);
    fd = io->ops->file_open(io, dir_fd, "db", IO_OPEN_CREATE);
    cr_assert_geq(fd, 0);
}

static void teardown(void)
{
    io->ops->file_close(io, fd);
    io->ops->file_close(io, dir_fd);
    fake_io_free(fake);
}

TestSuite(bolt, .init = setup, .fini = teardown);

/* Rows derived deterministically from a seed and their number. */
struct rows {
    uint64_t seed;
    uint32_t counts[NAME_COUNT]; /* per bucket */
    uint32_t value_bytes_max;
};

static const char *const names[NAME_COUNT] = { "alarm", "key", "lease", "meta" };
static uint8_t value_bytes[VALUE_BYTES_MAX];

static void row_generate(const struct rows *rows, uint32_t bucket, uint32_t i, uint8_t key[17],
                         struct slice *ret_key, struct slice *ret_value)
{
    struct prng prng = prng_seeded(rows->seed ^ ((uint64_t)bucket << 32 | i));
    memset(key, (int)bucket, 17);
    put_be64(key, i + 1);
    *ret_key = slice_of(key, 8 + (size_t)prng_below(&prng, 10));
    size_t size = (size_t)prng_below(&prng, rows->value_bytes_max + 1);
    for (size_t at = 0; at < size; at++)
        value_bytes[at] = (uint8_t)(i + at);
    *ret_value = slice_of(value_bytes, size);
}

static uint64_t output_store(struct bolt_writer *w, uint64_t offset)
{
    struct slice out = bolt_writer_output(w);
    if (out.size > 0)
        cr_assert_eq(io->ops->file_write_now(io, fd, out, offset), 0);
    bolt_writer_output_taken(w);
    return offset + out.size;
}

/* Returns the number of pages. */
static uint64_t rows_write(const struct rows *rows, uint64_t page_count)
{
    struct bolt_writer *w = bolt_writer_new(page_count);
    uint64_t offset = 0;
    for (uint32_t bucket = 0; bucket < NAME_COUNT; bucket++) {
        cr_assert(bolt_writer_bucket(w, names[bucket]));
        for (uint32_t i = 0; i < rows->counts[bucket]; i++) {
            uint8_t bytes[17];
            struct slice key;
            struct slice value;
            row_generate(rows, bucket, i, bytes, &key, &value);
            cr_assert(bolt_writer_put(w, key, value));
            offset = output_store(w, offset);
        }
    }
    cr_assert(bolt_writer_end(w));
    offset = output_store(w, offset);
    uint64_t pages = bolt_writer_page_count(w);
    cr_assert_eq(offset, page_count == 0 ? 0 : pages * BOLT_PAGE_BYTES);
    bolt_writer_free(w);
    return pages;
}

static void rows_expect(struct bolt_file *file, const struct rows *rows)
{
    for (uint32_t bucket = 0; bucket < NAME_COUNT; bucket++) {
        struct bolt_walk walk;
        bool found;
        cr_assert_eq(bolt_walk_open(&walk, file, names[bucket], &found), BOLT_OK);
        cr_assert(found);
        for (uint32_t i = 0; i < rows->counts[bucket]; i++) {
            uint8_t bytes[17];
            struct slice key;
            struct slice value;
            struct slice read_key;
            struct slice read_value;
            row_generate(rows, bucket, i, bytes, &key, &value);
            cr_assert_eq(bolt_walk_next(&walk, &read_key, &read_value, &found), BOLT_OK, "%s",
                         file->error.message);
            cr_assert(found);
            cr_assert(slice_equal(key, read_key));
            cr_assert(slice_equal(value, read_value));
        }
        struct slice key;
        struct slice value;
        cr_assert_eq(bolt_walk_next(&walk, &key, &value, &found), BOLT_OK);
        cr_assert_not(found);
        bolt_walk_close(&walk);
    }
}

Test(bolt, round_trip)
{
    static const struct rows cases[] = {
        { .seed = 1, .counts = { 0, 0, 0, 0 }, .value_bytes_max = 0 },
        { .seed = 2, .counts = { 1, 1, 1, 1 }, .value_bytes_max = 10 },
        { .seed = 3, .counts = { 0, 30000, 5, 0 }, .value_bytes_max = 40 },
        { .seed = 4, .counts = { 3, 500, 200, 1 }, .value_bytes_max = VALUE_BYTES_MAX },
        { .seed = 5, .counts = { 0, 5000, 0, 7 }, .value_bytes_max = 4000 },
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        uint64_t pages = rows_write(&cases[i], 0);
        cr_assert_eq(rows_write(&cases[i], pages), pages);
        struct bolt_file file;
        cr_assert_eq(bolt_file_open(&file, io, fd, pages * BOLT_PAGE_BYTES), BOLT_OK);
        rows_expect(&file, &cases[i]);
    }
}

/* If the rows change between the measuring and writing passes, the meta pages would be wrong. */
Test(bolt, detects_rows_that_changed_after_measuring)
{
    struct bolt_writer *w = bolt_writer_new(20);
    cr_assert(bolt_writer_bucket(w, "key"));
    cr_assert(bolt_writer_put(w, slice_of_text("a"), slice_of_text("b")));
    cr_assert_not(bolt_writer_end(w));
    bolt_writer_free(w);
}

/* Walks the whole file. It may fail, but it must terminate. */
static enum bolt_err file_walk(uint64_t file_bytes)
{
    struct bolt_file file;
    enum bolt_err err = bolt_file_open(&file, io, fd, file_bytes);
    for (uint32_t bucket = 0; bucket < NAME_COUNT && err == BOLT_OK; bucket++) {
        struct bolt_walk walk;
        bool found;
        err = bolt_walk_open(&walk, &file, names[bucket], &found);
        while (err == BOLT_OK && found) {
            struct slice key;
            struct slice value;
            err = bolt_walk_next(&walk, &key, &value, &found);
        }
        bolt_walk_close(&walk);
    }
    return err;
}

Test(bolt, slow_survives_bit_flips_and_truncation)
{
    const struct rows rows = { .seed = 6, .counts = { 2, 300, 20, 5 }, .value_bytes_max = 200 };
    uint64_t pages = rows_write(&rows, 0);
    rows_write(&rows, pages);
    uint64_t size = pages * BOLT_PAGE_BYTES;
    cr_assert_eq(file_walk(size), BOLT_OK);
    struct prng prng = prng_seeded(7);
    uint32_t detected = 0;
    for (uint32_t round = 0; round < 20000; round++) {
        /* Mostly hit headers and elements, since any bytes are valid in a value. */
        uint64_t offset = prng_below(&prng, pages) * BOLT_PAGE_BYTES + prng_below(&prng, 256);
        uint8_t mask = (uint8_t)(1u << prng_below(&prng, 8));
        fake_disk_flip(fake_io_disk(fake), "db", offset, mask);
        detected += file_walk(size) != BOLT_OK;
        fake_disk_flip(fake_io_disk(fake), "db", offset, mask);
    }
    cr_assert_gt(detected, 5000);
    for (uint64_t cut = 0; cut < size; cut += 512)
        cr_assert_neq(file_walk(cut), BOLT_OK);
}

/* A branch that refers to itself, to the same leaf twice, or to an invalid page. */
Test(bolt, detects_page_cycles)
{
    const struct rows rows = { .seed = 8, .counts = { 0, 2000, 0, 0 }, .value_bytes_max = 100 };
    uint64_t pages = rows_write(&rows, 0);
    rows_write(&rows, pages);
    uint8_t page[BOLT_PAGE_BYTES];
    uint64_t branch = 3;
    do
        fake_disk_peek(fake_io_disk(fake), "db", ++branch * BOLT_PAGE_BYTES, page, sizeof page);
    while (get_le64(page) != branch || get_le16(page + BOLT_AT_KIND) != BOLT_BRANCH);
    const uint64_t to[] = { branch,    get_le64(page + BOLT_PAGE_HEADER_BYTES + 8), 0, 1, pages,
                            UINT64_MAX };
    for (size_t i = 0; i < sizeof to / sizeof to[0]; i++) {
        uint8_t child[8];
        put_le64(child, to[i]);
        uint64_t at = branch * BOLT_PAGE_BYTES + BOLT_PAGE_HEADER_BYTES + BOLT_ELEMENT_BYTES + 8;
        fake_disk_poke(fake_io_disk(fake), "db", at, slice_of(child, sizeof child));
        cr_assert_eq(file_walk(pages * BOLT_PAGE_BYTES), BOLT_E_DAMAGED);
    }
}

/* All branches lead to the same empty leaf. With no key to be out of order, only the page count can
 * stop the walk. That count is odd and every page spans two, so it is never reached exactly. */
Test(bolt, terminates_on_overflow_pages_without_keys, .timeout = 600)
{
    enum { LEVELS = 8, CHILDREN = 400, PAGES = 3 + 2 * LEVELS };
    static uint8_t bytes[PAGES * BOLT_PAGE_BYTES];
    const struct rows rows = { .seed = 1 };
    uint64_t pages = rows_write(&rows, 0);
    rows_write(&rows, pages);
    fake_disk_peek(fake_io_disk(fake), "db", 0, bytes, BOLT_PAGE_BYTES);
    put_le64(bytes + BOLT_AT_ROOT, 3);
    put_le64(bytes + BOLT_AT_PAGE_COUNT, PAGES);
    put_le64(bytes + BOLT_AT_TRANSACTION, 9);
    put_le64(bytes + BOLT_AT_SUM, bolt_meta_checksum(bytes));
    for (uint64_t level = 0; level < LEVELS; level++) {
        uint64_t id = 3 + 2 * level;
        uint8_t *page = bytes + id * BOLT_PAGE_BYTES;
        bool is_leaf = level == LEVELS - 1;
        put_le64(page, id);
        put_le16(page + BOLT_AT_KIND, is_leaf ? BOLT_LEAF : BOLT_BRANCH);
        put_le16(page + BOLT_AT_COUNT, is_leaf ? 0 : CHILDREN);
        put_le32(page + BOLT_AT_OVERFLOW, 1);
        for (size_t i = 0; i < CHILDREN && !is_leaf; i++)
            put_le64(page + BOLT_PAGE_HEADER_BYTES + i * BOLT_ELEMENT_BYTES + 8, id + 2);
    }
    cr_assert_eq(io->ops->file_write_now(io, fd, slice_of(bytes, sizeof bytes), 0), 0);
    cr_assert_eq(file_walk(sizeof bytes), BOLT_E_DAMAGED);
}

Test(bolt, reports_foreign_files)
{
    cr_assert_eq(io->ops->file_write_now(io, fd, slice_of(value_bytes, 20000), 0), 0);
    cr_assert_eq(file_walk(20000), BOLT_E_FOREIGN);
    cr_assert_eq(file_walk(100), BOLT_E_FOREIGN);
}

/* Version 2 of bbolt's format, as read by the Go library. */
Test(bolt, matches_the_bbolt_layout)
{
    const struct rows rows = { .seed = 1, .counts = { 0, 0, 0, 0 }, .value_bytes_max = 0 };
    uint64_t pages = rows_write(&rows, 0);
    rows_write(&rows, pages);
    static const uint8_t golden[BOLT_META_BYTES] = {
        1,    0,    0,    0,    0, 0, 0, 0, 4, 0,    0, 0, 0, 0, 0, 0, /* page 1, meta */
        0xed, 0xda, 0x0c, 0xed, 2, 0, 0, 0, 0, 0x10, 0, 0, 0, 0, 0, 0, /* version 2, 4096 */
        7,    0,    0,    0,    0, 0, 0, 0, 0, 0,    0, 0, 0, 0, 0, 0, /* root bucket */
        2,    0,    0,    0,    0, 0, 0, 0, 8, 0,    0, 0, 0, 0, 0, 0, /* free list, pages */
        1,    0,    0,    0,    0, 0, 0, 0, 0, 0,    0, 0, 0, 0, 0, 0, /* transaction, sum */
    };
    uint8_t page[BOLT_META_BYTES];
    fake_disk_peek(fake_io_disk(fake), "db", BOLT_PAGE_BYTES, page, sizeof page);
    cr_assert_arr_eq(page, golden, BOLT_AT_SUM);
    cr_assert_eq(get_le64(page + BOLT_AT_SUM), bolt_meta_checksum(page));
}

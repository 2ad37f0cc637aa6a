#include "storage/snapshot/key_sort.h"

#include <criterion/criterion.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "tests/support/snapshot_rig.h"

enum { RECORDS = 3000, KEYS = 701, KEY_BYTES_MAX = 2000 };

static struct store_rig rig;
static struct cipher *cipher;
static struct key_sort *sort;
static int file; /* the sort's descriptor */

static void setup(void)
{
    store_rig_init(&rig);
    cipher = cipher_new(&rig.io.io, &store_rig_keys);
}

static void teardown(void)
{
    key_sort_free(sort);
    cipher_free(cipher);
    store_rig_done(&rig);
}

TestSuite(key_sort, .init = setup, .fini = teardown);

/* The key is valid until the next call. */
static struct kv_record record_at(int64_t revision, size_t key_bytes)
{
    static char key[KEY_BYTES_MAX];
    snprintf(key, sizeof key, "secret%03d", (int)(revision * 37 % KEYS));
    return (struct kv_record){ .key = slice_of((const uint8_t *)key, key_bytes),
                               .mod = { revision, (uint32_t)revision % 5 },
                               .checksum = (uint64_t)revision * 77 };
}

static void fill(struct cipher *with, uint64_t memory_bytes, size_t key_bytes)
{
    key_sort_free(sort);
    file = open("/", O_RDONLY); /* the lowest free number */
    close(file);
    sort = key_sort_new(&(struct key_sort_options){ snapshot_rig_dir(&rig), with, memory_bytes });
    for (int64_t revision = 1; revision <= RECORDS; revision++) {
        struct kv_record record = record_at(revision, key_bytes);
        ASSERT(key_sort_add(sort, &record) == STORE_OK);
    }
}

/* Checks every record that the sort returns. */
static enum store_err drain(size_t key_bytes, size_t *ret_moved)
{
    int64_t before = 0;
    *ret_moved = 0;
    for (size_t count = 0;;) {
        enum key_sort_step step;
        struct kv_record got;
        enum store_err err = key_sort_step(sort, &step, &got);
        if (err != STORE_OK || step == KEY_SORT_END) {
            cr_assert(err != STORE_OK || count == RECORDS);
            return err;
        }
        struct kv_record want = record_at(got.mod.main, key_bytes);
        ASSERT(slice_equal(got.key, want.key));
        ASSERT(got.mod.sub == want.mod.sub && got.checksum == want.checksum);
        *ret_moved += step == KEY_SORT_MOVED;
        if (step == KEY_SORT_MOVED)
            continue;
        int order = count++ == 0 ? -1 : slice_compare(record_at(before, key_bytes).key, got.key);
        ASSERT(order < 0 || (order == 0 && before > got.mod.main));
        before = got.mod.main;
    }
}

static struct stat file_stat(void)
{
    struct stat st;
    cr_assert_eq(fstat(file, &st), 0);
    return st;
}

Test(key_sort, takes_several_passes_only_if_memory_requires_it)
{
    static const struct {
        uint64_t memory_bytes;
        size_t key_bytes;
        bool has_passes;
    } rows[] = { { 1 << 20, 10, false },
                 { 32 << 10, 10, false },
                 { 32 << 10, KEY_BYTES_MAX, true },
                 { 500, 10, true } };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        size_t moved;
        fill(i % 2 ? cipher : NULL, rows[i].memory_bytes, rows[i].key_bytes);
        cr_assert_eq(drain(rows[i].key_bytes, &moved), STORE_OK);
        cr_assert_eq(moved > 0, rows[i].has_passes, "row %zu", i);
    }
}

Test(key_sort, the_file_is_private_nameless_and_encrypted_with_the_store)
{
    static char bytes[1 << 20];
    for (int is_encrypted = 0; is_encrypted < 2; is_encrypted++) {
        fill(is_encrypted ? cipher : NULL, 32 << 10, 10);
        cr_assert_eq(file_stat().st_mode & 0777, 0600);
        cr_assert_eq(file_stat().st_nlink, 0);
        ssize_t size = pread(file, bytes, sizeof bytes, 0);
        cr_assert_gt(size, 0);
        cr_assert_eq(memmem(bytes, (size_t)size, "secret", 6) == NULL, is_encrypted);
    }
}

Test(key_sort, damage_to_the_file_is_detected)
{
    for (off_t at = 0; at < 60; at++) {
        uint8_t byte;
        size_t moved;
        fill(NULL, 32 << 10, 10);
        cr_assert_eq(pread(file, &byte, 1, at), 1);
        byte ^= 1;
        cr_assert_eq(pwrite(file, &byte, 1, at), 1);
        cr_assert_eq(drain(10, &moved), STORE_E_IO, "byte %d", (int)at);
    }
}

Test(key_sort, merging_frees_the_space_of_the_file)
{
    size_t moved;
    fill(NULL, 2 << 20, KEY_BYTES_MAX);
    blkcnt_t before = file_stat().st_blocks;
    cr_assert_eq(drain(KEY_BYTES_MAX, &moved), STORE_OK);
    cr_assert_lt(file_stat().st_blocks, before / 4);
}

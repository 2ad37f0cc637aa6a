#include <criterion/criterion.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/block.h"
#include "base/bytes.h"
#include "tests/support/store_model.h"

/* Tests a store whose records and log entries are encrypted. */

enum { FLUSHES = 6, CHANGES = 40, ENTRY_BYTES = 9000 };

static struct store_rig rig;
static struct store_model model;
static struct raft_entry entries[FLUSHES];

static void setup(void)
{
    store_rig_init(&rig);
    store_model_init(&model, 3);
    model.value_bytes_max = 20000;
    rig.options.keys = &store_rig_keys;
    cr_assert_eq(store_rig_open(&rig), STORE_OK);
}

static void teardown(void)
{
    for (size_t i = 0; i < FLUSHES; i++)
        block_unref(entries[i].block);
    store_model_done(&model);
    store_rig_done(&rig);
}

TestSuite(store_encrypted, .init = setup, .fini = teardown, .timeout = 600);

static void flush(size_t i)
{
    struct memtable *memtable = memtable_new(hash_seed_fixed(1));
    for (int k = 0; k < CHANGES; k++)
        store_model_change(&model, memtable);
    for (int k = 0; k < CHANGES; k++)
        rows_model_change(&model.rows, memtable, (int64_t)i + 1);
    entries[i] = store_rig_entry((struct raft_pos){ 1, i + 1 }, i % 2 ? 100 : ENTRY_BYTES);
    struct store_flush f = store_rig_flush_of(&rig, memtable, &entries[i], 1);
    f.state.revision = model.revision;
    cr_assert_eq(store_rig_flush(&rig, &f), STORE_OK);
    memtable_unref(memtable);
}

static void log_expect(void)
{
    struct raft_entry got[FLUSHES];
    size_t count = 0;
    struct block *block = NULL;
    cr_assert_eq(store_log_read(rig.store, 1, UINT32_MAX, got, FLUSHES, &count, &block), STORE_OK);
    cr_assert_eq(count, FLUSHES);
    for (size_t i = 0; i < count; i++)
        cr_assert(slice_equal(got[i].bytes, entries[i].bytes), "entry %zu", i + 1);
    block_unref(block);
}

Test(store_encrypted, round_trip)
{
    for (size_t i = 0; i < FLUSHES; i++) {
        flush(i);
        store_rig_reopen(&rig);
        store_model_expect(&model, &rig);
    }
    log_expect();
}

/* Returns the whole file; the caller frees it. */
static uint8_t *file_read(size_t *ret_size)
{
    char path[STORE_RIG_PATH_BYTES + 16];
    struct stat st;
    snprintf(path, sizeof path, "%s/db", rig.path);
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    cr_assert_eq(fstat(fd, &st), 0);
    uint8_t *bytes = malloc((size_t)st.st_size);
    cr_assert_eq(read(fd, bytes, (size_t)st.st_size), st.st_size);
    close(fd);
    *ret_size = (size_t)st.st_size;
    return bytes;
}

Test(store_encrypted, values_and_entries_are_not_stored_in_plaintext)
{
    size_t size;
    flush(0);
    for (size_t i = 1; i < FLUSHES; i++)
        entries[i].block = NULL;
    store_rig_close(&rig);
    uint8_t *file = file_read(&size);
    for (size_t i = 0; i < model.record_count; i++) {
        struct slice value = model.records[i].value;
        uint8_t checksum[8];
        put_le64(checksum, model.records[i].checksum);
        cr_assert_null(memmem(file, size, checksum, sizeof checksum));
        if (value.size >= 16)
            cr_assert_null(memmem(file, size, value.data, 16));
    }
    struct slice entry = entries[0].bytes;
    cr_assert_null(memmem(file, size, entry.data + entry.size - 64, 64));
    free(file);
}

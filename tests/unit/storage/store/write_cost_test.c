/* Counts what a cloud disk would charge for the puts to an aged store: an operation for each
 * contiguous 256 KiB. The count depends on no clock, so it can be asserted. --verbose prints it. */
#include <criterion/criterion.h>
#include <stdio.h>

#include "base/bytes.h"
#include "tests/support/store_rig.h"
#include "tests/unit/storage/disk_calls.h"

/* A busy server with 2 million keys, at a twentieth of the size. Only the blocks are not scaled. */
enum : uint32_t {
    KEYS = 100000,
    VALUE_BYTES = 256,
    PUTS_PER_FLUSH = 5000,
    FLUSHES_PER_COMPACTION = 8,
    AGING_FLUSHES = 64,
    MEASURED_FLUSHES = 48,
    OPERATION_BYTES_MAX = 256 << 10,
};

static struct store_rig rig;
static struct prng prng;
static int64_t revision = 1;
static int64_t create_revisions[KEYS];
static int64_t versions[KEYS];

static struct {
    uint64_t operations;
    uint64_t bytes;
    off_t run_start; /* the contiguous writes since the last gap or sync */
    off_t run_end;
} meter;

static uint64_t run_operations(void)
{
    return ((uint64_t)(meter.run_end - meter.run_start) + OPERATION_BYTES_MAX - 1) /
           OPERATION_BYTES_MAX;
}

static bool on_call(struct disk_call call)
{
    if (call.size == 0 || call.offset != meter.run_end) {
        meter.operations += run_operations();
        meter.run_start = meter.run_end = call.offset;
    }
    meter.run_end += (off_t)call.size;
    meter.bytes += call.size;
    return false;
}

static void put(struct memtable *memtable, uint32_t i)
{
    char text[32];
    uint8_t value[VALUE_BYTES];
    for (size_t at = 0; at < VALUE_BYTES; at += 8)
        put_le64(value + at, prng_next(&prng));
    revision++;
    if (versions[i]++ == 0)
        create_revisions[i] = revision;
    struct kv_record record = {
        .key = slice_of(text, (size_t)snprintf(text, sizeof text, "/registry/%010u", i)),
        .value = slice_of(value, sizeof value),
        .mod = { .main = revision },
        .create_revision = create_revisions[i],
        .version = versions[i],
        .value_bytes = VALUE_BYTES,
    };
    record.checksum = kv_record_checksum(&record);
    ASSERT(memtable_insert(memtable, &record));
}

/* The first puts create the keys. */
static void flushes_run(uint32_t count)
{
    for (uint32_t n = 1; n <= count; n++) {
        struct memtable *memtable = memtable_new(hash_seed_fixed(1));
        for (uint32_t i = 0; i < PUTS_PER_FLUSH; i++)
            put(memtable,
                (uint32_t)(revision <= KEYS ? (uint64_t)revision - 1 : prng_below(&prng, KEYS)));
        struct store_flush f = store_rig_flush_of(&rig, memtable, nullptr, 0);
        f.state.revision = revision;
        if (n % FLUSHES_PER_COMPACTION == 0)
            f.state.compact_revision = revision;
        cr_assert_eq(store_rig_flush(&rig, &f), STORE_OK);
        cr_assert_not(f.compaction_pending);
        memtable_unref(memtable);
    }
}

static void teardown(void)
{
    store_rig_done(&rig);
}

Test(write_cost, slow_random_puts_to_an_aged_store, .fini = teardown)
{
    constexpr double PUTS = MEASURED_FLUSHES * PUTS_PER_FLUSH;
    prng = prng_seeded(1);
    store_rig_init_in(&rig, "/var/tmp");   /* too large for a container's /dev/shm */
    rig.options.dirty_bytes_max = 8 << 20; /* the server's */
    cr_assert_eq(store_rig_open(&rig), STORE_OK, "%s", rig.error.message);
    flushes_run(KEYS / PUTS_PER_FLUSH);
    flushes_run(AGING_FLUSHES);
    disk_calls_watch(on_call);
    flushes_run(MEASURED_FLUSHES);
    double operations = (double)(meter.operations + run_operations()) / PUTS;
    double bytes = (double)meter.bytes / PUTS;
    struct store_usage usage = store_usage(rig.store);
    double growth = (double)usage.file_bytes / (double)usage.in_use_bytes;
    cr_log_info(
        "a put takes %.4f operations and %.0f bytes; the file is %.2f times the size in use",
        operations, bytes, growth);
    /* Measured: 0.0078 operations, 1,385 bytes and 2.0 times. */
    cr_expect_gt(bytes, VALUE_BYTES, "the meter must see LMDB's writes");
    cr_expect_lt(operations, 0.011);
    cr_expect_lt(bytes, 1700);
    cr_expect_lt(growth, 2.5);
}

/* Tests which pages a batch requests in advance. Page faults are simulated, so that nothing depends
 * on the file system or the page cache. */
#include <criterion/criterion.h>
#include <stdio.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "storage/store/write.h"
#include "storage/tree/rev.h"
#include "tests/support/kv_rig.h"

enum { KEYS = 1500, PAGES_MAX = 4096, FIRST_REVISION = 2, LAST_REVISION = KEYS + 1 };

static struct kv_rig rig;
static struct kv_view *view;
static struct kv_batch batch;
static MDB_stat tree;
static const void *map;
static long major_faults;
static bool is_requested[PAGES_MAX];
static size_t requested_count;

static size_t page_of(const void *address)
{
    return ((uintptr_t)address - (uintptr_t)map) / tree.ms_psize;
}

#ifdef __GLIBC__
int getrusage(__rusage_who_t who, struct rusage *usage)
#else
int getrusage(int who, struct rusage *usage)
#endif
{
    if (view == NULL)
        return (int)syscall(SYS_getrusage, who, usage);
    *usage = (struct rusage){ .ru_majflt = major_faults };
    return 0;
}

int madvise(void *address, size_t size, int advice)
{
    if (advice != MADV_WILLNEED || view == NULL)
        return (int)syscall(SYS_madvise, address, size, advice);
    cr_assert_eq((uintptr_t)address % (unsigned)getpagesize(), 0);
    const void *first = address > map ? address : map;
    for (size_t page = page_of(first); page < page_of((char *)address + size); page++) {
        cr_assert_lt(page, PAGES_MAX);
        requested_count += !is_requested[page];
        is_requested[page] = true;
    }
    return 0;
}

/* Adjacent keys are far apart in `rev`. Records take from part of a page to several. */
static void fill(void)
{
    static const size_t sizes[] = { 100, 1500, 3000, 3900, 9000, 2500, 700 };
    static uint8_t value[9000];
    struct prng prng = prng_seeded(1);
    for (size_t i = 0; i < sizeof value; i++)
        value[i] = (uint8_t)prng_next(&prng);
    for (int i = 0; i < KEYS; i++) {
        char key[16];
        snprintf(key, sizeof key, "k%05d", i * 577 % KEYS);
        struct kv_record record =
            store_rig_record(slice_of_text(key), slice_of(value, sizes[i % 7]),
                             (struct kv_revision){ FIRST_REVISION + i, 0 });
        kv_rig_insert(&rig, &record);
    }
    cr_assert(kv_rig_freeze(&rig, LAST_REVISION));
    kv_rig_publish(&rig, LAST_REVISION, 0);
    kv_rig_drop_flushed(&rig);
}

static void setup(void)
{
    const struct kv_range range = { .end_is_open = true, .revision = LAST_REVISION };
    struct kv_cursor *cursor;
    kv_rig_init(&rig);
    fill();
    map = rig.store.store->map;
    cr_assert_eq(kv_view_open(rig.kv, &view), KV_OK);
    cr_assert_eq(mdb_stat(view->txn, rig.kv->trees.rev, &tree), 0);
    cr_assert_eq(kv_cursor_open(view, &range, &rig.arena, &cursor), KV_OK);
    while (batch.count < KV_BATCH_MAX) {
        struct kv_record record;
        bool found;
        cr_assert_eq(kv_cursor_next(cursor, &record, &found), KV_OK);
        cr_assert_eq(kv_cursor_value_defer(cursor, &rig.arena, &batch), KV_OK);
    }
    kv_cursor_close(cursor);
}

static void teardown(void)
{
    kv_view_close(view);
    kv_rig_done(&rig);
}

TestSuite(preload, .init = setup, .fini = teardown);

static void span_mark(bool *pages, struct slice span)
{
    for (size_t page = page_of(span.data); page <= page_of(span.data + span.size - 1); page++)
        pages[page] = true;
}

Test(preload, a_cold_batch_requests_the_pages_of_its_rows_and_no_others)
{
    static bool is_needed[PAGES_MAX];
    struct kv_revision mods[KV_BATCH_MAX];
    for (size_t i = 0; i < KV_BATCH_MAX; i++)
        mods[i] = batch.records[i].mod;
    major_faults++;
    cr_assert_eq(kv_batch_load(view, &rig.arena, &batch), KV_OK);
    for (size_t i = 0; i < KV_BATCH_MAX; i++) {
        struct rev_piece piece;
        cr_assert_eq(rev_cursor_find(&view->values, mods[i], &piece), STORE_OK);
        span_mark(is_needed, piece.bytes);
        span_mark(is_needed, slice_of(view->values.range.block.data, 1)); /* the index is short */
    }
    size_t needed_count = 0;
    for (size_t page = 0; page < PAGES_MAX; page++) {
        cr_assert(is_requested[page] || !is_needed[page], "page %zu", page);
        needed_count += is_needed[page];
    }
    cr_assert_leq(requested_count, needed_count * (size_t)getpagesize() / tree.ms_psize);
}

Test(preload, a_warm_batch_requests_nothing)
{
    cr_assert_eq(kv_batch_load(view, &rig.arena, &batch), KV_OK);
    cr_assert_eq(requested_count, 0);
}

Test(preload, damaged_indexes_never_lead_out_of_the_file)
{
    enum { ROUNDS = 100, INDEX_BYTES = 800 };
    struct rev_cursor cursor = {};
    struct kv_revision mods[KV_BATCH_MAX];
    off_t indexes[KV_BATCH_MAX]; /* in the file */
    struct prng prng = prng_seeded(2);
    int fd;
    cr_assert_eq(mdb_env_get_fd(rig.kv->trees.env, &fd), 0);
    for (size_t i = 0; i < batch.count; i++)
        mods[i] = batch.records[i].mod;
    cr_assert_eq(rev_cursor_open(&cursor, view->txn, rig.kv->trees.rev), STORE_OK);
    for (size_t i = 0; i < batch.count; i++) {
        struct rev_piece piece;
        cr_assert_eq(rev_cursor_find(&cursor, mods[i], &piece), STORE_OK);
        indexes[i] = cursor.range.block.data - (const uint8_t *)map;
    }
    for (int round = 0; round < ROUNDS; round++) {
        rev_cursor_preload(&cursor, mods, batch.count);
        cr_assert_gt(requested_count, 0);
        for (size_t i = 0; i < batch.count; i += 8) {
            uint64_t noise = prng_next(&prng);
            off_t at = indexes[i] + (off_t)prng_below(&prng, INDEX_BYTES);
            cr_assert_eq(pwrite(fd, &noise, 8, at), 8);
        }
    }
    rev_cursor_close(&cursor);
}

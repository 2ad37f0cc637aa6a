/* Tests which pages a batch requests in advance. Page faults are simulated, so that nothing depends
 * on the file system or the page cache. */
#include <criterion/criterion.h>
#include <stdio.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "base/bytes.h"
#include "storage/tree/rev.h"
#include "tests/support/kv_rig.h"

enum { KEYS = 1500, PAGES_MAX = 4096, FIRST_REVISION = 2, LAST_REVISION = KEYS + 1 };

static struct kv_rig rig;
static struct kv_view *view;
static struct kv_batch batch;
static MDB_stat tree;
static long major_faults;
static bool is_requested[PAGES_MAX];
static size_t requested_count;

static size_t page_of(const void *address)
{
    return ((uintptr_t)address - (uintptr_t)rig.kv->trees.map) / tree.ms_psize;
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
    const void *first = address > rig.kv->trees.map ? address : rig.kv->trees.map;
    for (size_t page = page_of(first); page < page_of((char *)address + size); page++) {
        cr_assert_lt(page, PAGES_MAX);
        requested_count += !is_requested[page];
        is_requested[page] = true;
    }
    return 0;
}

/* Adjacent keys are far apart in `rev`. Records take one row, pieces, or overflow pages too. */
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

static bool is_in_batch(const MDB_val *row_key)
{
    for (size_t i = 0; i < batch.count; i++)
        if ((uint64_t)batch.records[i].mod.main == get_be64(row_key->mv_data))
            return true;
    return false;
}

Test(preload, a_cold_batch_requests_the_pages_of_its_rows_and_no_others)
{
    static bool is_needed[PAGES_MAX];
    MDB_val key, row;
    major_faults++;
    cr_assert_eq(kv_batch_load(view, &rig.arena, &batch), KV_OK);
    for (MDB_cursor_op op = MDB_FIRST; !mdb_cursor_get(view->values, &key, &row, op); op = MDB_NEXT)
        if (is_in_batch(&key))
            is_needed[page_of(key.mv_data)] = is_needed[page_of(row.mv_data)] = true;
    size_t needed_count = 0;
    for (size_t page = 0; page < PAGES_MAX; page++) {
        cr_assert(is_requested[page] || !is_needed[page], "page %zu", page);
        needed_count += is_needed[page];
    }
    size_t per_kernel_page = (size_t)getpagesize() / tree.ms_psize;
    cr_assert_leq(requested_count, (needed_count + tree.ms_branch_pages) * per_kernel_page);
}

Test(preload, a_warm_batch_requests_nothing)
{
    cr_assert_eq(kv_batch_load(view, &rig.arena, &batch), KV_OK);
    cr_assert_eq(requested_count, 0);
}

Test(preload, damaged_pages_never_lead_out_of_the_file)
{
    enum { ROUNDS = 100, AT_FLAGS = 10 };
    struct kv_revision mods[KV_BATCH_MAX];
    struct prng prng = prng_seeded(2);
    int fd;
    cr_assert_eq(mdb_env_get_fd(rig.kv->trees.env, &fd), 0);
    for (size_t i = 0; i < batch.count; i++)
        mods[i] = batch.records[i].mod;
    for (int round = 0; round < ROUNDS; round++) {
        rev_tree_preload(view->txn, rig.kv->trees.map, mods, batch.count);
        cr_assert_gt(requested_count, 0);
        for (size_t page = 0; page < PAGES_MAX; page++) {
            uint64_t noise = prng_next(&prng);
            size_t at = AT_FLAGS + prng_below(&prng, round % 4 ? tree.ms_psize - 32 : 200);
            if (is_requested[page])
                cr_assert_eq(pwrite(fd, &noise, 8, (off_t)(page * tree.ms_psize + at)), 8);
        }
    }
}

/* Tests that a failure inside LMDB counts as damage only if the store is damaged. */
#include <criterion/criterion.h>
#include <dlfcn.h>
#include <unistd.h>

#include "storage/store/write.h"
#include "tests/support/store_rig.h"

static const char value[] = "a value that appears once in the file";
static struct store_rig rig;
static bool is_split_failing;

int mdb_put(MDB_txn *txn, MDB_dbi dbi, MDB_val *key, MDB_val *data, unsigned flags)
{
    static _Thread_local typeof(mdb_put) *real;
    if (real == nullptr)
        real = dlsym(RTLD_NEXT, "mdb_put");
    return is_split_failing ? MDB_PAGE_FULL : real(txn, dbi, key, data, flags);
}

static enum store_err put(const char *key, const char *text, int64_t revision)
{
    struct memtable *memtable = memtable_new(hash_seed_fixed(1));
    struct kv_record record = store_rig_record(slice_of_text(key), slice_of_text(text),
                                               (struct kv_revision){ revision, 0 });
    cr_assert(memtable_insert(memtable, &record));
    struct store_flush flush = store_rig_flush_of(&rig, memtable, nullptr, 0);
    flush.state.revision = revision;
    enum store_err err = store_rig_flush(&rig, &flush);
    memtable_unref(memtable);
    return err;
}

static void setup(void)
{
    store_rig_init(&rig);
    cr_assert_eq(store_rig_open(&rig), STORE_OK, "%s", rig.error.message);
    cr_assert_eq(put("a", value, 2), STORE_OK);
}

static void teardown(void)
{
    store_rig_done(&rig);
}

TestSuite(store_diagnose, .init = setup, .fini = teardown);

static enum store_err failing_flush(void)
{
    struct store_flush flush = store_rig_flush_of(&rig, nullptr, nullptr, 0);
    is_split_failing = true;
    enum store_err err = store_rig_flush(&rig, &flush);
    is_split_failing = false;
    return err;
}

Test(store_diagnose, a_failed_split_in_an_intact_store_is_not_damage)
{
    cr_assert_eq(failing_flush(), STORE_E_INTERNAL);
    store_rig_reopen(&rig);
    cr_assert_eq(put("b", "another value", 3), STORE_OK);
}

Test(store_diagnose, a_failed_split_in_a_damaged_store_is_damage)
{
    int fd;
    cr_assert_eq(mdb_env_get_fd(rig.store->env, &fd), MDB_SUCCESS);
    const char *map = rig.store->map;
    const char *at = memmem(map, (size_t)lseek(fd, 0, SEEK_END), value, strlen(value));
    cr_assert_not_null(at);
    cr_assert_eq(pwrite(fd, "A", 1, at - map), 1);
    cr_assert_eq(failing_flush(), STORE_E_CORRUPT);
}

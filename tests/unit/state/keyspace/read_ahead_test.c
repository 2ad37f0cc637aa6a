#include "state/keyspace/read_ahead.h"

#include <criterion/criterion.h>
#include <fcntl.h>
#include <lmdb.h>
#include <stdio.h>
#include <sys/mman.h>
#include <sys/resource.h>

#include "proto/pb_arena.h"
#include "storage/store/access.h"
#include "storage/store/fault_handler.h"
#include "tests/support/machine_rig.h"

enum { KEYS = 3000 };

static struct machine_rig rig;

static const char *key_of(int i)
{
    char *key = arena_alloc(&rig.arena, 32);
    snprintf(key, 32, "k%05d", i);
    return key;
}

static void setup(void)
{
    machine_rig_init_on_disk(&rig);
    for (int i = 0; i < KEYS; i++)
        cr_assert_eq(machine_rig_put(&rig, make_put(&rig.arena, key_of(i), "v")), ETCD_OK);
    machine_rig_flush(&rig);
}

static void done(void)
{
    machine_rig_done(&rig);
}

TestSuite(read_ahead, .init = setup, .fini = done);

/* Evicts the store's pages from the page cache. */
static void make_cold(void)
{
    MDB_env *env = store_handles(rig.store.store).env;
    MDB_envinfo info;
    int fd;
    cr_assert_eq(mdb_env_info(env, &info), 0);
    cr_assert_eq(mdb_env_get_fd(env, &fd), 0);
    const void *map;
    size_t map_bytes;
    cr_assert(store_fault_handler_find_map(fd, info.me_mapsize, &map, &map_bytes));
    cr_assert_eq(madvise((void *)(uintptr_t)map, map_bytes, MADV_DONTNEED), 0);
    cr_assert_eq(posix_fadvise(fd, 0, 0, POSIX_FADV_DONTNEED), 0);
}

static long major_faults(void)
{
    struct rusage usage;
    cr_assert_eq(getrusage(RUSAGE_THREAD, &usage), 0);
    return usage.ru_majflt;
}

static void read_ahead(const Holdfastpb__Command *command)
{
    struct slice payload;
    struct kv_view *view;
    struct arena scratch;
    arena_init(&scratch, 1 << 20);
    cr_assert(pb_arena_pack(&rig.arena, &command->base, &payload));
    cr_assert_eq(kv_view_open(rig.kv, &view), KV_OK);
    keyspace_read_ahead(view, payload, &scratch);
    kv_view_close(view);
    arena_done(&scratch);
}

/* Returns the number of major page faults that applying the command causes. */
static long faults_to_apply(const Holdfastpb__Command *command)
{
    struct command_reply reply = { .arena = &rig.arena };
    long before = major_faults();
    cr_assert_eq(machine_rig_slice(&rig, command, &reply), MACHINE_OK);
    cr_assert_eq(reply.error, ETCD_OK);
    return major_faults() - before;
}

static Holdfastpb__Command command_of(Holdfastpb__Command__CommandCase which)
{
    Holdfastpb__Command command = HOLDFASTPB__COMMAND__INIT;
    command.command_case = which;
    return command;
}

static Holdfastpb__Command put_of(int i)
{
    Holdfastpb__Command command = command_of(HOLDFASTPB__COMMAND__COMMAND_PUT);
    command.put = make_put(&rig.arena, key_of(i), "new");
    command.put->prev_kv = true;
    return command;
}

static Holdfastpb__Command delete_of(int i)
{
    Holdfastpb__Command command = command_of(HOLDFASTPB__COMMAND__COMMAND_DELETE_RANGE);
    command.delete_range = make_delete(&rig.arena, key_of(i), key_of(i + 300));
    return command;
}

/* Key i exists, so the success branch runs. */
static Holdfastpb__Command txn_of(int i)
{
    Holdfastpb__Command command = command_of(HOLDFASTPB__COMMAND__COMMAND_TXN);
    make_txn *txn = make_txn_empty(&rig.arena);
    make_if(&rig.arena, txn, key_of(i), ETCDSERVERPB__COMPARE__COMPARE_TARGET__VERSION,
            ETCDSERVERPB__COMPARE__COMPARE_RESULT__GREATER);
    make_then(&rig.arena, txn, make_op_put(&rig.arena, key_of(i + 500), "new"));
    make_then(&rig.arena, txn, make_op_delete(&rig.arena, key_of(i + 900), NULL));
    command.txn = txn;
    return command;
}

static Holdfastpb__Command delete_with_values_of(int i)
{
    Holdfastpb__Command command = delete_of(i + 310);
    command.delete_range->prev_kv = true;
    return command;
}

static Holdfastpb__Command value_compare_of(int i)
{
    Holdfastpb__Command command = command_of(HOLDFASTPB__COMMAND__COMMAND_TXN);
    command.txn = make_txn_empty(&rig.arena);
    make_if(&rig.arena, command.txn, key_of(i + 700), ETCDSERVERPB__COMPARE__COMPARE_TARGET__VALUE,
            ETCDSERVERPB__COMPARE__COMPARE_RESULT__EQUAL);
    return command;
}

static Holdfastpb__Command range_after_failure_of(int i)
{
    Holdfastpb__Command command = txn_of(i + KEYS);
    make_else(&rig.arena, command.txn, make_op_range(&rig.arena, key_of(i + 800), NULL));
    return command;
}

Test(read_ahead, a_command_that_was_read_ahead_applies_without_page_faults)
{
    const struct {
        const char *what;
        Holdfastpb__Command (*make)(int i);
    } rows[] = {
        { "a put", put_of },
        { "a delete", delete_of },
        { "a transaction", txn_of },
        { "previous values", delete_with_values_of },
        { "a value compare", value_compare_of },
        { "a range", range_after_failure_of },
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        Holdfastpb__Command first = rows[i].make(100);
        make_cold();
        if (faults_to_apply(&first) == 0)
            cr_skip_test("this filesystem keeps its files in memory");
        Holdfastpb__Command second = rows[i].make(2000);
        make_cold();
        read_ahead(&second);
        cr_assert_eq(faults_to_apply(&second), 0, "%s", rows[i].what);
    }
}

static bool is_verified(const Holdfastpb__Command *command)
{
    struct slice payload;
    struct kv_view *view;
    struct arena scratch;
    arena_init(&scratch, 1 << 20);
    cr_assert(pb_arena_pack(&rig.arena, &command->base, &payload));
    cr_assert_eq(kv_view_open(rig.kv, &view), KV_OK);
    bool is_intact = keyspace_verify_ahead(view, payload, &scratch);
    kv_view_close(view);
    arena_done(&scratch);
    return is_intact;
}

Test(read_ahead, a_command_that_exceeds_the_limits_is_not_verified)
{
    Holdfastpb__Command command = command_of(HOLDFASTPB__COMMAND__COMMAND_TXN);
    command.txn = make_txn_empty(&rig.arena);
    for (int keys = KEYS; keys < VERIFY_AHEAD_KEYS_MAX + KEYS; keys += KEYS) {
        make_else(&rig.arena, command.txn, make_op_range(&rig.arena, key_of(0), key_of(KEYS)));
        cr_assert_eq(is_verified(&command), keys < VERIFY_AHEAD_KEYS_MAX, "%d keys", keys);
    }
}

Test(read_ahead, tolerates_any_payload)
{
    struct kv_view *view;
    struct arena scratch;
    struct machine_state before = *machine_state(rig.machine);
    arena_init(&scratch, 1 << 20);
    cr_assert_eq(kv_view_open(rig.kv, &view), KV_OK);
    keyspace_read_ahead(view, slice_of_text("no command"), &scratch);
    keyspace_read_ahead(view, slice_of(NULL, 0), &scratch);
    kv_view_close(view);
    arena_done(&scratch);
    cr_assert_eq(memcmp(&before, machine_state(rig.machine), sizeof before), 0);
}

/* Flips bits anywhere in LMDB's file, running each case in a child process. Whatever happens to the
 * pages, a read either returns the row that was written or fails with STORE_E_CORRUPT, and if LMDB
 * itself crashes, the fault handler saves a repair marker. (A page with a damaged row count can
 * hide rows; comparing state hashes between members detects that.) */
#include <criterion/criterion.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/assert.h"
#include "base/bytes.h"
#include "storage/store/access.h"
#include "storage/store/fault_handler.h"
#include "storage/store/scrub.h"
#include "storage/tree/key.h"
#include "storage/tree/rev.h"
#include "tests/support/snapshot_rig.h"
#include "tests/support/store_model.h"

enum { INTACT = 50, CORRUPT = 51, MARKED = 52, WRONG = 53, OTHER_ERROR = 54, OUTCOMES = 5 };
enum { ENTRIES = 30, RUNS = 300, CPU_S_MAX = 60 };

static struct store_rig rig;
static struct store_model model;
static struct raft_entry entries[ENTRIES];
static uint8_t *file;
static size_t file_bytes;
static char file_path[2 * STORE_RIG_PATH_BYTES];

static void file_get(void)
{
    IGNORE(snprintf(file_path, sizeof file_path, "%s/db", rig.path) < 0, "it fits");
    int fd = open(file_path, O_RDONLY | O_CLOEXEC);
    struct stat stat;
    cr_assert_eq(fstat(fd, &stat), 0);
    file_bytes = (size_t)stat.st_size;
    free(file);
    file = malloc(file_bytes);
    cr_assert_eq(read(fd, file, file_bytes), (ssize_t)file_bytes);
    close(fd);
}

static void setup(void)
{
    store_rig_init(&rig);
    store_model_init(&model, 11);
    cr_assert_eq(store_rig_open(&rig), STORE_OK);
    struct memtable *memtable = memtable_new(hash_seed_fixed(1));
    for (int i = 0; i < 150; i++)
        store_model_change(&model, memtable);
    for (uint64_t i = 0; i < ENTRIES; i++)
        entries[i] = store_rig_entry((struct raft_pos){ .term = 1, .index = i + 1 }, 3000);
    struct store_flush flush = store_rig_flush_of(&rig, memtable, entries, ENTRIES);
    flush.state.revision = model.revision;
    cr_assert_eq(store_rig_flush(&rig, &flush), STORE_OK);
    memtable_unref(memtable);
    store_rig_close(&rig);
    file_get();
}

static void teardown(void)
{
    for (uint64_t i = 0; i < ENTRIES; i++)
        block_unref(entries[i].block);
    free(file);
    store_model_done(&model);
    store_rig_done(&rig);
}

TestSuite(store_damage, .init = setup, .fini = teardown);

static void file_put(void)
{
    int fd = open(file_path, O_WRONLY | O_TRUNC | O_CLOEXEC);
    ASSERT(write(fd, file, file_bytes) == (ssize_t)file_bytes);
    close(fd);
}

/* ---- in the child ---- */

static void on_fault(enum store_fault fault)
{
    _exit(fault == STORE_FAULT_MARKED ? MARKED : OTHER_ERROR);
}

static void exit_unless_ok(enum store_err err)
{
    if (err != STORE_OK)
        _exit(err == STORE_E_CORRUPT || err == STORE_E_VERSION ? CORRUPT : OTHER_ERROR);
}

static const struct kv_record *model_find(struct kv_revision mod)
{
    for (size_t i = 0; i < model.record_count; i++)
        if (model.records[i].mod.main == mod.main && model.records[i].mod.sub == mod.sub)
            return &model.records[i];
    return NULL;
}

static void record_check(const struct kv_record *got, bool has_value)
{
    const struct kv_record *expected = model_find(got->mod);
    if (expected == NULL || !slice_equal(got->key, expected->key) ||
        got->checksum != expected->checksum || got->version != expected->version ||
        got->tombstone != expected->tombstone ||
        (has_value && !slice_equal(got->value, expected->value)))
        _exit(WRONG);
}

static void revs_walk(MDB_txn *txn, MDB_dbi dbi, struct arena *arena)
{
    struct kv_revision at = { 0 };
    for (;;) {
        struct kv_record record;
        bool found;
        arena_reset(arena);
        exit_unless_ok(rev_tree_next(txn, dbi, at, arena, &record, &found));
        if (!found)
            return;
        record_check(&record, true);
        if (record.mod.main < at.main)
            _exit(CORRUPT); /* the tree is out of order */
        at = (struct kv_revision){ record.mod.main, record.mod.sub + 1 };
    }
}

static void keys_walk(MDB_txn *txn, MDB_dbi dbi)
{
    struct key_tree_cursor *cursor;
    struct kv_record record;
    bool found;
    exit_unless_ok(key_tree_cursor_open(txn, dbi, model.revision, true, &cursor));
    exit_unless_ok(key_tree_cursor_seek(cursor, slice_of(NULL, 0), &record, &found));
    for (size_t i = 0; found; i++) {
        record_check(&record, false);
        if (i > 4 * model.record_count)
            _exit(CORRUPT); /* the cursor is in a cycle */
        exit_unless_ok(key_tree_cursor_next(cursor, &record, &found));
    }
}

static void log_read(void)
{
    struct raft_entry got[ENTRIES];
    size_t count;
    struct block *block;
    exit_unless_ok(store_log_read(rig.store, 1, UINT32_MAX, got, ENTRIES, &count, &block));
    for (size_t i = 0; i < count; i++)
        if (!slice_equal(got[i].bytes, entries[i].bytes))
            _exit(WRONG);
}

static enum store_err change_more(uint64_t log_keep_index)
{
    struct memtable *memtable = memtable_new(hash_seed_fixed(1));
    for (int i = 0; i < 30; i++)
        store_model_change(&model, memtable);
    struct store_flush flush = store_rig_flush_of(&rig, memtable, NULL, 0);
    flush.state.revision = model.revision;
    flush.state.compact_revision = model.revision - 5;
    flush.log_keep_index = log_keep_index;
    enum store_err err = store_rig_flush(&rig, &flush);
    memtable_unref(memtable);
    return err;
}

static bool scrubs; /* instead of reading the rows itself */

static void scrub_run(void)
{
    struct store_scrub scrub = { .phase = STORE_SCRUB_RECORDS };
    while (scrub.phase != STORE_SCRUB_COMPLETE)
        exit_unless_ok(store_scrub_step(rig.store, &scrub, 20000));
    store_scrub_done(&scrub);
}

static _Noreturn void child(bool writes)
{
    IGNORE(freopen("/dev/null", "w", stderr) == NULL, "that only adds noise");
    /* Detect infinite loops by CPU time, which does not depend on the machine's load. */
    cr_assert_eq(setrlimit(RLIMIT_CPU, &(struct rlimit){ CPU_S_MAX, CPU_S_MAX }), 0);
    int dir_fd = open(snapshot_rig_dir(&rig), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    const struct store_fault_handler_options options = { .dir_fd = dir_fd, .on_fault = on_fault };
    if (!store_fault_handler_install(&options))
        _exit(OTHER_ERROR);
    exit_unless_ok(store_rig_open(&rig));
    if (scrubs) {
        scrub_run();
        _exit(INTACT);
    }
    MDB_txn *txn;
    struct arena arena;
    struct store_handles handles = store_handles(rig.store);
    arena_init(&arena, 1 << 28);
    exit_unless_ok(store_err_of_mdb(mdb_txn_begin(handles.env, NULL, MDB_RDONLY, &txn)));
    revs_walk(txn, handles.rev, &arena);
    keys_walk(txn, handles.key);
    log_read();
    mdb_txn_abort(txn);
    if (writes)
        exit_unless_ok(change_more(20));
    _exit(INTACT);
}

/* ---- the runs ---- */

static int outcome_of(bool writes)
{
    pid_t pid = fork();
    if (pid == 0)
        child(writes);
    int status;
    cr_assert_eq(waitpid(pid, &status, 0), pid);
    cr_assert(WIFEXITED(status), "signal %d", WTERMSIG(status));
    return WEXITSTATUS(status);
}

static void runs(uint64_t seed, bool writes, bool anywhere)
{
    struct prng prng = prng_seeded(seed);
    size_t seen[OUTCOMES] = { 0 };
    for (int i = 0; i < RUNS; i++) {
        /* Flip either any byte or one in a page header, where damage matters most. */
        size_t page = prng_below(&prng, file_bytes / 4096);
        size_t at = page * 4096 + prng_below(&prng, anywhere ? 4096 : 64);
        uint8_t mask = (uint8_t)(1u << prng_below(&prng, 8));
        file[at] ^= mask;
        file_put();
        int outcome = outcome_of(writes);
#ifdef __SANITIZE_ADDRESS__
        if (writes && outcome == 1)
            outcome = MARKED; /* the sanitizer reports LMDB's heap corruption first */
#endif
        cr_assert(outcome >= INTACT && outcome < INTACT + OUTCOMES, "exit %d at %zu", outcome, at);
        cr_assert_neq(outcome, WRONG, "byte %zu, mask %02x", at, mask);
        cr_assert_neq(outcome, OTHER_ERROR, "byte %zu, mask %02x", at, mask);
        seen[outcome - INTACT]++;
        file[at] ^= mask;
    }
    cr_assert_gt(seen[CORRUPT - INTACT], RUNS / 20);
}

Test(store_damage, slow_bit_flips_never_yield_wrong_data)
{
    file_put();
    cr_assert_eq(outcome_of(true), INTACT);
    runs(1, false, true);
}

/* Page headers are left alone, because a damaged row count can hide rows from any reader. */
Test(store_damage, slow_a_scrub_finds_the_bit_flips_that_reads_find)
{
    struct prng prng = prng_seeded(4);
    for (int i = 0; i < RUNS; i++) {
        size_t at = prng_below(&prng, file_bytes / 4096) * 4096 + 2048 + prng_below(&prng, 2048);
        file[at] ^= 1;
        file_put();
        scrubs = false;
        bool reads_fail = outcome_of(false) != INTACT;
        scrubs = true;
        int outcome = outcome_of(false);
        cr_assert(outcome == CORRUPT || outcome == MARKED || (outcome == INTACT && !reads_fail),
                  "exit %d at %zu", outcome, at);
        file[at] ^= 1;
    }
}

Test(store_damage, slow_damaged_page_headers_never_yield_wrong_data)
{
    runs(2, false, false);
}

Test(store_damage, slow_write_reports_damage_or_marks_the_store_lost)
{
    runs(3, true, false);
}

/* Returns the location of a free page number in an LMDB 0.9 file (see MDB_page, MDB_meta and MDB_db
 * in mdb.c). The newest meta page has the root of the free list, whose first row ends with such a
 * number. */
static uint8_t *free_page_find(void)
{
    enum { META_FREE_ROOT = 80, META_TXN = 144, PAGE_NODES = 16, NODE_HEADER = 8, TXN_BYTES = 8 };
    uint8_t *metas[] = { file, file + 4096 };
    bool second = get_le64(metas[1] + META_TXN) > get_le64(metas[0] + META_TXN);
    uint64_t root = get_le64(metas[second] + META_FREE_ROOT);
    cr_assert_lt(root, file_bytes / 4096);
    uint8_t *node = file + root * 4096 + get_le16(file + root * 4096 + PAGE_NODES);
    uint8_t *list = node + NODE_HEADER + TXN_BYTES;
    uint64_t count = get_le64(list);
    cr_assert(count > 0 && count < 500, "%lu", (unsigned long)count);
    return list + 8 * count;
}

Test(store_damage, out_of_range_free_page_is_corruption)
{
    cr_assert_eq(store_rig_open(&rig), STORE_OK);
    for (int i = 0; i < 3; i++)
        cr_assert_eq(change_more(1), STORE_OK);
    store_rig_close(&rig);
    file_get();
    uint8_t *page = free_page_find();
    put_le64(page, ~get_le64(page));
    file_put();
    int outcome = outcome_of(true);
    cr_assert_eq(outcome, CORRUPT, "exit %d", outcome);
}

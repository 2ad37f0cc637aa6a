/* Makes LMDB's writes and syncs fail or kill the process, one at a time, then reopens the store and
 * repeats the flush. */
#include <criterion/criterion.h>
#include <errno.h>
#include <signal.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/assert.h"
#include "storage/snapshot/switch.h"
#include "storage/store/access.h"
#include "storage/store/meta.h"
#include "tests/support/snapshot_rig.h"
#include "tests/support/store_model.h"
#include "tests/unit/storage/disk_calls.h"

enum fault { FAULT_NONE, FAULT_KILL, FAULT_FAIL };

static enum fault fault;
static int fault_errno;
static uint64_t calls_left; /* until the fault fires */
static uint64_t calls_made;

static bool fault_fires(struct disk_call)
{
    calls_made++;
    if (fault == FAULT_NONE || calls_left-- > 0)
        return false;
    if (fault == FAULT_KILL)
        raise(SIGKILL);
    fault = FAULT_NONE;
    errno = fault_errno;
    return true;
}

static struct store_rig rig;
static struct store_model model;
static struct store_model compacted; /* the model after compaction */
static struct memtable *base;
static struct memtable *more;
static struct raft_entry entries[40];
static int64_t base_revision;
static int64_t compact_revision;

enum { BASE_ENTRIES = 20, ENTRIES = sizeof entries / sizeof entries[0] };

static void setup(void)
{
    store_rig_init(&rig);
    disk_calls_watch(fault_fires);
    store_model_init(&model, 23);
    base = memtable_new(hash_seed_fixed(1));
    for (int i = 0; i < 40; i++)
        store_model_change(&model, base);
    for (int i = 1; i <= BASE_ENTRIES; i++)
        rows_model_change(&model.rows, base, i);
    base_revision = model.revision;
    more = memtable_new(hash_seed_fixed(1));
    for (int i = 0; i < 40; i++)
        store_model_change(&model, more);
    for (int i = BASE_ENTRIES + 1; i <= ENTRIES; i++)
        rows_model_change(&model.rows, more, i);
    compact_revision = model.revision - 10;
    compacted = model;
    store_model_compact(&compacted, compact_revision);
    for (uint64_t i = 0; i < ENTRIES; i++)
        entries[i] = store_rig_entry((struct raft_pos){ .term = 1 + i / 7, .index = i + 1 }, 3000);
}

static void teardown(void)
{
    for (uint64_t i = 0; i < ENTRIES; i++)
        block_unref(entries[i].block);
    memtable_unref(base);
    memtable_unref(more);
    store_model_done(&model); /* `compacted` shares its memory */
    store_rig_done(&rig);
}

TestSuite(store_fault, .init = setup, .fini = teardown);

/* Creates a store with the contents that precede the fault. */
static void store_create(void)
{
    store_rig_done(&rig);
    store_rig_init(&rig);
    rig.options.dirty_bytes_max = 64 << 10;
    cr_assert_eq(store_rig_open(&rig), STORE_OK, "%s", rig.error.message);
    struct store_flush flush = store_rig_flush_of(&rig, base, entries, BASE_ENTRIES);
    flush.state.revision = base_revision;
    cr_assert_eq(store_rig_flush(&rig, &flush), STORE_OK);
    store_model_expect(&model, &rig);
}

/* Runs the work that the fault interrupts: a flush of keys and entries, a trim and a compaction. */
static enum store_err rest_write(void)
{
    bool is_flushed = store_published(rig.store)->applied.index == ENTRIES;
    struct store_flush flush =
        store_rig_flush_of(&rig, is_flushed ? NULL : more, &entries[BASE_ENTRIES],
                           is_flushed ? 0 : ENTRIES - BASE_ENTRIES);
    flush.state.applied = entries[ENTRIES - 1].pos;
    flush.state.revision = model.revision;
    flush.state.compact_revision = compact_revision;
    flush.log_keep_index = 11;
    return store_rig_flush(&rig, &flush);
}

static uint64_t next_layer_id(void)
{
    MDB_txn *txn;
    MDB_dbi dbi;
    struct arena arena;
    struct store_meta meta;
    arena_init(&arena, 1 << 20);
    cr_assert_eq(mdb_txn_begin(store_handles(rig.store).env, NULL, MDB_RDONLY, &txn), 0);
    cr_assert_eq(mdb_dbi_open(txn, "meta", 0, &dbi), 0);
    cr_assert_eq(store_meta_get(txn, dbi, &arena, &meta), STORE_OK);
    mdb_txn_abort(txn);
    arena_done(&arena);
    return meta.next_layer_id;
}

/* Checks that the store has either the complete old state or the complete new one (I3). Returns
 * true for the new one. */
static bool old_or_new_expect(uint64_t call)
{
    const struct store_state *state = store_published(rig.store);
    bool is_new = state->applied.index == ENTRIES;
    cr_assert_eq(state->revision, is_new ? model.revision : base_revision, "call %zu", call);
    cr_assert_eq(state->applied.index, is_new ? ENTRIES : BASE_ENTRIES);
    cr_assert_eq(state->compact_revision, is_new ? compact_revision : 0);
    cr_assert_eq(state->log_start.index, is_new ? 10 : 0);
    if (!is_new)
        store_model_expect(&model, &rig);
    return is_new;
}

static void rest_expect(uint64_t call)
{
    uint64_t layer_id = next_layer_id();
    cr_assert_eq(rest_write(), STORE_OK, "call %zu", call);
    cr_assert_geq(next_layer_id(), layer_id);
    store_model_expect(&compacted, &rig);
    store_rig_reopen(&rig);
    store_model_expect(&compacted, &rig);
    struct raft_entry got[ENTRIES];
    size_t count;
    struct block *block;
    cr_assert_eq(store_log_read(rig.store, 11, UINT32_MAX, got, ENTRIES, &count, &block), STORE_OK);
    cr_assert_eq(count, ENTRIES - 10);
    block_unref(block);
}

/* Returns the number of calls in a run without faults. */
static uint64_t calls_count(void)
{
    store_create();
    uint64_t before = calls_made;
    cr_assert_eq(rest_write(), STORE_OK);
    return calls_made - before;
}

enum { STEP = 3 };

static void failures_expect(int code, enum store_err err)
{
    uint64_t calls = calls_count();
    cr_assert_gt(calls, 60, "many transactions");
    for (uint64_t call = 0; call < calls; call += STEP) {
        store_create();
        fault = FAULT_FAIL;
        fault_errno = code;
        calls_left = call;
        cr_assert_eq(rest_write(), err, "call %zu of %zu", call, calls);
        cr_assert_eq(fault, FAULT_NONE);
        cr_assert_eq(store_published(rig.store)->revision, base_revision);
        uint64_t before = calls_made;
        cr_assert_eq(rest_write(), err, "the failure is permanent");
        cr_assert_eq(calls_made, before, "nothing may be written after a failure (I6)");
        store_rig_reopen(&rig);
        old_or_new_expect(call);
        rest_expect(call);
    }
}

Test(store_fault, slow_write_or_sync_failure_is_permanent)
{
    failures_expect(EIO, STORE_E_IO);
}

Test(store_fault, slow_full_disk_failure_is_permanent)
{
    failures_expect(ENOSPC, STORE_E_NOSPACE);
}

Test(store_fault, slow_kill_leaves_the_old_or_the_new_state)
{
    uint64_t calls = calls_count();
    unsigned seen[2] = { 0 };
    for (uint64_t call = 0; call < calls; call += STEP) {
        store_create();
        store_rig_close(&rig);
        pid_t child = fork();
        if (child == 0) {
            if (store_rig_open(&rig) != STORE_OK)
                _exit(1);
            fault = FAULT_KILL;
            calls_left = call;
            IGNORE(rest_write(), "it does not return");
            _exit(2);
        }
        int status;
        cr_assert_eq(waitpid(child, &status, 0), child);
        cr_assert(WIFSIGNALED(status) && WTERMSIG(status) == SIGKILL, "call %zu", call);
        cr_assert_eq(store_rig_open(&rig), STORE_OK, "%s", rig.error.message);
        seen[old_or_new_expect(call)]++;
        rest_expect(call);
    }
    cr_assert_gt(seen[false], 5);
    cr_assert_gt(seen[true], 5, "the compaction must be interrupted too");
}

/* A write error in a snapshot sink is reported, is permanent, and leaves no files behind. */
Test(store_fault, snapshot_is_abandoned_after_a_write_error)
{
    store_create();
    struct store_rig to;
    uint64_t fired_count = 0;
    for (uint64_t call = 0;; call++) {
        store_rig_init(&to);
        to.options.dirty_bytes_max = 64 << 10;
        struct snapshot_source *source = snapshot_rig_source(&rig, 20000);
        struct snapshot_sink *sink = snapshot_rig_sink(&to, 20000);
        fault = FAULT_FAIL;
        fault_errno = call % 2 ? ENOSPC : EIO;
        calls_left = call * STEP;
        struct snapshot_add add = { .err = SNAPSHOT_OK };
        for (uint64_t seq = 0; add.err == SNAPSHOT_OK && !add.complete; seq++) {
            struct snapshot_read read = snapshot_rig_read(source, seq);
            cr_assert_eq(read.err, SNAPSHOT_OK);
            add = snapshot_rig_add(sink, read.chunk);
            block_unref(read.block);
        }
        bool fired = fault == FAULT_NONE;
        fault = FAULT_NONE;
        cr_assert_eq(add.err, !fired ? SNAPSHOT_OK : call % 2 ? SNAPSHOT_E_NOSPACE : SNAPSHOT_E_IO);
        if (fired)
            cr_assert_eq(snapshot_rig_add(sink, slice_of(NULL, 0)).err, add.err, "permanent");
        snapshot_source_close(source);
        snapshot_rig_end(sink, true);
        cr_assert_eq(snapshot_rig_has(&to, "store.new"), !fired);
        cr_assert_eq(store_quarantine(snapshot_rig_dir(&to)), STORE_OK);
        snapshot_rig_clear(&to);
        store_rig_done(&to);
        fired_count += fired;
        if (!fired)
            break;
    }
    cr_assert_gt(fired_count, 5);
}

/* A new store has either nothing or its complete first transaction. */
Test(store_fault, store_creation_is_atomic)
{
    for (uint64_t call = 0;; call++) {
        store_rig_done(&rig);
        store_rig_init(&rig);
        fault = FAULT_FAIL;
        fault_errno = EIO;
        calls_left = call;
        enum store_err err = store_rig_open(&rig);
        bool fired = fault == FAULT_NONE;
        fault = FAULT_NONE;
        if (!fired)
            break;
        cr_assert_eq(err, STORE_E_IO, "call %zu", call);
        cr_assert_eq(store_rig_open(&rig), STORE_OK, "%s", rig.error.message);
        cr_assert_eq(rig.state.revision, 1);
    }
}

/* Tests startup recovery from each state that a snapshot install can leave, and a kill before each
 * filesystem call. The functions below override those of the C library. */
#include <criterion/criterion.h>
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/assert.h"
#include "storage/snapshot/switch.h"
#include "storage/store/access.h"
#include "tests/support/journal_rig.h"
#include "tests/support/snapshot_rig.h"

static bool is_armed;
static uint64_t calls_left; /* until the fault fires */
static int fault_errno;     /* 0: kill the process */

static bool fault_fires(void)
{
    if (!is_armed || calls_left-- > 0)
        return false;
    if (fault_errno == 0)
        raise(SIGKILL);
    is_armed = false;
    errno = fault_errno;
    return true;
}

/* Whether a name has changed since the last sync, and whether any name changed before the previous
 * change was durable. */
static bool dir_is_dirty;
static bool changed_before_sync;

static void mark_dir_dirty(void)
{
    changed_before_sync = changed_before_sync || dir_is_dirty;
    dir_is_dirty = true;
}

int rename(const char *from, const char *to)
{
    mark_dir_dirty();
    return fault_fires() ? -1 : (int)syscall(SYS_renameat2, AT_FDCWD, from, AT_FDCWD, to, 0);
}

int rmdir(const char *path)
{
    mark_dir_dirty();
    return fault_fires() ? -1 : (int)syscall(SYS_unlinkat, AT_FDCWD, path, AT_REMOVEDIR);
}

int unlinkat(int dir_fd, const char *name, int flags)
{
    return fault_fires() ? -1 : (int)syscall(SYS_unlinkat, dir_fd, name, flags);
}

int fsync(int fd)
{
    dir_is_dirty = false;
    return fault_fires() ? -1 : (int)syscall(SYS_fsync, fd);
}

static struct store_rig rig;
static struct journal_rig *journal;
static char store_path[STORE_RIG_PATH_BYTES];
static const struct raft_pos snapshot_pos = { .term = 1, .index = 9 };

static void setup(void)
{
    is_armed = false;
    store_rig_init(&rig);
    memcpy(store_path, rig.path, sizeof store_path);
    journal = journal_rig_new(1);
}

static void teardown(void)
{
    journal_rig_free(journal);
    snapshot_rig_clear(&rig);
    store_rig_done(&rig);
}

TestSuite(store_switch, .init = setup, .fini = teardown);

/* Creates an environment with this name and this many published entries. */
static void environment_create(const char *name, uint64_t applied)
{
    int size = snprintf(rig.path, sizeof rig.path, "%s/%s", snapshot_rig_dir(&rig), name);
    cr_assert(size > 0 && (size_t)size < sizeof rig.path);
    cr_assert_eq(store_rig_open(&rig), STORE_OK, "%s", rig.error.message);
    struct raft_entry entries[16];
    for (uint64_t i = 0; i < applied; i++)
        entries[i] = store_rig_entry((struct raft_pos){ .term = 1, .index = i + 1 }, 50);
    struct store_flush flush = store_rig_flush_of(&rig, NULL, entries, applied);
    if (applied > 0)
        cr_assert_eq(store_rig_flush(&rig, &flush), STORE_OK);
    for (uint64_t i = 0; i < applied; i++)
        block_unref(entries[i].block);
    store_rig_close(&rig);
    memcpy(rig.path, store_path, sizeof rig.path);
}

/* Creates a journal whose newest reset is `reset`, or that has none if its index is 0. */
static void journal_create(struct raft_pos reset)
{
    cr_assert_eq(journal_rig_open(journal), JOURNAL_OK);
    journal_rig_append(journal, 3, 100);
    if (reset.index > 0)
        journal_rig_write_now(journal, &(struct journal_rig_batch){ .hard = { .term = 2 },
                                                                    .prev_index = reset.index,
                                                                    .reset = JOURNAL_RESET_DROP,
                                                                    .reset_pos = reset });
    journal_rig_close(journal);
}

static enum store_err recover(enum store_switch_outcome *ret_outcome)
{
    struct store_options options = rig.options;
    options.path = rig.path;
    options.io = &rig.io.io;
    return store_switch_recover(snapshot_rig_dir(&rig), &options, &journal->options, ret_outcome);
}

/* Checks that the store publishes `applied`, and that no new or old store remains. */
static void store_expect(uint64_t applied)
{
    cr_assert_not(snapshot_rig_has(&rig, STORE_DIR_NEW));
    cr_assert_not(snapshot_rig_has(&rig, STORE_DIR_OLD));
    cr_assert_eq(store_rig_open(&rig), STORE_OK, "%s", rig.error.message);
    cr_assert_eq(rig.state.applied.index, applied);
    store_rig_close(&rig);
}

enum { NONE = -1 };

Test(store_switch, recovers_from_each_intermediate_state)
{
    static const struct {
        const char *what;
        int store, fresh, old; /* applied index of each; NONE: absent */
        struct raft_pos reset;
        enum store_switch_outcome outcome;
        uint64_t applied;
    } cases[] = {
        { "empty directory", NONE, NONE, NONE, { 0 }, STORE_SWITCH_NONE, 0 },
        { "no snapshot", 3, NONE, NONE, { 0 }, STORE_SWITCH_NONE, 3 },
        { "incomplete snapshot", 3, 0, NONE, { 0 }, STORE_SWITCH_DISCARDED, 3 },
        { "before the reset", 3, 9, NONE, { 0 }, STORE_SWITCH_DISCARDED, 3 },
        { "after the reset", 3, 9, NONE, { 1, 9 }, STORE_SWITCH_FINISHED, 9 },
        { "incomplete snapshot after an old reset",
          3,
          0,
          NONE,
          { 1, 2 },
          STORE_SWITCH_DISCARDED,
          3 },
        { "before its own reset", 3, 9, NONE, { 1, 8 }, STORE_SWITCH_DISCARDED, 3 },
        { "reset with a different term", 3, 9, NONE, { 2, 9 }, STORE_SWITCH_DISCARDED, 3 },
        { "during the switch", NONE, 9, 3, { 1, 9 }, STORE_SWITCH_FINISHED, 9 },
        { "old store is restored", NONE, 9, 3, { 0 }, STORE_SWITCH_DISCARDED, 3 },
        { "old store is left over", 9, NONE, 3, { 1, 9 }, STORE_SWITCH_NONE, 9 },
        { "done", 9, NONE, NONE, { 1, 9 }, STORE_SWITCH_NONE, 9 },
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        teardown();
        setup();
        if (cases[i].store != NONE)
            environment_create(STORE_DIR, (uint64_t)cases[i].store);
        if (cases[i].fresh != NONE)
            environment_create(STORE_DIR_NEW, (uint64_t)cases[i].fresh);
        if (cases[i].old != NONE)
            environment_create(STORE_DIR_OLD, (uint64_t)cases[i].old);
        journal_create(cases[i].reset);
        enum store_switch_outcome outcome;
        cr_assert_eq(recover(&outcome), STORE_OK, "%s", cases[i].what);
        cr_assert_eq(outcome, cases[i].outcome, "%s: %d", cases[i].what, outcome);
        store_expect(cases[i].applied);
        cr_assert_eq(recover(&outcome), STORE_OK);
        cr_assert_eq(outcome, STORE_SWITCH_NONE, "%s: a second recovery must do nothing",
                     cases[i].what);
    }
}

static void install_prepare(void)
{
    teardown();
    setup();
    environment_create(STORE_DIR, 3);
    environment_create(STORE_DIR_NEW, 9);
    journal_create(snapshot_pos);
}

/* Kills the switch before each of its calls, and then kills recovery in the same way. */
Test(store_switch, kill_at_any_call_ends_with_the_new_store)
{
    uint64_t kills = 0;
    for (uint64_t call = 0;; call++) {
        install_prepare();
        pid_t child = fork();
        if (child == 0) {
            is_armed = true;
            calls_left = call;
            _exit(store_switch(snapshot_rig_dir(&rig)) == STORE_OK ? 0 : 1);
        }
        int status;
        cr_assert_eq(waitpid(child, &status, 0), child);
        cr_assert(WIFSIGNALED(status) || WEXITSTATUS(status) == 0);
        bool was_killed = WIFSIGNALED(status);
        enum store_switch_outcome outcome;
        child = fork();
        if (child == 0) {
            is_armed = true;
            calls_left = call;
            _exit(recover(&outcome) == STORE_OK ? 0 : 1);
        }
        cr_assert_eq(waitpid(child, &status, 0), child);
        cr_assert_eq(recover(&outcome), STORE_OK);
        store_expect(9);
        kills += was_killed;
        if (!was_killed)
            break;
    }
    cr_assert_geq(kills, 6);
}

/* A power cut could lose an unsynced rename but keep a later one. */
Test(store_switch, each_rename_is_durable_before_the_next)
{
    install_prepare();
    dir_is_dirty = changed_before_sync = false;
    cr_assert_eq(store_switch(snapshot_rig_dir(&rig)), STORE_OK);
    cr_assert_not(changed_before_sync);
    cr_assert_not(dir_is_dirty);
    store_expect(9);
}

Test(store_switch, reports_io_errors)
{
    for (uint64_t call = 0; call < 6; call++) {
        install_prepare();
        is_armed = true;
        calls_left = call;
        fault_errno = call % 2 ? ENOSPC : EIO;
        enum store_err err = store_switch(snapshot_rig_dir(&rig));
        cr_assert_eq(err, call % 2 ? STORE_E_NOSPACE : STORE_E_IO, "call %lu", call);
        is_armed = false;
        fault_errno = 0;
        enum store_switch_outcome outcome;
        cr_assert_eq(recover(&outcome), STORE_OK);
        store_expect(9);
    }
}

/* If the snapshot is damaged after its reset, the old store stays, and the journal reports
 * corruption because the reset's snapshot is missing. */
Test(store_switch, damaged_snapshot_is_discarded)
{
    install_prepare();
    char path[2 * STORE_RIG_PATH_BYTES];
    IGNORE(snprintf(path, sizeof path, "%s/store.new/db", snapshot_rig_dir(&rig)) < 0, "fits");
    int fd = open(path, O_RDWR | O_CLOEXEC);
    cr_assert_geq(fd, 0);
    uint8_t zeros[8192] = { 0 };
    cr_assert_eq(pwrite(fd, zeros, sizeof zeros, 0), (ssize_t)sizeof zeros);
    close(fd);
    enum store_switch_outcome outcome;
    cr_assert_eq(recover(&outcome), STORE_OK);
    cr_assert_eq(outcome, STORE_SWITCH_DISCARDED);
    store_expect(3);
    journal->flushed = (struct raft_pos){ .term = 1, .index = 3 };
    journal->snapshot = (struct raft_pos){ 0 };
    cr_assert_eq(journal_rig_open(journal), JOURNAL_E_CORRUPT);
}

/* Opening the journal will report the problem. Until then, nothing is discarded. */
Test(store_switch, changes_nothing_if_the_journal_is_foreign_or_unreadable)
{
    install_prepare();
    journal->options.cluster_id++;
    enum store_switch_outcome outcome;
    cr_assert_eq(recover(&outcome), STORE_OK);
    cr_assert_eq(outcome, STORE_SWITCH_NONE);
    cr_assert(snapshot_rig_has(&rig, STORE_DIR_NEW));
    journal->options.cluster_id--;
    fake_io_fail(journal->fake, FAKE_IO_READ, 1, EIO);
    cr_assert_eq(recover(&outcome), STORE_E_IO);
    cr_assert(snapshot_rig_has(&rig, STORE_DIR_NEW));
    cr_assert_eq(recover(&outcome), STORE_OK);
    store_expect(9);
}

/* The first copy is the complete one, so it is kept until the repair is finished. */
Test(store_switch, only_the_first_lost_store_is_kept)
{
    install_prepare();
    cr_assert_eq(store_quarantine(snapshot_rig_dir(&rig)), STORE_OK);
    cr_assert(snapshot_rig_has(&rig, STORE_DIR_QUARANTINE));
    cr_assert_not(snapshot_rig_has(&rig, STORE_DIR_NEW));
    environment_create(STORE_DIR, 7);
    cr_assert_eq(store_quarantine(snapshot_rig_dir(&rig)), STORE_OK, "discarded a second time");
    cr_assert_not(snapshot_rig_has(&rig, STORE_DIR));
    cr_assert_eq(store_dir_rename(snapshot_rig_dir(&rig), STORE_DIR_QUARANTINE, STORE_DIR),
                 STORE_OK);
    store_expect(3);
    cr_assert_eq(store_quarantine(snapshot_rig_dir(&rig)), STORE_OK);
    cr_assert_eq(store_quarantine_remove(snapshot_rig_dir(&rig)), STORE_OK);
    cr_assert_not(snapshot_rig_has(&rig, STORE_DIR_QUARANTINE));
    cr_assert_eq(store_quarantine_remove(snapshot_rig_dir(&rig)), STORE_OK,
                 "removing a missing store succeeds");
}

Test(store_switch, quarantined_store_can_be_restored)
{
    install_prepare();
    bool restored;
    cr_assert_eq(store_quarantine(snapshot_rig_dir(&rig)), STORE_OK);
    environment_create(STORE_DIR, 7);
    cr_assert_eq(store_quarantine_undo(snapshot_rig_dir(&rig), &restored), STORE_OK);
    cr_assert(restored);
    store_expect(3);
    cr_assert_eq(store_quarantine_undo(snapshot_rig_dir(&rig), &restored), STORE_OK);
    cr_assert_not(restored);
    store_expect(3);
}

/* An interrupted removal has deleted LMDB's file but not the directory. */
Test(store_switch, partly_removed_lost_store_is_not_restored)
{
    install_prepare();
    cr_assert_eq(store_quarantine(snapshot_rig_dir(&rig)), STORE_OK);
    environment_create(STORE_DIR, 7);
    char path[2 * STORE_RIG_PATH_BYTES];
    IGNORE(snprintf(path, sizeof path, "%s/store.lost/db", snapshot_rig_dir(&rig)) < 0, "fits");
    cr_assert_eq(unlink(path), 0);
    bool restored;
    cr_assert_eq(store_quarantine_undo(snapshot_rig_dir(&rig), &restored), STORE_OK);
    cr_assert_not(restored);
    cr_assert_not(snapshot_rig_has(&rig, STORE_DIR_QUARANTINE));
    store_expect(7);
}

Test(store_switch, discard_leaves_no_store_behind)
{
    install_prepare();
    environment_create(STORE_DIR_OLD, 1);
    cr_assert_eq(store_quarantine(snapshot_rig_dir(&rig)), STORE_OK);
    cr_assert_not(snapshot_rig_has(&rig, STORE_DIR));
    cr_assert_eq(store_quarantine(snapshot_rig_dir(&rig)), STORE_OK,
                 "discarding a missing store succeeds");
    store_expect(0);
}

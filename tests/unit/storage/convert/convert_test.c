#include "storage/convert/convert.h"

#include <criterion/criterion.h>
#include <dirent.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>
#include <zstd.h>

#include "base/bytes.h"
#include "storage/store/access.h"
#include "storage/store/copy.h"
#include "storage/store/fault_handler.h"
#include "storage/store/peek.h"
#include "tests/unit/storage/convert/saved.h"

static const uint8_t plain_zst[] = {
#embed "tests/unit/storage/convert/format9.zst"
};
static const uint8_t encrypted_zst[] = {
#embed "tests/unit/storage/convert/format9-encrypted.zst"
};

constexpr size_t FILE_BYTES_MAX = 1 << 20;
constexpr size_t PAGE_BYTES = 4096;
constexpr int EXIT_CONVERTED = 101; /* of a child; lower codes are percentages */
constexpr int EXIT_DAMAGED = 102;

static struct store_rig rig;       /* has the saved file */
static struct store_rig reference; /* has the same history, written by this version */
static struct store_model model;
static struct store_convert_options options;
static char old_path[PATH_MAX];
static char next_path[PATH_MAX];
static uint8_t saved[FILE_BYTES_MAX];
static size_t saved_bytes;
static uint32_t first_percent;
static uint32_t last_percent;

static void on_progress(void *, uint32_t percent)
{
    if (first_percent == UINT32_MAX)
        first_percent = percent;
    last_percent = percent;
}

static void file_write(const char *path, const uint8_t *bytes, size_t size)
{
    int fd = open(path, O_WRONLY | O_CREAT | O_TRUNC, 0600);
    ASSERT(fd >= 0 && write(fd, bytes, size) == (ssize_t)size && close(fd) == 0);
}

static size_t file_read(const char *path, uint8_t *to)
{
    int fd = open(path, O_RDONLY);
    ssize_t size = read(fd, to, FILE_BYTES_MAX);
    ASSERT(size > 0 && close(fd) == 0);
    return (size_t)size;
}

static void saved_install(void)
{
    store_rig_close(&rig);
    file_write(old_path, saved, saved_bytes);
}

static void rig_begin(bool is_encrypted)
{
    store_rig_init(&rig);
    store_rig_init(&reference);
    rig.options.keys = reference.options.keys = is_encrypted ? &store_rig_keys : nullptr;
    cr_assert_eq(store_rig_open(&reference), STORE_OK);
    saved_history_write(&reference, &model);
    saved_bytes = is_encrypted
                      ? ZSTD_decompress(saved, sizeof saved, encrypted_zst, sizeof encrypted_zst)
                      : ZSTD_decompress(saved, sizeof saved, plain_zst, sizeof plain_zst);
    cr_assert_not(ZSTD_isError(saved_bytes));
    cr_assert_eq(mkdir(rig.path, 0700), 0);
    snprintf(old_path, sizeof old_path, "%s/db", rig.path);
    snprintf(next_path, sizeof next_path, "%s/" STORE_CONVERT_FILE, rig.path);
    saved_install();
    options = (struct store_convert_options){ .store = rig.options, .on_progress = on_progress };
}

static void rig_end(void)
{
    store_rig_done(&rig);
    store_rig_done(&reference);
    store_model_done(&model);
}

TestSuite(store_convert, .fini = rig_end);

static enum store_err convert(void)
{
    first_percent = UINT32_MAX;
    return store_convert(&options, &rig.error);
}

static size_t files_count(const char *path)
{
    size_t count = 0;
    DIR *dir = opendir(path);
    for (const struct dirent *entry = readdir(dir); entry; entry = readdir(dir))
        count += entry->d_name[0] != '.' && strcmp(entry->d_name, "db-lock") != 0;
    closedir(dir);
    return count;
}

static bool is_untouched(void)
{
    static uint8_t now[FILE_BYTES_MAX];
    return file_read(old_path, now) == saved_bytes && memcmp(now, saved, saved_bytes) == 0 &&
           files_count(rig.path) == 1;
}

static void state_expect(const struct store_state *got)
{
    const struct store_state *want = store_published(reference.store);
    cr_assert(got->applied.index == want->applied.index && got->applied.term == want->applied.term);
    cr_assert(got->unpublished_index == want->unpublished_index && got->unpublished_index > 0);
    cr_assert(got->revision == want->revision && got->compact_revision == want->compact_revision);
    cr_assert_eq(got->compacted_revision, want->compacted_revision);
    cr_assert(got->state_hash == want->state_hash && got->cluster_hash == want->cluster_hash);
    cr_assert_eq(got->tombstone_bytes, want->tombstone_bytes);
    cr_assert(slice_equal(got->membership, want->membership));
    cr_assert(got->log_start.index == 0 && got->term_start_count == 2);
    cr_assert_arr_eq(got->term_starts, want->term_starts, 2 * sizeof *got->term_starts);
}

static void log_expect(void)
{
    struct raft_entry got[8];
    struct raft_entry want[8];
    struct block *blocks[2];
    size_t counts[2];
    cr_assert_eq(store_log_read(rig.store, 1, 1 << 20, got, 8, &counts[0], &blocks[0]), STORE_OK);
    cr_assert_eq(store_log_read(reference.store, 1, 1 << 20, want, 8, &counts[1], &blocks[1]),
                 STORE_OK);
    cr_assert(counts[0] == 6 && counts[1] == 6);
    for (size_t i = 0; i < 6; i++)
        cr_assert(slice_equal(got[i].bytes, want[i].bytes));
    block_unref(blocks[0]);
    block_unref(blocks[1]);
}

static void converted_expect(void)
{
    cr_assert_eq(files_count(rig.path), 1);
    cr_assert_eq(store_rig_open(&rig), STORE_OK, "%s", rig.error.message);
    state_expect(&rig.state);
    log_expect();
    store_model_expect(&model, &rig);
    cr_assert_eq(store_rig_scrub(rig.store), STORE_OK);
}

static void conversion_check(bool is_encrypted)
{
    rig_begin(is_encrypted);
    cr_assert_eq(store_rig_open(&rig), STORE_E_OLDER);
    cr_assert_eq(convert(), STORE_OK, "%s", rig.error.message);
    converted_expect();
    saved_history_continue(&rig, &model);
    store_model_expect(&model, &rig);
    cr_assert_eq(store_rig_scrub(rig.store), STORE_OK);
}

Test(store_convert, keeps_everything_and_the_history_continues)
{
    conversion_check(false);
}

Test(store_convert, keeps_an_encrypted_store_encrypted)
{
    conversion_check(true);
    store_rig_close(&rig);
    rig.options.keys = nullptr;
    cr_assert_eq(store_rig_open(&rig), STORE_OK);
    cr_assert_eq(store_rig_scrub(rig.store), STORE_E_CORRUPT);
}

/* A flush that only publishes them shows that the rows are there. */
Test(store_convert, copies_unpublished_rows)
{
    rig_begin(false);
    cr_assert_eq(convert(), STORE_OK);
    cr_assert_eq(store_rig_open(&rig), STORE_OK);
    struct store_flush flush = store_rig_flush_of(&rig, nullptr, nullptr, 0);
    flush.state.revision = model.revision;
    store_set_append_only(rig.store);
    cr_assert_eq(store_rig_flush(&rig, &flush), STORE_OK);
    cr_assert_eq(store_counts_rebuild(rig.store), STORE_OK);
    store_model_expect(&model, &rig);
}

/* ---- interruptions ---- */

static uint32_t clock_reads_left;

/* The writer reads the clock before and after each commit. */
static uint64_t now_us_or_exit(struct io *)
{
    if (--clock_reads_left == 0)
        _exit((int)last_percent);
    return 0;
}

static int child_wait(pid_t pid)
{
    int status;
    cr_assert_eq(waitpid(pid, &status, 0), pid);
    cr_assert(WIFEXITED(status), "signal %d", WTERMSIG(status));
    return WEXITSTATUS(status);
}

/* Returns the last percentage that was reported, or EXIT_CONVERTED. */
static int convert_until(uint32_t clock_reads)
{
    options.step_bytes = 6000;
    options.store.dirty_bytes_max = 64 << 10;
    pid_t pid = fork();
    if (pid != 0)
        return child_wait(pid);
    struct io_ops ops = *rig.io.io.ops;
    ops.now_us = now_us_or_exit;
    rig.io.io.ops = &ops;
    clock_reads_left = clock_reads;
    last_percent = 0;
    ASSERT(convert() == STORE_OK);
    _exit(EXIT_CONVERTED);
}

static void interruptions_check(bool is_encrypted)
{
    uint32_t restarts = 0;
    uint32_t reads = 1;
    rig_begin(is_encrypted);
    for (int percent = convert_until(reads); percent != EXIT_CONVERTED;
         percent = convert_until(++reads)) {
        static uint8_t now[FILE_BYTES_MAX];
        cr_assert(file_read(old_path, now) == saved_bytes && memcmp(now, saved, saved_bytes) == 0);
        options.step_bytes = 20000; /* the repeated step need not end where it did before */
        cr_assert_eq(convert(), STORE_OK, "after %u: %s", reads, rig.error.message);
        restarts += first_percent < (uint32_t)percent;
        converted_expect();
        saved_install();
    }
    cr_assert_gt(reads, 100);
    cr_assert_leq(restarts, 1, "only a crash between the last commit and the rename starts over");
}

Test(store_convert, slow_resumes_after_a_crash_at_every_commit)
{
    interruptions_check(false);
}

Test(store_convert, slow_resumes_an_encrypted_store_after_a_crash_at_every_commit)
{
    interruptions_check(true);
}

Test(store_convert, completes_although_every_attempt_is_killed)
{
    rig_begin(false);
    uint32_t attempts = 1;
    for (; convert_until(25 + attempts % 4) != EXIT_CONVERTED; attempts++)
        cr_assert_lt(attempts, 100);
    cr_assert_gt(attempts, 3);
    converted_expect();
}

/* Commits a row to the old store's `rev` tree, as the previous version would. */
static void old_row_put(struct kv_revision mod, uint32_t chunk)
{
    MDB_env *env;
    MDB_txn *txn;
    MDB_dbi dbi;
    uint8_t bytes[16];
    put_be64(bytes, (uint64_t)mod.main);
    put_be32(bytes + 8, mod.sub);
    put_be32(bytes + 12, chunk);
    MDB_val key = { sizeof bytes, bytes };
    cr_assert(mdb_env_create(&env) == 0 && mdb_env_set_maxdbs(env, 8) == 0 &&
              mdb_env_open(env, old_path, MDB_NOSUBDIR | MDB_NOLOCK, 0) == 0 &&
              mdb_txn_begin(env, nullptr, 0, &txn) == 0 && mdb_dbi_open(txn, "rev", 0, &dbi) == 0 &&
              mdb_put(txn, dbi, &key, &(MDB_val){ 3, bytes }, MDB_NOOVERWRITE) == 0 &&
              mdb_txn_commit(txn) == 0);
    mdb_env_close(env);
}

/* The new row is a chunk that a repeated flush has left behind a record, which is no damage. */
Test(store_convert, starts_over_if_the_old_store_has_changed)
{
    rig_begin(false);
    cr_assert_gt(convert_until(80), 0);
    old_row_put((struct kv_revision){ 301, 0 }, 1);
    cr_assert_eq(convert(), STORE_OK, "%s", rig.error.message);
    cr_assert_eq(first_percent, 0);
    converted_expect();
}

Test(store_convert, starts_over_if_the_new_file_is_damaged)
{
    static const uint8_t zeros[3 * PAGE_BYTES];
    rig_begin(false);
    cr_assert_gt(convert_until(80), 0);
    file_write(next_path, zeros, sizeof zeros);
    cr_assert_eq(convert(), STORE_OK, "%s", rig.error.message);
    converted_expect();
}

/* ---- refusals ---- */

static int64_t free_bytes;

static int64_t free_bytes_get(const char *)
{
    return free_bytes;
}

Test(store_convert, changes_nothing_without_space)
{
    rig_begin(false);
    options.free_bytes = free_bytes_get;
    free_bytes = (int64_t)store_convert_bytes_needed(0);
    cr_assert_eq(convert(), STORE_E_NOSPACE);
    cr_assert_str_eq(rig.error.message, "a second copy needs 9 MiB, but only 8 MiB are free");
    cr_assert(first_percent == UINT32_MAX && is_untouched());
    free_bytes = (int64_t)store_convert_bytes_needed(saved_bytes);
    cr_assert_eq(convert(), STORE_OK);
}

Test(store_convert, counts_what_it_has_written_as_free_space)
{
    struct stat next;
    rig_begin(false);
    cr_assert_gt(convert_until(100), 0);
    cr_assert_eq(stat(next_path, &next), 0);
    options.free_bytes = free_bytes_get;
    free_bytes = (int64_t)store_convert_bytes_needed(saved_bytes) - next.st_blocks * 512;
    cr_assert_eq(convert(), STORE_OK, "%s", rig.error.message);
    cr_assert_gt(first_percent, 0);
}

Test(store_convert, changes_nothing_if_the_space_runs_out)
{
    rig_begin(false);
    options.store.map_bytes = 128 << 10;
    cr_assert_eq(convert(), STORE_E_NOSPACE);
    cr_assert(first_percent == 0 && is_untouched());
}

Test(store_convert, refuses_the_store_of_another_cluster)
{
    rig_begin(false);
    options.store.cluster_id++;
    cr_assert_eq(convert(), STORE_E_FOREIGN);
    cr_assert(is_untouched());
}

/* ---- damage ---- */

Test(store_convert, finds_a_damaged_value)
{
    rig_begin(false);
    const struct kv_record *record = model.records;
    while (record->mod.main != 225) /* it cannot be compressed */
        record++;
    uint8_t *at = memmem(saved, saved_bytes, record->value.data + 100, 32);
    cr_assert_not_null(at);
    *at ^= 1;
    saved_install();
    cr_assert_eq(convert(), STORE_E_CORRUPT);
    cr_assert(is_untouched());
}

static void on_fault(enum store_fault fault)
{
    _exit(fault == STORE_FAULT_MARKED ? EXIT_DAMAGED : 1);
}

static _Noreturn void damaged_convert(void)
{
    const struct store_fault_handler_options handler = { open(reference.path, O_RDONLY), on_fault };
    ASSERT(store_fault_handler_install(&handler));
    enum store_err err = convert();
    ASSERT(err == STORE_OK || (err == STORE_E_CORRUPT && is_untouched()));
    if (err != STORE_OK)
        _exit(EXIT_DAMAGED);
    ASSERT(store_rig_open(&rig) == STORE_OK);
    if (store_rig_scrub(rig.store) == STORE_E_CORRUPT)
        _exit(EXIT_DAMAGED); /* in a row that was copied as it is */
    store_model_expect(&model, &rig);
    _exit(EXIT_CONVERTED);
}

/* Half of the flips are in the headers of pages, where they can hide rows. */
Test(store_convert, slow_never_launders_a_flipped_bit)
{
    struct prng prng = prng_seeded(1);
    uint32_t detected = 0;
    rig_begin(false);
    for (uint32_t i = 0; i < 600; i++) {
        size_t page = 2 + prng_below(&prng, saved_bytes / PAGE_BYTES - 2);
        size_t at = page * PAGE_BYTES + prng_below(&prng, i % 2 == 0 ? 20 : PAGE_BYTES);
        uint8_t bit = (uint8_t)(1U << prng_below(&prng, 8));
        saved[at] ^= bit;
        saved_install();
        IGNORE(unlink(next_path) != 0, "only a fault leaves it");
        pid_t pid = fork();
        if (pid == 0)
            damaged_convert();
        int code = child_wait(pid);
        cr_assert(code == EXIT_DAMAGED || code == EXIT_CONVERTED, "%d at %zu", code, at);
        detected += code == EXIT_DAMAGED;
        saved[at] ^= bit;
    }
    cr_assert_gt(detected, 100);
}

/* ---- tools ---- */

Test(store_convert, a_peek_needs_no_conversion)
{
    struct arena arena;
    struct store_peek peek = {};
    rig_begin(false);
    arena_init(&arena, 4 << 20);
    cr_assert_eq(store_peek(old_path, &arena, &peek), STORE_OK);
    state_expect(&peek.state);
    cr_assert(is_untouched());
    arena_done(&arena);
}

Test(store_convert, converts_a_copy_into_a_file_without_a_name)
{
    int fd;
    bool is_encrypted;
    char path[32];
    rig_begin(false);
    cr_assert_eq(store_convert_copy(&rig.io.io, old_path, rig.path, &fd, &is_encrypted), STORE_OK);
    cr_assert(is_untouched());
    snprintf(path, sizeof path, "/proc/self/fd/%d", fd);
    cr_assert_eq(store_copy_open(&rig.store, &rig.io.io, path, &is_encrypted), STORE_OK);
    state_expect(store_published(rig.store));
    log_expect();
    close(fd);
}

Test(store_convert, tells_an_encrypted_copy_from_a_damaged_one)
{
    int fd;
    bool is_encrypted = false;
    rig_begin(true);
    cr_assert_eq(store_convert_copy(&rig.io.io, old_path, rig.path, &fd, &is_encrypted),
                 STORE_E_CORRUPT);
    cr_assert(is_encrypted && is_untouched());
}

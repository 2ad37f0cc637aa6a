/* Triggers real faults, each in its own child process. */
#include <criterion/criterion.h>
#include <fcntl.h>
#include <lmdb.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/assert.h"
#include "storage/disk/repair_marker.h"
#include "storage/store/access.h"
#include "storage/store/fault_handler.h"
#include "tests/support/snapshot_rig.h"
#include "tests/support/store_model.h"

enum { EXIT_MARKED = 42, EXIT_NOT_MARKED = 43, EXIT_BLOCKED = 44, EXIT_RETURNED = 45 };

static volatile char *volatile null_pointer; /* NULL, hidden from the optimizer */
static struct store_rig rig;
static struct store_model model;
static int dir_fd;

static void setup(void)
{
    store_rig_init(&rig);
    store_model_init(&model, 3);
    dir_fd = open(snapshot_rig_dir(&rig), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    cr_assert_geq(dir_fd, 0);
    cr_assert_eq(store_rig_open(&rig), STORE_OK);
    struct memtable *memtable = memtable_new(hash_seed_fixed(1));
    for (int i = 0; i < 300; i++)
        store_model_change(&model, memtable);
    struct store_flush flush = store_rig_flush_of(&rig, memtable, NULL, 0);
    flush.state.revision = model.revision;
    cr_assert_eq(store_rig_flush(&rig, &flush), STORE_OK);
    memtable_unref(memtable);
    store_rig_close(&rig);
}

static void teardown(void)
{
    IGNORE(unlinkat(dir_fd, REPAIR_MARKER_NAME, 0) != 0, "it may not exist");
    close(dir_fd);
    store_model_done(&model);
    store_rig_done(&rig);
}

TestSuite(store_fault_handler, .init = setup, .fini = teardown);

static void on_fault(enum store_fault fault)
{
    sigset_t blocked;
    pthread_sigmask(SIG_BLOCK, NULL, &blocked);
    if (sigismember(&blocked, SIGSEGV) || sigismember(&blocked, SIGBUS))
        _exit(EXIT_BLOCKED);
    _exit(fault == STORE_FAULT_MARKED ? EXIT_MARKED : EXIT_NOT_MARKED);
}

static void handler_install(int fd)
{
    const struct store_fault_handler_options options = { .dir_fd = fd, .on_fault = on_fault };
    if (!store_fault_handler_install(&options))
        _exit(1);
}

/* Runs `body` in a child process and returns its wait status. */
static int child_run(void (*body)(void))
{
    pid_t child = fork();
    if (child == 0) {
        /* Suppress the reports of expected crashes. */
        IGNORE(freopen("/dev/null", "w", stderr) == NULL, "that only adds noise");
        body();
        _exit(EXIT_RETURNED);
    }
    int status;
    cr_assert_eq(waitpid(child, &status, 0), child);
    return status;
}

static bool has_marker(void)
{
    uint8_t got[REPAIR_MARKER_BYTES + 1];
    uint8_t expected[REPAIR_MARKER_BYTES];
    const struct repair_marker mark = { .state = REPAIR_DAMAGED, .cause = REPAIR_CAUSE_FAULT };
    repair_marker_encode(expected, &mark);
    int fd = openat(dir_fd, REPAIR_MARKER_NAME, O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return false;
    ssize_t size = read(fd, got, sizeof got);
    close(fd);
    cr_assert_eq(size, REPAIR_MARKER_BYTES);
    cr_assert_eq(memcmp(got, expected, REPAIR_MARKER_BYTES), 0);
    cr_assert_neq(faccessat(dir_fd, REPAIR_MARKER_TEMP, F_OK, 0), 0,
                  "no temporary file may remain");
    return true;
}

static void expect_marked(int status)
{
    cr_assert(WIFEXITED(status), "signal %d", WTERMSIG(status));
    cr_assert_eq(WEXITSTATUS(status), EXIT_MARKED);
    cr_assert(has_marker());
}

/* Checks that the child died from a signal or a sanitizer report, without it counting as damage. */
static void expect_died(int status)
{
    if (WIFEXITED(status)) {
        cr_assert_neq(WEXITSTATUS(status), EXIT_MARKED);
        cr_assert_neq(WEXITSTATUS(status), EXIT_NOT_MARKED);
        cr_assert_neq(WEXITSTATUS(status), EXIT_RETURNED);
    }
    cr_assert_not(has_marker());
}

static void file_truncate(off_t size)
{
    char path[2 * STORE_RIG_PATH_BYTES];
    int length = snprintf(path, sizeof path, "%s/db", rig.path);
    if (length < 0 || truncate(path, size) != 0)
        _exit(1);
}

/* ---- in the map ---- */

static void truncated_read_body(void)
{
    if (store_rig_open(&rig) != STORE_OK)
        _exit(1);
    handler_install(dir_fd);
    file_truncate(3 * 4096);
    store_model_expect(&model, &rig);
}

Test(store_fault_handler, read_past_the_end_of_the_file_is_damage)
{
    expect_marked(child_run(truncated_read_body));
}

Test(store_fault_handler, damage_during_a_repair_keeps_the_log_position)
{
    uint8_t bytes[REPAIR_MARKER_BYTES_MAX];
    struct repair_marker marker = { REPAIR_CATCH_UP, REPAIR_CAUSE_ROW, { 7, 1000 } };
    size_t size = repair_marker_encode(bytes, &marker);
    int fd = openat(dir_fd, REPAIR_MARKER_NAME, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
    cr_assert_eq(write(fd, bytes, size), (ssize_t)size);
    close(fd);
    cr_assert_eq(WEXITSTATUS(child_run(truncated_read_body)), EXIT_MARKED);
    fd = openat(dir_fd, REPAIR_MARKER_NAME, O_RDONLY | O_CLOEXEC);
    cr_assert_eq(read(fd, bytes, size), (ssize_t)size);
    close(fd);
    cr_assert_eq(repair_marker_decode(slice_of(bytes, size), &marker), REPAIR_MARKER_OK);
    cr_assert(marker.state == REPAIR_DAMAGED && marker.discarded.index == 1000);
}

static void truncated_write_body(void)
{
    if (store_rig_open(&rig) != STORE_OK)
        _exit(1);
    handler_install(dir_fd);
    file_truncate(2 * 4096);
    struct memtable *memtable = memtable_new(hash_seed_fixed(1));
    store_model_change(&model, memtable);
    struct store_flush flush = store_rig_flush_of(&rig, memtable, NULL, 0);
    flush.state.revision = model.revision;
    IGNORE(store_rig_flush(&rig, &flush) != STORE_OK, "it does not return");
}

Test(store_fault_handler, flush_past_the_end_of_the_file_is_damage)
{
    expect_marked(child_run(truncated_write_body));
}

static void not_installed_body(void)
{
    if (store_rig_open(&rig) != STORE_OK)
        _exit(1);
    file_truncate(3 * 4096);
    store_model_expect(&model, &rig);
}

Test(store_fault_handler, fault_is_not_handled_before_install)
{
    expect_died(child_run(not_installed_body));
}

static void uninstalled_body(void)
{
    handler_install(dir_fd);
    store_fault_handler_uninstall();
    not_installed_body();
}

Test(store_fault_handler, fault_is_not_handled_after_uninstall)
{
    expect_died(child_run(uninstalled_body));
}

static void mark_impossible_body(void)
{
    if (store_rig_open(&rig) != STORE_OK)
        _exit(1);
    handler_install(-1);
    file_truncate(3 * 4096);
    store_model_expect(&model, &rig);
}

Test(store_fault_handler, reports_when_the_mark_cannot_be_written)
{
    int status = child_run(mark_impossible_body);
    cr_assert(WIFEXITED(status) && WEXITSTATUS(status) == EXIT_NOT_MARKED);
    cr_assert_not(has_marker());
}

/* ---- elsewhere ---- */

static volatile char *forbidden_page(void)
{
    void *page = mmap(NULL, 4096, PROT_NONE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    if (page == MAP_FAILED)
        _exit(1);
    return page;
}

static void elsewhere_body(void)
{
    if (store_rig_open(&rig) != STORE_OK)
        _exit(1);
    handler_install(dir_fd);
    *forbidden_page() = 1;
}

Test(store_fault_handler, fault_outside_the_map_is_not_damage)
{
    expect_died(child_run(elsewhere_body));
}

static void closed_map_body(void)
{
    if (store_rig_open(&rig) != STORE_OK)
        _exit(1);
    handler_install(dir_fd);
    volatile const char *map;
    size_t size;
    MDB_envinfo info;
    int fd;
    if (mdb_env_get_fd(store_handles(rig.store).env, &fd) != 0 ||
        mdb_env_info(store_handles(rig.store).env, &info) != 0 ||
        !store_fault_handler_find_map(fd, info.me_mapsize, (const void **)&map, &size))
        _exit(1);
    store_rig_close(&rig);
    IGNORE(*map == 0, "it does not return");
}

Test(store_fault_handler, fault_in_a_closed_map_is_not_damage)
{
    expect_died(child_run(closed_map_body));
}

static void section_body(void)
{
    handler_install(dir_fd);
    store_fault_handler_enter();
    store_fault_handler_enter();
    store_fault_handler_leave();
    *forbidden_page() = 1;
}

Test(store_fault_handler, fault_at_any_address_in_a_section_is_damage)
{
    expect_marked(child_run(section_body));
}

#ifdef __x86_64__ /* arm64 reports every address, which the previous test covers */
static void wild_body(void)
{
    handler_install(dir_fd);
    store_fault_handler_enter();
    uintptr_t wild = (uintptr_t)1 << 63 | 0x1234;
    *(volatile char *)wild = 1;
}

Test(store_fault_handler, non_canonical_address_in_a_section_is_damage)
{
    expect_marked(child_run(wild_body));
}
#endif

static void after_section_body(void)
{
    handler_install(dir_fd);
    store_fault_handler_enter();
    store_fault_handler_leave();
    *forbidden_page() = 1;
}

Test(store_fault_handler, fault_after_a_section_is_not_damage)
{
    expect_died(child_run(after_section_body));
}

static void abort_body(void)
{
    handler_install(dir_fd);
    store_fault_handler_enter();
    abort();
}

Test(store_fault_handler, abort_in_a_section_is_damage)
{
    expect_marked(child_run(abort_body));
}

static void own_assert_body(void)
{
    handler_install(dir_fd);
    store_fault_handler_enter();
    ASSERT(null_pointer != NULL);
}

Test(store_fault_handler, own_assertion_in_a_section_is_not_damage)
{
    expect_died(child_run(own_assert_body));
}

static void abort_after_body(void)
{
    handler_install(dir_fd);
    abort();
}

Test(store_fault_handler, abort_outside_a_section_is_not_damage)
{
    expect_died(child_run(abort_after_body));
}

static void null_body(void)
{
    handler_install(dir_fd);
    store_fault_handler_enter();
    *null_pointer = 1;
}

Test(store_fault_handler, null_dereference_in_a_section_is_not_damage)
{
    expect_died(child_run(null_body));
}

static void sent_body(void)
{
    handler_install(dir_fd);
    store_fault_handler_enter();
    kill(getpid(), SIGABRT);
    kill(getpid(), SIGSEGV);
    for (;;)
        pause();
}

Test(store_fault_handler, signal_sent_with_kill_is_not_damage)
{
    expect_died(child_run(sent_body));
}

static void assert_body(void)
{
    store_fault_handler_on_assert(); /* returns, since no handler is installed */
    handler_install(dir_fd);
    store_fault_handler_on_assert();
}

Test(store_fault_handler, lmdb_assertion_is_damage)
{
    expect_marked(child_run(assert_body));
}

/* ---- many threads ---- */

static void *thread_fault(void *page)
{
    store_fault_handler_enter();
    *(volatile char *)page = 1;
    return NULL;
}

static void threads_body(void)
{
    handler_install(dir_fd);
    void *page = (void *)(uintptr_t)forbidden_page();
    pthread_t threads[8];
    for (size_t i = 0; i < 8; i++)
        if (pthread_create(&threads[i], NULL, thread_fault, page) != 0)
            _exit(1);
    for (;;)
        pause();
}

Test(store_fault_handler, only_one_of_several_faulting_threads_acts)
{
    expect_marked(child_run(threads_body));
}

Test(store_fault_handler, tolerates_more_maps_than_the_limit)
{
    static char places[STORE_FAULT_HANDLER_MAPS_MAX + 1];
    for (size_t i = 0; i <= STORE_FAULT_HANDLER_MAPS_MAX; i++)
        store_fault_handler_add_map(dir_fd, &places[i], 1);
    for (size_t i = 0; i <= STORE_FAULT_HANDLER_MAPS_MAX; i++)
        store_fault_handler_remove_map(&places[i]);
    const void *address;
    size_t size;
    cr_assert_not(store_fault_handler_find_map(dir_fd, 1, &address, &size),
                  "a directory has no map");
    cr_assert_not(store_fault_handler_find_map(-1, 1, &address, &size));
}

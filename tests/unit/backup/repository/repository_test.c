/* Tests the contract that every kind of repository must meet. It covers file: and exec: by default,
 * or else the URL in HOLDFAST_REPOSITORY (see tests/interop/stores). */
#include "backup/repository/repository.h"

#include <criterion/criterion.h>
#include <dirent.h>
#include <fcntl.h>
#include <ftw.h>
#include <malloc.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "backup/repository/contract.h"
#include "backup/repository/kind.h"

static char root[] = "/tmp/holdfast-repository-XXXXXX";
static char url[256];
static struct repository *repository;

static struct repository *repository_reopen(void)
{
    struct error error = { 0 };
    struct repository *opened = NULL;
    cr_assert_eq(repository_open(&opened, url, &error), REPOSITORY_OK, "%s", error.message);
    return opened;
}

/* Opens an empty repository of the next kind. Returns false if there are no more kinds. */
static bool next_kind(void)
{
    static int kind = 0;
    const char *given = getenv("HOLDFAST_REPOSITORY");
    repository_close(repository);
    repository = NULL;
    if (kind == (given != NULL ? 1 : 2))
        return false;
    if (given != NULL) /* insert a unique prefix before the URL's options */
        snprintf(url, sizeof url, "%.*s/%s%s", (int)strcspn(given, "?"), given,
                 root + strlen("/tmp/"), given + strcspn(given, "?"));
    else if (kind == 0)
        snprintf(url, sizeof url, "file://%s", root);
    else
        snprintf(url, sizeof url, "exec:examples/backup/store %s/exec", root);
    kind++;
    repository = repository_reopen();
    return true;
}

static void setup(void)
{
    char directory[64];
    cr_assert_not_null(mkdtemp(root));
    snprintf(directory, sizeof directory, "%s/exec", root);
    cr_assert_eq(mkdir(directory, 0700), 0);
}

static int entry_remove(const char *path, const struct stat *st, int kind, struct FTW *where)
{
    (void)st, (void)kind, (void)where;
    return remove(path);
}

static void teardown(void)
{
    repository_close(repository);
    nftw(root, entry_remove, 8, FTW_DEPTH | FTW_PHYS);
}

TestSuite(repository, .init = setup, .fini = teardown);

static enum repository_err put(const char *name, enum repository_mode mode, const char *text)
{
    return repository_put(repository, name, mode, slice_of_text(text));
}

static void expect(const char *name, const char *text)
{
    uint8_t *bytes;
    size_t size;
    enum repository_err err = repository_get_whole(repository, name, 1 << 20, &bytes, &size);
    cr_assert_eq(err, REPOSITORY_OK, "%s", repository_error(repository));
    cr_assert(slice_equal(slice_of(bytes, size), slice_of_text(text)), "%s", name);
    free(bytes);
}

/* HOLDFAST_DIFFERENCE names the one check in which a store is known to differ. */
static void on_result(void *count, const struct contract_result *result)
{
    bool differs = strcmp(result->name, getenv("HOLDFAST_DIFFERENCE") ?: "") == 0;
    cr_expect_eq(result->verdict, differs ? CONTRACT_DIFFERS : CONTRACT_PASSED, "%s: %s: %s", url,
                 result->name, result->detail);
    ++*(size_t *)count;
}

static bool on_counted(void *owner, const struct repository_entry *entry)
{
    (void)entry;
    ++*(size_t *)owner;
    return true;
}

Test(repository, slow_the_contract_holds)
{
    while (next_kind()) {
        size_t checks = 0, left = 0;
        const struct contract_options options = { probe_id_new(), 18 << 20, on_result, &checks };
        const struct contract_summary summary = contract_run(repository, &options);
        cr_assert_gt(checks, 1);
        if (summary.has_leftovers) {
            cr_assert_not_null(strstr(url, "lock="));
            continue;
        }
        cr_assert_eq(repository_list(repository, summary.prefix.text, "", on_counted, &left),
                     REPOSITORY_OK);
        cr_assert_eq(left, 0);
    }
}

static struct repository_put *stage(struct repository *r, const char *name, const char *text)
{
    struct repository_put *staged;
    cr_assert_eq(repository_put_stage(r, name, REPOSITORY_IF_ABSENT, slice_of_text(text), &staged),
                 REPOSITORY_OK);
    return staged;
}

Test(repository, an_object_appears_atomically)
{
    while (next_kind()) {
        struct repository_got got;
        uint8_t byte;
        repository_put_abort(stage(repository, "a/b", "aborted"));
        struct repository_put *first = stage(repository, "a/b", "one object");
        struct repository_put *second = stage(repository, "a/b", "other");
        cr_assert_eq(repository_get(repository, "a/b", 0, &byte, 1, &got), REPOSITORY_E_ABSENT);
        cr_assert_eq(repository_put_commit(first), REPOSITORY_OK);
        cr_assert_eq(repository_put_commit(second), REPOSITORY_E_EXISTS);
        expect("a/b", "one object");
    }
}

static size_t unfinished_count(void)
{
    char path[128];
    snprintf(path, sizeof path, "%s/.unfinished", root);
    DIR *directory = opendir(path);
    size_t count = 0;
    while (readdir(directory) != NULL)
        count++;
    closedir(directory);
    return count - 2; /* without . and .. */
}

Test(repository, a_new_writer_removes_only_the_leftovers_of_dead_writers)
{
    char path[128];
    snprintf(url, sizeof url, "file://%s", root);
    repository = repository_reopen();
    struct repository_put *live = stage(repository, "live", "");
    snprintf(path, sizeof path, "%s/.unfinished/0123456789abdead", root);
    close(open(path, O_CREAT | O_WRONLY, 0600));
    struct repository *later = repository_reopen();
    struct repository_put *other = stage(later, "other", "");
    cr_assert_eq(unfinished_count(), 2);
    repository_put_abort(other);
    repository_close(later);
    cr_assert_eq(repository_put_commit(live), REPOSITORY_OK);
    cr_assert_eq(unfinished_count(), 0);
}

Test(repository, reads_whole_objects_up_to_a_size_limit)
{
    while (next_kind()) {
        size_t size = (1 << 20) + 5;
        uint8_t *bytes = malloc(size), *got;
        size_t got_size;
        for (size_t i = 0; i < size; i++)
            bytes[i] = (uint8_t)(i * 31 >> 3);
        cr_assert_eq(
            repository_put(repository, "large", REPOSITORY_IF_ABSENT, slice_of(bytes, size)),
            REPOSITORY_OK);
        cr_assert_eq(repository_get_whole(repository, "large", size - 1, &got, &got_size),
                     REPOSITORY_E_TOO_LARGE);
        cr_assert_eq(repository_get_whole(repository, "large", size, &got, &got_size),
                     REPOSITORY_OK);
        cr_assert(slice_equal(slice_of(bytes, size), slice_of(got, got_size)));
        free(got);
        free(bytes);
    }
}

struct joined {
    char text[256];
    size_t left;
};

static bool join(void *owner, const struct repository_entry *entry)
{
    struct joined *joined = owner;
    size_t size = strlen(joined->text);
    snprintf(joined->text + size, sizeof joined->text - size, "%s:%d ", entry->name,
             (int)entry->bytes);
    return --joined->left > 0;
}

Test(repository, slow_a_listing_continues_after_its_first_page)
{
    enum { NAMES = 230 };
    while (next_kind()) {
        size_t all = 0, last = 0;
        for (int i = 0; i < NAMES; i++) {
            char name[32];
            snprintf(name, sizeof name, "p/%d/%03d=", i / 100, i);
            cr_assert_eq(put(name, REPOSITORY_IF_ABSENT, "x"), REPOSITORY_OK);
        }
        cr_assert_eq(repository_list(repository, "p/", "", on_counted, &all), REPOSITORY_OK);
        cr_assert_eq(repository_list(repository, "p/", "p/0/009=", on_counted, &last),
                     REPOSITORY_OK);
        cr_assert_eq(all, NAMES);
        cr_assert_eq(last, NAMES - 10);
    }
}

Test(repository, rejects_unsafe_names)
{
    while (next_kind()) {
        static const char *const names[] = { "",   "/a",  "a/",  "a//b",     "../a", "a/./b",
                                             ".a", "a b", "a\n", "\xc3\xa4", "a\\b", "-a/b" };
        cr_assert_eq(repository_list(repository, "--a=b/", "", NULL, NULL), REPOSITORY_E_NAME);
        cr_assert_eq(repository_list(repository, "", "--a=b0", NULL, NULL), REPOSITORY_E_NAME);
        for (size_t i = 0; i < sizeof names / sizeof names[0]; i++)
            cr_assert_eq(put(names[i], REPOSITORY_REPLACE, "x"), REPOSITORY_E_NAME, "%s", names[i]);
    }
}

Test(repository, files_and_directories_created_by_root_belong_to_the_repository_owner)
{
    enum { OWNER = 65534 };
    static const char *const directories[] = { ".unfinished", "a", "a/b", "a/b/c" };
    if (geteuid() != 0 || chown(root, OWNER, OWNER) != 0)
        cr_skip_test("needs root");
    snprintf(url, sizeof url, "file://%s", root);
    repository = repository_reopen();
    cr_assert_eq(put("a/b/c", REPOSITORY_IF_ABSENT, "x"), REPOSITORY_OK);
    for (size_t i = 0; i < sizeof directories / sizeof directories[0]; i++) {
        char path[64];
        struct stat st;
        snprintf(path, sizeof path, "%s/%s", root, directories[i]);
        cr_assert_eq(stat(path, &st), 0);
        cr_assert_eq(st.st_uid, OWNER, "%s", path);
    }
    /* Root can still write below a directory that it owns. */
    cr_assert_eq(put("exec/b/c", REPOSITORY_IF_ABSENT, "x"), REPOSITORY_OK);
}

Test(repository, follows_its_path_when_the_directory_is_replaced)
{
    char path[64];
    char aside[64];
    struct repository_got got;
    uint8_t byte;
    snprintf(path, sizeof path, "%s/exec", root);
    snprintf(aside, sizeof aside, "%s/aside", root);
    snprintf(url, sizeof url, "file://%s", path);
    repository = repository_reopen();
    cr_assert_eq(put("a/old", REPOSITORY_IF_ABSENT, "x"), REPOSITORY_OK);
    cr_assert_eq(rename(path, aside), 0);
    cr_assert_eq(put("a/unseen", REPOSITORY_IF_ABSENT, "x"), REPOSITORY_E_UNAVAILABLE);
    cr_assert_eq(mkdir(path, 0700), 0);
    cr_assert_eq(repository_get(repository, "a/old", 0, &byte, 1, &got), REPOSITORY_E_ABSENT);
    cr_assert_eq(put("a/new", REPOSITORY_IF_ABSENT, "new"), REPOSITORY_OK);
    repository_close(repository);
    repository = repository_reopen();
    expect("a/new", "new");
}

Test(repository, explains_an_invalid_url)
{
    static const struct {
        const char *url;
        enum repository_err err;
        const char *error_text;
    } rows[] = {
        { "/srv/backup", REPOSITORY_E_URL, "expected file:///path" },
        { "file://srv/backup", REPOSITORY_E_URL, "must be absolute" },
        { "file:///nonexistent/backup", REPOSITORY_E_ABSENT, "mount its file system" },
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct error error = { 0 };
        struct repository *opened;
        cr_assert_eq(repository_open(&opened, rows[i].url, &error), rows[i].err);
        cr_assert_not_null(strstr(error.message, rows[i].error_text), "%s", error.message);
    }
}

Test(repository, a_cancelled_handle_fails_further_operations)
{
    while (next_kind()) {
        struct repository_put *started = stage(repository, "a", "");
        repository_cancel(repository);
        cr_assert_eq(put("b", REPOSITORY_IF_ABSENT, "x"), REPOSITORY_E_CANCELLED);
        cr_assert_eq(repository_put_commit(started), REPOSITORY_E_CANCELLED);
    }
}

/* ---- files planted by another writer ---- */

#define VICTIM "outside/0123456789abcdef" /* a name that the sweep would remove */

/* Enters the temporary directory, creates VICTIM, and opens the repository in "inside". Its URL
 * goes through a symbolic link, which is allowed for the root. */
static void open_beside_victim(void)
{
    cr_assert_eq(chdir(root), 0);
    cr_assert_eq(mkdir("inside", 0700), 0);
    cr_assert_eq(mkdir("inside/a", 0700), 0);
    cr_assert_eq(mkdir("outside", 0700), 0);
    cr_assert_eq(close(creat(VICTIM, 0600)), 0);
    cr_assert_eq(symlink("inside", "link"), 0);
    snprintf(url, sizeof url, "file://%s/link", root);
    repository = repository_reopen();
}

static void expect_link_refused(enum repository_err err)
{
    cr_expect_eq(err, REPOSITORY_E_IO);
    cr_expect_not_null(strstr(repository_error(repository), "contains a symbolic link"), "%s",
                       repository_error(repository));
}

static void expect_outside_unchanged(void)
{
    struct stat st;
    cr_assert_eq(stat(VICTIM, &st), 0);
    cr_assert_eq(st.st_size, 0);
    cr_assert_eq(unlink(VICTIM), 0);
    cr_assert_eq(rmdir("outside"), 0, "something was created outside the repository");
}

Test(repository, the_sweep_does_not_follow_a_symlink)
{
    open_beside_victim();
    cr_assert_eq(symlink("../outside", "inside/.unfinished"), 0);
    expect_link_refused(put("x", REPOSITORY_IF_ABSENT, "x"));
    expect_outside_unchanged();
}

Test(repository, the_sweep_keeps_names_that_no_writer_creates)
{
    static const char *const paths[] = { "inside/.unfinished/data.mdb", "inside/.unfinished/abc",
                                         "inside/.unfinished/0123456789abcdef.log" };
    open_beside_victim();
    cr_assert_eq(mkdir("inside/.unfinished", 0700), 0);
    for (size_t i = 0; i < sizeof paths / sizeof paths[0]; i++)
        cr_assert_eq(close(creat(paths[i], 0600)), 0);
    cr_assert_eq(put("x", REPOSITORY_IF_ABSENT, "x"), REPOSITORY_OK);
    for (size_t i = 0; i < sizeof paths / sizeof paths[0]; i++)
        cr_assert_eq(access(paths[i], F_OK), 0, "%s", paths[i]);
}

Test(repository, no_operation_follows_a_symlink_to_a_directory)
{
    static const char name[] = "a/b/0123456789abcdef";
    struct joined joined = { .left = 99 };
    struct repository_got got;
    uint8_t byte;
    open_beside_victim();
    cr_assert_eq(symlink("../../outside", "inside/a/b"), 0);
    expect_link_refused(repository_get(repository, name, 0, &byte, 1, &got));
    expect_link_refused(repository_list(repository, "a/b/", "", join, &joined));
    cr_expect_eq(repository_list(repository, "", "", join, &joined), REPOSITORY_OK);
    cr_expect_str_eq(joined.text, "");
    expect_link_refused(put("a/b/new", REPOSITORY_IF_ABSENT, "x"));
    expect_link_refused(put("a/b/c/new", REPOSITORY_IF_ABSENT, "x"));
    expect_link_refused(put(name, REPOSITORY_REPLACE, "x"));
    expect_link_refused(repository_remove(repository, name));
    expect_outside_unchanged();
}

Test(repository, a_symlink_to_a_file_is_not_an_object)
{
    struct joined joined = { .left = 99 };
    struct repository_got got;
    uint8_t byte;
    open_beside_victim();
    cr_assert_eq(symlink("../" VICTIM, "inside/x"), 0);
    cr_assert_eq(symlink("../" VICTIM, "inside/y"), 0);
    expect_link_refused(repository_get(repository, "x", 0, &byte, 1, &got));
    cr_expect_eq(repository_list(repository, "", "", join, &joined), REPOSITORY_OK);
    cr_expect_str_eq(joined.text, "");
    cr_assert_eq(put("x", REPOSITORY_REPLACE, "new"), REPOSITORY_OK);
    expect("x", "new");
    cr_assert_eq(repository_remove(repository, "y"), REPOSITORY_OK);
    expect_outside_unchanged();
}

Test(repository, reading_a_fifo_does_not_block, .timeout = 30)
{
    struct repository_got got;
    uint8_t byte;
    open_beside_victim();
    cr_assert_eq(mkfifo("inside/fifo", 0600), 0);
    cr_assert_eq(repository_get(repository, "fifo", 0, &byte, 1, &got), REPOSITORY_E_ABSENT);
    cr_assert_eq(repository_get(repository, "fifo/x", 0, &byte, 1, &got), REPOSITORY_E_ABSENT);
}

enum { MANY_FILES = 100000 };

struct listing {
    size_t count;
    size_t heap_bytes; /* when the first name is visited */
    bool cancels;
};

static size_t heap_bytes(void)
{
    struct mallinfo2 heap = mallinfo2();
    return heap.uordblks + heap.hblkhd;
}

static bool on_listed(void *owner, const struct repository_entry *entry)
{
    struct listing *listing = owner;
    (void)entry;
    if (listing->count++ == 0)
        listing->heap_bytes = heap_bytes();
    if (listing->cancels)
        repository_cancel(repository);
    return true;
}

Test(repository, slow_a_huge_directory_is_listed_in_bounded_memory)
{
    char path[512], name[256], first[256];
    struct listing all = { 0 }, cancelled = { .cancels = true };
    snprintf(url, sizeof url, "file://%s", root);
    repository = repository_reopen();
    snprintf(path, sizeof path, "%s/%0250d", root, 0);
    cr_assert_eq(mkdir(path, 0700), 0);
    int fd = open(path, O_RDONLY | O_DIRECTORY);
    bool ok = true;
    for (int i = 0; i < MANY_FILES && ok; i++) {
        snprintf(name, sizeof name, "%0250d", i);
        if (i % 1000 == 0)
            memcpy(first, name, sizeof first);
        ok = (i % 1000 == 0 ? mknodat(fd, name, S_IFREG | 0600, 0)
                            : linkat(fd, first, fd, name, 0)) == 0;
    }
    cr_assert(ok);
    close(fd);
    size_t before = heap_bytes();
    cr_assert_eq(repository_list(repository, "", "", on_listed, &all), REPOSITORY_OK);
    cr_assert_eq(all.count, MANY_FILES);
    cr_assert_leq(all.heap_bytes, before + (33 << 20));
    cr_assert_eq(repository_list(repository, "", "", on_listed, &cancelled),
                 REPOSITORY_E_CANCELLED);
    cr_assert_eq(cancelled.count, 1);
}

#include "backup/repository/probe.h"

#include <criterion/criterion.h>
#include <ftw.h>
#include <stdio.h>
#include <stdlib.h>

static char root[] = "/tmp/holdfast-probe-XXXXXX";

static int entry_remove(const char *path, const struct stat *st, int kind, struct FTW *where)
{
    (void)st, (void)kind, (void)where;
    return remove(path);
}

/* Probes a directory through a shell wrapper, in which `changes` can alter the command's
 * behavior. */
static enum repository_err probe(const char *changes, struct error *error)
{
    char url[1024];
    struct repository *repository;
    cr_assert_not_null(mkdtemp(root));
    snprintf(url, sizeof url, "exec:f() { %s examples/backup/store %s \"$@\"; }; f", changes, root);
    cr_assert_eq(repository_open(&repository, url, error), REPOSITORY_OK);
    enum repository_err err = probe_run(repository, error);
    repository_close(repository);
    nftw(root, entry_remove, 8, FTW_DEPTH | FTW_PHYS);
    memcpy(strrchr(root, '-'), "-XXXXXX", 7);
    return err;
}

Test(probe, slow_accepts_a_conforming_repository)
{
    struct error error = { 0 };
    cr_assert_eq(probe("", &error), REPOSITORY_OK, "%s", error.message);
    cr_assert_eq(probe("test $1 != remove || return 42;", &error), REPOSITORY_OK, "%s",
                 error.message);
}

Test(probe, slow_rejects_a_nonconforming_repository)
{
    static const struct {
        const char *changes, *expected;
    } rows[] = {
        { "test $1 != create || { shift; set -- replace \"$@\"; };", "If-None-Match" },
        { "test $1 != list || return 0;", "missing from its listing" },
        { "test $1 != get || { echo 5; printf abcd; return; };", "does not return" },
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct error error = { 0 };
        cr_assert_eq(probe(rows[i].changes, &error), REPOSITORY_E_UNSUPPORTED, "%s", error.message);
        cr_assert_not_null(strstr(error.message, rows[i].expected), "%s", error.message);
    }
}

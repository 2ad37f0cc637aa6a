#include "backup/repository/probe.h"

#include <inttypes.h>
#include <stdio.h>
#include <sys/random.h>

static enum repository_err failed(const struct repository *r, enum repository_err err,
                                  struct error *error)
{
    return FAIL(error, err, "%s", repository_error(r));
}

static enum repository_err unsupported(struct error *error, const char *why)
{
    return FAIL(error, REPOSITORY_E_UNSUPPORTED, "this repository is not safe for backups: %s",
                why);
}

/* Of two writers of the same name, the first must win. */
static enum repository_err writers_check(struct repository *r, const char *name,
                                         struct error *error)
{
    enum repository_err err = repository_put(r, name, REPOSITORY_IF_ABSENT, slice_of_text("first"));
    if (err != REPOSITORY_OK)
        return failed(r, err, error);
    err = repository_put(r, name, REPOSITORY_IF_ABSENT, slice_of_text("second"));
    if (err == REPOSITORY_OK)
        return unsupported(error, "it ignores conditional writes (If-None-Match) and overwrites "
                                  "existing files; use another server, or upgrade it");
    return err == REPOSITORY_E_EXISTS ? REPOSITORY_OK : failed(r, err, error);
}

static enum repository_err content_check(struct repository *r, const char *name,
                                         struct error *error)
{
    uint8_t bytes[8];
    struct repository_got got;
    enum repository_err err = repository_get(r, name, 1, bytes, sizeof bytes, &got);
    if (err != REPOSITORY_OK)
        return failed(r, err, error);
    return got.total == 5 && slice_equal(slice_of(bytes, got.size), slice_of_text("irst"))
               ? REPOSITORY_OK
               : unsupported(error, "it does not return the data that was written");
}

static bool on_entry(void *owner, const struct repository_entry *entry)
{
    (void)entry;
    *(size_t *)owner += 1;
    return true;
}

static enum repository_err list_check(struct repository *r, const char *name, struct error *error)
{
    size_t count = 0;
    enum repository_err err = repository_list(r, name, "", on_entry, &count);
    if (err != REPOSITORY_OK)
        return failed(r, err, error);
    return count == 1 ? REPOSITORY_OK
                      : unsupported(error, "a new file is missing from its listing");
}

enum repository_err probe_run(struct repository *r, struct error *error)
{
    char name[64];
    uint64_t random;
    if (getrandom(&random, sizeof random, 0) != sizeof random)
        return unsupported(error, "cannot generate a random name");
    snprintf(name, sizeof name, "probe/%016" PRIx64, random);
    enum repository_err err = writers_check(r, name, error);
    if (err == REPOSITORY_OK)
        err = content_check(r, name, error);
    if (err == REPOSITORY_OK)
        err = list_check(r, name, error);
    IGNORE(repository_remove(r, name), "a backup writer need not have permission to delete");
    return err;
}

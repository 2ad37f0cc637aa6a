#include "backup/repository/contract.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/buffer.h"
#include "base/clock.h"
#include "base/prng.h"

constexpr size_t NAMES_TEXT_BYTES = 1024;
constexpr int PAGED_NAMES = 20; /* three pages, if the first has two */

struct run {
    struct repository *r;
    const struct contract_options *options;
    struct probe_name prefix;
    enum repository_err err; /* that has failed the check; REPOSITORY_OK: a wrong result has */
    struct error error;
};

struct name {
    char text[REPOSITORY_NAME_BYTES_MAX];
};

/* Names in this file are relative to the prefix. */
static struct name name_of(const struct run *run, const char *name)
{
    struct name whole;
    snprintf(whole.text, sizeof whole.text, "%s/%s", run->prefix.text, name);
    return whole;
}

/* ---- steps ---- */

static bool expect(struct run *run, enum repository_err err, enum repository_err expected)
{
    if (err == expected)
        return true;
    run->err = err;
    return err != REPOSITORY_OK
               ? repository_explain(run->r, &run->error)
               : error_set(&run->error, "a request succeeded instead of reporting: %s",
                           repository_strerror(expected));
}

static enum repository_err put(struct run *run, const char *name, enum repository_mode mode,
                               const char *text)
{
    return repository_put(run->r, name_of(run, name).text, mode, slice_of_text(text));
}

static bool create(struct run *run, const char *name, const char *text)
{
    return expect(run, put(run, name, REPOSITORY_IF_ABSENT, text), REPOSITORY_OK);
}

/* The list ends with NULL. */
static bool create_all(struct run *run, const char *const *names)
{
    while (*names != nullptr && create(run, *names, "x"))
        names++;
    return *names == nullptr;
}

static bool holds(struct run *run, const char *name, struct slice expected)
{
    uint8_t *bytes = nullptr;
    size_t size;
    enum repository_err err =
        repository_get_whole(run->r, name_of(run, name).text, expected.size + 16, &bytes, &size);
    bool ok = expect(run, err, REPOSITORY_OK) &&
              (slice_equal(slice_of(bytes, size), expected) ||
               error_set(&run->error, "%s does not hold what was written", name));
    free(bytes);
    return ok;
}

static bool is_absent(struct run *run, const char *name)
{
    uint8_t byte;
    struct repository_got got;
    return expect(run, repository_get(run->r, name_of(run, name).text, 0, &byte, 1, &got),
                  REPOSITORY_E_ABSENT);
}

struct names {
    size_t prefix_bytes;
    struct buffer text; /* each is followed by a space */
    bool has_wrong_size;
};

static bool on_name(void *owner, const struct repository_entry *entry)
{
    struct names *names = owner;
    names->has_wrong_size |= entry->bytes != 1 && entry->name[strlen(entry->name) - 1] != '/';
    return buffer_add_format(&names->text, "%s ", entry->name + names->prefix_bytes);
}

enum listing_kind : uint8_t { OBJECTS, SHORT_PAGES, DIRECTORIES };

/* `dir` ends with a slash, and the other names are relative to it. */
static bool lists(struct run *run, enum listing_kind kind, const char *dir, const char *prefix,
                  const char *after, const char *expected)
{
    char text[NAMES_TEXT_BYTES];
    struct name start, from = {};
    struct names names = { strlen(name_of(run, dir).text), .text = buffer_text(text, sizeof text) };
    snprintf(start.text, sizeof start.text, "%s/%s%s", run->prefix.text, dir, prefix);
    if (after[0] != '\0')
        snprintf(from.text, sizeof from.text, "%s/%s%s", run->prefix.text, dir, after);
    enum repository_err err =
        kind == OBJECTS ? repository_list(run->r, start.text, from.text, on_name, &names)
        : kind == SHORT_PAGES
            ? repository_list_first(run->r, start.text, 2, on_name, &names)
            : repository_list_dirs(run->r, start.text, from.text, on_name, &names);
    if (!expect(run, err, REPOSITORY_OK))
        return false;
    if (strcmp(text, expected) != 0)
        return error_set(&run->error, "the listing of \"%s\" after \"%s\" is [ %s], not [ %s]",
                         prefix, after, text, expected);
    return !names.has_wrong_size || error_set(&run->error, "a listing has a wrong size");
}

static bool has_one_winner(struct run *run, const char *name, const enum repository_err errs[2])
{
    size_t winner = errs[1] == REPOSITORY_OK;
    if (errs[0] == REPOSITORY_OK && errs[1] == REPOSITORY_OK)
        return error_set(&run->error, "both succeeded, so this store can hold backups, but is not "
                                      "safe for a witness, standbys or backup-lease");
    return expect(run, errs[winner], REPOSITORY_OK) &&
           expect(run, errs[!winner], REPOSITORY_E_EXISTS) &&
           holds(run, name, slice_of_text(winner == 0 ? "first" : "second"));
}

/* ---- checks ---- */

static bool write_check(struct run *run)
{
    uint64_t stored_ms;
    return create(run, "a+b=c", "first") && holds(run, "a+b=c", slice_of_text("first")) &&
           create(run, "empty", "") && holds(run, "empty", slice_of_text("")) &&
           expect(run, repository_stored_ms(run->r, name_of(run, "empty").text, &stored_ms),
                  REPOSITORY_OK) &&
           expect(run, repository_vet(run->r, run->prefix.text), REPOSITORY_OK);
}

static bool absence_check(struct run *run)
{
    return is_absent(run, "absent") && lists(run, OBJECTS, "absent/", "", "", "");
}

static bool condition_check(struct run *run)
{
    return create(run, "once", "first") &&
           expect(run, put(run, "once", REPOSITORY_IF_ABSENT, "second"), REPOSITORY_E_EXISTS) &&
           holds(run, "once", slice_of_text("first"));
}

static bool overlap_check(struct run *run)
{
    enum repository_err errs[2];
    repository_put_overlapping(run->r, name_of(run, "overlap").text, errs);
    return has_one_winner(run, "overlap", errs);
}

static bool race_check(struct run *run)
{
    for (int race = 0; race < PROBE_RACES; race++) {
        char name[16];
        enum repository_err errs[2];
        snprintf(name, sizeof name, "race%d", race);
        if (repository_put_together(run->r, name_of(run, name).text, errs) &&
            !has_one_winner(run, name, errs))
            return false;
    }
    return true;
}

static bool range_check(struct run *run)
{
    static const struct {
        uint64_t offset;
        size_t size;
        const char *expected;
    } rows[] = { { 0, 4, "0123" }, { 6, 9, "6789" }, { 10, 1, "" }, { 99, 1, "" }, { 3, 0, "" } };
    if (!create(run, "digits", "0123456789"))
        return false;
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        uint8_t bytes[16];
        struct repository_got got;
        enum repository_err err = repository_get(run->r, name_of(run, "digits").text,
                                                 rows[i].offset, bytes, rows[i].size, &got);
        if (!expect(run, err, REPOSITORY_OK))
            return false;
        if (got.total != 10 || !slice_is_text(slice_of(bytes, got.size), rows[i].expected))
            return error_set(&run->error, "a read of %zu bytes at offset %d returned other data",
                             rows[i].size, (int)rows[i].offset);
    }
    return true;
}

static bool large_check(struct run *run)
{
    const size_t size = run->options->large_bytes;
    struct prng prng = prng_seeded(run->options->id.random);
    uint64_t *words = malloc(size + sizeof *words);
    if (words == nullptr)
        return error_set(&run->error, "out of memory");
    for (size_t i = 0; i <= size / sizeof *words; i++)
        words[i] = prng_next(&prng);
    const struct slice bytes = slice_of(words, size);
    const struct name name = name_of(run, "large");
    bool ok = expect(run, repository_put(run->r, name.text, REPOSITORY_IF_ABSENT, bytes),
                     REPOSITORY_OK) &&
              expect(run, repository_put(run->r, name.text, REPOSITORY_IF_ABSENT, bytes),
                     REPOSITORY_E_EXISTS) &&
              holds(run, "large", bytes);
    free(words);
    return ok;
}

static bool order_check(struct run *run)
{
    static const char *const rows[][3] = {
        { "", "", "a/x/y b/10 b/2 b0 c/1 " },
        { "b", "", "b/10 b/2 b0 " },
        { "b/", "", "b/10 b/2 " },
        { "b/", "b/10", "b/2 " },
        { "", "b/2", "b0 c/1 " },
        { "", "a/w", "a/x/y b/10 b/2 b0 c/1 " },
        { "b/1", "b/0", "b/10 " },
    };
    bool ok =
        create_all(run, (const char *[]){ "o/b/2", "o/b/10", "o/b0", "o/a/x/y", "o/c/1", nullptr });
    for (size_t i = 0; ok && i < sizeof rows / sizeof *rows; i++)
        ok = lists(run, OBJECTS, "o/", rows[i][0], rows[i][1], rows[i][2]);
    return ok;
}

static bool page_check(struct run *run)
{
    char text[NAMES_TEXT_BYTES], name[16];
    struct buffer expected = buffer_text(text, sizeof text);
    for (int i = 0; i < PAGED_NAMES; i++) {
        snprintf(name, sizeof name, "p/%d/%02d+=", i / 10, i);
        buffer_add_format(&expected, "%s ", name + strlen("p/"));
        if (!create(run, name, "x"))
            return false;
    }
    return lists(run, SHORT_PAGES, "p/", "", "", text);
}

static bool directory_check(struct run *run)
{
    return create_all(
               run, (const char *[]){ "d/a/x", "d/a/y", "d/a0/x", "d/b-1/x", "d/b2/x", nullptr }) &&
           lists(run, DIRECTORIES, "d/", "", "", "a/ a0/ b-1/ b2/ ") &&
           lists(run, DIRECTORIES, "d/", "", "a/", "a0/ b-1/ b2/ ") &&
           lists(run, DIRECTORIES, "d/", "", "a_", "b-1/ b2/ ") &&
           lists(run, DIRECTORIES, "d/", "", "b2/", "");
}

static bool slash_check(struct run *run)
{
    static const char *const rows[][3] = {
        { "", "", "a-/x a/x b-1 b.1 b/2 b0 " },
        { "b", "", "b-1 b.1 b/2 b0 " },
        { "b/", "b", "b/2 " },
        { "", "a/y", "b-1 b.1 b/2 b0 " },
    };
    bool ok = create_all(
        run, (const char *[]){ "s/b/2", "s/b-1", "s/b.1", "s/b0", "s/a/x", "s/a-/x", nullptr });
    for (size_t i = 0; ok && i < sizeof rows / sizeof *rows; i++)
        ok = lists(run, OBJECTS, "s/", rows[i][0], rows[i][1], rows[i][2]);
    return ok && lists(run, DIRECTORIES, "s/", "", "", "a-/ a/ b/ ") &&
           lists(run, DIRECTORIES, "s/", "", "a-/", "a/ b/ ");
}

static bool replace_check(struct run *run)
{
    return create(run, "replaced", "first") &&
           expect(run, put(run, "replaced", REPOSITORY_REPLACE, "second"), REPOSITORY_OK) &&
           holds(run, "replaced", slice_of_text("second"));
}

static bool removes(struct run *run, const char *name)
{
    return expect(run, repository_remove(run->r, name_of(run, name).text), REPOSITORY_OK);
}

static bool removal_check(struct run *run)
{
    return create(run, "r/x", "x") && removes(run, "r/x") && removes(run, "r/x") &&
           is_absent(run, "r/x") && lists(run, OBJECTS, "r/", "", "", "");
}

static bool reuse_check(struct run *run)
{
    return create(run, "reused", "first") && removes(run, "reused") &&
           create(run, "reused", "second") && holds(run, "reused", slice_of_text("second"));
}

static const struct check {
    const char *name;
    const char *promise;
    bool (*run)(struct run *run);
    bool may_differ;
    bool may_be_denied;
} checks[] = {
    { "write", "an object can be read once it is stored", .run = write_check },
    { "absence", "a missing object is reported as such", .run = absence_check },
    { "condition", "a conditional write never overwrites", .run = condition_check },
    { "overlap", "one of two overlapping writes wins", .run = overlap_check },
    { "race", "one of two simultaneous writes wins", .run = race_check },
    { "range", "a read returns the requested range", .run = range_check },
    { "large", "the largest object fits in one request", .run = large_check },
    { "order", "a listing is complete and sorted", .run = order_check },
    { "pages", "a listing continues on the next page", .run = page_check },
    { "directories", "directories can be listed", .run = directory_check },
    { "slash", "a slash sorts like any other byte", slash_check, .may_differ = true },
    { "replace", "an object can be replaced", replace_check, .may_be_denied = true },
    { "remove", "a removal is visible and idempotent", removal_check, .may_be_denied = true },
    { "reuse", "a removed name is free again", reuse_check, true, true },
};

/* ---- the run ---- */

static enum contract_verdict failure_judge(const struct run *run, const struct check *check)
{
    if (run->err == REPOSITORY_E_DENIED || run->err == REPOSITORY_E_LOCKED)
        return check->may_be_denied ? CONTRACT_DENIED : CONTRACT_FAILED;
    return check->may_differ && run->err != REPOSITORY_E_UNAVAILABLE ? CONTRACT_DIFFERS
                                                                     : CONTRACT_FAILED;
}

static bool on_leftover(void *names, const struct repository_entry *entry)
{
    return buffer_add(names, slice_of(entry->name, strlen(entry->name) + 1));
}

/* A listing fails where slashes sort differently, so the names that could show that go first. */
static bool clean_up(struct run *run)
{
    static const char *const prefixes[] = { "s/a-", "s/a/", "s/b-", "s/b.", "s/b/", "" };
    struct buffer names = buffer_growable(1 << 20);
    bool ok = true;
    for (size_t i = 0;
         ok && i < sizeof prefixes / sizeof *prefixes && repository_may_remove(run->r); i++) {
        buffer_truncate(&names, 0);
        ok = repository_list(run->r, name_of(run, prefixes[i]).text, "", on_leftover, &names) ==
             REPOSITORY_OK;
        for (size_t at = 0; ok && at < names.size; at += strlen((char *)names.data + at) + 1)
            ok = repository_remove(run->r, (char *)names.data + at) == REPOSITORY_OK;
    }
    buffer_done(&names);
    return ok && repository_may_remove(run->r);
}

struct contract_summary contract_run(struct repository *r, const struct contract_options *options)
{
    struct contract_summary summary = { .prefix = probe_name_of(options->id) };
    struct run run = { r, options, .prefix = summary.prefix };
    for (size_t i = 0; i < sizeof checks / sizeof *checks; i++) {
        const struct check *check = &checks[i];
        uint64_t start_ms = clock_now_ms();
        run.err = REPOSITORY_OK;
        error_clear(&run.error);
        enum contract_verdict verdict =
            check->run(&run) ? CONTRACT_PASSED : failure_judge(&run, check);
        summary.failures += verdict == CONTRACT_FAILED;
        options->on_result(options->owner, &(struct contract_result){ check->name, check->promise,
                                                                      verdict, run.error.message,
                                                                      clock_now_ms() - start_ms });
        if (i == 0 && verdict == CONTRACT_FAILED)
            break;
    }
    summary.has_leftovers = !clean_up(&run);
    return summary;
}

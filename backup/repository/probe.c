#include "backup/repository/probe.h"

#include <inttypes.h>
#include <stdio.h>
#include <sys/random.h>

#include "base/clock.h"
#include "base/number.h"

/* Each day has a directory, because some repositories read a whole one to list one name (A1). */
#define RUNS     PROBE_DIR "runs"
#define RUNS_DIR RUNS "/"

enum {
    DAY_MS = 24 * 3600 * 1000,
    /* If an object were removed between the two writes, both would succeed. */
    KEPT_DAYS = 2,
    PRUNE_BATCH = 256,
};

struct probe_name probe_name_of(struct probe_id id)
{
    struct probe_name name;
    snprintf(name.text, sizeof name.text, RUNS_DIR "%06" PRIu64 "/%016" PRIx64, id.wall_ms / DAY_MS,
             id.random);
    return name;
}

struct probe_id probe_id_new(void)
{
    struct probe_id id = { clock_read_ns(CLOCK_REALTIME) / 1000000, clock_now_ns() };
    IGNORE(getrandom(&id.random, sizeof id.random, 0), "the clock is nearly as unique");
    return id;
}

static bool repository_failed(const struct repository *r, struct error *error)
{
    return error_set(error, "%s", repository_error(r));
}

/* ---- faults ---- */

static enum probe_verdict fault_explain(struct error *error)
{
    return FAIL(error, PROBE_FAULTY,
                "the repository has accepted two conditional writes (If-None-Match) of the same "
                "object, so it can hold backups, but is not safe for a witness, standbys or "
                "backup-lease. Use another server, or upgrade this one and then delete "
                "the object " PROBE_FAULT_NAME " from the repository");
}

static enum probe_verdict fault_record(struct repository *r, struct error *error)
{
    static const char text[] = "This server has accepted two conditional writes of one object.\n"
                               "Delete this file once the server has been upgraded.\n";
    IGNORE(repository_put(r, PROBE_FAULT_NAME, REPOSITORY_IF_ABSENT, slice_of_text(text)),
           "the verdict stands, and the next probe that finds the fault tries again");
    return fault_explain(error);
}

enum probe_verdict probe_recall(struct repository *r, struct error *error)
{
    uint8_t byte;
    struct repository_got got;
    enum repository_err err = repository_get(r, PROBE_FAULT_NAME, 0, &byte, sizeof byte, &got);
    if (err == REPOSITORY_OK || err == REPOSITORY_E_COLD)
        return fault_explain(error);
    return err == REPOSITORY_E_ABSENT ? PROBE_PASSED
                                      : FAIL(error, PROBE_UNKNOWN, "%s", repository_error(r));
}

/* ---- a probe ---- */

static bool unsupported(struct error *error, const char *why)
{
    return error_set(error, "this repository is not safe for backups: %s", why);
}

static bool winner_check(const struct repository *r, const enum repository_err errs[2],
                         struct error *error)
{
    size_t winner = errs[1] == REPOSITORY_OK;
    return (errs[winner] == REPOSITORY_OK && errs[!winner] == REPOSITORY_E_EXISTS) ||
           repository_failed(r, error);
}

/* Skips the first byte, so as to test ranges too. */
static bool content_check(struct repository *r, const char *name, const char *written,
                          struct error *error)
{
    uint8_t bytes[8];
    struct repository_got got;
    if (repository_get(r, name, 1, bytes, sizeof bytes, &got) != REPOSITORY_OK)
        return repository_failed(r, error);
    return (got.total == strlen(written) &&
            slice_is_text(slice_of(bytes, got.size), written + 1)) ||
           unsupported(error, "it does not return the data that was written");
}

static bool on_entry(void *owner, const struct repository_entry *entry)
{
    (void)entry;
    *(size_t *)owner += 1;
    return true;
}

static bool store_check(struct repository *r, struct error *error)
{
    return repository_vet(r, RUNS) == REPOSITORY_OK || repository_failed(r, error);
}

static bool list_check(struct repository *r, const char *name, struct error *error)
{
    size_t count = 0;
    if (repository_list(r, name, "", on_entry, &count) != REPOSITORY_OK)
        return repository_failed(r, error);
    return count == 1 || unsupported(error, "a new file is missing from its listing");
}

/* Judges two puts of one name, and cleans up after them. */
static enum probe_verdict contest_judge(struct repository *r, const char *name,
                                        const enum repository_err errs[2], bool reads,
                                        struct error *error)
{
    enum probe_verdict verdict = PROBE_PASSED;
    const char *written = errs[0] == REPOSITORY_OK ? "first" : "second";
    if (errs[0] == REPOSITORY_OK && errs[1] == REPOSITORY_OK)
        verdict = fault_record(r, error);
    else if (!winner_check(r, errs, error) ||
             (reads && (!store_check(r, error) || !content_check(r, name, written, error) ||
                        !list_check(r, name, error))))
        verdict = PROBE_UNKNOWN;
    if ((errs[0] == REPOSITORY_OK || errs[1] == REPOSITORY_OK) && repository_may_remove(r))
        IGNORE(repository_remove(r, name), "members need not have permission to delete");
    return verdict;
}

enum probe_verdict probe_run(struct repository *r, struct probe_id id, struct error *error)
{
    struct probe_name name = probe_name_of(id);
    enum repository_err errs[2];
    enum probe_verdict verdict = probe_recall(r, error);
    if (verdict != PROBE_PASSED)
        return verdict;
    repository_put_overlapping(r, name.text, errs);
    verdict = contest_judge(r, name.text, errs, true, error);
    for (int race = 0; race < PROBE_RACES && verdict == PROBE_PASSED; race++) {
        id.random++;
        name = probe_name_of(id);
        if (!repository_put_together(r, name.text, errs))
            break;
        verdict = contest_judge(r, name.text, errs, false, error);
    }
    return verdict;
}

/* ---- pruning ---- */

struct batch {
    struct probe_name end; /* this and later names stay */
    struct probe_name names[PRUNE_BATCH];
    size_t count;
};

static bool on_leftover(void *owner, const struct repository_entry *entry)
{
    struct batch *b = owner;
    size_t size = strlen(entry->name) + 1;
    if (strcmp(entry->name, b->end.text) >= 0)
        return false;
    if (size <= sizeof b->end.text)
        memcpy(b->names[b->count++].text, entry->name, size);
    return b->count < PRUNE_BATCH;
}

bool probe_prune(struct repository *r, uint64_t wall_ms, struct error *error)
{
    const uint64_t kept_ms = (uint64_t)KEPT_DAYS * DAY_MS;
    struct batch b = { .end = probe_name_of(
                           (struct probe_id){ max_u64(wall_ms, kept_ms) - kept_ms, 0 }) };
    struct probe_name after = { "" };
    do {
        b.count = 0;
        if (repository_list(r, RUNS_DIR, after.text, on_leftover, &b) != REPOSITORY_OK)
            return repository_failed(r, error);
        for (size_t i = 0; i < b.count; i++) {
            after = b.names[i];
            enum repository_err err = repository_remove(r, after.text);
            if (err != REPOSITORY_OK && err != REPOSITORY_E_LOCKED)
                return repository_failed(r, error);
        }
    } while (b.count == PRUNE_BATCH);
    return true;
}

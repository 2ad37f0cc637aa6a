/* Converts what 1.0.0-rc.1 has stored in one repository into another.
 *
 *   1. List the old repository, and check the keys and the new repository. Nothing is written yet.
 *   2. Wait for the timeout of the newest heartbeats, and refuse if the listing has changed.
 *   3. Convert everything but the timeline records and the witnesses, in parallel.
 *   4. Refuse again if the listing has changed, since something may then be missing.
 *   5. Convert the timeline records, the current one first. This publishes the archive.
 *   6. Move the witnesses (witness.c). Only this writes to the old repository.
 *   7. Mark the new repository.
 *
 * Until step 5, no member or restore takes the new repository for an archive. Objects never change
 * under their names, so a run after a crash takes the same steps, and stores what is missing. */
#include "tools/ctl/convert/repository.h"

#include <inttypes.h>
#include <stdlib.h>

#include "backup/format/base.h"
#include "backup/format/marker.h"
#include "backup/repository/probe.h"
#include "backup/restore/worker_pool.h"
#include "base/array.h"
#include "base/checksum.h"
#include "base/clock.h"
#include "base/escape.h"
#include "base/number.h"
#include "tools/ctl/cli/progress.h"
#include "tools/ctl/convert/object.h"

constexpr size_t BATCH_NAMES = 256;
constexpr uint64_t BATCH_BYTES = 32 << 20; /* as stored; so large objects have fewer workers */
constexpr uint32_t DEFAULT_HEARTBEAT_TIMEOUT_MS = 20'000;

struct record_id {
    uint64_t cluster_id;
    uint64_t number;
};

/* Of the names in a listing. */
struct digest {
    uint64_t heartbeats;
    uint64_t others;
    uint64_t bytes;
};

struct conversion;
typedef bool name_fn(struct conversion *c, const struct rc1_name *name);

struct conversion {
    const struct rc1_repository_options *options;
    struct rc1_repository_result result;
    struct repository *lister; /* of the old repository */
    struct repository *from[WORKER_POOL_HANDLES_MAX], *to[WORKER_POOL_HANDLES_MAX];
    struct rc1_transfer main; /* for use between batches; has the error */
    /* The current listing. */
    name_fn *visit;
    struct digest digest;
    struct rc1_name heartbeat; /* the last one listed, if it may be its timeline's newest */
    bool is_ok;
    /* From step 1. */
    struct digest first;
    struct record_id *records;
    size_t record_count, record_capacity;
    struct rc1_witness *witnesses;
    size_t witness_count, witness_capacity;
    uint32_t timeout_ms;
    bool has_own_signer;
    /* For step 3. */
    struct rc1_name batch[BATCH_NAMES];
    size_t batch_count;
    uint64_t batch_bytes;
    struct ctl_progress progress;
};

/* ---- listing ---- */

static bool heartbeat_visit(struct conversion *c)
{
    bool ok = c->heartbeat.kind != RC1_HEARTBEAT || c->visit(c, &c->heartbeat);
    c->heartbeat.kind = RC1_OTHER;
    return ok;
}

static bool has_same_dir(const char *a, const char *b)
{
    return strncmp(a, b, (size_t)(strrchr(a, '/') - a) + 1) == 0;
}

static bool on_name(void *owner, const struct repository_entry *entry)
{
    struct conversion *c = owner;
    struct rc1_name name = rc1_name_parse(entry->name);
    name.bytes = entry->bytes;
    c->digest.bytes += entry->bytes;
    if (name.kind == RC1_OTHER)
        return true;
    uint64_t *sum = name.kind == RC1_HEARTBEAT ? &c->digest.heartbeats : &c->digest.others;
    *sum = checksum(slice_of_text(entry->name), *sum);
    if (name.kind != RC1_HEARTBEAT || !has_same_dir(entry->name, c->heartbeat.old.text))
        c->is_ok = heartbeat_visit(c);
    if (name.kind == RC1_HEARTBEAT)
        c->heartbeat = name;
    else
        c->is_ok = c->is_ok && c->visit(c, &name);
    return c->is_ok;
}

/* Visits the old objects in order, but of a timeline's heartbeats only the newest. */
static bool names_visit(struct conversion *c, name_fn *visit)
{
    c->visit = visit;
    c->digest = (struct digest){};
    c->heartbeat.kind = RC1_OTHER;
    c->is_ok = true;
    if (repository_list(c->lister, c->options->only, "", on_name, c) != REPOSITORY_OK)
        return error_set(&c->main.error, "%s", repository_error(c->lister));
    return c->is_ok && heartbeat_visit(c);
}

/* ---- step 1 ---- */

static bool record_add(struct conversion *c, const struct rc1_name *name)
{
    struct rc1_object o;
    uint8_t byte;
    struct repository_got got;
    bool ok = rc1_object_get(&c->main, name->old.text, &o) &&
              rc1_object_find(&c->main, name->converted.text, o.head, &(uint64_t){ 0 });
    c->has_own_signer |= o.has_own_signer;
    rc1_object_done(&o);
    if (!ok)
        return false;
    if (repository_get(c->main.to, name->old.text, 0, &byte, 1, &got) == REPOSITORY_OK)
        return error_set(&c->main.error, "the new repository has an archive of 1.0.0-rc.1 too; "
                                         "convert into an empty directory or prefix");
    if (!ARRAY_RESERVE(c->records, c->record_capacity, c->record_count + 1))
        return error_set(&c->main.error, "out of memory");
    c->records[c->record_count++] = (struct record_id){ name->id, name->number };
    return true;
}

static bool witness_add(struct conversion *c, const struct rc1_name *name)
{
    if (c->witness_count == 0 || c->witnesses[c->witness_count - 1].id != name->id) {
        if (!ARRAY_RESERVE(c->witnesses, c->witness_capacity, c->witness_count + 1))
            return error_set(&c->main.error, "out of memory");
        c->witnesses[c->witness_count++] =
            (struct rc1_witness){ .id = name->id, .has_first = name->number == 0 };
    }
    c->witnesses[c->witness_count - 1].newest = name->number;
    return true;
}

/* A running leader may have removed the heartbeat since it was listed. */
static bool timeout_add(struct conversion *c, const struct rc1_name *name)
{
    struct rc1_object o;
    bool is_read = rc1_object_get(&c->main, name->old.text, &o) &&
                   o.head->object_case == HOLDFASTPB__ARCHIVE_OBJECT__OBJECT_HEARTBEAT;
    c->timeout_ms = (uint32_t)max_u64(c->timeout_ms, is_read ? o.head->heartbeat->timeout_ms
                                                             : DEFAULT_HEARTBEAT_TIMEOUT_MS);
    rc1_object_done(&o);
    return true;
}

static bool name_survey(struct conversion *c, const struct rc1_name *name)
{
    if (name->kind == RC1_RECORD)
        return record_add(c, name);
    if (name->kind == RC1_WITNESS)
        return witness_add(c, name);
    return name->kind != RC1_HEARTBEAT || timeout_add(c, name);
}

static bool survey(struct conversion *c)
{
    struct error *error = &c->main.error;
    if (!names_visit(c, name_survey))
        return false;
    c->first = c->digest;
    if (c->record_count == 0 && c->witness_count == 0)
        return error_set(error, "the old repository has no archive or witness of 1.0.0-rc.1; check "
                                "the order of the two URLs");
    if (c->record_count > 0 && c->options->keys->can_sign && !c->has_own_signer &&
        !c->options->allows_unverified)
        return error_set(error,
                         "--backup-keys is not the key file that this archive's members use");
    for (size_t i = 0; i < c->witness_count; i++)
        if (!rc1_witness_check(&c->main, &c->witnesses[i]))
            return false;
    return true;
}

/* ---- steps 2 and 4 ---- */

static bool name_ignore(struct conversion *, const struct rc1_name *)
{
    return true;
}

static bool is_unchanged(struct conversion *c)
{
    if (!names_visit(c, name_ignore))
        return false;
    if (c->digest.heartbeats != c->first.heartbeats)
        return error_set(&c->main.error, "the old cluster's heartbeat advances; stop all of its "
                                         "members and standbys, and repeat this command");
    return c->digest.others == c->first.others ||
           error_set(&c->main.error, "the old repository is changing; stop its cluster, and any "
                                     "job that prunes or verifies it, and repeat this command");
}

static bool is_stopped(struct conversion *c)
{
    if (c->timeout_ms > 0) {
        printf("Waiting for %" PRIu32 " s, to see that the old cluster has stopped\n",
               (c->timeout_ms + 999) / 1000);
        fflush(stdout);
    }
    for (uint64_t now = clock_now_ms(), end = now + c->timeout_ms; now < end; now = clock_now_ms())
        clock_sleep_ms((uint32_t)(end - now));
    return is_unchanged(c);
}

/* A faulty repository can hold an archive, but must not decide a vote. */
static bool new_repository_test(struct conversion *c)
{
    struct error *error = &c->main.error;
    enum probe_verdict verdict = probe_run(c->main.to, probe_id_new(), error);
    return verdict == PROBE_PASSED || (verdict == PROBE_FAULTY && c->witness_count == 0) ||
           error_wrap(error, "the new repository");
}

/* ---- step 3 ---- */

struct outcome {
    struct rc1_transfer transfer;
    bool is_ok;
};

static void job_run(void *owner, struct repository *from, size_t number, void *item)
{
    const struct conversion *c = owner;
    struct outcome *outcome = item;
    size_t worker = 0;
    while (c->from[worker] != from)
        worker++;
    outcome->transfer =
        (struct rc1_transfer){ .options = c->options, .from = from, .to = c->to[worker] };
    outcome->is_ok = rc1_convert(&outcome->transfer, &c->batch[number]);
}

static bool job_take(void *owner, size_t, void *item)
{
    struct conversion *c = owner;
    const struct outcome *outcome = item;
    const struct rc1_transfer *t = &outcome->transfer;
    c->result.files += outcome->is_ok;
    if (outcome->is_ok)
        return true;
    if (!t->is_damaged || !c->options->skips_damaged)
        return error_set(&c->main.error, "%s%s", t->error.message,
                         t->is_damaged ? ". To leave out what cannot be read, pass --skip-damaged"
                                       : "");
    ctl_progress_end(&c->progress);
    fprintf(c->options->warnings, "Warning: skipped %s\n", TERMINAL_TEXT(t->error.message));
    c->result.skipped++;
    return true;
}

static bool batch_convert(struct conversion *c)
{
    const struct worker_pool pool = { c->options->loop, c->from, WORKER_POOL_HANDLES_MAX };
    const struct worker_pool_task task = { .count = c->batch_count,
                                           .item_bytes = sizeof(struct outcome),
                                           .run = job_run,
                                           .take = job_take,
                                           .owner = c };
    bool ok = worker_pool_run(&pool, &task, &c->main.error);
    c->batch_count = c->batch_bytes = 0;
    ctl_progress_show(&c->progress, "Converting", c->digest.bytes, c->first.bytes);
    return ok;
}

static bool name_convert(struct conversion *c, const struct rc1_name *name)
{
    if (name->kind == RC1_RECORD || name->kind == RC1_WITNESS)
        return true;
    c->batch[c->batch_count++] = *name;
    c->batch_bytes += name->kind == RC1_BASE ? BASE_FILE_BYTES : name->bytes;
    return (c->batch_count < BATCH_NAMES && c->batch_bytes < BATCH_BYTES) || batch_convert(c);
}

static bool files_convert(struct conversion *c)
{
    ctl_progress_init(&c->progress);
    bool ok = names_visit(c, name_convert) && batch_convert(c);
    ctl_progress_end(&c->progress);
    return ok;
}

/* ---- steps 5 to 7 ---- */

static bool publish(struct conversion *c)
{
    for (size_t i = c->record_count; i-- > 0; c->result.timelines++) {
        const struct rc1_name name =
            rc1_name_of_record(c->records[i].cluster_id, c->records[i].number);
        if (!rc1_convert(&c->main, &name))
            return false;
    }
    for (size_t i = 0; i < c->witness_count; i++, c->result.witnesses++)
        if (!rc1_witness_move(&c->main, &c->witnesses[i]))
            return false;
    return marker_put(c->main.to, &c->main.error);
}

static bool handles_open(struct conversion *c)
{
    const struct rc1_repository_options *o = c->options;
    struct error *error = &c->main.error;
    if (repository_open(&c->lister, o->old_url, error) != REPOSITORY_OK ||
        !worker_pool_handles_open(c->from, repository_open, o->old_url, nullptr, error))
        return error_wrap(error, "the old repository");
    if (!worker_pool_handles_open(c->to, repository_open, o->new_url, nullptr, error))
        return error_wrap(error, "the new repository");
    c->main = (struct rc1_transfer){ .options = o, .from = c->from[0], .to = c->to[0] };
    return true;
}

bool rc1_repository_convert(const struct rc1_repository_options *options,
                            struct rc1_repository_result *ret_result, struct error *error)
{
    struct conversion *c = calloc(1, sizeof *c);
    if (!c)
        return error_set(error, "out of memory");
    c->options = options;
    bool ok = handles_open(c) && survey(c) && is_stopped(c) && new_repository_test(c) &&
              files_convert(c) && is_unchanged(c) && publish(c);
    *ret_result = c->result;
    *error = c->main.error;
    repository_close(c->lister);
    worker_pool_handles_close(c->from);
    worker_pool_handles_close(c->to);
    free(c->records);
    free(c->witnesses);
    free(c);
    return ok;
}

#include "backup/restore/prune.h"

#include <stdlib.h>

#include "backup/format/heartbeat.h"
#include "backup/format/meta.h"
#include "backup/format/series.h"
#include "backup/restore/expired_log.h"
#include "backup/restore/timestamps.h"
#include "backup/restore/verify.h"
#include "base/number.h"
#include "state/machine/incident.h"

struct prune {
    const struct prune_options *options;
    struct catalog *catalog;
    struct prune_result result;
    struct retention_base *bases; /* as in the catalog */
    struct retention_restore_point *restore_points;
    size_t restore_point_count;
    uint64_t incident_ms; /* the window reaches back before this; 0: no incident */
    bool has_new_window;
    struct expired_log expired;
    struct error *error;
};

static bool catalog_failed(struct prune *p)
{
    *p->error = *p->catalog->error;
    return false;
}

/* ---- preconditions ---- */

static bool meta_save(struct prune *p, const char *key, uint64_t value)
{
    struct repository *r = p->catalog->repository;
    return p->options->is_dry ||
           meta_write(r, &p->catalog->timeline.id, key, value) == REPOSITORY_OK ||
           error_set(p->error, "%s", repository_error(r));
}

/* Retention and removal both go by position, so a duplicate could be kept and removed at once. */
static bool order_check(struct prune *p)
{
    return catalog_is_ordered(p->catalog) ||
           error_set(p->error,
                     "nothing is removed: the listing of %s has duplicates or is not sorted",
                     path_dir(&p->catalog->timeline.id, "").text);
}

/* The record is unsigned and may outlive its cluster, so its age is checked here too. */
static bool incident_find(struct prune *p)
{
    struct repository *r = p->catalog->repository;
    if (meta_read(r, &p->catalog->timeline.id, META_INCIDENT, &p->incident_ms) != REPOSITORY_OK)
        return error_set(p->error, "%s", repository_error(r));
    if (p->incident_ms + INCIDENT_PRUNE_HOLD_MS <= p->options->now_ms)
        p->incident_ms = 0;
    return true;
}

/* A shorter window is usually a typo or a forgotten flag, and removal cannot be undone. */
static bool window_check(struct prune *p)
{
    struct repository *r = p->catalog->repository;
    uint64_t before_ms = p->options->first_window_ms, window_ms = p->options->rules.window_ms;
    if (meta_read(r, &p->catalog->timeline.id, META_WINDOW, &before_ms) != REPOSITORY_OK)
        return error_set(p->error, "%s", repository_error(r));
    if (window_ms < before_ms && !p->options->is_forced)
        return error_set(
            p->error, "--window is shorter than the previous window of %gh; add --force to confirm",
            (double)before_ms / 3600000);
    p->has_new_window = window_ms != before_ms;
    return true;
}

/* Metadata is stored last, because a full repository has no space for it until then. */
static bool meta_commit(struct prune *p)
{
    return !p->has_new_window || meta_save(p, META_WINDOW, p->options->rules.window_ms);
}

/* ---- what is kept ---- */

/* Finds the last entry needed to reach a revision from a base backup. Segments that were uploaded
 * long after their entries do not record a revision; the whole log up to the next base backup is
 * then kept. */
static bool index_find(struct prune *p, size_t base, int64_t revision, uint64_t *ret_index)
{
    const struct catalog *c = p->catalog;
    if (!catalog_extend_log(p->catalog, base))
        return catalog_failed(p);
    size_t begin = 0, end = c->segment_count;
    *ret_index = base + 1 < c->base_count ? c->bases[base + 1].pos.index - 1 : UINT64_MAX;
    while (begin < end) {
        size_t middle = begin + (end - begin) / 2;
        struct segment segment;
        if (fetch_log_header(c->repository, &c->timeline.id, c->segments[middle].file, &segment,
                             p->error) != FETCH_OK)
            return false;
        if (segment.revision == 0)
            return true;
        if (segment.revision < revision) {
            begin = middle + 1;
            continue;
        }
        if (segment.last.index < *ret_index)
            *ret_index = segment.last.index;
        end = middle;
    }
    return true;
}

/* Finds the last entry that a restore point needs. One at a base backup needs no log, and one
 * before the first base backup cannot be restored (0). */
static bool restore_point_index_find(struct prune *p, const struct restore_point *restore_point,
                                     uint64_t *ret_index)
{
    const struct catalog *c = p->catalog;
    size_t i = c->base_count;
    *ret_index = restore_point->index;
    if (restore_point->index > 0)
        return true;
    while (i > 0 && c->bases[i - 1].revision > restore_point->revision)
        i--;
    *ret_index = i > 0 ? c->bases[i - 1].pos.index : 0;
    return i == 0 || c->bases[i - 1].revision == restore_point->revision ||
           index_find(p, i - 1, restore_point->revision, ret_index);
}

static bool restore_points_find(struct prune *p)
{
    struct restore_point *restore_points;
    if (restore_points_read(p->catalog->repository, &p->catalog->timeline.id, &restore_points,
                            &p->restore_point_count, p->error) != FETCH_OK)
        return false;
    p->restore_points = calloc(p->restore_point_count + 1, sizeof *p->restore_points);
    bool ok = p->restore_points != NULL || error_set(p->error, "out of memory");
    for (size_t i = 0; i < p->restore_point_count && ok; i++)
        ok = restore_point_index_find(p, &restore_points[i], &p->restore_points[i].index);
    free(restore_points);
    return ok;
}

/* A base backup that was stamped by a slow clock is newer than it claims, and may not cover the
 * start of the window. The log before it shows that. */
static bool retention_apply(struct prune *p, uint64_t end_ms)
{
    const struct catalog *c = p->catalog;
    struct retention_rules rules = p->options->rules;
    p->result.is_held = p->incident_ms > 0 && p->incident_ms <= end_ms &&
                        end_ms - p->incident_ms >= rules.window_ms;
    if (p->result.is_held)
        rules.window_ms = end_ms - p->incident_ms + 1;
    for (;;) { /* each round but the last corrects the time of one base backup */
        struct timestamps_before before;
        size_t first = 0;
        retention_evaluate(&rules, end_ms, p->bases, c->base_count, p->restore_points,
                           p->restore_point_count);
        while (p->bases[first].log_kept_until != UINT64_MAX)
            first++;
        if (first == 0)
            return true;
        struct retention_base *base = &p->bases[first];
        if (!catalog_extend_log(p->catalog, first - min_u64(first, TIMESTAMPS_SPARE_BASES)))
            return catalog_failed(p);
        if (!timestamps_scan_before(c, &p->options->worker_pool, base->index, base->wall_ms,
                                    &before, p->error))
            return false;
        if (!timestamps_go_back(before.newest_ms, base->wall_ms))
            return true;
        base->wall_ms = before.newest_ms;
    }
}

static bool retention_decide(struct prune *p)
{
    const struct catalog *c = p->catalog;
    uint64_t end_ms = catalog_end(c).wall_ms;
    p->bases = calloc(c->base_count, sizeof *p->bases);
    if (p->bases == NULL)
        return error_set(p->error, "out of memory");
    for (size_t i = 0; i < c->base_count; i++)
        p->bases[i] = (struct retention_base){ .index = c->bases[i].pos.index,
                                               .wall_ms = c->bases[i].wall_ms };
    if (!retention_apply(p, end_ms < p->options->now_ms ? end_ms : p->options->now_ms))
        return false;
    for (size_t i = c->base_count; i > 0 && p->bases[i - 1].log_kept_until == UINT64_MAX; i--)
        p->result.since_ms = c->bases[i - 1].wall_ms;
    for (size_t i = 0; i < c->base_count; i++) {
        p->result.bases_kept += p->bases[i].is_kept;
        p->result.bases_removed += !p->bases[i].is_kept;
    }
    return true;
}

/* ---- removing ---- */

static bool object_remove(struct prune *p, const char *name, uint64_t bytes)
{
    struct repository *r = p->catalog->repository;
    enum repository_err err = p->options->is_dry ? REPOSITORY_OK : repository_remove(r, name);
    if (err == REPOSITORY_E_LOCKED) {
        p->result.objects_locked++;
        return true;
    }
    if (err != REPOSITORY_OK)
        return error_set(p->error, "%s", repository_error(r));
    p->result.objects_removed++;
    p->result.bytes_removed += bytes;
    return true;
}

enum { BATCH_FILES = 1000 };

/* One batch of a series. A visitor may not use the handle, so the names are collected first. */
struct files {
    struct object_path after; /* the last name of the previous batch */
    struct object_path names[BATCH_FILES];
    uint64_t bytes[BATCH_FILES];
    size_t count;
};

static bool on_file(void *owner, const struct repository_entry *entry)
{
    struct files *files = owner;
    if (strcmp(entry->name, files->after.text) <= 0)
        return true;
    memcpy(files->names[files->count].text, entry->name, strlen(entry->name) + 1);
    files->bytes[files->count++] = entry->bytes;
    return files->count < BATCH_FILES;
}

typedef bool prune_file_fn(struct prune *p, void *state, const char *name, uint64_t bytes);

/* Passes each file of a series to `take`, newest first. */
static bool series_prune(struct prune *p, const char *series, prune_file_fn *take, void *state)
{
    struct repository *r = p->catalog->repository;
    struct object_path dir = path_dir(&p->catalog->timeline.id, series);
    uint64_t ceiling = UINT64_MAX;
    struct files *files = calloc(1, sizeof *files);
    if (files == NULL)
        return error_set(p->error, "out of memory");
    bool ok;
    do {
        files->count = 0;
        ok = series_list(r, dir.text, &ceiling, on_file, files) == REPOSITORY_OK ||
             error_set(p->error, "%s", repository_error(r));
        for (size_t i = 0; i < files->count && ok; i++)
            ok = take(p, state, files->names[i].text, files->bytes[i]);
        files->after = files->names[BATCH_FILES - 1];
    } while (ok && files->count == BATCH_FILES &&
             series_key_parse(files->after.text + strlen(dir.text), &ceiling));
    free(files);
    return ok;
}

/* Returns the base backup with this index, or NULL if its manifest is missing or unreadable. */
static const struct retention_base *base_find(const struct prune *p, uint64_t index)
{
    for (size_t i = 0; i < p->catalog->base_count; i++)
        if (p->bases[i].index == index)
            return &p->bases[i];
    return NULL;
}

struct base_scan {
    uint64_t newest; /* may still be uploading, so it is kept */
    uint64_t kept;   /* its manifest is locked or unreadable, so all its files are kept */
};

/* Names arrive in order, so a manifest precedes the other files of its base backup. */
static bool file_is_expired(const struct prune *p, struct base_scan *base_scan, const char *name)
{
    uint64_t index;
    if (!path_parse_base_file(name, &index))
        return false;
    const struct retention_base *base = base_find(p, index);
    base_scan->newest = max_u64(base_scan->newest, index);
    if (base == NULL && path_parse_base(name, &index))
        base_scan->kept = index;
    return index < base_scan->newest && index != base_scan->kept &&
           (base == NULL || !base->is_kept);
}

/* Removes expired base backups, and the leftovers of unfinished uploads. */
static bool base_file_prune(struct prune *p, void *state, const char *name, uint64_t bytes)
{
    struct base_scan *base_scan = state;
    uint64_t index;
    size_t locked = p->result.objects_locked;
    if (!file_is_expired(p, base_scan, name))
        return true;
    if (!object_remove(p, name, bytes))
        return false;
    if (p->result.objects_locked > locked && path_parse_base(name, &index))
        base_scan->kept = index;
    return true;
}

/* Decides which log files to remove, and verifies every base backup that replaces something: each
 * one that follows a removed base backup or removed log, and the one that starts the window. */
static bool replacements_verify(struct prune *p)
{
    const struct catalog *c = p->catalog;
    struct error error;
    p->expired = (struct expired_log){ .catalog = c,
                                       .bases = p->bases,
                                       .follows_expired = calloc(c->base_count, sizeof(bool)) };
    if (p->expired.follows_expired == NULL)
        return error_set(p->error, "out of memory");
    if (!expired_log_sweep(&p->expired, p->error))
        return false;
    bool removes_any = p->expired.files > 0 || p->result.bases_removed > 0;
    for (size_t i = 0; i < c->base_count && removes_any; i++) {
        bool begins_window = p->bases[i].log_kept_until == UINT64_MAX &&
                             (i == 0 || p->bases[i - 1].log_kept_until != UINT64_MAX);
        bool follows_removed = i > 0 && p->bases[i].is_kept &&
                               (!p->bases[i - 1].is_kept || p->expired.follows_expired[i]);
        if ((begins_window || follows_removed) &&
            !verify_base(&p->options->worker_pool, &c->bases[i], &error))
            return error_set(
                p->error,
                "nothing is removed: a base backup that would replace older files "
                "cannot be verified: %.500s; --keys must be able to decrypt it; if it is "
                "damaged, remove %.200s",
                error.message, path_base_manifest(&c->timeline.id, c->bases[i].pos.index).text);
    }
    return true;
}

static bool log_remove(struct prune *p)
{
    p->expired.remover = &p->options->worker_pool;
    bool ok =
        p->options->is_dry || p->expired.files == 0 || expired_log_sweep(&p->expired, p->error);
    p->result.objects_removed += p->expired.files;
    p->result.bytes_removed += p->expired.bytes;
    p->result.objects_locked += p->expired.locked;
    return ok;
}

struct verification_scan {
    bool has_any, has_drill;
};

/* Keeps only the newest verification record and that of the newest drill, which is not empty. */
static bool verification_prune(struct prune *p, void *state, const char *name, uint64_t bytes)
{
    struct verification_scan *scan = state;
    uint64_t wall_ms;
    if (!path_parse_numbered(name, "verifications", &wall_ms))
        return true;
    bool stays = !scan->has_any || (bytes > 0 && !scan->has_drill);
    scan->has_any = true;
    scan->has_drill |= bytes > 0;
    return stays || object_remove(p, name, bytes);
}

bool prune_run(const struct prune_options *options, struct prune_result *ret_result,
               struct error *error)
{
    struct prune p = { .options = options, .catalog = options->catalog, .error = error };
    bool ok =
        (catalog_extend_bases(p.catalog, CATALOG_ALL) || catalog_failed(&p)) && order_check(&p) &&
        incident_find(&p) && window_check(&p) && restore_points_find(&p) && retention_decide(&p) &&
        replacements_verify(&p) &&
        series_prune(&p, "base", base_file_prune, &(struct base_scan){ 0 }) && log_remove(&p) &&
        series_prune(&p, "verifications", verification_prune, &(struct verification_scan){ 0 }) &&
        (options->is_dry ||
         heartbeats_prune(p.catalog->repository, &p.catalog->timeline.id, error)) &&
        meta_commit(&p);
    free(p.expired.follows_expired);
    free(p.bases);
    free(p.restore_points);
    *ret_result = p.result;
    return ok;
}

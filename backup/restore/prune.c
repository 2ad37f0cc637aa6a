#include "backup/restore/prune.h"

#include <stdlib.h>

#include "backup/format/heartbeat.h"
#include "backup/format/meta.h"
#include "backup/restore/catalog_remove.h"
#include "backup/restore/timestamps.h"
#include "backup/restore/verify.h"
#include "state/machine/incident.h"

struct prune {
    const struct prune_options *options;
    const struct catalog *catalog;
    struct prune_result result;
    struct retention_base *bases; /* as in the catalog */
    struct retention_restore_point *restore_points;
    size_t restore_point_count;
    uint64_t incident_ms; /* the window reaches back before this; 0: no incident */
    bool has_new_window;
    size_t *old_log; /* catalog positions of the log files to remove */
    size_t old_log_count;
    struct error *error;
};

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

struct files {
    struct object_path names[64];
    uint64_t bytes[64];
    size_t count;
};

static bool on_file(void *owner, const struct repository_entry *entry)
{
    struct files *files = owner;
    memcpy(files->names[files->count].text, entry->name, strlen(entry->name) + 1);
    files->bytes[files->count++] = entry->bytes;
    return files->count < sizeof files->names / sizeof files->names[0];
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

static bool on_base_file(void *owner, const struct repository_entry *entry)
{
    struct base_scan *base_scan = owner;
    uint64_t index;
    if (path_parse_base_file(entry->name, &index))
        base_scan->newest = index;
    return true;
}

/* Names arrive in order, so a manifest precedes the other files of its base backup. */
static bool file_is_expired(const struct prune *p, struct base_scan *base_scan, const char *name)
{
    uint64_t index;
    if (!path_parse_base_file(name, &index))
        return false;
    const struct retention_base *base = base_find(p, index);
    if (base == NULL && path_parse_base(name, &index))
        base_scan->kept = index;
    return index < base_scan->newest && index != base_scan->kept &&
           (base == NULL || !base->is_kept);
}

static bool base_file_remove(struct prune *p, struct base_scan *base_scan, const char *name,
                             uint64_t bytes)
{
    uint64_t index;
    size_t locked = p->result.objects_locked;
    if (!object_remove(p, name, bytes))
        return false;
    if (p->result.objects_locked > locked && path_parse_base(name, &index))
        base_scan->kept = index;
    return true;
}

/* Removes expired base backups, and the leftovers of unfinished uploads. */
static bool bases_remove(struct prune *p)
{
    struct repository *r = p->catalog->repository;
    struct object_path dir = path_dir(&p->catalog->timeline.id, "base");
    struct object_path after = { "" };
    struct base_scan base_scan = { 0 };
    struct files *files = malloc(sizeof *files);
    if (files == NULL)
        return error_set(p->error, "out of memory");
    bool ok = repository_list(r, dir.text, "", on_base_file, &base_scan) == REPOSITORY_OK ||
              error_set(p->error, "%s", repository_error(r));
    do {
        files->count = 0;
        ok = ok && (repository_list(r, dir.text, after.text, on_file, files) == REPOSITORY_OK ||
                    error_set(p->error, "%s", repository_error(r)));
        for (size_t i = 0; i < files->count && ok; i++)
            if (file_is_expired(p, &base_scan, files->names[i].text))
                ok = base_file_remove(p, &base_scan, files->names[i].text, files->bytes[i]);
        if (files->count > 0)
            after = files->names[files->count - 1];
    } while (ok && files->count > 0);
    free(files);
    return ok;
}

static int number_compare(const void *a, const void *b)
{
    size_t x = *(const size_t *)a, y = *(const size_t *)b;
    return (x > y) - (x < y);
}

/* Returns the log files that may be removed, or NULL if out of memory. The newest file is always
 * kept, because the next one must continue it.
 *
 * A file appears to end where the next name starts, but names are not signed. The last readable
 * file before one that is kept is therefore checked against its own header. */
static size_t *old_log_find(const struct prune *p, size_t *ret_count)
{
    const struct catalog *c = p->catalog;
    size_t *numbers = calloc(c->segment_count + 1, sizeof *numbers);
    bool is_at_boundary = true;
    *ret_count = 0;
    for (size_t next = c->segment_count; next-- > 1 && numbers != NULL;) {
        struct path_log file = c->segments[next - 1].file;
        bool stays = retention_keeps_log(p->bases, c->base_count, file.first_index,
                                         c->segments[next].file.first_index - 1);
        if (!stays && is_at_boundary) {
            struct segment head;
            struct error error;
            enum fetch_err err =
                fetch_log_header(c->repository, &c->timeline.id, file, &head, &error);
            is_at_boundary = err != FETCH_OK;
            stays = err == FETCH_FAILED ||
                    (err == FETCH_OK && retention_keeps_log(p->bases, c->base_count,
                                                            file.first_index, head.last.index));
        }
        is_at_boundary |= stays;
        if (!stays)
            numbers[(*ret_count)++] = next - 1;
    }
    if (numbers != NULL) /* oldest first, so that an interrupted run leaves no gap */
        qsort(numbers, *ret_count, sizeof *numbers, number_compare);
    return numbers;
}

static struct catalog_removed log_count(const struct catalog *c, const size_t *numbers,
                                        size_t count)
{
    struct catalog_removed removed = { .files = count };
    for (size_t i = 0; i < count; i++)
        removed.bytes += c->segments[numbers[i]].bytes;
    return removed;
}

/* Whether any log between base backup `number` and its predecessor is about to be removed. */
static bool removes_log_before(const struct prune *p, size_t number)
{
    const struct catalog *c = p->catalog;
    for (size_t i = 0; i < p->old_log_count; i++)
        if (c->segments[p->old_log[i]].file.first_index <= p->bases[number].index &&
            c->segments[p->old_log[i] + 1].file.first_index - 1 > p->bases[number - 1].index)
            return true;
    return false;
}

/* Decides which log files to remove, and verifies every base backup that replaces something: each
 * one that follows a removed base backup or removed log, and the one that starts the window. */
static bool replacements_verify(struct prune *p)
{
    const struct catalog *c = p->catalog;
    struct error error;
    p->old_log = old_log_find(p, &p->old_log_count);
    if (p->old_log == NULL)
        return error_set(p->error, "out of memory");
    bool removes_any = p->old_log_count > 0 || p->result.bases_removed > 0;
    for (size_t i = 0; i < c->base_count && removes_any; i++) {
        bool begins_window = p->bases[i].log_kept_until == UINT64_MAX &&
                             (i == 0 || p->bases[i - 1].log_kept_until != UINT64_MAX);
        bool follows_removed =
            i > 0 && p->bases[i].is_kept && (!p->bases[i - 1].is_kept || removes_log_before(p, i));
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
    struct catalog_removed removed = log_count(p->catalog, p->old_log, p->old_log_count);
    bool ok =
        p->options->is_dry || catalog_log_remove(p->catalog, &p->options->worker_pool, p->old_log,
                                                 p->old_log_count, &removed, p->error);
    p->result.objects_removed += removed.files;
    p->result.bytes_removed += removed.bytes;
    p->result.objects_locked += removed.locked;
    return ok;
}

static bool on_verification(void *owner, const struct repository_entry *entry)
{
    uint64_t wall_ms;
    return !path_parse_numbered(entry->name, "verifications", &wall_ms) || on_file(owner, entry);
}

/* Keeps only the newest verification record and that of the newest drill, which is not empty. */
static bool verifications_remove(struct prune *p)
{
    struct repository *r = p->catalog->repository;
    struct object_path dir = path_dir(&p->catalog->timeline.id, "verifications");
    struct files *files = malloc(sizeof *files);
    if (files == NULL)
        return error_set(p->error, "out of memory");
    files->count = 0;
    bool ok = repository_list(r, dir.text, "", on_verification, files) == REPOSITORY_OK ||
              error_set(p->error, "%s", repository_error(r));
    size_t drill = files->count;
    for (size_t i = 0; i < files->count; i++)
        drill = files->bytes[i] > 0 ? i : drill;
    for (size_t i = 0; i + 1 < files->count && ok; i++)
        if (i != drill)
            ok = object_remove(p, files->names[i].text, files->bytes[i]);
    free(files);
    return ok;
}

bool prune_run(const struct prune_options *options, struct prune_result *ret_result,
               struct error *error)
{
    struct prune p = { .options = options, .catalog = options->catalog, .error = error };
    bool ok = order_check(&p) && incident_find(&p) && window_check(&p) && restore_points_find(&p) &&
              retention_decide(&p) && replacements_verify(&p) && bases_remove(&p) &&
              log_remove(&p) && verifications_remove(&p) &&
              (options->is_dry ||
               heartbeats_prune(p.catalog->repository, &p.catalog->timeline.id, error)) &&
              meta_commit(&p);
    free(p.old_log);
    free(p.bases);
    free(p.restore_points);
    *ret_result = p.result;
    return ok;
}

#include "backup/restore/prune.h"

#include <stdlib.h>

#include "backup/format/heartbeat.h"
#include "backup/format/meta.h"
#include "backup/format/series.h"
#include "backup/format/timelines.h"
#include "backup/repository/probe.h"
#include "backup/restore/prune_internal.h"
#include "backup/restore/timestamps.h"
#include "backup/restore/verify.h"
#include "base/number.h"
#include "state/machine/incident.h"

enum { CLOCK_CONFLICT_MS = 24 * 3600 * 1000 };

static void progress_show(const struct prune *p, const char *what, uint64_t bytes, uint64_t total)
{
    if (p->options->progress != NULL)
        p->options->progress(p->options->owner, what, bytes, total);
}

/* ---- preconditions ---- */

/* A timeline without a base backup has nothing that could expire, and the repository may be too
 * full for it to get one, so the ancestor that it depends on is pruned instead. */
static bool timeline_choose(struct prune *p)
{
    struct catalog *c = p->catalog;
    struct timeline_record record;
    if (c->ancestor_count > 0 && c->is_chosen)
        return error_set(p->error, "nothing is removed: timeline %s has no base backup of its own",
                         c->timeline.id.name);
    if (c->ancestor_count > 0 && !catalog_switch_to(c, c->bases[c->base_count - 1].timeline))
        return catalog_failed(p);
    enum fetch_err err = fetch_timeline(c->repository, &c->timeline.id, &record, p->error);
    p->has_parent = err == FETCH_OK && record.parent_index > 0;
    p->began_ms = err == FETCH_OK ? record.began_ms : c->bases[0].wall_ms;
    return err != FETCH_FAILED;
}

/* Retention and removal both go by position, so a duplicate could be kept and removed at once. */
static bool order_check(struct prune *p)
{
    return catalog_is_ordered(p->catalog) ||
           error_set(p->error,
                     "nothing is removed: the listing of %s has duplicates or is not sorted",
                     path_dir(&p->catalog->timeline.id, "").text);
}

/* The record is unsigned and may outlive its cluster, so its age is checked here too. A clock that
 * is ahead of the store's must not end the hold. */
static bool incident_find(struct prune *p, uint64_t *ret_ms)
{
    uint64_t now_ms =
        p->stored_end_ms > 0 ? min_u64(p->options->now_ms, p->stored_end_ms) : p->options->now_ms;
    *ret_ms = 0;
    if (p->ended) /* the current timeline's incidents decide when it expires */
        return true;
    if (meta_read(p->catalog->repository, &p->catalog->timeline.id, META_INCIDENT, ret_ms) !=
        REPOSITORY_OK)
        return repository_failed(p);
    if (*ret_ms + INCIDENT_PRUNE_HOLD_MS <= now_ms)
        *ret_ms = 0;
    return true;
}

/* A superseded cluster may go on writing. That must not expire the history before the fork, which
 * its successor has no other copy of. */
static bool fork_find(struct prune *p)
{
    const struct catalog *c = p->catalog;
    struct timeline_head head;
    enum fetch_err err = FETCH_OK;
    if (!timelines_head(c->repository, c->timeline.id.cluster_id, &head, p->error))
        return false;
    struct timeline_record *t = &head.current;
    uint64_t index = UINT64_MAX;
    while (err == FETCH_OK && timeline_number(&t->id) > timeline_number(&c->timeline.id)) {
        index = min_u64(index, t->parent_index);
        if (strcmp(t->parent.text, timeline_id_text(&c->timeline.id).text) == 0) {
            p->fork_index = index;
            p->end_ms = min_u64(p->end_ms, t->began_ms);
            return true;
        }
        err = timelines_parent(c->repository, t, p->error);
    }
    return err == FETCH_OK || err == FETCH_ABSENT;
}

/* *ret_ms is 0 if the object is gone, as it may be after bundling or another pruner. */
static bool stored_time_find(struct prune *p, struct object_path name, uint64_t *ret_ms)
{
    enum repository_err err = repository_stored_ms(p->catalog->repository, name.text, ret_ms);
    return err == REPOSITORY_OK || err == REPOSITORY_E_ABSENT || repository_failed(p);
}

/* The pruner may run on the leader's machine, where the store has the only independent clock. */
static bool end_find(struct prune *p)
{
    const struct catalog *c = p->catalog;
    const struct timeline_id *id = &c->timeline.id;
    uint64_t base_ms, log_ms = 0;
    p->end_ms = min_u64(catalog_end(c).wall_ms, p->options->now_ms);
    if (p->options->is_forced)
        return true;
    if (!stored_time_find(p, path_base_manifest(id, c->bases[c->base_count - 1].pos.index),
                          &base_ms) ||
        (c->segment_count > 0 &&
         !stored_time_find(p, path_log(id, c->segments[c->segment_count - 1].file), &log_ms)))
        return false;
    p->stored_end_ms = max_u64(base_ms, log_ms);
    if (p->stored_end_ms > 0) {
        p->result.has_clock_conflict = p->end_ms > p->stored_end_ms + CLOCK_CONFLICT_MS;
        p->end_ms = min_u64(p->end_ms, p->stored_end_ms);
    }
    return true;
}

/* ---- what is kept ---- */

/* Whether the store received the base backup within the window, whatever its own timestamp says. */
static bool stored_age_check(struct prune *p, uint64_t index, uint64_t window_ms,
                             bool *ret_is_recent)
{
    uint64_t stored_ms = 0;
    if (p->stored_end_ms > 0 &&
        !stored_time_find(p, path_base_manifest(&p->catalog->timeline.id, index), &stored_ms))
        return false;
    uint64_t age_ms = p->stored_end_ms - min_u64(stored_ms, p->stored_end_ms);
    *ret_is_recent = stored_ms > 0 && age_ms < window_ms;
    p->result.has_clock_conflict |= *ret_is_recent && window_ms - age_ms > CLOCK_CONFLICT_MS;
    return true;
}

/* A base backup that was stamped by a slow clock is newer than it claims, and may not cover the
 * start of the window. The store's clock or the log before it shows that. */
static bool retention_apply(struct prune *p, uint64_t end_ms)
{
    const struct catalog *c = p->catalog;
    struct retention_rules rules = p->rules;
    p->result.is_held = p->incident_ms > 0 && p->incident_ms <= end_ms &&
                        end_ms - p->incident_ms >= rules.window_ms;
    if (p->result.is_held)
        rules.window_ms = end_ms - p->incident_ms + 1;
    p->begin_ms = end_ms - min_u64(rules.window_ms, end_ms);
    p->result.applied = (struct prune_applied){ rules, end_ms, p->stored_end_ms };
    for (;;) { /* each round but the last corrects the time of one base backup */
        struct timestamps_before before;
        size_t first = 0;
        retention_evaluate(&rules, end_ms, p->bases, c->base_count, p->restore_points,
                           p->restore_point_count + (p->fork_index > 0));
        while (p->bases[first].log_kept_until != UINT64_MAX)
            first++;
        if (first == 0)
            return true;
        struct retention_base *base = &p->bases[first];
        bool is_recent;
        if (!stored_age_check(p, base->index, rules.window_ms, &is_recent))
            return false;
        if (is_recent) {
            base->wall_ms = end_ms + 1;
            continue;
        }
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

static void bases_count(struct prune *p)
{
    p->result.bases_removed = p->base_bytes = 0;
    for (size_t i = 0; i < p->catalog->base_count; i++) {
        p->result.bases_removed += !p->bases[i].is_kept;
        p->base_bytes += p->bases[i].is_kept ? 0 : p->catalog->bases[i].file_bytes;
    }
    p->result.bases_kept = p->catalog->base_count - p->result.bases_removed;
}

static bool retention_decide(struct prune *p)
{
    const struct catalog *c = p->catalog;
    p->bases = calloc(c->base_count, sizeof *p->bases);
    if (p->bases == NULL)
        return error_set(p->error, "out of memory");
    for (size_t i = 0; i < c->base_count; i++)
        p->bases[i] = (struct retention_base){ .index = c->bases[i].pos.index,
                                               .wall_ms = c->bases[i].wall_ms };
    if (!retention_apply(p, p->end_ms))
        return false;
    for (size_t i = 0; p->ended && i < p->ended->base_count; i++)
        p->bases[i].is_kept |= p->ended->bases[i].is_kept;
    for (size_t i = c->base_count; i > 0 && p->bases[i - 1].log_kept_until == UINT64_MAX; i--)
        p->result.since_ms = c->bases[i - 1].wall_ms;
    bases_count(p);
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
        return repository_explain(r, p->error);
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

/* Passes each file in a span of a series to `take`, newest first. */
static bool span_prune(struct prune *p, const char *series, struct series_span span,
                       prune_file_fn *take, void *state)
{
    struct repository *r = p->catalog->repository;
    struct object_path dir = path_dir(&p->catalog->timeline.id, series);
    struct files *files = calloc(1, sizeof *files);
    if (files == NULL)
        return error_set(p->error, "out of memory");
    bool ok;
    do {
        files->count = 0;
        ok = series_sweep(r, dir.text, span, on_file, files) == REPOSITORY_OK ||
             repository_explain(r, p->error);
        for (size_t i = 0; i < files->count && ok; i++)
            ok = take(p, state, files->names[i].text, files->bytes[i]);
        files->after = files->names[BATCH_FILES - 1];
    } while (ok && files->count == BATCH_FILES &&
             series_key_parse(files->after.text + strlen(dir.text), &span.ceiling));
    free(files);
    return ok;
}

static bool series_prune(struct prune *p, const char *series, prune_file_fn *take, void *state)
{
    return span_prune(p, series, (struct series_span){ .ceiling = UINT64_MAX }, take, state);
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
    if (!p->options->is_dry)
        progress_show(p, "base backup", min_u64(p->result.bytes_removed, p->base_bytes),
                      p->base_bytes);
    if (p->result.objects_locked > locked && path_parse_base(name, &index))
        base_scan->kept = index;
    return true;
}

static void on_log_progress(void *owner, uint64_t bytes, uint64_t total)
{
    progress_show(owner, "log", bytes, total);
}

/* Returns how much of the log before the oldest readable base backup is kept. The window or a
 * restore point may reach it from an unreadable one, or from one of an ancestor. */
static uint64_t kept_index_of(const struct prune *p)
{
    const struct catalog *c = p->catalog;
    bool has_unreadable = c->cold_index > 0 || error_is_set(&c->damaged);
    if (has_unreadable || (p->has_parent && p->bases[0].wall_ms > p->begin_ms))
        return c->bases[0].pos.index;
    return p->has_parent ? p->lead_in_index : 0;
}

/* The record of the last run is not signed, but can only make this one remove less. */
static bool last_run_find(struct prune *p)
{
    p->run = (struct meta){ .key = META_PRUNED, .count = PRUNED_VALUES };
    enum repository_err err =
        meta_load(p->catalog->repository, &p->catalog->timeline.id, 0, &p->run);
    if (p->options->is_forced)
        memset(p->run.values, 0, sizeof p->run.values);
    return err == REPOSITORY_OK || err == REPOSITORY_E_COLD || err == REPOSITORY_E_ABSENT ||
           repository_failed(p);
}

/* Returns for how long files have piled up above a floor that the last run has recorded. */
static uint64_t backlog_ms(const struct prune *p, uint64_t floor)
{
    uint64_t since_ms = floor > 0 ? p->run.values[PRUNED_WALL_MS] : p->began_ms;
    return p->options->now_ms - min_u64(since_ms, p->options->now_ms);
}

static bool expired_log_find(struct prune *p)
{
    const struct catalog *c = p->catalog;
    uint64_t floor = p->run.values[PRUNED_INDEX];
    if (p->run.values[PRUNED_HOLDS] != expired_log_holds(p->bases, kept_index_of(p), floor))
        floor = 0;
    p->floor_limit = UINT64_MAX;
    p->expired = (struct expired_log){ .catalog = c,
                                       .bases = p->bases,
                                       .kept_index = kept_index_of(p),
                                       .floor_index = floor,
                                       .duration_ms = backlog_ms(p, floor),
                                       .progress = on_log_progress,
                                       .owner = p,
                                       .follows_expired = calloc(c->base_count, sizeof(bool)) };
    if (p->expired.follows_expired == NULL)
        return error_set(p->error, "out of memory");
    return expired_log_sweep(&p->expired, p->error);
}

/* Whether a base backup starts the window, or follows a removed base backup or removed log. */
static bool is_replacement(const struct prune *p, size_t i)
{
    bool begins_window = p->bases[i].log_kept_until == UINT64_MAX &&
                         (i == 0 || p->bases[i - 1].log_kept_until != UINT64_MAX);
    bool follows_removed =
        i > 0 && p->bases[i].is_kept && (!p->bases[i - 1].is_kept || p->expired.follows_expired[i]);
    return (p->expired.files > 0 || p->result.bases_removed > 0) &&
           (begins_window || follows_removed);
}

/* Nothing can be shown to replace the history before a cold base backup, so all of it stays. */
static bool history_keep(struct prune *p, size_t cold)
{
    for (size_t i = 0; i < cold; i++)
        p->bases[i].is_kept = true;
    bases_count(p);
    p->expired.kept_index = p->bases[cold].index;
    p->floor_limit = p->expired.next_floor_index;
    return expired_log_sweep(&p->expired, p->error);
}

static bool is_cold(struct repository *r, const struct base *base)
{
    uint8_t byte;
    struct repository_got got;
    return repository_get(r, base_file_name(base, 0).text, 0, &byte, 1, &got) == REPOSITORY_E_COLD;
}

static bool replacements_verify(struct prune *p)
{
    const struct catalog *c = p->catalog;
    struct error error;
    uint64_t bytes = 0, total = 0;
    for (size_t i = 0; i < c->base_count; i++)
        total += is_replacement(p, i) ? c->bases[i].file_bytes : 0;
    for (size_t i = c->base_count; i-- > 0;) {
        if (!is_replacement(p, i))
            continue;
        if (is_cold(c->repository, &c->bases[i]))
            return history_keep(p, i);
        if (!verify_base(&p->options->worker_pool, &c->bases[i], &error))
            return error_set(
                p->error,
                "nothing is removed: a base backup that would replace older files "
                "cannot be verified: %.500s; --keys must be able to decrypt it; if it is "
                "damaged, remove %.200s",
                error.message, path_base_manifest(&c->timeline.id, c->bases[i].pos.index).text);
        bytes += c->bases[i].file_bytes;
        progress_show(p, "verifying", bytes, total);
    }
    return true;
}

/* The verification may have taken hours. */
static bool inputs_recheck(struct prune *p)
{
    const struct catalog *c = p->catalog;
    struct meta policy = p->policy;
    struct restore_point *points;
    size_t count;
    uint64_t incident_ms;
    if (meta_load(c->repository, &c->timeline.id, 0, &policy) != REPOSITORY_OK)
        return repository_failed(p);
    if (!incident_find(p, &incident_ms) ||
        restore_points_read(c->repository, &c->timeline.id, &points, &count, p->error) != FETCH_OK)
        return false;
    uint64_t sum = prune_restore_points_sum(points, count);
    free(points);
    return (policy.version == p->policy.version && sum == p->restore_point_sum &&
            incident_ms == p->incident_ms) ||
           error_set(p->error, "nothing is removed: the retention policy, the restore points or "
                               "the open incidents have changed meanwhile; run it again");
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

static bool meta_prune(struct prune *p, void *state, const char *name, uint64_t bytes)
{
    (void)bytes;
    struct meta *newest = state;
    uint64_t version;
    if (!path_parse_numbered(name, newest->key, &version))
        return true;
    newest->version = max_u64(newest->version, version);
    enum repository_err err =
        version < newest->version ? repository_remove(p->catalog->repository, name) : REPOSITORY_OK;
    return err == REPOSITORY_OK || err == REPOSITORY_E_LOCKED || repository_failed(p);
}

/* Removes outdated bookkeeping, and records the run for `doctor`. */
static bool run_finish(struct prune *p)
{
    const struct catalog *c = p->catalog;
    uint64_t heartbeat = p->run.values[PRUNED_HEARTBEAT];
    uint64_t floor = min_u64(p->expired.next_floor_index, p->floor_limit);
    struct meta run = { META_PRUNED, PRUNED_VALUES,
                        .values = { [PRUNED_WALL_MS] = p->options->now_ms,
                                    [PRUNED_WINDOW_MS] = p->rules.window_ms,
                                    [PRUNED_HEARTBEAT] = heartbeat,
                                    [PRUNED_INDEX] = floor,
                                    [PRUNED_HOLDS] =
                                        expired_log_holds(p->bases, kept_index_of(p), floor) } };
    if (!heartbeats_prune(c->repository, &c->timeline.id, backlog_ms(p, heartbeat),
                          &run.values[PRUNED_HEARTBEAT], p->error) ||
        !probe_prune(c->repository, p->options->now_ms, p->error) ||
        !series_prune(p, META_SCRUBBED, meta_prune, &(struct meta){ .key = META_SCRUBBED }) ||
        !series_prune(p, META_PRUNED, meta_prune, &run) || !prune_policy_save(p, REPOSITORY_OK))
        return false;
    enum repository_err err = meta_store(c->repository, &c->timeline.id, &run);
    return err == REPOSITORY_OK || err == REPOSITORY_E_EXISTS || repository_failed(p);
}

bool prune_is_denied(const struct catalog *c)
{
    struct object_path unused = path_numbered(&c->timeline.id, META_PRUNED, 0);
    return repository_remove(c->repository, unused.text) != REPOSITORY_OK &&
           !repository_may_remove(c->repository);
}

static bool expired_find(struct prune *p)
{
    return fork_find(p) && incident_find(p, &p->incident_ms) && prune_restore_points_find(p) &&
           retention_decide(p) && last_run_find(p) && expired_log_find(p) &&
           (p->options->only_counts || (replacements_verify(p) && inputs_recheck(p)));
}

static bool expired_remove(struct prune *p)
{
    return series_prune(p, "base", base_file_prune, &(struct base_scan){ 0 }) && log_remove(p) &&
           series_prune(p, "verifications", verification_prune, &(struct verification_scan){ 0 }) &&
           (p->options->is_dry || run_finish(p));
}

static bool prune_end(struct prune *p, bool ok, struct prune_result *ret_result)
{
    free(p->expired.follows_expired);
    free(p->bases);
    free(p->restore_points);
    *ret_result = p->result;
    return ok;
}

bool prune_run(const struct prune_options *options, struct prune_result *ret_result,
               struct error *error)
{
    struct prune p = { .options = options, .catalog = options->catalog, .error = error };
    bool ok = timeline_choose(&p);
    p.catalog->stops_at_cold = true;
    ok = ok && (catalog_extend_bases(p.catalog, CATALOG_ALL) || catalog_failed(&p)) &&
         order_check(&p) && prune_policy_find(&p) && prune_policy_save(&p, REPOSITORY_E_FULL) &&
         end_find(&p) && expired_find(&p) && expired_remove(&p);
    return prune_end(&p, ok, ret_result);
}

/* ---- a timeline that has ended ---- */

static bool is_unneeded(const struct prune *p)
{
    bool is = !p->ended->is_needed && p->restore_point_count == 0;
    for (size_t i = 0; i < p->ended->base_count; i++)
        is &= !p->ended->bases[i].is_kept;
    return is;
}

static bool any_file_prune(struct prune *p, void *, const char *name, uint64_t bytes)
{
    return object_remove(p, name, bytes);
}

static bool state_save(struct prune *p, enum meta_ended state)
{
    return meta_write(p->catalog->repository, &p->catalog->timeline.id, META_ENDED, state) ==
               REPOSITORY_OK ||
           repository_failed(p);
}

/* The oldest manifest goes last, so the fork can be reached for as long as the timeline has any. */
static bool manifests_remove(struct prune *p)
{
    const struct catalog *c = p->catalog;
    for (size_t i = c->base_count; i-- > 0 && p->result.objects_locked == 0;)
        if (p->bases[i].is_kept &&
            !object_remove(p, path_base_manifest(&c->timeline.id, c->bases[i].pos.index).text, 0))
            return false;
    return true;
}

/* Removes the base backups and the log that are left. The log before `floor` is gone already. */
static bool rest_remove(struct prune *p, uint64_t floor)
{
    const struct series_span span = { floor, p->catalog->max_index, 24 * 3600 * 1000 };
    return p->result.objects_locked > 0 ||
           (series_prune(p, "base", any_file_prune, nullptr) &&
            span_prune(p, "bundles", span, any_file_prune, nullptr) &&
            span_prune(p, "log", span, any_file_prune, nullptr) &&
            (p->options->is_dry || p->result.objects_locked > 0 || state_save(p, ENDED_REMOVED)));
}

/* A dry run has removed nothing before, so it counts everything afresh. */
static bool whole_remove(struct prune *p)
{
    bool is_dry = p->options->is_dry;
    uint64_t floor = min_u64(p->expired.next_floor_index, p->floor_limit);
    if (is_dry)
        p->result.objects_removed = p->result.bytes_removed = 0;
    bool ok = (is_dry || p->result.objects_locked > 0 ||
               (state_save(p, ENDED_EXPIRED) && manifests_remove(p))) &&
              rest_remove(p, floor);
    if (p->result.objects_locked == 0) {
        p->result.bases_removed = p->catalog->base_count;
        p->result.bases_kept = 0;
    }
    return ok;
}

bool prune_run_ended(const struct prune_options *options, const struct prune_ended *ended,
                     struct prune_result *ret_result, struct error *error)
{
    struct catalog *c = options->catalog;
    struct prune p = { .options = options,
                       .catalog = c,
                       .ended = ended,
                       .policy.key = META_WINDOW,
                       .end_ms = catalog_end(c).wall_ms,
                       .error = error };
    if (c->base_count == 0)
        return prune_end(&p, last_run_find(&p) && rest_remove(&p, p.run.values[PRUNED_INDEX]),
                         ret_result);
    bool ok = timeline_choose(&p) && order_check(&p) &&
              (meta_load(c->repository, &c->timeline.id, 0, &p.policy) == REPOSITORY_OK ||
               repository_failed(&p)) &&
              expired_find(&p) && expired_remove(&p) && (!is_unneeded(&p) || whole_remove(&p));
    return prune_end(&p, ok, ret_result);
}

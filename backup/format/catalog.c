#include "backup/format/catalog.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "backup/format/catalog_internal.h"
#include "backup/format/meta.h"
#include "backup/format/timelines.h"
#include "base/buffer.h"
#include "base/number.h"

enum {
    RECENT_TIMELINES = 8,
    CLUSTERS_SHOWN = 8,
    MANIFESTS_MAX = 1 << 18,
};

/* ---- timelines ---- */

/* Keeps only the timelines of the requested cluster. */
static bool cluster_choose(struct catalog *c, struct timeline_dirs *list, const char *cluster)
{
    char names[CLUSTERS_SHOWN * 18 + 8];
    struct buffer shown = buffer_text(names, sizeof names);
    size_t clusters = 0;
    size_t kept = 0;
    for (size_t i = 0; i < list->count; i++) {
        char id[17];
        snprintf(id, sizeof id, "%016" PRIx64, list->items[i].cluster_id);
        bool is_new = i == 0 || list->items[i].cluster_id != list->items[i - 1].cluster_id;
        if (is_new && clusters++ < CLUSTERS_SHOWN)
            buffer_add_format(&shown, " %s", id);
        if (cluster[0] == '\0' || strcmp(cluster, id) == 0)
            list->items[kept++] = list->items[i];
    }
    list->count = kept;
    c->is_empty = clusters == 0;
    if (c->is_empty)
        return error_set(c->error, "the repository contains no archive");
    if (kept == 0)
        return error_set(c->error, "the repository has no cluster %.64s; it has%s", cluster, names);
    c->is_ambiguous = cluster[0] == '\0' && clusters > 1;
    return !c->is_ambiguous ||
           error_set(c->error,
                     "the repository has several clusters: choose one with --cluster (holdfastd: "
                     "--archive-cluster):%s",
                     names);
}

/* ---- base backups ---- */

static bool is_within(const struct base *base, const struct catalog_horizon *horizon)
{
    return base->pos.index > horizon->index || base->revision > horizon->revision ||
           base->wall_ms > horizon->wall_ms;
}

static void bases_reverse(struct catalog *c)
{
    for (size_t i = 0; i < c->base_count / 2; i++) {
        const struct base base = c->bases[i];
        c->bases[i] = c->bases[c->base_count - 1 - i];
        c->bases[c->base_count - 1 - i] = base;
    }
}

/* Returns the index that an older base backup of the oldest timeline so far must be below. */
static uint64_t base_ceiling(const struct catalog *c, const struct base *oldest)
{
    const struct catalog_ancestor *ancestor = catalog_oldest_ancestor(c);
    return min_u64(oldest ? oldest->pos.index : UINT64_MAX,
                   ancestor ? ancestor->last.index + 1 : UINT64_MAX);
}

/* Reads the base backup before `oldest`, which may be NULL. A forced member may have kept entries
 * that the parent replaced with those of a later term. */
static enum fetch_err base_previous(struct catalog *c, struct base_cursor *cursor,
                                    const struct base *oldest, struct base *ret_base)
{
    for (;;) {
        const struct catalog_ancestor *ancestor = catalog_oldest_ancestor(c);
        enum fetch_err err = fetch_base_previous(
            c->repository, ancestor ? &ancestor->id : &c->timeline.id, cursor, ret_base, c->error);
        if (err == FETCH_OK && ancestor && !catalog_is_inherited(ancestor, ret_base->pos))
            continue;
        if (err != FETCH_ABSENT || !ancestor || cursor->is_cold ||
            (err = catalog_ancestor_add(c)) != FETCH_OK)
            return err;
        *cursor = (struct base_cursor){ .below = base_ceiling(c, oldest),
                                        .damaged = cursor->damaged,
                                        .stops_at_cold = cursor->stops_at_cold };
    }
}

/* The base backups are in descending order meanwhile. */
static enum fetch_err base_add(struct catalog *c, struct base_cursor *cursor)
{
    void *items = c->bases;
    if (c->base_count == MANIFESTS_MAX)
        return FAIL(c->error, FETCH_FAILED, "%s has %d manifests or more: remove old ones",
                    path_dir(&c->timeline.id, "base").text, MANIFESTS_MAX);
    if (!array_reserve_one(&items, c->base_count, sizeof *c->bases))
        return FAIL(c->error, FETCH_FAILED, "out of memory");
    c->bases = items;
    struct base *next = &c->bases[c->base_count];
    enum fetch_err err = base_previous(c, cursor, c->base_count > 0 ? next - 1 : nullptr, next);
    c->base_count += err == FETCH_OK;
    return err;
}

/* Reads older base backups, up to the horizon. A damaged manifest invalidates only its own. */
static bool bases_read(struct catalog *c)
{
    struct base_cursor cursor = { .below = base_ceiling(c, c->base_count > 0 ? c->bases : nullptr),
                                  .stops_at_cold = c->stops_at_cold };
    enum fetch_err err = FETCH_OK;
    bases_reverse(c);
    for (size_t i = 0, beyond = 0; beyond <= c->horizon.spare; i++) {
        if (i == c->base_count && (err = base_add(c, &cursor)) != FETCH_OK)
            break;
        beyond = is_within(&c->bases[i], &c->horizon) ? 0 : beyond + 1;
    }
    bases_reverse(c);
    c->is_partial = err != FETCH_ABSENT || cursor.is_cold;
    if (cursor.is_cold)
        c->cold_index = cursor.below;
    if (!error_is_set(&c->damaged))
        c->damaged = cursor.damaged;
    return err != FETCH_FAILED;
}

bool catalog_extend_bases(struct catalog *c, struct catalog_horizon horizon)
{
    struct catalog_horizon *own = &c->horizon;
    own->index = min_u64(own->index, horizon.index);
    own->revision = own->revision < horizon.revision ? own->revision : horizon.revision;
    own->wall_ms = min_u64(own->wall_ms, horizon.wall_ms);
    own->spare = max_u64(own->spare, horizon.spare);
    return !c->is_partial || bases_read(c);
}

bool catalog_extend_log(struct catalog *c, size_t base)
{
    if (c->base_count == 0)
        return true;
    uint64_t from_index = base > 0 || c->is_partial ? c->bases[base].pos.index + 1 : 0;
    if (c->window.from_index <= from_index)
        return true;
    c->window.from_index = from_index;
    return catalog_log_list(c);
}

bool catalog_extend(struct catalog *c, struct catalog_horizon horizon)
{
    return catalog_extend_bases(c, horizon) && catalog_extend_log(c, 0);
}

bool catalog_inherit(struct catalog *c)
{
    if (c->is_partial || c->ancestor_count > 0)
        return true;
    enum fetch_err err = catalog_ancestor_add(c);
    if (err != FETCH_OK)
        return err == FETCH_ABSENT;
    c->window.from_index = UINT64_MAX; /* the listing lacks the ancestors */
    return bases_read(c) && catalog_extend_log(c, 0);
}

/* ---- choosing a timeline ---- */

static bool timeline_read(struct catalog *c, const struct timeline_id *id)
{
    c->timeline = (struct timeline_record){ .id = *id };
    free(c->bases);
    c->bases = NULL;
    c->base_count = 0;
    return bases_read(c);
}

/* A number selects the timeline that has it in the chain, not one that lost the race for it. */
static bool named_read(struct catalog *c, const struct timeline_dirs *list, const char *timeline)
{
    struct timeline_record record;
    char *end;
    unsigned long long number = strtoull(timeline, &end, 10);
    if (*end == '\0' && number > 0 && number <= TIMELINE_NUMBER_MAX)
        return fetch_record(c->repository, list->items[0].cluster_id, (uint32_t)number, &record,
                            c->error) == FETCH_OK &&
               timeline_read(c, &record.id);
    for (size_t i = 0; i < list->count; i++)
        if (strcmp(timeline, list->items[i].name) == 0)
            return timeline_read(c, &list->items[i]);
    return error_set(c->error, "the cluster has no timeline %.64s; the newest is %s", timeline,
                     list->items[list->count - 1].name);
}

/* A cluster writes to a timeline only once its record is current. If that record has been lost or
 * damaged, a valid base backup in the only directory with the highest number proves as much. */
static bool unrecorded_read(struct catalog *c, const struct timeline_dirs *list)
{
    const struct timeline_id *last = &list->items[list->count - 1];
    const struct error why = *c->error;
    struct timeline_head head;
    uint32_t number = timeline_number(last);
    if (!timelines_head(c->repository, last->cluster_id, &head, c->error))
        return false;
    bool is_newest = number > head.current.number && number >= head.number_max &&
                     (list->count == 1 || timeline_number(last - 1) < number);
    if (is_newest && !timeline_read(c, last))
        return false;
    if (c->base_count > 0)
        return true;
    error_set(c->error,
              "%.700s. If no later timeline was used, everything can be restored: --timeline %s",
              why.message, last->name);
    return error_because(c->error, why.cause);
}

static bool current_read(struct catalog *c, const struct timeline_dirs *list)
{
    struct timeline_record record;
    if (!timelines_current(c->repository, list->items[0].cluster_id, &record, c->error))
        return unrecorded_read(c, list);
    return timeline_read(c, &record.id);
}

static bool no_base_fail(struct catalog *c)
{
    if (error_is_set(&c->damaged)) {
        *c->error = c->damaged;
        return error_append(c->error,
                            "; no other base backup is readable, so nothing can be restored");
    }
    uint32_t number = timeline_number(&c->timeline.id);
    error_set(c->error,
              "the archive of cluster %016" PRIx64
              " has no base backup yet, so nothing can be restored (%s has no manifest)",
              c->timeline.id.cluster_id, path_dir(&c->timeline.id, "base").text);
    if (number > 1)
        error_append(c->error,
                     ". To return to the data that it superseded, use --timeline %" PRIu32,
                     number - 1);
    return false;
}

/* A timeline without a base backup has either not stored one yet, or lost all to retention. */
static bool expiry_read(struct catalog *c, bool *ret_has_expired)
{
    uint64_t state = ENDED_UNKNOWN;
    enum repository_err err = meta_read(c->repository, &c->timeline.id, META_ENDED, &state);
    *ret_has_expired = state >= ENDED_EXPIRED;
    return err == REPOSITORY_OK || repository_failed(c);
}

/* One that has expired must not inherit: the end of its parent would pass for its own. */
static bool timeline_choose(struct catalog *c, struct timeline_dirs *list, const char *timeline)
{
    bool has_expired = false;
    if (!(c->is_chosen ? named_read(c, list, timeline) : current_read(c, list)) ||
        (c->base_count == 0 && c->is_chosen && !expiry_read(c, &has_expired)) ||
        (c->base_count == 0 && !has_expired && !catalog_inherit(c)))
        return false;
    c->has_no_base = c->base_count == 0;
    if (has_expired)
        return error_set(c->error,
                         "timeline %s has expired, and `backup prune` has removed its data; omit "
                         "--timeline to use the current one",
                         c->timeline.id.name);
    return !c->has_no_base || no_base_fail(c);
}

/* ---- life cycle ---- */

/* A timeline whose record is damaged can still be restored, so directories are listed by name. */
bool catalog_open(struct catalog *c, struct repository *repository, const char *cluster,
                  const char *timeline, struct error *error)
{
    struct timeline_dirs list;
    *c = (struct catalog){ .repository = repository,
                           .error = error,
                           .window.from_index = UINT64_MAX,
                           .horizon = CATALOG_NEWEST,
                           .is_chosen = timeline[0] != '\0' };
    bool ok = timelines_dirs_list(repository, &list, error) && cluster_choose(c, &list, cluster) &&
              timeline_choose(c, &list, timeline);
    free(list.items);
    return ok && catalog_extend_log(c, 0);
}

bool catalog_open_timeline(struct catalog *c, struct repository *repository,
                           const struct timeline_id *id, struct catalog_window window,
                           struct error *error)
{
    *c = (struct catalog){ .repository = repository,
                           .error = error,
                           .window = window,
                           .horizon = window.from_index == 0 ? CATALOG_ALL : CATALOG_NEWEST,
                           .is_chosen = true };
    return timeline_read(c, id) && catalog_log_list(c);
}

bool catalog_switch_to(struct catalog *c, struct timeline_id id)
{
    const struct catalog before = *c;
    catalog_done(c);
    *c = (struct catalog){ .repository = before.repository,
                           .error = before.error,
                           .window.from_index = UINT64_MAX,
                           .horizon = before.horizon };
    return timeline_read(c, &id) && catalog_extend_log(c, 0);
}

bool catalog_open_parent(struct catalog *c, const struct timeline_record *timeline, bool *ret_found)
{
    struct timeline_record record;
    struct timeline_id parent;
    bool has_expired;
    *ret_found = timeline_id_parse(timeline->parent.text, &parent);
    if (!*ret_found)
        return true;
    if (!catalog_switch_to(c, parent))
        return false;
    return c->base_count > 0 ||
           (fetch_timeline(c->repository, &parent, &record, c->error) == FETCH_OK &&
            record.parent.text[0] != '\0') ||
           (expiry_read(c, &has_expired) && (has_expired || no_base_fail(c)));
}

bool catalog_open_undone(struct catalog *c, const struct timeline_record *timeline, bool *ret_found)
{
    struct timeline_record record;
    *ret_found = false;
    if (c->is_chosen || !timeline_begins_restore(timeline))
        return true;
    for (uint32_t number = timeline_number(&timeline->id); number > 1 && !*ret_found; number--) {
        struct catalog undone;
        enum fetch_err err =
            fetch_record(c->repository, timeline->id.cluster_id, number - 1, &record, c->error);
        if (err != FETCH_OK)
            return err == FETCH_ABSENT;
        if (record.history != timeline->history ||
            strcmp(timeline_id_text(&record.id).text, timeline->parent.text) == 0)
            return true;
        bool ok = catalog_open_timeline(&undone, c->repository, &record.id,
                                        catalog_window_from(UINT64_MAX), c->error) &&
                  catalog_extend(&undone, c->horizon) &&
                  (undone.base_count > 0 || undone.segment_count == 0 || catalog_inherit(&undone));
        *ret_found = ok && undone.base_count > 0;
        catalog_done(*ret_found ? c : &undone);
        if (!ok)
            return false;
        if (*ret_found) {
            *c = undone;
            c->is_chosen = false;
        }
    }
    return true;
}

void catalog_done(struct catalog *c)
{
    free(c->bases);
    free(c->ancestors);
    free(c->segments);
    free(c->damaged_log);
    *c = (struct catalog){ 0 };
}

struct catalog_end catalog_end_after(const struct base *base, struct catalog_end log)
{
    if (log.index <= base->pos.index)
        return (struct catalog_end){ base->revision, base->wall_ms, base->pos.index };
    /* An entry is stamped when it is proposed, so one that was in flight during the base backup
     * follows it with an earlier time. A larger difference is taken for a fast clock, which must
     * not hide a stale log. */
    if (!timestamps_go_back(base->wall_ms, log.wall_ms))
        log.wall_ms = max_u64(log.wall_ms, base->wall_ms);
    return log;
}

struct catalog_end catalog_end(const struct catalog *c)
{
    const struct catalog_end log = { c->last.revision, c->last.wall_max_ms, c->last.last.index };
    return c->base_count > 0 ? catalog_end_after(&c->bases[c->base_count - 1], log) : log;
}

/* ---- revision bump ---- */

/* Raises *revision to the newest revision of the timeline, which may have no base backup. */
static void revision_raise(const struct catalog *c, uint64_t *revision)
{
    uint64_t newest = (uint64_t)c->last.revision;
    if (c->base_count > 0) {
        const struct base *base = &c->bases[c->base_count - 1];
        if (c->last.last.index <= base->pos.index)
            newest = (uint64_t)base->revision;
        else if (newest == 0) /* unknown, so assume one revision per entry */
            newest = (uint64_t)base->revision + c->last.last.index - base->pos.index;
    }
    if (c->ancestor_count > 0) /* the base backup may precede the timeline's bump */
        newest = max_u64(newest, (uint64_t)c->ancestors[0].child.first_revision);
    if (newest > *revision)
        *revision = newest;
}

static bool other_revision_raise(const struct catalog *c, const struct timeline_id *id,
                                 uint64_t *revision)
{
    struct catalog other;
    if (strcmp(id->name, c->timeline.id.name) == 0)
        return true;
    bool ok =
        catalog_open_timeline(&other, c->repository, id, catalog_window_from(UINT64_MAX), c->error);
    revision_raise(&other, revision);
    catalog_done(&other);
    return ok;
}

/* Each timeline starts above the revisions of its predecessors (server/archiver/successor.c), so
 * the current one would do. The last few directories allow for lost records. */
bool catalog_bump_find(const struct catalog *c, const struct base *base, uint64_t step,
                       uint64_t *ret_bump)
{
    uint64_t newest = (uint64_t)base->revision, cluster_id = c->timeline.id.cluster_id;
    struct timeline_dirs list;
    struct timeline_head head;
    bool ok = timelines_dirs_list(c->repository, &list, c->error) &&
              timelines_head(c->repository, cluster_id, &head, c->error) &&
              (head.current.number == 0 || other_revision_raise(c, &head.current.id, &newest));
    revision_raise(c, &newest);
    for (size_t i = list.count, read = 0; ok && i-- > 0 && read < RECENT_TIMELINES;) {
        if (list.items[i].cluster_id != cluster_id)
            continue;
        ok = other_revision_raise(c, &list.items[i], &newest);
        read++;
    }
    free(list.items);
    *ret_bump = ((newest - (uint64_t)base->revision + step / 2) / step + 1) * step;
    return ok;
}

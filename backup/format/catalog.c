#include "backup/format/catalog.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "backup/format/catalog_internal.h"
#include "backup/format/timelines.h"
#include "base/buffer.h"

enum {
    CATALOG_TIMELINES_MAX = 1024,
    CLUSTERS_SHOWN = 8,
    MANIFESTS_MAX = 1 << 16,
};

/* ---- timelines ---- */

struct timeline_list {
    struct timeline_id items[CATALOG_TIMELINES_MAX]; /* by cluster and name, ascending */
    size_t count;
};

/* Takes one name and stops. The next listing starts after this timeline. */
static bool on_any_name(void *owner, const struct repository_entry *entry)
{
    struct timeline_list *list = owner;
    if (!path_parse_timeline(entry->name, &list->items[list->count]))
        return true;
    list->count++;
    return false;
}

/* Drops the directories from position `from` on that have no valid timeline record. */
static bool timelines_authenticate(const struct catalog *c, struct timeline_list *list, size_t from)
{
    size_t kept = from;
    for (size_t i = from; i < list->count; i++) {
        struct timeline_record timeline;
        enum fetch_err err = fetch_timeline(c->repository, &list->items[i], &timeline, c->error);
        if (err == FETCH_FAILED)
            return false;
        if (err == FETCH_OK)
            list->items[kept++] = list->items[i];
    }
    list->count = kept;
    return true;
}

/* A timeline whose record is damaged can still be restored, so directories are listed by name. Once
 * they no longer fit, only those with a valid record are kept. */
static bool timelines_list(const struct catalog *c, struct timeline_list *list)
{
    char after[REPOSITORY_NAME_BYTES_MAX] = "";
    size_t valid = 0;
    for (;;) {
        size_t before = list->count;
        if (repository_list(c->repository, "", after, on_any_name, list) != REPOSITORY_OK)
            return repository_failed(c);
        if (list->count == before)
            return true;
        /* '0' follows '/', so this sorts after every name in the timeline. */
        snprintf(after, sizeof after, "%s0", timeline_id_text(&list->items[before]).text);
        if (list->count < CATALOG_TIMELINES_MAX)
            continue;
        if (!timelines_authenticate(c, list, valid))
            return false;
        valid = list->count;
        if (valid == CATALOG_TIMELINES_MAX)
            return error_set(c->error,
                             "the repository has %d timelines or more: remove the directories of "
                             "old ones, such as %s",
                             CATALOG_TIMELINES_MAX, timeline_id_text(&list->items[0]).text);
    }
}

/* Keeps only the timelines of the requested cluster. */
static bool cluster_choose(struct catalog *c, struct timeline_list *list, const char *cluster)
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

struct indexes {
    uint64_t *items;
    size_t count;
    bool is_out_of_memory;
};

static bool on_base_name(void *owner, const struct repository_entry *entry)
{
    struct indexes *found = owner;
    uint64_t index;
    if (!path_parse_base(entry->name, &index))
        return true;
    if (found->count == MANIFESTS_MAX)
        return false;
    void *items = found->items;
    found->is_out_of_memory = !array_reserve_one(&items, found->count, sizeof *found->items);
    found->items = items;
    if (!found->is_out_of_memory)
        found->items[found->count++] = index;
    return !found->is_out_of_memory;
}

/* A damaged manifest invalidates only its own base backup. */
static bool bases_read(struct catalog *c, const struct indexes *found)
{
    for (size_t i = 0; i < found->count; i++) {
        void *items = c->bases;
        if (!array_reserve_one(&items, c->base_count, sizeof *c->bases))
            return error_set(c->error, "out of memory");
        c->bases = items;
        enum fetch_err err = fetch_base(c->repository, &c->timeline.id, found->items[i],
                                        &c->bases[c->base_count], c->error);
        if (err == FETCH_FAILED)
            return false;
        c->base_count += err == FETCH_OK;
        if (err != FETCH_OK)
            c->damaged = *c->error;
    }
    return true;
}

static bool bases_list(struct catalog *c)
{
    struct indexes found = { 0 };
    struct object_path dir = path_dir(&c->timeline.id, "base");
    enum repository_err err = repository_list(c->repository, dir.text, "", on_base_name, &found);
    bool ok = err == REPOSITORY_OK ? !found.is_out_of_memory || error_set(c->error, "out of memory")
                                   : repository_failed(c);
    if (ok && found.count == MANIFESTS_MAX)
        ok = error_set(c->error, "%s has %d manifests or more: remove foreign and old ones",
                       dir.text, MANIFESTS_MAX);
    ok = ok && bases_read(c, &found);
    free(found.items);
    return ok;
}

/* ---- choosing a timeline ---- */

static bool timeline_read(struct catalog *c, const struct timeline_id *id)
{
    c->timeline = (struct timeline_record){ .id = *id };
    free(c->bases);
    c->bases = NULL;
    c->base_count = 0;
    return bases_list(c);
}

/* A number selects the timeline that has it in the chain, not one that lost the race for it. */
static bool named_read(struct catalog *c, const struct timeline_list *list, const char *timeline)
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
static bool unrecorded_read(struct catalog *c, const struct timeline_list *list)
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
    if (c->base_count == 0)
        return error_set(c->error,
                         "%.700s. If no later timeline was used, everything can be restored: "
                         "--timeline %s",
                         why.message, last->name);
    return true;
}

/* A new timeline may not have a base backup yet. */
static bool current_read(struct catalog *c, const struct timeline_list *list)
{
    struct timeline_record record;
    if (!timelines_current(c->repository, list->items[0].cluster_id, &record, c->error))
        return unrecorded_read(c, list);
    while (timeline_read(c, &record.id)) {
        const struct timeline_record child = record;
        enum fetch_err err =
            c->base_count == 0 ? timelines_parent(c->repository, &record, c->error) : FETCH_ABSENT;
        if (err != FETCH_OK)
            return err == FETCH_ABSENT;
        if (c->newer.name[0] == '\0')
            c->newer = child.id;
        c->first_newer = child;
    }
    return false;
}

static bool timeline_choose(struct catalog *c, struct timeline_list *list, const char *timeline)
{
    if (!(timeline[0] != '\0' ? named_read(c, list, timeline) : current_read(c, list)))
        return false;
    if (c->base_count == 0 && error_is_set(&c->damaged))
        return error_set(c->error,
                         "%s; no other base backup is readable, so nothing can be restored",
                         c->damaged.message);
    if (c->base_count > 0)
        return true;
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

/* ---- life cycle ---- */

static bool bases_open(struct catalog *c, struct repository *repository, const char *cluster,
                       const char *timeline, struct error *error)
{
    *c = (struct catalog){ .repository = repository,
                           .error = error,
                           .is_chosen = timeline[0] != '\0' };
    struct timeline_list *list = calloc(1, sizeof *list);
    if (list == NULL)
        return error_set(error, "out of memory");
    bool ok = timelines_list(c, list) && cluster_choose(c, list, cluster) &&
              timeline_choose(c, list, timeline);
    free(list);
    return ok;
}

bool catalog_open(struct catalog *c, struct repository *repository, const char *cluster,
                  const char *timeline, struct error *error)
{
    return bases_open(c, repository, cluster, timeline, error) && catalog_log_list(c);
}

bool catalog_open_newest(struct catalog *c, struct repository *repository, const char *cluster,
                         struct error *error)
{
    if (!bases_open(c, repository, cluster, "", error))
        return false;
    c->window = catalog_window_from(c->bases[c->base_count - 1].pos.index + 1);
    return catalog_log_list(c);
}

bool catalog_open_timeline(struct catalog *c, struct repository *repository,
                           const struct timeline_id *id, struct catalog_window window,
                           struct error *error)
{
    *c = (struct catalog){
        .repository = repository, .error = error, .window = window, .is_chosen = true
    };
    return timeline_read(c, id) && catalog_log_list(c);
}

bool catalog_open_parent_any(struct catalog *c, uint64_t *ret_index, bool *ret_found)
{
    struct timeline_record timeline;
    struct timeline_id parent;
    char cluster[17];
    struct repository *repository = c->repository;
    struct error *error = c->error;
    *ret_found = false;
    if (c->is_chosen)
        return true;
    if (fetch_timeline(repository, &c->timeline.id, &timeline, error) != FETCH_OK)
        return false;
    if (!timeline_id_parse(timeline.parent.text, &parent))
        return true; /* this is the cluster's first timeline */
    snprintf(cluster, sizeof cluster, "%016" PRIx64, parent.cluster_id);
    catalog_done(c);
    *ret_index = timeline.parent_index;
    *c = (struct catalog){ .repository = repository, .error = error };
    if (!timeline_read(c, &parent))
        return false;
    *ret_found = c->base_count == 0 &&
                 fetch_timeline(repository, &parent, &timeline, error) == FETCH_OK &&
                 timeline.parent.text[0] != '\0';
    if (*ret_found)
        return true;
    catalog_done(c);
    *ret_found = catalog_open(c, repository, cluster, parent.name, error);
    c->is_chosen = false;
    return *ret_found;
}

bool catalog_open_parent(struct catalog *c, uint64_t *ret_index, bool *ret_found)
{
    return catalog_open_parent_any(c, ret_index, ret_found) &&
           (c->base_count > 0 ||
            error_set(
                c->error,
                "timeline %s has no readable base backup: choose an earlier one with --timeline",
                c->timeline.id.name));
}

bool catalog_open_undone(struct catalog *c, const struct timeline_record *timeline, bool *ret_found)
{
    struct timeline_record record;
    *ret_found = false;
    if (c->is_chosen || timeline->continues || timeline->reason != EPOCH_RESTORE)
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
                                        (struct catalog_window){ 0 }, c->error);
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
    free(c->segments);
    free(c->damaged_log);
    *c = (struct catalog){ 0 };
}

struct catalog_end catalog_end(const struct catalog *c)
{
    if (c->base_count == 0 || c->last.last.index > c->bases[c->base_count - 1].pos.index)
        return (struct catalog_end){ c->last.revision, c->last.wall_max_ms, c->last.last.index };
    const struct base *base = &c->bases[c->base_count - 1];
    return (struct catalog_end){ base->revision, base->wall_ms, base->pos.index };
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
    if (newest > *revision)
        *revision = newest;
}

bool catalog_bump_find(const struct catalog *c, const struct base *base, uint64_t step,
                       uint64_t *ret_bump)
{
    uint64_t newest = (uint64_t)base->revision;
    struct timeline_list *list = calloc(1, sizeof *list);
    if (list == NULL)
        return error_set(c->error, "out of memory");
    bool ok = timelines_list(c, list);
    revision_raise(c, &newest);
    for (size_t i = 0; i < list->count && ok; i++) {
        struct catalog other = { .repository = c->repository, .error = c->error };
        if (list->items[i].cluster_id != c->timeline.id.cluster_id ||
            strcmp(list->items[i].name, c->timeline.id.name) == 0)
            continue;
        ok = timeline_read(&other, &list->items[i]) && catalog_log_list(&other);
        revision_raise(&other, &newest);
        catalog_done(&other);
    }
    free(list);
    *ret_bump = ((newest - (uint64_t)base->revision + step / 2) / step + 1) * step;
    return ok;
}

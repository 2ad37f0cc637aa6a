#include "server/backup/restore/catalog.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/buffer.h"
#include "server/backup/format/timelines.h"

enum {
    CATALOG_TIMELINES_MAX = 1024,
    CLUSTERS_SHOWN = 8,
    DAMAGED_LOG_FILES_MAX = 1024,
    MANIFESTS_MAX = 1 << 16,
};

static bool repository_failed(const struct catalog *c)
{
    return error_set(c->detail, "%s", repository_detail(c->repository));
}

/* ---- lines ---- */

struct timeline_list {
    struct timeline_id items[CATALOG_TIMELINES_MAX]; /* by cluster and name, ascending */
    size_t count;
};

/* Takes one name and ends the list: the next list begins behind this line. */
static bool on_any_name(void *owner, const struct repository_entry *entry)
{
    struct timeline_list *timeline_list = owner;
    if (!path_parse_timeline(entry->name, &timeline_list->items[timeline_list->count]))
        return true;
    timeline_list->count++;
    return false;
}

/* Drops the folders from position `from` on that have no valid timeline record. */
static bool timelines_authenticate(const struct catalog *c, struct timeline_list *timeline_list,
                                   size_t from)
{
    size_t kept = from;
    for (size_t i = from; i < timeline_list->count; i++) {
        struct timeline_record timeline;
        enum stored_err err =
            stored_timeline(c->repository, &timeline_list->items[i], &timeline, c->detail);
        if (err == STORED_FAILED)
            return false;
        if (err == STORED_OK)
            timeline_list->items[kept++] = timeline_list->items[i];
    }
    timeline_list->count = kept;
    return true;
}

/* A timeline whose record is damaged can still be restored, so folders are listed by name. Once
 * they no longer fit, only those with a valid record keep their place. */
static bool timelines_list(const struct catalog *c, struct timeline_list *timeline_list)
{
    char after[REPOSITORY_NAME_BYTES_MAX] = "";
    size_t valid = 0;
    for (;;) {
        size_t before = timeline_list->count;
        if (repository_list(c->repository, "", after, on_any_name, timeline_list) != REPOSITORY_OK)
            return repository_failed(c);
        if (timeline_list->count == before)
            return true;
        /* '0' follows '/', so this is behind all names of the line. */
        snprintf(after, sizeof after, "%s0", timeline_id_text(&timeline_list->items[before]).text);
        if (timeline_list->count < CATALOG_TIMELINES_MAX)
            continue;
        if (!timelines_authenticate(c, timeline_list, valid))
            return false;
        valid = timeline_list->count;
        if (valid == CATALOG_TIMELINES_MAX)
            return error_set(c->detail,
                             "the repository has %d timelines or more: remove the folders of "
                             "old ones, such as %s",
                             CATALOG_TIMELINES_MAX,
                             timeline_id_text(&timeline_list->items[0]).text);
    }
}

/* Keeps the lines of the wanted cluster. */
static bool cluster_choose(struct catalog *c, struct timeline_list *timeline_list,
                           const char *cluster)
{
    char names[CLUSTERS_SHOWN * 18 + 8];
    struct buffer shown = buffer_text(names, sizeof names);
    size_t clusters = 0;
    size_t kept = 0;
    for (size_t i = 0; i < timeline_list->count; i++) {
        char id[17];
        snprintf(id, sizeof id, "%016" PRIx64, timeline_list->items[i].cluster_id);
        bool is_new =
            i == 0 || timeline_list->items[i].cluster_id != timeline_list->items[i - 1].cluster_id;
        if (is_new && clusters++ < CLUSTERS_SHOWN)
            buffer_add_format(&shown, " %s", id);
        if (cluster[0] == '\0' || strcmp(cluster, id) == 0)
            timeline_list->items[kept++] = timeline_list->items[i];
    }
    timeline_list->count = kept;
    if (clusters == 0)
        return error_set(c->detail, "the repository has no archive of a cluster");
    if (kept == 0)
        return error_set(c->detail, "the repository has no cluster %.64s; it has%s", cluster,
                         names);
    c->is_ambiguous = cluster[0] == '\0' && clusters > 1;
    return !c->is_ambiguous ||
           error_set(c->detail,
                     "the repository has several clusters: choose one with --cluster (holdfastd: "
                     "--archive-cluster):%s",
                     names);
}

/* ---- what a line has ---- */

struct indexes {
    uint64_t *items;
    size_t count;
    bool is_short; /* of memory */
};

/* Doubles an array that is full at each power of two. */
static bool room_make(void **items, size_t count, size_t item_bytes)
{
    if ((count & (count - 1)) != 0)
        return true;
    void *larger = realloc(*items, (count == 0 ? 1 : 2 * count) * item_bytes);
    if (larger != NULL)
        *items = larger;
    return larger != NULL;
}

static bool on_base_name(void *owner, const struct repository_entry *entry)
{
    struct indexes *found = owner;
    uint64_t index;
    if (!path_parse_base(entry->name, &index))
        return true;
    if (found->count == MANIFESTS_MAX)
        return false;
    void *items = found->items;
    found->is_short = !room_make(&items, found->count, sizeof *found->items);
    found->items = items;
    if (!found->is_short)
        found->items[found->count++] = index;
    return !found->is_short;
}

/* A damaged manifest makes its base worthless, but not the others. */
static bool bases_read(struct catalog *c, const struct indexes *found)
{
    for (size_t i = 0; i < found->count; i++) {
        void *items = c->bases;
        if (!room_make(&items, c->base_count, sizeof *c->bases))
            return error_set(c->detail, "out of memory");
        c->bases = items;
        enum stored_err err = stored_base(c->repository, &c->timeline.place, found->items[i],
                                          &c->bases[c->base_count], c->detail);
        if (err == STORED_FAILED)
            return false;
        c->base_count += err == STORED_OK;
        if (err != STORED_OK)
            c->damaged = *c->detail;
    }
    return true;
}

static bool bases_list(struct catalog *c)
{
    struct indexes found = { 0 };
    struct object_path folder = path_folder(&c->timeline.place, "base");
    enum repository_err err = repository_list(c->repository, folder.text, "", on_base_name, &found);
    bool ok = err == REPOSITORY_OK ? !found.is_short || error_set(c->detail, "out of memory")
                                   : repository_failed(c);
    if (ok && found.count == MANIFESTS_MAX)
        ok = error_set(c->detail, "%s has %d manifests or more: remove foreign and old ones",
                       folder.text, MANIFESTS_MAX);
    ok = ok && bases_read(c, &found);
    free(found.items);
    return ok;
}

/* By the first entry; of two files with the same one, the larger comes first. */
static int file_compare(const void *a, const void *b)
{
    const struct path_log *x = a, *y = b;
    if (x->first_index != y->first_index)
        return x->first_index < y->first_index ? -1 : 1;
    return x->last_index > y->last_index ? -1 : x->last_index < y->last_index;
}

static int segment_compare(const void *a, const void *b)
{
    return file_compare(&((const struct catalog_segment *)a)->file,
                        &((const struct catalog_segment *)b)->file);
}

static size_t log_files_max(const struct catalog *c)
{
    return c->window.files_max > 0 ? c->window.files_max : REPOSITORY_LIST_OBJECTS_MAX;
}

/* Makes space by forgetting files that begin long before the window. Enough of them stay to include
 * a bundle that reaches into it, with all its segments. False: too little would be gained. */
static bool history_drop(struct catalog *c)
{
    size_t kept = log_files_max(c) / 16, before = 0;
    for (size_t i = 0; i < c->segment_count; i++)
        before += c->segments[i].file.first_index < c->window.from_index;
    if (before < 4 * kept)
        return false;
    qsort(c->segments, c->segment_count, sizeof *c->segments, segment_compare);
    for (size_t i = 0; i < before - kept; i++) {
        const struct path_log file = c->segments[i].file;
        uint64_t index = file.last_index > file.first_index ? file.last_index : file.first_index;
        if (index > c->dropped_index)
            c->dropped_index = index;
    }
    c->segment_count -= before - kept;
    memmove(c->segments, c->segments + before - kept, c->segment_count * sizeof *c->segments);
    return true;
}

static bool segment_add(struct catalog *c, struct path_log file, uint64_t bytes)
{
    c->has_too_many_files |= c->segment_count == log_files_max(c) && !history_drop(c);
    if (c->has_too_many_files)
        return false;
    void *items = c->segments;
    c->is_short |= !room_make(&items, c->segment_count, sizeof *c->segments);
    c->segments = items;
    if (!c->is_short)
        c->segments[c->segment_count++] = (struct catalog_segment){ .file = file, .bytes = bytes };
    return !c->is_short;
}

static bool on_segment_name(void *owner, const struct repository_entry *entry)
{
    struct path_log file = { 0 };
    return !path_parse_segment(entry->name, &file.first_index) ||
           segment_add(owner, file, entry->bytes);
}

static bool on_bundle_name(void *owner, const struct repository_entry *entry)
{
    struct path_log file;
    return !path_parse_bundle(entry->name, &file) || segment_add(owner, file, entry->bytes);
}

static bool is_avoided(const struct catalog *c, struct path_log file)
{
    return c->damaged_log_count > 0 &&
           bsearch(&file, c->damaged_log, c->damaged_log_count, sizeof file, file_compare) != NULL;
}

/* Fills in signed_index, or records the damage. A file is read at most once per listing. */
static enum stored_err head_check(struct catalog *c, struct catalog_segment *segment)
{
    struct segment head;
    struct error why;
    if (is_avoided(c, segment->file))
        return STORED_DAMAGED;
    if (segment->signed_index > 0)
        return STORED_OK;
    enum stored_err err =
        stored_log_head(c->repository, &c->timeline.place, segment->file, &head, &why);
    if (err == STORED_OK)
        segment->signed_index = head.last.index;
    if (err == STORED_DAMAGED)
        catalog_log_avoid(c, segment->file);
    return err;
}

/* Whether the last valid file among the first `kept` ones contains the entry. */
static bool is_in_kept_file(struct catalog *c, size_t kept, uint64_t index)
{
    enum stored_err err = STORED_DAMAGED;
    while (kept > 0 && err == STORED_DAMAGED && !c->has_too_much_damage)
        err = head_check(c, &c->segments[--kept]);
    return err == STORED_OK && c->segments[kept].signed_index >= index;
}

/* history_drop goes by names, which anyone can plant. The files that it dropped were unnecessary
 * only if a signed header shows that the log reaches past them by the start of the window. */
static bool is_drop_justified(struct catalog *c)
{
    if (c->dropped_index == 0)
        return true;
    qsort(c->segments, c->segment_count, sizeof *c->segments, segment_compare);
    size_t first = catalog_find(c, c->window.from_index);
    return first < c->segment_count && is_in_kept_file(c, first + 1, c->dropped_index);
}

/* Bundles are large, so their names are trusted until any damage is found. From then on, one that
 * hides another file is checked first; otherwise each nested name would cost a pass. */
static bool is_damaged_file(struct catalog *c, size_t number)
{
    struct catalog_segment *segment = &c->segments[number];
    bool hides_next =
        number + 1 < c->segment_count && segment[1].file.first_index <= segment->file.last_index;
    return hides_next && c->damaged_log_count > 0 ? head_check(c, segment) == STORED_DAMAGED
                                                  : is_avoided(c, segment->file);
}

/* Whether a reader can do without a damaged file, because another file has its first entry. The
 * last file always stays: nothing would reveal that entries are missing after it. */
static bool is_replaced(struct catalog *c, size_t number, size_t kept)
{
    uint64_t first_index = c->segments[number].file.first_index;
    return number + 1 < c->segment_count &&
           (c->segments[number + 1].file.first_index == first_index ||
            is_in_kept_file(c, kept, first_index));
}

/* Sorts all files, and moves those that readers do not need to the end. A bundle's name stands for
 * the files in its range only until a reader finds the bundle damaged. */
static void spares_part_once(struct catalog *c)
{
    uint64_t covered = 0; /* up to this entry */
    size_t kept = 0;
    c->segment_count += c->spare_count;
    if (c->segment_count > 0)
        qsort(c->segments, c->segment_count, sizeof *c->segments, segment_compare);
    for (size_t i = 0; i < c->segment_count && !c->has_too_much_damage; i++) {
        if (c->segments[i].file.first_index <= covered && c->segments[i].file.last_index <= covered)
            continue;
        bool is_damaged = is_damaged_file(c, i);
        if (is_damaged && is_replaced(c, i, kept))
            continue;
        const struct catalog_segment segment = c->segments[i];
        if (segment.file.last_index > 0 && !is_damaged)
            covered = segment.file.last_index;
        c->segments[i] = c->segments[kept];
        c->segments[kept++] = segment;
    }
    c->spare_count = c->segment_count - kept;
    c->segment_count = kept;
}

/* A pass may find more damaged bundles, whose files then come back. */
static bool spares_part(struct catalog *c)
{
    size_t known;
    do {
        known = c->damaged_log_count;
        spares_part_once(c);
    } while (c->damaged_log_count > known);
    if (c->is_short)
        return error_set(c->detail, "out of memory");
    return !c->has_too_much_damage ||
           error_set(c->detail,
                     "the log has more than %d damaged or forged files: remove them, such as %s",
                     DAMAGED_LOG_FILES_MAX, path_log(&c->timeline.place, c->damaged_log[0]).text);
}

/* The single segments come first: whoever merges some meanwhile removes them last. */
static bool files_list(struct catalog *c)
{
    struct object_path folder = path_folder(&c->timeline.place, "log");
    struct object_path bundles = path_folder(&c->timeline.place, "hours");
    c->segment_count = c->spare_count = 0;
    c->dropped_index = 0;
    if (repository_list(c->repository, folder.text, "", on_segment_name, c) != REPOSITORY_OK ||
        repository_list(c->repository, bundles.text, "", on_bundle_name, c) != REPOSITORY_OK)
        return repository_failed(c);
    if (c->has_too_many_files || !is_drop_justified(c))
        return error_set(c->detail,
                         "%s has too many files: remove foreign ones, or run `holdfastctl backup "
                         "prune`",
                         folder.text);
    return spares_part(c);
}

/* Reads the last valid header into c->last. A damaged one hides what is after it, not before. */
static bool last_find(struct catalog *c)
{
    enum stored_err err = STORED_ABSENT;
    c->last = (struct segment){ 0 };
    for (size_t i = c->segment_count; i > 0 && err != STORED_OK && !c->has_too_much_damage;) {
        struct segment head;
        struct path_log file = c->segments[--i].file;
        err = stored_log_head(c->repository, &c->timeline.place, file, &head, c->detail);
        if (err == STORED_FAILED)
            return false;
        if (err == STORED_OK)
            c->last = head;
        if (err == STORED_DAMAGED && file.last_index > 0)
            catalog_log_avoid(c, file);
    }
    return true;
}

bool catalog_log_list(struct catalog *c)
{
    c->last = (struct segment){ 0 };
    if (!files_list(c))
        return false;
    for (;;) { /* each round but the last finds a damaged bundle, and their number is limited */
        size_t known = c->damaged_log_count;
        if (!last_find(c))
            return false;
        if (c->last.last.index > c->known_index)
            c->known_index = c->last.last.index;
        if (c->damaged_log_count == known && !c->has_too_much_damage && !c->is_short)
            return true;
        if (!spares_part(c))
            return false;
    }
}

enum stored_err catalog_log_locate(struct catalog *c, uint64_t index, struct path_log *ret_file,
                                   struct segment *ret_head)
{
    for (size_t i = catalog_find(c, index); i < c->segment_count; i = catalog_find(c, index)) {
        uint8_t *entries = NULL;
        size_t size;
        struct repository *r = c->repository;
        *ret_file = c->segments[i].file;
        /* Anyone can build a bundle from valid headers, so only its content proves it. */
        enum stored_err err =
            ret_file->last_index > 0
                ? stored_log(r, &c->timeline.place, *ret_file, ret_head, &entries, &size, c->detail)
                : stored_log_head(r, &c->timeline.place, *ret_file, ret_head, c->detail);
        if (err == STORED_OK)
            free(entries);
        if (err != STORED_DAMAGED || !catalog_log_avoid(c, *ret_file))
            return err;
        if (!spares_part(c))
            return STORED_FAILED;
    }
    return STORED_ABSENT;
}

bool catalog_log_avoid(struct catalog *c, struct path_log file)
{
    void *items = c->damaged_log;
    if (is_avoided(c, file))
        return false;
    c->has_too_much_damage = c->damaged_log_count == DAMAGED_LOG_FILES_MAX;
    c->is_short |= !room_make(&items, c->damaged_log_count, sizeof *c->damaged_log);
    c->damaged_log = items;
    if (c->has_too_much_damage || c->is_short)
        return true;
    size_t at = c->damaged_log_count++;
    for (; at > 0 && file_compare(&c->damaged_log[at - 1], &file) > 0; at--)
        c->damaged_log[at] = c->damaged_log[at - 1];
    c->damaged_log[at] = file;
    return true;
}

/* ---- choosing a line ---- */

static bool timeline_read(struct catalog *c, const struct timeline_id *place)
{
    c->timeline = (struct timeline_record){ .place = *place };
    free(c->bases);
    c->bases = NULL;
    c->base_count = 0;
    return bases_list(c);
}

static bool named_read(struct catalog *c, const struct timeline_list *timeline_list,
                       const char *timeline)
{
    for (size_t i = 0; i < timeline_list->count; i++)
        if (strcmp(timeline, timeline_list->items[i].name) == 0)
            return timeline_read(c, &timeline_list->items[i]);
    return error_set(c->detail, "the cluster has no line %.64s; the newest is %s", timeline,
                     timeline_list->items[timeline_list->count - 1].name);
}

/* A timeline that has just begun may lack a base backup. Only one with a valid record is reported
 * as `newer`, so that a planted folder cannot stand in for it. */
static bool current_read(struct catalog *c, struct timeline_list *timeline_list)
{
    struct timelines records;
    bool ok =
        timelines_read(&records, c->repository, timeline_list->items[0].cluster_id, c->detail);
    size_t count = timelines_rank(&records, timeline_list->items, timeline_list->count);
    if (ok && count == 0)
        ok = error_set(c->detail, "every timeline of the cluster is superseded, and the current "
                                  "one is missing: choose one with --timeline");
    for (size_t i = count; i > 0 && ok && c->base_count == 0; i--) {
        const struct timeline_id *place = &timeline_list->items[i - 1];
        ok = timeline_read(c, place);
        const struct timeline_record *record = timelines_find(&records, place);
        if (c->base_count > 0 || !record)
            continue;
        if (c->newer.name[0] == '\0')
            c->newer = *place;
        c->first_newer = *record;
    }
    if (ok && c->base_count > 0)
        ok = timelines_check_choice(&records, c->repository, &c->timeline.place, c->detail);
    timelines_done(&records);
    return ok;
}

static bool timeline_choose(struct catalog *c, struct timeline_list *timeline_list,
                            const char *timeline)
{
    if (!(timeline[0] != '\0' ? named_read(c, timeline_list, timeline)
                              : current_read(c, timeline_list)))
        return false;
    if (c->base_count == 0 && error_is_set(&c->damaged))
        return error_set(c->detail,
                         "%s; no other complete state can be read: nothing can be restored",
                         c->damaged.message);
    return c->base_count > 0 ||
           error_set(
               c->detail,
               "the archive of cluster %016" PRIx64
               " has no complete state yet: nothing can be restored from it (%s has no manifest)",
               c->timeline.place.cluster_id, path_folder(&c->timeline.place, "base").text);
}

/* ---- life ---- */

static bool bases_open(struct catalog *c, struct repository *repository, const char *cluster,
                       const char *timeline, struct error *detail)
{
    *c = (struct catalog){ .repository = repository,
                           .detail = detail,
                           .is_chosen = timeline[0] != '\0' };
    struct timeline_list *timeline_list = calloc(1, sizeof *timeline_list);
    if (timeline_list == NULL)
        return error_set(detail, "out of memory");
    bool ok = timelines_list(c, timeline_list) && cluster_choose(c, timeline_list, cluster) &&
              timeline_choose(c, timeline_list, timeline);
    free(timeline_list);
    return ok;
}

bool catalog_open(struct catalog *c, struct repository *repository, const char *cluster,
                  const char *timeline, struct error *detail)
{
    return bases_open(c, repository, cluster, timeline, detail) && catalog_log_list(c);
}

bool catalog_open_newest(struct catalog *c, struct repository *repository, const char *cluster,
                         struct error *detail)
{
    if (!bases_open(c, repository, cluster, "", detail))
        return false;
    c->window = catalog_window_from(c->bases[c->base_count - 1].pos.index + 1);
    return catalog_log_list(c);
}

bool catalog_go_back_any(struct catalog *c, uint64_t *ret_index, bool *ret_found)
{
    struct timeline_record timeline;
    struct timeline_id parent;
    char cluster[17];
    struct repository *repository = c->repository;
    struct error *detail = c->detail;
    *ret_found = false;
    if (c->is_chosen)
        return true;
    if (stored_timeline(repository, &c->timeline.place, &timeline, detail) != STORED_OK)
        return false;
    if (!timeline_id_parse(timeline.parent.text, &parent))
        return true; /* the cluster was new */
    snprintf(cluster, sizeof cluster, "%016" PRIx64, parent.cluster_id);
    catalog_done(c);
    *ret_index = timeline.parent_index;
    *c = (struct catalog){ .repository = repository, .detail = detail };
    if (!timeline_read(c, &parent))
        return false;
    *ret_found = c->base_count == 0 &&
                 stored_timeline(repository, &parent, &timeline, detail) == STORED_OK &&
                 timeline.parent.text[0] != '\0';
    if (*ret_found)
        return true;
    catalog_done(c);
    *ret_found = catalog_open(c, repository, cluster, parent.name, detail);
    c->is_chosen = false;
    return *ret_found;
}

bool catalog_go_back(struct catalog *c, uint64_t *ret_index, bool *ret_found)
{
    return catalog_go_back_any(c, ret_index, ret_found) &&
           (c->base_count > 0 ||
            error_set(
                c->detail,
                "timeline %s has no readable base backup: choose an earlier one with --timeline",
                c->timeline.place.name));
}

bool catalog_is_ordered(const struct catalog *c)
{
    for (size_t i = 1; i < c->base_count; i++)
        if (c->bases[i - 1].pos.index >= c->bases[i].pos.index)
            return false;
    for (size_t i = 1; i < c->segment_count; i++)
        if (segment_compare(&c->segments[i - 1], &c->segments[i]) >= 0)
            return false;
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
    const struct base *base = &c->bases[c->base_count - 1];
    if (c->last.last.index > base->pos.index)
        return (struct catalog_end){ c->last.revision, c->last.wall_max_ms, c->last.last.index };
    return (struct catalog_end){ base->revision, base->wall_ms, base->pos.index };
}

size_t catalog_find(const struct catalog *c, uint64_t index)
{
    size_t i = 0;
    size_t end = c->segment_count;
    while (i < end) { /* the first one that begins behind the entry */
        size_t middle = i + (end - i) / 2;
        if (c->segments[middle].file.first_index <= index)
            i = middle + 1;
        else
            end = middle;
    }
    return i > 0 ? i - 1 : c->segment_count;
}

/* ---- revisions that were given out ---- */

/* Raises *revision to the newest one of the catalog's line, which may lack a complete state. */
static void revision_note(const struct catalog *c, uint64_t *revision)
{
    uint64_t newest = (uint64_t)c->last.revision;
    if (c->base_count > 0) {
        const struct base *base = &c->bases[c->base_count - 1];
        if (c->last.last.index <= base->pos.index)
            newest = (uint64_t)base->revision;
        else if (newest == 0) /* the segment does not say: each entry may have made one */
            newest = (uint64_t)base->revision + c->last.last.index - base->pos.index;
    }
    if (newest > *revision)
        *revision = newest;
}

static uint64_t family_of(const struct timeline_list *timeline_list, const uint64_t *families,
                          uint64_t cluster_id)
{
    for (size_t i = 0; i < timeline_list->count; i++)
        if (timeline_list->items[i].cluster_id == cluster_id)
            return families[i];
    return cluster_id;
}

/* A restore may give the cluster another id. Gives all lines that are linked like this the same
 * number in `families`. */
static bool families_find(const struct catalog *c, const struct timeline_list *timeline_list,
                          uint64_t *families)
{
    for (size_t i = 0; i < timeline_list->count; i++)
        families[i] = timeline_list->items[i].cluster_id;
    for (size_t i = 0; i < timeline_list->count; i++) {
        struct timeline_record timeline;
        struct timeline_id parent;
        enum stored_err err =
            stored_timeline(c->repository, &timeline_list->items[i], &timeline, c->detail);
        if (err == STORED_FAILED)
            return false;
        if (err != STORED_OK || !timeline_id_parse(timeline.parent.text, &parent))
            continue;
        uint64_t from = families[i], to = family_of(timeline_list, families, parent.cluster_id);
        for (size_t k = 0; k < timeline_list->count; k++)
            families[k] = families[k] == from ? to : families[k];
    }
    return true;
}

bool catalog_bump_find(const struct catalog *c, const struct base *base, uint64_t step,
                       uint64_t *ret_bump)
{
    uint64_t families[CATALOG_TIMELINES_MAX];
    uint64_t newest = (uint64_t)base->revision;
    struct timeline_list *timeline_list = calloc(1, sizeof *timeline_list);
    if (timeline_list == NULL)
        return error_set(c->detail, "out of memory");
    bool ok = timelines_list(c, timeline_list) && families_find(c, timeline_list, families);
    revision_note(c, &newest);
    for (size_t i = 0; i < timeline_list->count && ok; i++) {
        struct catalog other = { .repository = c->repository, .detail = c->detail };
        if (families[i] != family_of(timeline_list, families, c->timeline.place.cluster_id) ||
            strcmp(timeline_list->items[i].name, c->timeline.place.name) == 0)
            continue;
        ok = timeline_read(&other, &timeline_list->items[i]) && catalog_log_list(&other);
        revision_note(&other, &newest);
        catalog_done(&other);
    }
    free(timeline_list);
    *ret_bump = ((newest - (uint64_t)base->revision + step / 2) / step + 1) * step;
    return ok;
}

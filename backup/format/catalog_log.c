/* Lists the segments and bundles of one timeline, whatever names an attacker has added to it. */
#include <stdlib.h>

#include "backup/format/bundle.h"
#include "backup/format/catalog_internal.h"
#include "backup/format/series.h"
#include "base/number.h"
#include "proto/entry.h"

enum {
    DAMAGED_LOG_FILES_MAX = 1024,
    BUNDLE_ENTRIES_MAX = BUNDLE_ENTRY_BYTES_MAX / ENTRY_HEADER_BYTES_MIN,
};

/* Orders by first entry, and then by descending size. */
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

static bool segment_add(struct catalog *c, struct path_log file, uint64_t bytes)
{
    c->has_too_many_files |= c->segment_count == log_files_max(c);
    if (c->has_too_many_files)
        return false;
    void *items = c->segments;
    c->is_out_of_memory |= !array_reserve_one(&items, c->segment_count, sizeof *c->segments);
    c->segments = items;
    if (!c->is_out_of_memory)
        c->segments[c->segment_count++] = (struct catalog_segment){ .file = file, .bytes = bytes };
    return !c->is_out_of_memory;
}

bool catalog_is_marked_bad(const struct catalog *c, struct path_log file)
{
    return c->damaged_log_count > 0 &&
           bsearch(&file, c->damaged_log, c->damaged_log_count, sizeof file, file_compare) != NULL;
}

/* Fills in signed_index, or records the damage. A file is read at most once per listing. */
static enum fetch_err header_check(struct catalog *c, struct catalog_segment *segment)
{
    struct segment head;
    struct error error;
    if (catalog_is_marked_bad(c, segment->file))
        return FETCH_DAMAGED;
    if (segment->signed_index > 0)
        return FETCH_OK;
    enum fetch_err err =
        fetch_log_header(c->repository, &c->timeline.id, segment->file, &head, &error);
    if (err == FETCH_OK)
        segment->signed_index = head.last.index;
    if (err == FETCH_DAMAGED)
        catalog_mark_bad(c, segment->file);
    return err;
}

/* Whether the last valid file among the first `kept` ones contains the entry. */
static bool is_in_kept_file(struct catalog *c, size_t kept, uint64_t index)
{
    enum fetch_err err = FETCH_DAMAGED;
    while (kept > 0 && err == FETCH_DAMAGED && !c->has_too_much_damage)
        err = header_check(c, &c->segments[--kept]);
    return err == FETCH_OK && c->segments[kept].signed_index >= index;
}

/* Bundles are large, so their names are trusted until any damage is found. From then on, one that
 * hides another file is checked first; otherwise each nested name would cost a pass. */
static bool is_damaged_file(struct catalog *c, size_t number)
{
    struct catalog_segment *segment = &c->segments[number];
    bool hides_next =
        number + 1 < c->segment_count && segment[1].file.first_index <= segment->file.last_index;
    return hides_next && c->damaged_log_count > 0 ? header_check(c, segment) == FETCH_DAMAGED
                                                  : catalog_is_marked_bad(c, segment->file);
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

/* Sorts all files, and moves redundant ones to the end. A bundle hides the files in its range only
 * until a reader finds that it is damaged. */
static void redundant_partition_once(struct catalog *c)
{
    uint64_t covered = 0; /* up to this entry */
    size_t kept = 0;
    c->segment_count += c->redundant_count;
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
    c->redundant_count = c->segment_count - kept;
    c->segment_count = kept;
}

/* A pass may find more damaged bundles, which uncovers the files that they hid. */
static bool redundant_partition(struct catalog *c)
{
    size_t damaged;
    do {
        damaged = c->damaged_log_count;
        redundant_partition_once(c);
    } while (c->damaged_log_count > damaged);
    if (c->is_out_of_memory)
        return error_set(c->error, "out of memory");
    return !c->has_too_much_damage ||
           error_set(c->error,
                     "the log has more than %d damaged or forged files: remove them, such as %s",
                     DAMAGED_LOG_FILES_MAX, path_log(&c->timeline.id, c->damaged_log[0]).text);
}

/* ---- listing ---- */

/* Bundles are listed first, newest first, and then the segments that none of them covers. */
struct listing {
    struct catalog *catalog;
    size_t margin;         /* files still to take from before the window */
    bool covers_window;    /* one of those has been taken */
    uint64_t floor_index;  /* files that end before this entry may not have been listed */
    uint64_t covered_from; /* the first entry of the oldest trusted bundle so far */
    size_t bundle_count;
    size_t next_bundle; /* the newest one that may cover the next segment */
    uint64_t ceiling;   /* files that start after this entry are skipped */
};

/* Whether a bundle's name is reason enough not to list the files in its range. */
static bool is_trusted(const struct catalog *c, struct path_log bundle)
{
    for (size_t i = 0; i < c->damaged_log_count; i++)
        if (c->damaged_log[i].first_index <= bundle.last_index &&
            c->damaged_log[i].last_index >= bundle.first_index)
            return false;
    return true;
}

/* Call for each file, with the entry down to which the listing is then complete. */
static bool listing_continues(struct listing *l, uint64_t index)
{
    l->covers_window |= index <= l->catalog->window.from_index;
    if (index > l->catalog->window.from_index || --l->margin > 0)
        return true;
    l->floor_index = index;
    return false;
}

/* A view of an earlier time also lists the files that had been bundled or pruned, and there may be
 * nothing else from here on. They count toward the margin, but only after a file that exists. */
static bool on_removed_name(struct listing *l, uint64_t index)
{
    return !l->covers_window || listing_continues(l, index);
}

static bool on_bundle_name(void *owner, const struct repository_entry *entry)
{
    struct listing *l = owner;
    struct path_log file;
    if (!path_parse_bundle(entry->name, &file) || file.first_index > l->ceiling)
        return true;
    if (entry->hidden_ms > 0)
        return on_removed_name(l, file.last_index);
    if (file.first_index < l->covered_from) {
        if (!segment_add(l->catalog, file, entry->bytes))
            return false;
        if (is_trusted(l->catalog, file))
            l->covered_from = file.first_index;
    }
    return listing_continues(l, file.last_index);
}

/* Returns false if no trusted bundle covers *index. Otherwise lowers that to the first entry of the
 * consecutive ones that do. */
static bool bundles_skip(struct listing *l, uint64_t *index)
{
    bool is_covered = false;
    for (; l->next_bundle<l->bundle_count && * index> 0; l->next_bundle++) {
        const struct path_log bundle = l->catalog->segments[l->next_bundle].file;
        if (bundle.last_index < *index - is_covered)
            break;
        if (bundle.first_index <= *index && is_trusted(l->catalog, bundle)) {
            *index = bundle.first_index;
            is_covered = true;
        }
    }
    return is_covered;
}

static bool on_segment_name(void *owner, const struct repository_entry *entry)
{
    struct listing *l = owner;
    uint64_t index;
    if (!path_parse_segment(entry->name, &index))
        return true;
    bool is_bundled = bundles_skip(l, &index);
    if (!is_bundled && entry->hidden_ms > 0)
        return on_removed_name(l, index);
    if (!is_bundled && !segment_add(l->catalog, (struct path_log){ index, 0 }, entry->bytes))
        return false;
    l->ceiling = index - 1;
    return index > 0 && listing_continues(l, index);
}

/* The log would seem to have a gap after a bundle that ends before the listed segments. */
static void old_bundles_drop(struct catalog *c, const struct listing *l)
{
    size_t kept = 0;
    for (size_t i = 0; i < c->segment_count; i++)
        if (i >= l->bundle_count || c->segments[i].file.last_index >= l->floor_index)
            c->segments[kept++] = c->segments[i];
    c->segment_count = kept;
}

/* Lists the window, and `margin` files of each kind from its first entry backward. */
static bool files_list(struct catalog *c, size_t margin, uint64_t *ret_floor_index)
{
    struct object_path dir = path_dir(&c->timeline.id, "log");
    struct object_path bundles = path_dir(&c->timeline.id, "bundles");
    uint64_t until = c->until_index > 0 ? c->until_index : UINT64_MAX;
    uint64_t bundle_ceiling = until + min_u64(BUNDLE_ENTRIES_MAX, UINT64_MAX - until);
    struct listing b = {
        .catalog = c, .margin = margin, .covered_from = UINT64_MAX, .ceiling = until
    };
    c->segment_count = c->redundant_count = 0;
    struct series_query query = { &bundle_ceiling, c->window.from_index, .with_removed = true };
    if (series_list(c->repository, bundles.text, query, on_bundle_name, &b) != REPOSITORY_OK)
        return repository_failed(c);
    struct listing s = {
        .catalog = c, .margin = margin, .bundle_count = c->segment_count, .ceiling = until
    };
    query.ceiling = &s.ceiling;
    if (series_list(c->repository, dir.text, query, on_segment_name, &s) != REPOSITORY_OK)
        return repository_failed(c);
    if (c->has_too_many_files)
        return error_set(c->error,
                         "%s has too many files: remove foreign ones, or run `holdfastctl backup "
                         "prune`",
                         dir.text);
    old_bundles_drop(c, &s);
    *ret_floor_index = max_u64(b.floor_index, s.floor_index);
    return redundant_partition(c);
}

/* Reads the last valid header into c->last. A damaged one hides what is after it, not before. */
static bool last_find(struct catalog *c)
{
    enum fetch_err err = FETCH_ABSENT;
    c->last = (struct segment){ 0 };
    for (size_t i = c->segment_count; i > 0 && err != FETCH_OK && !c->has_too_much_damage;) {
        struct segment head;
        struct path_log file = c->segments[--i].file;
        err = fetch_log_header(c->repository, &c->timeline.id, file, &head, c->error);
        if (err == FETCH_FAILED)
            return false;
        if (err == FETCH_OK)
            c->last = head;
        if (err == FETCH_DAMAGED && file.last_index > 0)
            catalog_mark_bad(c, file);
    }
    return true;
}

/* Anyone can plant names, so a listing that ends among them is repeated with a larger margin. Each
 * round but the last either does that or finds a damaged file, and both are limited. */
bool catalog_timeline_list(struct catalog *c, bool reads_last)
{
    c->last = (struct segment){ 0 };
    for (size_t margin = 1; margin <= REPOSITORY_LIST_OBJECTS_MAX;) {
        size_t damaged = c->damaged_log_count;
        uint64_t floor_index = 0;
        if (!files_list(c, margin + 2 * damaged, &floor_index) || (reads_last && !last_find(c)))
            return false;
        if (c->last.last.index > c->max_index)
            c->max_index = c->last.last.index;
        if (c->damaged_log_count > damaged || c->has_too_much_damage || c->is_out_of_memory)
            continue;
        if (c->until_index > 0 || c->last.last.index >= floor_index)
            return true;
        margin *= 4;
    }
    return error_set(c->error, "%s has no readable file near its end",
                     path_dir(&c->timeline.id, "log").text);
}

bool catalog_log_list(struct catalog *c)
{
    return catalog_timeline_list(c, c->until_index == 0) &&
           (c->ancestor_count == 0 || catalog_ancestors_list(c));
}

enum fetch_err catalog_log_locate(struct catalog *c, uint64_t index, struct path_log *ret_file,
                                  struct segment *ret_head)
{
    for (size_t i = catalog_find(c, index); i < c->segment_count; i = catalog_find(c, index)) {
        uint8_t *entries = NULL;
        size_t size;
        struct repository *r = c->repository;
        *ret_file = c->segments[i].file;
        const struct timeline_id *id = catalog_timeline_of(c, *ret_file);
        /* Anyone can build a bundle from valid headers, so its content must be verified. */
        enum fetch_err err =
            ret_file->last_index > 0
                ? fetch_log_from(r, id, *ret_file, index, ret_head, &entries, &size, c->error)
                : fetch_log_header(r, id, *ret_file, ret_head, c->error);
        if (err == FETCH_OK)
            free(entries);
        if (err != FETCH_DAMAGED || !catalog_mark_bad(c, *ret_file))
            return err;
        if (!catalog_log_list(c))
            return FETCH_FAILED;
    }
    return FETCH_ABSENT;
}

bool catalog_mark_bad(struct catalog *c, struct path_log file)
{
    void *items = c->damaged_log;
    if (catalog_is_marked_bad(c, file))
        return false;
    c->has_too_much_damage = c->damaged_log_count == DAMAGED_LOG_FILES_MAX;
    c->is_out_of_memory |= !array_reserve_one(&items, c->damaged_log_count, sizeof *c->damaged_log);
    c->damaged_log = items;
    if (c->has_too_much_damage || c->is_out_of_memory)
        return true;
    size_t at = c->damaged_log_count++;
    for (; at > 0 && file_compare(&c->damaged_log[at - 1], &file) > 0; at--)
        c->damaged_log[at] = c->damaged_log[at - 1];
    c->damaged_log[at] = file;
    return true;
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

size_t catalog_find(const struct catalog *c, uint64_t index)
{
    size_t i = 0;
    size_t end = c->segment_count;
    while (i < end) { /* find the first file that starts after the entry */
        size_t middle = i + (end - i) / 2;
        if (c->segments[middle].file.first_index <= index)
            i = middle + 1;
        else
            end = middle;
    }
    return i > 0 ? i - 1 : c->segment_count;
}

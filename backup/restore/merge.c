#include "backup/restore/merge.h"

#include <stdlib.h>

#include "backup/format/bundle.h"
#include "backup/format/catalog.h"
#include "backup/format/series.h"
#include "base/number.h"

enum {
    /* A request that a bundle saves is worth a second copy of this many bytes. */
    SMALL_SEGMENT_BYTES = 64 << 10,
    SMALL_BUNDLE_BYTES = 1 << 20,
    FULL_BUNDLE_BYTES = 8 << 20,
    INNER_BUNDLES_MAX = 2 * MERGE_FANOUT, /* allows for a second writer */
};

static bool repository_failed(const struct catalog *c)
{
    return repository_explain(c->repository, c->error);
}

/* ---- bundling ---- */

/* Stops at the first file that is unreadable or does not fit. */
static bool bundle_fill(const struct catalog *c, size_t first, size_t count, struct bundle *bundle)
{
    for (size_t i = 0; i < count && bundle->count == i; i++) {
        const struct path_log file = c->segments[first + i].file;
        struct segment head;
        uint8_t *bytes;
        size_t size;
        enum fetch_err err =
            fetch_log_file(c->repository, &c->timeline.id, file, &head, &bytes, &size, c->error);
        if (err != FETCH_OK)
            return err != FETCH_FAILED;
        bool ok = !bundle_fits(bundle, &head) ||
                  (file.last_index > 0 ? bundle_add_all : bundle_add)(bundle, &head,
                                                                      slice_of(bytes, size));
        free(bytes);
        if (!ok)
            return error_set(c->error, "out of memory");
    }
    return true;
}

/* If the name is occupied, readers find out whether that object is valid. */
static bool bundle_put(const struct catalog *c, struct bundle *bundle)
{
    const struct path_log file = { bundle->all.first_index, bundle->all.last.index };
    if (!bundle_end(bundle))
        return error_set(c->error, "out of memory");
    enum repository_err err = repository_create(c->repository, path_log(&c->timeline.id, file).text,
                                                buffer_slice(&bundle->file));
    return err == REPOSITORY_OK || err == REPOSITORY_E_EXISTS || err == REPOSITORY_E_OBSTRUCTED ||
           repository_failed(c);
}

/* Counts the files from `at` on that make the next bundle: as many as are small on average, so that
 * a large one among them does not split it. Returns false if more are needed to tell. */
static bool inputs_count(const struct merge *m, const struct catalog *c, size_t level, size_t at,
                         size_t end, size_t *ret_count)
{
    uint64_t bytes = 0, worth_bytes = 0;
    *ret_count = 0;
    for (size_t count = 0; count < m->fanout && bytes < FULL_BUNDLE_BYTES; count++) {
        if (at + count == end)
            return false;
        const struct catalog_segment *input = &c->segments[at + count];
        bool is_bundle = input->file.last_index > 0;
        if ((is_bundle && level == 0) || input->bytes >= FULL_BUNDLE_BYTES / 2)
            break;
        bytes += input->bytes;
        worth_bytes += is_bundle ? SMALL_BUNDLE_BYTES : SMALL_SEGMENT_BYTES;
        if (bytes < worth_bytes)
            *ret_count = count + 1;
    }
    return true;
}

/* Bundles the files that end before an entry. The last of them wait until there are enough. */
static bool level_run(struct merge *m, const struct catalog *c, size_t level, uint64_t before_index)
{
    size_t at = catalog_find(c, m->next_index[level]), end = catalog_find(c, before_index);
    for (at = at < c->segment_count ? at : 0; at < end && end < c->segment_count;) {
        struct bundle bundle = { .count = 0 };
        size_t count;
        if (!inputs_count(m, c, level, at, end, &count))
            return true;
        bool ok = count < 2 || (bundle_fill(c, at, count, &bundle) &&
                                (bundle.count < 2 || bundle_put(c, &bundle)));
        at += max_u64(bundle.count, 1);
        bundle_done(&bundle);
        if (!ok)
            return false;
        m->next_index[level] = c->segments[at].file.first_index;
    }
    return true;
}

/* ---- removing copies ---- */

/* Whether a log file is readable, and `is_contained` accepts it. */
static bool copy_compare(const struct catalog *c, struct path_log file, struct slice kept,
                         bool (*is_contained)(struct slice kept, struct slice copy))
{
    uint8_t *bytes;
    size_t size;
    if (repository_get_whole(c->repository, path_log(&c->timeline.id, file).text, kept.size, &bytes,
                             &size) != REPOSITORY_OK)
        return false;
    bool is = is_contained(kept, slice_of(bytes, size));
    free(bytes);
    return is;
}

/* Whether the bundle consists of the stored segments, and of nothing else. */
static bool segments_compare(const struct catalog *c, struct slice bundle)
{
    struct slice part;
    struct segment head;
    struct path_log file = { 0 };
    while (bundle_next(&bundle, &file.first_index, &part))
        if (segment_peek(repository_keys(c->repository), part, &head) != CONTAINER_OK ||
            head.first_index != file.first_index || !copy_compare(c, file, part, slice_equal))
            return false;
    return true;
}

static bool file_remove(const struct catalog *c, struct path_log file)
{
    return repository_remove(c->repository, path_log(&c->timeline.id, file).text) == REPOSITORY_OK;
}

struct inner_bundles {
    struct path_log outer;
    struct path_log items[INNER_BUNDLES_MAX];
    size_t count;
};

static bool on_bundle_name(void *owner, const struct repository_entry *entry)
{
    struct inner_bundles *inner = owner;
    const struct path_log outer = inner->outer;
    struct path_log file;
    if (!path_parse_bundle(entry->name, &file))
        return true;
    if (file.first_index > outer.first_index ||
        (file.first_index == outer.first_index && file.last_index < outer.last_index))
        inner->items[inner->count++] = file;
    return file.last_index >= outer.first_index && inner->count < INNER_BUNDLES_MAX;
}

static bool copies_remove(const struct catalog *c, struct path_log outer, struct slice bundle)
{
    struct inner_bundles inner = { .outer = outer };
    struct path_log file = { 0 };
    struct slice part;
    for (struct slice rest = bundle; bundle_next(&rest, &file.first_index, &part);)
        if (!file_remove(c, file))
            return false;
    if (series_list(c->repository, path_dir(&c->timeline.id, "bundles").text,
                    (struct series_query){ &outer.last_index, .reach = outer.first_index },
                    on_bundle_name, &inner) != REPOSITORY_OK)
        return false;
    for (size_t i = 0; i < inner.count; i++)
        if (copy_compare(c, inner.items[i], bundle, bundle_has_all) &&
            !file_remove(c, inner.items[i]))
            return false;
    return true;
}

static bool bundle_deduplicate(const struct catalog *c, struct path_log file)
{
    struct repository *r = c->repository;
    struct segment head;
    uint8_t *bytes;
    size_t size;
    /* The first segment is gone if an earlier leader has done this. */
    enum fetch_err err =
        fetch_segment_header(r, &c->timeline.id, file.first_index, &head, c->error);
    if (err == FETCH_OK)
        err = fetch_log_file(r, &c->timeline.id, file, &head, &bytes, &size, c->error);
    if (err != FETCH_OK)
        return err != FETCH_FAILED;
    const struct slice bundle = slice_of(bytes, size);
    bool ok = !segments_compare(c, bundle) || copies_remove(c, file, bundle) ||
              !repository_may_remove(r) || repository_failed(c);
    free(bytes);
    return ok;
}

/* Stays at least one removal behind, so that readers have long since seen each bundle, and a
 * standby that polls for the next segment by name still finds it. */
static bool removal_run(struct merge *m, const struct catalog *c, uint64_t before_index)
{
    uint64_t from_index = m->removed_index;
    before_index = min_u64(before_index, m->removable_index);
    m->removed_index = max_u64(from_index, before_index);
    m->removable_index = m->next_index[MERGE_LEVELS - 1];
    if (m->keeps_copies)
        return true;
    for (size_t i = 0; i < c->segment_count && repository_may_remove(c->repository); i++) {
        const struct path_log file = c->segments[i].file;
        if (file.last_index >= from_index && file.last_index < before_index &&
            !bundle_deduplicate(c, file))
            return false;
    }
    return true;
}

/* ---- rounds ---- */

struct merge merge_begin(const struct timeline_id *timeline, uint64_t from_index, size_t fanout)
{
    ASSERT(from_index > 0 && fanout > 0 && fanout % 4 == 0);
    return (struct merge){ .timeline = *timeline,
                           .fanout = fanout,
                           .next_index = { from_index, from_index },
                           .removed_index = from_index };
}

bool merge_run(struct merge *m, struct repository *r, uint64_t bundle_before,
               uint64_t remove_before, struct error *error)
{
    bool removes = m->rounds % (m->fanout / 4) == 0;
    uint64_t listed_index = m->next_index[0];
    struct catalog c = { .repository = r,
                         .error = error,
                         .timeline.id = m->timeline,
                         .window =
                             catalog_window_from(removes ? m->removed_index : m->next_index[1]) };
    bool ok = catalog_log_list(&c) && level_run(m, &c, 0, bundle_before);
    /* New bundles normally wait for the next round's listing, but a short term has only one. */
    if (ok && m->rounds == 0 && m->next_index[0] > listed_index) {
        listed_index = m->next_index[0];
        ok = catalog_log_list(&c);
    }
    ok = ok && level_run(m, &c, 1, min_u64(listed_index, bundle_before));
    m->rounds += ok;
    ok = ok && (!removes || removal_run(m, &c, remove_before));
    catalog_done(&c);
    return ok;
}

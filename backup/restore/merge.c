#include "backup/restore/merge.h"

#include <stdlib.h>

#include "backup/format/bundle.h"
#include "backup/restore/catalog_remove.h"
#include "base/buffer.h"

struct merge {
    const struct merge_options *options;
    struct catalog *catalog;
    struct merge_result result;
    size_t old_count;    /* catalog files that may be replaced: all but the newest */
    size_t newest_count; /* valid files after those */
    size_t *numbers;     /* catalog positions of the segments being processed */
    size_t count;
    struct bundle bundle; /* being built */
    bool is_full;         /* the next segment does not fit, or cannot be read */
    bool is_read;         /* false: the repository failed first */
    struct slice file;    /* an existing bundle that should contain the segments */
    size_t same;          /* how many of them it contains byte for byte */
    struct error *error;
};

/* A segment as stored. */
struct fetched {
    enum fetch_err err;
    struct segment segment;
    uint8_t *bytes;
    size_t size;
    struct error why;
};

static void segment_fetch(void *owner, struct repository *r, size_t number, void *item)
{
    const struct merge *m = owner;
    const struct catalog *c = m->catalog;
    struct fetched *fetched = item;
    fetched->err =
        fetch_log_file(r, &c->timeline.id, c->segments[m->numbers[number]].file, &fetched->segment,
                       &fetched->bytes, &fetched->size, &fetched->why);
}

static bool segments_fetch(struct merge *m, bool (*take)(void *owner, size_t number, void *item))
{
    const struct worker_pool_task task = { .count = m->count,
                                           .item_bytes = sizeof(struct fetched),
                                           .run = segment_fetch,
                                           .take = take,
                                           .owner = m };
    return worker_pool_run(&m->options->worker_pool, &task, m->error);
}

/* A later run removes segments that are still locked (duplicates_remove). */
static bool segments_remove(struct merge *m, size_t count)
{
    struct catalog_removed removed;
    return catalog_log_remove(m->catalog, &m->options->worker_pool, m->numbers, count, &removed,
                              m->error);
}

/* ---- which files to leave alone ---- */

/* Numbers count back from the end of the log. */
static void header_read(void *owner, struct repository *r, size_t number, void *item)
{
    const struct catalog *c = ((const struct merge *)owner)->catalog;
    struct fetched *fetched = item;
    fetched->err =
        fetch_log_header(r, &c->timeline.id, c->segments[c->segment_count - 1 - number].file,
                         &fetched->segment, &fetched->why);
}

static bool on_header(void *owner, size_t number, void *item)
{
    struct merge *m = owner;
    const struct fetched *fetched = item;
    if (!m->is_read || m->newest_count == m->options->segments_max)
        return false;
    if (fetched->err == FETCH_FAILED)
        m->is_read = error_set(m->error, "%s", fetched->why.message);
    if (fetched->err == FETCH_OK && ++m->newest_count == m->options->segments_max)
        m->old_count = m->catalog->segment_count - 1 - number;
    return m->is_read;
}

/* Anyone can add names, so only files with a valid header count among the newest. */
static bool old_count_find(struct merge *m)
{
    const struct worker_pool_task task = { .count = m->catalog->segment_count,
                                           .item_bytes = sizeof(struct fetched),
                                           .run = header_read,
                                           .take = on_header,
                                           .owner = m };
    m->is_read = true;
    return task.count <= m->options->segments_max ||
           worker_pool_run(&m->options->worker_pool, &task, m->error) ||
           m->newest_count == m->options->segments_max;
}

/* ---- building a bundle ---- */

static bool on_segment(void *owner, size_t number, void *item)
{
    (void)number;
    struct merge *m = owner;
    const struct fetched *fetched = item;
    if (fetched->err == FETCH_FAILED && !m->is_full)
        m->is_read = error_set(m->error, "%s", fetched->why.message);
    m->is_full =
        m->is_full || fetched->err != FETCH_OK || !bundle_fits(&m->bundle, &fetched->segment) ||
        !bundle_add(&m->bundle, &fetched->segment, slice_of(fetched->bytes, fetched->size));
    if (fetched->err == FETCH_OK)
        free(fetched->bytes);
    return !m->is_full;
}

/* The bundle is built from verified segments, and read back before they are removed. */
static bool file_put(struct merge *m)
{
    uint8_t *bytes;
    size_t size;
    struct repository *r = m->catalog->repository;
    const struct path_log log = { m->bundle.all.first_index, m->bundle.all.last.index };
    struct object_path name = path_log(&m->catalog->timeline.id, log);
    if (!bundle_end(&m->bundle))
        return error_set(m->error, "out of memory");
    struct slice file = buffer_slice(&m->bundle.file);
    enum repository_err err = repository_create(r, name.text, file);
    if (err == REPOSITORY_OK)
        err = repository_get_whole(r, name.text, file.size, &bytes, &size);
    if (err != REPOSITORY_OK)
        return error_set(m->error, "%s", repository_error(r));
    bool matches = slice_equal(slice_of(bytes, size), file);
    free(bytes);
    return matches ||
           error_set(m->error, "%s is damaged; remove it and run this command again", name.text);
}

/* Bundles as many of the segments as fit. */
static bool file_make(struct merge *m)
{
    m->is_full = false;
    m->is_read = true;
    bool ok = (segments_fetch(m, on_segment) || m->is_full) && m->is_read;
    size_t count = m->bundle.count;
    if (ok && count > 1) {
        ok = file_put(m) && segments_remove(m, count);
        m->result.segments += count;
        m->result.files++;
    }
    bundle_done(&m->bundle);
    m->count = count;
    return ok;
}

/* Collects consecutive unbundled segments, starting at position `from`. */
static void segments_find(struct merge *m, size_t from)
{
    const struct catalog *c = m->catalog;
    m->count = 0;
    while (m->count < m->options->segments_max &&
           c->segments[from + m->count].file.last_index == 0) {
        m->numbers[m->count] = from + m->count;
        m->count++;
    }
}

static bool files_make(struct merge *m)
{
    size_t at = 0;
    bool ok = true;
    while (ok && at + m->options->segments_max <= m->old_count) {
        segments_find(m, at);
        ok = m->count == 0 || file_make(m);
        at += m->count > 0 ? m->count : 1;
    }
    return ok;
}

/* ---- leftovers of an interrupted run ---- */

static bool on_duplicate(void *owner, size_t number, void *item)
{
    struct merge *m = owner;
    const struct fetched *fetched = item;
    if (fetched->err == FETCH_FAILED)
        return error_set(m->error, "%s", fetched->why.message);
    if (fetched->err == FETCH_OK && bundle_has(m->file, slice_of(fetched->bytes, fetched->size)))
        m->numbers[m->same++] = m->numbers[number];
    if (fetched->err == FETCH_OK)
        free(fetched->bytes);
    return true;
}

static void duplicates_find(struct merge *m, struct path_log log)
{
    const struct catalog *c = m->catalog;
    m->count = 0;
    for (size_t i = c->segment_count; i < c->segment_count + c->redundant_count; i++) {
        struct path_log duplicate = c->segments[i].file;
        if (duplicate.last_index == 0 && duplicate.first_index >= log.first_index &&
            duplicate.first_index <= log.last_index)
            m->numbers[m->count++] = i;
    }
}

/* Removes the segments that the bundle contains byte for byte, once all of it is verified. */
static bool duplicates_remove(struct merge *m, struct path_log log)
{
    uint8_t *bytes;
    size_t size;
    struct segment all;
    duplicates_find(m, log);
    if (m->count == 0)
        return true;
    struct catalog *c = m->catalog;
    if (fetch_log_file(c->repository, &c->timeline.id, log, &all, &bytes, &size, m->error) !=
        FETCH_OK)
        return false;
    m->file = slice_of(bytes, size);
    m->same = 0;
    bool ok = segments_fetch(m, on_duplicate) && segments_remove(m, m->same);
    free(bytes);
    return ok;
}

bool merge_run(const struct merge_options *options, struct merge_result *ret_result,
               struct error *error)
{
    struct catalog *c = options->catalog;
    struct merge m = { .options = options, .catalog = c, .error = error };
    if (!catalog_log_list(c))
        return error_set(error, "%s", c->error->message);
    size_t capacity = options->segments_max + c->redundant_count;
    m.numbers = calloc(capacity, sizeof *m.numbers);
    bool ok = m.numbers != NULL || error_set(error, "out of memory");
    ok = ok && old_count_find(&m);
    /* The newest segments are kept, even if another writer has bundled them. */
    for (size_t i = 0; i < m.old_count && ok; i++)
        if (c->segments[i].file.last_index > 0)
            ok = duplicates_remove(&m, c->segments[i].file);
    ok = ok && files_make(&m);
    free(m.numbers);
    *ret_result = m.result;
    return ok;
}

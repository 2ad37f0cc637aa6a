#include "backup/restore/timestamps.h"

#include <stdlib.h>

#include "base/assert.h"
#include "base/number.h"
#include "proto/entry.h"

enum { BUNDLE_WEIGHT = 1024 };  /* in segments; a bundle has no header, so all of it is read */
enum { TIMELINE_WEIGHT = 256 }; /* for listing an ancestor */

struct scan {
    const struct catalog *catalog;
    size_t first; /* catalog position of the first file to read */
    uint64_t index;
    uint64_t entry_ms;
    uint64_t wall_ms;
    struct timestamps_before before;
    bool is_ancestor; /* the catalog is an ancestor's, and `index` is the fork */
    bool has_late_file;
    uint64_t early_index; /* the last entry that is stamped at or before wall_ms */
    uint64_t back_index;  /* the first entry whose timestamp contradicts entry_ms */
    bool has_jump;        /* in the current batch of files */
    struct error *error;
};

struct item {
    enum fetch_err err;
    struct segment segment;
    uint8_t *entries; /* NULL: only the header was read */
    size_t size;
    struct error why;
};

static size_t weight_of(const struct catalog *c, size_t number)
{
    const struct path_log file = c->segments[number].file;
    return file.last_index > 0 ? min_u64(file.last_index - file.first_index, BUNDLE_WEIGHT - 1) + 1
                               : 1;
}

static void header_read(void *owner, struct repository *r, size_t number, void *item)
{
    const struct scan *s = owner;
    const struct catalog *c = s->catalog;
    struct item *file = item;
    const struct path_log log = c->segments[s->first + number].file;
    file->err = fetch_log_header(r, catalog_timeline_of(c, log), log, &file->segment, &file->why);
}

static bool item_check(struct scan *s, const struct item *file)
{
    return file->err != FETCH_FAILED || error_copy(s->error, &file->why);
}

static struct entry_header entry_take(struct slice *rest)
{
    struct entry_header header;
    struct slice payload;
    size_t size;
    enum entry_err err = entry_decode(*rest, &header, &payload, &size);
    ASSERT(err == ENTRY_OK); /* fetch_log has checked it */
    *rest = slice_of(rest->data + size, rest->size - size);
    return header;
}

/* ---- before an entry ---- */

static void before_track(struct scan *s, const struct segment *segment, uint64_t wall_ms)
{
    if (wall_ms > s->before.newest_ms)
        s->before.newest_ms = wall_ms;
    if (wall_ms > s->wall_ms && !s->has_late_file) {
        s->has_late_file = true;
        s->before.revision = segment->revision_before;
    }
}

/* No replay reads the file in which an ancestor's log forks, so its entries are examined here. */
static void before_read(void *owner, struct repository *r, size_t number, void *item)
{
    const struct scan *s = owner;
    const struct catalog *c = s->catalog;
    struct item *file = item;
    header_read(owner, r, number, item);
    if (file->err == FETCH_OK && s->is_ancestor && file->segment.last.index > s->index)
        file->err = fetch_log(r, &c->timeline.id, c->segments[s->first + number].file,
                              &file->segment, &file->entries, &file->size, &file->why);
}

static bool before_take(void *owner, size_t number, void *item)
{
    (void)number;
    struct scan *s = owner;
    const struct item *file = item;
    if (file->err != FETCH_OK)
        return item_check(s, file);
    if (file->segment.last.index <= s->index)
        before_track(s, &file->segment, file->segment.wall_max_ms);
    for (struct slice rest = slice_of(file->entries, file->size); rest.size > 0;) {
        const struct entry_header header = entry_take(&rest);
        if (header.pos.index <= s->index)
            before_track(s, &file->segment, header.wall_ms);
    }
    free(file->entries);
    return true;
}

static bool is_own_file(const struct catalog *c, size_t number)
{
    return !catalog_ancestor_of(c, c->segments[number].file);
}

/* Scans one timeline, without what it inherits, and adds the files that it reads to *weight. */
static bool before_scan(struct scan *s, const struct worker_pool *worker_pool, size_t *weight)
{
    const struct catalog *c = s->catalog;
    size_t last = catalog_find(c, s->index);
    size_t end = last < c->segment_count ? last + 1 : 0;
    for (s->first = end;
         s->first > 0 && is_own_file(c, s->first - 1) && *weight < TIMESTAMPS_SCAN_SEGMENTS;)
        *weight += weight_of(c, --s->first);
    const struct worker_pool_task task = { .count = end - s->first,
                                           .item_bytes = sizeof(struct item),
                                           .run = before_read,
                                           .take = before_take,
                                           .owner = s };
    s->has_late_file = false;
    return worker_pool_run(worker_pool, &task, s->error);
}

static bool ancestor_scan(struct scan *s, const struct timeline_id *id,
                          const struct worker_pool *worker_pool, size_t *weight)
{
    const struct catalog *own = s->catalog;
    struct catalog c;
    struct catalog_horizon horizon = CATALOG_NEWEST;
    horizon.index = s->index;
    horizon.spare = TIMESTAMPS_SPARE_BASES;
    s->catalog = &c;
    s->is_ancestor = true;
    bool ok =
        catalog_open_timeline(&c, own->repository, id, catalog_window_from(s->index), s->error) &&
        catalog_extend(&c, horizon) && before_scan(s, worker_pool, weight);
    if (ok && s->has_late_file) {
        if (c.base_count > 0 && s->before.revision < c.bases[0].revision)
            s->before.revision = c.bases[0].revision;
        s->before.is_in_ancestor = s->before.revision > 0;
    }
    catalog_done(&c);
    s->catalog = own;
    return ok;
}

bool timestamps_scan_before(const struct catalog *c, const struct worker_pool *worker_pool,
                            uint64_t index, uint64_t wall_ms, struct timestamps_before *ret_before,
                            struct error *error)
{
    struct scan s = { .catalog = c, .index = index, .wall_ms = wall_ms, .error = error };
    struct timeline_record timeline;
    struct timeline_id parent;
    struct error why;
    size_t weight = 0;
    if (!before_scan(&s, worker_pool, &weight))
        return false;
    enum fetch_err err = fetch_timeline(c->repository, &c->timeline.id, &timeline, &why);
    while (err == FETCH_OK && weight < TIMESTAMPS_SCAN_SEGMENTS &&
           timeline_id_parse(timeline.parent.text, &parent)) {
        if (timeline.parent_index < s.index)
            s.index = timeline.parent_index;
        err = fetch_timeline(c->repository, &parent, &timeline, &why);
        if (err == FETCH_OK && !ancestor_scan(&s, &parent, worker_pool, &weight))
            return false;
        weight += TIMELINE_WEIGHT;
    }
    *ret_before = s.before;
    return err != FETCH_FAILED || error_copy(error, &why);
}

/* ---- after an entry ---- */

static bool is_out_of_order(const struct scan *s, uint64_t later_ms)
{
    return later_ms <= s->wall_ms || timestamps_go_back(s->entry_ms, later_ms);
}

static void after_read(void *owner, struct repository *r, size_t number, void *item)
{
    const struct scan *s = owner;
    const struct catalog *c = s->catalog;
    struct item *file = item;
    const struct path_log log = c->segments[s->first + number].file;
    header_read(owner, r, number, item);
    if (file->err == FETCH_OK && is_out_of_order(s, file->segment.wall_min_ms))
        file->err = fetch_log(r, catalog_timeline_of(c, log), log, &file->segment, &file->entries,
                              &file->size, &file->why);
}

static bool after_take(void *owner, size_t number, void *item)
{
    struct scan *s = owner;
    const struct catalog_ancestor *ancestor =
        catalog_ancestor_of(s->catalog, s->catalog->segments[s->first + number].file);
    const struct item *file = item;
    if (file->err != FETCH_OK)
        return item_check(s, file);
    for (struct slice rest = slice_of(file->entries, file->size); rest.size > 0;) {
        const struct entry_header header = entry_take(&rest);
        if (header.pos.index <= s->index || !is_out_of_order(s, header.wall_ms) ||
            (ancestor && !catalog_is_inherited(ancestor, header.pos)))
            continue;
        s->has_jump = true;
        if (s->back_index == 0)
            s->back_index = header.pos.index;
        if (header.wall_ms <= s->wall_ms)
            s->early_index = header.pos.index;
    }
    free(file->entries);
    return true;
}

bool timestamps_scan_after(const struct catalog *c, const struct worker_pool *worker_pool,
                           uint64_t index, uint64_t entry_ms, uint64_t wall_ms, uint64_t *ret_index,
                           struct error *error)
{
    struct scan s = { .catalog = c,
                      .first = catalog_find(c, index),
                      .index = index,
                      .entry_ms = entry_ms,
                      .wall_ms = wall_ms,
                      .error = error };
    struct worker_pool_task task = {
        .item_bytes = sizeof(struct item), .run = after_read, .take = after_take, .owner = &s
    };
    /* The last file reveals a clock that stayed far ahead for longer than one batch. */
    bool is_end_out_of_order = is_out_of_order(&s, c->last.wall_min_ms);
    do {
        task.count = 0;
        for (size_t weight = 0;
             s.first + task.count < c->segment_count && weight < TIMESTAMPS_SCAN_SEGMENTS;)
            weight += weight_of(c, s.first + task.count++);
        s.has_jump = false;
        if (!worker_pool_run(worker_pool, &task, error))
            return false;
        s.first += task.count;
    } while (s.first < c->segment_count &&
             (s.has_jump || (is_end_out_of_order && s.back_index == 0)));
    *ret_index = s.early_index > 0 ? s.early_index : s.back_index > 0 ? s.back_index - 1 : 0;
    return true;
}

/* ---- the start of a timeline ---- */

static bool predates(const struct base *base, const struct segment *segment, uint64_t wall_ms)
{
    return segment->first_index > base->pos.index && segment->wall_min_ms <= wall_ms &&
           timestamps_go_back(base->wall_ms, segment->wall_min_ms);
}

bool timestamps_timeline_has(const struct catalog *c, uint64_t wall_ms)
{
    const struct base *base = &c->bases[0];
    if (base->wall_ms <= wall_ms || predates(base, &c->last, wall_ms))
        return true;
    size_t first = catalog_find(c, base->pos.index + 1);
    for (size_t step = 0; first + step < c->segment_count; step += 1 + step / 4) {
        struct segment head;
        struct error ignored;
        const struct path_log file = c->segments[first + step].file;
        if (fetch_log_header(c->repository, catalog_timeline_of(c, file), file, &head, &ignored) ==
                FETCH_OK &&
            predates(base, &head, wall_ms))
            return true;
    }
    return false;
}

#include "server/backup/restore/verify.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdlib.h>

#include "storage/snapshot/format.h"

/* The chunks in all files of a base backup form one hash chain. */
struct chain {
    uint64_t end;
    uint64_t rows;
    bool is_broken;
    bool has_unknown_format; /* a chunk is intact, but was written by another version */
    bool has_last;
};

struct verify {
    const struct verify_options *options;
    const struct catalog *catalog;
    struct verify_result result;
    uint64_t total;          /* bytes of all objects */
    bool *is_intact;         /* for each base backup */
    struct segment last;     /* the last intact log file; last.last.index 0: none yet */
    bool last_has_checksum;  /* more than its name was read */
    uint64_t from_index;     /* the log has no gap after this entry */
    uint64_t until_index;    /* reachable from the newest intact base backup; 0: there is none */
    uint64_t base_index;     /* of that base backup */
    size_t first;            /* catalog position of the first log file to read */
    uint64_t relisted_index; /* the entry after which the log was last relisted */
    bool is_stale;           /* the log must be listed again */
    struct error *error;
    /* For the base backup that is being read. */
    const struct base *base;
    struct chain chain;
    bool is_unreadable;
};

PRINTF_FORMAT(2, 3) static void problem(struct verify *v, const char *format, ...)
{
    struct error text;
    va_list arguments;
    va_start(arguments, format);
    error_vset(&text, format, arguments);
    va_end(arguments);
    v->result.problems++;
    v->options->problem(v->options->owner, text.message);
}

static void count(struct verify *v, uint64_t bytes)
{
    v->result.objects++;
    v->result.bytes += bytes;
    if (v->result.bytes > v->total) /* extra files were read in place of a damaged one */
        v->total = v->result.bytes;
    if (v->options->progress != NULL)
        v->options->progress(v->options->owner, v->result.bytes, v->total);
}

/* Reports a bad object. Returns false if the repository failed, which says nothing about the
 * object. */
static bool err_report(struct verify *v, enum fetch_err err, const char *why)
{
    if (err == FETCH_FAILED)
        return error_set(v->error, "%s", why);
    if (err != FETCH_OK)
        problem(v, "%s", why);
    return true;
}

/* The result of reading an object. */
struct item {
    enum fetch_err err;
    enum sample_depth depth;
    uint8_t *content; /* only after a successful full read */
    size_t size;
    struct segment segment;
    struct error why;
};

static bool read_all(struct verify *v, size_t count,
                     void (*run)(void *owner, struct repository *r, size_t number, void *item),
                     bool (*take)(void *owner, size_t number, void *item))
{
    const struct worker_pool_task task = {
        .count = count, .item_bytes = sizeof(struct item), .run = run, .take = take, .owner = v
    };
    return worker_pool_run(&v->options->worker_pool, &task, v->error);
}

/* ---- base backups ---- */

static void chunks_check(struct chain *chain, struct slice chunks)
{
    while (chunks.size > 0 && !chain->is_broken) {
        struct snapshot_chunk_header header;
        struct slice meta, rows;
        size_t size = snapshot_chunk_size(chunks);
        enum snapshot_err err = SNAPSHOT_E_BAD;
        if (size > 0 && !chain->has_last)
            err = snapshot_chunk_decode(slice_of(chunks.data, size), &header, &meta, &rows);
        chain->has_unknown_format = err == SNAPSHOT_E_VERSION;
        chain->is_broken =
            err != SNAPSHOT_OK || !snapshot_chain_check(&header, meta, rows, chain->end);
        if (chain->is_broken)
            break;
        chain->end = header.chain;
        chain->rows = header.rows_total;
        chain->has_last = (header.flags & SNAPSHOT_LAST) != 0;
        chunks = slice_of(chunks.data + size, chunks.size - size);
    }
}

static void file_read(void *owner, struct repository *r, size_t number, void *item)
{
    const struct verify *v = owner;
    struct item *file = item;
    file->err =
        fetch_base_rows(r, v->base, (uint32_t)number, &file->content, &file->size, &file->why);
}

static bool file_take(void *owner, size_t number, void *item)
{
    (void)number;
    struct verify *v = owner;
    const struct item *file = item;
    count(v, v->base->file_bytes / v->base->file_count);
    if (file->err == FETCH_OK) {
        chunks_check(&v->chain, slice_of(file->content, file->size));
        free(file->content);
        return true;
    }
    if (v->is_unreadable)
        return true; /* report only the first bad file */
    v->is_unreadable = true;
    return err_report(v, file->err, file->why.message);
}

/* The files in the listing, which must match the manifest. */
struct listed {
    const struct base *base;
    struct object_path manifest;
    bool has_manifest;
    uint32_t count;
    uint64_t bytes;
};

static bool on_file_name(void *owner, const struct repository_entry *entry)
{
    struct listed *listed = owner;
    listed->has_manifest |= strcmp(entry->name, listed->manifest.text) == 0;
    if (listed->count < listed->base->file_count &&
        strcmp(entry->name, base_file_name(listed->base, listed->count).text) == 0) {
        listed->count++;
        listed->bytes += entry->bytes;
    }
    return true;
}

static bool base_check_listing(struct verify *v, size_t number)
{
    const struct base *base = &v->catalog->bases[number];
    struct listed listed = { .base = base,
                             .manifest = path_base_manifest(&base->timeline, base->pos.index) };
    struct repository *r = v->catalog->repository;
    struct object_path dir = path_base_file(&base->timeline, base->pos.index, "");
    if (repository_list(r, dir.text, "", on_file_name, &listed) != REPOSITORY_OK)
        return error_set(v->error, "%s", repository_error(r));
    v->is_intact[number] = listed.count == base->file_count && listed.bytes == base->file_bytes;
    if (!listed.has_manifest)
        return true; /* `backup prune` is removing it, manifest first */
    if (listed.count < base->file_count)
        problem(v, "%s: the file is missing", base_file_name(base, listed.count).text);
    else if (!v->is_intact[number])
        problem(v, "%s: the file sizes do not match the manifest", listed.manifest.text);
    return true;
}

static bool base_read(struct verify *v, const struct base *base, bool *ret_is_intact)
{
    v->base = base;
    v->chain = (struct chain){ .end = snapshot_chain_start(base->snapshot_id) };
    v->is_unreadable = false;
    if (!read_all(v, base->file_count, file_read, file_take))
        return false;
    *ret_is_intact = !v->is_unreadable && !v->chain.is_broken && v->chain.has_last &&
                     v->chain.rows == base->row_count;
    if (!*ret_is_intact && !v->is_unreadable)
        problem(v, "%s: %s", path_base_manifest(&base->timeline, base->pos.index).text,
                v->chain.has_unknown_format ? snapshot_strerror(SNAPSHOT_E_VERSION)
                                            : "the files do not form a complete base backup");
    return true;
}

static bool base_verify(struct verify *v, size_t number)
{
    const struct base *base = &v->catalog->bases[number];
    return sample_has_base(&v->options->sample, base) ? base_read(v, base, &v->is_intact[number])
                                                      : base_check_listing(v, number);
}

static void on_base_problem(void *error, const char *text)
{
    error_set(error, "%s", text);
}

bool verify_base(const struct worker_pool *worker_pool, const struct base *base,
                 struct error *error)
{
    const struct verify_options options = { .worker_pool = *worker_pool,
                                            .problem = on_base_problem,
                                            .owner = error };
    struct verify v = { .options = &options, .error = error };
    bool is_intact = false;
    return base_read(&v, base, &is_intact) && is_intact;
}

/* ---- the log ---- */

/* An overlap cannot be compared if only names or headers were read. */
static bool is_contiguous(const struct verify *v, const struct item *item)
{
    const struct segment *last = &v->last;
    const struct segment *segment = &item->segment;
    bool has_checksums = v->last_has_checksum && item->depth != SAMPLE_NAME;
    if (has_checksums && item->depth == SAMPLE_WHOLE)
        return segment_extends(segment, slice_of(item->content, item->size), last->last.index,
                               last->checksum);
    if (!has_checksums || segment->first_index <= last->last.index)
        return segment->first_index <= last->last.index + 1;
    return segment_continues(segment, last) ||
           (segment->first_index == last->last.index + 1 && segment->prev_checksum == 0);
}

static void order_check(struct verify *v, const struct item *item)
{
    const struct segment *last = &v->last;
    const struct segment *segment = &item->segment;
    bool is_in_window =
        segment->wall_max_ms + v->options->window_ms > catalog_end(v->catalog).wall_ms;
    if (last->last.index > 0 ? is_contiguous(v, item) : segment->first_index == 1)
        return;
    v->from_index = segment->first_index - 1;
    if (last->last.index == 0 || !is_in_window)
        return;
    if (last->last.index + 1 >= segment->first_index)
        problem(v, "%s: the file does not continue the previous segment",
                path_segment(&segment->timeline, segment->first_index).text);
    else
        problem(v, "the log is missing entries %" PRIu64 " to %" PRIu64, last->last.index + 1,
                segment->first_index - 1);
}

/* Follows the log after the newest intact base backup up to its first gap. Call after
 * order_check. */
static void until_advance(struct verify *v, const struct segment *segment)
{
    if (v->until_index == 0 || v->from_index > v->base_index ||
        segment->last.index <= v->until_index)
        return;
    v->until_index = segment->last.index;
    v->result.until_ms = segment->last.index == v->catalog->last.last.index
                             ? v->catalog->last.wall_max_ms
                             : segment->wall_max_ms;
}

/* Derives a header from names alone, assuming that a segment extends to the next file. */
static struct segment segment_of_name(const struct catalog *c, size_t number)
{
    const struct path_log *file = &c->segments[number].file;
    struct segment segment = { .timeline = c->timeline.id,
                               .first_index = file->first_index,
                               .last.index = file->last_index,
                               .wall_max_ms = sample_base_of(c, number)->wall_ms };
    if (file->last_index == 0)
        segment.last.index = number + 1 < c->segment_count
                                 ? c->segments[number + 1].file.first_index - 1
                                 : file->first_index;
    return segment;
}

static void segment_read(void *owner, struct repository *r, size_t number, void *item)
{
    const struct verify *v = owner;
    const struct catalog *c = v->catalog;
    const struct path_log file = c->segments[v->first + number].file;
    struct item *segment = item;
    segment->depth = sample_of_log(&v->options->sample, c, v->first + number);
    switch (segment->depth) {
    case SAMPLE_NAME:
        segment->segment = segment_of_name(c, v->first + number);
        break;
    case SAMPLE_HEADER:
        segment->err = fetch_log_header(r, &c->timeline.id, file, &segment->segment, &segment->why);
        break;
    case SAMPLE_WHOLE:
        segment->err = fetch_log(r, &c->timeline.id, file, &segment->segment, &segment->content,
                                 &segment->size, &segment->why);
        break;
    }
}

static bool segment_take(void *owner, size_t number, void *item)
{
    struct verify *v = owner;
    const struct item *segment = item;
    if (segment->err == FETCH_ABSENT && v->relisted_index != v->last.last.index)
        v->is_stale = true;
    if (v->is_stale) {
        if (segment->err == FETCH_OK)
            free(segment->content);
        return false;
    }
    if (segment->depth == SAMPLE_WHOLE)
        count(v, v->catalog->segments[v->first + number].bytes);
    struct path_log file = v->catalog->segments[v->first + number].file;
    if (segment->err == FETCH_DAMAGED && file.last_index > 0)
        v->is_stale = catalog_mark_bad(v->options->catalog, file);
    if (segment->err != FETCH_OK)
        return err_report(v, segment->err, segment->why.message) && !v->is_stale;
    order_check(v, segment);
    until_advance(v, &segment->segment);
    free(segment->content);
    v->last = segment->segment;
    v->last_has_checksum = segment->depth != SAMPLE_NAME;
    return true;
}

/* A missing segment may have been merged into a bundle (merge.h), and the segments of a damaged
 * bundle may still exist. In both cases the log is listed again, once per position. */
static bool log_verify(struct verify *v)
{
    struct catalog *c = v->options->catalog;
    bool ok = read_all(v, c->segment_count, segment_read, segment_take);
    while (v->is_stale) {
        v->is_stale = false;
        v->relisted_index = v->last.last.index;
        if (!catalog_log_list(c))
            return error_set(v->error, "%s", c->error->message);
        v->first = catalog_find(c, v->last.last.index + 1);
        v->first = v->first < c->segment_count ? v->first : 0;
        ok = read_all(v, c->segment_count - v->first, segment_read, segment_take);
    }
    return ok;
}

/* ---- the whole timeline ---- */

/* Returns the time of the oldest base backup from which the log reaches the newest change. */
static uint64_t since_ms(const struct verify *v)
{
    const struct catalog *c = v->catalog;
    for (size_t i = 0; i < c->base_count; i++)
        if (v->is_intact[i] && c->bases[i].pos.index >= v->from_index)
            return c->bases[i].wall_ms;
    return 0;
}

static uint64_t total_bytes(const struct sample *sample, const struct catalog *c)
{
    uint64_t total = 0;
    for (size_t i = 0; i < c->base_count; i++)
        total += sample_has_base(sample, &c->bases[i]) ? c->bases[i].file_bytes : 0;
    for (size_t i = 0; i < c->segment_count; i++)
        total += sample_of_log(sample, c, i) == SAMPLE_WHOLE ? c->segments[i].bytes : 0;
    return total;
}

bool verify_run(const struct verify_options *options, struct verify_result *ret_result,
                struct error *error)
{
    struct verify v = { .options = options,
                        .catalog = options->catalog,
                        .relisted_index = UINT64_MAX,
                        .error = error };
    const struct catalog *c = options->catalog;
    v.is_intact = calloc(c->base_count, sizeof *v.is_intact);
    bool ok = v.is_intact != NULL || error_set(error, "out of memory");
    v.total = total_bytes(&options->sample, c);
    if (error_is_set(&c->damaged))
        problem(&v, "%s", c->damaged.message);
    for (size_t i = 0; i < c->damaged_log_count; i++)
        problem(&v, "%s: the file is damaged", path_log(&c->timeline.id, c->damaged_log[i]).text);
    for (size_t i = 0; i < c->base_count && ok; i++) {
        ok = base_verify(&v, i);
        if (v.is_intact[i]) {
            v.until_index = v.base_index = c->bases[i].pos.index;
            v.result.until_ms = c->bases[i].wall_ms;
        }
    }
    ok = ok && log_verify(&v);
    if (ok)
        v.result.since_ms = since_ms(&v);
    free(v.is_intact);
    *ret_result = v.result;
    return ok;
}

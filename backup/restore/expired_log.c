#include "backup/restore/expired_log.h"

#include <stdlib.h>

#include "backup/format/series.h"
#include "backup/restore/merge.h"
#include "base/checksum.h"
#include "base/number.h"

enum { BATCH_FILES = 1 << 16 };

struct sweep {
    struct expired_log *log;
    struct catalog_segment *files; /* one batch, newest first */
    size_t count;
    uint64_t next_index;  /* at which the segment after the current one starts */
    bool is_at_boundary;  /* no valid header has been read since the last segment that is kept */
    uint64_t total_bytes; /* according to the previous sweep */
    size_t window;        /* its first base backup */
    struct error *error;
};

static bool is_kept(const struct sweep *s, uint64_t first_index, uint64_t last_index)
{
    return retention_keeps_log(s->log->bases, s->log->catalog->base_count, first_index, last_index);
}

static uint64_t key_of(struct path_log file)
{
    return file.last_index > 0 ? file.last_index : file.first_index;
}

/* Makes the next run look at the file again. */
static void floor_lower(struct sweep *s, struct path_log file)
{
    s->log->next_floor_index = min_u64(s->log->next_floor_index, key_of(file));
}

/* What is kept for something before the window cannot expire until expired_log_holds changes. */
static void kept_note(struct sweep *s, struct path_log file, uint64_t last_index)
{
    if (!retention_keeps_log(s->log->bases, s->window, file.first_index, last_index))
        floor_lower(s, file);
}

/* Returns the last entry of an expired segment, or 0 if it is kept.
 *
 * A segment appears to end where the next name starts, but names are not signed. The last readable
 * one before a part of the log that is kept is therefore checked against its own header. That
 * search ends where no segment could reach so far, since years of them may be unreadable. */
static uint64_t segment_judge(struct sweep *s, uint64_t first_index)
{
    const struct catalog *c = s->log->catalog;
    uint64_t last_index = s->next_index - 1;
    bool stays = first_index >= c->last.first_index || is_kept(s, first_index, first_index);
    bool is_unread = false;
    if (!stays && is_kept(s, first_index, first_index + SEGMENT_ENTRIES_MAX) &&
        (s->is_at_boundary || is_kept(s, first_index, last_index))) {
        struct segment head;
        struct error ignored;
        enum fetch_err err =
            fetch_segment_header(c->repository, &c->timeline.id, first_index, &head, &ignored);
        s->is_at_boundary = err != FETCH_OK;
        last_index = err == FETCH_OK ? head.last.index : last_index;
        is_unread = err == FETCH_FAILED;
        stays = is_unread || is_kept(s, first_index, last_index);
    }
    if (is_unread)
        floor_lower(s, (struct path_log){ first_index, 0 });
    else if (stays)
        kept_note(s, (struct path_log){ first_index, 0 }, last_index);
    s->is_at_boundary |= stays;
    s->next_index = first_index;
    return stays ? 0 : last_index;
}

/* The newest file is always kept, because the next one must continue it. */
static bool is_expired(struct sweep *s, struct path_log file)
{
    const struct expired_log *log = s->log;
    if (file.first_index <= log->kept_index)
        return false;
    if (file.last_index == 0) {
        file.last_index = segment_judge(s, file.first_index);
    } else if (file.last_index >= log->catalog->last.last.index ||
               is_kept(s, file.first_index, file.last_index)) {
        kept_note(s, file, file.last_index);
        return false;
    }
    for (size_t i = 1; i < log->catalog->base_count && file.last_index > log->bases[i - 1].index;
         i++) {
        if (file.first_index > log->bases[i].index)
            continue;
        if (log->remover != NULL && !log->follows_expired[i]) {
            floor_lower(s, (struct path_log){ file.first_index, 0 });
            return false;
        }
        log->follows_expired[i] = true;
    }
    return file.last_index > 0;
}

struct removal {
    enum repository_err err;
    struct error why;
};

static void file_remove(void *owner, struct repository *r, size_t number, void *item)
{
    const struct sweep *s = owner;
    struct removal *removal = item;
    removal->err =
        repository_remove(r, path_log(&s->log->catalog->timeline.id, s->files[number].file).text);
    if (removal->err != REPOSITORY_OK)
        repository_explain(r, &removal->why);
}

static void file_count(struct sweep *s, size_t number)
{
    s->log->files++;
    s->log->bytes += s->files[number].bytes;
}

static bool on_removed(void *owner, size_t number, void *item)
{
    struct sweep *s = owner;
    const struct removal *removal = item;
    if (removal->err == REPOSITORY_OK)
        file_count(s, number);
    else
        floor_lower(s, s->files[number].file);
    if (s->log->progress != NULL)
        s->log->progress(s->log->owner, s->log->bytes, s->total_bytes);
    s->log->locked += removal->err == REPOSITORY_E_LOCKED;
    return removal->err == REPOSITORY_OK || removal->err == REPOSITORY_E_LOCKED ||
           error_copy(s->error, &removal->why);
}

static bool batch_sweep(struct sweep *s)
{
    struct worker_pool_task task = {
        .item_bytes = sizeof(struct removal), .run = file_remove, .take = on_removed, .owner = s
    };
    for (size_t i = 0; i < s->count; i++)
        if (is_expired(s, s->files[i].file))
            s->files[task.count++] = s->files[i];
    if (s->log->remover != NULL)
        return worker_pool_run(s->log->remover, &task, s->error);
    for (size_t i = 0; i < task.count; i++) {
        file_count(s, i);
        floor_lower(s, s->files[i].file);
    }
    return true;
}

static bool on_name(void *owner, const struct repository_entry *entry)
{
    struct sweep *s = owner;
    struct path_log file = { 0 };
    if (path_parse_segment(entry->name, &file.first_index) || path_parse_bundle(entry->name, &file))
        s->files[s->count++] = (struct catalog_segment){ .file = file, .bytes = entry->bytes };
    return s->count < BATCH_FILES;
}

static bool dir_sweep(struct sweep *s, const char *dir, uint64_t ceiling, uint64_t duration_ms)
{
    const struct catalog *c = s->log->catalog;
    struct series_span span = { max_u64(s->log->floor_index, s->log->kept_index), ceiling,
                                duration_ms };
    do {
        s->count = 0;
        if (series_sweep(c->repository, path_dir(&c->timeline.id, dir).text, span, on_name, s) !=
            REPOSITORY_OK)
            return repository_explain(c->repository, s->error);
        if (s->count == 0)
            return true;
        span.ceiling = key_of(s->files[s->count - 1].file);
        if (!batch_sweep(s))
            return false;
    } while (s->count == BATCH_FILES && span.ceiling-- > 0);
    return true;
}

bool expired_log_sweep(struct expired_log *log, struct error *error)
{
    struct sweep s = { .log = log,
                       .files = malloc(BATCH_FILES * sizeof *s.files),
                       .next_index = UINT64_MAX,
                       .total_bytes = log->bytes,
                       .error = error };
    if (s.files == NULL)
        return error_set(error, "out of memory");
    while (log->bases[s.window].log_kept_until != UINT64_MAX)
        s.window++;
    uint64_t index = log->bases[s.window].index;
    log->files = log->locked = log->bytes = 0;
    log->next_floor_index = index;
    bool ok = dir_sweep(&s, "log", index + 1, log->duration_ms) &&
              dir_sweep(&s, "bundles", index, log->duration_ms / MERGE_FANOUT);
    free(s.files);
    return ok;
}

uint64_t expired_log_holds(const struct retention_base *bases, uint64_t kept_index, uint64_t index)
{
    uint64_t sum = kept_index;
    for (const struct retention_base *base = bases; base->index < index; base++) {
        if (base->log_kept_until > 0)
            sum = checksum_u64(checksum_u64(sum, base->index), base->log_kept_until);
        if (base->log_kept_until == UINT64_MAX) /* as for all later ones */
            break;
    }
    return sum;
}

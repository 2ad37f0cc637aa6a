#include "server/backup/stored.h"

#include <stdio.h>
#include <stdlib.h>

#include "server/backup/hour.h"
#include "storage/snapshot/format.h"

enum {
    /* An object up to this size is read in one go and authenticated afterwards. */
    UNVERIFIED_BYTES_MAX = 16 << 20,
    MANIFESTS_TRIED_MAX = 1024,
};

static enum stored_err repository_failed(const struct repository *r, enum repository_err err,
                                         char *detail)
{
    snprintf(detail, STORED_DETAIL_BYTES, "%s", repository_detail(r));
    if (err == REPOSITORY_E_TOO_LARGE)
        return STORED_DAMAGED;
    return err == REPOSITORY_E_ABSENT ? STORED_ABSENT : STORED_FAILED;
}

static enum stored_err judge(const char *name, enum sealed_err err, char *detail)
{
    if (err == SEALED_OK)
        return STORED_OK;
    snprintf(detail, STORED_DETAIL_BYTES, "%s: %s", name,
             err == SEALED_E_FOREIGN ? "it is not what its name says" : sealed_strerror(err));
    return err == SEALED_E_NOMEM ? STORED_FAILED : STORED_DAMAGED;
}

static bool line_is(const struct place_line *a, const struct place_line *b)
{
    return a->cluster_id == b->cluster_id && strcmp(a->name, b->name) == 0;
}

/* An object that was copied to another place is whole, but wrong there. */
static enum sealed_err segment_place_check(const struct segment *segment,
                                           const struct place_line *line, uint64_t first_index)
{
    bool is_it =
        line_is(&segment->line, line) && segment->first_index == first_index && !segment->is_tail;
    return is_it ? SEALED_OK : SEALED_E_FOREIGN;
}

static enum stored_err head_get(struct repository *r, const char *name, struct segment *ret_segment,
                                char *detail)
{
    uint8_t bytes[SEALED_FIRST_BYTES];
    struct repository_got got;
    enum repository_err failed = repository_get(r, name, 0, bytes, sizeof bytes, &got);
    if (failed != REPOSITORY_OK)
        return repository_failed(r, failed, detail);
    return judge(name, segment_head(repository_keys(r), slice_of(bytes, got.size), ret_segment),
                 detail);
}

enum stored_err stored_segment_head(struct repository *r, const struct place_line *line,
                                    uint64_t first_index, struct segment *ret_segment,
                                    char detail[STORED_DETAIL_BYTES])
{
    struct place_name name = place_segment(line, first_index);
    enum stored_err err = head_get(r, name.text, ret_segment, detail);
    return err != STORED_OK
               ? err
               : judge(name.text, segment_place_check(ret_segment, line, first_index), detail);
}

static enum stored_err object_get(struct repository *r, const char *name, size_t size_max,
                                  uint8_t **ret_bytes, size_t *ret_size, char *detail)
{
    enum repository_err err = repository_get_whole(r, name, size_max, ret_bytes, ret_size);
    return err == REPOSITORY_OK ? STORED_OK : repository_failed(r, err, detail);
}

/* A single entry may be huge, so the limit for a large segment comes from its signed header. */
static enum stored_err segment_get(struct repository *r, const char *name, uint8_t **ret_bytes,
                                   size_t *ret_size, char *detail)
{
    enum stored_err err = object_get(r, name, UNVERIFIED_BYTES_MAX, ret_bytes, ret_size, detail);
    if (err != STORED_DAMAGED)
        return err;
    struct segment head;
    err = head_get(r, name, &head, detail);
    if (err != STORED_OK)
        return err;
    if (head.entry_bytes > OBJECT_CONTENT_BYTES_MAX)
        return judge(name, SEALED_E_TOO_LARGE, detail);
    return object_get(r, name, OBJECT_STORED_BYTES(head.entry_bytes), ret_bytes, ret_size, detail);
}

static enum stored_err log_get(struct repository *r, const struct place_line *line,
                               struct place_log log, uint8_t **ret_bytes, size_t *ret_size,
                               char *detail)
{
    struct place_name name = place_log(line, log);
    return log.last_index > 0
               ? object_get(r, name.text, HOUR_FILE_BYTES_MAX, ret_bytes, ret_size, detail)
               : segment_get(r, name.text, ret_bytes, ret_size, detail);
}

/* The caller checks that it belongs under this name, and frees *ret_entries. */
static enum stored_err segment_read(struct repository *r, const char *name,
                                    struct segment *ret_segment, uint8_t **ret_entries,
                                    size_t *ret_size, char *detail)
{
    uint8_t *bytes;
    size_t size;
    enum stored_err failed = segment_get(r, name, &bytes, &size, detail);
    if (failed != STORED_OK)
        return failed;
    enum sealed_err err =
        segment_unpack(repository_keys(r), slice_of(bytes, size), OBJECT_CONTENT_BYTES_MAX,
                       ret_segment, ret_entries, ret_size);
    free(bytes);
    return judge(name, err, detail);
}

enum stored_err stored_segment(struct repository *r, const struct place_line *line,
                               uint64_t first_index, struct segment *ret_segment,
                               uint8_t **ret_entries, size_t *ret_size,
                               char detail[STORED_DETAIL_BYTES])
{
    struct place_name name = place_segment(line, first_index);
    enum stored_err err = segment_read(r, name.text, ret_segment, ret_entries, ret_size, detail);
    if (err != STORED_OK || segment_place_check(ret_segment, line, first_index) == SEALED_OK)
        return err;
    free(*ret_entries);
    return judge(name.text, SEALED_E_FOREIGN, detail);
}

static bool is_tail_of(const struct segment *segment, const struct place_line *line,
                       uint64_t number)
{
    return segment->is_tail && line_is(&segment->line, line) &&
           segment_tail_number(segment) == number;
}

enum stored_err stored_tail_head(struct repository *r, const struct place_line *line,
                                 uint64_t number, struct segment *ret_segment,
                                 char detail[STORED_DETAIL_BYTES])
{
    struct place_name name = place_note(line, "tail", number);
    enum stored_err err = head_get(r, name.text, ret_segment, detail);
    return err != STORED_OK || is_tail_of(ret_segment, line, number)
               ? err
               : judge(name.text, SEALED_E_FOREIGN, detail);
}

enum stored_err stored_tail(struct repository *r, const struct place_line *line, uint64_t number,
                            struct segment *ret_segment, uint8_t **ret_entries, size_t *ret_size,
                            char detail[STORED_DETAIL_BYTES])
{
    struct place_name name = place_note(line, "tail", number);
    enum stored_err err = segment_read(r, name.text, ret_segment, ret_entries, ret_size, detail);
    if (err != STORED_OK || is_tail_of(ret_segment, line, number))
        return err;
    free(*ret_entries);
    return judge(name.text, SEALED_E_FOREIGN, detail);
}

static enum sealed_err hour_place_check(const struct segment *all, const struct place_line *line,
                                        struct place_log log)
{
    return all->last.index == log.last_index ? segment_place_check(all, line, log.first_index)
                                             : SEALED_E_FOREIGN;
}

/* Reads a file of the log, and checks only its headers. */
static enum stored_err log_file_get(struct repository *r, const struct place_line *line,
                                    struct place_log log, struct segment *ret_segment,
                                    uint8_t **ret_bytes, size_t *ret_size,
                                    char detail[STORED_DETAIL_BYTES])
{
    struct place_name name = place_log(line, log);
    const struct backup_keys *keys = repository_keys(r);
    enum stored_err failed = log_get(r, line, log, ret_bytes, ret_size, detail);
    if (failed != STORED_OK)
        return failed;
    struct slice bytes = slice_of(*ret_bytes, *ret_size);
    enum sealed_err err = log.last_index == 0 ? segment_head(keys, bytes, ret_segment)
                                              : hour_head(keys, bytes, ret_segment);
    if (err == SEALED_OK)
        err = log.last_index == 0 ? segment_place_check(ret_segment, line, log.first_index)
                                  : hour_place_check(ret_segment, line, log);
    if (err != SEALED_OK)
        free(*ret_bytes);
    return judge(name.text, err, detail);
}

enum stored_err stored_log_file(struct repository *r, const struct place_line *line,
                                struct place_log log, struct segment *ret_segment,
                                uint8_t **ret_bytes, size_t *ret_size,
                                char detail[STORED_DETAIL_BYTES])
{
    uint8_t *entries;
    size_t size;
    enum stored_err failed = log_file_get(r, line, log, ret_segment, ret_bytes, ret_size, detail);
    if (failed != STORED_OK)
        return failed;
    const struct backup_keys *keys = repository_keys(r);
    struct slice bytes = slice_of(*ret_bytes, *ret_size);
    enum sealed_err err =
        log.last_index == 0
            ? segment_unpack(keys, bytes, OBJECT_CONTENT_BYTES_MAX, ret_segment, &entries, &size)
            : hour_unpack(keys, bytes, ret_segment, &entries, &size);
    free(err == SEALED_OK ? entries : *ret_bytes);
    failed = judge(place_log(line, log).text, err, detail);
    return err == SEALED_E_NO_KEY ? STORED_FAILED : failed;
}

enum stored_err stored_log_head(struct repository *r, const struct place_line *line,
                                struct place_log log, struct segment *ret_segment,
                                char detail[STORED_DETAIL_BYTES])
{
    uint8_t *bytes;
    size_t size;
    if (log.last_index == 0)
        return stored_segment_head(r, line, log.first_index, ret_segment, detail);
    enum stored_err err = log_file_get(r, line, log, ret_segment, &bytes, &size, detail);
    if (err == STORED_OK)
        free(bytes);
    return err;
}

enum stored_err stored_log(struct repository *r, const struct place_line *line,
                           struct place_log log, struct segment *ret_segment, uint8_t **ret_entries,
                           size_t *ret_size, char detail[STORED_DETAIL_BYTES])
{
    uint8_t *bytes;
    size_t size;
    struct place_name name = place_log(line, log);
    if (log.last_index == 0)
        return stored_segment(r, line, log.first_index, ret_segment, ret_entries, ret_size, detail);
    enum stored_err failed = log_get(r, line, log, &bytes, &size, detail);
    if (failed != STORED_OK)
        return failed;
    enum sealed_err err =
        hour_unpack(repository_keys(r), slice_of(bytes, size), ret_segment, ret_entries, ret_size);
    free(bytes);
    if (err == SEALED_OK) {
        err = hour_place_check(ret_segment, line, log);
        if (err != SEALED_OK)
            free(*ret_entries);
    }
    return judge(name.text, err, detail);
}

bool stored_log_salvage(struct repository *r, const struct place_line *line, struct place_log log,
                        struct segment *ret_segment, uint8_t **ret_entries, size_t *ret_size)
{
    uint8_t *bytes;
    size_t size;
    char detail[STORED_DETAIL_BYTES];
    if (log.last_index == 0 || log_get(r, line, log, &bytes, &size, detail) != STORED_OK)
        return false;
    bool ok =
        hour_salvage(repository_keys(r), slice_of(bytes, size), ret_segment, ret_entries, ret_size);
    free(bytes);
    if (ok && segment_place_check(ret_segment, line, log.first_index) != SEALED_OK) {
        free(*ret_entries);
        ok = false;
    }
    return ok;
}

enum stored_err stored_line(struct repository *r, const struct place_line *place,
                            struct line *ret_line, char detail[STORED_DETAIL_BYTES])
{
    uint8_t *bytes;
    size_t size;
    struct place_name name = place_line_object(place);
    enum stored_err failed = object_get(r, name.text, SEALED_FIRST_BYTES, &bytes, &size, detail);
    if (failed != STORED_OK)
        return failed;
    enum sealed_err err = line_unpack(repository_keys(r), slice_of(bytes, size), ret_line);
    free(bytes);
    if (err == SEALED_OK && !line_is(&ret_line->place, place))
        err = SEALED_E_FOREIGN;
    return judge(name.text, err, detail);
}

enum stored_err stored_base(struct repository *r, const struct place_line *line, uint64_t index,
                            struct base *ret_base, char detail[STORED_DETAIL_BYTES])
{
    uint8_t *bytes;
    size_t size;
    struct place_name name = place_base_manifest(line, index);
    enum stored_err failed = object_get(r, name.text, SEALED_FIRST_BYTES, &bytes, &size, detail);
    if (failed != STORED_OK)
        return failed;
    enum sealed_err err = base_manifest_unpack(repository_keys(r), slice_of(bytes, size), ret_base);
    free(bytes);
    if (err == SEALED_OK && (!line_is(&ret_base->line, line) || ret_base->pos.index != index))
        err = SEALED_E_FOREIGN;
    return judge(name.text, err, detail);
}

/* The highest indexes below a bound, in a ring. */
struct manifests {
    uint64_t below;
    uint64_t indexes[MANIFESTS_TRIED_MAX];
    size_t count;
};

static bool on_manifest_name(void *owner, const struct repository_entry *entry)
{
    struct manifests *m = owner;
    uint64_t index;
    if (place_read_base(entry->name, &index) && index < m->below)
        m->indexes[m->count++ % MANIFESTS_TRIED_MAX] = index;
    return true;
}

enum stored_err stored_base_newest(struct repository *r, const struct place_line *line,
                                   uint64_t below, struct base *ret_base,
                                   char detail[STORED_DETAIL_BYTES])
{
    struct manifests m = { .below = below };
    struct place_name folder = place_folder(line, "base");
    if (repository_list(r, folder.text, "", on_manifest_name, &m) != REPOSITORY_OK)
        return repository_failed(r, REPOSITORY_E_IO, detail);
    for (size_t tried = 0; tried < m.count; tried++) {
        if (tried == MANIFESTS_TRIED_MAX) {
            snprintf(detail, STORED_DETAIL_BYTES,
                     "the last %d manifests in %.200s are damaged or forged: remove them",
                     MANIFESTS_TRIED_MAX, folder.text);
            return STORED_FAILED;
        }
        uint64_t index = m.indexes[(m.count - 1 - tried) % MANIFESTS_TRIED_MAX];
        enum stored_err err = stored_base(r, line, index, ret_base, detail);
        if (err == STORED_OK || err == STORED_FAILED)
            return err;
    }
    snprintf(detail, STORED_DETAIL_BYTES, "%s has no valid manifest", folder.text);
    return STORED_ABSENT;
}

/* No file is larger than all files together, whose size is in the signed manifest. */
static size_t rows_bytes_max(const struct base *base)
{
    size_t limit = OBJECT_STORED_BYTES((size_t)BASE_FILE_BYTES + SNAPSHOT_CHUNK_BYTES_MAX);
    return base->file_bytes < limit ? (size_t)base->file_bytes : limit;
}

enum stored_err stored_base_rows(struct repository *r, const struct base *base, uint32_t number,
                                 uint8_t **ret_chunks, size_t *ret_size,
                                 char detail[STORED_DETAIL_BYTES])
{
    uint8_t *bytes;
    size_t size;
    struct place_name name = base_file_name(base, number);
    enum stored_err failed = object_get(r, name.text, rows_bytes_max(base), &bytes, &size, detail);
    if (failed != STORED_OK)
        return failed;
    enum sealed_err err = base_rows_unpack(repository_keys(r), slice_of(bytes, size), base, number,
                                           ret_chunks, ret_size);
    free(bytes);
    return judge(name.text, err, detail);
}

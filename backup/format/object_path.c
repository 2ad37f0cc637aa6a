#include "backup/format/object_path.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include "backup/format/series.h"
#include "base/assert.h"

#define CLUSTER "%016" PRIx64
#define NUMBER  "%020" PRIu64
#define RECORDS "timelines"
#define DAMAGE  "damage"

enum { CLUSTER_DIGITS = 16, NUMBER_DIGITS = 20, RECORD_DIGITS = 8 };

PRINTF_FORMAT(1, 2) static struct object_path name_of(const char *format, ...)
{
    struct object_path name;
    va_list arguments;
    va_start(arguments, format);
    int size = vsnprintf(name.text, sizeof name.text, format, arguments);
    va_end(arguments);
    ASSERT(size > 0 && (size_t)size < sizeof name.text);
    return name;
}

bool timeline_id_of(uint64_t cluster_id, const char *name, struct timeline_id *ret_timeline)
{
    size_t size = strlen(name);
    if (size > TIMELINE_NAME_BYTES_MAX)
        return false;
    ret_timeline->cluster_id = cluster_id;
    memcpy(ret_timeline->name, name, size + 1);
    return true;
}

struct timeline_text timeline_id_text(const struct timeline_id *timeline)
{
    struct timeline_text text;
    int size =
        snprintf(text.text, sizeof text.text, CLUSTER "/%s", timeline->cluster_id, timeline->name);
    ASSERT(size > 0 && (size_t)size < sizeof text.text);
    return text;
}

struct object_path path_dir(const struct timeline_id *timeline, const char *dir)
{
    return name_of(CLUSTER "/%s/%s%s", timeline->cluster_id, timeline->name, dir,
                   dir[0] != '\0' ? "/" : "");
}

struct object_path path_cluster(uint64_t cluster_id)
{
    return name_of(CLUSTER "/", cluster_id);
}

struct object_path path_after_timelines(uint64_t cluster_id, uint32_t number)
{
    return name_of(CLUSTER "/%0*" PRIu32 "_", cluster_id, RECORD_DIGITS, number);
}

struct object_path path_records(uint64_t cluster_id)
{
    return name_of(CLUSTER "/" RECORDS "/", cluster_id);
}

struct object_path path_record(uint64_t cluster_id, uint32_t number)
{
    return name_of(CLUSTER "/" RECORDS "/%0*" PRIu32 "-%0*" PRIu32, cluster_id, RECORD_DIGITS,
                   TIMELINE_NUMBER_MAX - number, RECORD_DIGITS, number);
}

struct object_path path_damage_dir(uint64_t cluster_id)
{
    return name_of(CLUSTER "/" DAMAGE "/", cluster_id);
}

struct object_path path_damage(uint64_t cluster_id, uint64_t version)
{
    return name_of(CLUSTER "/" DAMAGE "/%s" NUMBER, cluster_id, series_key(version).text, version);
}

struct object_path path_timeline_object(const struct timeline_id *timeline)
{
    if (timeline_number(timeline) > 0)
        return path_record(timeline->cluster_id, timeline_number(timeline));
    return name_of(CLUSTER "/%s/timeline", timeline->cluster_id, timeline->name);
}

struct object_path path_segment(const struct timeline_id *timeline, uint64_t first_index)
{
    return name_of(CLUSTER "/%s/log/%s" NUMBER ".seg", timeline->cluster_id, timeline->name,
                   series_key(first_index).text, first_index);
}

struct object_path path_log(const struct timeline_id *timeline, struct path_log log)
{
    return log.last_index == 0
               ? path_segment(timeline, log.first_index)
               : name_of(CLUSTER "/%s/bundles/%s" NUMBER "-" NUMBER ".tar", timeline->cluster_id,
                         timeline->name, series_key(log.last_index).text, log.first_index,
                         log.last_index);
}

struct object_path path_base_file(const struct timeline_id *timeline, uint64_t index,
                                  const char *file)
{
    return name_of(CLUSTER "/%s/base/%s" NUMBER "/%s", timeline->cluster_id, timeline->name,
                   series_key(index).text, index, file);
}

struct object_path path_base_manifest(const struct timeline_id *timeline, uint64_t index)
{
    return path_base_file(timeline, index, "manifest");
}

struct object_path path_restore_point(const struct timeline_id *timeline, const char *name)
{
    return name_of(CLUSTER "/%s/restore-points/%s", timeline->cluster_id, timeline->name, name);
}

struct object_path path_verification(const struct timeline_id *timeline, uint64_t wall_ms)
{
    return path_numbered(timeline, "verifications", wall_ms);
}

struct object_path path_numbered(const struct timeline_id *timeline, const char *dir, uint64_t n)
{
    return name_of(CLUSTER "/%s/%s/%s" NUMBER, timeline->cluster_id, timeline->name, dir,
                   series_key(n).text, n);
}

/* ---- parsing ---- */

/* Parses exactly `digits` digits followed by `end`. Returns the rest, or NULL on a mismatch. */
static const char *number_read(const char *at, size_t digits, int radix, const char *end,
                               uint64_t *ret_number)
{
    static const char all[] = "0123456789abcdef";
    char text[NUMBER_DIGITS + 1];
    for (size_t i = 0; i < digits; i++) {
        const char *digit = at[i] != '\0' ? strchr(all, at[i]) : NULL;
        if (digit == NULL || digit - all >= radix)
            return NULL;
    }
    memcpy(text, at, digits);
    text[digits] = '\0';
    *ret_number = strtoull(text, NULL, radix);
    size_t end_bytes = strlen(end);
    return strncmp(at + digits, end, end_bytes) == 0 ? at + digits + end_bytes : NULL;
}

/* Returns the text after the timeline ID, or NULL. */
static const char *timeline_read(const char *name, struct timeline_id *ret_timeline)
{
    const char *at = number_read(name, CLUSTER_DIGITS, 16, "/", &ret_timeline->cluster_id);
    size_t size = at != NULL ? strcspn(at, "/") : 0;
    if (size == 0 || size > TIMELINE_NAME_BYTES_MAX)
        return NULL;
    memcpy(ret_timeline->name, at, size);
    ret_timeline->name[size] = '\0';
    bool is_reserved =
        strcmp(ret_timeline->name, RECORDS) == 0 || strcmp(ret_timeline->name, DAMAGE) == 0;
    return is_reserved ? NULL : at + size;
}

uint32_t timeline_number(const struct timeline_id *timeline)
{
    uint64_t number;
    return number_read(timeline->name, RECORD_DIGITS, 10, "-", &number) ? (uint32_t)number : 0;
}

bool path_parse_cluster(const char *dir, uint64_t *ret_cluster_id)
{
    const char *end = number_read(dir, CLUSTER_DIGITS, 16, "/", ret_cluster_id);
    return end != NULL && *end == '\0';
}

bool timeline_id_parse(const char *text, struct timeline_id *ret_timeline)
{
    const char *end = timeline_read(text, ret_timeline);
    return end != NULL && *end == '\0';
}

bool path_parse_timeline(const char *name, struct timeline_id *ret_timeline)
{
    const char *end = timeline_read(name, ret_timeline);
    return end != NULL && *end == '/';
}

/* Returns the text after the directory and the sort key, or NULL. */
static const char *after_dir(const char *name, const char *dir, struct timeline_id *ret_timeline)
{
    const char *at = timeline_read(name, ret_timeline);
    size_t size = strlen(dir);
    uint64_t number;
    return at != NULL && strncmp(at, dir, size) == 0 && series_key_parse(at + size, &number)
               ? at + size + SERIES_KEY_BYTES
               : NULL;
}

/* Every parser ends with this comparison, so no two names stand for the same object. */
static bool is_canonical(const char *name, struct object_path formatted)
{
    return strcmp(name, formatted.text) == 0;
}

bool path_parse_segment(const char *name, uint64_t *ret_first_index)
{
    struct timeline_id timeline;
    const char *at = after_dir(name, "/log/", &timeline);
    at = at != NULL ? number_read(at, NUMBER_DIGITS, 10, ".seg", ret_first_index) : NULL;
    return at != NULL && is_canonical(name, path_segment(&timeline, *ret_first_index));
}

bool path_parse_bundle(const char *name, struct path_log *ret_log)
{
    struct timeline_id timeline;
    const char *at = after_dir(name, "/bundles/", &timeline);
    at = at != NULL ? number_read(at, NUMBER_DIGITS, 10, "-", &ret_log->first_index) : NULL;
    at = at != NULL ? number_read(at, NUMBER_DIGITS, 10, ".tar", &ret_log->last_index) : NULL;
    return at != NULL && ret_log->last_index >= ret_log->first_index &&
           is_canonical(name, path_log(&timeline, *ret_log));
}

bool path_parse_base_file(const char *name, uint64_t *ret_index)
{
    struct timeline_id timeline;
    const char *at = after_dir(name, "/base/", &timeline);
    at = at != NULL ? number_read(at, NUMBER_DIGITS, 10, "/", ret_index) : NULL;
    return at != NULL && strlen(name) < REPOSITORY_NAME_BYTES_MAX &&
           is_canonical(name, path_base_file(&timeline, *ret_index, strrchr(name, '/') + 1));
}

bool path_parse_base(const char *name, uint64_t *ret_index)
{
    struct timeline_id timeline;
    return path_parse_timeline(name, &timeline) && path_parse_base_file(name, ret_index) &&
           is_canonical(name, path_base_manifest(&timeline, *ret_index));
}

bool path_parse_record(const char *name, uint32_t *ret_number)
{
    uint64_t cluster_id, number = 0;
    const char *at = number_read(name, CLUSTER_DIGITS, 16, "/" RECORDS "/", &cluster_id);
    at = at != NULL ? number_read(at, RECORD_DIGITS, 10, "-", &number) : NULL;
    at = at != NULL ? number_read(at, RECORD_DIGITS, 10, "", &number) : NULL;
    *ret_number = (uint32_t)number;
    return at != NULL && number > 0 && is_canonical(name, path_record(cluster_id, *ret_number));
}

bool path_parse_damage(const char *name, uint64_t *ret_version)
{
    uint64_t cluster_id;
    const char *at = number_read(name, CLUSTER_DIGITS, 16, "/" DAMAGE "/", &cluster_id);
    return at != NULL && series_key_parse(at, ret_version) &&
           is_canonical(name, path_damage(cluster_id, *ret_version));
}

bool path_parse_numbered(const char *name, const char *dir, uint64_t *ret_number)
{
    struct timeline_id timeline;
    const char *at = after_dir(name, name_of("/%s/", dir).text, &timeline);
    at = at != NULL ? number_read(at, NUMBER_DIGITS, 10, "", ret_number) : NULL;
    return at != NULL && *ret_number <= INT64_MAX &&
           is_canonical(name, path_numbered(&timeline, dir, *ret_number));
}

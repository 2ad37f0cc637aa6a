#include "server/backup/place.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/assert.h"

#define CLUSTER "%016" PRIx64
#define NUMBER  "%020" PRIu64

enum { CLUSTER_DIGITS = 16, NUMBER_DIGITS = 20, CLAIM_DIGITS = 4 };

__attribute__((format(printf, 1, 2))) static struct place_name name_of(const char *format, ...)
{
    struct place_name name;
    va_list arguments;
    va_start(arguments, format);
    int size = vsnprintf(name.text, sizeof name.text, format, arguments);
    va_end(arguments);
    ASSERT(size > 0 && (size_t)size < sizeof name.text);
    return name;
}

bool place_line_of(uint64_t cluster_id, const char *name, struct place_line *ret_line)
{
    size_t size = strlen(name);
    if (size > PLACE_LINE_BYTES_MAX)
        return false;
    ret_line->cluster_id = cluster_id;
    memcpy(ret_line->name, name, size + 1);
    return true;
}

struct place_text place_line_text(const struct place_line *line)
{
    struct place_text text;
    int size = snprintf(text.text, sizeof text.text, CLUSTER "/%s", line->cluster_id, line->name);
    ASSERT(size > 0 && (size_t)size < sizeof text.text);
    return text;
}

struct place_name place_folder(const struct place_line *line, const char *folder)
{
    return name_of(CLUSTER "/%s/%s%s", line->cluster_id, line->name, folder,
                   folder[0] != '\0' ? "/" : "");
}

struct place_name place_line_object(const struct place_line *line)
{
    return name_of(CLUSTER "/%s/line", line->cluster_id, line->name);
}

struct place_name place_segment(const struct place_line *line, uint64_t first_index)
{
    return name_of(CLUSTER "/%s/log/" NUMBER ".seg", line->cluster_id, line->name, first_index);
}

struct place_name place_log(const struct place_line *line, struct place_log log)
{
    return log.last_index == 0
               ? place_segment(line, log.first_index)
               : name_of(CLUSTER "/%s/hours/" NUMBER "-" NUMBER ".tar", line->cluster_id,
                         line->name, log.first_index, log.last_index);
}

struct place_name place_base_file(const struct place_line *line, uint64_t index, const char *file)
{
    return name_of(CLUSTER "/%s/base/" NUMBER "/%s", line->cluster_id, line->name, index, file);
}

struct place_name place_base_manifest(const struct place_line *line, uint64_t index)
{
    return place_base_file(line, index, "manifest");
}

struct place_name place_mark(const struct place_line *line, const char *name)
{
    return name_of(CLUSTER "/%s/mark/%s", line->cluster_id, line->name, name);
}

struct place_name place_proof(const struct place_line *line, uint64_t wall_ms)
{
    return name_of(CLUSTER "/%s/proof/" NUMBER, line->cluster_id, line->name, wall_ms);
}

struct place_name place_note(const struct place_line *line, const char *note, uint64_t number)
{
    return name_of(CLUSTER "/%s/%s/" NUMBER, line->cluster_id, line->name, note, number);
}

struct place_name place_claim(const struct place_line *line, uint32_t number)
{
    return name_of(CLUSTER "/%s/claim/%0*" PRIu32, line->cluster_id, line->name, CLAIM_DIGITS,
                   number);
}

/* ---- reading ---- */

/* Reads a number of exactly this many digits that `end` follows. NULL: there is none. */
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

/* Returns what follows the line. */
static const char *line_read(const char *name, struct place_line *ret_line)
{
    const char *at = number_read(name, CLUSTER_DIGITS, 16, "/", &ret_line->cluster_id);
    size_t size = at != NULL ? strcspn(at, "/") : 0;
    if (size == 0 || size > PLACE_LINE_BYTES_MAX)
        return NULL;
    memcpy(ret_line->name, at, size);
    ret_line->name[size] = '\0';
    return at + size;
}

bool place_read_cluster(const char *folder, uint64_t *ret_cluster_id)
{
    const char *end = number_read(folder, CLUSTER_DIGITS, 16, "/", ret_cluster_id);
    return end != NULL && *end == '\0';
}

bool place_parse_line(const char *text, struct place_line *ret_line)
{
    const char *end = line_read(text, ret_line);
    return end != NULL && *end == '\0';
}

bool place_read_line(const char *name, struct place_line *ret_line)
{
    const char *end = line_read(name, ret_line);
    return end != NULL && *end == '/';
}

static const char *after_folder(const char *name, const char *folder, struct place_line *ret_line)
{
    const char *at = line_read(name, ret_line);
    size_t size = strlen(folder);
    return at != NULL && strncmp(at, folder, size) == 0 ? at + size : NULL;
}

/* Every parser ends with this comparison, so no two names stand for the same object. */
static bool is_canonical(const char *name, struct place_name formatted)
{
    return strcmp(name, formatted.text) == 0;
}

bool place_read_segment(const char *name, uint64_t *ret_first_index)
{
    struct place_line line;
    const char *at = after_folder(name, "/log/", &line);
    at = at != NULL ? number_read(at, NUMBER_DIGITS, 10, ".seg", ret_first_index) : NULL;
    return at != NULL && is_canonical(name, place_segment(&line, *ret_first_index));
}

bool place_read_hour(const char *name, struct place_log *ret_log)
{
    struct place_line line;
    const char *at = after_folder(name, "/hours/", &line);
    at = at != NULL ? number_read(at, NUMBER_DIGITS, 10, "-", &ret_log->first_index) : NULL;
    at = at != NULL ? number_read(at, NUMBER_DIGITS, 10, ".tar", &ret_log->last_index) : NULL;
    return at != NULL && ret_log->last_index >= ret_log->first_index &&
           is_canonical(name, place_log(&line, *ret_log));
}

bool place_read_base_file(const char *name, uint64_t *ret_index)
{
    struct place_line line;
    const char *at = after_folder(name, "/base/", &line);
    at = at != NULL ? number_read(at, NUMBER_DIGITS, 10, "/", ret_index) : NULL;
    return at != NULL && strlen(name) < REPOSITORY_NAME_BYTES_MAX &&
           is_canonical(name, place_base_file(&line, *ret_index, strrchr(name, '/') + 1));
}

bool place_read_base(const char *name, uint64_t *ret_index)
{
    struct place_line line;
    return place_read_line(name, &line) && place_read_base_file(name, ret_index) &&
           is_canonical(name, place_base_manifest(&line, *ret_index));
}

bool place_read_claim(const char *name, uint32_t *ret_number)
{
    struct place_line line;
    uint64_t number = 0;
    const char *at = after_folder(name, "/claim/", &line);
    at = at != NULL ? number_read(at, CLAIM_DIGITS, 10, "", &number) : NULL;
    *ret_number = (uint32_t)number;
    return at != NULL && is_canonical(name, place_claim(&line, *ret_number));
}

bool place_read_numbered(const char *name, const char *folder, uint64_t *ret_number)
{
    struct place_line line;
    const char *at = after_folder(name, name_of("/%s/", folder).text, &line);
    at = at != NULL ? number_read(at, NUMBER_DIGITS, 10, "", ret_number) : NULL;
    return at != NULL && *ret_number <= INT64_MAX &&
           is_canonical(name, place_note(&line, folder, *ret_number));
}

/* Maps the names of 1.0.0-rc.1's objects to today's (backup/format/object_path.h), which differ by
 * their sort keys. A name that does not have exactly the old form is RC1_OTHER. */
#include <inttypes.h>
#include <stdlib.h>

#include "tools/ctl/convert/object.h"

#define WITNESS_DIR "witness/"

constexpr size_t ID_DIGITS = 16;
constexpr size_t RECORD_DIGITS = 8;
constexpr size_t NUMBER_DIGITS = 20;

/* Consumes the text if `*at` begins with it. */
static bool text_take(const char **at, const char *text)
{
    bool matches = text_has_prefix(*at, text);
    *at += matches ? strlen(text) : 0;
    return matches;
}

/* Consumes exactly so many digits; only an ID is hexadecimal. */
static bool number_take(const char **at, size_t digits, uint64_t *ret_number)
{
    bool is_id = digits == ID_DIGITS;
    if (strspn(*at, is_id ? "0123456789abcdef" : "0123456789") != digits)
        return false;
    *ret_number = strtoull(*at, nullptr, is_id ? 16 : 10);
    *at += digits;
    return true;
}

static enum rc1_kind numbered_parse(const struct timeline_id *timeline, const char *dir,
                                    const char *at, struct rc1_name *name)
{
    struct path_log log = {};
    if (!number_take(&at, NUMBER_DIGITS, &log.first_index))
        return RC1_OTHER;
    if (strcmp(dir, "log") == 0) {
        name->converted = path_log(timeline, log);
        return strcmp(at, ".seg") == 0 ? RC1_SEGMENT : RC1_OTHER;
    }
    if (strcmp(dir, "bundles") == 0) {
        bool is_valid = text_take(&at, "-") && number_take(&at, NUMBER_DIGITS, &log.last_index) &&
                        strcmp(at, ".tar") == 0;
        name->converted = path_log(timeline, log);
        return is_valid ? RC1_BUNDLE : RC1_OTHER;
    }
    if (strcmp(dir, "base") == 0) {
        name->converted = path_base_manifest(timeline, log.first_index);
        return strcmp(at, "/manifest") == 0 ? RC1_BASE : RC1_OTHER;
    }
    name->converted = path_numbered(timeline, dir, log.first_index);
    if (at[0] != '\0')
        return RC1_OTHER;
    if (strcmp(dir, "heartbeats") == 0)
        return RC1_HEARTBEAT;
    if (strcmp(dir, "demoted") == 0)
        return RC1_HEADER;
    return strcmp(dir, "tail") == 0 ? RC1_SEGMENT : RC1_TEXT;
}

static enum rc1_kind archive_parse(const char *at, struct rc1_name *name)
{
    struct timeline_id timeline;
    char dir[32];
    if (text_take(&at, "timelines/")) {
        if (!number_take(&at, RECORD_DIGITS, &name->number) || at[0] != '\0' || name->number == 0)
            return RC1_OTHER;
        name->converted = path_record(name->id, (uint32_t)name->number);
        return RC1_RECORD;
    }
    if (!path_parse_timeline(name->old.text, &timeline))
        return RC1_OTHER;
    at += strlen(timeline.name) + 1;
    if (strcmp(at, "timeline") == 0 || text_has_prefix(at, "restore-points/"))
        return RC1_HEADER;
    size_t size = strcspn(at, "/");
    if (size == 0 || size >= sizeof dir || at[size] != '/')
        return RC1_OTHER;
    slice_copy_text(dir, slice_of(at, size));
    return numbered_parse(&timeline, dir, at + size + 1, name);
}

static enum rc1_kind witness_parse(const char *at, struct rc1_name *name)
{
    if (text_has_prefix(at, "clusters/")) /* a member's registration */
        return RC1_TEXT;
    bool is_record = number_take(&at, ID_DIGITS, &name->id) && text_take(&at, "/") &&
                     number_take(&at, NUMBER_DIGITS, &name->number) && at[0] == '\0';
    return is_record ? RC1_WITNESS : RC1_OTHER;
}

struct rc1_name rc1_name_parse(const char *text)
{
    struct rc1_name name = {};
    snprintf(name.old.text, sizeof name.old.text, "%s", text);
    name.converted = name.old;
    if (text_take(&text, WITNESS_DIR))
        name.kind = witness_parse(text, &name);
    else if (number_take(&text, ID_DIGITS, &name.id) && text_take(&text, "/"))
        name.kind = archive_parse(text, &name);
    return name;
}

struct rc1_name rc1_name_of_record(uint64_t cluster_id, uint64_t number)
{
    struct object_path path;
    snprintf(path.text, sizeof path.text, "%016" PRIx64 "/timelines/%08" PRIu64, cluster_id,
             number);
    return rc1_name_parse(path.text);
}

struct rc1_name rc1_name_of_witness(uint64_t id, uint64_t number)
{
    struct object_path path;
    snprintf(path.text, sizeof path.text, WITNESS_DIR "%016" PRIx64 "/%020" PRIu64, id, number);
    return rc1_name_parse(path.text);
}

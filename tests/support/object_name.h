/* object_name.h: the names of archive objects, in a form that is easier to match. */
#ifndef TESTS_SUPPORT_OBJECT_NAME_H
#define TESTS_SUPPORT_OBJECT_NAME_H

#include "backup/format/object_path.h"
#include "backup/format/series.h"

/* Returns the name without its sort key. Such names sort from the oldest to the newest. */
static inline struct object_path path_without_key(const char *name)
{
    static const char records[] = "/timelines/";
    struct object_path plain;
    uint64_t number;
    uint32_t record;
    memcpy(plain.text, name, strlen(name) + 1);
    for (char *at = plain.text; (at = strchr(at, '/')) != NULL;) {
        size_t size = 0;
        if (strncmp(at, records, strlen(records)) == 0 && path_parse_record(name, &record)) {
            at += strlen(records);
            size = strcspn(at, "-") + 1;
        } else if (series_key_parse(++at, &number)) {
            size = SERIES_KEY_BYTES;
        }
        memmove(at, at + size, strlen(at + size) + 1);
    }
    return plain;
}

#endif

#include "backup/format/meta.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

enum { TEXT_BYTES = 24 };

struct newest {
    const char *key;
    uint64_t number;
};

static bool on_name(void *owner, const struct repository_entry *entry)
{
    struct newest *newest = owner;
    uint64_t number;
    if (path_parse_numbered(entry->name, newest->key, &number))
        newest->number = number;
    return newest->number == 0;
}

enum repository_err meta_read(struct repository *r, const struct timeline_id *timeline,
                              const char *key, uint64_t *value)
{
    char *end, text[TEXT_BYTES] = "";
    struct repository_got got;
    struct newest last = { .key = key };
    enum repository_err err = repository_list(r, path_dir(timeline, key).text, "", on_name, &last);
    if (err != REPOSITORY_OK || last.number == 0)
        return err;
    err = repository_get(r, path_numbered(timeline, key, last.number).text, 0, (uint8_t *)text,
                         sizeof text - 1, &got);
    uint64_t number = strtoull(text, &end, 10);
    if (err == REPOSITORY_OK && end > text && *end == '\n')
        *value = number;
    return err;
}

enum repository_err meta_write(struct repository *r, const struct timeline_id *timeline,
                               const char *key, uint64_t value)
{
    char text[TEXT_BYTES];
    struct newest last = { .key = key };
    enum repository_err err = repository_list(r, path_dir(timeline, key).text, "", on_name, &last);
    if (err != REPOSITORY_OK)
        return err;
    snprintf(text, sizeof text, "%" PRIu64 "\n", value);
    return repository_create(r, path_numbered(timeline, key, last.number + 1).text,
                             slice_of_text(text));
}

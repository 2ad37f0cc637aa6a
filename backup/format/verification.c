#include "backup/format/verification.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

enum { NUMBER_BYTES_MAX = 24, DRILL_SEARCH_RECORDS = 2000 };

enum repository_err verification_put(struct repository *r, const struct timeline_id *timeline,
                                     uint64_t wall_ms, uint64_t restore_ms)
{
    char text[NUMBER_BYTES_MAX] = "";
    if (restore_ms > 0)
        snprintf(text, sizeof text, "%" PRIu64 "\n", restore_ms);
    return repository_create(r, path_verification(timeline, wall_ms).text, slice_of_text(text));
}

enum repository_err verification_read(struct repository *r, const struct timeline_id *timeline,
                                      uint64_t wall_ms, uint64_t *ret_restore_ms)
{
    char text[NUMBER_BYTES_MAX] = "";
    struct repository_got got;
    enum repository_err err = repository_get(r, path_verification(timeline, wall_ms).text, 0,
                                             (uint8_t *)text, sizeof text - 1, &got);
    *ret_restore_ms = strtoull(text, NULL, 10);
    return err;
}

static bool on_name(void *owner, const struct repository_entry *entry)
{
    uint64_t *newest_ms = owner;
    uint64_t wall_ms;
    if (path_parse_numbered(entry->name, "verifications", &wall_ms))
        *newest_ms = wall_ms;
    return *newest_ms == 0;
}

enum repository_err verification_find(struct repository *r, const struct timeline_id *timeline,
                                      uint64_t *ret_wall_ms)
{
    *ret_wall_ms = 0;
    return repository_list_first(r, path_dir(timeline, "verifications").text, 1, on_name,
                                 ret_wall_ms);
}

struct drill_search {
    uint64_t *wall_ms;
    size_t records;
};

static bool on_drill_name(void *owner, const struct repository_entry *entry)
{
    struct drill_search *search = owner;
    return (entry->bytes == 0 || on_name(search->wall_ms, entry)) &&
           ++search->records < DRILL_SEARCH_RECORDS;
}

enum repository_err verification_find_drill(struct repository *r,
                                            const struct timeline_id *timeline,
                                            uint64_t *ret_wall_ms)
{
    *ret_wall_ms = 0;
    return repository_list(r, path_dir(timeline, "verifications").text, "", on_drill_name,
                           &(struct drill_search){ .wall_ms = ret_wall_ms });
}

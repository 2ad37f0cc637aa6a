#include "backup/format/meta.h"

#include <inttypes.h>
#include <stdlib.h>

#include "backup/format/retention.h"
#include "backup/format/timelines.h"
#include "base/buffer.h"
#include "base/number.h"

enum { TEXT_BYTES = 24 * META_VALUES_MAX };

static bool on_name(void *owner, const struct repository_entry *entry)
{
    struct meta *meta = owner;
    uint64_t number;
    if (path_parse_numbered(entry->name, meta->key, &number))
        meta->version = number;
    return meta->version == 0;
}

static enum repository_err version_find(struct repository *r, const struct timeline_id *timeline,
                                        struct meta *meta)
{
    meta->version = 0;
    return repository_list_first(r, path_dir(timeline, meta->key).text, 1, on_name, meta);
}

static enum repository_err own_load(struct repository *r, const struct timeline_id *timeline,
                                    struct meta *meta)
{
    char text[TEXT_BYTES] = "", *at = text, *end;
    struct repository_got got;
    enum repository_err err = version_find(r, timeline, meta);
    if (err != REPOSITORY_OK || meta->version == 0)
        return err;
    err = repository_get(r, path_numbered(timeline, meta->key, meta->version).text, 0,
                         (uint8_t *)text, sizeof text - 1, &got);
    for (size_t i = 0; err == REPOSITORY_OK && i < meta->count; i++, at = end) {
        uint64_t number = strtoull(at, &end, 10);
        if (end == at || (*end != ' ' && *end != '\n'))
            break;
        meta->values[i] = number;
    }
    return err;
}

/* Predecessors are found by name, because their records may be damaged or in cold storage. */
enum repository_err meta_load(struct repository *r, const struct timeline_id *timeline,
                              uint32_t predecessors, struct meta *meta)
{
    enum repository_err err = own_load(r, timeline, meta);
    struct timeline_dirs dirs;
    struct error ignored;
    if (err != REPOSITORY_OK || meta->version > 0 || predecessors == 0)
        return err;
    if (!timelines_dirs_list(r, &dirs, &ignored))
        err = REPOSITORY_E_IO;
    for (size_t i = dirs.count;
         i-- > 0 && err == REPOSITORY_OK && meta->version == 0 && predecessors > 0;) {
        if (dirs.items[i].cluster_id != timeline->cluster_id ||
            timeline_number(&dirs.items[i]) >= timeline_number(timeline))
            continue;
        err = own_load(r, &dirs.items[i], meta);
        predecessors--;
    }
    free(dirs.items);
    meta->version = 0;
    return err;
}

enum repository_err meta_store(struct repository *r, const struct timeline_id *timeline,
                               struct meta *meta)
{
    char text[TEXT_BYTES];
    struct buffer line = buffer_text(text, sizeof text);
    for (size_t i = 0; i < meta->count; i++)
        buffer_add_format(&line, "%" PRIu64 "%c", meta->values[i],
                          i + 1 < meta->count ? ' ' : '\n');
    enum repository_err err = repository_create(
        r, path_numbered(timeline, meta->key, meta->version + 1).text, slice_of_text(text));
    meta->version += err == REPOSITORY_OK;
    return err;
}

uint64_t meta_prune_due_ms(struct repository *r, const struct timeline_record *timeline)
{
    struct meta last = { META_PRUNED, 2, .values = { 0, RETENTION_DEFAULT.window_ms } };
    enum repository_err err = own_load(r, &timeline->id, &last);
    return err == REPOSITORY_OK || err == REPOSITORY_E_COLD
               ? max_u64(last.values[PRUNED_WALL_MS],
                         timeline->began_ms + last.values[PRUNED_WINDOW_MS])
               : 0;
}

enum repository_err meta_read(struct repository *r, const struct timeline_id *timeline,
                              const char *key, uint64_t *value)
{
    struct meta meta = { key, 1, .values = { *value } };
    enum repository_err err = own_load(r, timeline, &meta);
    *value = meta.values[0];
    return err;
}

enum repository_err meta_write(struct repository *r, const struct timeline_id *timeline,
                               const char *key, uint64_t value)
{
    struct meta meta = { key, 1, .values = { value } };
    enum repository_err err = version_find(r, timeline, &meta);
    return err == REPOSITORY_OK ? meta_store(r, timeline, &meta) : err;
}

#include "backup/format/bundle.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "backup/format/tar.h"

/* ---- writing ---- */

bool bundle_fits(const struct bundle *bundle, const struct segment *segment)
{
    uint64_t added = OBJECT_STORED_BYTES(segment->entry_bytes) + 4 * TAR_BLOCK_BYTES;
    return bundle->count == 0 ||
           (segment_continues(segment, &bundle->all) &&
            bundle->file.size + added <= BUNDLE_FILE_BYTES_MAX &&
            bundle->all.entry_bytes + segment->entry_bytes <= BUNDLE_ENTRY_BYTES_MAX);
}

static bool part_add(struct bundle *bundle, uint64_t first_index, struct slice object)
{
    char name[TAR_NAME_BYTES_MAX];
    snprintf(name, sizeof name, "%020" PRIu64 ".seg", first_index);
    if (bundle->file.data == NULL)
        bundle->file = buffer_growable(BUFFER_UNCAPPED); /* bundle_fits bounds it */
    return tar_add(&bundle->file, name, object);
}

static void header_add(struct bundle *bundle, const struct segment *segment)
{
    if (bundle->count++ == 0)
        bundle->all = *segment;
    else
        segment_join(&bundle->all, segment);
}

bool bundle_add(struct bundle *bundle, const struct segment *segment, struct slice object)
{
    header_add(bundle, segment);
    return part_add(bundle, segment->first_index, object);
}

bool bundle_add_all(struct bundle *bundle, const struct segment *all, struct slice file)
{
    uint64_t first_index;
    struct slice part;
    header_add(bundle, all);
    while (bundle_next(&file, &first_index, &part))
        if (!part_add(bundle, first_index, part))
            return false;
    return true;
}

bool bundle_end(struct bundle *bundle)
{
    return tar_end(&bundle->file);
}

void bundle_done(struct bundle *bundle)
{
    buffer_done(&bundle->file);
    *bundle = (struct bundle){ .count = 0 };
}

/* ---- reading ---- */

bool bundle_next(struct slice *rest, uint64_t *ret_first_index, struct slice *ret_part)
{
    char name[TAR_NAME_BYTES_MAX] = "";
    const uint8_t *header = rest->data;
    if (tar_next(rest, ret_part) != TAR_FILE)
        return false;
    memcpy(name, header, sizeof name - 1);
    *ret_first_index = strtoull(name, NULL, 10);
    return true;
}

struct slice bundle_seek(struct slice file, uint64_t index)
{
    struct slice found = file, part;
    uint64_t first_index;
    for (struct slice at = file; bundle_next(&file, &first_index, &part) && first_index <= index;
         at = file)
        found = at;
    return found;
}

bool bundle_has_all(struct slice file, struct slice inner)
{
    struct slice wanted, part;
    enum tar_found found;
    while ((found = tar_next(&inner, &wanted)) == TAR_FILE) {
        do {
            if (tar_next(&file, &part) != TAR_FILE)
                return false;
        } while (!slice_equal(part, wanted));
    }
    return found == TAR_END;
}

typedef enum container_err part_read_fn(const struct backup_keys *keys, struct slice part,
                                        struct segment *ret_segment, struct buffer *entries);

/* The caller checks only the first part's timeline against the bundle's path. */
static bool part_follows(const struct segment *part, const struct segment *before)
{
    return part->timeline.cluster_id == before->timeline.cluster_id &&
           strcmp(part->timeline.name, before->timeline.name) == 0 &&
           segment_continues(part, before);
}

static enum container_err parts_read(const struct backup_keys *keys, struct slice file,
                                     part_read_fn *read, struct segment *ret_all,
                                     struct buffer *entries)
{
    struct slice part;
    struct segment segment;
    size_t count = 0;
    enum container_err err = CONTAINER_OK;
    enum tar_found found;
    while ((found = tar_next(&file, &part)) == TAR_FILE) {
        err = read(keys, part, &segment, entries);
        if (err == CONTAINER_OK && count > 0 && !part_follows(&segment, ret_all))
            err = CONTAINER_E_DAMAGED;
        if (err != CONTAINER_OK)
            return err;
        if (count++ == 0)
            *ret_all = segment;
        else
            segment_join(ret_all, &segment);
    }
    return found == TAR_END && count > 0 ? CONTAINER_OK : CONTAINER_E_DAMAGED;
}

static enum container_err header_read(const struct backup_keys *keys, struct slice part,
                                      struct segment *ret_segment, struct buffer *entries)
{
    (void)entries;
    return segment_peek(keys, part, ret_segment);
}

enum container_err bundle_peek(const struct backup_keys *keys, struct slice file,
                               struct segment *ret_all)
{
    return parts_read(keys, file, header_read, ret_all, NULL);
}

enum container_err bundle_authenticate(struct slice file)
{
    struct slice part;
    enum container_err err = CONTAINER_OK;
    while (err == CONTAINER_OK && tar_next(&file, &part) == TAR_FILE)
        err = container_authenticate(part);
    return err;
}

static enum container_err entries_read(const struct backup_keys *keys, struct slice part,
                                       struct segment *ret_segment, struct buffer *entries)
{
    uint8_t *bytes;
    size_t size;
    enum container_err err =
        segment_unpack(keys, part, BUNDLE_ENTRY_BYTES_MAX, ret_segment, &bytes, &size);
    if (err != CONTAINER_OK)
        return err;
    if (size > buffer_space(entries))
        err = CONTAINER_E_TOO_LARGE;
    else if (!buffer_add(entries, slice_of(bytes, size)))
        err = CONTAINER_E_NOMEM;
    free(bytes);
    return err;
}

enum container_err bundle_unpack(const struct backup_keys *keys, struct slice file,
                                 struct segment *ret_all, uint8_t **ret_entries, size_t *ret_size)
{
    struct buffer entries = buffer_growable(BUNDLE_ENTRY_BYTES_MAX);
    enum container_err err = parts_read(keys, file, entries_read, ret_all, &entries);
    if (err == CONTAINER_OK) {
        *ret_entries = entries.data;
        *ret_size = entries.size;
    } else {
        buffer_done(&entries);
    }
    return err;
}

bool bundle_salvage(const struct backup_keys *keys, struct slice file, struct segment *ret_all,
                    uint8_t **ret_entries, size_t *ret_size)
{
    struct buffer entries = buffer_growable(BUNDLE_ENTRY_BYTES_MAX);
    struct segment segment;
    struct slice part;
    uint8_t *bytes;
    size_t size;
    size_t count = 0;
    bool ok = true;
    while (ok && tar_next(&file, &part) == TAR_FILE &&
           segment_unpack(keys, part, BUNDLE_ENTRY_BYTES_MAX, &segment, &bytes, &size) ==
               CONTAINER_OK) {
        ok = (count == 0 || part_follows(&segment, ret_all)) &&
             buffer_add(&entries, slice_of(bytes, size));
        free(bytes);
        if (ok && count++ == 0)
            *ret_all = segment;
        else if (ok)
            segment_join(ret_all, &segment);
    }
    if (count == 0)
        buffer_done(&entries);
    *ret_entries = entries.data;
    *ret_size = entries.size;
    return count > 0;
}

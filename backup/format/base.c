#include "backup/format/base.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "backup/format/private.h"
#include "base/assert.h"

struct object_path base_file_name(const struct base *base, uint32_t number)
{
    char file[64];
    int size =
        snprintf(file, sizeof file, "rows-%016" PRIx64 "-%06" PRIu32, base->snapshot_id, number);
    ASSERT(size > 0 && (size_t)size < sizeof file);
    return path_base_file(&base->timeline, base->pos.index, file);
}

/* ---- rows ---- */

bool base_rows_pack(const struct backup_keys *keys, const struct base *base, uint32_t number,
                    struct slice chunks, uint8_t **ret_bytes, size_t *ret_size)
{
    Holdfastpb__ArchiveObject head = HOLDFASTPB__ARCHIVE_OBJECT__INIT;
    Holdfastpb__ArchiveRows m = HOLDFASTPB__ARCHIVE_ROWS__INIT;
    m.cluster_id = base->timeline.cluster_id;
    m.timeline = (char *)(uintptr_t)base->timeline.name; /* packing only reads it */
    m.snapshot_id = base->snapshot_id;
    m.number = number;
    head.object_case = HOLDFASTPB__ARCHIVE_OBJECT__OBJECT_ROWS;
    head.rows = &m;
    return object_pack(keys, &head, &chunks, 1, ret_bytes, ret_size);
}

static bool rows_match(const Holdfastpb__ArchiveRows *m, const struct base *base, uint32_t number)
{
    return m->cluster_id == base->timeline.cluster_id &&
           strcmp(m->timeline, base->timeline.name) == 0 && m->snapshot_id == base->snapshot_id &&
           m->number == number;
}

enum container_err base_rows_authenticate(const struct backup_keys *keys, struct slice bytes,
                                          const struct base *base, uint32_t number)
{
    Holdfastpb__ArchiveObject *head;
    enum container_err err =
        object_header(keys, bytes, HOLDFASTPB__ARCHIVE_OBJECT__OBJECT_ROWS, &head);
    if (err != CONTAINER_OK)
        return err;
    bool matches = rows_match(head->rows, base, number);
    object_header_free(head);
    return matches ? container_authenticate(bytes) : CONTAINER_E_MISMATCH;
}

enum container_err base_rows_unpack(const struct backup_keys *keys, struct slice bytes,
                                    const struct base *base, uint32_t number, uint8_t **ret_chunks,
                                    size_t *ret_size)
{
    Holdfastpb__ArchiveObject *head;
    enum container_err err = object_unpack(keys, bytes, HOLDFASTPB__ARCHIVE_OBJECT__OBJECT_ROWS,
                                           OBJECT_CONTENT_BYTES_MAX, &head, ret_chunks, ret_size);
    if (err != CONTAINER_OK)
        return err;
    bool matches = rows_match(head->rows, base, number);
    object_header_free(head);
    if (!matches)
        free(*ret_chunks);
    return matches ? CONTAINER_OK : CONTAINER_E_MISMATCH;
}

/* ---- the manifest ---- */

bool base_manifest_pack(const struct backup_keys *keys, const struct base *base,
                        uint8_t **ret_bytes, size_t *ret_size)
{
    Holdfastpb__ArchiveObject head = HOLDFASTPB__ARCHIVE_OBJECT__INIT;
    Holdfastpb__ArchiveBase m = HOLDFASTPB__ARCHIVE_BASE__INIT;
    m.cluster_id = base->timeline.cluster_id;
    m.timeline = (char *)(uintptr_t)base->timeline.name; /* packing only reads it */
    m.snapshot_id = base->snapshot_id;
    m.file_count = base->file_count;
    m.index = base->pos.index;
    m.term = base->pos.term;
    m.slot_entries = base->slot_entries;
    m.revision = base->revision;
    m.wall_ms = base->wall_ms;
    m.row_count = base->row_count;
    m.row_bytes = base->row_bytes;
    m.file_bytes = base->file_bytes;
    head.object_case = HOLDFASTPB__ARCHIVE_OBJECT__OBJECT_MANIFEST;
    head.manifest = &m;
    bool ok = private_hash_pack(keys, base->state_hash, &m.private_state_hash) &&
              object_pack(keys, &head, NULL, 0, ret_bytes, ret_size);
    free(m.private_state_hash.data);
    return ok;
}

static enum container_err manifest_read(const Holdfastpb__ArchiveBase *m, struct base *ret_base)
{
    *ret_base = (struct base){
        .snapshot_id = m->snapshot_id,
        .file_count = m->file_count,
        .pos = { .term = m->term, .index = m->index },
        .slot_entries = m->slot_entries,
        .revision = m->revision,
        .wall_ms = m->wall_ms,
        .row_count = m->row_count,
        .row_bytes = m->row_bytes,
        .file_bytes = m->file_bytes,
    };
    bool is_valid = m->index > m->slot_entries && m->revision > 0 && m->file_count > 0 &&
                    timeline_id_of(m->cluster_id, m->timeline, &ret_base->timeline);
    return is_valid ? CONTAINER_OK : CONTAINER_E_DAMAGED;
}

enum container_err base_manifest_unpack(const struct backup_keys *keys, struct slice bytes,
                                        struct base *ret_base)
{
    Holdfastpb__ArchiveObject *head;
    enum container_err err =
        object_header(keys, bytes, HOLDFASTPB__ARCHIVE_OBJECT__OBJECT_MANIFEST, &head);
    if (err != CONTAINER_OK)
        return err;
    err = manifest_read(head->manifest, ret_base);
    if (err == CONTAINER_OK)
        err = private_hash_unpack(keys, head->manifest->private_state_hash, &ret_base->state_hash);
    object_header_free(head);
    return err;
}

#include "server/archiver/base_writer.h"

#include <stdlib.h>

enum { CHUNK_BYTES = 256 << 10 };

/* ---- the snapshot ---- */

static void fail(struct base_writer *w, enum snapshot_err err)
{
    error_set(&w->error, "cannot take a base backup: %s", snapshot_strerror(err));
    w->step = BASE_FAILED;
}

static void on_exported(struct node_export *x)
{
    struct base_writer *w = LIST_ENTRY(x, struct base_writer, export);
    if (x->err != SNAPSHOT_OK) {
        fail(w, x->err);
        return;
    }
    uint64_t changed = node_log_progress(w->node).index;
    uint64_t index = x->state.applied.index;
    w->base = (struct base){
        .timeline = w->base.timeline,
        .snapshot_id = x->source_id,
        .pos = x->state.applied,
        .slot_entries = changed > 0 && changed < index ? index - changed : 0,
        .revision = x->state.revision,
        .wall_ms = w->io->ops->wall_ms(w->io),
        .state_hash = machine_state_hash(&x->state),
    };
    w->exported_ms = io_now_ms(w->io);
    w->step = BASE_READ;
    io_wake_at(w->io, w->exported_ms);
}

void base_writer_begin(struct base_writer *w, struct io *io, struct node *node,
                       const struct timeline_id *timeline)
{
    ASSERT(w->step == BASE_IDLE);
    *w = (struct base_writer){
        .step = BASE_EXPORT,
        .base.timeline = *timeline,
        .export = { .ready = on_exported, .chunk_bytes = CHUNK_BYTES },
        .chunks = buffer_growable(BASE_FILE_BYTES + SNAPSHOT_CHUNK_BYTES_MAX),
        .io = io,
        .node = node,
    };
    node_export_begin(node, &w->export);
}

bool base_writer_renew(struct base_writer *w, uint64_t until_ms)
{
    return w->step < BASE_READ || w->has_last ||
           (w->export.source && snapshot_source_renew(w->export.source, until_ms));
}

void base_writer_release(struct base_writer *w)
{
    w->is_released = true;
    if (w->step != BASE_IDLE && !w->is_reading)
        node_export_end(&w->export);
}

static void object_drop(struct base_writer *w)
{
    free(w->object);
    w->object = NULL;
}

void base_writer_end(struct base_writer *w)
{
    ASSERT(!w->is_reading);
    base_writer_release(w);
    object_drop(w);
    buffer_done(&w->chunks);
    w->step = BASE_IDLE;
}

/* ---- rows ---- */

static void on_read(struct snapshot_read *read)
{
    struct base_writer *w = LIST_ENTRY(read, struct base_writer, read);
    w->is_reading = false;
    if (read->err == SNAPSHOT_OK && buffer_add(&w->chunks, read->chunk)) {
        bool is_acked = snapshot_source_ack(w->export.source, ++w->next_seq);
        ASSERT(is_acked);
        struct snapshot_progress progress = snapshot_source_progress(w->export.source);
        w->base.row_count = progress.rows;
        w->base.row_bytes = progress.bytes;
        w->has_last = read->last;
        if (w->has_last || w->chunks.size >= BASE_FILE_BYTES)
            w->step = BASE_FILE;
    } else {
        fail(w, read->err == SNAPSHOT_OK ? SNAPSHOT_E_NOMEM : read->err);
    }
    block_unref(read->block);
    if (w->has_last || w->is_released || w->step == BASE_FAILED)
        node_export_end(&w->export);
}

void base_writer_read(struct base_writer *w)
{
    ASSERT(w->step == BASE_READ && !w->is_reading);
    w->is_reading = true;
    w->read = (struct snapshot_read){ .seq = w->next_seq, .done = on_read };
    snapshot_source_read(w->export.source, &w->read);
}

/* ---- objects ---- */

struct files {
    const struct base *base;
    uint32_t count; /* consecutive files, from the first */
};

static bool on_name(void *owner, const struct repository_entry *entry)
{
    struct files *files = owner;
    files->count += strcmp(entry->name, base_file_name(files->base, files->count).text) == 0;
    return true;
}

/* The repository may have been rolled back since the first file was uploaded. */
static bool files_find(struct base_writer *w, struct repository *r, struct error *error)
{
    struct object_path dir = path_base_file(&w->base.timeline, w->base.pos.index, "");
    struct files files = { .base = &w->base };
    if (repository_list(r, dir.text, "", on_name, &files) != REPOSITORY_OK)
        return repository_explain(r, error);
    if (files.count >= w->base.file_count)
        return true;
    w->obstacle = BASE_FILES_LOST;
    return error_set(error, "%s has lost files that were just uploaded", dir.text);
}

static bool object_make(struct base_writer *w, const struct backup_keys *keys)
{
    return w->step == BASE_FILE
               ? base_rows_pack(keys, &w->base, w->base.file_count, buffer_slice(&w->chunks),
                                &w->object, &w->object_bytes)
               : base_manifest_pack(keys, &w->base, &w->object, &w->object_bytes);
}

/* The object is kept after a failure, so that the retry recognizes an earlier attempt whose
 * response was lost. */
bool base_writer_put(struct base_writer *w, struct repository *r, struct error *error)
{
    struct object_path name = w->step == BASE_FILE
                                  ? base_file_name(&w->base, w->base.file_count)
                                  : path_base_manifest(&w->base.timeline, w->base.pos.index);
    if (w->step == BASE_MANIFEST && !files_find(w, r, error))
        return false;
    if (!w->object && !object_make(w, repository_keys(r)))
        return error_set(error, "out of memory");
    enum repository_err err = repository_create(r, name.text, slice_of(w->object, w->object_bytes));
    if (err == REPOSITORY_E_EXISTS || err == REPOSITORY_E_OBSTRUCTED)
        w->obstacle = BASE_NAME_TAKEN;
    return err == REPOSITORY_OK || repository_explain(r, error);
}

void base_writer_put_done(struct base_writer *w, bool ok, const struct error *error)
{
    if (!ok) {
        w->error = *error;
        w->step = w->obstacle == BASE_NO_OBSTACLE ? w->step : BASE_FAILED;
        return;
    }
    object_drop(w);
    if (w->step == BASE_MANIFEST) {
        w->step = BASE_STORED;
        return;
    }
    w->base.file_count++;
    w->base.file_bytes += w->object_bytes;
    buffer_truncate(&w->chunks, 0);
    w->step = w->has_last ? BASE_MANIFEST : BASE_READ;
}

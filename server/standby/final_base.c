#include "server/standby/final_base.h"

#include <stdlib.h>

#include "backup/format/fetch.h"

enum {
    CHUNK_BYTES = 256 << 10,
    HOLD_MS = 600000, /* on the snapshot; must outlast the upload of one file */
};

/* ---- on the loop ---- */

static void on_exported(struct node_export *x)
{
    struct final_base *b = LIST_ENTRY(x, struct final_base, export);
    b->err = x->err;
    b->base.snapshot_id = x->source_id;
    b->base.pos = x->state.applied;
    b->base.revision = x->state.revision;
    b->base.wall_ms = b->io->ops->wall_ms(b->io);
    b->base.state_hash = machine_state_hash(&x->state);
    io_wake_at(b->io, io_now_ms(b->io));
}

void final_base_begin(struct final_base *b, struct io *io, struct node *node,
                      const struct timeline_id *timeline)
{
    *b = (struct final_base){
        .io = io,
        .base.timeline = *timeline,
        .export = { .ready = on_exported, .chunk_bytes = CHUNK_BYTES },
        .chunks = buffer_growable(BASE_FILE_BYTES + SNAPSHOT_CHUNK_BYTES_MAX),
    };
    node_export_begin(node, &b->export);
}

static void on_read(struct snapshot_read *read)
{
    struct final_base *b = LIST_ENTRY(read, struct final_base, read);
    b->is_reading = false;
    if (b->err == SNAPSHOT_OK)
        b->err = read->err;
    if (b->err == SNAPSHOT_OK && !buffer_add(&b->chunks, read->chunk))
        b->err = SNAPSHOT_E_NOMEM;
    block_unref(read->block);
    if (b->err == SNAPSHOT_OK) {
        bool is_acked = snapshot_source_ack(b->export.source, ++b->next_seq);
        ASSERT(is_acked);
        struct snapshot_progress progress = snapshot_source_progress(b->export.source);
        b->base.row_count = progress.rows;
        b->base.row_bytes = progress.bytes;
        b->has_last = read->last;
    }
    if (b->err != SNAPSHOT_OK || b->has_last)
        node_export_end(&b->export);
}

enum final_base_step final_base_turn(struct final_base *b, struct error *error)
{
    if (b->is_reading)
        return FINAL_BASE_WAITING;
    if (b->err != SNAPSHOT_OK) {
        error_set(error, "cannot take a base backup: %s", snapshot_strerror(b->err));
        return FINAL_BASE_FAILED;
    }
    if (b->is_stored)
        return FINAL_BASE_DONE;
    if (b->has_last || b->chunks.size >= BASE_FILE_BYTES)
        return FINAL_BASE_READY;
    if (b->export.source) {
        IGNORE(!snapshot_source_renew(b->export.source, io_now_ms(b->io) + HOLD_MS),
               "the read then fails");
        b->is_reading = true;
        b->read = (struct snapshot_read){ .seq = b->next_seq, .done = on_read };
        snapshot_source_read(b->export.source, &b->read);
    }
    return FINAL_BASE_WAITING;
}

void final_base_stop(struct final_base *b)
{
    if (b->is_reading)
        b->err = SNAPSHOT_E_EXPIRED;
    else if (b->io)
        node_export_end(&b->export);
}

void final_base_end(struct final_base *b)
{
    ASSERT(!b->is_reading);
    if (!b->io)
        return;
    node_export_end(&b->export);
    buffer_done(&b->chunks);
    b->io = NULL;
}

/* ---- in the job ---- */

static bool manifest_put(struct final_base *b, struct repository *r, struct error *error)
{
    uint8_t *bytes;
    size_t size;
    const struct timeline_id timeline = b->base.timeline;
    if (!base_manifest_pack(repository_keys(r), &b->base, &bytes, &size))
        return error_set(error, "out of memory");
    enum repository_err err = repository_create(
        r, path_base_manifest(&timeline, b->base.pos.index).text, slice_of(bytes, size));
    free(bytes);
    if (err == REPOSITORY_E_EXISTS) /* another member has stored the same state */
        return fetch_base(r, &timeline, b->base.pos.index, &b->base, error) == FETCH_OK;
    return err == REPOSITORY_OK || error_set(error, "%s", repository_error(r));
}

bool final_base_put(struct final_base *b, struct repository *r, struct error *error)
{
    uint8_t *bytes;
    size_t size;
    if (!base_rows_pack(repository_keys(r), &b->base, b->base.file_count, buffer_slice(&b->chunks),
                        &bytes, &size))
        return error_set(error, "out of memory");
    enum repository_err err = repository_create(
        r, base_file_name(&b->base, b->base.file_count).text, slice_of(bytes, size));
    free(bytes);
    if (err != REPOSITORY_OK)
        return error_set(error, "%s", repository_error(r));
    b->base.file_count++;
    b->base.file_bytes += size;
    buffer_truncate(&b->chunks, 0);
    b->is_stored = b->has_last && manifest_put(b, r, error);
    return b->is_stored || !b->has_last;
}

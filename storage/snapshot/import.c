#include "storage/snapshot/import.h"

#include <stdlib.h>

#include "base/array.h"
#include "base/assert.h"
#include "base/buffer.h"
#include "base/bytes.h"
#include "base/checksum.h"
#include "storage/tree/compress.h"

enum {
    META_ARENA_BYTES_MAX = 2 * SNAPSHOT_META_BYTES_MAX,
    PROGRESS_BYTES = 1 << 20,
};

struct snapshot_import {
    struct etcd_file *file;
    struct snapshot_import_options options;
    struct snapshot_meta meta;
    struct arena meta_arena;
    struct slice meta_bytes;
    uint64_t reported_bytes;

    const struct memtable_node *table_row; /* the next system table row; NULL: none */
    struct etcd_walk walk;                 /* for the second pass */
    bool is_walk_open;
    struct snapshot_chunk_header header; /* of the previous chunk */
    struct kv_record row;                /* the row being copied into chunks */
    struct buffer compressed;            /* its value */
    uint64_t row_offset;                 /* bytes of it already copied */
    bool has_row;
    bool rows_ended;
    uint8_t chunk[SNAPSHOT_CHUNK_BYTES_MAX];
};

static void progress_report(struct snapshot_import *import, uint64_t bytes, bool is_last)
{
    if (import->options.progress == NULL ||
        (!is_last && bytes - import->reported_bytes < PROGRESS_BYTES))
        return;
    import->reported_bytes = is_last ? 0 : bytes;
    import->options.progress(import->options.progress_owner, bytes);
}

/* ---- the first pass ---- */

/* Converts a system table row to its snapshot form, which omits the index of the change. */
static struct kv_record table_record(const struct memtable_node *node)
{
    struct kv_record changed = memtable_record(node);
    struct kv_record row = { .key = changed.key, .value = changed.value };
    row.value_bytes = (uint32_t)row.value.size;
    row.checksum = kv_record_checksum(&row);
    return row;
}

static void row_account(struct snapshot_import *import, const struct kv_record *row)
{
    struct store_state *state = &import->meta.state;
    state->state_hash = checksum_u64(state->state_hash, row->checksum);
    import->meta.bytes_estimate += SNAPSHOT_ROW_HEADER_BYTES + row->key.size + row->value.size;
}

/* The hashes of the keys that one revision changes. */
struct revision_keys {
    int64_t revision;
    uint64_t *hashes;
    size_t count;
    size_t capacity;
};

static int hash_order(const void *a, const void *b)
{
    return (*(const uint64_t *)a > *(const uint64_t *)b) -
           (*(const uint64_t *)a < *(const uint64_t *)b);
}

/* etcd misses some duplicate keys in nested transactions, but the key tree has one row per key and
 * revision. */
static enum bolt_err revision_check(struct snapshot_import *import, struct revision_keys *keys)
{
    if (keys->count > 1)
        qsort(keys->hashes, keys->count, sizeof *keys->hashes, hash_order);
    for (size_t i = 1; i < keys->count; i++) {
        if (keys->hashes[i] != keys->hashes[i - 1])
            continue;
        error_set(&import->file->bolt.error,
                  "revision %lld changes one key twice, which is not supported; run `etcdctl "
                  "compact --physical` on etcd with a later revision, and try again",
                  (long long)keys->revision);
        return BOLT_E_DAMAGED;
    }
    keys->count = 0;
    return BOLT_OK;
}

static enum bolt_err revision_add(struct snapshot_import *import, struct revision_keys *keys,
                                  const struct kv_record *record)
{
    enum bolt_err err = record->mod.main != keys->revision ? revision_check(import, keys) : BOLT_OK;
    if (err != BOLT_OK)
        return err;
    if (!ARRAY_RESERVE(keys->hashes, keys->capacity, keys->count + 1))
        return BOLT_E_NOMEM;
    keys->revision = record->mod.main;
    keys->hashes[keys->count++] = checksum(record->key, 0);
    return BOLT_OK;
}

/* Computes the values that depend on all rows: the revision, and a checksum that serves as the
 * state hash. */
static enum bolt_err rows_scan(struct snapshot_import *import)
{
    struct etcd_walk walk;
    struct revision_keys keys = { .revision = 0 };
    for (const struct memtable_node *at = import->table_row; at; at = memtable_next(at)) {
        struct kv_record row = table_record(at);
        row_account(import, &row);
    }
    enum bolt_err err = etcd_walk_open(&walk, import->file);
    for (bool found = err == BOLT_OK; found;) {
        struct kv_record record;
        err = etcd_walk_next(&walk, &record, &found);
        if (err == BOLT_OK)
            err = found ? revision_add(import, &keys, &record) : revision_check(import, &keys);
        found = found && err == BOLT_OK;
        if (!found)
            break;
        row_account(import, &record);
        progress_report(import, walk.read_bytes, false);
    }
    import->meta.state.revision = etcd_file_revision(import->file, &walk);
    progress_report(import, walk.read_bytes, true);
    etcd_walk_close(&walk);
    free(keys.hashes);
    return err;
}

/* Bumps the revision. Watches break if revisions go backwards, so a restored cluster starts far
 * above any revision that a client may have seen, and reports earlier history as compacted. */
static enum bolt_err revision_bump(struct snapshot_import *import)
{
    struct store_state *state = &import->meta.state;
    const uint64_t bump = import->options.bump_revisions;
    const int64_t revision_max = INT64_MAX / 2; /* leave headroom for new revisions */
    if (state->revision > revision_max || bump > (uint64_t)(revision_max - state->revision)) {
        error_set(&import->file->bolt.error, "its revision %lld is too high to bump by %llu",
                  (long long)state->revision, (unsigned long long)bump);
        return BOLT_E_DAMAGED;
    }
    if (bump == 0)
        return BOLT_OK;
    state->revision += (int64_t)bump;
    state->compact_revision = state->revision;
    return BOLT_OK;
}

static enum bolt_err meta_build(struct snapshot_import *import)
{
    struct store_state *state = &import->meta.state;
    enum bolt_err err = rows_scan(import);
    if (err == BOLT_OK)
        err = revision_bump(import);
    if (err != BOLT_OK)
        return err;
    state->state_hash = checksum_u64(state->state_hash, (uint64_t)state->revision);
    state->state_hash = checksum_u64(state->state_hash, (uint64_t)state->compact_revision);
    state->state_hash = checksum_u64(state->state_hash, state->feature_level);
    if (import->options.set_hashes != NULL)
        import->options.set_hashes(state);
    return snapshot_meta_encode(&import->meta, &import->meta_arena, &import->meta_bytes)
               ? BOLT_OK
               : BOLT_E_NOMEM;
}

enum bolt_err snapshot_import_open(struct snapshot_import **ret_import, struct etcd_file *file,
                                   const struct snapshot_import_options *options)
{
    struct snapshot_import *import = calloc(1, sizeof *import);
    if (import == NULL)
        return BOLT_E_NOMEM;
    import->file = file;
    import->compressed = buffer_growable(BUFFER_UNCAPPED); /* one value */
    import->options = *options;
    import->meta = (struct snapshot_meta){
        .cluster_id = options->cluster_id,
        .state = { .applied = options->applied,
                   .log_start = options->applied,
                   .compact_revision = file->compact_revision,
                   .compacted_revision = file->compacted_revision,
                   .feature_level = options->feature_level,
                   .membership = options->membership },
    };
    if (options->rows != NULL)
        import->table_row = memtable_seek(options->rows, slice_of(NULL, 0), INT64_MAX);
    import->header.chain = snapshot_chain_start(options->id);
    arena_init(&import->meta_arena, META_ARENA_BYTES_MAX);
    enum bolt_err err = meta_build(import);
    if (err == BOLT_OK) {
        import->is_walk_open = true;
        err = etcd_walk_open(&import->walk, file);
    }
    if (err != BOLT_OK) {
        snapshot_import_close(import);
        return err;
    }
    *ret_import = import;
    return BOLT_OK;
}

void snapshot_import_close(struct snapshot_import *import)
{
    if (import == NULL)
        return;
    if (import->is_walk_open)
        etcd_walk_close(&import->walk);
    arena_done(&import->meta_arena);
    buffer_done(&import->compressed);
    free(import);
}

const struct store_state *snapshot_import_state(const struct snapshot_import *import)
{
    return &import->meta.state;
}

/* ---- the second pass ---- */

/* Copies as much of the row as fits, resuming where the previous chunk ended. */
static size_t row_copy(struct snapshot_import *import, uint8_t *to, size_t space)
{
    uint8_t header[SNAPSHOT_ROW_HEADER_BYTES];
    snapshot_row_encode(header, &import->row);
    const struct slice parts[] = { slice_of(header, sizeof header), import->row.key,
                                   snapshot_row_value(&import->row) };
    uint64_t begin = 0;
    size_t copied = 0;
    for (size_t i = 0; i < sizeof parts / sizeof parts[0] && copied < space; i++) {
        uint64_t end = begin + parts[i].size;
        if (import->row_offset < end) {
            size_t from = (size_t)(import->row_offset - begin);
            size_t size = parts[i].size - from;
            size = size < space - copied ? size : space - copied;
            memcpy(to + copied, parts[i].data + from, size);
            copied += size;
            import->row_offset += size;
        }
        begin = end;
    }
    if (import->row_offset == parts[0].size + parts[1].size + parts[2].size) {
        import->has_row = false;
        import->header.rows_total++;
    }
    return copied;
}

/* Spares the sink the work. If memory is short, the value stays as it is. */
static void row_compress(struct snapshot_import *import)
{
    struct kv_record *row = &import->row;
    size_t frame_bytes;
    uint8_t *frame = compress_value(row->value, &frame_bytes);
    if (frame == NULL)
        return;
    buffer_truncate(&import->compressed, 0);
    uint8_t *to = buffer_extend(&import->compressed, COMPRESSED_AT_FRAME + frame_bytes);
    if (to != NULL) {
        put_le32(to, row->value_bytes);
        put_le64(to + COMPRESSED_AT_CHECKSUM, checksum(row->value, 0));
        memcpy(to + COMPRESSED_AT_FRAME, frame, frame_bytes);
        row->compressed = buffer_slice(&import->compressed);
    }
    free(frame);
}

static enum bolt_err row_next(struct snapshot_import *import)
{
    import->row_offset = 0;
    import->has_row = import->table_row != NULL;
    if (import->has_row) {
        import->row = table_record(import->table_row);
        import->table_row = memtable_next(import->table_row);
        return BOLT_OK;
    }
    bool found;
    enum bolt_err err = etcd_walk_next(&import->walk, &import->row, &found);
    import->has_row = err == BOLT_OK && found;
    import->rows_ended = err == BOLT_OK && !found;
    if (import->has_row)
        row_compress(import);
    progress_report(import, import->walk.read_bytes, import->rows_ended);
    return err;
}

enum bolt_err snapshot_import_next(struct snapshot_import *import, struct slice *ret_chunk,
                                   bool *ret_last)
{
    struct snapshot_chunk_header *header = &import->header;
    ASSERT((header->flags & SNAPSHOT_LAST) == 0);
    bool is_first = import->meta_bytes.size > 0;
    uint8_t *meta = import->chunk + SNAPSHOT_HEADER_BYTES;
    uint8_t *rows = meta + import->meta_bytes.size;
    if (is_first)
        memcpy(meta, import->meta_bytes.data, import->meta_bytes.size);
    size_t size = 0;
    while (size < SNAPSHOT_ROW_BYTES_MAX || !import->has_row) {
        enum bolt_err err = import->has_row ? BOLT_OK : row_next(import);
        if (err != BOLT_OK)
            return err;
        if (import->rows_ended || size == SNAPSHOT_ROW_BYTES_MAX)
            break;
        size += row_copy(import, rows + size, SNAPSHOT_ROW_BYTES_MAX - size);
    }
    header->id = import->options.id;
    header->flags = (is_first ? SNAPSHOT_FIRST : 0u) | (import->rows_ended ? SNAPSHOT_LAST : 0u);
    header->meta_bytes = (uint32_t)import->meta_bytes.size;
    header->row_bytes = (uint32_t)size;
    header->row_bytes_total += size;
    snapshot_chunk_finish(import->chunk, header, header->chain);
    *ret_chunk = slice_of(import->chunk, SNAPSHOT_HEADER_BYTES + import->meta_bytes.size + size);
    *ret_last = import->rows_ended;
    import->meta_bytes = slice_of(NULL, 0);
    header->seq++;
    return BOLT_OK;
}

#include "storage/snapshot/sink.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/array.h"
#include "base/assert.h"
#include "base/buffer.h"
#include "base/bytes.h"
#include "base/checksum.h"
#include "storage/snapshot/compress.h"
#include "storage/snapshot/key_sort.h"
#include "storage/snapshot/switch.h"
#include "storage/store/write.h"
#include "storage/tree/compress.h"
#include "storage/tree/rev.h"
#include "storage/tree/table.h"

enum {
    META_ARENA_BYTES_MAX = 4 * SNAPSHOT_META_BYTES_MAX,
};

/* Not the low-priority background pool: the member cannot catch up until this is done. */
static const enum io_pool sink_pool = IO_POOL_DISK;

/* Records waiting to be written, in the order of their tree: first rev, and during the merge key.
 */
struct pending {
    struct arena arena;
    struct kv_record *records;
    size_t count;
    size_t capacity;
    uint64_t bytes;
};

struct snapshot_sink {
    uint64_t tombstone_bytes; /* of the keys written so far */
    struct snapshot_sink_options options;
    char *data_dir;
    char path[STORE_PATH_BYTES_MAX]; /* path of store.new */
    struct snapshot_add *adding;
    bool is_complete;
    bool has_meta;            /* for the loop: the first chunk was accepted */
    enum snapshot_err failed; /* once set, no more chunks are accepted */
    struct io_job end_job;
    bool keep;
    void (*end_fn)(void *owner);
    void *end_owner;

    /* Owned by the job while it runs. */
    struct store *store; /* the new store; NULL: not yet created, or complete and closed */
    struct arena meta_arena;
    struct snapshot_meta meta;
    struct memtable *table_rows; /* waiting to be written; NULL: none */
    struct pending pending;
    struct key_sort *sort; /* exists as long as the store */
    bool has_all_chunks;
    struct buffer merged_key; /* of the last record in the key tree; empty: none */
    int64_t merged_revision;  /* of the last record that the sort returned */
    struct buffer partial;    /* a partially received row */
    struct kv_revision last;  /* revision of the last record so far */
    uint8_t last_table_key[TABLE_TREE_KEY_BYTES_MAX]; /* of the last system table row */
    size_t last_table_key_bytes;
    uint64_t next_seq;
    uint64_t rows_total;
    uint64_t bytes_total;
    uint64_t chain;
    struct snapshot_progress progress; /* the loop's copy */
};

/* ---- writing rows to LMDB ---- */

static uint64_t record_bytes(const struct kv_record *record)
{
    return sizeof *record + record->key.size + snapshot_row_value(record).size;
}

static bool pending_add(struct pending *p, const struct kv_record *record)
{
    if (!ARRAY_RESERVE(p->records, p->capacity, p->count + 1))
        return false;
    struct kv_record *copy = &p->records[p->count++];
    struct slice *value = record->compressed.size > 0 ? &copy->compressed : &copy->value;
    *copy = *record;
    p->bytes += record_bytes(record);
    return arena_copy(&p->arena, record->key, &copy->key) && arena_copy(&p->arena, *value, value);
}

static void pending_clear(struct pending *p)
{
    arena_reset(&p->arena);
    p->count = 0;
    p->bytes = 0;
}

static bool batch_is_full(const struct snapshot_sink *sink, uint64_t bytes)
{
    return bytes > sink->options.batch_bytes / 2;
}

/* Writes the table rows and records that have arrived, without publishing them. */
static enum store_err batch_write(struct snapshot_sink *sink)
{
    struct store_writer w;
    enum store_err err = store_writer_begin(&w, sink->store);
    if (err == STORE_OK && sink->table_rows != NULL)
        err = store_tables_write(&w, sink->table_rows, INT64_MAX);
    for (size_t i = 0; i < sink->pending.count && err == STORE_OK; i++)
        err = store_rev_write(&w, &sink->pending.records[i]);
    if (err == STORE_OK)
        err = store_writer_commit(&w);
    store_writer_abort(&w);
    memtable_unref(sink->table_rows);
    sink->table_rows = NULL;
    pending_clear(&sink->pending);
    return err;
}

/* Table rows must arrive in key order, and before all records. */
static bool table_row_follows(const struct snapshot_sink *sink, const struct kv_record *row)
{
    struct slice last = slice_of(sink->last_table_key, sink->last_table_key_bytes);
    return sink->last.main == 0 && row->key.data[0] > 0 && slice_compare(last, row->key) < 0;
}

static enum snapshot_err table_row_add(struct snapshot_sink *sink, struct kv_record row)
{
    if (!table_row_follows(sink, &row) || kv_record_checksum(&row) != row.checksum)
        return SNAPSHOT_E_BAD;
    memcpy(sink->last_table_key, row.key.data, row.key.size);
    sink->last_table_key_bytes = row.key.size;
    row.mod.main = (int64_t)sink->meta.state.applied.index;
    if (sink->table_rows == NULL)
        sink->table_rows = memtable_new(hash_seed_random(sink->options.io));
    return sink->table_rows != NULL && memtable_insert_row(sink->table_rows, &row)
               ? SNAPSHOT_OK
               : SNAPSHOT_E_NOMEM;
}

/* The record's checksum covers the size and checksum that precede the frame, but not the frame. */
static enum snapshot_err frame_verify(const struct kv_record *record)
{
    struct slice frame = compressed_frame(record->compressed);
    if (record->value_bytes <= frame.size ||
        record->value_bytes > REV_TREE_RECORD_BYTES_MAX - record->key.size)
        return SNAPSHOT_E_BAD;
    struct slice value;
    struct arena arena;
    arena_init(&arena, REV_TREE_RECORD_BYTES_MAX);
    enum store_err err = compress_restore(frame, record->value_bytes, &arena, &value);
    bool is_valid = err == STORE_OK && checksum(value, 0) == get_le64(record->compressed.data +
                                                                      COMPRESSED_AT_CHECKSUM);
    arena_done(&arena);
    return is_valid ? SNAPSHOT_OK : err == STORE_E_NOMEM ? SNAPSHOT_E_NOMEM : SNAPSHOT_E_BAD;
}

static enum snapshot_err record_add(struct snapshot_sink *sink, struct kv_record *record)
{
    const uint64_t sent_checksum = record->checksum;
    kv_record_finalize(record);
    const struct kv_revision *last = &sink->last;
    bool ascends = record->mod.main > last->main ||
                   (record->mod.main == last->main && record->mod.sub > last->sub);
    if (!ascends || record->mod.main > sink->meta.state.revision ||
        (record->tombstone && record->value_bytes > 0) || record->checksum != sent_checksum)
        return SNAPSHOT_E_BAD;
    enum snapshot_err err = record->compressed.size > 0 ? frame_verify(record) : SNAPSHOT_OK;
    if (err != SNAPSHOT_OK)
        return err;
    sink->last = record->mod;
    if (!pending_add(&sink->pending, record))
        return SNAPSHOT_E_NOMEM;
    return snapshot_err_of_store(key_sort_add(sink->sort, record));
}

static enum snapshot_err row_add(struct snapshot_sink *sink, struct kv_record *record)
{
    enum snapshot_err err =
        record->mod.main == 0 ? table_row_add(sink, *record) : record_add(sink, record);
    if (err != SNAPSHOT_OK)
        return err;
    sink->rows_total++;
    uint64_t table_bytes = sink->table_rows != NULL ? memtable_filled_bytes(sink->table_rows) : 0;
    if (!batch_is_full(sink, table_bytes + sink->pending.bytes))
        return SNAPSHOT_OK;
    return snapshot_err_of_store(batch_write(sink));
}

/* ---- parsing rows ---- */

/* Sets *ret_size to the size, including the header, of the row at the start of `bytes`, or to 0 if
 * the header is incomplete. */
static enum snapshot_err row_measure(struct slice bytes, struct kv_record *ret_record,
                                     size_t *ret_size)
{
    *ret_size = 0;
    if (bytes.size < SNAPSHOT_ROW_HEADER_BYTES)
        return SNAPSHOT_OK;
    enum snapshot_err err = snapshot_row_decode(bytes.data, ret_record);
    if (err == SNAPSHOT_OK)
        *ret_size =
            SNAPSHOT_ROW_HEADER_BYTES + ret_record->key.size + snapshot_row_value(ret_record).size;
    return err;
}

static enum snapshot_err row_parse(struct snapshot_sink *sink, const uint8_t *bytes,
                                   struct kv_record *record)
{
    record->key.data = bytes + SNAPSHOT_ROW_HEADER_BYTES;
    struct slice *value = record->compressed.size > 0 ? &record->compressed : &record->value;
    value->data = record->key.data + record->key.size;
    return row_add(sink, record);
}

/* Continues a row from an earlier chunk with bytes from `rest`. */
static enum snapshot_err partial_fill(struct snapshot_sink *sink, struct slice *rest)
{
    struct buffer *p = &sink->partial;
    while (rest->size > 0) {
        struct kv_record record;
        size_t row_bytes;
        enum snapshot_err err = row_measure(buffer_slice(p), &record, &row_bytes);
        if (err != SNAPSHOT_OK)
            return err;
        size_t needed = (row_bytes > 0 ? row_bytes : SNAPSHOT_ROW_HEADER_BYTES) - p->size;
        size_t size = needed < rest->size ? needed : rest->size;
        if (!buffer_add(p, slice_of(rest->data, size)))
            return SNAPSHOT_E_NOMEM;
        *rest = slice_of(rest->data + size, rest->size - size);
        if (p->size == row_bytes) {
            err = row_parse(sink, p->data, &record);
            buffer_truncate(p, 0);
            return err;
        }
    }
    return SNAPSHOT_OK;
}

static enum snapshot_err rows_add(struct snapshot_sink *sink, struct slice rest)
{
    if (sink->partial.size > 0) {
        enum snapshot_err err = partial_fill(sink, &rest);
        if (err != SNAPSHOT_OK)
            return err;
    }
    while (rest.size > 0) {
        struct kv_record record;
        size_t row_bytes;
        enum snapshot_err err = row_measure(rest, &record, &row_bytes);
        if (err != SNAPSHOT_OK)
            return err;
        if (row_bytes == 0 || row_bytes > rest.size)
            return buffer_add(&sink->partial, rest) ? SNAPSHOT_OK : SNAPSHOT_E_NOMEM;
        err = row_parse(sink, rest.data, &record);
        if (err != SNAPSHOT_OK)
            return err;
        rest = slice_of(rest.data + row_bytes, rest.size - row_bytes);
    }
    return SNAPSHOT_OK;
}

/* ---- the environment ---- */

static enum snapshot_err environment_create(struct snapshot_sink *sink)
{
    enum store_err err = store_dir_remove(sink->data_dir, STORE_DIR_NEW);
    const struct store_options options = {
        .io = sink->options.io,
        .path = sink->path,
        .map_bytes = sink->options.map_bytes,
        .dirty_bytes_max = sink->options.dirty_bytes_max,
        .readers_max = 1,
        .cluster_id = sink->options.cluster_id,
        .keys = sink->options.keys,
    };
    struct store_state blank;
    struct error error;
    if (err == STORE_OK)
        err = store_open(&sink->store, &options, &blank, &error);
    if (err != STORE_OK)
        return snapshot_err_of_store(err);
    const struct key_sort_options sort = {
        .dir = sink->path,
        .cipher = sink->store->cipher,
        .memory_bytes = sink->options.batch_bytes,
    };
    sink->sort = key_sort_new(&sort);
    return sink->sort != NULL ? SNAPSHOT_OK : SNAPSHOT_E_NOMEM;
}

static void environment_close(struct snapshot_sink *sink)
{
    key_sort_free(sink->sort);
    store_close(sink->store);
    sink->sort = NULL;
    sink->store = NULL;
}

/* ---- merging the keys ---- */

static struct slice merged_key(const struct snapshot_sink *sink)
{
    const struct pending *p = &sink->pending;
    return p->count > 0 ? p->records[p->count - 1].key : buffer_slice(&sink->merged_key);
}

/* Advances the sort by one batch, which yields no records during a preliminary pass. */
static enum snapshot_err keys_collect(struct snapshot_sink *sink, bool *ret_is_last)
{
    struct kv_record record;
    for (uint64_t bytes = 0; !batch_is_full(sink, bytes); bytes += record_bytes(&record)) {
        enum key_sort_step step;
        enum store_err err = key_sort_step(sink->sort, &step, &record);
        *ret_is_last = step == KEY_SORT_END;
        if (err != STORE_OK || *ret_is_last)
            return snapshot_err_of_store(err);
        if (step == KEY_SORT_MOVED)
            continue;
        if (record.mod.main == sink->merged_revision && slice_equal(record.key, merged_key(sink)))
            return SNAPSHOT_E_BAD; /* a revision changes a key only once */
        sink->merged_revision = record.mod.main;
        if (!pending_add(&sink->pending, &record))
            return SNAPSHOT_E_NOMEM;
    }
    return SNAPSHOT_OK;
}

/* The last batch publishes everything, in one synced transaction. */
static enum store_err keys_write(struct snapshot_sink *sink, bool is_last)
{
    const struct pending *p = &sink->pending;
    struct store_writer w;
    enum store_err err = store_writer_begin(&w, sink->store);
    w.publish.tombstone_bytes = sink->tombstone_bytes;
    if (err == STORE_OK)
        err = store_keys_load(&w, p->records, p->count);
    if (err == STORE_OK)
        err = store_counts_load(&w, buffer_slice(&sink->merged_key), p->records, p->count);
    sink->tombstone_bytes = w.publish.tombstone_bytes;
    if (err == STORE_OK && is_last)
        w.publish = sink->meta.state;
    w.publish.tombstone_bytes = sink->tombstone_bytes;
    if (err == STORE_OK)
        err = store_writer_commit(&w);
    store_writer_abort(&w);
    return err;
}

static enum snapshot_err merge_step(struct snapshot_sink *sink, bool *ret_complete)
{
    enum snapshot_err err = keys_collect(sink, ret_complete);
    if (err != SNAPSHOT_OK || (sink->pending.count == 0 && !*ret_complete))
        return err;
    err = snapshot_err_of_store(keys_write(sink, *ret_complete));
    buffer_truncate(&sink->merged_key, 0);
    if (*ret_complete)
        environment_close(sink);
    else if (err == SNAPSHOT_OK && !buffer_add(&sink->merged_key, merged_key(sink)))
        err = SNAPSHOT_E_NOMEM;
    pending_clear(&sink->pending);
    return err;
}

/* ---- chunks ---- */

static enum snapshot_err first_chunk_add(struct snapshot_sink *sink, struct slice meta)
{
    enum snapshot_err err = snapshot_meta_decode(meta, &sink->meta_arena, &sink->meta);
    if (err == SNAPSHOT_OK && sink->meta.cluster_id != sink->options.cluster_id)
        err = SNAPSHOT_E_FOREIGN;
    return err == SNAPSHOT_OK ? environment_create(sink) : err;
}

static enum snapshot_err stream_finish(struct snapshot_sink *sink, bool *ret_complete)
{
    if (sink->partial.size > 0)
        return SNAPSHOT_E_BAD; /* the snapshot ends within a row */
    sink->has_all_chunks = true;
    enum store_err err = batch_write(sink);
    return err == STORE_OK ? merge_step(sink, ret_complete) : snapshot_err_of_store(err);
}

static enum snapshot_err chunk_add(struct snapshot_sink *sink, struct slice chunk,
                                   bool *ret_complete)
{
    struct snapshot_chunk_header header;
    struct slice meta;
    struct slice rows;
    enum snapshot_err err = snapshot_chunk_decode(chunk, &header, &meta, &rows);
    if (err != SNAPSHOT_OK)
        return err;
    if (header.id != sink->options.id)
        return SNAPSHOT_E_FOREIGN;
    if (header.seq != sink->next_seq)
        return SNAPSHOT_E_SEQ;
    if (!snapshot_chain_check(&header, meta, rows, sink->chain) ||
        header.row_bytes_total - header.row_bytes != sink->bytes_total)
        return SNAPSHOT_E_BAD;
    if (header.seq == 0)
        err = first_chunk_add(sink, meta);
    if (err == SNAPSHOT_OK)
        err = rows_add(sink, rows);
    if (err == SNAPSHOT_OK && sink->rows_total != header.rows_total)
        err = SNAPSHOT_E_BAD;
    if (err == SNAPSHOT_OK && (header.flags & SNAPSHOT_LAST) != 0)
        err = stream_finish(sink, ret_complete);
    if (err != SNAPSHOT_OK)
        return err;
    sink->next_seq++;
    sink->bytes_total = header.row_bytes_total;
    sink->chain = header.chain;
    return SNAPSHOT_OK;
}

static void add_run(struct io_job *job)
{
    struct snapshot_add *add = LIST_ENTRY(job, struct snapshot_add, job);
    struct snapshot_sink *sink = add->sink;
    struct slice chunk = add->chunk;
    uint8_t *plain = NULL;
    if (add->err == SNAPSHOT_OK && add->is_compressed) {
        add->err = snapshot_decompress(add->chunk, &plain, &chunk.size);
        chunk.data = plain;
    }
    if (add->err == SNAPSHOT_OK)
        add->err = chunk_add(sink, chunk, &add->complete);
    free(plain);
}

static void merge_run(struct io_job *job)
{
    struct snapshot_add *add = LIST_ENTRY(job, struct snapshot_add, job);
    if (add->err == SNAPSHOT_OK)
        add->err = merge_step(add->sink, &add->complete);
}

/* ---- event loop side ---- */

enum snapshot_err snapshot_sink_open(struct snapshot_sink **ret_sink,
                                     const struct snapshot_sink_options *options)
{
    struct snapshot_sink *sink = calloc(1, sizeof *sink);
    if (sink == NULL)
        return SNAPSHOT_E_NOMEM;
    sink->options = *options;
    sink->chain = snapshot_chain_start(options->id);
    arena_init(&sink->meta_arena, META_ARENA_BYTES_MAX);
    arena_init(&sink->pending.arena, SIZE_MAX); /* bounded by batch_is_full */
    sink->merged_key = buffer_growable(REV_TREE_RECORD_BYTES_MAX);
    sink->partial = buffer_growable(BUFFER_UNCAPPED); /* bounded by row_measure */
    sink->data_dir = strdup(options->data_dir);
    int size = snprintf(sink->path, sizeof sink->path, "%s/" STORE_DIR_NEW, options->data_dir);
    if (sink->data_dir == NULL || size < 0 || (size_t)size >= sizeof sink->path) {
        free(sink->data_dir);
        free(sink);
        return SNAPSHOT_E_NOMEM;
    }
    *ret_sink = sink;
    return SNAPSHOT_OK;
}

static void add_done(struct io_job *job)
{
    struct snapshot_add *add = LIST_ENTRY(job, struct snapshot_add, job);
    struct snapshot_sink *sink = add->sink;
    sink->adding = NULL;
    add->next_seq = sink->next_seq;
    add->complete = add->complete && add->err == SNAPSHOT_OK;
    add->is_merging = sink->has_all_chunks && !add->complete && add->err == SNAPSHOT_OK;
    if (add->err != SNAPSHOT_OK && add->err != SNAPSHOT_E_SEQ)
        sink->failed = add->err;
    if (add->err == SNAPSHOT_OK) {
        sink->has_meta = true;
        sink->is_complete = add->complete;
        sink->progress = (struct snapshot_progress){
            .chunks = sink->next_seq,
            .rows = sink->rows_total,
            .bytes = sink->bytes_total,
            .bytes_estimate = sink->meta.bytes_estimate,
        };
    }
    add->done(add);
}

void snapshot_sink_add(struct snapshot_sink *sink, struct snapshot_add *add)
{
    ASSERT(sink->adding == NULL);
    ASSERT(!sink->is_complete);
    sink->adding = add;
    add->sink = sink;
    add->err = sink->failed;
    add->complete = false;
    io_job_start(sink->options.io, &add->job, sink_pool, sink->has_all_chunks ? merge_run : add_run,
                 add_done);
}

const struct snapshot_meta *snapshot_sink_meta(const struct snapshot_sink *sink)
{
    return sink->has_meta ? &sink->meta : NULL;
}

struct snapshot_progress snapshot_sink_progress(const struct snapshot_sink *sink)
{
    return sink->progress;
}

/* ---- shutdown ---- */

static void end_run(struct io_job *job)
{
    struct snapshot_sink *sink = LIST_ENTRY(job, struct snapshot_sink, end_job);
    environment_close(sink);
    memtable_unref(sink->table_rows);
    free(sink->pending.records);
    arena_done(&sink->pending.arena);
    if (!sink->is_complete || !sink->keep)
        IGNORE(store_dir_remove(sink->data_dir, STORE_DIR_NEW),
               "the next sink or the next startup removes it");
}

static void end_done(struct io_job *job)
{
    struct snapshot_sink *sink = LIST_ENTRY(job, struct snapshot_sink, end_job);
    void (*fn)(void *owner) = sink->end_fn;
    void *owner = sink->end_owner;
    arena_done(&sink->meta_arena);
    buffer_done(&sink->partial);
    buffer_done(&sink->merged_key);
    free(sink->data_dir);
    free(sink);
    fn(owner);
}

void snapshot_sink_end(struct snapshot_sink *sink, bool keep, void (*fn)(void *owner), void *owner)
{
    ASSERT(sink->adding == NULL);
    sink->keep = keep;
    sink->end_fn = fn;
    sink->end_owner = owner;
    io_job_start(sink->options.io, &sink->end_job, sink_pool, end_run, end_done);
}

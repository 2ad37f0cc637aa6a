#include "storage/snapshot/export.h"

#include <stdlib.h>

#include "base/buffer.h"
#include "base/bytes.h"
#include "storage/snapshot/bolt_write.h"
#include "storage/snapshot/etcd_row.h"
#include "storage/snapshot/trailer.h"
#include "storage/store/reader.h"
#include "storage/store/write.h"
#include "storage/tree/census.h"
#include "storage/tree/rev.h"
#include "storage/tree/table.h"

enum {
    ROW_ARENA_BYTES_MAX = 2 * REV_TREE_RECORD_BYTES_MAX,
    STEP_BYTES = 4 << 20, /* of rows read in one transaction */
    STEPS_MAX = 8,        /* per job */
    ROW_STEP_BYTES = 64,  /* minimum charge per row */
    TABLE_STEP_ROWS = 10000,
};

/* One pass over all rows. */
struct pass {
    struct bolt_writer *writer;
    bool owes_bucket;       /* it is optional, and has not been started yet */
    uint32_t bucket;        /* the current or next bucket */
    struct kv_revision at;  /* the next row of the bucket `key` */
    int64_t last_revision;  /* the newest revision of the rows so far */
    size_t table_key_bytes; /* size of table_key, the last row written; 0: none in this bucket */
    uint8_t table_key[TABLE_TREE_KEY_BYTES_MAX];
    bool ended;
};

struct snapshot_export {
    struct store *store;
    const struct etcd_table *tables;
    struct store_pin pin;
    struct store_state state;
    struct snapshot_export_read *reading;
    uint64_t offset; /* file offset of the next chunk to return */

    /* Owned by the job while it runs. */
    struct arena arena;    /* for one row */
    struct buffer encoded; /* the row's value in etcd's format */
    struct pass pass;
    uint64_t pages_bytes; /* 0: not measured yet */
    struct trailer_writer *trailer;
    uint64_t output_offset; /* file offset of `output` */
    struct slice output;    /* generated but not yet returned; owned by the writer or the trailer */
};

/* ---- rows ---- */

static enum snapshot_err record_put(struct snapshot_export *e, const struct kv_record *record)
{
    uint8_t key[ETCD_ROW_KEY_BYTES_MAX];
    size_t key_bytes = etcd_row_key(record, key);
    size_t size = etcd_row_value_size(record);
    if (e->pages_bytes > 0) { /* the measuring pass does not read the value */
        buffer_truncate(&e->encoded, 0);
        uint8_t *to = buffer_extend(&e->encoded, size);
        if (to == NULL)
            return SNAPSHOT_E_NOMEM;
        etcd_row_value_pack(record, to);
    }
    bool ok =
        bolt_writer_put(e->pass.writer, slice_of(key, key_bytes), slice_of(e->encoded.data, size));
    return ok ? SNAPSHOT_OK : SNAPSHOT_E_NOMEM;
}

/* If the newest revision has no row, writes the marker row that etcdutl uses for this case. */
static enum snapshot_err marker_row_put(struct snapshot_export *e)
{
    if (e->pass.last_revision >= e->state.revision || e->state.revision <= 1)
        return SNAPSHOT_OK;
    const struct kv_record mark = { .mod = { .main = e->state.revision } };
    uint8_t key[ETCD_ROW_KEY_BYTES_MAX];
    size_t key_bytes = etcd_row_key(&mark, key);
    bool ok = bolt_writer_put(e->pass.writer, slice_of(key, key_bytes), slice_of(NULL, 0));
    return ok ? SNAPSHOT_OK : SNAPSHOT_E_NOMEM;
}

/* Fails if a damaged page would hide table rows from the pass. */
static enum snapshot_err keys_end(struct snapshot_export *e, MDB_txn *txn)
{
    enum store_err err = census_of_tree(txn, e->store->trees.table);
    return err == STORE_OK ? marker_row_put(e) : snapshot_err_of_store(err);
}

/* Writes a batch of key rows, in its own read transaction. */
static enum snapshot_err keys_put(struct snapshot_export *e, bool *ret_ended)
{
    MDB_txn *txn;
    int rc = mdb_txn_begin(e->store->env, NULL, MDB_RDONLY, &txn);
    enum snapshot_err err = snapshot_err_of_store(store_err_of_mdb(rc));
    if (err != SNAPSHOT_OK)
        return err;
    const enum rev_wanted wanted = e->pages_bytes > 0 ? REV_WANT_RECORD : REV_WANT_KEY;
    struct rev_cursor records = { 0 };
    err = snapshot_err_of_store(rev_cursor_open(&records, txn, e->store->trees.rev));
    for (uint64_t bytes = 0; bytes < STEP_BYTES && err == SNAPSHOT_OK && !*ret_ended;) {
        struct kv_record record;
        bool found;
        arena_reset(&e->arena);
        err = snapshot_err_of_store(
            rev_cursor_seek(&records, e->pass.at, wanted, &e->arena, &record, &found));
        if (err != SNAPSHOT_OK)
            break;
        *ret_ended = !found || record.mod.main > e->state.revision;
        if (*ret_ended) {
            err = keys_end(e, txn);
            break;
        }
        record.value.size = record.value_bytes; /* all that the measuring pass needs */
        err = record_put(e, &record);
        bytes += ROW_STEP_BYTES + record.key.size + record.value.size;
        e->pass.last_revision = record.mod.main;
        e->pass.at = (struct kv_revision){ .main = record.mod.main, .sub = record.mod.sub + 1 };
        if (bolt_writer_output(e->pass.writer).size >= SNAPSHOT_EXPORT_CHUNK_BYTES)
            break;
    }
    rev_cursor_close(&records);
    store_reader_abort(txn);
    return err;
}

/* ---- system table rows ---- */

static enum snapshot_err table_row_put(struct snapshot_export *e, const struct etcd_table *table,
                                       MDB_cursor *rows, bool *ret_ended)
{
    struct pass *pass = &e->pass;
    bool has_started = pass->table_key_bytes > 0;
    struct slice from = has_started ? slice_of(pass->table_key, pass->table_key_bytes)
                                    : slice_of(&table->number, 1);
    struct kv_record row;
    bool found;
    arena_reset(&e->arena);
    enum store_err err = table_tree_seek(rows, from, has_started ? TABLE_TREE_AFTER : TABLE_TREE_AT,
                                         (int64_t)e->state.applied.index, &e->arena, &row, &found);
    if (err != STORE_OK)
        return snapshot_err_of_store(err);
    *ret_ended = !found || row.key.data[0] != table->number;
    if (*ret_ended)
        return SNAPSHOT_OK;
    struct slice key;
    struct slice value;
    if (!table->to_etcd(slice_of(row.key.data + 1, row.key.size - 1), row.value, &e->arena, &key,
                        &value))
        return SNAPSHOT_E_CORRUPT;
    memcpy(pass->table_key, row.key.data, row.key.size);
    pass->table_key_bytes = row.key.size;
    if (key.size == 0)
        return SNAPSHOT_OK;
    bool ok = !pass->owes_bucket || bolt_writer_bucket(pass->writer, table->bucket);
    pass->owes_bucket = false;
    return ok && bolt_writer_put(pass->writer, key, value) ? SNAPSHOT_OK : SNAPSHOT_E_NOMEM;
}

/* Writes a batch of system table rows, in its own read transaction. */
static enum snapshot_err table_put(struct snapshot_export *e, const struct etcd_table *table,
                                   bool *ret_ended)
{
    MDB_txn *txn;
    MDB_cursor *rows;
    int rc = mdb_txn_begin(e->store->env, NULL, MDB_RDONLY, &txn);
    if (rc != MDB_SUCCESS)
        return snapshot_err_of_store(store_err_of_mdb(rc));
    rc = mdb_cursor_open(txn, e->store->trees.table, &rows);
    enum snapshot_err err = snapshot_err_of_store(store_err_of_mdb(rc));
    for (int i = 0; i < TABLE_STEP_ROWS && err == SNAPSHOT_OK && !*ret_ended; i++) {
        err = table_row_put(e, table, rows, ret_ended);
        if (bolt_writer_output(e->pass.writer).size >= SNAPSHOT_EXPORT_CHUNK_BYTES)
            break;
    }
    if (rc == MDB_SUCCESS)
        mdb_cursor_close(rows);
    store_reader_abort(txn);
    return err;
}

static const struct etcd_table *table_of(const struct snapshot_export *e, const char *bucket)
{
    const struct etcd_table *table = e->tables;
    while (table->bucket != NULL && strcmp(table->bucket, bucket) != 0)
        table++;
    return table->bucket != NULL ? table : NULL;
}

/* ---- all buckets ---- */

/* Writes a plain integer, whereas meta_revision_put encodes a revision like a row key. */
static bool meta_number_put(struct snapshot_export *e, const char *name, uint64_t number)
{
    uint8_t value[8];
    put_be64(value, number);
    return bolt_writer_put(e->pass.writer, slice_of_text(name), slice_of(value, sizeof value));
}

static bool meta_revision_put(struct snapshot_export *e, const char *name, int64_t revision)
{
    const struct kv_record record = { .mod = { .main = revision } };
    uint8_t value[ETCD_ROW_KEY_BYTES_MAX];
    size_t size = etcd_row_key(&record, value);
    return revision == 0 ||
           bolt_writer_put(e->pass.writer, slice_of_text(name), slice_of(value, size));
}

/* Omits `storageVersion`, which etcd 3.6 and later write. They treat a database with a term but no
 * version as 3.5 and upgrade it, so every version from 3.4 on can restore the file. */
static enum snapshot_err meta_put(struct snapshot_export *e, bool *ret_ended)
{
    *ret_ended = true;
    bool ok = meta_number_put(e, "consistent_index", e->state.applied.index) &&
              meta_revision_put(e, "finishedCompactRev", e->state.compacted_revision) &&
              meta_revision_put(e, "scheduledCompactRev", e->state.compact_revision) &&
              meta_number_put(e, "term", e->state.applied.term);
    return ok ? SNAPSHOT_OK : SNAPSHOT_E_NOMEM;
}

/* etcd's buckets, sorted by name. `put` writes a batch of rows and reports whether it was the last.
 * It is NULL if the bucket is empty or comes from a table. Members are omitted, because a restore
 * does not keep them. etcd ignores a bucket of our own, which is written only if it has rows. */
static const struct {
    const char *name;
    enum snapshot_err (*put)(struct snapshot_export *e, bool *ret_ended);
    bool is_optional;
} buckets[] = {
    { .name = "alarm" },
    { .name = "auth" },
    { .name = "authRoles" },
    { .name = "authUsers" },
    { .name = "cluster" },
    { .name = "key", .put = keys_put },
    { .name = "lease" },
    { .name = "members" },
    { .name = "members_removed" },
    { .name = "meta", .put = meta_put },
    { .name = "quotas", .is_optional = true },
};
enum { BUCKET_COUNT = sizeof buckets / sizeof buckets[0] };

/* ---- the file ---- */

static enum snapshot_err pass_begin(struct snapshot_export *e)
{
    bolt_writer_free(e->pass.writer);
    e->pass = (struct pass){ .writer = bolt_writer_new(e->pages_bytes / BOLT_PAGE_BYTES) };
    e->output = slice_of(NULL, 0);
    e->output_offset = 0;
    if (e->pages_bytes > 0) {
        trailer_writer_free(e->trailer);
        e->trailer = trailer_writer_new(e->pages_bytes);
    }
    bool ok = e->pass.writer != NULL && (e->pages_bytes == 0 || e->trailer != NULL) &&
              bolt_writer_bucket(e->pass.writer, buckets[0].name);
    if (ok && e->pages_bytes > 0) {
        e->output = bolt_writer_output(e->pass.writer);
        trailer_writer_add(e->trailer, e->output);
    }
    return ok ? SNAPSHOT_OK : SNAPSHOT_E_NOMEM;
}

/* Advances the pass by one step: some rows, or the end of a bucket. */
static enum snapshot_err pass_advance(struct snapshot_export *e)
{
    struct pass *pass = &e->pass;
    const struct etcd_table *table = table_of(e, buckets[pass->bucket].name);
    bool ended = buckets[pass->bucket].put == NULL && table == NULL;
    enum snapshot_err err = SNAPSHOT_OK;
    if (table != NULL)
        err = table_put(e, table, &ended);
    else if (!ended)
        err = buckets[pass->bucket].put(e, &ended);
    if (err != SNAPSHOT_OK || !ended)
        return err;
    pass->table_key_bytes = 0;
    pass->bucket++;
    pass->ended = pass->bucket == BUCKET_COUNT;
    pass->owes_bucket = !pass->ended && buckets[pass->bucket].is_optional;
    bool ok = pass->ended ? bolt_writer_end(pass->writer)
                          : pass->owes_bucket ||
                                bolt_writer_bucket(pass->writer, buckets[pass->bucket].name);
    return ok ? SNAPSHOT_OK : SNAPSHOT_E_NOMEM;
}

static uint64_t file_bytes(const struct snapshot_export *e)
{
    return e->pages_bytes + trailer_bytes(e->pages_bytes);
}

/* Generates the next part of the file into `output`. */
static enum snapshot_err file_advance(struct snapshot_export *e)
{
    e->output_offset += e->output.size;
    bolt_writer_output_taken(e->pass.writer);
    e->output = slice_of(NULL, 0);
    if (e->pass.ended) {
        e->output = trailer_writer_end(e->trailer);
        return SNAPSHOT_OK;
    }
    enum snapshot_err err = pass_advance(e);
    e->output = bolt_writer_output(e->pass.writer);
    if (err == SNAPSHOT_OK)
        trailer_writer_add(e->trailer, e->output);
    return err;
}

/* Returns true if the next chunk has been generated. */
static bool has_next(const struct snapshot_export *e)
{
    return e->pages_bytes > 0 && e->offset >= e->output_offset &&
           e->offset - e->output_offset < e->output.size;
}

static enum snapshot_err advance(struct snapshot_export *e)
{
    if (e->pages_bytes > 0)
        return e->offset < e->output_offset ? pass_begin(e) : file_advance(e);
    enum snapshot_err err = e->pass.writer == NULL ? pass_begin(e) : pass_advance(e);
    if (err != SNAPSHOT_OK || !e->pass.ended)
        return err;
    e->pages_bytes = bolt_writer_page_count(e->pass.writer) * BOLT_PAGE_BYTES;
    return pass_begin(e);
}

static void read_run(struct io_job *job)
{
    struct snapshot_export_read *read = LIST_ENTRY(job, struct snapshot_export_read, job);
    struct snapshot_export *e = read->from;
    for (int i = 0; i < STEPS_MAX && !has_next(e) && read->err == SNAPSHOT_OK; i++) {
        bool is_past_end = e->pages_bytes > 0 && e->offset >= file_bytes(e);
        read->err = is_past_end ? SNAPSHOT_E_SEQ : advance(e);
    }
    if (read->err != SNAPSHOT_OK || !has_next(e))
        return;
    size_t from = (size_t)(e->offset - e->output_offset);
    size_t size = e->output.size - from;
    size = size < SNAPSHOT_EXPORT_CHUNK_BYTES ? size : SNAPSHOT_EXPORT_CHUNK_BYTES;
    read->bytes = slice_of(e->output.data + from, size);
}

/* ---- event loop side ---- */

enum snapshot_err snapshot_export_open(struct snapshot_export **ret_export, struct store *store,
                                       const struct etcd_table *tables, uint64_t pin_until_ms)
{
    struct snapshot_export *e = calloc(1, sizeof *e);
    if (e == NULL)
        return SNAPSHOT_E_NOMEM;
    e->store = store;
    e->tables = tables;
    e->encoded = buffer_growable(BUFFER_UNCAPPED); /* one record */
    e->state = *store_published(store);
    e->state.membership = slice_of(NULL, 0); /* the store's copy changes with the next flush */
    e->pin.until_ms = pin_until_ms;
    e->pin.index = (int64_t)e->state.applied.index;
    list_init(&e->pin.link);
    if (!store_pin_add(store, &e->pin)) {
        free(e);
        return SNAPSHOT_E_BUSY;
    }
    arena_init(&e->arena, ROW_ARENA_BYTES_MAX);
    *ret_export = e;
    return SNAPSHOT_OK;
}

void snapshot_export_close(struct snapshot_export *e)
{
    if (e == NULL)
        return;
    ASSERT(e->reading == NULL);
    store_pin_remove(e->store, &e->pin);
    bolt_writer_free(e->pass.writer);
    trailer_writer_free(e->trailer);
    arena_done(&e->arena);
    buffer_done(&e->encoded);
    free(e);
}

bool snapshot_export_renew(struct snapshot_export *e, uint64_t until_ms)
{
    e->pin.until_ms = until_ms;
    return !e->pin.expired;
}

void snapshot_export_seek(struct snapshot_export *e, uint64_t offset)
{
    ASSERT(e->reading == NULL);
    e->offset = offset;
}

/* If a flush released the pin, it may have removed rows that the job was reading, so an error
 * from the job does not mean damage. */
static void read_done(struct io_job *job)
{
    struct snapshot_export_read *read = LIST_ENTRY(job, struct snapshot_export_read, job);
    struct snapshot_export *e = read->from;
    e->reading = NULL;
    if (e->pin.expired)
        read->err = SNAPSHOT_E_EXPIRED;
    if (read->err == SNAPSHOT_OK && e->pages_bytes > 0) {
        e->offset += read->bytes.size;
        read->remaining_bytes = e->offset < file_bytes(e) ? file_bytes(e) - e->offset : 0;
        read->last = read->remaining_bytes == 0;
    }
    read->done(read);
}

void snapshot_export_read(struct snapshot_export *e, struct snapshot_export_read *read)
{
    ASSERT(e->reading == NULL);
    e->reading = read;
    read->from = e;
    read->err = SNAPSHOT_OK;
    read->bytes = slice_of(NULL, 0);
    read->last = false;
    read->remaining_bytes = 0;
    /* Queued behind long reads (IO_POOL_READ), each chunk could wait for a minute. */
    read->job = (struct io_job){
        .run = read_run, .done = read_done, .pool = IO_POOL_CHUNK, .is_urgent = true
    };
    list_init(&read->job.link);
    io_offload(e->store->io, &read->job);
}

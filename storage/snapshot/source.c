#include "storage/snapshot/source.h"

#include <stdlib.h>

#include "base/number.h"
#include "storage/snapshot/compress.h"
#include "storage/store/fault_handler.h"
#include "storage/store/reader.h"
#include "storage/store/write.h"
#include "storage/tree/census.h"
#include "storage/tree/rev.h"
#include "storage/tree/table.h"

enum {
    ARENA_BYTES_MAX = 3 * (REV_TREE_RECORD_BYTES_MAX + SNAPSHOT_META_BYTES_MAX),
    META_ARENA_BYTES_MAX = 2 * SNAPSHOT_META_BYTES_MAX,
};

/* The start of a chunk, which fully determines its contents. */
struct cursor {
    struct kv_revision mod; /* revision of the next row, or a lower bound for it */
    uint64_t offset;        /* bytes of that row in earlier chunks */
    /* Table rows come first. table_key is the last one that was started. */
    bool tables_ended;
    uint32_t table_key_bytes; /* 0: none yet */
    uint8_t table_key[TABLE_TREE_KEY_BYTES_MAX];
    uint64_t rows_total;
    uint64_t bytes_total;
    uint64_t chain;
};

struct snapshot_source {
    struct store *store;
    uint64_t id;
    uint32_t row_bytes_max;
    struct store_pin pin;
    struct store_state state;
    struct arena meta_arena;
    struct slice meta; /* for the first chunk */
    uint64_t bytes_estimate;

    /* The window of readable chunks: cursors[i % (SNAPSHOT_WINDOW_MAX + 1)] for i in [acked, next].
     * There is one more cursor than chunks, because reading a chunk also determines where the next
     * one starts. */
    struct cursor cursors[SNAPSHOT_WINDOW_MAX + 1];
    uint64_t acked; /* every chunk below this one is acknowledged */
    uint64_t next;  /* the lowest chunk not yet read */
    bool ended;     /* chunk next - 1 is the last */
    struct snapshot_read *reading;

    /* Owned by the job while it runs. */
    struct cursor from;
    struct cursor to;
    struct rev_cursor records;
    struct arena arena;       /* for one row */
    struct kv_record partial; /* arena row that continues in the next chunk; mod.main 0: none */
};

/* ---- lifecycle ---- */

static struct cursor *cursor_at(struct snapshot_source *source, uint64_t seq)
{
    return &source->cursors[seq % (SNAPSHOT_WINDOW_MAX + 1)];
}

static bool meta_build(struct snapshot_source *source)
{
    source->bytes_estimate = store_usage(source->store).in_use_bytes;
    const struct snapshot_meta meta = {
        .cluster_id = source->store->cluster_id,
        .state = *store_published(source->store),
        .bytes_estimate = source->bytes_estimate,
    };
    source->state = meta.state;
    source->state.membership = slice_of(NULL, 0); /* the store's copy changes with a flush */
    return snapshot_meta_encode(&meta, &source->meta_arena, &source->meta);
}

enum snapshot_err snapshot_source_open(struct snapshot_source **ret_source, struct store *store,
                                       const struct snapshot_source_options *options)
{
    ASSERT(store_published(store)->applied.index > 0);
    ASSERT(options->row_bytes_max >= SNAPSHOT_ROW_BYTES_MIN);
    ASSERT(options->row_bytes_max <= SNAPSHOT_ROW_BYTES_MAX);
    struct snapshot_source *source = calloc(1, sizeof *source);
    if (source == NULL)
        return SNAPSHOT_E_NOMEM;
    source->store = store;
    source->id = options->id;
    source->row_bytes_max = options->row_bytes_max;
    source->pin.until_ms = options->pin_until_ms;
    list_init(&source->pin.link);
    arena_init(&source->arena, ARENA_BYTES_MAX);
    arena_init(&source->meta_arena, META_ARENA_BYTES_MAX);
    cursor_at(source, 0)->chain = snapshot_chain_start(options->id);
    enum snapshot_err err = meta_build(source) ? SNAPSHOT_OK : SNAPSHOT_E_NOMEM;
    source->pin.index = (int64_t)source->state.applied.index;
    if (err == SNAPSHOT_OK && !store_pin_add(store, &source->pin))
        err = SNAPSHOT_E_BUSY;
    if (err != SNAPSHOT_OK) {
        arena_done(&source->meta_arena);
        free(source);
        return err;
    }
    *ret_source = source;
    return SNAPSHOT_OK;
}

void snapshot_source_close(struct snapshot_source *source)
{
    if (source == NULL)
        return;
    ASSERT(source->reading == NULL);
    store_pin_remove(source->store, &source->pin);
    arena_done(&source->arena);
    arena_done(&source->meta_arena);
    free(source);
}

struct raft_pos snapshot_source_pos(const struct snapshot_source *source)
{
    return source->state.applied;
}

bool snapshot_source_renew(struct snapshot_source *source, uint64_t until_ms)
{
    source->pin.until_ms = until_ms;
    return !source->pin.expired;
}

struct snapshot_progress snapshot_source_progress(const struct snapshot_source *source)
{
    const struct cursor *last = &source->cursors[source->next % (SNAPSHOT_WINDOW_MAX + 1)];
    return (struct snapshot_progress){
        .chunks = source->next,
        .rows = last->rows_total,
        .bytes = last->bytes_total,
        .bytes_estimate = source->bytes_estimate,
    };
}

/* ---- the job: one chunk ---- */

/* Copies as much of the row as fits, starting at `offset` in the concatenated header, key and
 * value. */
static size_t row_copy(const struct kv_record *record, uint64_t offset, uint8_t *to, size_t space)
{
    uint8_t header[SNAPSHOT_ROW_HEADER_BYTES];
    snapshot_row_encode(header, record);
    const struct slice parts[] = { slice_of(header, sizeof header), record->key,
                                   snapshot_row_value(record) };
    size_t copied = 0;
    for (size_t i = 0; i < sizeof parts / sizeof parts[0] && copied < space; i++) {
        if (offset >= parts[i].size) {
            offset -= parts[i].size;
            continue;
        }
        size_t left = parts[i].size - (size_t)offset;
        size_t size = left < space - copied ? left : space - copied;
        memcpy(to + copied, parts[i].data + offset, size);
        copied += size;
        offset = 0;
    }
    return copied;
}

static void row_drop(struct snapshot_source *source)
{
    source->partial = (struct kv_record){ 0 };
    arena_reset(&source->arena);
}

/* Finds the system table row at the cursor, or the first one after it. */
static enum store_err table_row_find(struct snapshot_source *source, MDB_txn *txn,
                                     struct kv_record *ret_row, bool *ret_found)
{
    static const uint8_t first_key[] = { 1 };
    const struct cursor *at = &source->to;
    struct slice key = slice_of(at->table_key, at->table_key_bytes);
    bool has_started = at->offset > 0;
    MDB_cursor *rows;
    row_drop(source);
    int rc = mdb_cursor_open(txn, source->store->trees.table, &rows);
    if (rc != MDB_SUCCESS)
        return store_err_of_mdb(rc);
    enum store_err err =
        table_tree_seek(rows, key.size > 0 ? key : slice_of(first_key, sizeof first_key),
                        key.size == 0 || has_started ? TABLE_TREE_AT : TABLE_TREE_AFTER,
                        (int64_t)source->state.applied.index, &source->arena, ret_row, ret_found);
    mdb_cursor_close(rows);
    ret_row->mod.main = 0; /* the receiver does not need the index of the change */
    if (err == STORE_OK && has_started && !(*ret_found && slice_equal(ret_row->key, key)))
        return STORE_E_CORRUPT; /* part of the row was already sent */
    return err;
}

/* Finds the record at the cursor. A long record started by the previous chunk is still in the
 * arena. */
static enum store_err record_find(struct snapshot_source *source, struct kv_record *ret_record,
                                  bool *ret_found)
{
    const struct cursor *at = &source->to;
    const struct kv_record *partial = &source->partial;
    if (at->offset > 0 && partial->mod.main == at->mod.main && partial->mod.sub == at->mod.sub) {
        *ret_record = *partial;
        *ret_found = true;
        return STORE_OK;
    }
    row_drop(source);
    enum store_err err = rev_cursor_seek(&source->records, at->mod, REV_WANT_STORED, &source->arena,
                                         ret_record, ret_found);
    if (err != STORE_OK)
        return err;
    *ret_found = *ret_found && ret_record->mod.main <= source->state.revision;
    bool is_same =
        *ret_found && ret_record->mod.main == at->mod.main && ret_record->mod.sub == at->mod.sub;
    return at->offset > 0 && !is_same ? STORE_E_CORRUPT : STORE_OK; /* partly sent already */
}

static enum store_err row_find(struct snapshot_source *source, MDB_txn *txn,
                               struct kv_record *ret_record, bool *ret_found)
{
    *ret_found = false;
    if (!source->to.tables_ended) {
        enum store_err err = table_row_find(source, txn, ret_record, ret_found);
        if (err != STORE_OK || *ret_found)
            return err;
        source->to.tables_ended = true;
    }
    return record_find(source, ret_record, ret_found);
}

/* Advances the cursor by `copied` bytes of this row. Returns true if the row is finished. */
static bool cursor_move(struct snapshot_source *source, const struct kv_record *record,
                        size_t copied)
{
    struct cursor *at = &source->to;
    at->bytes_total += copied;
    at->offset += copied;
    if (at->tables_ended) {
        at->mod = record->mod;
    } else {
        memcpy(at->table_key, record->key.data, record->key.size);
        at->table_key_bytes = (uint32_t)record->key.size;
    }
    size_t body_bytes = record->key.size + snapshot_row_value(record).size;
    if (at->offset < SNAPSHOT_ROW_HEADER_BYTES + body_bytes)
        return false;
    at->mod.sub += at->tables_ended;
    at->offset = 0;
    at->rows_total++;
    return true;
}

/* Saves the next chunk from verifying the record again. The map is valid only until this one ends.
 */
static enum store_err partial_keep(struct snapshot_source *source, struct kv_record record)
{
    if (!source->to.tables_ended || source->partial.mod.main != 0)
        return STORE_OK;
    if (!arena_copy(&source->arena, record.key, &record.key) ||
        !arena_copy(&source->arena, record.value, &record.value))
        return STORE_E_NOMEM;
    source->partial = record;
    return STORE_OK;
}

/* Fills the chunk's row bytes, starting at source->to and advancing it. A compressed value takes
 * the space of its plain size, which bounds the work of verifying a chunk at both ends. */
static enum store_err rows_fill(struct snapshot_source *source, MDB_txn *txn, uint8_t *to,
                                bool *ret_last)
{
    struct cursor *at = &source->to;
    size_t space = source->row_bytes_max;
    *ret_last = false;
    while (space > 0 || at->offset == 0) { /* when full, only check for another row */
        struct kv_record record;
        bool found;
        enum store_err err = row_find(source, txn, &record, &found);
        if (err != STORE_OK)
            return err;
        *ret_last = !found;
        if (!found || space == 0)
            return STORE_OK;
        size_t copied = row_copy(&record, at->offset, to, space);
        to += copied;
        space -= copied;
        if (!cursor_move(source, &record, copied))
            return partial_keep(source, record);
        if (record.compressed.size > 0)
            space -= min_u64(space, record.value_bytes - record.compressed.size);
    }
    return STORE_OK;
}

struct filling {
    struct snapshot_read *read;
    MDB_txn *txn;
    uint8_t *to;
    enum store_err err;
};

static void filling_run(void *owner)
{
    struct filling *f = owner;
    struct snapshot_source *source = f->read->source;
    const struct store *s = source->store;
    if (f->read->seq == 0)
        f->err = census_of_tree(f->txn, s->trees.table);
    if (f->err == STORE_OK)
        f->err = rev_cursor_open(&source->records, f->txn, s->trees.rev);
    if (f->err == STORE_OK)
        f->err = rows_fill(source, f->txn, f->to, &f->read->last);
}

static enum store_err chunk_fill(struct snapshot_source *source, struct snapshot_read *read)
{
    uint8_t *to = read->block->data;
    struct slice meta = read->seq == 0 ? source->meta : slice_of(NULL, 0);
    slice_copy(to + SNAPSHOT_HEADER_BYTES, meta);
    struct filling f = { .read = read, .to = to + SNAPSHOT_HEADER_BYTES + meta.size };
    int rc = mdb_txn_begin(source->store->env, NULL, MDB_RDONLY, &f.txn);
    if (rc != MDB_SUCCESS)
        return store_err_of_mdb(rc);
    enum store_err err = store_fault_handler_try(filling_run, &f) ? f.err : STORE_E_CORRUPT;
    rev_cursor_close(&source->records);
    store_reader_abort(f.txn);
    if (err != STORE_OK)
        return err;
    struct snapshot_chunk_header header = {
        .id = source->id,
        .seq = read->seq,
        .flags = (read->seq == 0 ? SNAPSHOT_FIRST : 0u) | (read->last ? SNAPSHOT_LAST : 0u),
        .meta_bytes = (uint32_t)meta.size,
        .row_bytes = (uint32_t)(source->to.bytes_total - source->from.bytes_total),
        .rows_total = source->to.rows_total,
        .row_bytes_total = source->to.bytes_total,
    };
    snapshot_chunk_finish(to, &header, source->from.chain);
    source->to.chain = header.chain;
    read->chunk = slice_of(to, SNAPSHOT_HEADER_BYTES + meta.size + header.row_bytes);
    return STORE_OK;
}

static void read_run(struct io_job *job)
{
    struct snapshot_read *read = LIST_ENTRY(job, struct snapshot_read, job);
    struct snapshot_source *source = read->source;
    size_t meta_bytes = read->seq == 0 ? source->meta.size : 0;
    source->to = source->from;
    read->block = block_new(SNAPSHOT_HEADER_BYTES + meta_bytes + source->row_bytes_max);
    read->err =
        read->block == NULL ? SNAPSHOT_E_NOMEM : snapshot_err_of_store(chunk_fill(source, read));
    size_t plain_bytes = read->chunk.size;
    if (read->err == SNAPSHOT_OK && read->may_compress)
        read->chunk.size = snapshot_compress(read->block->data, plain_bytes);
    read->is_compressed = read->chunk.size < plain_bytes;
}

/* ---- event loop side ---- */

/* The pin covers unacknowledged chunks, which may be read again, and any chunk that a job is
 * reading, even if it is acknowledged in the meantime. */
static void pin_advance(struct snapshot_source *source)
{
    const struct cursor *acked = cursor_at(source, source->acked);
    const struct cursor *from = source->reading != NULL ? &source->from : acked;
    source->pin.revision = from->mod.main < acked->mod.main ? from->mod.main : acked->mod.main;
    if (from->tables_ended && acked->tables_ended)
        source->pin.index = INT64_MAX;
}

/* If a flush released the pin, it may have removed rows that the job was reading, so an error
 * from the job does not mean damage. */
static void read_done(struct io_job *job)
{
    struct snapshot_read *read = LIST_ENTRY(job, struct snapshot_read, job);
    struct snapshot_source *source = read->source;
    source->reading = NULL;
    pin_advance(source);
    if (source->pin.expired)
        read->err = SNAPSHOT_E_EXPIRED;
    if (read->err == SNAPSHOT_E_CORRUPT)
        atomic_store(&source->store->is_damaged, true);
    if (read->err != SNAPSHOT_OK) {
        block_unref(read->block);
        read->block = NULL;
        read->chunk = slice_of(NULL, 0);
    } else if (read->seq == source->next) {
        source->next++;
        source->ended = read->last;
        *cursor_at(source, source->next) = source->to;
    }
    read->done(read);
}

/* Reports an expired pin asynchronously, like any other error. */
static void expired_run(struct io_job *job)
{
    struct snapshot_read *read = LIST_ENTRY(job, struct snapshot_read, job);
    read->err = SNAPSHOT_E_EXPIRED;
}

bool snapshot_source_may_read(const struct snapshot_source *source, uint64_t seq)
{
    if (seq < source->acked || seq > source->next || seq - source->acked >= SNAPSHOT_WINDOW_MAX)
        return false;
    return seq < source->next || !source->ended;
}

void snapshot_source_read(struct snapshot_source *source, struct snapshot_read *read)
{
    ASSERT(source->reading == NULL);
    ASSERT(snapshot_source_may_read(source, read->seq));
    source->reading = read;
    source->from = *cursor_at(source, read->seq);
    read->source = source;
    read->err = SNAPSHOT_OK;
    read->block = NULL;
    read->chunk = slice_of(NULL, 0);
    read->last = false;
    /* A member is waiting for each chunk, and would time out behind long reads (IO_POOL_READ). */
    read->job = (struct io_job){ .run = source->pin.expired ? expired_run : read_run,
                                 .done = read_done,
                                 .pool = IO_POOL_DISK };
    list_init(&read->job.link);
    io_offload(source->store->io, &read->job);
}

bool snapshot_source_ack(struct snapshot_source *source, uint64_t next_seq)
{
    if (next_seq > source->next)
        return false;
    if (next_seq > source->acked) {
        source->acked = next_seq;
        pin_advance(source);
    }
    return true;
}

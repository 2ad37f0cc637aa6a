#include "storage/convert/transfer.h"

#include <stdlib.h>

#include "base/number.h"
#include "storage/convert/old_rev.h"
#include "storage/convert/progress.h"

constexpr uint64_t STEP_BYTES = 32 << 20;
constexpr uint64_t ROW_BYTES = 64; /* counted for each row, besides its contents */
constexpr size_t BATCH_RECORDS = 1024;
constexpr size_t BATCH_KEY_BYTES = 1 << 20;
constexpr size_t ARENA_BYTES_MAX = (size_t)512 << 20; /* a record, in all its forms */

struct transfer {
    const struct old_store *old;
    struct store_writer writer;
    struct convert_progress progress;
    uint64_t step_bytes;
    uint64_t bytes; /* that the current step has read */
    struct old_scan scan;
    struct buffer joined;
    struct arena arena;
    size_t batch_count;
    size_t batch_key_bytes;
    struct kv_record batch[BATCH_RECORDS];
};

static struct slice slice_of_val(MDB_val val)
{
    return slice_of(val.mv_data, val.mv_size);
}

/* For the result of a write. Damage in the new store must not be taken for damage in the old. */
static enum store_err of_new_store(enum store_err err)
{
    return err == STORE_E_CORRUPT ? STORE_E_GONE : err;
}

/* Sets where the next step continues. */
static enum store_err step_end(struct transfer *t, bool has_more, struct slice next)
{
    buffer_truncate(&t->progress.next, 0);
    if (has_more)
        return buffer_add(&t->progress.next, next) ? STORE_OK : STORE_E_NOMEM;
    t->progress.phase++;
    t->progress.rows = 0;
    return STORE_OK;
}

/* ---- trees that are read row by row ---- */

/* Handles at least the scan's row, and moves past what it has handled. */
typedef enum store_err take_fn(struct transfer *t);

static enum store_err record_take(struct transfer *t)
{
    struct kv_record record;
    arena_reset(&t->arena);
    enum store_err err = old_rev_read(&t->scan, &t->joined, &t->arena, &record);
    t->bytes += ROW_BYTES + t->joined.size;
    return err == STORE_OK ? of_new_store(store_rev_write(&t->writer, &record)) : err;
}

static enum store_err row_skip(struct transfer *t)
{
    t->bytes += ROW_BYTES + t->scan.key.mv_size + t->scan.row.mv_size;
    return old_scan_next(&t->scan);
}

static enum store_err row_copy(struct transfer *t, MDB_dbi to_tree)
{
    struct store_writer *w = &t->writer;
    struct slice key = slice_of_val(t->scan.key);
    struct slice row = slice_of_val(t->scan.row);
    uint8_t *to;
    enum store_err err =
        store_writer_reserve(w, key.size + max_u64(row.size, store_row_dirty_bytes(row.size)));
    if (err == STORE_OK)
        err = store_row_append(w->txn, to_tree, nullptr, key, row.size, &to);
    if (err != STORE_OK)
        return of_new_store(err);
    slice_copy(to, row);
    return row_skip(t);
}

static enum store_err count_take(struct transfer *t)
{
    return row_copy(t, t->writer.store->trees.count);
}

static enum store_err table_take(struct transfer *t)
{
    return row_copy(t, t->writer.store->trees.table);
}

static enum store_err log_take(struct transfer *t)
{
    return row_copy(t, t->writer.store->trees.log);
}

static enum store_err rows_step(struct transfer *t, enum old_tree tree, take_fn *take)
{
    struct old_scan *scan = &t->scan;
    enum store_err err =
        old_scan_begin(scan, t->old, tree, buffer_slice(&t->progress.next), t->progress.rows);
    while (err == STORE_OK && scan->has_row && t->bytes < t->step_bytes)
        err = take(t);
    t->progress.rows = t->old->rows[tree] - scan->rows_left;
    if (err == STORE_OK)
        err = step_end(t, scan->has_row, slice_of_val(scan->key));
    old_scan_end(scan);
    return err;
}

/* ---- the keys ---- */

static enum store_err batch_write(struct transfer *t)
{
    enum store_err err =
        t->batch_count > 0 ? store_keys_load(&t->writer, t->batch, t->batch_count) : STORE_OK;
    t->batch_count = t->batch_key_bytes = 0;
    arena_reset(&t->arena);
    return of_new_store(err);
}

/* An unpublished change ends its batch, so that it shares no run with another: the flush that
 * writes it again must find no run that overlaps its own. */
static enum store_err batch_add(struct transfer *t, struct kv_record record)
{
    if (!arena_copy(&t->arena, record.key, &record.key))
        return STORE_E_NOMEM;
    t->batch[t->batch_count++] = record;
    t->batch_key_bytes += record.key.size;
    t->bytes += ROW_BYTES + record.key.size;
    bool is_complete = t->batch_count == BATCH_RECORDS || t->batch_key_bytes >= BATCH_KEY_BYTES ||
                       record.mod.main > t->old->meta.state.revision;
    return is_complete ? batch_write(t) : STORE_OK;
}

/* Takes all versions of the key in *record, and leaves the first of the next key there. */
static enum store_err versions_take(struct transfer *t, struct key_tree_cursor *keys,
                                    struct kv_record *record, bool *ret_found)
{
    buffer_truncate(&t->joined, 0);
    enum store_err err = buffer_add(&t->joined, record->key) ? STORE_OK : STORE_E_NOMEM;
    while (err == STORE_OK && *ret_found && slice_equal(record->key, buffer_slice(&t->joined))) {
        t->progress.rows++;
        err = batch_add(t, *record);
        if (err == STORE_OK)
            err = key_tree_cursor_next(keys, record, ret_found);
    }
    return err;
}

static enum store_err keys_step(struct transfer *t)
{
    struct key_tree_cursor *keys = nullptr;
    struct kv_record record = {};
    bool found = false;
    arena_reset(&t->arena);
    enum store_err err =
        key_tree_cursor_open(t->old->txn, t->old->trees[OLD_TREE_KEY], INT64_MAX, true, &keys);
    if (err == STORE_OK)
        err = key_tree_cursor_seek(keys, buffer_slice(&t->progress.next), &record, &found);
    while (err == STORE_OK && found && t->bytes < t->step_bytes)
        err = versions_take(t, keys, &record, &found);
    if (err == STORE_OK)
        err = batch_write(t);
    if (err == STORE_OK)
        err = step_end(t, found, record.key);
    key_tree_cursor_close(keys);
    return err;
}

/* ---- steps ---- */

/* The key cursor cannot tell whether a damaged page hides rows, so they are counted first. */
static const struct phase {
    enum old_tree tree;
    take_fn *take; /* nullptr: keys_step */
    bool is_exported;
} phases[] = {
    { OLD_TREE_REV, record_take, true },  { OLD_TREE_KEY, row_skip, false },
    { OLD_TREE_KEY, nullptr, false },     { OLD_TREE_COUNT, count_take, false },
    { OLD_TREE_TABLE, table_take, true }, { OLD_TREE_LOG, log_take, true },
};
constexpr uint32_t PHASES = sizeof phases / sizeof *phases;

static uint32_t percent_done(const struct transfer *t)
{
    uint64_t done = 0;
    uint64_t total = 1; /* the last commit */
    for (uint32_t i = 0; i < PHASES; i++) {
        uint64_t rows = t->old->rows[phases[i].tree];
        total += rows;
        if (i <= t->progress.phase)
            done += i < t->progress.phase ? rows : min_u64(t->progress.rows, rows);
    }
    return (uint32_t)(100 * done / total);
}

static enum store_err commit_and_renew(struct store_writer *w)
{
    enum store_err err = store_writer_commit(w);
    return err == STORE_OK ? store_writer_renew(w) : err;
}

/* The progress has a transaction of its own, so that it cannot become durable before rows that the
 * writer has buffered. After a crash between the two, the step is repeated. */
static enum store_err step_take(struct transfer *t)
{
    const struct phase *phase = &phases[t->progress.phase];
    t->bytes = 0;
    enum store_err err = phase->take ? rows_step(t, phase->tree, phase->take) : keys_step(t);
    if (err != STORE_OK)
        return err;
    err = commit_and_renew(&t->writer);
    if (err == STORE_OK)
        err = convert_progress_put(&t->writer, t->old->fingerprint, &t->progress);
    return of_new_store(err == STORE_OK ? commit_and_renew(&t->writer) : err);
}

/* The counts are valid only with their seed. A new store's own would keep the copied rows from
 * being appended. */
static enum store_err first_step_prepare(struct transfer *t)
{
    struct store *store = t->writer.store;
    store->count_seed = t->old->meta.count_seed;
    return store_err_of_mdb(mdb_drop(t->writer.txn, store->trees.count, 0));
}

static enum store_err steps_take(struct transfer *t, enum transfer_mode mode,
                                 const struct store_convert_options *options)
{
    enum store_err err = mode == TRANSFER_RESUME
                             ? convert_progress_get(&t->writer, t->old->fingerprint, &t->progress)
                             : first_step_prepare(t);
    err = of_new_store(err);
    while (err == STORE_OK && t->progress.phase < PHASES) {
        if (options->on_progress)
            options->on_progress(options->owner, percent_done(t));
        if (mode == TRANSFER_FOR_EXPORT && !phases[t->progress.phase].is_exported)
            t->progress.phase++;
        else
            err = step_take(t);
    }
    if (err != STORE_OK)
        return err;
    err = convert_progress_remove(&t->writer);
    t->writer.publish = t->old->meta.state;
    return of_new_store(err == STORE_OK ? store_writer_commit(&t->writer) : err);
}

enum store_err transfer_run(const struct old_store *old, struct store *store,
                            enum transfer_mode mode, const struct store_convert_options *options)
{
    struct transfer *t = calloc(1, sizeof *t);
    if (!t)
        return STORE_E_NOMEM;
    t->old = old;
    t->step_bytes = options->step_bytes > 0 ? options->step_bytes : STEP_BYTES;
    t->progress.next = buffer_growable(BUFFER_UNCAPPED); /* one key */
    t->joined = buffer_growable(BUFFER_UNCAPPED);        /* one record */
    arena_init(&t->arena, ARENA_BYTES_MAX);
    enum store_err err = store_writer_begin(&t->writer, store);
    if (err == STORE_OK)
        err = steps_take(t, mode, options);
    store_writer_abort(&t->writer);
    arena_done(&t->arena);
    buffer_done(&t->joined);
    buffer_done(&t->progress.next);
    free(t);
    return err;
}

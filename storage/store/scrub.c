#include "storage/store/scrub.h"

#include <stdlib.h>

#include "storage/store/fault_handler.h"
#include "storage/store/reader.h"
#include "storage/store/write.h"
#include "storage/tree/census.h"
#include "storage/tree/count.h"
#include "storage/tree/key_block.h"
#include "storage/tree/rev.h"
#include "storage/tree/table.h"

enum {
    ROW_BYTES = 512,     /* allowed for the searches that each row takes */
    TREE_ROW_BYTES = 64, /* the same for a row that takes one search, on cached pages */
    LOG_ENTRIES_MAX = 256,
    ARENA_BYTES_MAX = 3 * REV_TREE_RECORD_BYTES_MAX,
};

struct step {
    struct store *store;
    struct store_scrub *scrub;
    uint64_t end_bytes;
    MDB_txn *txn;
    struct store_state state; /* as published in `txn` */
    struct arena arena;       /* holds one row at a time */
    MDB_cursor *cursor;       /* on the phase's tree */
    struct rev_cursor records;
    struct rev_cursor versions; /* looks up single records */
    struct key_index_cursor *keys;
    enum store_err err;
};

/* Returns false if the step is over. */
static bool row_begin(struct step *t)
{
    arena_reset(&t->arena);
    if (t->scrub->bytes >= t->end_bytes)
        return false;
    t->scrub->bytes += ROW_BYTES;
    return true;
}

static struct slice position(const struct store_scrub *scrub)
{
    return slice_of(scrub->key, scrub->key_bytes);
}

static enum store_err position_set(struct store_scrub *scrub, struct slice key)
{
    uint8_t *bytes = realloc(scrub->key, key.size + 1);
    if (bytes == NULL)
        return STORE_E_NOMEM;
    slice_copy(bytes, key);
    scrub->key = bytes;
    scrub->key_bytes = key.size;
    return STORE_OK;
}

static enum store_err phase_end(struct store_scrub *scrub)
{
    scrub->phase++;
    scrub->key_bytes = 0;
    return STORE_OK;
}

/* ---- records ---- */

/* Checks that the rev tree has the key's version, unless compaction may have removed it. */
static enum store_err version_check(struct step *t, const struct kv_record *version)
{
    struct rev_piece piece;
    bool may_be_gone = version->tombstone && version->mod.main <= t->state.compact_revision;
    return may_be_gone ? STORE_OK : rev_cursor_find(&t->versions, version->mod, &piece);
}

/* Each record vouches for the version before it, and keys_verify for the newest, so that a gap
 * anywhere in a key's history is found. */
static enum store_err predecessor_check(struct step *t, const struct kv_record *record)
{
    struct kv_record before;
    bool found;
    enum store_err err = key_index_get(t->txn, t->store->trees.key, record->key,
                                       record->mod.main - 1, &before, &found);
    return err == STORE_OK && found ? version_check(t, &before) : err;
}

/* Reading the key's row verifies it. Compaction may have removed it, but no later one. */
static enum store_err key_row_check(struct step *t, const struct kv_record *record)
{
    struct kv_record row;
    bool found;
    enum store_err err =
        key_index_get(t->txn, t->store->trees.key, record->key, record->mod.main, &row, &found);
    if (err != STORE_OK || record->mod.main <= t->state.compact_revision)
        return err;
    bool agrees = found && row.mod.main == record->mod.main &&
                  (row.mod.sub != record->mod.sub || row.checksum == record->checksum);
    return agrees ? predecessor_check(t, record) : STORE_E_CORRUPT;
}

static enum store_err records_verify(struct step *t)
{
    struct store_scrub *scrub = t->scrub;
    if (scrub->end_revision == 0 || scrub->end_revision > t->state.revision)
        scrub->end_revision = t->state.revision;
    enum store_err err = rev_cursor_open(&t->records, t->txn, t->store->trees.rev);
    if (err == STORE_OK)
        err = rev_cursor_open(&t->versions, t->txn, t->store->trees.rev);
    while (err == STORE_OK && row_begin(t)) {
        struct kv_record record;
        bool found;
        err = rev_cursor_seek(&t->records, scrub->record, REV_WANT_RECORD, &t->arena, &record,
                              &found);
        if (err == STORE_OK && (!found || record.mod.main > scrub->end_revision))
            return phase_end(scrub);
        if (err == STORE_OK)
            err = key_row_check(t, &record);
        if (err != STORE_OK)
            break;
        scrub->record = (struct kv_revision){ record.mod.main, record.mod.sub + 1 };
        scrub->bytes += record.key.size + record.value.size;
    }
    return err;
}

/* ---- live keys and their counts ---- */

/* Counts from the first key on, so that the upper levels of the count tree are used too. */
static enum store_err count_before(struct step *t, MDB_cursor *rows, struct slice end,
                                   bool end_is_open, uint64_t *ret_count)
{
    const struct key_interval keys = { .end = end, .end_is_open = end_is_open };
    struct count_tree_reader reader = { .rows = rows, .keys = t->keys, .steps_left = UINT64_MAX };
    bool is_known;
    *ret_count = 0;
    enum store_err err = key_index_cursor_renew(t->keys, t->txn, t->state.revision, false);
    return err != STORE_OK || key_interval_is_empty(&keys)
               ? err
               : count_tree_count(&reader, &keys, ret_count, &is_known);
}

/* Checks that there are `count` live keys from the scrub's position up to `end`. */
static enum store_err count_check(struct step *t, struct slice end, bool end_is_open,
                                  uint64_t count)
{
    MDB_cursor *rows;
    uint64_t from = 0;
    uint64_t to = 0;
    int rc = mdb_cursor_open(t->txn, t->store->trees.count, &rows);
    if (rc != MDB_SUCCESS)
        return store_err_of_mdb(rc);
    enum store_err err = count_before(t, rows, position(t->scrub), false, &from);
    if (err == STORE_OK)
        err = count_before(t, rows, end, end_is_open, &to);
    mdb_cursor_close(rows);
    return err == STORE_OK && to - from != count ? STORE_E_CORRUPT : err;
}

static enum store_err keys_verify(struct step *t)
{
    struct kv_record record = { .key = { 0 } };
    struct slice next = { 0 };
    uint64_t count = 0;
    bool found = false;
    enum store_err err = rev_cursor_open(&t->versions, t->txn, t->store->trees.rev);
    if (err == STORE_OK)
        err =
            key_index_cursor_open(t->txn, t->store->trees.key, t->state.revision, false, &t->keys);
    if (err == STORE_OK)
        err = key_index_cursor_seek(t->keys, position(t->scrub), &record, &found);
    while (err == STORE_OK && found && row_begin(t)) {
        count += !record.tombstone;
        t->scrub->bytes += record.key.size;
        err = version_check(t, &record);
        if (err == STORE_OK)
            err = key_index_cursor_next(t->keys, &record, &found);
    }
    if (err == STORE_OK && found && !arena_copy(&t->arena, record.key, &next))
        err = STORE_E_NOMEM;
    if (err == STORE_OK)
        err = count_check(t, next, !found, count);
    if (err != STORE_OK)
        return err;
    return found ? position_set(t->scrub, next) : phase_end(t->scrub);
}

/* ---- tables and the log ---- */

static enum store_err tables_verify(struct step *t)
{
    static const uint8_t first_table = 1;
    enum store_err err =
        store_err_of_mdb(mdb_cursor_open(t->txn, t->store->trees.table, &t->cursor));
    while (err == STORE_OK && row_begin(t)) {
        struct kv_record row;
        bool found;
        bool is_first = t->scrub->key_bytes == 0;
        err = table_tree_find(t->cursor, is_first ? slice_of(&first_table, 1) : position(t->scrub),
                              is_first ? TABLE_TREE_AT : TABLE_TREE_AFTER,
                              (int64_t)t->state.applied.index, &row, &found);
        if (err == STORE_OK && !found)
            return phase_end(t->scrub);
        if (err == STORE_OK)
            err = table_tree_load(t->cursor, &t->arena, &row);
        if (err != STORE_OK)
            break;
        t->scrub->bytes += row.value.size;
        err = position_set(t->scrub, row.key);
    }
    return err;
}

static enum store_err log_verify(struct step *t)
{
    struct store_scrub *scrub = t->scrub;
    struct raft_entry entries[LOG_ENTRIES_MAX];
    struct block *block;
    size_t count;
    if (scrub->index <= t->state.log_start.index)
        scrub->index = t->state.log_start.index + 1;
    if (scrub->end_index == 0 || scrub->end_index > t->state.applied.index)
        scrub->end_index = t->state.applied.index;
    if (scrub->index > scrub->end_index)
        return phase_end(scrub);
    uint64_t bytes_max = t->end_bytes - scrub->bytes;
    enum store_err err = store_log_read_in(
        t->store, t->txn, scrub->index, bytes_max < UINT32_MAX ? (uint32_t)bytes_max : UINT32_MAX,
        entries, LOG_ENTRIES_MAX, &count, &block);
    if (err != STORE_OK)
        return err;
    for (size_t i = 0; i < count; i++)
        scrub->bytes += entries[i].bytes.size;
    scrub->index += count;
    block_unref(block);
    return STORE_OK;
}

/* ---- the structure of the trees ---- */

/* Includes the dead rows, which the other phases pass over, but a search may have to verify. */
static enum store_err blocks_verify(struct step *t)
{
    struct store_scrub *scrub = t->scrub;
    bool is_rev = scrub->phase == STORE_SCRUB_RECORD_BLOCKS;
    MDB_dbi dbi = is_rev ? t->store->trees.rev : t->store->trees.key.blocks;
    struct block_range range;
    uint64_t live_bytes;
    enum store_err err = block_tree_live_bytes(t->txn, dbi, &live_bytes);
    if (err == STORE_OK)
        err = store_err_of_mdb(mdb_cursor_open(t->txn, dbi, &t->cursor));
    if (err == STORE_OK)
        err = block_tree_find(t->cursor, position(scrub), &range);
    while (err == STORE_OK) {
        if (!row_begin(t))
            return position_set(scrub, range.last);
        scrub->bytes += is_rev ? range.block.size / 16 : range.block.size; /* what is read */
        err = is_rev ? rev_tree_verify(&range) : key_block_verify(&range);
        if (err == STORE_OK && block_range_is_last(&range))
            return phase_end(scrub);
        if (err == STORE_OK)
            err = block_tree_next(t->cursor, range.last, &range);
    }
    return err;
}

/* A search from the root verifies the branch pages on its way. */
static enum store_err search_check(struct step *t, MDB_dbi dbi, MDB_val key, const MDB_val *row)
{
    MDB_val found;
    int rc = mdb_get(t->txn, dbi, &key, &found);
    return rc == MDB_SUCCESS && found.mv_data != row->mv_data ? STORE_E_CORRUPT
                                                              : store_err_of_mdb(rc);
}

static enum store_err tree_begin(struct step *t, MDB_dbi dbi)
{
    MDB_stat stat;
    int rc = mdb_stat(t->txn, dbi, &stat);
    if (rc != MDB_SUCCESS)
        return store_err_of_mdb(rc);
    t->scrub->rows_left = 2 * (uint64_t)stat.ms_entries;
    return census_of_tree(t->txn, dbi);
}

/* Includes the rows that the other phases pass over, which a search may still have to verify. */
static enum store_err trees_verify(struct step *t)
{
    const struct store *s = t->store;
    const struct {
        MDB_dbi dbi;
        store_row_verify_fn *verify; /* NULL: an earlier phase has read the rows */
    } trees[] = { { s->trees.rev, NULL },
                  { s->trees.log, NULL },
                  { s->trees.key.blocks, NULL },
                  { s->trees.key.delta, key_tree_verify },
                  { s->trees.count, count_tree_verify },
                  { s->trees.table, table_tree_verify } };
    struct store_scrub *scrub = t->scrub;
    MDB_dbi dbi = trees[scrub->tree].dbi;
    store_row_verify_fn *verify = trees[scrub->tree].verify;
    uint8_t lowest = 0; /* a key that precedes all others */
    MDB_val key = { .mv_size = scrub->key_bytes, .mv_data = scrub->key };
    MDB_val row;
    bool found = false;
    enum store_err err = store_err_of_mdb(mdb_cursor_open(t->txn, dbi, &t->cursor));
    if (err == STORE_OK && scrub->key_bytes == 0) {
        key = (MDB_val){ .mv_size = 1, .mv_data = &lowest };
        err = tree_begin(t, dbi);
    }
    if (err == STORE_OK)
        err = store_row_seek(t->cursor, verify, &key, &row, &found);
    while (err == STORE_OK && found && scrub->rows_left > 0) {
        if (scrub->bytes >= t->end_bytes)
            return position_set(scrub, slice_of(key.mv_data, key.mv_size));
        scrub->bytes += TREE_ROW_BYTES + key.mv_size;
        err = search_check(t, dbi, key, &row);
        if (err == STORE_OK)
            err = store_row_step(t->cursor, verify, MDB_NEXT, &key, &row, &found);
        scrub->rows_left -= err == STORE_OK;
    }
    if (err != STORE_OK)
        return err;
    scrub->key_bytes = 0;
    return ++scrub->tree == sizeof trees / sizeof trees[0] ? phase_end(scrub) : STORE_OK;
}

/* ---- steps ---- */

static const struct {
    enum store_err (*verify)(struct step *t);
    const char *subject;
} phases[STORE_SCRUB_COMPLETE] = {
    [STORE_SCRUB_RECORDS] = { records_verify, "the history of the keys" },
    [STORE_SCRUB_KEYS] = { keys_verify, "the index of the keys" },
    [STORE_SCRUB_TABLES] = { tables_verify, "the tables of leases, users and alarms" },
    [STORE_SCRUB_LOG] = { log_verify, "the Raft log" },
    [STORE_SCRUB_RECORD_BLOCKS] = { blocks_verify, "the blocks of the history" },
    [STORE_SCRUB_KEY_BLOCKS] = { blocks_verify, "the blocks of the index" },
    [STORE_SCRUB_TREES] = { trees_verify, "the structure of the trees" },
};

static void step_run(void *owner)
{
    struct step *t = owner;
    struct store_meta meta;
    t->err = store_meta_get(t->txn, t->store->trees.meta, &t->arena, &meta);
    if (t->err != STORE_OK)
        return;
    t->state = meta.state;
    t->err = phases[t->scrub->phase].verify(t);
}

bool store_is_damaged(const struct store *s)
{
    return atomic_load(&s->is_damaged);
}

void store_set_damaged(struct store *s)
{
    atomic_store(&s->is_damaged, true);
}

enum store_err store_scrub_step(struct store *s, struct store_scrub *scrub, uint64_t bytes_max)
{
    ASSERT(scrub->phase < STORE_SCRUB_COMPLETE);
    struct step t = { .store = s, .scrub = scrub, .end_bytes = scrub->bytes + bytes_max };
    if (store_is_damaged(s))
        return STORE_E_CORRUPT;
    int rc = mdb_txn_begin(s->env, NULL, MDB_RDONLY, &t.txn);
    if (rc != MDB_SUCCESS)
        return store_err_of_mdb(rc);
    arena_init(&t.arena, ARENA_BYTES_MAX);
    if (!store_fault_handler_try(step_run, &t)) {
        atomic_store(&s->is_damaged, true);
        t.err = STORE_E_CORRUPT;
    }
    key_index_cursor_close(t.keys);
    rev_cursor_close(&t.records);
    rev_cursor_close(&t.versions);
    if (t.cursor != NULL)
        mdb_cursor_close(t.cursor);
    store_reader_abort(t.txn);
    arena_done(&t.arena);
    return t.err;
}

void store_scrub_done(struct store_scrub *scrub)
{
    free(scrub->key);
    *scrub = (struct store_scrub){ .phase = STORE_SCRUB_RECORDS };
}

const char *store_scrub_subject(const struct store_scrub *scrub)
{
    ASSERT(scrub->phase < STORE_SCRUB_COMPLETE);
    return phases[scrub->phase].subject;
}

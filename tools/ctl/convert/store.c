/* Turns a store of format 8 into one of format 9, converts that as a member would, and then reads
 * all of it.
 *
 * The trees of keys and revisions are the same in 8 and 9. The layouts in this file are those of
 * the two formats, and so stay as they are when the store's change. */
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <unistd.h>

#include "backup/restore/wait.h"
#include "base/bytes.h"
#include "base/checksum.h"
#include "proto/pb_arena.h"
#include "rpc/loop/loop.h"
#include "state.pb-c.h"
#include "storage/convert/convert.h"
#include "storage/snapshot/source.h"
#include "storage/store/address_space.h"
#include "storage/tree/table.h"
#include "tools/ctl/convert/data_dir.h"
#include "tools/ctl/convert/state.h"

constexpr uint32_t OLD_FORMAT = 8;
constexpr uint32_t NEW_FORMAT = 9;
constexpr unsigned TREES_MAX = 16;
constexpr size_t ARENA_BYTES_MAX = 16 << 20;
constexpr size_t TRANSACTION_ROWS = 4096;

constexpr size_t META_AT_REVISION = 8; /* after the checksum */
constexpr size_t META_AT_MESSAGE = 16;
constexpr size_t LOG_AT_CHUNK = 8; /* after the index */
constexpr size_t LOG_KEY_BYTES = 12;
constexpr size_t TABLE_AT_FLAGS = 8;
constexpr size_t TABLE_AT_KEY_CHECK = 9;
constexpr uint8_t TABLE_HAS_KEY_CHECK = 2;

struct old_store {
    struct rc1_copy *copy;
    struct cipher *cipher;
    MDB_env *env;
    MDB_txn *txn;
    MDB_dbi meta_tree, log_tree, table_tree;
    Holdfastpb__StoreMeta *meta;
    struct arena arena;
    struct buffer row;
};

static MDB_val val_of(struct slice bytes)
{
    return (MDB_val){ .mv_size = bytes.size, .mv_data = (void *)bytes.data };
}

static struct slice slice_of_val(MDB_val val)
{
    return slice_of(val.mv_data, val.mv_size);
}

/* ---- the meta row ---- */

static enum store_err meta_read(struct old_store *s)
{
    MDB_val key = val_of(slice_of_text("store"));
    MDB_val value;
    if (mdb_get(s->txn, s->meta_tree, &key, &value) != MDB_SUCCESS ||
        value.mv_size < META_AT_MESSAGE)
        return STORE_E_CORRUPT;
    const uint8_t *row = value.mv_data;
    if (get_le64(row) !=
        checksum(slice_of(row + META_AT_REVISION, value.mv_size - META_AT_REVISION), 0))
        return STORE_E_CORRUPT;
    s->meta = (Holdfastpb__StoreMeta *)pb_arena_unpack(
        &s->arena, &holdfastpb__store_meta__descriptor,
        slice_of(row + META_AT_MESSAGE, value.mv_size - META_AT_MESSAGE));
    if (!s->meta)
        return STORE_E_CORRUPT;
    if (s->meta->format != OLD_FORMAT)
        return s->meta->format < OLD_FORMAT ? STORE_E_OLDER : STORE_E_VERSION;
    s->copy->applied = (struct raft_pos){ s->meta->applied_term, s->meta->applied_index };
    s->copy->level = s->meta->feature_level;
    return STORE_OK;
}

static enum store_err meta_write(struct old_store *s)
{
    Holdfastpb__StoreMeta *m = s->meta;
    m->format = NEW_FORMAT;
    m->feature_level = RC1_CONVERTED_LEVEL;
    m->cluster_hash = rc1_cluster_hash_convert(m->cluster_hash, m->applied_index);
    MDB_val key = val_of(slice_of_text("store"));
    MDB_val value = { .mv_size = META_AT_MESSAGE + holdfastpb__store_meta__get_packed_size(m) };
    int rc = mdb_put(s->txn, s->meta_tree, &key, &value, MDB_RESERVE);
    if (rc != MDB_SUCCESS)
        return store_err_of_mdb(rc);
    uint8_t *row = value.mv_data;
    put_le64(row + META_AT_REVISION, (uint64_t)m->revision);
    holdfastpb__store_meta__pack(m, row + META_AT_MESSAGE);
    put_le64(row, checksum(slice_of(row + META_AT_REVISION, value.mv_size - META_AT_REVISION), 0));
    return STORE_OK;
}

/* ---- the log ---- */

static enum store_err entry_read(struct old_store *s, uint64_t index, struct rc1_entry *ret_entry)
{
    uint8_t at[LOG_KEY_BYTES] = {};
    MDB_val key = val_of(slice_of(at, sizeof at));
    MDB_val value;
    put_be64(at, index);
    buffer_truncate(&s->row, 0);
    for (uint32_t chunk = 1; mdb_get(s->txn, s->log_tree, &key, &value) == MDB_SUCCESS; chunk++) {
        if (!buffer_add(&s->row, slice_of_val(value)))
            return STORE_E_NOMEM;
        put_be32(at + LOG_AT_CHUNK, chunk);
    }
    struct slice entry = buffer_slice(&s->row);
    put_be32(at + LOG_AT_CHUNK, 0);
    if (s->cipher) {
        if (entry.size < CIPHER_BYTES || !cipher_decrypt(s->cipher, entry, slice_of(at, sizeof at),
                                                         s->row.data + CIPHER_HEADER_BYTES))
            return STORE_E_CORRUPT;
        entry = slice_of(s->row.data + CIPHER_HEADER_BYTES, entry.size - CIPHER_BYTES);
    }
    return rc1_entry_convert(entry, nullptr, ret_entry) ? STORE_OK : STORE_E_CORRUPT;
}

static void log_start_raise(Holdfastpb__StoreMeta *m, uint64_t index)
{
    m->log_start_index = index;
    while (m->n_term_starts > 0 && m->term_starts[0]->first_index <= index) {
        uint64_t next =
            m->n_term_starts > 1 ? m->term_starts[1]->first_index : m->applied_index + 1;
        m->log_start_term = m->term_starts[0]->term;
        m->term_starts[0]->first_index = index + 1;
        if (index + 1 >= next) {
            m->term_starts++;
            m->n_term_starts--;
        }
    }
}

/* The log then starts after the last entry that differs. A member that lacks one gets a snapshot.
 */
static enum store_err log_trim(struct old_store *s)
{
    uint64_t index = s->meta->applied_index;
    for (; index > s->meta->log_start_index; index--) {
        struct rc1_entry entry;
        enum store_err err = entry_read(s, index, &entry);
        if (err != STORE_OK)
            return err;
        if (entry.differs)
            break;
    }
    log_start_raise(s->meta, index);
    return STORE_OK;
}

/* The converted entries may have fewer chunks than an interrupted flush has left in their place. */
static enum store_err unpublished_entries_remove(struct old_store *s)
{
    MDB_cursor *cursor;
    MDB_val key;
    MDB_val value;
    int rc = mdb_cursor_open(s->txn, s->log_tree, &cursor);
    if (rc != MDB_SUCCESS)
        return store_err_of_mdb(rc);
    while (rc == MDB_SUCCESS && (rc = mdb_cursor_get(cursor, &key, &value, MDB_LAST)) == 0 &&
           key.mv_size == LOG_KEY_BYTES && get_be64(key.mv_data) > s->meta->applied_index)
        rc = mdb_cursor_del(cursor, 0);
    mdb_cursor_close(cursor);
    return rc == MDB_NOTFOUND ? STORE_OK : store_err_of_mdb(rc);
}

/* ---- the tables ---- */

static int key_check_add(struct old_store *s, MDB_cursor *cursor, MDB_val key, struct slice row)
{
    uint8_t check[4];
    put_le32(check, (uint32_t)checksum(slice_of_val(key), 0));
    buffer_truncate(&s->row, 0);
    buffer_add(&s->row, slice_of(row.data, TABLE_AT_FLAGS));
    buffer_add_byte(&s->row, row.data[TABLE_AT_FLAGS] | TABLE_HAS_KEY_CHECK);
    buffer_add(&s->row, slice_of(check, sizeof check));
    if (!buffer_add(&s->row,
                    slice_of(row.data + TABLE_AT_KEY_CHECK, row.size - TABLE_AT_KEY_CHECK)))
        return ENOMEM;
    MDB_val value = val_of(buffer_slice(&s->row));
    return mdb_cursor_put(cursor, &key, &value, 0);
}

/* Converts a transaction's worth of rows from `at` on, and leaves the last key there. Returns
 * MDB_NOTFOUND at the end of the tree. */
static int key_checks_add_some(struct old_store *s, struct buffer *at)
{
    MDB_cursor *cursor;
    MDB_val key = val_of(buffer_slice(at));
    MDB_val value;
    int rc = mdb_cursor_open(s->txn, s->table_tree, &cursor);
    if (rc != MDB_SUCCESS)
        return rc;
    MDB_cursor_op op = at->size == 0 ? MDB_FIRST : MDB_SET_RANGE;
    for (size_t count = 0; rc == MDB_SUCCESS && count < TRANSACTION_ROWS; op = MDB_NEXT) {
        rc = mdb_cursor_get(cursor, &key, &value, op);
        if (rc != MDB_SUCCESS || value.mv_size <= TABLE_AT_FLAGS || /* a cleanup row is empty */
            (slice_of_val(value).data[TABLE_AT_FLAGS] & TABLE_HAS_KEY_CHECK))
            continue;
        buffer_truncate(at, 0);
        rc = buffer_add(at, slice_of_val(key))
                 ? key_check_add(s, cursor, val_of(buffer_slice(at)), slice_of_val(value))
                 : MDB_CORRUPTED;
        count++;
    }
    mdb_cursor_close(cursor);
    return rc;
}

/* That version left the rows of format 7 without a key check until they changed. */
static enum store_err key_checks_add(struct old_store *s)
{
    uint8_t storage[TABLE_TREE_DB_KEY_BYTES_MAX];
    struct buffer at = buffer_fixed(storage, sizeof storage);
    int rc = MDB_SUCCESS;
    while (rc == MDB_SUCCESS && (rc = key_checks_add_some(s, &at)) == MDB_SUCCESS) {
        rc = mdb_txn_commit(s->txn);
        s->txn = nullptr;
        if (rc == MDB_SUCCESS)
            rc = mdb_txn_begin(s->env, nullptr, 0, &s->txn);
    }
    return rc == MDB_NOTFOUND ? STORE_OK : store_err_of_mdb(rc);
}

/* Converts every version of the row, including those of an interrupted flush. */
static enum store_err row_convert(struct old_store *s, struct slice key)
{
    struct arena arena;
    struct kv_record row = { .mod.main = INT64_MAX };
    enum store_err err = STORE_OK;
    arena_init(&arena, ARENA_BYTES_MAX);
    for (bool is_found = true; err == STORE_OK && is_found; arena_reset(&arena)) {
        err = table_tree_get(s->txn, s->table_tree, key, row.mod.main - 1, &arena, &row, &is_found);
        if (err != STORE_OK || !is_found)
            continue;
        row.key = key;
        if (!arena_copy(&arena, row.value, &row.value) || !rc1_row_convert(&row, &arena))
            err = STORE_E_CORRUPT;
        else
            err = table_tree_put(&(struct table_tree_writer){}, s->txn, s->table_tree, &row,
                                 &(bool){ false });
    }
    arena_done(&arena);
    return err;
}

/* ---- the whole store ---- */

static enum store_err env_open(struct old_store *s, const char *path)
{
    int rc = mdb_env_create(&s->env);
    if (rc == MDB_SUCCESS)
        rc = mdb_env_set_maxdbs(s->env, TREES_MAX);
    if (rc == MDB_SUCCESS)
        rc = mdb_env_set_mapsize(s->env, store_map_bytes_max());
    if (rc == MDB_SUCCESS)
        rc = mdb_env_set_userctx(s->env, s->cipher);
    if (rc == MDB_SUCCESS)
        rc = mdb_env_open(s->env, path, MDB_NOSUBDIR | MDB_NOLOCK, 0600);
    if (rc == MDB_SUCCESS)
        rc = mdb_txn_begin(s->env, nullptr, 0, &s->txn);
    if (rc == MDB_SUCCESS)
        rc = mdb_dbi_open(s->txn, "meta", 0, &s->meta_tree);
    if (rc == MDB_SUCCESS)
        rc = mdb_dbi_open(s->txn, "log", 0, &s->log_tree);
    return rc == MDB_SUCCESS ? table_tree_open(s->txn, 0, &s->table_tree) : store_err_of_mdb(rc);
}

static enum store_err trees_convert(struct old_store *s)
{
    enum store_err err = meta_read(s);
    if (err == STORE_OK)
        err = key_checks_add(s);
    for (size_t i = 0; i < RC1_ROW_COUNT && err == STORE_OK; i++)
        err = row_convert(s, rc1_row_keys[i]);
    if (err == STORE_OK)
        err = log_trim(s);
    if (err == STORE_OK)
        err = unpublished_entries_remove(s);
    if (err == STORE_OK)
        err = meta_write(s);
    if (err != STORE_OK)
        return err;
    int rc = mdb_txn_commit(s->txn);
    s->txn = nullptr;
    return store_err_of_mdb(rc);
}

static enum store_err file_convert(struct rc1_copy *copy, const char *path,
                                   uint64_t *ret_cluster_id)
{
    struct old_store s = { .copy = copy, .row = buffer_growable(BUFFER_UNCAPPED) /* one entry */ };
    if (copy->keys) {
        s.cipher = cipher_new(loop_io(copy->loop), copy->keys);
        if (!s.cipher)
            return STORE_E_NOMEM;
        cipher_new_nonce(s.cipher);
    }
    arena_init(&s.arena, ARENA_BYTES_MAX);
    enum store_err err = env_open(&s, path);
    if (err == STORE_OK)
        err = trees_convert(&s);
    if (err == STORE_OK)
        *ret_cluster_id = s.meta->cluster_id;
    if (s.txn)
        mdb_txn_abort(s.txn);
    mdb_env_close(s.env);
    cipher_free(s.cipher);
    buffer_done(&s.row);
    arena_done(&s.arena);
    return err;
}

/* ---- verification ---- */

static void on_read(struct snapshot_read *read)
{
    wait_end(read->owner);
}

static enum snapshot_err rows_read(struct loop *loop, struct store *store)
{
    const struct snapshot_source_options options = { .id = 1,
                                                     .row_bytes_max = SNAPSHOT_ROW_BYTES_MAX,
                                                     .pin_until_ms = UINT64_MAX };
    struct snapshot_source *source = nullptr;
    struct snapshot_read read = {};
    enum snapshot_err err = snapshot_source_open(&source, store, &options);
    for (uint64_t seq = 0; err == SNAPSHOT_OK && !read.last; seq++) {
        struct wait wait = { .loop = loop };
        read = (struct snapshot_read){ .seq = seq, .done = on_read, .owner = &wait };
        snapshot_source_read(source, &read);
        if (!wait_for(&wait))
            return SNAPSHOT_E_IO;
        err = read.err;
        if (err == SNAPSHOT_OK) {
            block_unref(read.block);
            IGNORE(!snapshot_source_ack(source, seq + 1), "it has just been read");
        }
    }
    snapshot_source_close(source);
    return err;
}

static enum snapshot_err store_verify(struct rc1_copy *copy, const char *dir, uint64_t cluster_id)
{
    const struct store_options options = { .io = loop_io(copy->loop),
                                           .path = dir,
                                           .map_bytes = store_map_bytes_max(),
                                           .dirty_bytes_max = 64 << 20,
                                           .readers_max = 8,
                                           .cluster_id = cluster_id,
                                           .keys = copy->keys };
    struct store *store = nullptr;
    struct store_state state;
    const struct store_convert_options conversion = { .store = options, .cache_bytes = UINT64_MAX };
    enum snapshot_err err = snapshot_err_of_store(store_convert(&conversion, copy->error));
    if (err == SNAPSHOT_OK)
        err = snapshot_err_of_store(store_open(&store, &options, &state, copy->error));
    if (err == SNAPSHOT_OK && state.applied.index > 0)
        err = rows_read(copy->loop, store);
    store_close(store);
    return err;
}

bool rc1_store_convert(struct rc1_copy *copy)
{
    char dir[PATH_MAX + sizeof LAYOUT_STORE_DIR];
    char file[sizeof dir + sizeof LAYOUT_STORE_FILE];
    uint64_t cluster_id = 0;
    snprintf(dir, sizeof dir, "%s/" LAYOUT_STORE_DIR, copy->path);
    snprintf(file, sizeof file, "%s/" LAYOUT_STORE_FILE, dir);
    if (access(file, F_OK) != 0 && errno == ENOENT)
        return true;
    enum snapshot_err err = snapshot_err_of_store(file_convert(copy, file, &cluster_id));
    if (err == SNAPSHOT_OK)
        err = store_verify(copy, dir, cluster_id);
    if (err == SNAPSHOT_E_OLDER)
        return error_set(copy->error, "its store is older than 1.0.0-rc.1; " RC1_RESTART_HINT);
    if (err == SNAPSHOT_E_CORRUPT)
        return error_set(copy->error,
                         "its store is damaged, or has records from long before 1.0.0-rc.1. If the "
                         "other members can be converted, start this one with an empty data "
                         "directory. Otherwise convert the archive, and restore from that");
    return err == SNAPSHOT_OK || error_set(copy->error, "%s", snapshot_strerror(err));
}

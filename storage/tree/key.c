/* Writes and reads single records. Long keys are split into layers, as in Masstree (key.h). */
#include "storage/tree/key.h"

#include <errno.h>

#include "storage/tree/key_internal.h"
#include "storage/tree/row.h"

enum store_err key_tree_open(MDB_txn *txn, MDB_dbi *ret_dbi)
{
    MDB_dbi dbi;
    int code = mdb_dbi_open(txn, "key", MDB_CREATE, &dbi);
    /* A read transaction cannot create the tree, and does not need to. */
    if (code == EACCES)
        code = mdb_dbi_open(txn, "key", 0, &dbi);
    if (code == 0)
        code = mdb_set_compare(txn, dbi, key_tree_compare);
    if (code != 0)
        return store_err_of_mdb(code);
    *ret_dbi = dbi;
    return STORE_OK;
}

/* ---- verified access ---- */

enum store_err key_tree_row_find(MDB_txn *txn, MDB_dbi dbi, MDB_val *row_key, MDB_val *ret_row,
                                 bool *ret_found)
{
    MDB_cursor *cursor;
    *ret_found = false;
    int code = mdb_cursor_open(txn, dbi, &cursor);
    if (code != 0)
        return store_err_of_mdb(code);
    enum store_err err = store_row_seek(cursor, key_tree_verify, row_key, ret_row, ret_found);
    mdb_cursor_close(cursor);
    return err;
}

/* Steps back from the row with this key. */
static enum store_err row_before(MDB_cursor *cursor, struct key_tree_row_key *key,
                                 MDB_val *ret_before)
{
    MDB_val row;
    bool found;
    *ret_before = key_tree_row_key_val(key);
    enum store_err err =
        store_row_step(cursor, key_tree_verify, MDB_PREV, ret_before, &row, &found);
    if (!found)
        ret_before->mv_size = 0;
    return err;
}

/* Checking afterwards saves a second search. An error aborts the transaction. */
enum store_err key_tree_row_put(MDB_cursor *cursor, struct key_tree_row_key *key, struct slice row,
                                MDB_val *ret_before)
{
    MDB_val k = key_tree_row_key_val(key);
    MDB_val v = key_tree_val(row);
    int code = mdb_cursor_put(cursor, &k, &v, MDB_NOOVERWRITE);
    if (code == MDB_KEYEXIST) {
        if (key_tree_verify(cursor, &k, &v) != STORE_OK)
            return STORE_E_CORRUPT;
        v = key_tree_val(row);
        code = mdb_cursor_put(cursor, &k, &v, 0);
    }
    if (code != 0)
        return store_err_of_mdb(code);
    bool has_next;
    enum store_err err = store_row_step(cursor, key_tree_verify, MDB_NEXT, &k, &v, &has_next);
    if (err == STORE_OK && has_next)
        err = store_err_of_mdb(mdb_cursor_get(cursor, &k, &v, MDB_PREV));
    return err == STORE_OK ? row_before(cursor, key, ret_before) : err;
}

/* ---- layers ---- */

void key_tree_layer_row_key(const struct key_tree_position *p, struct key_tree_row_key *ret_key)
{
    ASSERT(!key_tree_is_last_segment(p));
    struct key_tree_fields fields = { .layer = p->layer,
                                      .segment = slice_of(p->rest.data, KEY_TREE_SEGMENT_BYTES),
                                      .kind = KEY_TREE_LAYER };
    key_tree_row_key_encode(&fields, ret_key);
}

enum store_err key_tree_child(struct slice row_key, struct slice row, uint64_t parent,
                              uint64_t *ret_child)
{
    uint64_t child;
    enum store_err err = key_tree_layer_decode(row_key, row, &child);
    if (err != STORE_OK)
        return err;
    if (child <= parent)
        return STORE_E_CORRUPT;
    *ret_child = child;
    return STORE_OK;
}

static void position_descend(struct key_tree_position *p, uint64_t child)
{
    p->layer = child;
    p->rest.data += KEY_TREE_SEGMENT_BYTES;
    p->rest.size -= KEY_TREE_SEGMENT_BYTES;
}

enum store_err key_tree_descend(MDB_txn *txn, MDB_dbi dbi, struct key_tree_position *p,
                                bool *ret_found)
{
    struct key_tree_row_key key;
    key_tree_layer_row_key(p, &key);
    MDB_val row_key = key_tree_row_key_val(&key);
    MDB_val row;
    enum store_err err = key_tree_row_find(txn, dbi, &row_key, &row, ret_found);
    *ret_found = *ret_found && slice_equal(key_tree_slice(&row_key), slice_of(key.bytes, key.size));
    if (err != STORE_OK || !*ret_found)
        return err;
    uint64_t child;
    err = key_tree_child(key_tree_slice(&row_key), key_tree_slice(&row), p->layer, &child);
    if (err == STORE_OK)
        position_descend(p, child);
    return err;
}

/* Creates a child layer for the position's segment and descends into it. */
static enum store_err layer_create(MDB_cursor *cursor, struct key_tree_position *p,
                                   uint64_t *next_layer_id)
{
    /* An empty store's counter may be 0, which is the root's ID. */
    uint64_t child = *next_layer_id > KEY_TREE_ROOT ? *next_layer_id : KEY_TREE_ROOT + 1;
    if (child <= p->layer)
        return STORE_E_CORRUPT; /* the stored counter lags behind existing layers */
    struct key_tree_row_key key;
    key_tree_layer_row_key(p, &key);
    uint8_t bytes[KEY_TREE_LAYER_ROW_BYTES];
    key_tree_layer_encode(slice_of(key.bytes, key.size), child, bytes);
    MDB_val before;
    enum store_err err = key_tree_row_put(cursor, &key, slice_of(bytes, sizeof bytes), &before);
    if (err != STORE_OK)
        return err;
    *next_layer_id = child + 1;
    position_descend(p, child);
    return STORE_OK;
}

/* ---- checksums ---- */

const struct kv_record *key_tree_checksums_encrypt(MDB_txn *txn, const struct kv_record *records,
                                                   size_t count,
                                                   struct kv_record scratch[KEY_TREE_RUN_MAX])
{
    const struct cipher *cipher = store_row_cipher(txn);
    if (cipher == NULL)
        return records;
    for (size_t i = 0; i < count; i++) {
        scratch[i] = records[i];
        scratch[i].checksum =
            cipher_encrypt_u64(cipher, records[i].checksum, (uint64_t)records[i].mod.main);
    }
    return scratch;
}

void key_tree_checksum_decrypt(MDB_txn *txn, struct kv_record *record)
{
    const struct cipher *cipher = store_row_cipher(txn);
    if (cipher != NULL)
        record->checksum = cipher_decrypt_u64(cipher, record->checksum, (uint64_t)record->mod.main);
}

/* ---- records ---- */

enum store_err key_tree_writer_open(struct key_tree_writer *w, MDB_txn *txn, MDB_dbi dbi)
{
    w->last_bytes = 0;
    return store_err_of_mdb(mdb_cursor_open(txn, dbi, &w->cursor));
}

void key_tree_writer_close(struct key_tree_writer *w)
{
    if (w->cursor != NULL)
        mdb_cursor_close(w->cursor);
    w->cursor = NULL;
}

/* Descends to the layer of the key's last segment, creating any missing layers. */
static enum store_err layers_descend(MDB_cursor *cursor, struct key_tree_position *p,
                                     uint64_t *next_layer_id)
{
    while (!key_tree_is_last_segment(p)) {
        bool found;
        enum store_err err =
            key_tree_descend(mdb_cursor_txn(cursor), mdb_cursor_dbi(cursor), p, &found);
        if (err == STORE_OK && !found)
            err = layer_create(cursor, p, next_layer_id);
        if (err != STORE_OK)
            return err;
    }
    return STORE_OK;
}

/* Returns whether this is the key of the last row written. */
static bool is_last_written(const struct key_tree_writer *w, const MDB_val *row_key)
{
    return w->last_bytes > 0 && row_key->mv_size == w->last_bytes &&
           memcmp(row_key->mv_data, w->last, w->last_bytes) == 0;
}

/* Returns whether the row has the same user key as `fields`, and a revision up to `newest`. */
static bool is_in_run(const MDB_val *row_key, const struct key_tree_fields *fields, int64_t newest)
{
    struct key_tree_fields at;
    return key_tree_row_key_decode(key_tree_slice(row_key), &at) == STORE_OK &&
           at.kind == KEY_TREE_RECORD && at.layer == fields->layer &&
           slice_equal(at.segment, fields->segment) && at.revision <= newest;
}

/* Removes the rows before the one just written that overlap its run. An interrupted flush may have
 * left them, and they would shadow it. */
static enum store_err overlaps_remove(MDB_cursor *cursor, struct key_tree_row_key *key,
                                      const struct key_tree_fields *fields, int64_t newest,
                                      MDB_val *before)
{
    enum store_err err = STORE_OK;
    while (err == STORE_OK && fields->revision < newest && is_in_run(before, fields, newest)) {
        err = store_err_of_mdb(mdb_cursor_del(cursor, 0)); /* leaves the cursor at the next row */
        if (err == STORE_OK)
            err = row_before(cursor, key, before);
    }
    return err;
}

enum store_err key_tree_put(struct key_tree_writer *w, const struct kv_record *records,
                            size_t count, uint64_t *next_layer_id, size_t *ret_row_bytes,
                            bool *ret_is_adjacent)
{
    ASSERT(count > 0 && records[count - 1].mod.main >= 0);
    MDB_txn *txn = mdb_cursor_txn(w->cursor);
    struct kv_record encrypted[KEY_TREE_RUN_MAX];
    struct key_tree_position p = key_tree_start(records[0].key);
    enum store_err err = layers_descend(w->cursor, &p, next_layer_id);
    if (err != STORE_OK)
        return err;
    struct key_tree_fields fields = { .layer = p.layer,
                                      .segment = p.rest,
                                      .kind = KEY_TREE_RECORD,
                                      .revision = records[count - 1].mod.main };
    struct key_tree_row_key key;
    key_tree_row_key_encode(&fields, &key);
    records = key_tree_checksums_encrypt(txn, records, count, encrypted);
    uint8_t bytes[KEY_TREE_RUN_ROW_BYTES_MAX];
    size_t size = key_tree_run_encode(slice_of(key.bytes, key.size), records, count, bytes);
    MDB_val before;
    err = key_tree_row_put(w->cursor, &key, slice_of(bytes, size), &before);
    if (err == STORE_OK)
        err = overlaps_remove(w->cursor, &key, &fields, records[0].mod.main, &before);
    *ret_row_bytes = size;
    *ret_is_adjacent = err == STORE_OK && is_last_written(w, &before);
    memcpy(w->last, key.bytes, key.size);
    w->last_bytes = key.size;
    return err;
}

/* Finds the newest record up to the revision in this row, if the row belongs to the position's key.
 * The seek may have landed on an older revision, or on another key. */
static enum store_err record_at(struct slice row_key, struct slice row,
                                const struct key_tree_position *p, int64_t revision,
                                struct kv_record *ret_record, bool *ret_found)
{
    struct key_tree_fields fields;
    enum store_err err = key_tree_row_key_decode(row_key, &fields);
    if (err != STORE_OK)
        return err;
    *ret_found = fields.layer == p->layer && fields.kind == KEY_TREE_RECORD &&
                 fields.revision <= revision && slice_equal(fields.segment, p->rest);
    if (!*ret_found)
        return STORE_OK;
    struct key_tree_run run;
    err = key_tree_run_decode(row, fields.revision, &run);
    if (err == STORE_OK)
        *ret_record = run.records[key_tree_run_find(&run, revision)];
    return err;
}

enum store_err key_tree_get(MDB_txn *txn, MDB_dbi dbi, struct slice key, int64_t revision,
                            struct kv_record *ret_record, bool *ret_found)
{
    ASSERT(revision >= 0);
    struct key_tree_position p = key_tree_start(key);
    *ret_found = true;
    while (!key_tree_is_last_segment(&p)) {
        enum store_err err = key_tree_descend(txn, dbi, &p, ret_found);
        if (err != STORE_OK || !*ret_found)
            return err;
    }
    struct key_tree_fields fields = {
        .layer = p.layer, .segment = p.rest, .kind = KEY_TREE_RECORD, .revision = revision
    };
    struct key_tree_row_key encoded;
    key_tree_row_key_encode(&fields, &encoded);
    MDB_val row_key = key_tree_row_key_val(&encoded);
    MDB_val row;
    enum store_err err = key_tree_row_find(txn, dbi, &row_key, &row, ret_found);
    if (err != STORE_OK || !*ret_found)
        return err;
    struct kv_record record;
    err =
        record_at(key_tree_slice(&row_key), key_tree_slice(&row), &p, revision, &record, ret_found);
    if (err == STORE_OK && *ret_found) {
        key_tree_checksum_decrypt(txn, &record);
        *ret_record = record;
        ret_record->key = key;
    }
    return err;
}

/* Scans the key tree, entering and leaving child layers. It uses an explicit stack, because a 1.5
 * MiB key needs 3,500 layers. */
#include <stdlib.h>

#include "base/assert.h"
#include "storage/tree/key_internal.h"
#include "storage/tree/row.h"

enum {
    STEPS_BEFORE_SEEK = 4, /* rows to step over before a new search is cheaper */
    DEPTH_MIN = 4
};

struct key_tree_cursor {
    MDB_cursor *rows;
    int64_t revision;
    bool every_version;
    bool shows_newer_keys;
    bool is_past_key; /* the last result was such a key, and the row has moved past it */
    /* The current path: layers[0] is the root and layers[depth] the current layer. `key` holds the
     * `depth` full segments on the path, with space for one more. */
    uint64_t *layers;
    uint8_t *key;
    size_t depth;
    size_t depth_max;         /* capacity of both arrays */
    struct key_interval keys; /* only its end is used */
    size_t end_depth;         /* leading segments that `key` shares with the end */
    uint64_t layers_moved;
    /* The row at the cursor; points into the map. */
    bool at_end;
    struct slice row_key;
    struct slice row;
    struct key_tree_fields fields;
    /* Its decoded records, and the position of the last one returned. */
    struct key_tree_run run;
    uint32_t run_at;
};

static uint64_t current_layer(const struct key_tree_cursor *c)
{
    return c->layers[c->depth];
}

static bool cursor_grow(struct key_tree_cursor *c)
{
    size_t depth_max = c->depth_max == 0 ? DEPTH_MIN : c->depth_max * 2;
    uint64_t *layers = realloc(c->layers, (depth_max + 1) * sizeof *layers);
    if (layers)
        c->layers = layers;
    uint8_t *key = realloc(c->key, (depth_max + 1) * KEY_TREE_SEGMENT_BYTES);
    if (key)
        c->key = key;
    if (!layers || !key)
        return false;
    c->depth_max = depth_max;
    return true;
}

enum store_err key_tree_cursor_open(MDB_txn *txn, MDB_dbi dbi, int64_t revision, bool every_version,
                                    struct key_tree_cursor **ret_cursor)
{
    ASSERT(revision >= 0);
    struct key_tree_cursor *c = calloc(1, sizeof *c);
    if (!c)
        return STORE_E_NOMEM;
    c->revision = revision;
    c->every_version = every_version;
    c->at_end = true;
    c->keys.end_is_open = true;
    enum store_err err = STORE_E_NOMEM;
    if (!cursor_grow(c))
        goto out;
    c->layers[0] = KEY_TREE_ROOT;
    err = store_err_of_mdb(mdb_cursor_open(txn, dbi, &c->rows));
    if (err != STORE_OK)
        goto out;
    *ret_cursor = c;
    c = NULL;
out:
    key_tree_cursor_close(c);
    return err;
}

enum store_err key_tree_cursor_renew(struct key_tree_cursor *c, MDB_txn *txn, int64_t revision,
                                     bool every_version)
{
    ASSERT(revision >= 0);
    c->revision = revision;
    c->every_version = every_version;
    c->shows_newer_keys = false;
    c->is_past_key = false;
    c->at_end = true;
    c->keys.end_is_open = true;
    c->layers_moved = 0;
    return store_err_of_mdb(mdb_cursor_renew(txn, c->rows));
}

void key_tree_cursor_show_newer_keys(struct key_tree_cursor *c)
{
    ASSERT(!c->every_version);
    c->shows_newer_keys = true;
}

void key_tree_cursor_end_at(struct key_tree_cursor *c, const struct key_interval *keys)
{
    c->keys = *keys;
}

uint64_t key_tree_cursor_take_layers(struct key_tree_cursor *c)
{
    uint64_t layers = c->layers_moved;
    c->layers_moved = 0;
    return layers;
}

void key_tree_cursor_close(struct key_tree_cursor *c)
{
    if (!c)
        return;
    if (c->rows)
        mdb_cursor_close(c->rows);
    free(c->layers);
    free(c->key);
    free(c);
}

/* ---- rows ---- */

/* Takes the result of a move, which has verified the row. */
static enum store_err row_load(struct key_tree_cursor *c, enum store_err err, bool found,
                               const MDB_val *row_key, const MDB_val *row)
{
    if (err == STORE_OK && found) {
        c->row_key = key_tree_slice(row_key);
        c->row = key_tree_slice(row);
        err = key_tree_row_key_decode(c->row_key, &c->fields);
    }
    c->at_end = err != STORE_OK || !found;
    return err;
}

static enum store_err row_next(struct key_tree_cursor *c)
{
    MDB_val row_key = key_tree_val(c->row_key);
    MDB_val row;
    bool found;
    enum store_err err = store_row_next(c->rows, key_tree_verify, &row_key, &row, &found);
    return row_load(c, err, found, &row_key, &row);
}

static enum store_err row_seek(struct key_tree_cursor *c, struct key_tree_row_key *key)
{
    MDB_val row_key = key_tree_row_key_val(key);
    MDB_val row;
    bool found;
    enum store_err err = store_row_seek(c->rows, key_tree_verify, &row_key, &row, &found);
    return row_load(c, err, found, &row_key, &row);
}

static enum store_err row_seek_record(struct key_tree_cursor *c, struct slice segment,
                                      int64_t revision)
{
    struct key_tree_fields fields = {
        .layer = current_layer(c), .segment = segment, .kind = KEY_TREE_RECORD, .revision = revision
    };
    struct key_tree_row_key key;
    key_tree_row_key_encode(&fields, &key);
    return row_seek(c, &key);
}

/* Moves past all records of a segment, to its layer row if it has one. */
static enum store_err row_seek_past_records(struct key_tree_cursor *c, struct slice segment)
{
    struct key_tree_fields fields = { .layer = current_layer(c),
                                      .segment = segment,
                                      .kind = KEY_TREE_LAYER };
    struct key_tree_row_key key;
    key_tree_row_key_encode(&fields, &key);
    return row_seek(c, &key);
}

static bool row_is_in_layer(const struct key_tree_cursor *c)
{
    return !c->at_end && c->fields.layer == current_layer(c);
}

/* ---- layers ---- */

static bool layer_push(struct key_tree_cursor *c, uint64_t child, const uint8_t *segment)
{
    if (c->depth == c->depth_max && !cursor_grow(c))
        return false;
    memcpy(c->key + c->depth * KEY_TREE_SEGMENT_BYTES, segment, KEY_TREE_SEGMENT_BYTES);
    c->layers[++c->depth] = child;
    return true;
}

/* Gets the part of the end key that falls in the current layer. Returns false if the whole layer is
 * before the end. */
static bool end_in_layer(const struct key_tree_cursor *c, struct slice *ret_rest)
{
    if (c->keys.end_is_open || c->end_depth < c->depth)
        return false;
    size_t above = c->depth * KEY_TREE_SEGMENT_BYTES;
    *ret_rest =
        above == 0 ? c->keys.end : slice_of(c->keys.end.data + above, c->keys.end.size - above);
    return true;
}

/* Checks the layer row at the cursor. Compares only one segment, or a descent would take quadratic
 * time. */
static bool layer_is_beyond_end(const struct key_tree_cursor *c)
{
    struct slice rest;
    return end_in_layer(c, &rest) && slice_compare(c->fields.segment, rest) >= 0;
}

/* Enters the layer that the row at the cursor points to, before its first row. */
static enum store_err layer_enter(struct key_tree_cursor *c)
{
    uint64_t child;
    enum store_err err = key_tree_child(c->row_key, c->row, current_layer(c), &child);
    if (err != STORE_OK)
        return err;
    struct slice rest;
    bool follows_end = end_in_layer(c, &rest) && rest.size >= KEY_TREE_SEGMENT_BYTES &&
                       memcmp(rest.data, c->fields.segment.data, KEY_TREE_SEGMENT_BYTES) == 0;
    if (!layer_push(c, child, c->fields.segment.data))
        return STORE_E_NOMEM;
    c->end_depth += follows_end;
    c->layers_moved++;
    return STORE_OK;
}

/* Returns to the parent layer, just past the row that pointed to this one. */
static enum store_err layer_leave(struct key_tree_cursor *c)
{
    ASSERT(c->depth > 0);
    c->depth--;
    if (c->end_depth > c->depth)
        c->end_depth = c->depth;
    c->layers_moved++;
    struct key_tree_position p = { .layer = current_layer(c),
                                   .rest = slice_of(c->key + c->depth * KEY_TREE_SEGMENT_BYTES,
                                                    KEY_TREE_SEGMENT_BYTES + 1) };
    struct key_tree_row_key key;
    key_tree_layer_row_key(&p, &key);
    memset(key.bytes + key.size - 8, 0xff, 8); /* after any suffix of its kind */
    return row_seek(c, &key);
}

/* ---- records ---- */

/* Returns the full key that ends with this segment of the current layer. */
static struct slice key_of(struct key_tree_cursor *c, struct slice segment)
{
    if (c->depth == 0)
        return segment;
    size_t above = c->depth * KEY_TREE_SEGMENT_BYTES;
    slice_copy(c->key + above, segment);
    return slice_of(c->key, above + segment.size);
}

static bool row_is_record_of(const struct key_tree_cursor *c, struct slice segment)
{
    return row_is_in_layer(c) && c->fields.kind == KEY_TREE_RECORD &&
           slice_equal(c->fields.segment, segment);
}

/* Returns the record at run_at, with its key. */
static struct kv_record current_record(struct key_tree_cursor *c)
{
    struct kv_record record = c->run.records[c->run_at];
    key_tree_checksum_decrypt(mdb_cursor_txn(c->rows), &record);
    record.key = key_of(c, c->fields.segment);
    return record;
}

/* Returns the row's first record that is visible to the scan. At least the oldest one is. */
static enum store_err run_load(struct key_tree_cursor *c, struct kv_record *ret_record)
{
    enum store_err err = key_tree_run_decode(c->row, c->fields.revision, &c->run);
    if (err != STORE_OK)
        return err;
    c->run_at = key_tree_run_find(&c->run, c->revision);
    *ret_record = current_record(c);
    return STORE_OK;
}

/* Skips rows whose records are all too new, stopping at an older row or another key. */
static enum store_err skip_newer(struct key_tree_cursor *c)
{
    struct slice segment = c->fields.segment;
    for (int i = 0; i < STEPS_BEFORE_SEEK; i++) {
        enum store_err err = row_next(c);
        if (err != STORE_OK || !row_is_record_of(c, segment) || c->fields.revision <= c->revision)
            return err;
    }
    return row_seek_record(c, segment, c->revision);
}

/* Skips the older records of the key that was returned last. */
static enum store_err skip_older(struct key_tree_cursor *c)
{
    struct slice segment = c->fields.segment;
    for (int i = 0; i < STEPS_BEFORE_SEEK; i++) {
        enum store_err err = row_next(c);
        if (err != STORE_OK || !row_is_record_of(c, segment))
            return err;
    }
    return row_seek_past_records(c, segment);
}

/* Advances from the row at the cursor to the first one that is visible to the scan. `entered` means
 * that the row must be the first of a layer that was just entered. */
static enum store_err next_visible(struct key_tree_cursor *c, struct kv_record *ret_record,
                                   bool *ret_found)
{
    bool entered = false;
    for (;;) {
        enum store_err err;
        if (!row_is_in_layer(c)) {
            if (entered)
                return STORE_E_CORRUPT; /* pruning leaves no empty layer */
            *ret_found = false;
            if (c->depth == 0) {
                c->at_end = true;
                return STORE_OK;
            }
            err = layer_leave(c);
        } else if (c->fields.kind == KEY_TREE_LAYER) {
            if (layer_is_beyond_end(c)) {
                *ret_found = false;
                c->at_end = true;
                return STORE_OK;
            }
            err = layer_enter(c);
            if (err == STORE_OK)
                err = row_seek_record(c, slice_of(NULL, 0), INT64_MAX);
            entered = true;
            if (err == STORE_OK)
                continue;
        } else if (c->fields.revision > c->revision) {
            struct slice segment = c->fields.segment;
            err = skip_newer(c);
            if (err == STORE_OK && c->shows_newer_keys && !row_is_record_of(c, segment)) {
                c->is_past_key = true;
                *ret_found = true;
                *ret_record = (struct kv_record){ .key = key_of(c, segment), .tombstone = true };
                return STORE_OK;
            }
        } else {
            *ret_found = true;
            return run_load(c, ret_record);
        }
        if (err != STORE_OK)
            return err;
        entered = false;
    }
}

/* Seeks to the layer row for the position's segment. If there is none, *ret_found is false and the
 * cursor is at the following row. */
static enum store_err seek_layer(struct key_tree_cursor *c, const struct key_tree_position *p,
                                 bool *ret_found)
{
    struct key_tree_row_key key;
    key_tree_layer_row_key(p, &key);
    enum store_err err = row_seek(c, &key);
    *ret_found =
        err == STORE_OK && !c->at_end && slice_equal(c->row_key, slice_of(key.bytes, key.size));
    return err;
}

enum store_err key_tree_cursor_seek(struct key_tree_cursor *c, struct slice key,
                                    struct kv_record *ret_record, bool *ret_found)
{
    struct key_tree_position p = key_tree_start(key);
    c->depth = 0;
    c->end_depth = 0;
    c->at_end = true;
    c->is_past_key = false;
    while (!key_tree_is_last_segment(&p)) {
        bool found;
        enum store_err err = seek_layer(c, &p, &found);
        if (err == STORE_OK && found)
            err = layer_enter(c);
        if (err != STORE_OK)
            return err;
        if (!found)
            return next_visible(c, ret_record, ret_found);
        p.layer = current_layer(c);
        p.rest.data += KEY_TREE_SEGMENT_BYTES;
        p.rest.size -= KEY_TREE_SEGMENT_BYTES;
    }
    /* Records above the revision are invisible even with every_version. */
    enum store_err err = row_seek_record(c, p.rest, c->revision);
    return err == STORE_OK ? next_visible(c, ret_record, ret_found) : err;
}

enum store_err key_tree_cursor_next(struct key_tree_cursor *c, struct kv_record *ret_record,
                                    bool *ret_found)
{
    if (c->is_past_key) {
        c->is_past_key = false;
        return next_visible(c, ret_record, ret_found);
    }
    if (c->at_end) {
        *ret_found = false;
        return STORE_OK;
    }
    if (c->every_version && c->run_at + 1 < c->run.count) {
        c->run_at++;
        *ret_found = true;
        *ret_record = current_record(c);
        return STORE_OK;
    }
    enum store_err err = c->every_version ? row_next(c) : skip_older(c);
    return err == STORE_OK ? next_visible(c, ret_record, ret_found) : err;
}

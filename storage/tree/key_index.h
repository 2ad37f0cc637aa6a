/* key_index.h: reads the key index: (user key, revision descending) -> the record without its
 * value.
 *
 * Most rows are in blocks (key_block.h), which are cheap to read but are rewritten as a whole. So
 * new rows go to the *delta*, the key tree of key.h, until their block has enough of them
 * (key_index_write.h). Keys that are too long for a block stay there. After an interrupted flush a
 * row may be in both places, so a read always consults both, and returns it once.
 *
 * Internal to storage/. Thread: that of the transaction. Errors: store_err. */
#ifndef STORAGE_TREE_KEY_INDEX_H
#define STORAGE_TREE_KEY_INDEX_H

#include "storage/tree/key.h"

struct key_index {
    MDB_dbi delta;
    MDB_dbi blocks;
};

/* Each process must call this before using the database. With MDB_CREATE, the index must be new. */
enum store_err key_index_open(MDB_txn *txn, unsigned flags, struct key_index *ret_index) MUST_USE;

struct key_blocks;

/* key_index_get with an open cursor on the blocks, which is cheaper for many keys in order. */
enum store_err key_index_find(struct key_blocks *blocks, MDB_dbi delta, struct slice key,
                              int64_t revision, struct kv_record *ret_record, bool *ret_found)
    MUST_USE;

/* The rest have the contracts of their namesakes in key.h. */
enum store_err key_index_get(MDB_txn *txn, struct key_index index, struct slice key,
                             int64_t revision, struct kv_record *ret_record, bool *ret_found)
    MUST_USE;

struct key_index_cursor;

enum store_err key_index_cursor_open(MDB_txn *txn, struct key_index index, int64_t revision,
                                     bool every_version, struct key_index_cursor **ret_cursor)
    MUST_USE;
enum store_err key_index_cursor_renew(struct key_index_cursor *c, MDB_txn *txn, int64_t revision,
                                      bool every_version) MUST_USE;
void key_index_cursor_show_newer_keys(struct key_index_cursor *c);
void key_index_cursor_end_at(struct key_index_cursor *c, const struct key_interval *keys);
uint64_t key_index_cursor_take_layers(struct key_index_cursor *c);

/* The key that was passed must not point into the cursor, as those of its results do. */
enum store_err key_index_cursor_seek(struct key_index_cursor *c, struct slice key,
                                     struct kv_record *ret_record, bool *ret_found) MUST_USE;
enum store_err key_index_cursor_next(struct key_index_cursor *c, struct kv_record *ret_record,
                                     bool *ret_found) MUST_USE;
void key_index_cursor_close(struct key_index_cursor *c);

#endif

/* rev.h: reads the `rev` tree, which holds every whole record in revision order.
 *
 * It is a tree of blocks (block_tree.h, rev_block.h). rev_write.h changes it. A record that has
 * been removed is invisible at once, although its bytes stay until its block is rewritten.
 *
 * A record's key and value point into the map if it is plain and in one piece, and into the arena
 * otherwise. Every record that is returned has been verified.
 *
 * Internal to storage/. Thread: that of the transaction. Errors: store_err. */
#ifndef STORAGE_TREE_REV_H
#define STORAGE_TREE_REV_H

#include "storage/tree/rev_block.h"
#include "storage/tree/rev_record.h"

/* Each process must call this before using the database. With MDB_CREATE, the tree must be new. */
enum store_err rev_tree_open(MDB_txn *txn, unsigned flags, MDB_dbi *ret_dbi) MUST_USE;

/* Remembers its block and its place, so that a scan needs no search. Zero-initialize it. It must be
 * opened again after the tree has changed. */
struct rev_cursor {
    MDB_cursor *rows;
    bool has_block;
    struct block_range range;
    struct rev_block block;
    bool is_scanning;          /* the next two fields are valid */
    struct kv_revision resume; /* directly follows the last result of a seek */
    uint32_t resume_at;
};

/* A cursor that has been used in a read transaction can be opened again in another. */
enum store_err rev_cursor_open(struct rev_cursor *c, MDB_txn *txn, MDB_dbi dbi) MUST_USE;

/* Idempotent. A cursor in a write transaction must be closed before that ends. */
void rev_cursor_close(struct rev_cursor *c);

/* Reads the first record at or after mod. *ret_found is false at the end. */
enum store_err rev_cursor_seek(struct rev_cursor *c, struct kv_revision mod, enum rev_wanted wanted,
                               struct arena *arena, struct kv_record *ret_record, bool *ret_found)
    MUST_USE;

/* Reads the record at mod. A missing one is STORE_E_CORRUPT, because the key index refers to it. */
enum store_err rev_cursor_get(struct rev_cursor *c, struct kv_revision mod, struct arena *arena,
                              struct kv_record *ret_record) MUST_USE;

/* rev_cursor_get in two steps, so that several records can be found and prefetched before the first
 * is decoded. */
enum store_err rev_cursor_find(struct rev_cursor *c, struct kv_revision mod,
                               struct rev_piece *ret_piece) MUST_USE;
enum store_err rev_cursor_load(struct rev_cursor *c, const struct rev_piece *piece,
                               struct arena *arena, struct kv_record *ret_record) MUST_USE;

/* Loads the pages of up to PRELOAD_SPANS_MAX records from disk in parallel (preload.h). */
void rev_cursor_preload(struct rev_cursor *c, const struct kv_revision *mods, size_t count);

/* rev_cursor_seek for a single record. */
enum store_err rev_tree_next(MDB_txn *txn, MDB_dbi dbi, struct kv_revision mod, struct arena *arena,
                             struct kv_record *ret_record, bool *ret_found) MUST_USE;

/* Verifies the whole index of a range's block, including the entries of dead records. */
enum store_err rev_tree_verify(const struct block_range *range) MUST_USE;

#endif

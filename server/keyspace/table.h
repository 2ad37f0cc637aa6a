/* table.h: replicated state other than the keys (leases, users, ...), stored as rows of tables.
 *
 * Rows change only through keyspace_row_put and keyspace_row_remove, which extend the hash.
 * Flushes, snapshots and restarts carry all rows along, so a new table needs no code for them.
 *
 * A small table is also kept in memory, and has a loader that receives its rows at a start. A large
 * table (a million leases) costs nothing at a start: its rows are read when they are needed.
 *
 * The cluster-wide tables of the state machine share the store and the table numbers. Functions
 * that take the table as an integer serve those, too.
 *
 * Thread:   the loop's; rows may also be read wherever the view may be read.
 * Bounds:   KEYSPACE_ROW_KEY_BYTES_MAX, KV_ROW_BYTES_MAX (ASSERT): what clients send is checked
 *           before it is proposed.
 * Errors:   keyspace_err; any but KEYSPACE_OK stops the node. */
#ifndef SERVER_KEYSPACE_TABLE_H
#define SERVER_KEYSPACE_TABLE_H

#include "server/keyspace/keyspace.h"

/* The first byte of each row's key, on disk and in snapshots. A number is never reused. 1 and 4 are
 * tables of the state machine. */
enum keyspace_table {
    KEYSPACE_TABLE_LEASES = 2,
    KEYSPACE_TABLE_LEASE_KEYS = 3, /* the keys that are attached to each lease */
    KEYSPACE_TABLE_AUTH = 5,       /* whether authentication is enabled, and the auth revision */
    KEYSPACE_TABLE_USERS = 6,
    KEYSPACE_TABLE_ROLES = 7,
    KEYSPACE_TABLE_TOKEN_KEYS = 8,
    KEYSPACE_TABLE_COMPACTED_AT_0 = 9, /* one row without bytes, or none (kv.c) */
};

enum { KEYSPACE_ROW_KEY_BYTES_MAX = KV_ROW_KEY_BYTES_MAX - 1 };

struct keyspace_write;

/* `key` and `row` are copied. */
enum keyspace_err keyspace_row_put(struct keyspace_write *w, enum keyspace_table table,
                                   struct slice key, struct slice row) MUST_USE;
/* The row need not exist. The removal extends the hash in any case. */
enum keyspace_err keyspace_row_remove(struct keyspace_write *w, enum keyspace_table table,
                                      struct slice key) MUST_USE;

/* The general form of both. `row` has a value or is a tombstone. Extends *hash. */
enum keyspace_err keyspace_row_write(struct keyspace_write *w, uint32_t table, struct slice key,
                                     struct kv_record row, uint64_t *hash) MUST_USE;

/* The row is valid until the next keyspace_row_get with that view. */
enum keyspace_err keyspace_row_get(struct kv_view *view, enum keyspace_table table,
                                   struct slice key, struct slice *ret_row, bool *ret_found)
    MUST_USE;

/* Walks over the rows of a table in the order of their keys, from `start` on, which may be empty.
 * See kv_rows, also for steps_left. When these are used up, keyspace_rows_next returns
 * KEYSPACE_MORE, and *ret_key is the start for the next slice. */
struct keyspace_rows {
    struct kv_rows rows;
    uint32_t table;
};
enum keyspace_err keyspace_rows_open(struct keyspace_rows *walk, struct kv_view *view,
                                     uint32_t table, struct slice start, uint64_t *steps_left)
    MUST_USE;
/* Ends the walk after the keys with this prefix (kv_rows_within). */
void keyspace_rows_within(struct keyspace_rows *walk, struct slice prefix);
enum keyspace_err keyspace_rows_next(struct keyspace_rows *walk, struct slice *ret_key,
                                     struct slice *ret_row, bool *ret_found) MUST_USE;
void keyspace_rows_close(struct keyspace_rows *walk);

/* Receives one row of a small table. False: the row is malformed. */
typedef bool keyspace_load_fn(void *owner, struct slice key, struct slice row);

struct keyspace_loader {
    uint32_t table;
    keyspace_load_fn *load; /* NULL ends a list of loaders */
};

/* Calls each loader with the rows of its table, in the order of their keys. */
enum keyspace_err keyspace_tables_load(struct kv *kv, const struct keyspace_loader *loaders,
                                       void *owner) MUST_USE;

#endif

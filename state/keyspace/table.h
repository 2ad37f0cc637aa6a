/* table.h: replicated state other than keys (leases, users, ...), stored as rows of tables.
 *
 * Rows change only through keyspace_row_put and keyspace_row_remove, which update the hash.
 * Flushes, snapshots and restarts handle all rows generically, so a new table needs no code for
 * them.
 *
 * A small table is also kept in memory, and has a loader that receives its rows at startup. A large
 * table (a million leases) costs nothing at startup, because its rows are read on demand.
 *
 * The state machine's cluster-wide tables share the store and the table numbers. Functions that
 * take the table as an integer accept those too.
 *
 * Thread:   the event loop; rows may be read on any thread that may read the view.
 * Bounds:   KEYSPACE_ROW_KEY_BYTES_MAX and KV_ROW_BYTES_MAX are asserted; client input is validated
 *           before it is proposed.
 * Errors:   keyspace_err; anything but KEYSPACE_OK stops the node. */
#ifndef STATE_KEYSPACE_TABLE_H
#define STATE_KEYSPACE_TABLE_H

#include "state/keyspace/keyspace.h"

/* The first byte of each row's key, on disk and in snapshots. A number is never reused. 1, 4 and
 * 13 to 15 are tables of the state machine. */
enum keyspace_table {
    KEYSPACE_TABLE_LEASES = 2,
    KEYSPACE_TABLE_LEASE_KEYS = 3, /* the keys that are attached to each lease */
    KEYSPACE_TABLE_AUTH = 5,       /* whether authentication is enabled, and the auth revision */
    KEYSPACE_TABLE_USERS = 6,
    KEYSPACE_TABLE_ROLES = 7,
    KEYSPACE_TABLE_TOKEN_KEYS = 8,
    KEYSPACE_TABLE_COMPACTED_AT_0 = 9, /* one empty row, or none (kv.c) */
    KEYSPACE_TABLE_MIGRATION = 12,     /* one row, or none (migration.c) */
    KEYSPACE_TABLE_QUOTAS = 16,
};

enum { KEYSPACE_ROW_KEY_BYTES_MAX = KV_ROW_KEY_BYTES_MAX - 1 };

struct keyspace_write;

/* `key` and `row` are copied. */
enum keyspace_err keyspace_row_put(struct keyspace_write *w, enum keyspace_table table,
                                   struct slice key, struct slice row) MUST_USE;
/* The row need not exist; the hash is updated either way. */
enum keyspace_err keyspace_row_remove(struct keyspace_write *w, enum keyspace_table table,
                                      struct slice key) MUST_USE;

/* The general form of both functions. `row` has a value or is a tombstone. Updates *hash. */
enum keyspace_err keyspace_row_write(struct keyspace_write *w, uint32_t table, struct slice key,
                                     struct kv_record row, uint64_t *hash) MUST_USE;

/* Builds in the arena the change that keyspace_row_remove makes, without making it. Returns false
 * if the arena is full. */
bool keyspace_row_tombstone(const struct keyspace_write *w, enum keyspace_table table,
                            struct slice key, struct arena *arena, struct kv_record *ret_row)
    MUST_USE;

/* The row is valid until the next keyspace_row_get with that view. */
enum keyspace_err keyspace_row_get(struct kv_view *view, enum keyspace_table table,
                                   struct slice key, struct slice *ret_row, bool *ret_found)
    MUST_USE;

/* Scans a table in key order from `start`, which may be empty. See kv_rows, also for steps_left.
 * When the steps are exhausted, keyspace_rows_next returns KEYSPACE_MORE and sets *ret_key to the
 * start of the next slice. */
struct keyspace_rows {
    struct kv_rows rows;
    uint32_t table;
};
enum keyspace_err keyspace_rows_open(struct keyspace_rows *scan, struct kv_view *view,
                                     uint32_t table, struct slice start, uint64_t *steps_left)
    MUST_USE;
/* Limits the scan to keys with this prefix (kv_rows_set_prefix). */
void keyspace_rows_within(struct keyspace_rows *scan, struct slice prefix);
enum keyspace_err keyspace_rows_next(struct keyspace_rows *scan, struct slice *ret_key,
                                     struct slice *ret_row, bool *ret_found) MUST_USE;
void keyspace_rows_close(struct keyspace_rows *scan);

/* Loads one row of a small table. Returns false if the row is malformed. */
typedef bool keyspace_load_fn(void *owner, struct slice key, struct slice row);

struct keyspace_loader {
    uint32_t table;
    keyspace_load_fn *load; /* NULL terminates a list of loaders */
};

/* Calls each loader with the rows of its table, in key order. */
enum keyspace_err keyspace_tables_load(struct kv *kv, const struct keyspace_loader *loaders,
                                       void *owner) MUST_USE;

#endif

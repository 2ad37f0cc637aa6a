/* table.h: replicated state other than the keys (alarms, leases, users, ...), stored as rows.
 *
 * A part is a row in the table of table.c, and a file with the commands that change it. It keeps
 * all its state in rows, and changes them only through machine_row_put and machine_row_remove.
 * These extend the state hash and pass the rows on to flushes, snapshots and the next start, so a
 * part needs no code for any of them.
 *
 * A small part also holds its rows in memory, in `struct machine`: at a start, `load` is called
 * with each of them. A large part (a million leases) has no `load`: it costs nothing at a start,
 * and its rows are read one by one when they are needed.
 *
 * Thread:   the loop's; rows may also be read wherever the view may be read.
 * Bounds:   MACHINE_ROW_KEY_BYTES_MAX, KV_ROW_BYTES_MAX (ASSERT): what clients send is checked
 *           before it is proposed.
 * Errors:   machine_err; any but MACHINE_OK stops the node. */
#ifndef SERVER_KEYSPACE_TABLE_H
#define SERVER_KEYSPACE_TABLE_H

#include "server/machine/machine.h"

/* Part of each row's key, on disk and in snapshots. A number is never reused. */
enum machine_part_id {
    MACHINE_PART_ALARMS = 1,
    MACHINE_PART_LEASES = 2,
    MACHINE_PART_LEASE_KEYS = 3, /* the keys that are attached to each lease */
    MACHINE_PART_LOG_SLOTS = 4,
    MACHINE_PART_AUTH = 5, /* whether users count, and the auth revision */
    MACHINE_PART_USERS = 6,
    MACHINE_PART_ROLES = 7,
    MACHINE_PART_TOKEN_KEYS = 8,
    MACHINE_PART_COMPACTED_AT_0 = 9, /* one row without bytes, or none (kv.c) */
};

enum { MACHINE_ROW_KEY_BYTES_MAX = KV_ROW_KEY_BYTES_MAX - 1 };

struct machine_part {
    enum machine_part_id id;
    bool is_of_cluster; /* in cluster_hash; otherwise in state_hash */
    /* NULL: rows are read when they are needed. */
    enum machine_err (*load)(struct machine *m, struct slice key, struct slice row);
};

struct machine_write; /* the changes of one entry (internal.h) */

/* `key` and `row` are copied. */
enum machine_err machine_row_put(struct machine_write *w, enum machine_part_id part,
                                 struct slice key, struct slice row) MUST_USE;
/* The row need not exist. The removal extends the hash in any case. */
enum machine_err machine_row_remove(struct machine_write *w, enum machine_part_id part,
                                    struct slice key) MUST_USE;

/* While an entry is applied, machine_view(w) includes the changes that it has made so far. A row
 * is valid until the next machine_row_get with that view. */
struct kv_view *machine_view(const struct machine_write *w);
enum machine_err machine_row_get(struct kv_view *view, enum machine_part_id part, struct slice key,
                                 struct slice *ret_row, bool *ret_found) MUST_USE;

/* Walks over the rows of a part in the order of their keys, from `start` on, which may be empty.
 * See kv_rows, also for steps_left. When these are used up, machine_rows_next returns MACHINE_MORE,
 * and *ret_key is the start for the next slice. */
struct machine_rows {
    struct kv_rows rows;
    enum machine_part_id part;
};
enum machine_err machine_rows_open(struct machine_rows *walk, struct kv_view *view,
                                   enum machine_part_id part, struct slice start,
                                   uint64_t *steps_left) MUST_USE;
/* Ends the walk behind the keys with this prefix (kv_rows_within). */
void machine_rows_within(struct machine_rows *walk, struct slice prefix);
enum machine_err machine_rows_next(struct machine_rows *walk, struct slice *ret_key,
                                   struct slice *ret_row, bool *ret_found) MUST_USE;
void machine_rows_close(struct machine_rows *walk);

/* Loads the rows of the small parts. */
enum machine_err machine_parts_load(struct machine *m) MUST_USE;

#endif

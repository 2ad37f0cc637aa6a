/* lease_rows.h: the row formats of leases and their attached keys, both ours and etcd's.
 *
 * Thread:   any; no state.
 * Errors:   decoders return false for a malformed row. */
#ifndef STATE_KEYSPACE_LEASE_ROWS_H
#define STATE_KEYSPACE_LEASE_ROWS_H

#include "state/keyspace/lease.h"
#include "storage/snapshot/etcd_table.h"

enum { LEASE_KEY_BYTES = 8, LEASE_ROW_BYTES_MAX = 32 };

/* Encodes a row of KEYSPACE_TABLE_LEASES, and returns the used bytes of `row`. */
struct slice lease_row_encode(const struct keyspace_lease *lease, uint8_t key[LEASE_KEY_BYTES],
                              uint8_t row[LEASE_ROW_BYTES_MAX]);
bool lease_row_decode(struct slice key, struct slice row, struct keyspace_lease *ret_lease)
    MUST_USE;

/* A lease's rows are ordered by at least this many leading bytes of their keys. */
enum { ATTACHED_KEY_PREFIX_BYTES = KEYSPACE_ROW_KEY_BYTES_MAX - LEASE_KEY_BYTES - 32 };

/* The key of a row of KEYSPACE_TABLE_LEASE_KEYS. */
struct attached_key {
    uint8_t bytes[KEYSPACE_ROW_KEY_BYTES_MAX];
    size_t size;
    bool is_truncated; /* the row holds the whole key; otherwise the row is empty */
};

struct slice attached_key_make(struct attached_key *to, int64_t lease, struct slice key);
/* Returns the lease and the client's key. */
bool attached_key_read(struct slice row_key, struct slice row, int64_t *ret_lease,
                       struct slice *ret_key) MUST_USE;

/* Reads a lease from etcd's database. etcd does not store which keys are attached to a lease: it
 * derives that from the keys. */
bool lease_from_etcd(struct slice key, struct slice value, struct keyspace_lease *ret_lease)
    MUST_USE;

/* The tables of a snapshot file other than the keys. */
extern const struct etcd_table keyspace_etcd_tables[];

#endif

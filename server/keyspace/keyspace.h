/* keyspace.h: the data that shares one revision sequence: keys, leases, users and roles.
 *
 * This header is for readers. The state machine changes the keyspace through apply.h.
 *
 * Owner:    the state machine.
 * Lifetime: that of the machine. Installing a snapshot replaces the contents but not the address.
 * Thread:   the loop's. A view may be handed to a job (storage/kv/kv.h).
 * Errors:   keyspace_err. */
#ifndef SERVER_KEYSPACE_KEYSPACE_H
#define SERVER_KEYSPACE_KEYSPACE_H

#include "command.pb-c.h"
#include "proto/etcd_error.h"
#include "storage/kv/kv.h"

enum keyspace_err {
    KEYSPACE_OK,
    KEYSPACE_MORE, /* this slice of the work is done; call again for the next one */
    KEYSPACE_E_NOMEM,
    KEYSPACE_E_STORE,
    KEYSPACE_E_CORRUPT,
    KEYSPACE_E_UNKNOWN, /* a command of a newer version */
};

/* Keys that one transaction may delete. They stay in memory until its end, about as many as a
 * memtable holds. */
enum { KEYSPACE_TXN_DELETES_MAX = 250000 };

/* Keys that the compares of one transaction may look at. All writes behind it wait meanwhile. */
enum { KEYSPACE_TXN_COMPARES_MAX = 100000 };

/* Bytes of stored values that one transaction may compare, and that its puts with ignore_value may
 * copy. The copies stay in memory until its end. A single value may be larger. */
enum { KEYSPACE_TXN_COMPARED_BYTES_MAX = 256 << 20, KEYSPACE_TXN_COPIED_BYTES_MAX = 32 << 20 };

/* Bytes of keys in the ranges that one transaction compares or deletes. Visiting a key takes time
 * in proportion to its length, and tombstones stay in memory until the transaction ends. Long keys
 * that were deleted since the last compaction count, too. */
enum { KEYSPACE_TXN_KEY_BYTES_MAX = 64 << 20 };

/* The longest key that can be attached to a lease: the attachment is a row that holds the key. */
enum { KEYSPACE_LEASE_KEY_BYTES_MAX = KV_ROW_BYTES_MAX };

static inline enum keyspace_err keyspace_err_of_kv(enum kv_err err)
{
    switch (err) {
    case KV_OK:
        return KEYSPACE_OK;
    case KV_E_NOMEM:
        return KEYSPACE_E_NOMEM;
    case KV_E_CORRUPT:
        return KEYSPACE_E_CORRUPT;
    case KV_E_BUSY:
    case KV_E_IO:
        break;
    }
    return KEYSPACE_E_STORE;
}

/* For the result of reading rows. KEYSPACE_MORE is not an error. */
enum kv_err kv_err_of_keyspace(enum keyspace_err err);

struct keyspace_state {
    int64_t revision;
    int64_t compact_revision; /* 0: never compacted */
    uint64_t hash;            /* rolling hash of all changes; a standby cluster has the same one */
};

/* The compact revision as clients see it: etcd starts at -1 (etcd: mvcc/kvstore.go,
 * compactMainRev). */
static inline int64_t keyspace_compact_revision_shown(int64_t compact_revision)
{
    return compact_revision > 0 ? compact_revision : -1;
}

struct keyspace;

/* The state after the last applied entry. Clients are told this revision. */
const struct keyspace_state *keyspace_state(const struct keyspace *ks);

/* The newest state up to which the history has no gap, for those that consume it in order: watches,
 * snapshots and compaction. It lags keyspace_state during a long delete (long_delete.h). */
const struct keyspace_state *keyspace_history(const struct keyspace *ks);

/* ---- reads ---- */

struct keyspace_read {
    struct kv_view *view; /* the reader closes it */
    int64_t revision;
    int64_t compact_revision;
    enum kv_err err; /* of opening the view */
};

enum keyspace_read_status {
    KEYSPACE_READ_OK,
    KEYSPACE_READ_WAIT, /* a long delete is changing the result; begin again after it */
    KEYSPACE_READ_BUSY, /* no view is available; `err` says why */
};

/* Opens a view of the newest state. `request` is a Range, Txn, Hash or HashKV request. It is NULL
 * for a read that never waits: one of tables, or of revisions that are known to be complete.
 * The view is open only with KEYSPACE_READ_OK. */
enum keyspace_read_status keyspace_read_begin(const struct keyspace *ks,
                                              const ProtobufCMessage *request,
                                              struct keyspace_read *ret_read) MUST_USE;

/* Whether keyspace_read_begin would return KEYSPACE_READ_WAIT. */
bool keyspace_read_must_wait(const struct keyspace *ks, const ProtobufCMessage *request);

struct range_context;

/* Runs a read-only transaction over a view (etcd: Txn of IsTxnReadonly). */
enum range_outcome keyspace_read_txn(struct range_context *context,
                                     const Etcdserverpb__TxnRequest *request,
                                     Etcdserverpb__TxnResponse **ret_response,
                                     enum etcd_error *ret_error, enum kv_err *ret_kv_err) MUST_USE;

/* The caches of users.h and lease_writers.h. Both are valid until a snapshot is installed. */
struct users;
struct users *keyspace_users(const struct keyspace *ks);
struct lease_writers;
struct lease_writers *keyspace_lease_writers(const struct keyspace *ks);

/* ---- local state, in which members may differ ---- */

/* What this process has applied since its start, without requests that were refused. */
struct keyspace_counts {
    uint64_t puts; /* also those in transactions; so are the deletes */
    uint64_t put_bytes;
    uint64_t copied_bytes; /* the part of them that was not in the log: ignore_value */
    uint64_t deletes;      /* requests, whatever number of keys each has found */
    uint64_t txns;
    uint64_t leases_granted;
    uint64_t leases_ended;
};

const struct keyspace_counts *keyspace_counts(const struct keyspace *ks);

/* Whether the newest change of a key came from another cluster (`holdfastctl migrate`). After a
 * start it is false until the next change. */
bool keyspace_is_copy(const struct keyspace *ks);

/* How a delete is divided into slices. This never decides a result. */
struct keyspace_slices {
    uint32_t delete_keys;   /* keys that one slice visits */
    uint64_t long_keys_min; /* a delete is long if so many keys are left after its first slice, or
                             * if it takes many slices */
    uint32_t apart_ms;      /* pause between the slices of a long delete, for tests */
};

/* A slice takes well under a millisecond (I10). A delete of fewer keys than the minimum delays the
 * following entries for less time than a flush takes. */
#define KEYSPACE_SLICES_DEFAULT                    \
    {                                              \
        .delete_keys = 500, .long_keys_min = 50000 \
    }
void keyspace_set_slices(struct keyspace *ks, const struct keyspace_slices *slices);

/* Announces the payloads that are applied next, at most KV_PREFETCH_MAX. Loads what their puts will
 * read into the processor's cache. Changes nothing. */
void keyspace_prefetch(const struct keyspace *ks, const struct slice *payloads, size_t count);

#endif

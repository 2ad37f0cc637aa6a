/* holdfast.h: a blocking client for Holdfast and etcd. See libholdfast(3).
 *
 * EXPERIMENTAL: the API and the ABI may change in any minor release, also after 1.0.
 *
 * Owner:    arguments are borrowed only during a call. The caller releases what it gets through a
 *           ret_ parameter, which is NULL after a failure. The functions for that accept NULL.
 * Lifetime: a connection must outlive its watches, leases and locks. Results are independent.
 * Thread:   one at a time for a connection, including its watches, leases and locks.
 * Bounds:   64 endpoints; 64 MiB per response.
 * Errors:   a status, and a message from holdfast_error. The connection remains usable. */
#ifndef HOLDFAST_H
#define HOLDFAST_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#ifdef __cplusplus
extern "C" {
#endif

/* A failed write has had no effect, unless its status is HOLDFAST_IN_DOUBT. */
enum holdfast_status {
    HOLDFAST_OK,
    HOLDFAST_IN_DOUBT,    /* the write may have been applied, or may still be */
    HOLDFAST_UNAVAILABLE, /* no member served the request in time; it is safe to retry */
    HOLDFAST_TIMEOUT,     /* the wait for an event or a lock has ended without one */
    HOLDFAST_COMPACTED,   /* the revision is no longer available */
    HOLDFAST_LOST,        /* the lease has expired or was revoked */
    HOLDFAST_DENIED,      /* wrong credentials or certificates, or no permission */
    HOLDFAST_INVALID,     /* a bad argument */
    HOLDFAST_FAILED       /* anything else, such as a lack of memory or a malformed response */
};

enum { HOLDFAST_FOREVER = -1 }; /* as a wait_ms */

/* Keys and values may contain NULs. Those that the library returns are also NUL-terminated. */
struct holdfast_bytes {
    const char *data;
    size_t size;
};

struct holdfast_bytes holdfast_text(const char *text); /* does not copy; NULL is empty */

/* ---- connections ---- */

struct holdfast;

/* Only the endpoints are required. */
struct holdfast_options {
    const char *endpoints; /* comma-separated: host:port, http://, https:// or unix:// */
    const char *ca_file;   /* default: the system's CAs */
    const char *cert_file;
    const char *key_file;
    const char *user;
    const char *password;
    uint32_t timeout_ms; /* per attempt at a request; default: 5000 */
};

/* With NULL options, reads ETCDCTL_ENDPOINTS and the like. Logs in if there is a user, and
 * otherwise connects on first use. Even a failure yields a connection, for holdfast_error and
 * holdfast_close. */
enum holdfast_status holdfast_open(const struct holdfast_options *options,
                                   struct holdfast **ret_connection);
void holdfast_close(struct holdfast *h);

/* Describes the last failure. Never NULL; valid until the next call. */
const char *holdfast_error(const struct holdfast *h);

/* ---- keys ---- */

struct holdfast_range {
    struct holdfast_bytes key;
    struct holdfast_bytes end; /* exclusive; empty: only `key`; one NUL: no upper bound */
    bool is_prefix;            /* all keys that start with `key`; excludes `end` */
    int64_t revision;          /* at which to read, or from which to watch; 0: now */
    int64_t limit;             /* of the keys to read; 0: none */
};

struct holdfast_range holdfast_key(const char *key);
struct holdfast_range holdfast_prefix(const char *prefix);

struct holdfast_kv {
    struct holdfast_bytes key;
    struct holdfast_bytes value;
    int64_t create_revision;
    int64_t mod_revision;
    int64_t version;
    int64_t lease;
    bool is_deleted; /* in a watch: the key was deleted at mod_revision */
};

struct holdfast_result {
    int64_t revision;              /* of the cluster; in a watch, of the last event */
    const struct holdfast_kv *kvs; /* the keys read, in key order, or the events */
    size_t kv_count;
    int64_t total;  /* the keys in the range regardless of the limit, or the keys deleted */
    bool succeeded; /* in a transaction: all comparisons were true */
    const struct holdfast_result *ops; /* one for each operation of the branch that it took */
    size_t op_count;
};

void holdfast_result_free(struct holdfast_result *result);

/* Reads are linearizable, and a missing key is not an error. A `lease` of 0 means none. Here and
 * in holdfast_txn, ret_result may be NULL. */
enum holdfast_status holdfast_get(struct holdfast *h, struct holdfast_range range,
                                  struct holdfast_result **ret_result);
enum holdfast_status holdfast_put(struct holdfast *h, struct holdfast_bytes key,
                                  struct holdfast_bytes value, int64_t lease,
                                  struct holdfast_result **ret_result);
enum holdfast_status holdfast_delete(struct holdfast *h, struct holdfast_range range,
                                     struct holdfast_result **ret_result);

/* ---- transactions ---- */

enum holdfast_field {
    HOLDFAST_KEY_VERSION,
    HOLDFAST_CREATE_REVISION,
    HOLDFAST_MOD_REVISION,
    HOLDFAST_VALUE,
    HOLDFAST_LEASE
};
enum holdfast_relation { HOLDFAST_EQUAL, HOLDFAST_GREATER, HOLDFAST_LESS, HOLDFAST_NOT_EQUAL };

struct holdfast_compare {
    struct holdfast_bytes key;
    enum holdfast_field field;
    enum holdfast_relation relation;
    int64_t number;              /* the numeric fields of a missing key are 0 */
    struct holdfast_bytes value; /* for HOLDFAST_VALUE */
};

enum holdfast_op_type { HOLDFAST_GET, HOLDFAST_PUT, HOLDFAST_DELETE };

struct holdfast_op {
    enum holdfast_op_type type;
    struct holdfast_range range; /* for a put, a single key */
    struct holdfast_bytes value;
    int64_t lease;
};

struct holdfast_transaction {
    const struct holdfast_compare *compares;
    size_t compare_count;
    const struct holdfast_op *then_ops;
    size_t then_count;
    const struct holdfast_op *else_ops;
    size_t else_count;
};

/* A false comparison is not an error: see the result's `succeeded`. */
enum holdfast_status holdfast_txn(struct holdfast *h, const struct holdfast_transaction *txn,
                                  struct holdfast_result **ret_result);

/* ---- watches ---- */

struct holdfast_watch;

enum holdfast_status holdfast_watch_open(struct holdfast *h, struct holdfast_range range,
                                         struct holdfast_watch **ret_watch);

/* Returns the events of one or more whole revisions, in order, without gaps or duplicates across
 * reconnects. After HOLDFAST_COMPACTED, read the range again and open a new watch. If the
 * credentials or certificates are rejected, returns HOLDFAST_DENIED, and the next call tries again.
 */
enum holdfast_status holdfast_watch_next(struct holdfast_watch *watch, int wait_ms,
                                         struct holdfast_result **ret_result);
void holdfast_watch_close(struct holdfast_watch *watch);

/* ---- leases ---- */

struct holdfast_lease;

/* Grants a lease, which a thread of its own renews until it is lost or revoked. */
enum holdfast_status holdfast_lease_grant(struct holdfast *h, int ttl_s,
                                          struct holdfast_lease **ret_lease);
int64_t holdfast_lease_id(const struct holdfast_lease *lease);

/* Waits up to wait_ms for the loss of the lease, which is final. An expiry is reported before it
 * happens, and a revocation by another client at the next renewal. Any thread may call this. */
bool holdfast_lease_is_lost(struct holdfast_lease *lease, int wait_ms);

/* Deletes the lease's keys, and always frees it. After a failure, it is left to expire. */
enum holdfast_status holdfast_lease_revoke(struct holdfast_lease *lease);

/* ---- locks and elections ---- */

/* Read-only. An election is a lock whose value identifies the candidate. */
struct holdfast_lock {
    int64_t token;                 /* the fencing token: greater than that of any earlier holder */
    struct holdfast_compare fence; /* true in a transaction only while the lock is held */
    struct holdfast_lease *lease;  /* the lock's own; also lost if the lock's key is deleted */
};

struct holdfast_lock_options {
    const char *name;
    struct holdfast_bytes value; /* for holdfast_leader */
    int ttl_s;                   /* how long the lock outlasts a crash; default: 10 */
};

/* Waits in line for the lock, also through outages. Returns HOLDFAST_LOST if its place in the line
 * has expired meanwhile. Locks are not reentrant. */
enum holdfast_status holdfast_lock_acquire(struct holdfast *h,
                                           const struct holdfast_lock_options *options, int wait_ms,
                                           struct holdfast_lock **ret_lock);

/* Always frees the lock. After a failure, it is left to expire. */
enum holdfast_status holdfast_lock_release(struct holdfast_lock *lock);

/* Reads the holder's key, if there is one. Its create_revision is the fencing token. */
enum holdfast_status holdfast_leader(struct holdfast *h, const char *name,
                                     struct holdfast_result **ret_result);

#ifdef __cplusplus
}
#endif

#endif

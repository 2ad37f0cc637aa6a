/* lease.h: the replicated lease state: granted leases and the keys attached to them.
 *
 * The state machine has no notion of time (I5). The leader runs the timers (server/lease/expiry.h),
 * and proposes revocations and periodic checkpoints of the remaining TTL.
 *
 * Both tables (table.h) are large, so rows are read on demand.
 *
 * Thread:   the event loop; lookups and scans may run on any thread that may read the view. */
#ifndef STATE_KEYSPACE_LEASE_H
#define STATE_KEYSPACE_LEASE_H

#include "state/keyspace/table.h"

/* etcd: lease.MaxLeaseTTL. */
#define KEYSPACE_LEASE_TTL_S_MAX INT64_C(9000000000)

struct keyspace_lease {
    int64_t id;
    int64_t ttl_s;
    int64_t remaining_s;    /* as of the last checkpoint; 0: the full TTL */
    uint64_t granted_index; /* log index of the grant; 0: imported */
    uint64_t owner;         /* hash of the granting user (server/lease/rpc.c); 0: unknown */
};

/* Called as changes are applied, including those replayed after a restart. */
struct keyspace_lease_events {
    void *owner;
    void (*granted)(void *owner, const struct keyspace_lease *lease);
    void (*ended)(void *owner, int64_t id);
    void (*checkpointed)(void *owner, int64_t id, int64_t remaining_s);
};

/* Registers the callbacks until a snapshot is installed; the struct is copied. */
void keyspace_on_leases(struct keyspace *ks, const struct keyspace_lease_events *events);

enum keyspace_err keyspace_lease_find(struct kv_view *view, int64_t id,
                                      struct keyspace_lease *ret_lease, bool *ret_found) MUST_USE;

/* Scans all leases in order of their unsigned IDs. The scan never pauses, so run it in a job. */
enum keyspace_err keyspace_leases_open(struct keyspace_rows *scan, struct kv_view *view) MUST_USE;
enum keyspace_err keyspace_leases_next(struct keyspace_rows *scan, struct keyspace_lease *ret_lease,
                                       bool *ret_found) MUST_USE;

/* Scans the keys attached to a lease, starting at `from`, which is a key's `position` or empty for
 * the first key. Keys are returned in order, except that very long keys with a common prefix come
 * in an arbitrary but fixed order. On KEYSPACE_MORE the steps are exhausted (keyspace_rows), and
 * only `position` is set. */
struct keyspace_lease_key {
    struct slice key;      /* valid until the next call */
    struct slice position; /* lives as long as the view */
};
enum keyspace_err keyspace_lease_keys_open(struct keyspace_rows *scan, struct kv_view *view,
                                           int64_t lease, struct slice from, uint64_t *steps_left)
    MUST_USE;
enum keyspace_err keyspace_lease_keys_next(struct keyspace_rows *scan,
                                           struct keyspace_lease_key *ret_key, bool *ret_found)
    MUST_USE;

#endif

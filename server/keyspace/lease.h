/* lease.h: leases in the state machine: which were granted, and which keys are attached to them.
 *
 * No time passes here (I5). The leader keeps the clock (server/lease/expiry.h). It proposes
 * the end of a lease, and from time to time the remaining time of a lease.
 *
 * Both tables (table.h) are large: rows are read when they are needed.
 * Thread:   the loop's; keyspace_lease_find and the walk over keys run wherever the view may be
 *           read. */
#ifndef SERVER_KEYSPACE_LEASE_H
#define SERVER_KEYSPACE_LEASE_H

#include "server/keyspace/table.h"

/* etcd: lease.MaxLeaseTTL. */
#define KEYSPACE_LEASE_TTL_S_MAX INT64_C(9000000000)

struct keyspace_lease {
    int64_t id;
    int64_t ttl_s;
    int64_t remaining_s;    /* as of the last checkpoint; 0: the full TTL */
    uint64_t granted_index; /* in the log; 0: imported */
    uint64_t owner;         /* hash of the user who granted it, for fair queuing only; 0: unknown */
};

/* Called for changes as they are applied, including changes from before a restart that are applied
 * again. */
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

/* Walks over all leases, ordered by id (as unsigned numbers). It never pauses: use it in a job. */
enum keyspace_err keyspace_leases_open(struct keyspace_rows *walk, struct kv_view *view) MUST_USE;
enum keyspace_err keyspace_leases_next(struct keyspace_rows *walk, struct keyspace_lease *ret_lease,
                                       bool *ret_found) MUST_USE;

/* Walks over the keys that are attached to the lease, starting at the place `from` of one, or at
 * the first one if that is empty. The keys come in order, except that very long keys with the same
 * beginning come in some fixed order. KEYSPACE_MORE: the steps are used up (keyspace_rows), and
 * only `place` is set. */
struct keyspace_lease_key {
    struct slice key;   /* valid until the next call */
    struct slice place; /* lives as long as the view */
};
enum keyspace_err keyspace_lease_keys_open(struct keyspace_rows *walk, struct kv_view *view,
                                           int64_t lease, struct slice from, uint64_t *steps_left)
    MUST_USE;
enum keyspace_err keyspace_lease_keys_next(struct keyspace_rows *walk,
                                           struct keyspace_lease_key *ret_key, bool *ret_found)
    MUST_USE;

#endif

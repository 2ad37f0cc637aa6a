/* lease.h: leases in the state machine: which were granted, and which keys are attached to them.
 *
 * No time passes here (I5). The leader keeps the clock (server/lease/expiry.h). It proposes
 * the end of a lease, and from time to time the remaining time of a lease.
 *
 * Both parts (table.h) are large: rows are read when they are needed.
 * Thread:   the loop's; machine_lease_find and the walk over keys run wherever the view may be
 *           read. */
#ifndef SERVER_KEYSPACE_LEASE_H
#define SERVER_KEYSPACE_LEASE_H

#include "server/keyspace/table.h"

/* etcd: lease.MaxLeaseTTL. */
#define MACHINE_LEASE_TTL_S_MAX INT64_C(9000000000)

/* Called for changes as they are applied, including changes from before a restart that are applied
 * again. */
struct machine_lease_events {
    void *owner;
    void (*granted)(void *owner, const struct machine_lease *lease);
    void (*ended)(void *owner, int64_t id);
    void (*checkpointed)(void *owner, int64_t id, int64_t remaining_s);
};

/* Registers the callbacks for the life of the machine; the struct is copied. */
void machine_on_leases(struct machine *m, const struct machine_lease_events *events);

enum machine_err machine_lease_find(struct kv_view *view, int64_t id,
                                    struct machine_lease *ret_lease, bool *ret_found) MUST_USE;

/* Walks over all leases, ordered by id (as unsigned numbers). It never pauses: use it in a job. */
enum machine_err machine_leases_open(struct machine_rows *walk, struct kv_view *view) MUST_USE;
enum machine_err machine_leases_next(struct machine_rows *walk, struct machine_lease *ret_lease,
                                     bool *ret_found) MUST_USE;

/* Walks over the keys that are attached to the lease, starting at the place `from` of one, or at
 * the first one if that is empty. The keys come in order, except that very long keys with the same
 * beginning come in some fixed order. MACHINE_MORE: the steps are used up (machine_rows), and only
 * `place` is set. */
struct machine_lease_key {
    struct slice key;   /* valid until the next call */
    struct slice place; /* lives as long as the view */
};
enum machine_err machine_lease_keys_open(struct machine_rows *walk, struct kv_view *view,
                                         int64_t lease, struct slice from, uint64_t *steps_left)
    MUST_USE;
enum machine_err machine_lease_keys_next(struct machine_rows *walk,
                                         struct machine_lease_key *ret_key, bool *ret_found)
    MUST_USE;

#endif

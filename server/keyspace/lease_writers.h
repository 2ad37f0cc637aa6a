/* lease_writers.h: who may write all the keys that are attached to a lease.
 *
 * To renew a lease, to revoke it, or to attach a key to it, a user must be allowed to write all its
 * keys, since their lives depend on it (etcd 11689). Looking at all keys each time would take long.
 * So the last user for whom that was found is remembered per lease. The memory is only a shortcut:
 * what it says is always what a look at the keys would say. So members may remember different
 * leases.
 *
 * Owner:    the keyspace. Thread: the loop's.
 * Bounds:   a table of fixed size; a lease may drive another one out. */
#ifndef SERVER_KEYSPACE_LEASE_WRITERS_H
#define SERVER_KEYSPACE_LEASE_WRITERS_H

#include "base/assert.h"
#include "base/hash.h"

struct lease_writers;

/* Takes two independent seeds. NULL: no memory. */
struct lease_writers *lease_writers_new(struct hash_seed first, struct hash_seed second);
void lease_writers_free(struct lease_writers *w);

/* epoch: auth_epoch. It is part of what is remembered. */
bool lease_writers_has(const struct lease_writers *w, int64_t lease, struct slice user,
                       uint64_t epoch);

/* Somebody begins to look at the lease's keys for this user, and has found that all may be
 * written. `look` is what the beginning returned. In between, another user may attach a key, or
 * somebody may begin anew: then nothing is remembered, since this look may have missed a key. */
uint64_t lease_writers_begin(struct lease_writers *w, int64_t lease, struct slice user,
                             uint64_t epoch) MUST_USE;
void lease_writers_end(struct lease_writers *w, int64_t lease, uint64_t look);

/* The user, who may write the key, attaches it to the lease. Empty: nobody knows who. */
void lease_writers_on_attach(struct lease_writers *w, int64_t lease, struct slice user);

#endif

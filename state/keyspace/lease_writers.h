/* lease_writers.h: caches which user may write all the keys attached to a lease.
 *
 * To renew a lease, revoke it or attach a key to it, a user must be allowed to write all of its
 * keys, since their lifetime depends on it (etcd 11689). Scanning the keys every time would be
 * slow, so the last user who passed the check is cached per lease. A hit gives the same result as a
 * full scan, so apply stays deterministic even though each member caches different entries.
 *
 * Owner:    the keyspace.
 * Thread:   the event loop.
 * Bounds:   a fixed-size table; one lease may evict another. */
#ifndef STATE_KEYSPACE_LEASE_WRITERS_H
#define STATE_KEYSPACE_LEASE_WRITERS_H

#include "base/assert.h"
#include "base/hash.h"

struct lease_writers;

/* Takes two independent seeds. Returns NULL if out of memory. */
struct lease_writers *lease_writers_new(struct hash_seed first, struct hash_seed second);
void lease_writers_free(struct lease_writers *w);

/* Looks up the cache. `epoch` is the auth_epoch, and is part of the cache key. */
bool lease_writers_has(const struct lease_writers *w, int64_t lease, struct slice user,
                       uint64_t epoch);

/* Call lease_writers_begin before scanning the lease's keys for a user, and pass its result to
 * lease_writers_end if all of them are writable. Nothing is cached if another user attaches a key
 * or another scan starts in between, since this scan may have missed a key. */
uint64_t lease_writers_begin(struct lease_writers *w, int64_t lease, struct slice user,
                             uint64_t epoch) MUST_USE;
void lease_writers_end(struct lease_writers *w, int64_t lease, uint64_t scan_id);

/* Call when a user who may write a key attaches it to the lease. `user` is empty if unknown. */
void lease_writers_on_attach(struct lease_writers *w, int64_t lease, struct slice user);

#endif

/* lease_access.h: whether somebody may read, or write, all keys that are attached to a lease.
 *
 * The check is a skip scan: an allowed key vouches for all others in the same permitted range, so
 * its cost depends on the permissions, which root grants, and not on the number of keys.
 *
 * Thread:   any that may read the view. */
#ifndef SERVER_KEYSPACE_LEASE_ACCESS_H
#define SERVER_KEYSPACE_LEASE_ACCESS_H

#include <stdatomic.h>

#include "server/keyspace/lease.h"
#include "server/keyspace/permits.h"

struct lease_access {
    enum permit_kind kind;
    const struct permits *permits;
    const struct keyspace *applying; /* in apply: keys of its long delete do not count; or NULL */
    struct slice next;               /* place of the first key not yet looked at; empty: all */
    const atomic_bool *is_given_up;  /* or NULL; once it is set, the check ends with a denial */
};

/* steps_left: see kv_rows_open. KEYSPACE_MORE: keys are left, from a->next on, which lives as
 * long as the view. */
enum keyspace_err lease_access_check(struct lease_access *a, struct kv_view *view, int64_t lease,
                                     uint64_t *steps_left, bool *ret_is_allowed) MUST_USE;

#endif

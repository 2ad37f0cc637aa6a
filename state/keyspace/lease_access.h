/* lease_access.h: checks whether a user may read or write all keys attached to a lease.
 *
 * The check is a skip scan: after an allowed key it seeks to the end of the permitted range. Its
 * cost therefore depends on the permissions, which root grants, and not on the number of keys.
 *
 * Thread:   any that may read the view. */
#ifndef STATE_KEYSPACE_LEASE_ACCESS_H
#define STATE_KEYSPACE_LEASE_ACCESS_H

#include <stdatomic.h>

#include "state/keyspace/lease.h"
#include "state/keyspace/permissions.h"

struct lease_access {
    enum permission_kind kind;
    const struct permissions *permissions;
    const struct keyspace *applying; /* if set, ignore the keys of its background delete */
    struct slice next;               /* position of the next key to check; empty: the first */
    const atomic_bool *is_cancelled; /* optional; once set, the check ends with a denial */
};

/* See kv_rows_open for steps_left. KEYSPACE_MORE: continue at a->next, which lives as long as the
 * view. */
enum keyspace_err lease_access_check(struct lease_access *a, struct kv_view *view, int64_t lease,
                                     uint64_t *steps_left, bool *ret_is_allowed) MUST_USE;

#endif

/* permissions.h: the key ranges that a role may read and write, as sorted spans for binary search.
 *
 * Owner:    reference-counted.
 * Thread:   reference counts change only on the event loop; any thread may read the spans.
 * Bounds:   a role is limited to AUTH_ROLE_BYTES_MAX (auth.h). */
#ifndef STATE_KEYSPACE_PERMISSIONS_H
#define STATE_KEYSPACE_PERMISSIONS_H

#include "state/keyspace/key_range.h"
#include "user.pb-c.h"

enum permission_kind { PERMISSION_READ, PERMISSION_WRITE, PERMISSION_KINDS };

/* The keys in [start, end). */
struct permission_span {
    struct slice start;
    struct slice end;
    bool is_open; /* no upper bound */
};

struct permissions {
    uint32_t refs;
    size_t bytes; /* memory used */
    uint32_t counts[PERMISSION_KINDS];
    struct permission_span *spans[PERMISSION_KINDS]; /* sorted, disjoint and non-adjacent */
    size_t part_count;
    struct permissions **parts; /* for a union: references to the sets that own its keys */
};

/* Returns a new reference, or NULL if out of memory. */
struct permissions *permissions_of_role(const Authpb__Role *role);

/* Builds the union of the sets, so that the cost of a check does not grow with the number of a
 * user's roles. Returns a new reference, or NULL if out of memory. */
struct permissions *permissions_union(struct permissions *const *sets, size_t count);

struct permissions *permissions_ref(struct permissions *p);
void permissions_unref(struct permissions *p); /* accepts NULL */

/* Returns the span that contains the key, borrowed from `p`, or NULL. */
const struct permission_span *permissions_find(const struct permissions *p,
                                               enum permission_kind kind, struct slice key);

/* Whether the whole range is allowed; takes one binary search. An empty range is allowed if its
 * start key is. */
bool permissions_allow(const struct permissions *p, enum permission_kind kind,
                       const struct key_range *range);

#endif

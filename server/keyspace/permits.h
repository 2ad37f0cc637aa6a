/* permits.h: the keys that a role allows to read and to write, in a form that is searched quickly.
 *
 * Owner:    whoever has a reference.
 * Thread:   references are counted on the loop's thread; any thread may read what it was handed.
 * Bounds:   a role has AUTH_ROLE_BYTES_MAX (auth.h). */
#ifndef SERVER_KEYSPACE_PERMITS_H
#define SERVER_KEYSPACE_PERMITS_H

#include "server/keyspace/key_range.h"
#include "user.pb-c.h"

enum permit_kind { PERMIT_READ, PERMIT_WRITE, PERMIT_KINDS };

/* All keys from start up to, but not including, end. */
struct permit_span {
    struct slice start;
    struct slice end;
    bool is_open; /* no upper bound */
};

struct permits {
    uint32_t refs;
    size_t bytes; /* of memory */
    uint32_t counts[PERMIT_KINDS];
    struct permit_span *spans[PERMIT_KINDS]; /* in order; none touches another */
    size_t part_count;
    struct permits **parts; /* of a union: the sets that own its keys, with a reference each */
};

/* Returns one reference; NULL: no memory. */
struct permits *permits_make(const Authpb__Role *role);

/* What the sets allow together, so that the cost of a check does not grow with a user's roles.
 * Returns one reference; NULL: no memory. */
struct permits *permits_unite(struct permits *const *sets, size_t count);

struct permits *permits_ref(struct permits *p);
void permits_unref(struct permits *p); /* NULL is fine */

/* The span that contains the key, borrowed from `p`. NULL: none does. */
const struct permit_span *permits_find(const struct permits *p, enum permit_kind kind,
                                       struct slice key);

/* Whether the whole range is allowed; one binary search. An empty range needs its first key. */
bool permits_allow(const struct permits *p, enum permit_kind kind, const struct key_range *range);

#endif

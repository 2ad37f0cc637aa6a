/* quorum.h: computes which failures the cluster can tolerate without losing quorum.
 *
 * Pure functions. A cluster is available while a majority of its voters is healthy, i.e. up and
 * caught up. A member without a zone counts as its own zone. */
#ifndef STATE_MEMBERS_QUORUM_H
#define STATE_MEMBERS_QUORUM_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct quorum_member {
    const char *zone; /* "": none */
    bool votes;
    bool is_healthy;
};

enum { QUORUM_MEMBERS_MAX = 32 };

/* Whether the cluster keeps its quorum if the members in `lost` (one bit per position) also
 * fail. */
bool quorum_remains(const struct quorum_member *members, size_t count, uint32_t lost);

/* Returns the bitmask of the members in the same zone as members[i]. */
uint32_t quorum_zone_mask(const struct quorum_member *members, size_t count, size_t i);

/* Whether `after` tolerates the loss of every zone whose loss `before` tolerates, assuming that all
 * members are healthy. */
bool quorum_is_as_safe(const struct quorum_member *before, size_t before_count,
                       const struct quorum_member *after, size_t after_count);

#endif

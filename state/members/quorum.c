#include "state/members/quorum.h"

#include <string.h>

#include "base/assert.h"

bool quorum_remains(const struct quorum_member *members, size_t count, uint32_t lost)
{
    size_t voters = 0;
    size_t left = 0;
    ASSERT(count <= QUORUM_MEMBERS_MAX);
    for (size_t i = 0; i < count; i++) {
        voters += members[i].votes;
        left += members[i].votes && members[i].is_healthy && !(lost >> i & 1);
    }
    return left > voters / 2;
}

uint32_t quorum_zone_mask(const struct quorum_member *members, size_t count, size_t i)
{
    uint32_t zone = 1u << i;
    for (size_t k = 0; k < count && members[i].zone[0] != '\0'; k++)
        if (strcmp(members[k].zone, members[i].zone) == 0)
            zone |= 1u << k;
    return zone;
}

/* Identifies the zone by name, since positions differ between the two lists. Losing a zone that
 * does not exist is tolerated. */
static bool tolerates_loss_of(const struct quorum_member *members, size_t count, const char *zone)
{
    struct quorum_member healthy[QUORUM_MEMBERS_MAX];
    uint32_t lost = 0;
    ASSERT(count <= QUORUM_MEMBERS_MAX);
    for (size_t i = 0; i < count; i++) {
        healthy[i] = (struct quorum_member){ members[i].zone, members[i].votes, true };
        if (strcmp(members[i].zone, zone) == 0)
            lost |= 1u << i;
    }
    return quorum_remains(healthy, count, lost);
}

bool quorum_is_as_safe(const struct quorum_member *before, size_t before_count,
                       const struct quorum_member *after, size_t after_count)
{
    for (size_t i = 0; i < after_count; i++) {
        const char *zone = after[i].zone;
        if (zone[0] != '\0' && tolerates_loss_of(before, before_count, zone) &&
            !tolerates_loss_of(after, after_count, zone))
            return false;
    }
    return true;
}

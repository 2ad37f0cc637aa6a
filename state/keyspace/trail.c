#include "state/keyspace/trail.h"

#include "state/keyspace/internal.h"

const struct trail *keyspace_trail(const struct keyspace *ks)
{
    return ks->trail;
}

void trail_stamp_add(struct trail *t, int64_t revision, uint64_t wall_ms, struct slice user)
{
    t->newest = (struct trail_stamp){ .revision = revision, .wall_ms = wall_ms };
    if (user.size <= TRAIL_USER_BYTES_MAX) {
        t->newest.user_bytes = (uint8_t)user.size;
        slice_copy(t->newest.user, user);
    }
    t->stamps[t->stamp_count++ % TRAIL_STAMPS] = t->newest;
}

static uint64_t oldest_of(const struct trail *t)
{
    return t->stamp_count > TRAIL_STAMPS ? t->stamp_count - TRAIL_STAMPS : 0;
}

int64_t trail_revision_since(const struct trail *t, uint64_t wall_ms)
{
    for (uint64_t i = oldest_of(t); i < t->stamp_count; i++)
        if (t->stamps[i % TRAIL_STAMPS].wall_ms >= wall_ms)
            return i > 0 && i == oldest_of(t) ? 0 : t->stamps[i % TRAIL_STAMPS].revision;
    return INT64_MAX;
}

size_t trail_copy(const struct trail *t, int64_t revision, struct trail_stamp to[TRAIL_STAMPS])
{
    uint64_t first = t->stamp_count;
    while (first > oldest_of(t))
        if (t->stamps[--first % TRAIL_STAMPS].revision <= revision)
            break;
    for (uint64_t i = first; i < t->stamp_count; i++)
        to[i - first] = t->stamps[i % TRAIL_STAMPS];
    return (size_t)(t->stamp_count - first);
}

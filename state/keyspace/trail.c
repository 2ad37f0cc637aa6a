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
    trail_tick(t, revision, wall_ms);
}

static uint64_t oldest_of(const struct trail *t)
{
    return t->stamp_count > TRAIL_STAMPS ? t->stamp_count - TRAIL_STAMPS : 0;
}

void trail_tick_add(struct trail *t, int64_t revision, uint64_t wall_ms)
{
    struct trail_clock *c = &t->clock;
    if (c->count == 0 || wall_ms < c->first_ms)
        c->first_ms = wall_ms;
    c->newest_ms = wall_ms;
    c->ticks[c->count++ % TRAIL_TICKS] = (struct trail_tick){ revision, wall_ms };
}

int64_t trail_revision_after(const struct trail_clock *c, uint64_t wall_ms)
{
    uint64_t low = c->count > TRAIL_TICKS ? c->count - TRAIL_TICKS : 0, high = c->count;
    while (low < high) {
        uint64_t middle = low + (high - low) / 2;
        if (c->ticks[middle % TRAIL_TICKS].wall_ms > wall_ms)
            high = middle;
        else
            low = middle + 1;
    }
    return low < c->count ? c->ticks[low % TRAIL_TICKS].revision : INT64_MAX;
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

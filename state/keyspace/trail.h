/* trail.h: when and by whom unleased keys were recently deleted or overwritten (stamps), and
 * roughly when any key was written (ticks).
 *
 * The history has the changes themselves, but neither times nor users. Every member keeps a trail,
 * so that a new leader can look for incidents (server/incident) in what preceded its election. It
 * is local state: apply writes it and never reads it (I5). It starts empty after a restart or a
 * snapshot.
 *
 * Owner:    the keyspace.
 * Thread:   the event loop.
 * Bounds:   two rings, which overwrite their oldest items. Nothing here allocates or fails. */
#ifndef STATE_KEYSPACE_TRAIL_H
#define STATE_KEYSPACE_TRAIL_H

#include "base/slice.h"

enum {
    TRAIL_STAMPS = 8192,
    TRAIL_STAMP_MS = 16,
    TRAIL_USER_BYTES_MAX = 63, /* a longer name is recorded as empty */
    TRAIL_TICKS = 1024,
    TRAIL_TICK_MS = 1000,
};

/* Applies from its revision until that of the next stamp. */
struct trail_stamp {
    int64_t revision;
    uint64_t wall_ms;
    uint8_t user_bytes;
    uint8_t user[TRAIL_USER_BYTES_MAX];
};

/* The revisions from this one until the next tick were written within TRAIL_TICK_MS. */
struct trail_tick {
    int64_t revision;
    uint64_t wall_ms;
};

struct trail_clock {
    uint64_t first_ms, newest_ms;
    uint64_t count; /* includes overwritten ticks */
    struct trail_tick ticks[TRAIL_TICKS];
};

struct trail {
    int64_t last_revision; /* that a stamp applies to */
    uint64_t stamp_count;  /* includes overwritten stamps */
    struct trail_stamp newest;
    struct trail_clock clock;
    struct trail_stamp stamps[TRAIL_STAMPS];
};

struct keyspace;
const struct trail *keyspace_trail(const struct keyspace *ks); /* valid until the next turn */

void trail_stamp_add(struct trail *t, int64_t revision, uint64_t wall_ms, struct slice user);
void trail_tick_add(struct trail *t, int64_t revision, uint64_t wall_ms);

/* Revisions must not descend. */
static inline void trail_stamp(struct trail *t, int64_t revision, uint64_t wall_ms,
                               struct slice user)
{
    t->last_revision = revision;
    if (wall_ms - t->newest.wall_ms >= TRAIL_STAMP_MS ||
        ((user.size | t->newest.user_bytes) != 0 &&
         !slice_equal(user, slice_of(t->newest.user, t->newest.user_bytes))))
        trail_stamp_add(t, revision, wall_ms, user);
}

/* For writes that need no stamp. */
static inline void trail_tick(struct trail *t, int64_t revision, uint64_t wall_ms)
{
    if (wall_ms - t->clock.newest_ms >= TRAIL_TICK_MS)
        trail_tick_add(t, revision, wall_ms);
}

/* Returns the first revision after the time, as far as the ticks reach back: INT64_MAX if there is
 * none. Revisions up to TRAIL_TICK_MS after the time may count as earlier. */
int64_t trail_revision_after(const struct trail_clock *c, uint64_t wall_ms);

/* Copies the stamps that apply from `revision` on, oldest first, and returns their number. */
size_t trail_copy(const struct trail *t, int64_t revision, struct trail_stamp to[TRAIL_STAMPS]);

#endif

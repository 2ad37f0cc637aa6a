/* trail.h: when and by whom unleased keys were recently deleted or overwritten.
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

#include "storage/memory/record.h"

enum {
    TRAIL_STAMPS = 8192,
    TRAIL_STAMP_MS = 16,
    TRAIL_USER_BYTES_MAX = 63, /* a longer name is recorded as empty */
    TRAIL_SAMPLES = 256,
    TRAIL_SAMPLE_PERIOD = 47, /* a prime, so that clients that take turns are all sampled */
    TRAIL_RESIZE_WEIGHT = 12,
};

/* Applies from its revision until that of the next stamp. */
struct trail_stamp {
    int64_t revision;
    uint64_t wall_ms;
    uint8_t user_bytes;
    uint8_t user[TRAIL_USER_BYTES_MAX];
};

struct trail {
    int64_t last_deletion;
    struct kv_revision last_overwrite;
    int32_t until_sample;
    uint64_t sample_count; /* both counts include overwritten items */
    uint64_t stamp_count;
    struct trail_stamp newest;
    struct kv_revision samples[TRAIL_SAMPLES]; /* of overwrites */
    struct trail_stamp stamps[TRAIL_STAMPS];
};

struct keyspace;
const struct trail *keyspace_trail(const struct keyspace *ks); /* valid until the next turn */

void trail_stamp_add(struct trail *t, int64_t revision, uint64_t wall_ms, struct slice user);

/* Revisions must not descend. */
static inline void trail_stamp(struct trail *t, int64_t revision, uint64_t wall_ms,
                               struct slice user)
{
    if (wall_ms - t->newest.wall_ms >= TRAIL_STAMP_MS ||
        ((user.size | t->newest.user_bytes) != 0 &&
         !slice_equal(user, slice_of(t->newest.user, t->newest.user_bytes))))
        trail_stamp_add(t, revision, wall_ms, user);
}

/* An overwrite that changes the size by more than a quarter is more likely to be sampled. */
static inline void trail_sample(struct trail *t, const struct kv_record *record, uint32_t old_bytes)
{
    t->last_overwrite = record->mod;
    if (record->value_bytes != old_bytes &&
        record->value_bytes - old_bytes + old_bytes / 4 > old_bytes / 2)
        t->until_sample -= TRAIL_RESIZE_WEIGHT - 1;
    if (--t->until_sample < 0) {
        t->until_sample += TRAIL_SAMPLE_PERIOD;
        t->samples[t->sample_count++ % TRAIL_SAMPLES] = record->mod;
    }
}

/* Returns the first revision that is stamped at or after the time: INT64_MAX if there is none, and
 * 0 if its stamp may have been overwritten. */
int64_t trail_revision_since(const struct trail *t, uint64_t wall_ms);

/* Copies the stamps that apply from `revision` on, oldest first, and returns their number. */
size_t trail_copy(const struct trail *t, int64_t revision, struct trail_stamp to[TRAIL_STAMPS]);

#endif

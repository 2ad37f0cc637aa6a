#include "state/keyspace/lease_writers.h"

#include <stdlib.h>

enum { SLOTS = 1 << 16 };

struct writer {
    int64_t lease; /* 0: an empty slot */
    uint64_t epoch;
    uint64_t hashes[2]; /* two hashes of the user name, to rule out collisions */
    uint64_t scan_id;   /* of the latest scan for this entry */
    bool is_verified;
};

struct lease_writers {
    struct hash_seed seeds[2];
    uint64_t scan_count; /* scans started so far */
    struct writer slots[SLOTS];
};

static struct writer writer_make(const struct lease_writers *w, int64_t lease, struct slice user,
                                 uint64_t epoch)
{
    return (struct writer){ .lease = lease,
                            .epoch = epoch,
                            .hashes = { hash_bytes(w->seeds[0], user),
                                        hash_bytes(w->seeds[1], user) } };
}

static size_t slot_of(const struct lease_writers *w, int64_t lease)
{
    return (size_t)hash_u64(w->seeds[0], (uint64_t)lease) % SLOTS;
}

static bool is_same(const struct writer *a, const struct writer *b)
{
    return a->lease == b->lease && a->epoch == b->epoch && a->hashes[0] == b->hashes[0] &&
           a->hashes[1] == b->hashes[1];
}

struct lease_writers *lease_writers_new(struct hash_seed first, struct hash_seed second)
{
    struct lease_writers *w = calloc(1, sizeof *w);
    if (!w)
        return NULL;
    w->seeds[0] = first;
    w->seeds[1] = second;
    return w;
}

void lease_writers_free(struct lease_writers *w)
{
    free(w);
}

bool lease_writers_has(const struct lease_writers *w, int64_t lease, struct slice user,
                       uint64_t epoch)
{
    const struct writer wanted = writer_make(w, lease, user, epoch);
    const struct writer *cached = &w->slots[slot_of(w, lease)];
    return cached->is_verified && is_same(cached, &wanted);
}

uint64_t lease_writers_begin(struct lease_writers *w, int64_t lease, struct slice user,
                             uint64_t epoch)
{
    struct writer *cached = &w->slots[slot_of(w, lease)];
    *cached = writer_make(w, lease, user, epoch);
    cached->scan_id = ++w->scan_count;
    return cached->scan_id;
}

void lease_writers_end(struct lease_writers *w, int64_t lease, uint64_t scan_id)
{
    struct writer *cached = &w->slots[slot_of(w, lease)];
    cached->is_verified |= cached->scan_id == scan_id;
}

void lease_writers_on_attach(struct lease_writers *w, int64_t lease, struct slice user)
{
    struct writer *cached = &w->slots[slot_of(w, lease)];
    const struct writer attacher = writer_make(w, lease, user, cached->epoch);
    if (cached->lease == lease && !is_same(cached, &attacher))
        *cached = (struct writer){ 0 };
}

#include "server/keyspace/lease_writers.h"

#include <stdlib.h>

enum { SLOTS = 1 << 16 };

struct writer {
    int64_t lease; /* 0: an empty slot */
    uint64_t epoch;
    uint64_t sums[2]; /* of the user's name: two, so that no other name is taken for it */
    uint64_t look;    /* the latest that has begun for them */
    bool is_sure;
};

struct lease_writers {
    struct hash_seed seeds[2];
    uint64_t looks; /* begun so far */
    struct writer slots[SLOTS];
};

static struct writer writer_make(const struct lease_writers *w, int64_t lease, struct slice user,
                                 uint64_t epoch)
{
    return (
        struct writer){ .lease = lease,
                        .epoch = epoch,
                        .sums = { hash_bytes(w->seeds[0], user), hash_bytes(w->seeds[1], user) } };
}

static size_t slot_of(const struct lease_writers *w, int64_t lease)
{
    return (size_t)hash_u64(w->seeds[0], (uint64_t)lease) % SLOTS;
}

static bool is_same(const struct writer *a, const struct writer *b)
{
    return a->lease == b->lease && a->epoch == b->epoch && a->sums[0] == b->sums[0] &&
           a->sums[1] == b->sums[1];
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
    const struct writer asked = writer_make(w, lease, user, epoch);
    const struct writer *known = &w->slots[slot_of(w, lease)];
    return known->is_sure && is_same(known, &asked);
}

uint64_t lease_writers_begin(struct lease_writers *w, int64_t lease, struct slice user,
                             uint64_t epoch)
{
    struct writer *known = &w->slots[slot_of(w, lease)];
    *known = writer_make(w, lease, user, epoch);
    known->look = ++w->looks;
    return known->look;
}

void lease_writers_end(struct lease_writers *w, int64_t lease, uint64_t look)
{
    struct writer *known = &w->slots[slot_of(w, lease)];
    known->is_sure |= known->look == look;
}

void lease_writers_on_attach(struct lease_writers *w, int64_t lease, struct slice user)
{
    struct writer *known = &w->slots[slot_of(w, lease)];
    const struct writer who = writer_make(w, lease, user, known->epoch);
    if (known->lease == lease && !is_same(known, &who))
        *known = (struct writer){ 0 };
}

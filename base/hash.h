/* hash.h: the keyed hash function of every in-memory table and randomised tree.
 *
 * SipHash-1-3 (Aumasson and Bernstein, 2012) under a secret 128-bit seed. A client that knows the
 * algorithm but not the seed cannot choose keys that collide. A seeded checksum (base/checksum.h)
 * is no substitute, because XXH3 has collisions that hold for every seed.
 *
 * Seeds differ between members, so nothing that is replicated may depend on a hash or on the order
 * of a table (I5). Do not reveal either to clients.
 *
 * Thread: any. Errors: hashing with a seed that is not set trips an assertion. */
#ifndef BASE_HASH_H
#define BASE_HASH_H

#include "base/slice.h"

struct io;

/* All zeros: not set. */
struct hash_seed {
    uint64_t k0;
    uint64_t k1;
};

/* Returns a new secret seed. In the simulator, it is derived from the seed of the run. */
struct hash_seed hash_seed_random(struct io *io);

/* Returns a public seed, for tests and for tools that read only trusted input. `make lint` rejects
 * it anywhere else. */
struct hash_seed hash_seed_fixed(uint64_t number);

static inline bool hash_seed_is_set(struct hash_seed seed)
{
    return (seed.k0 | seed.k1) != 0;
}

uint64_t hash_bytes(struct hash_seed seed, struct slice bytes);

/* The same as hash_bytes of the value's eight little-endian bytes. */
uint64_t hash_u64(struct hash_seed seed, uint64_t value);

#endif

/* prng.h: a seeded pseudorandom number generator, xoshiro256** (Blackman and Vigna, 2018).
 *
 * The same seed always reproduces the same run. Not suitable for secrets.
 * Thread: the owner's. */
#ifndef BASE_PRNG_H
#define BASE_PRNG_H

#include <stdint.h>

struct prng {
    uint64_t state[4];
};

struct prng prng_seeded(uint64_t seed);
uint64_t prng_next(struct prng *p);

/* Uniform in [0, bound); bound > 0. */
uint64_t prng_below(struct prng *p, uint64_t bound);

#endif

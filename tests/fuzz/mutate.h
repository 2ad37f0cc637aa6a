/* mutate.h: small seeded mutations of an input. Thread: any; the only state is the prng. */
#ifndef TESTS_FUZZ_MUTATE_H
#define TESTS_FUZZ_MUTATE_H

#include "base/prng.h"
#include "base/slice.h"

/* Applies a few mutations to `bytes`, which holds *size bytes and can grow to `capacity`. May
 * splice in fragments of `other`. */
void mutate(struct prng *prng, uint8_t *bytes, size_t *size, size_t capacity, struct slice other);

#endif

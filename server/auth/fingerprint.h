/* fingerprint.h: keyed hashes of names, addresses and passwords, and a cache of them.
 *
 * A fingerprint is HMAC-SHA-256, truncated to 128 bits. It can be the key of another fingerprint,
 * which hashes a tuple without ambiguity. If the first key is secret, a client can neither predict
 * a fingerprint nor produce collisions in a table that fingerprints index.
 *
 * Thread:   one at a time for a cache.
 * Bounds:   a cache has a fixed size. It is set-associative, and each set evicts its least recently
 *           used entry. */
#ifndef SERVER_AUTH_FINGERPRINT_H
#define SERVER_AUTH_FINGERPRINT_H

#include <stdbool.h>

#include "base/assert.h"
#include "base/slice.h"

enum { FINGERPRINT_CACHE_SETS = 2048, FINGERPRINT_CACHE_WAYS = 8 };

struct fingerprint {
    uint64_t words[2];
};

/* A zeroed struct is an empty cache. */
struct fingerprint_cache {
    struct fingerprint sets[FINGERPRINT_CACHE_SETS][FINGERPRINT_CACHE_WAYS];
};

/* Returns false if out of memory. */
bool fingerprint_make(struct fingerprint key, struct slice bytes, struct fingerprint *ret) MUST_USE;

/* A hit counts as a use of the entry. */
bool fingerprint_cache_has(struct fingerprint_cache *cache, struct fingerprint fingerprint);

/* Returns false if the cache already had the fingerprint. */
bool fingerprint_cache_add(struct fingerprint_cache *cache, struct fingerprint fingerprint);

#endif

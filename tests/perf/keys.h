/* keys.h: a keyspace fixture with a given number of keys in the store and an empty memtable. */
#ifndef TESTS_PERF_KEYS_H
#define TESTS_PERF_KEYS_H

#include "storage/kv/kv.h"
#include "tests/support/store_rig.h"

struct perf_keys {
    struct store_rig store;
    struct kv *kv;
    struct prng rng;
    int64_t revision;   /* revision of the newest change */
    uint32_t *versions; /* version of each key, by the key's number */
    uint32_t key_count; /* capacity of `versions` */
};

/* Puts the keys 0 to count - 1 once each, in random order. */
void perf_keys_open(struct perf_keys *k, uint32_t count);
void perf_keys_close(struct perf_keys *k);

/* Returns key `number`, PERF_KEY_BYTES long and valid until the next call. Keys sort by number. */
struct slice perf_key(uint32_t number);

/* Returns a constant value. */
struct slice perf_value(void);

/* Returns a permutation of 0 to count - 1. The caller frees it. */
uint32_t *perf_shuffled(struct prng *rng, uint32_t count);

/* Writes the key to the memtable. */
void perf_keys_put(struct perf_keys *k, uint32_t number);

/* Freezes the memtable and returns a flush for it. */
struct store_flush perf_keys_freeze(struct perf_keys *k);

#endif

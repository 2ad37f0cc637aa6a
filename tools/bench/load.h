/* load.h: which requests a workload makes, and what the answers mean.
 *
 * Each call in flight has a slot with its own request buffers, so nothing is allocated once every
 * slot has been used.
 *
 * Owner:  the run. Thread: the run's.
 * Chance: a seeded generator; the same options make the same requests, in the order of the calls.
 * Errors: false: out of memory. */
#ifndef TOOLS_BENCH_LOAD_H
#define TOOLS_BENCH_LOAD_H

#include "base/prng.h"
#include "tools/bench/flags.h"
#include "tools/bench/request.h"

struct bench_slot {
    struct bench_request put;
    struct bench_request other;
    uint64_t key;
    bool is_read;
    bool deletes;  /* kubernetes */
    bool has_lock; /* lock: the next request gives it back */
};

struct bench_load {
    const struct bench_options *options; /* borrowed */
    struct bench_keys keys;
    uint8_t *value;
    struct bench_slot *slots;
    size_t slot_count;
    uint64_t *revisions; /* txn and kubernetes: the last known mod_revision of each key */
    uint32_t *order;     /* load: the keys, shuffled */
    uint64_t next;       /* put, load and lease: number of requests so far */
    struct prng prng;
};

struct bench_load_request {
    struct slice path; /* static */
    struct slice body; /* valid until the slot's next request */
};

bool bench_load_open(struct bench_load *l, const struct bench_options *options, size_t slot_count)
    MUST_USE;
void bench_load_close(struct bench_load *l); /* zeroed or half-open is fine */

/* Whether the workload does each of its operations once. Then there is no warm-up. */
bool bench_load_is_once(const struct bench_load *l);

/* Number of operations to run; 0: run until the time is over. */
uint64_t bench_load_total(const struct bench_load *l);

bool bench_load_next(struct bench_load *l, size_t slot, struct bench_load_request *ret_request)
    MUST_USE;

/* The request that opens so many watches after the first ones; *ret_request belongs to the
 * caller. */
bool bench_load_watches(const struct bench_load *l, uint64_t first, uint64_t count,
                        struct bench_request *ret_request) MUST_USE;

/* How many bytes from the start of an answer's message bench_load_answer needs. */
size_t bench_load_head_bytes(const struct bench_load *l);

enum bench_outcome {
    BENCH_DONE,
    BENCH_DONE_EMPTY,     /* the read found no key */
    BENCH_COMPARE_FAILED, /* the slot now knows the key's revision */
    BENCH_NOT_UNDERSTOOD,
};

/* Interprets the answer to the slot's last request. The call must have succeeded. */
enum bench_outcome bench_load_answer(struct bench_load *l, size_t slot, struct slice message);

#endif

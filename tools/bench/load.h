/* load.h: generates a workload's requests and interprets the responses.
 *
 * Each in-flight call has a slot with its own request buffers, so nothing is allocated once every
 * slot has been used. The generator is seeded: the same options produce the same sequence of
 * requests.
 *
 * Owner:  the run. Thread: the run's.
 * Errors: functions return false if out of memory. */
#ifndef TOOLS_BENCH_LOAD_H
#define TOOLS_BENCH_LOAD_H

#include "base/prng.h"
#include "tools/bench/flags.h"
#include "tools/bench/kubernetes.h"
#include "tools/bench/request.h"

struct bench_slot {
    struct bench_request put;
    struct bench_request other;
    uint64_t key;
    bool is_read;
    bool is_txn;
    bool deletes;  /* of a txn */
    bool has_lock; /* lock: the next request releases it */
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
    struct bench_kubernetes kubernetes;
};

struct bench_load_request {
    struct slice path; /* static */
    struct slice body; /* valid until the slot's next request */
};

bool bench_load_open(struct bench_load *l, const struct bench_options *options, size_t slot_count)
    MUST_USE;
void bench_load_close(struct bench_load *l); /* accepts a zeroed or partly opened load */

/* Returns whether the workload performs each operation exactly once, and so has no warm-up. */
bool bench_load_is_once(const struct bench_load *l);

/* Returns whether the workload is still creating its initial keys, which precedes the warm-up. */
bool bench_load_is_creating(const struct bench_load *l);

/* Schedules the workload's periodic requests. */
void bench_load_tick(struct bench_load *l, uint64_t now_ns);

/* Returns the number of operations to run, or 0 to run until the time is up. */
uint64_t bench_load_total(const struct bench_load *l);

bool bench_load_next(struct bench_load *l, size_t slot, struct bench_load_request *ret_request)
    MUST_USE;

/* Builds the request that creates `count` watches, numbered from `first`. The caller owns
 * *ret_request. */
bool bench_load_watches(const struct bench_load *l, uint64_t first, uint64_t count,
                        struct bench_request *ret_request) MUST_USE;

/* Returns how many leading bytes of a response bench_load_response needs. */
size_t bench_load_head_bytes(const struct bench_load *l);

enum bench_outcome {
    BENCH_DONE,
    BENCH_DONE_EMPTY,     /* the read found no key */
    BENCH_COMPARE_FAILED, /* the slot now knows the key's revision */
    BENCH_MALFORMED,
};

/* Interprets the response to the slot's last request. The call must have succeeded. */
enum bench_outcome bench_load_response(struct bench_load *l, size_t slot, struct slice message);

#endif

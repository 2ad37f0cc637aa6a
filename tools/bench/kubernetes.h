/* kubernetes.h: chooses the operations of a Kubernetes API server.
 *
 * The mix follows a capture of kube-apiserver 1.34: 82 % single-key transactions, 17 % point reads
 * and 1 % lists, and one prev_kv watch for each of 91 resource types. A resource type is a range of
 * adjacent keys. Each slot serves one type and has its own objects, so no comparison fails.
 *
 * Owner:  the load. Thread: the run's. */
#ifndef TOOLS_BENCH_KUBERNETES_H
#define TOOLS_BENCH_KUBERNETES_H

#include "base/buffer.h"
#include "base/prng.h"
#include "tools/bench/flags.h"

enum { BENCH_RESOURCES = 91 };

struct bench_kubernetes {
    const struct bench_options *options; /* borrowed */
    struct prng prng;
    struct buffer text; /* every value is a part of this */
    size_t slot_count;
    uint64_t *created;     /* for each slot, the number of objects created initially */
    uint64_t create_count; /* initial objects that remain to be created */
    uint64_t revision;     /* the highest seen; the load sets it */
    uint64_t period_end_ns;
    uint64_t period_revision;  /* the revision at which this compaction period began */
    uint64_t compact_revision; /* of the compaction that is due; 0: none */
};

enum bench_verb { BENCH_WRITE, BENCH_DELETE, BENCH_READ, BENCH_LIST, BENCH_COMPACT };

struct bench_operation {
    enum bench_verb verb;
    uint64_t key;       /* list: the first key */
    uint64_t end_key;   /* list: the first key of the next resource type */
    uint64_t revision;  /* compact */
    struct slice value; /* write; valid until close */
};

/* Returns the smallest --keys that gives each slot an object. */
uint64_t bench_kubernetes_keys_min(uint64_t slot_count);

/* Returns false if out of memory. */
bool bench_kubernetes_open(struct bench_kubernetes *k, const struct bench_options *options,
                           size_t slot_count) MUST_USE;
void bench_kubernetes_close(struct bench_kubernetes *k); /* accepts a zeroed struct */

/* Returns the list operation that covers the resource type of this slot or watch. */
struct bench_operation bench_kubernetes_list(const struct bench_kubernetes *k, uint64_t number);

/* Each slot first creates all its objects, and then follows the mix. `revisions` has the
 * mod_revision of each key, or 0 if it does not exist. */
struct bench_operation bench_kubernetes_next(struct bench_kubernetes *k, size_t slot,
                                             const uint64_t *revisions);

/* As the API server does, compacts at the end of each period to the revision at its start. */
void bench_kubernetes_tick(struct bench_kubernetes *k, uint64_t now_ns);

#endif

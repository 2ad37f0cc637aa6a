/* explore.h: runs recovery on the states that a power cut could leave at each point of a recorded
 * run.
 *
 * A subject is a workload that writes to disk and declares its durability promises as it goes,
 * together with a check that a crash image keeps the promise in force at the time of the crash.
 * explore_run records the subject in an empty directory. It then simulates several kinds of power
 * cut before each recorded operation, and checks each image. At some points it nests a second
 * crash: the subject recovers from the cut (or from a process crash, with the cache still unsynced)
 * and continues under a new recording, which is in turn cut at every point.
 *
 * Thread: one. Errors: violations are counted, and printed with the seed and the crash point. */
#ifndef TESTS_CRASH_EXPLORE_H
#define TESTS_CRASH_EXPLORE_H

#include "base/error.h"
#include "raft/types.h"
#include "tests/crash/record.h"

enum { EXPLORE_PATH_BYTES = 64, EXPLORE_PROMISES_MAX = 4096 };

/* What must hold after a crash. */
struct promise {
    uint32_t step_low; /* the store is at a step from step_low to step_high */
    uint32_t step_high;
    bool has_identity;               /* the data directory has an identity */
    uint64_t durable_index;          /* the journal and the store hold the log up to here */
    struct raft_hard_state hard_low; /* term and vote; hard_high if a write is in flight */
    struct raft_hard_state hard_high;
};

struct explorer {
    /* The subject. work() opens the data under `path` (initially empty), performs some of its
     * remaining writes, or all of them if `whole` is set, and calls explore_promise as it goes.
     * check() opens the data under `path` as a node does after a crash. On failure both return
     * false and set `why`. */
    void *subject;
    bool (*work)(struct explorer *x, const char *path, const struct promise *before, bool whole);
    bool (*check)(struct explorer *x, const char *path, const struct promise *promise);
    uint64_t seed;
    uint32_t cuts_per_point; /* for each kind of loss */
    uint32_t nest_one_in;    /* nest a second crash at one point in N; 0: never */
    bool expects_violation;  /* stop at the first violation, and do not print it */
    /* Results. */
    uint64_t points;
    uint64_t images;
    uint64_t violations;
    struct error why; /* the last violation */
    /* Internal. */
    char live[EXPLORE_PATH_BYTES];
    char nested[EXPLORE_PATH_BYTES];
    char image[EXPLORE_PATH_BYTES];
    struct promise promises[EXPLORE_PROMISES_MAX];
    size_t promise_count;
    bool is_nested;
};

/* Declares that a crash from now on must keep this promise. */
void explore_promise(struct explorer *x, const struct promise *promise);

void explore_run(struct explorer *x);

#endif

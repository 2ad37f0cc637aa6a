/* explore.h: recovers from every state that a power cut could leave at any point of a recorded run.
 *
 * A subject is a program that writes, and makes promises as it goes. It comes with a check that a
 * disk found later keeps the promises of that moment. explore_run records the subject on an empty
 * directory. Then, before each recorded operation, it cuts the power in several ways and checks. At
 * some points it goes one level deeper: the subject recovers from the cut (or from the death of the
 * process alone, with the cache still not durable) and goes on under a recording, which is cut
 * again at each point.
 *
 * Thread: one. Errors: the findings of checks are counted, and printed with the seed and the point.
 */
#ifndef TESTS_CRASH_EXPLORE_H
#define TESTS_CRASH_EXPLORE_H

#include "base/error.h"
#include "raft/types.h"
#include "tests/crash/record.h"

enum { EXPLORE_PATH_BYTES = 64, EXPLORE_PROMISES_MAX = 4096 };

/* What must be true for a disk that is found later. */
struct promise {
    uint32_t step_low; /* the store is at a step from step_low to step_high */
    uint32_t step_high;
    bool has_identity;               /* the data directory has an identity */
    uint64_t durable_index;          /* the journal and the store have the log up to here */
    struct raft_hard_state hard_low; /* term and vote; or hard_high's, a write in flight */
    struct raft_hard_state hard_high;
};

struct explorer {
    /* The subject. work() opens what is below `path` (nothing at first), does some of its writes
     * from there on, and calls explore_promise as it goes; `whole` asks for all of its writes.
     * check() opens what is below `path`, as a node does after a crash. Both return false after a
     * failure, with the reason in `why`. */
    void *subject;
    bool (*work)(struct explorer *x, const char *path, const struct promise *before, bool whole);
    bool (*check)(struct explorer *x, const char *path, const struct promise *promise);
    uint64_t seed;
    uint32_t cuts_per_point; /* for each kind of loss */
    uint32_t deeper_of;      /* goes deeper at one point in this many; 0: never */
    bool wants_finding;      /* stops at the first finding, and does not report it */
    /* The results. */
    uint64_t points;
    uint64_t images;
    uint64_t findings;
    struct error why; /* of the last finding */
    /* Internal. */
    char live[EXPLORE_PATH_BYTES];
    char again[EXPLORE_PATH_BYTES];
    char image[EXPLORE_PATH_BYTES];
    struct promise promises[EXPLORE_PROMISES_MAX];
    size_t promise_count;
    bool is_deeper;
};

/* A crash from here on must leave a disk that keeps this promise. */
void explore_promise(struct explorer *x, const struct promise *promise);

void explore_run(struct explorer *x);

#endif

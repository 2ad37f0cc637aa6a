/* workload_internal.h: shared by workload.c (processes and their timing), workload_make.c (chooses
 * the next operation) and workload_wire.c (its messages). */
#ifndef TESTS_SIM_WORKLOAD_INTERNAL_H
#define TESTS_SIM_WORKLOAD_INTERNAL_H

#include "base/arena.h"
#include "base/prng.h"
#include "tests/sim/client.h"
#include "tests/sim/workload.h"

enum {
    WORKLOAD_STEPS_MAX = 6, /* per branch */
    WORKLOAD_COMPARES_MAX = 2,
    WORKLOAD_KEY_BYTES = 4,
    WORKLOAD_ARENA_BYTES = 4 << 20,
};

/* The transaction that follows a read. It involves at most two keys. */
struct workload_follow {
    enum workload_kind kind;
    bool is_due;
    uint32_t keys[2];
    uint32_t key_count;
    struct check_kv seen[2];
};

struct workload_process {
    struct workload *workload;
    uint32_t slot;
    uint32_t number; /* in the history; a new one after each unknown outcome */
    uint32_t endpoint;
    uint32_t ops_until_move;
    uint32_t retries;
    size_t op; /* history index of the operation in flight */
    bool in_flight;
    bool is_retry; /* resend op when the timer fires */
    struct prng rng;
    struct timer timer;
    struct workload_follow follow;
    struct sim_call call;
    uint8_t *request;
    size_t request_capacity;
};

struct workload {
    struct workload_options options;
    struct io_addr endpoints[SIM_ENDPOINTS_MAX];
    uint32_t key_count;
    uint32_t first_counter, first_list, first_register; /* accounts start at 0 */
    uint32_t weight_sum;
    uint8_t classes[WORKLOAD_KEYS_MAX];
    struct check_kv known[WORKLOAD_KEYS_MAX]; /* last known states, for compares */
    uint64_t next_number;
    struct check_history history;
    struct workload_counters counters;
    struct workload_process *processes;
    struct sim_client **clients; /* [group * endpoint_count + endpoint] */
    size_t client_count;
    struct arena arena; /* for one message */
    bool running;
    bool full; /* the history is full */
    size_t in_flight_count;
    void (*closed)(void *owner);
    void *closed_owner;
};

/* Adds p's next operation to the history. Returns false if the history is full. */
bool workload_make(struct workload_process *p);

/* Updates the known key states from p's successful operation, and prepares any follow-up
 * transaction. */
void workload_learn(struct workload_process *p);

/* Fills in the path and request of p->call. Returns false if memory runs out. */
bool workload_encode(struct workload_process *p);

/* Records the response in the history. Returns false if it does not match the request. */
bool workload_decode(struct workload_process *p);

#endif

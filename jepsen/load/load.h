/* load.h: the clients of one workload, and the history of their operations.
 *
 * Each worker is a thread with its own client and one operation in flight. Operations are recorded
 * in Jepsen's format (see load.c), once before the request and once after the response.
 *
 * Owner:    main. A worker belongs to its thread.
 * Bounds:   WORKERS_MAX. The program exits if memory runs out or the history cannot be written. */
#ifndef JEPSEN_LOAD_LOAD_H
#define JEPSEN_LOAD_LOAD_H

#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>

#include "base/buffer.h"
#include "base/prng.h"
#include "client/client.h"

#define LOAD_USER "load"

enum { WORKERS_MAX = 64, ENDPOINTS_MAX = 16 };

enum op_end {
    OP_OK,
    OP_FAIL, /* it had no effect */
    OP_INFO, /* its outcome is unknown */
    OP_ENDS
};

struct worker {
    struct load *load;
    uint32_t number;
    uint64_t process; /* changes after an unknown outcome, as in Jepsen */
    uint64_t op_count;
    struct client *client;
    struct client *other_client; /* prefers the next endpoint, so usually another member */
    bool is_logged_in;           /* both clients, if authentication is enabled; false reconnects */
    struct prng rng;
    pthread_t thread;
    const char *f;
    struct buffer invoked; /* the operation's :value at invocation */
    struct buffer value;   /* built by the workload for op_invoke and op_end */
    void *own;             /* private to the workload */
};

struct workload {
    const char *name;
    void (*step)(struct worker *w); /* runs one operation, or a few related ones */
    /* Performs the final reads. Each worker calls it once, after all have stopped and the faults
     * have healed. May be NULL. */
    void (*finish)(struct worker *w);
    const char *(*user)(uint32_t worker); /* the worker's user; NULL: LOAD_USER */
};

struct load {
    const struct workload *workload;
    const char *endpoints[ENDPOINTS_MAX];
    size_t endpoint_count;
    const char *ca_file;  /* if set, all requests use TLS */
    bool auth_is_enabled; /* clients must log in; each password is the user's name */
    uint32_t worker_count;
    uint32_t timeout_ms;
    uint32_t pace_ms; /* the mean pause between two steps */
    uint64_t seed;
    uint64_t epoch_ns; /* CLOCK_MONOTONIC; history times are relative to it */
    struct worker workers[WORKERS_MAX];
    atomic_bool stops;
    atomic_uint_fast64_t numbers; /* for load_number */

    pthread_mutex_t lock; /* protects the fields below */
    FILE *history;
    uint64_t index;
    uint64_t ends[OP_ENDS];
};

/* Returns a unique number, starting at 1. */
uint64_t load_number(struct load *l);

/* Records an invocation with w->value as its :value. */
void op_invoke(struct worker *w, const char *f);
/* Records a completion. Its :value is w->value for OP_OK, and otherwise that of the invocation. A
 * revision of 0 is omitted. */
void op_end(struct worker *w, enum op_end end, int64_t revision);
/* Records a write that returned an error, as OP_FAIL or OP_INFO depending on the error. */
void op_end_failed(struct worker *w, const struct client_error *error);

uint32_t below(struct worker *w, uint32_t bound);
void pause_ms(uint32_t ms);

/* Opens a client for all endpoints, starting with `first`. *ret_is_logged_in is false if the login
 * failed. */
struct client *load_client(const struct load *l, size_t first, const char *user,
                           bool *ret_is_logged_in);

extern const struct workload workload_append, workload_bank, workload_election, workload_lease,
    workload_lock, workload_permission, workload_queue, workload_register, workload_set,
    workload_unique, workload_watch;

#endif

/* load.h: the clients of one workload, and the history of what they did.
 *
 * Each worker is a thread with a client of its own and one operation at a time. An operation is
 * recorded before it is sent and after its answer, in Jepsen's form; load.c has the format.
 *
 * Owner:  main. A worker belongs to its thread.
 * Bounds: WORKERS_MAX. Without memory, or when the history cannot be written, the program ends. */
#ifndef JEPSEN_LOAD_LOAD_H
#define JEPSEN_LOAD_LOAD_H

#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>

#include "base/buffer.h"
#include "base/prng.h"
#include "tools/client/client.h"

#define LOAD_USER "load"

enum { WORKERS_MAX = 64, ENDPOINTS_MAX = 16 };

enum op_end {
    OP_OK,
    OP_FAIL, /* it had no effect */
    OP_INFO, /* whether it had one is not known */
    OP_ENDS
};

struct worker {
    struct load *load;
    uint32_t number;
    uint64_t process; /* a new one after an unknown outcome, as Jepsen's clients do */
    uint64_t op_count;
    struct client *client;
    struct client *elsewhere; /* begins with the next endpoint, so mostly with another member */
    bool is_logged_in;        /* both, where there are users */
    struct prng chance;
    pthread_t thread;
    const char *f;
    struct buffer asked; /* the operation's value as it was invoked */
    struct buffer value; /* what the workload puts together for op_invoke and op_end */
    void *own;           /* the workload's */
};

struct workload {
    const char *name;
    void (*step)(struct worker *w); /* one operation, or a few that belong together */
    /* When all have stopped and the faults are over: reads that show what is there. Each
     * worker calls it once. NULL: none. */
    void (*finish)(struct worker *w);
    const char *(*user)(uint32_t worker); /* who that worker is; NULL: LOAD_USER */
};

struct load {
    const struct workload *workload;
    const char *endpoints[ENDPOINTS_MAX];
    size_t endpoint_count;
    const char *ca_file;  /* with one, all calls are over TLS */
    bool auth_is_enabled; /* clients have to log in; each user's password is his name */
    uint32_t worker_count;
    uint32_t timeout_ms;
    uint32_t pace_ms; /* the mean pause between two steps */
    uint64_t seed;
    uint64_t epoch_ns; /* of CLOCK_MONOTONIC; times in the history count from it */
    struct worker workers[WORKERS_MAX];
    atomic_bool stops;
    atomic_uint_fast64_t numbers; /* for load_number */

    pthread_mutex_t lock; /* of what follows */
    FILE *history;
    uint64_t index;
    uint64_t ends[OP_ENDS];
};

/* A number that no other call of it has returned, from 1. */
uint64_t load_number(struct load *l);

/* The value is w->value. */
void op_invoke(struct worker *w, const char *f);
/* With OP_OK the value is w->value, else it stays as it was invoked. revision 0: none. */
void op_end(struct worker *w, enum op_end end, int64_t revision);
/* By the error of a call that writes. */
void op_end_failed(struct worker *w, const struct client_error *error);

uint32_t below(struct worker *w, uint32_t bound);
void pause_ms(uint32_t ms);

/* A client with all endpoints, the given one first. *ret_is_logged_in: false when nobody has
 * accepted the user. */
struct client *load_client(const struct load *l, size_t first, const char *user,
                           bool *ret_is_logged_in);

extern const struct workload workload_append, workload_bank, workload_election, workload_lease,
    workload_lock, workload_permission, workload_queue, workload_register, workload_set,
    workload_unique, workload_watch;

#endif

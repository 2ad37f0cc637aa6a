/* workload.h: clients that read and write a few keys and record their history.
 *
 * Logical processes, each with one operation in flight, work on registers, lists, counters and
 * accounts through struct io. Every value written is unique. A process uses one endpoint for a
 * while, and switches after an error. Reads are retried, but a write is retried only if no server
 * can have executed it, so a recorded operation takes effect at most once. After an unknown outcome
 * the process continues under a new number, as in Jepsen.
 *
 * Keys are numbered in this order: accounts, counters, lists, registers. A missing account holds
 * WORKLOAD_BALANCE, and the sum over all accounts never changes.
 *
 * Lifetime: the workload and its history are valid until workload_close runs its callback.
 * Thread:   the event loop. Random choices depend only on the seed, so the same responses at the
 *           same times produce the same operations.
 * Bounds:   ops_max recorded operations, after which no more are started. There are
 *           group_count * endpoint_count connections. */
#ifndef TESTS_SIM_WORKLOAD_H
#define TESTS_SIM_WORKLOAD_H

#include "base/io.h"
#include "tests/check/history.h"

enum { WORKLOAD_BALANCE = 100, WORKLOAD_KEYS_MAX = 999 };

enum workload_kind {
    WORKLOAD_GET,
    WORKLOAD_GET_SERIALIZABLE,
    WORKLOAD_PUT,
    WORKLOAD_CAS_VALUE,
    WORKLOAD_CAS_MOD,
    WORKLOAD_COMPARE, /* the same with any other kind of compare */
    WORKLOAD_DELETE,
    WORKLOAD_DELETE_RANGE, /* a few adjacent registers */
    WORKLOAD_MULTI,        /* gets and puts of several registers, without compares */
    WORKLOAD_RANGE,        /* all keys */
    WORKLOAD_RANGE_LIMIT,
    WORKLOAD_RANGE_SERIALIZABLE,
    WORKLOAD_PAST,      /* all keys at a past revision */
    WORKLOAD_APPEND,    /* to a list: a read, then a transaction */
    WORKLOAD_TRANSFER,  /* between accounts: a read, then a transaction */
    WORKLOAD_INCREMENT, /* of a counter: a read, then a transaction */
    WORKLOAD_COMPACT,
    WORKLOAD_KINDS
};

struct workload_options {
    struct io *io;                   /* borrowed */
    const struct io_addr *endpoints; /* copied */
    size_t endpoint_count;           /* > 0, up to SIM_ENDPOINTS_MAX */
    uint64_t seed;
    uint32_t process_count; /* > 0 */
    uint32_t group_count;   /* > 0: groups of processes that share connections */
    uint32_t think_min_ms;  /* pause between two operations; 0 and 0: none */
    uint32_t think_max_ms;
    uint32_t call_timeout_ms;         /* > 0, per attempt */
    uint32_t retries_max;             /* per operation */
    uint32_t accounts;                /* 0, or at least 2 */
    uint32_t counters;                /* each kind of operation needs enough keys of its class */
    uint32_t lists;                   /* 0, or at least 2 */
    uint32_t registers;               /* 0, or at least 2 */
    uint32_t list_max;                /* a list with this many elements is deleted */
    uint32_t value_bytes;             /* minimum size of a register's value; up to 64 KiB */
    uint32_t weights[WORKLOAD_KINDS]; /* relative frequency of each kind */
    size_t ops_max;
    const char *token; /* borrowed, and may change; "" while authentication is disabled */
};

/* Returns options for few keys, high contention and all kinds of operations. The caller fills in
 * io, endpoints and seed. */
struct workload_options workload_options_default(void);

struct workload_counters {
    uint64_t began;
    uint64_t ok, failed, unknown;
    uint64_t retries;
    uint64_t malformed;      /* undecodable responses, which are server bugs */
    uint64_t crowded_out;    /* attempts that were refused because of other requests (L3) */
    uint64_t last_ok_ms;     /* when an operation last succeeded */
    int64_t newest_revision; /* the highest in any response */
};

struct workload;

/* Returns NULL if memory runs out or the options are out of bounds. */
struct workload *workload_open(const struct workload_options *options);

/* Starts issuing operations. May be called again after workload_stop. */
void workload_start(struct workload *w);
/* Replaces these two options, for the operations that begin from now on. */
void workload_set_pace(struct workload *w, uint32_t think_max_ms, uint32_t call_timeout_ms);
/* Stops issuing operations. Those in flight complete or time out. */
void workload_stop(struct workload *w);
bool workload_is_drained(const struct workload *w);

const struct check_history *workload_history(const struct workload *w);
const struct workload_counters *workload_counters(const struct workload *w);

/* Returns the history_class of each key in the history. */
const uint8_t *workload_classes(const struct workload *w);

/* Finishes the operations in flight, as unknown if they may have taken effect. Then frees the
 * workload and runs `fn`. */
void workload_close(struct workload *w, void (*fn)(void *owner), void *owner);

#endif

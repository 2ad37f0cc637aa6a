/* workload.h: clients that read and write a few keys of a cluster, and the history of what they
 * did.
 *
 * Processes, each with one operation at a time, work on registers, lists, counters and accounts
 * through struct io. Every value written is unique. A process stays with an endpoint for a while
 * and leaves it after an error. Reads are sent again; a write only when no server can have acted on
 * it. So one recorded operation takes effect at most once, whatever the servers do. After an
 * unknown outcome the process goes on under a new number, as Jepsen's do.
 *
 * Keys are numbered in this order: accounts, counters, lists, registers. An account that is absent
 * holds WORKLOAD_BALANCE; the sum over all accounts never changes.
 *
 * Owner:    open .. the `fn` of close. The history lives as long.
 * Thread:   the loop's. Random choices depend only on the seed, so equal answers at equal times
 *           give equal operations.
 * Bounds:   ops_max recorded operations; after that no new ones begin. Two timers per process, one
 *           per connection; group_count times endpoint_count connections. */
#ifndef TESTS_SIM_WORKLOAD_H
#define TESTS_SIM_WORKLOAD_H

#include "base/io.h"
#include "tools/check/history.h"

enum { WORKLOAD_BALANCE = 100, WORKLOAD_KEYS_MAX = 999 };

enum workload_kind {
    WORKLOAD_GET,
    WORKLOAD_GET_SERIALIZABLE,
    WORKLOAD_PUT,
    WORKLOAD_CAS_VALUE,
    WORKLOAD_CAS_MOD,
    WORKLOAD_COMPARE, /* the same with any other kind of compare */
    WORKLOAD_DELETE,
    WORKLOAD_DELETE_RANGE, /* a few neighbouring registers */
    WORKLOAD_MULTI,        /* gets and puts of several registers, without compares */
    WORKLOAD_RANGE,        /* all keys */
    WORKLOAD_RANGE_LIMIT,
    WORKLOAD_RANGE_SERIALIZABLE,
    WORKLOAD_PAST,      /* all keys at a revision of the past */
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
    uint32_t counters;                /* the kinds of operations need enough keys of each class */
    uint32_t lists;                   /* 0, or at least 2 */
    uint32_t registers;               /* 0, or at least 2 */
    uint32_t list_max;                /* a list with this many elements is deleted */
    uint32_t value_bytes;             /* minimum size of a register's value; up to 64 KiB */
    uint32_t weights[WORKLOAD_KINDS]; /* relative frequency of each kind */
    size_t ops_max;
    const char *token; /* borrowed; it may change, and is "" while nobody has to log in */
};

/* Few keys, much contention, all kinds of operations. The caller fills in io, endpoints and
 * seed. */
struct workload_options workload_options_usual(void);

struct workload_counters {
    uint64_t began;
    uint64_t ok, failed, unknown;
    uint64_t retries;
    uint64_t malformed;      /* answers that do not decode: a bug in the server */
    uint64_t last_ok_ms;     /* when an operation last succeeded */
    int64_t newest_revision; /* the newest one in any answer */
};

struct workload;

/* NULL: out of memory, or options out of bounds. */
struct workload *workload_open(const struct workload_options *options);

/* New operations begin from now on. May be called again after workload_stop. */
void workload_start(struct workload *w);
/* No new operation begins; those in flight end by themselves, after their time-outs at the
 * latest. */
void workload_stop(struct workload *w);
bool workload_is_drained(const struct workload *w);

const struct check_history *workload_history(const struct workload *w);
const struct workload_counters *workload_counters(const struct workload *w);

/* The history_class of each key in the history. */
const uint8_t *workload_classes(const struct workload *w);

/* Ends the operations in flight, as unknown if they may have happened. Then `fn` runs and the
 * workload is freed. */
void workload_close(struct workload *w, void (*fn)(void *owner), void *owner);

#endif

/* short_reads.h: decides when a short read runs, so that reads do not hold up the loop (I10), and
 * one client does not hold up the others.
 *
 * Work is counted in steps of about a microsecond: a visited key, or SHORT_READ_STEP_BYTES of an
 * answer. A round lasts from the end of one turn of the loop to the end of the next. A read runs at
 * once while its connection and the round have steps left. Otherwise it waits, and the principals
 * and their connections (budget.h) take turns in the next rounds, SHORT_READS_PASS_STEPS each. For
 * the jobs of a cold store they take turns with one read each.
 *
 * Owner:    the caller embeds the read, and keeps it until it runs or is cancelled.
 * Thread:   the loop's.
 * Bounds:   each read that waits is an open call, and those have a cap. */
#ifndef SERVER_API_SHORT_READS_H
#define SERVER_API_SHORT_READS_H

#include "base/io.h"
#include "rpc/wire/conn_usage.h"
#include "server/node/flow/cold.h"

enum {
    SHORT_READS_ROUND_STEPS = 4096,
    SHORT_READS_CONN_STEPS = 1024,
    SHORT_READS_PASS_STEPS = 256,
    SHORT_READS_LOOK_STEPS = 16, /* between two looks at the loop's page waits, a system call */
    SHORT_READ_STEP_BYTES = 2048,
    /* Of each read. They take no longer than receiving it did, which the loop limits itself. */
    SHORT_READ_FREE_STEPS = 3,
    COLD_JOBS_MAX = 32, /* at a time; IO_LANE_COLD has a thread for each */
};

struct short_read {
    struct conn_usage *conn;
    /* Reads, or begins a job if the store is cold. Returns the steps taken on the loop. */
    uint64_t (*run)(struct short_read *read);
    /* Whether its client has to take earlier answers first. */
    bool (*is_blocked)(const struct short_read *read);
    /* Internal; zero at first. */
    bool is_waiting;
    struct list link;
};

struct short_reads {
    struct io *io;
    struct cold *cold;     /* borrowed */
    uint32_t cold_running; /* jobs; the caller counts them */
    struct budget *budget; /* queues the connections with waiting reads; NULL until one waits */
    uint32_t conn_count;   /* with waiting reads */
    uint64_t round;
    uint64_t steps; /* of this round */
    uint64_t steps_since_look;
};

void short_reads_init(struct short_reads *set, struct io *io, struct cold *cold);
void short_reads_done(struct short_reads *set); /* no read may wait */

/* True: the read has run. False: it waits. */
bool short_reads_add(struct short_reads *set, struct short_read *read);

/* Does nothing unless the read waits. */
void short_reads_cancel(struct short_reads *set, struct short_read *read);

/* Begins the next round with the reads that wait. */
void short_reads_turn_end(struct short_reads *set);

#endif

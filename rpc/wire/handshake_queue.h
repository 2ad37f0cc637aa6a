/* handshake_queue.h: schedules TLS handshake steps fairly among source addresses, by CPU time.
 *
 * This is a multilevel feedback queue. A source's level is the logarithm of the CPU time used by
 * its steps, which halves every HANDSHAKE_HALF_LIFE_MS. The lowest level runs first, so light
 * sources never wait for heavier ones, whatever those send. Within a level and within a source,
 * handshakes in progress run before new ones.
 *
 * A new handshake is also charged a penalty, which is refunded on success. A source that piles up,
 * fails or abandons handshakes therefore loses priority even if they never run.
 *
 * Each queue runs at most HANDSHAKE_RUNNING_MAX steps as jobs at a time, so queues share the
 * threads evenly and all other steps can still be withdrawn.
 *
 * A fresh address has used no time, so one queue cannot protect a source from a distributed flood.
 * Every port therefore has a second queue for known addresses, which have presented credentials.
 *
 * Owner:  the caller, which embeds the queue and the steps.
 * Thread: the event loop.
 * Bounds: the sources that have steps, plus the HANDSHAKE_IDLE_SOURCES_MAX most recent others. */
#ifndef RPC_WIRE_HANDSHAKE_QUEUE_H
#define RPC_WIRE_HANDSHAKE_QUEUE_H

#include "base/assert.h"
#include "base/io.h"
#include "base/map.h"
#include "rpc/wire/addr.h"
#include "rpc/wire/recent_time.h"

enum {
    HANDSHAKE_RUNNING_MAX = 4, /* twice the thread count, so threads never wait for the loop */
    HANDSHAKE_HALF_LIFE_MS = 10 * 1000,
    HANDSHAKE_PENALTY_US = 16 * 1000,
    HANDSHAKE_LIGHT_US = 24 * 1000, /* level 0: one penalty and a few ordinary handshakes */
    HANDSHAKE_STEP_US_MIN = 100,    /* the event loop's overhead per step */
    HANDSHAKE_IDLE_SOURCES_MAX = 8192,
};

enum handshake_stage { HANDSHAKE_BEGUN, HANDSHAKE_NEW, HANDSHAKE_STAGE_COUNT };

struct handshake_source;

struct handshake_step {
    void (*start)(struct handshake_step *step); /* must lead to handshake_queue_finish */
    struct handshake_source *source;
    struct recent_time penalty; /* all steps of a handshake use the same struct */
    struct list link;
};

struct handshake_queue {
    struct io *io;
    struct map sources;
    struct list levels[RECENT_TIME_LEVEL_COUNT][HANDSHAKE_STAGE_COUNT]; /* of waiting sources */
    struct list idle;                                                   /* oldest first */
    size_t idle_count;
    uint64_t epoch; /* in half-lives */
    uint32_t running_count;
};

void handshake_queue_init(struct handshake_queue *q, struct io *io, struct hash_seed seed);
void handshake_queue_done(struct handshake_queue *q); /* no steps may remain */

/* May start the step before returning. Returns false if out of memory. */
bool handshake_queue_add(struct handshake_queue *q, struct handshake_step *step,
                         struct addr_source from, enum handshake_stage stage) MUST_USE;

/* Removes a step that has not started. */
void handshake_queue_withdraw(struct handshake_queue *q, struct handshake_step *step);

/* Charges for a finished step and starts the next one. */
void handshake_queue_finish(struct handshake_queue *q, struct handshake_step *step, uint64_t cpu_us,
                            bool has_succeeded);

#endif

/* handshake_queue.h: schedules the steps of TLS handshakes among source addresses, by CPU time.
 *
 * This is a multilevel feedback queue. A source's level is the logarithm of the CPU time that its
 * steps have taken, which halves every HANDSHAKE_HALF_LIFE_MS. The lowest level goes first, so a
 * source that has used little does not wait for those that have used more, whatever they send.
 * Within a level and within a source, handshakes that have begun go before new ones.
 *
 * A new handshake is also charged a deposit, which is refunded when it succeeds. So a source that
 * piles up, fails or abandons handshakes rises even if the threads never get to them.
 *
 * Only HANDSHAKE_RUNNING_MAX steps of a queue are jobs at a time. Queues therefore share the
 * threads evenly, and all other steps can be withdrawn.
 *
 * A fresh address has used no time, so one queue cannot protect a source from a distributed flood.
 * Every port therefore has a second queue for familiar sources, which only credentials can enter.
 *
 * Owner:  the caller, in place, of the queue and the steps.
 * Thread: the loop's.
 * Bounds: the sources that have steps, and the HANDSHAKE_IDLE_SOURCES_MAX most recent others. */
#ifndef RPC_WIRE_HANDSHAKE_QUEUE_H
#define RPC_WIRE_HANDSHAKE_QUEUE_H

#include "base/assert.h"
#include "base/io.h"
#include "base/map.h"
#include "rpc/wire/addr.h"
#include "rpc/wire/recent_time.h"

enum {
    HANDSHAKE_RUNNING_MAX = 4, /* twice the threads, so that they do not wait for the loop */
    HANDSHAKE_HALF_LIFE_MS = 10 * 1000,
    HANDSHAKE_DEPOSIT_US = 16 * 1000,
    HANDSHAKE_LIGHT_US = 24 * 1000, /* level 0: one deposit and a few ordinary handshakes */
    HANDSHAKE_STEP_US_MIN = 100,    /* what a step costs the loop */
    HANDSHAKE_IDLE_SOURCES_MAX = 8192,
};

enum handshake_stage { HANDSHAKE_BEGUN, HANDSHAKE_NEW, HANDSHAKE_STAGE_COUNT };

struct handshake_source;

struct handshake_step {
    void (*start)(struct handshake_step *step); /* must lead to handshake_queue_finish */
    struct handshake_source *source;
    struct recent_time deposit; /* all steps of a handshake use the same struct */
    struct list link;
};

struct handshake_queue {
    struct io *io;
    struct map sources;
    struct list levels[RECENT_TIME_LEVEL_COUNT][HANDSHAKE_STAGE_COUNT]; /* of waiting sources */
    struct list idle;                                                   /* the oldest first */
    size_t idle_count;
    uint64_t epoch; /* in half-lives */
    uint32_t running_count;
};

void handshake_queue_init(struct handshake_queue *q, struct io *io, struct hash_seed seed);
void handshake_queue_done(struct handshake_queue *q); /* no step may be left */

/* May start the step before it returns. False: out of memory. */
bool handshake_queue_add(struct handshake_queue *q, struct handshake_step *step,
                         struct addr_source from, enum handshake_stage stage) MUST_USE;

/* Removes a step that has not started. */
void handshake_queue_withdraw(struct handshake_queue *q, struct handshake_step *step);

/* Charges a step that has run, and starts the next. */
void handshake_queue_finish(struct handshake_queue *q, struct handshake_step *step, uint64_t cpu_us,
                            bool has_succeeded);

#endif

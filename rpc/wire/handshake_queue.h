/* handshake_queue.h: caps concurrent TLS handshake steps, and serves source addresses round-robin.
 *
 * Handshakes in progress hold memory, so they go first. A client can split one into any number of
 * steps, however, so they overtake a new handshake at most HANDSHAKE_OVERTAKES_MAX times.
 *
 * Owner:  the caller, which embeds the queue and the steps.
 * Thread: the event loop.
 * Bounds: HANDSHAKE_RUNNING_MAX steps run as jobs at a time, so queues share the threads evenly and
 *         all other steps can still be withdrawn. The owner bounds its connections. */
#ifndef RPC_WIRE_HANDSHAKE_QUEUE_H
#define RPC_WIRE_HANDSHAKE_QUEUE_H

#include "base/fair_queue.h"
#include "rpc/wire/addr.h"

enum {
    HANDSHAKE_RUNNING_MAX = 4, /* twice the thread count, so threads never wait for the loop */
    HANDSHAKE_OVERTAKES_MAX = 3,
};

enum handshake_stage { HANDSHAKE_BEGUN, HANDSHAKE_NEW, HANDSHAKE_STAGE_COUNT };

struct handshake_step {
    void (*start)(struct handshake_step *step); /* must lead to handshake_queue_finish */
    struct fair_node item;                      /* initially zeroed */
};

struct handshake_queue {
    struct fair_queue waiting[HANDSHAKE_STAGE_COUNT];
    uint32_t overtakes; /* since a new handshake last started */
    uint32_t running_count;
};

void handshake_queue_init(struct handshake_queue *q, struct hash_seed seed);
void handshake_queue_done(struct handshake_queue *q); /* no steps may remain */

/* May start the step before returning. Returns false if out of memory. */
bool handshake_queue_add(struct handshake_queue *q, struct handshake_step *step,
                         struct addr_source from, enum handshake_stage stage) MUST_USE;

/* Removes a step that has not started. */
void handshake_queue_withdraw(struct handshake_step *step);

/* Starts the next step in place of one that has finished. */
void handshake_queue_finish(struct handshake_queue *q);

#endif

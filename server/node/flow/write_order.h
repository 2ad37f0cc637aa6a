/* write_order.h: decides which pending write is proposed or forwarded next.
 *
 * The writes of one principal from one source form a FIFO queue. Queues are served in strict
 * priority order, and round-robin within a priority. A queue whose first write cannot be admitted
 * is skipped, so that it blocks no other, and keeps its place for the next round.
 *
 * The writes stay in their owner's lists, and may complete at any time between rounds. Each round
 * therefore starts empty, and only the order of the queues carries over.
 *
 * Pure. Owner: embedded in the node. Thread: the event loop.
 * Bounds:   users are hashed to WRITE_ORDER_USER_QUEUES queues, so two users may share one. */
#ifndef SERVER_NODE_FLOW_WRITE_ORDER_H
#define SERVER_NODE_FLOW_WRITE_ORDER_H

#include "base/assert.h"
#include "base/fair_queue.h"
#include "base/slice.h"

enum write_priority {
    WRITE_PRIORITY_MEMBER, /* a member's own requests, and the control socket */
    WRITE_PRIORITY_ROOT,
    WRITE_PRIORITY_USER, /* every client, if authentication is disabled */
    WRITE_PRIORITIES,
};

enum { WRITE_ORDER_USER_QUEUES = 251 };

struct waiting_write {
    void *request;
    enum write_priority priority;
    bool is_forwarded;
};

struct write_order {
    struct write_queue {
        struct fair_node turn; /* in `turns`; removed once found empty */
        uint32_t first;        /* positions in `items` plus one; 0: none */
        uint32_t last;
    } queues[WRITE_PRIORITY_USER + WRITE_ORDER_USER_QUEUES][2];
    struct fair_node turns[WRITE_PRIORITIES];
    struct write_item *items;
    uint32_t count;
    size_t capacity;
};

/* Returns the user's queue number, which is less than WRITE_ORDER_USER_QUEUES. */
size_t write_order_queue_of(struct slice user);

void write_order_init(struct write_order *o);
void write_order_done(struct write_order *o);

/* Starts an empty round. */
void write_order_begin(struct write_order *o);

/* Returns false if out of memory. Add nothing more in this round, or later writes would overtake
 * this one. */
bool write_order_add(struct write_order *o, struct waiting_write write, struct slice user) MUST_USE;

/* Offers each write to `take`, in order. If `take` declines a write, the rest of that queue is
 * skipped. */
void write_order_serve(struct write_order *o,
                       bool (*take)(void *owner, const struct waiting_write *write), void *owner);

#endif

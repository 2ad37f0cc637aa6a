/* write_order.h: which of the waiting writes is proposed or forwarded next.
 *
 * The writes of one principal from one source form a queue, and keep their order. A queue is served
 * only if no queue of a higher priority can be, and those of equal priority are served round-robin.
 * A queue whose first write cannot be admitted is skipped, so it holds up no other, and keeps its
 * place for the next round.
 *
 * The writes stay in their owner's lists, where they may end at any time between two rounds. So
 * each round begins empty, and only the order of the queues outlasts it.
 *
 * Pure. Owner: the node, in place. Thread: the loop's.
 * Bounds: users are hashed to WRITE_ORDER_USER_QUEUES queues, so two of them may share one. */
#ifndef SERVER_NODE_FLOW_WRITE_ORDER_H
#define SERVER_NODE_FLOW_WRITE_ORDER_H

#include "base/assert.h"
#include "base/list.h"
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
        struct list link; /* in `ready` or `skipped`, or in neither if it was found empty */
        uint32_t first;   /* positions in `items` plus one; 0: none */
        uint32_t last;
    } queues[WRITE_PRIORITY_USER + WRITE_ORDER_USER_QUEUES][2];
    struct list ready[WRITE_PRIORITIES];
    struct list skipped[WRITE_PRIORITIES];
    struct write_item *items;
    uint32_t count;
    uint32_t capacity;
};

/* Less than WRITE_ORDER_USER_QUEUES. */
size_t write_order_queue_of(struct slice user);

void write_order_init(struct write_order *o);
void write_order_done(struct write_order *o);

/* Begins a round, without any writes. */
void write_order_begin(struct write_order *o);

/* False: memory is short. Add no more in this round, or later writes would overtake this one. */
bool write_order_add(struct write_order *o, struct waiting_write write, struct slice user) MUST_USE;

/* Offers each write to `take`, in order. After a write that it refuses, the rest of that queue is
 * left out. */
void write_order_serve(struct write_order *o,
                       bool (*take)(void *owner, const struct waiting_write *write), void *owner);

#endif

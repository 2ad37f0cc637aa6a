/* timer.h: timers in a priority queue, for implementations of struct io.
 *
 * Owner:    a timer is embedded in its owner, which must cancel it before being freed.
 *           Neither a timer that is set nor its heap may be moved.
 * Thread:   the event loop.
 * Bounds:   the links are in the timers, so the heap allocates nothing, and whatever limits the
 *           owners also limits the timers. Each operation takes O(log n) expected time.
 * Errors:   none. */
#ifndef BASE_TIMER_H
#define BASE_TIMER_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/list.h"
#include "base/prng.h"

/* Runs once, on the loop's thread. It may set the same timer again. */
typedef void timer_fn(void *owner);

struct timer {
    uint64_t deadline_ms;
    uint64_t order; /* the sequence number of the call that set it */
    timer_fn *fn;
    void *owner;
    struct list ring; /* the timers with this deadline, in the order in which they were set */
    bool is_set;
    /* Only the first timer of a ring is in the tree. */
    uint32_t rank;                 /* random, and no higher than that of its parent */
    struct timer *earlier, *later; /* subtrees */
    struct timer **link; /* the pointer that points to this timer; NULL: not in the tree */
};

struct timer_heap {
    struct timer *root; /* NULL: no timer is set */
    struct prng ranks;
    uint64_t order_next;
    uint64_t running_ms; /* now_ms during timer_heap_run, otherwise 0 */
    uint64_t wake_ms;    /* see timer_heap_wake_at; UINT64_MAX: none */
};

/* The seed affects only speed, never the order in which timers run. If clients choose deadlines,
 * it must be unpredictable, or they could unbalance the tree. */
void timer_heap_init(struct timer_heap *h, uint64_t seed);

/* Initialises the struct; the timer is not set. */
void timer_init(struct timer *t, timer_fn *fn, void *owner);

static inline bool timer_is_set(const struct timer *t)
{
    return t->is_set;
}

/* Sets or reschedules the timer, which fires after others with the same deadline. */
void timer_heap_set(struct timer_heap *h, struct timer *t, uint64_t deadline_ms);

/* Does nothing if the timer is not set. */
void timer_heap_cancel(struct timer_heap *h, struct timer *t);

/* Makes the heap due at deadline_ms, without a callback. Only the earliest such deadline is kept,
 * until a run reaches it. */
void timer_heap_wake_at(struct timer_heap *h, uint64_t deadline_ms);

/* Returns the earliest deadline of any timer or wake-up, or UINT64_MAX if there is none. */
uint64_t timer_heap_next_ms(const struct timer_heap *h);

/* Runs all timers due at now_ms. Timers that they set for now or earlier wait for the next call. */
void timer_heap_run(struct timer_heap *h, uint64_t now_ms);

#endif

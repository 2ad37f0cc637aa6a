/* timer.h: timers in a binary heap, for implementations of struct io.
 *
 * Owner:    a timer is embedded in its owner, which must cancel it before being freed.
 * Thread:   the event loop.
 * Bounds:   the heap holds at most count_max timers. */
#ifndef BASE_TIMER_H
#define BASE_TIMER_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* Runs once, on the loop's thread. It may set the same timer again. */
typedef void timer_fn(void *owner);

struct timer {
    uint64_t deadline_ms;
    uint64_t order; /* equal deadlines run in the order in which they were set */
    timer_fn *fn;
    void *owner;
    size_t heap_i; /* 1-based; 0: not set */
};

struct timer_heap {
    struct timer **timers; /* [1 .. count] */
    size_t count;
    size_t capacity;
    size_t count_max;
    uint64_t order_next;
    uint64_t running_ms; /* now_ms during timer_heap_run, otherwise 0 */
    uint64_t wake_ms;    /* see timer_heap_wake_at; UINT64_MAX: none */
};

void timer_heap_init(struct timer_heap *h, size_t count_max);
void timer_heap_done(struct timer_heap *h);

/* Initialises the struct; the timer is not set. */
void timer_init(struct timer *t, timer_fn *fn, void *owner);

/* Sets or reschedules the timer, which fires after others with the same deadline. Returns false if
 * the heap already has count_max timers or memory is exhausted. */
bool timer_heap_set(struct timer_heap *h, struct timer *t, uint64_t deadline_ms);

/* Does nothing if the timer is not set. */
void timer_heap_cancel(struct timer_heap *h, struct timer *t);

/* Makes the heap due at deadline_ms, without a callback. Only the earliest such deadline is kept,
 * until a run reaches it. It does not count against count_max. */
void timer_heap_wake_at(struct timer_heap *h, uint64_t deadline_ms);

/* Returns the earliest deadline of any timer or wake-up, or UINT64_MAX if there is none. */
uint64_t timer_heap_next_ms(const struct timer_heap *h);

/* Runs all timers due at now_ms. Timers that they set for now or earlier wait for the next call. */
void timer_heap_run(struct timer_heap *h, uint64_t now_ms);

#endif

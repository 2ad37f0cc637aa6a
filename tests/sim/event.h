/* event.h: a binary heap of future events, in virtual microseconds.
 *
 * Owner:    events are embedded in their owners, which must cancel them before they are freed.
 * Order:    events with the same time run in the order in which they were scheduled, so every run
 *           of a seed has the same order. */
#ifndef TESTS_SIM_EVENT_H
#define TESTS_SIM_EVENT_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct event {
    uint64_t at_us;
    uint64_t order;
    void (*fn)(void *owner); /* may reschedule or free the event */
    void *owner;
    size_t heap_i; /* 1-based; 0: not scheduled */
};

struct events {
    struct event **heap; /* [1 .. count] */
    size_t count;
    size_t capacity;
    uint64_t order_next;
};

void events_done(struct events *e);

void event_init(struct event *event, void (*fn)(void *owner), void *owner);
void event_set(struct events *e, struct event *event,
               uint64_t at_us); /* schedules or reschedules the event */
void event_cancel(struct events *e, struct event *event);

static inline bool event_is_set(const struct event *event)
{
    return event->heap_i != 0;
}

/* Removes and returns the next event, or NULL if none is due at or before until_us. */
struct event *events_pop(struct events *e, uint64_t until_us);

#endif

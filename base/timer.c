#include "base/timer.h"

#include <stdlib.h>

#include "base/assert.h"

enum { CAPACITY_MIN = 64 };

void timer_heap_init(struct timer_heap *h, size_t count_max)
{
    *h = (struct timer_heap){ .count_max = count_max, .wake_ms = UINT64_MAX };
}

void timer_heap_done(struct timer_heap *h)
{
    free(h->timers);
    timer_heap_init(h, h->count_max);
}

void timer_init(struct timer *t, timer_fn *fn, void *owner)
{
    *t = (struct timer){ .fn = fn, .owner = owner };
}

static void place(struct timer_heap *h, struct timer *t, size_t i)
{
    h->timers[i] = t;
    t->heap_i = i;
}

static bool is_before(const struct timer *a, const struct timer *b)
{
    return a->deadline_ms < b->deadline_ms ||
           (a->deadline_ms == b->deadline_ms && a->order < b->order);
}

static void sift_up(struct timer_heap *h, size_t i)
{
    struct timer *t = h->timers[i];
    while (i > 1 && is_before(t, h->timers[i / 2])) {
        place(h, h->timers[i / 2], i);
        i /= 2;
    }
    place(h, t, i);
}

static void sift_down(struct timer_heap *h, size_t i)
{
    struct timer *t = h->timers[i];
    for (size_t child = 2 * i; child <= h->count; child = 2 * i) {
        if (child < h->count && is_before(h->timers[child + 1], h->timers[child]))
            child++;
        if (is_before(t, h->timers[child]))
            break;
        place(h, h->timers[child], i);
        i = child;
    }
    place(h, t, i);
}

static bool heap_grow(struct timer_heap *h)
{
    size_t capacity = h->capacity ? h->capacity * 2 : CAPACITY_MIN;
    struct timer **timers = realloc(h->timers, (capacity + 1) * sizeof(struct timer *));
    if (!timers)
        return false;
    h->timers = timers;
    h->capacity = capacity;
    return true;
}

bool timer_heap_set(struct timer_heap *h, struct timer *t, uint64_t deadline_ms)
{
    bool is_new = t->heap_i == 0;
    if (is_new && (h->count >= h->count_max || (h->count >= h->capacity && !heap_grow(h))))
        return false;
    if (is_new)
        place(h, t, ++h->count);
    /* During a run, never sort ahead of a timer that is due but has not fired yet. */
    t->deadline_ms = deadline_ms > h->running_ms ? deadline_ms : h->running_ms;
    t->order = h->order_next++;
    sift_up(h, t->heap_i);
    sift_down(h, t->heap_i);
    return true;
}

void timer_heap_cancel(struct timer_heap *h, struct timer *t)
{
    size_t i = t->heap_i;
    if (i == 0)
        return;
    ASSERT(i <= h->count && h->timers[i] == t);
    t->heap_i = 0;
    struct timer *last = h->timers[h->count--];
    if (last == t)
        return;
    place(h, last, i);
    sift_up(h, i);
    sift_down(h, last->heap_i);
}

void timer_heap_wake_at(struct timer_heap *h, uint64_t deadline_ms)
{
    if (deadline_ms < h->wake_ms)
        h->wake_ms = deadline_ms;
}

uint64_t timer_heap_next_ms(const struct timer_heap *h)
{
    uint64_t timer_ms = h->count == 0 ? UINT64_MAX : h->timers[1]->deadline_ms;
    return timer_ms < h->wake_ms ? timer_ms : h->wake_ms;
}

void timer_heap_run(struct timer_heap *h, uint64_t now_ms)
{
    /* Timers set from now on get a higher sequence number, and the run stops at the first of them.
     * Every timer that was due has fired by then, and one that rearms itself for now_ms cannot loop
     * forever. */
    uint64_t order_end = h->order_next;
    ASSERT(h->running_ms == 0);
    h->running_ms = now_ms;
    if (h->wake_ms <= now_ms)
        h->wake_ms = UINT64_MAX;
    while (h->count > 0 && h->timers[1]->deadline_ms <= now_ms && h->timers[1]->order < order_end) {
        struct timer *t = h->timers[1];
        timer_heap_cancel(h, t);
        t->fn(t->owner);
    }
    h->running_ms = 0;
}

/* A treap (Seidel and Aragon, "Randomized search trees", 1996): a search tree by deadline, which
 * stays balanced because it is also a heap by random rank. It has one node per deadline, so under
 * load, when many requests share a millisecond, few of them change its shape.
 *
 * A pairing heap is faster on average, but one removal may visit every timer, which took 33 ms for
 * 140,000 of them (I10). */
#include "base/timer.h"

#include "base/assert.h"

void timer_heap_init(struct timer_heap *h, uint64_t seed)
{
    *h = (struct timer_heap){ .ranks = prng_seeded(seed), .wake_ms = UINT64_MAX };
}

void timer_init(struct timer *t, timer_fn *fn, void *owner)
{
    *t = (struct timer){ .fn = fn, .owner = owner };
}

static void attach(struct timer **link, struct timer *t)
{
    *link = t;
    if (t)
        t->link = link;
}

/* Divides `tree` into the two subtrees of `t`. */
static void split(struct timer *tree, struct timer *t)
{
    struct timer **earlier = &t->earlier, **later = &t->later;
    while (tree) {
        if (tree->deadline_ms < t->deadline_ms) {
            attach(earlier, tree);
            earlier = &tree->later;
            tree = tree->later;
        } else {
            attach(later, tree);
            later = &tree->earlier;
            tree = tree->earlier;
        }
    }
    *earlier = *later = NULL;
}

/* Joins two trees, either of which may be empty, and attaches the result to `link`. */
static void join(struct timer **link, struct timer *earlier, struct timer *later)
{
    while (earlier && later) {
        if (earlier->rank > later->rank) {
            attach(link, earlier);
            link = &earlier->later;
            earlier = earlier->later;
        } else {
            attach(link, later);
            link = &later->earlier;
            later = later->earlier;
        }
    }
    attach(link, earlier ? earlier : later);
}

static void tree_insert(struct timer_heap *h, struct timer *t)
{
    t->rank = (uint32_t)prng_next(&h->ranks);
    struct timer **link = &h->root;
    while (*link && (*link)->rank > t->rank)
        link = (*link)->deadline_ms < t->deadline_ms ? &(*link)->later : &(*link)->earlier;
    split(*link, t);
    attach(link, t);
}

/* The next timer with the same deadline, if there is one, takes its place. */
static void tree_remove(struct timer *t)
{
    ASSERT(*t->link == t);
    if (list_is_empty(&t->ring)) {
        join(t->link, t->earlier, t->later);
    } else {
        struct timer *next = LIST_ENTRY(t->ring.next, struct timer, ring);
        next->rank = t->rank;
        attach(&next->earlier, t->earlier);
        attach(&next->later, t->later);
        attach(t->link, next);
    }
    t->link = NULL;
}

static struct timer *find(const struct timer_heap *h, uint64_t deadline_ms)
{
    struct timer *t = h->root;
    while (t && t->deadline_ms != deadline_ms)
        t = t->deadline_ms < deadline_ms ? t->later : t->earlier;
    return t;
}

static struct timer *earliest(const struct timer_heap *h)
{
    struct timer *t = h->root;
    while (t && t->earlier)
        t = t->earlier;
    return t;
}

void timer_heap_set(struct timer_heap *h, struct timer *t, uint64_t deadline_ms)
{
    timer_heap_cancel(h, t);
    /* During a run, never sort ahead of a timer that is due but has not fired yet. */
    t->deadline_ms = deadline_ms > h->running_ms ? deadline_ms : h->running_ms;
    t->order = h->order_next++;
    t->is_set = true;
    list_init(&t->ring);
    struct timer *first = find(h, t->deadline_ms);
    if (first)
        list_push_back(&first->ring, &t->ring);
    else
        tree_insert(h, t);
}

void timer_heap_cancel(struct timer_heap *h, struct timer *t)
{
    if (!timer_is_set(t))
        return;
    ASSERT(h->root);
    if (t->link)
        tree_remove(t);
    list_remove(&t->ring);
    t->is_set = false;
}

void timer_heap_wake_at(struct timer_heap *h, uint64_t deadline_ms)
{
    if (deadline_ms < h->wake_ms)
        h->wake_ms = deadline_ms;
}

uint64_t timer_heap_next_ms(const struct timer_heap *h)
{
    const struct timer *t = earliest(h);
    uint64_t timer_ms = t ? t->deadline_ms : UINT64_MAX;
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
    struct timer *t;
    while ((t = earliest(h)) && t->deadline_ms <= now_ms && t->order < order_end) {
        timer_heap_cancel(h, t);
        t->fn(t->owner);
    }
    h->running_ms = 0;
}

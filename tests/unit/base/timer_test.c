#include "base/timer.h"

#include <criterion/criterion.h>

#include "base/prng.h"

enum { TIMERS = 200 };

struct record {
    struct timer_heap *heap;
    struct timer timer;
    unsigned runs;
    unsigned run_order;
    unsigned *clock;
};

static void on_run(void *owner)
{
    struct record *r = owner;
    r->runs++;
    r->run_order = (*r->clock)++;
}

static void records_init(struct record *records, size_t count, struct timer_heap *heap,
                         timer_fn *fn, unsigned *clock)
{
    for (size_t i = 0; i < count; i++) {
        records[i] = (struct record){ .heap = heap, .clock = clock };
        timer_init(&records[i].timer, fn, &records[i]);
    }
}

/* The model is an array of deadlines. */
Test(timer, a_random_run_agrees_with_an_array)
{
    struct timer_heap h;
    timer_heap_init(&h, 0);
    unsigned clock = 0;
    struct record records[TIMERS];
    records_init(records, TIMERS, &h, on_run, &clock);
    uint64_t due[TIMERS];
    unsigned runs[TIMERS] = { 0 };
    for (size_t i = 0; i < TIMERS; i++)
        due[i] = UINT64_MAX;
    struct prng p = prng_seeded(7);
    for (uint64_t now = 1; now < 5000; now++) {
        for (int n = 0; n < 5; n++) {
            size_t i = (size_t)prng_below(&p, TIMERS);
            if (prng_below(&p, 4) == 0) {
                timer_heap_cancel(&h, &records[i].timer);
                due[i] = UINT64_MAX;
            } else {
                due[i] = now + prng_below(&p, 100);
                timer_heap_set(&h, &records[i].timer, due[i]);
            }
        }
        uint64_t first = UINT64_MAX;
        for (size_t i = 0; i < TIMERS; i++)
            first = due[i] < first ? due[i] : first;
        cr_assert_eq(timer_heap_next_ms(&h), first);
        timer_heap_run(&h, now);
        for (size_t i = 0; i < TIMERS; i++) {
            if (due[i] <= now) {
                runs[i]++;
                due[i] = UINT64_MAX;
            }
            cr_assert_eq(records[i].runs, runs[i], "at %lu", (unsigned long)now);
            cr_assert_eq(timer_is_set(&records[i].timer), due[i] != UINT64_MAX);
        }
    }
}

Test(timer, equal_deadlines_run_in_the_order_they_were_set)
{
    struct timer_heap h;
    timer_heap_init(&h, 0);
    unsigned clock = 0;
    struct record records[TIMERS];
    records_init(records, TIMERS, &h, on_run, &clock);
    for (size_t i = 0; i < TIMERS; i++)
        timer_heap_set(&h, &records[i].timer, 5);
    timer_heap_set(&h, &records[0].timer, 5); /* moves after the others */
    timer_heap_run(&h, 4);
    cr_expect_eq(clock, 0);
    timer_heap_run(&h, 5);
    cr_expect_eq(records[0].run_order, TIMERS - 1);
    for (size_t i = 1; i < TIMERS; i++)
        cr_assert_eq(records[i].run_order, i - 1);
}

static void on_run_again(void *owner)
{
    struct record *r = owner;
    on_run(owner);
    timer_heap_set(r->heap, &r->timer, 0);
}

Test(timer, a_timer_rearmed_for_now_waits_for_the_next_run)
{
    struct timer_heap h;
    timer_heap_init(&h, 0);
    unsigned clock = 0;
    struct record records[4];
    records_init(records, 4, &h, on_run_again, &clock);
    for (uint64_t i = 0; i < 3; i++)
        timer_heap_set(&h, &records[i].timer, 5 + i);
    timer_heap_set(&h, &records[3].timer, 1000);
    for (unsigned run = 1; run <= 5; run++) {
        timer_heap_run(&h, 100);
        for (unsigned i = 0; i < 3; i++)
            cr_assert_eq(records[i].runs, run, "each fires once per run, and none starves");
    }
    cr_expect_eq(records[3].runs, 0);
    cr_expect_leq(timer_heap_next_ms(&h), 100, "they are due again immediately");
}

static void on_run_cancel_next(void *owner)
{
    struct record *r = owner;
    on_run(owner);
    timer_heap_cancel(r->heap, &(r + 1)->timer);
}

Test(timer, a_callback_may_cancel_another_due_timer)
{
    struct timer_heap h;
    timer_heap_init(&h, 0);
    unsigned clock = 0;
    struct record records[3];
    records_init(records, 3, &h, on_run_cancel_next, &clock);
    for (uint64_t i = 0; i < 2; i++)
        timer_heap_set(&h, &records[i].timer, i);
    timer_heap_run(&h, 9);
    cr_expect_eq(records[0].runs, 1);
    cr_expect_eq(records[1].runs, 0);
    cr_expect_null(h.root);
}

Test(timer, cancelling_a_timer_that_is_not_set_does_nothing)
{
    struct timer_heap h;
    timer_heap_init(&h, 0);
    struct record records[3];
    records_init(records, 3, &h, on_run, NULL);
    timer_heap_set(&h, &records[0].timer, 9);
    timer_heap_set(&h, &records[1].timer, 2);
    timer_heap_cancel(&h, &records[2].timer);
    timer_heap_cancel(&h, &records[1].timer);
    timer_heap_cancel(&h, &records[1].timer);
    cr_expect_eq(timer_heap_next_ms(&h), 9);
}

static unsigned height_of(const struct timer *t)
{
    if (!t)
        return 0;
    unsigned earlier = height_of(t->earlier), later = height_of(t->later);
    return 1 + (earlier > later ? earlier : later);
}

/* Sorted deadlines would turn a search tree that is not balanced into a list. */
Test(timer, any_number_of_timers_run_in_order)
{
    enum { COUNT = 200000 };
    static struct record records[COUNT];
    for (int is_rising = 0; is_rising < 2; is_rising++) {
        struct timer_heap h;
        timer_heap_init(&h, 0);
        unsigned clock = 0, in_order = 0;
        records_init(records, COUNT, &h, on_run, &clock);
        for (size_t i = 0; i < COUNT; i++)
            timer_heap_set(&h, &records[i].timer, is_rising ? i : COUNT - 1 - i);
        cr_expect_lt(height_of(h.root), 64);
        timer_heap_run(&h, COUNT);
        for (size_t i = 0; i < COUNT; i++)
            in_order +=
                records[i].runs == 1 && records[i].run_order == records[i].timer.deadline_ms;
        cr_expect_eq(in_order, COUNT);
    }
}

Test(timer, an_empty_heap_is_never_due)
{
    struct timer_heap h;
    timer_heap_init(&h, 0);
    cr_expect_eq(timer_heap_next_ms(&h), UINT64_MAX);
    timer_heap_run(&h, UINT64_MAX);
}

Test(timer, only_the_earliest_wake_up_is_kept_until_a_run_reaches_it)
{
    struct timer_heap h;
    timer_heap_init(&h, 0);
    timer_heap_wake_at(&h, 9);
    timer_heap_wake_at(&h, 5);
    timer_heap_wake_at(&h, 7);
    timer_heap_run(&h, 4);
    cr_expect_eq(timer_heap_next_ms(&h), 5);
    timer_heap_run(&h, 5);
    cr_expect_eq(timer_heap_next_ms(&h), UINT64_MAX);
}

static void wake_now(void *owner)
{
    timer_heap_wake_at(owner, 5);
}

Test(timer, a_wake_up_requested_during_a_run_is_kept_and_runs_no_timer_early)
{
    struct timer_heap h;
    struct timer first, second;
    timer_heap_init(&h, 0);
    timer_init(&first, wake_now, &h);
    timer_init(&second, wake_now, &h);
    timer_heap_set(&h, &first, 5);
    timer_heap_set(&h, &second, 8);
    timer_heap_run(&h, 5);
    cr_expect_eq(timer_heap_next_ms(&h), 5);
    timer_heap_run(&h, 5);
    cr_expect_eq(timer_heap_next_ms(&h), 8);
}

#include <criterion/criterion.h>

#include "storage/store/pace.h"

struct pausing_io {
    struct io io;
    uint64_t pauses;
};

static void on_pause(struct io *io, uint32_t us)
{
    cr_assert_gt(us, 0);
    ((struct pausing_io *)io)->pauses++;
}

/* Time advances only during pauses. */
static uint64_t now_us(struct io *io)
{
    return ((struct pausing_io *)io)->pauses * 1000;
}

static const struct io_ops pausing_ops = { .pause = on_pause, .now_us = now_us };

/* At 100 work units per row, there is a pause every two rows. */
enum { ROW = 100 };

static uint64_t pauses_of(struct store_pace *p, uint64_t rows)
{
    struct pausing_io io = { .io = { .ops = &pausing_ops } };
    for (uint64_t i = 0; i < rows; i++)
        store_pace_work(p, &io.io, ROW);
    cr_expect_eq(p->paused_us % 1000, 0);
    cr_expect_geq(p->paused_us, io.pauses * 1000);
    return io.pauses;
}

static uint64_t pauses_of_steps(struct store_pace *p, uint64_t steps)
{
    struct pausing_io io = { .io = { .ops = &pausing_ops } };
    for (uint64_t i = 0; i < steps; i++)
        store_pace_write(p, &io.io);
    return io.pauses;
}

static void pressure_set(struct store_pace *p, uint32_t permille)
{
    atomic_store(&p->pressure, permille);
}

Test(store_pace, throttled_flush_pauses_regularly)
{
    struct store_pace p = { 0 };
    store_pace_begin(&p, 2000 * ROW);
    cr_assert_eq(pauses_of(&p, 2000), 1000);
}

Test(store_pace, urgent_flush_never_pauses)
{
    struct store_pace p = { 0 };
    pressure_set(&p, STORE_PACE_URGENT);
    store_pace_begin(&p, 2000 * ROW);
    cr_assert_eq(pauses_of(&p, 2000), 0);
}

Test(store_pace, pauses_only_while_ahead_of_pressure)
{
    struct store_pace p = { 0 };
    store_pace_begin(&p, 200 * ROW);
    pressure_set(&p, 400);
    cr_assert_eq(pauses_of(&p, 100), 0, "no pause until progress catches up with demand");
    cr_assert_eq(pauses_of(&p, 20), 10);
    pressure_set(&p, 600);
    cr_assert_eq(pauses_of(&p, 20), 0);
    pressure_set(&p, 800);
    cr_assert_eq(pauses_of(&p, 60), 0);
}

Test(store_pace, work_outside_a_flush_never_pauses)
{
    struct store_pace p = { 0 };
    cr_assert_eq(pauses_of(&p, 1000), 0);
    cr_assert_eq(pauses_of_steps(&p, 10), 0, "write steps of a snapshot");
    store_pace_begin(&p, 1000 * ROW);
    cr_assert_gt(pauses_of(&p, 500), 0);
    cr_assert_eq(pauses_of_steps(&p, 10), 10);
    store_pace_end(&p);
    cr_assert_eq(pauses_of(&p, 1000), 0);
}

/* Otherwise the write steps would come in a burst once the rows are done. */
Test(store_pace, expects_as_many_steps_as_the_previous_flush)
{
    enum { ROWS = 80, STEPS = 10 }; /* half of the work each */
    struct store_pace p = { .pressure = STORE_PACE_URGENT };
    store_pace_begin(&p, (uint64_t)ROWS * ROW);
    cr_assert_eq(pauses_of(&p, ROWS), 0);
    cr_assert_eq(pauses_of_steps(&p, STEPS), 0,
                 "an urgent flush never pauses, even past its estimate");
    cr_assert_eq(atomic_load(&p.done), 1000, "more was done than expected");
    store_pace_end(&p);
    store_pace_begin(&p, (uint64_t)ROWS * ROW);
    pauses_of(&p, ROWS);
    cr_assert_eq(atomic_load(&p.done), 1000, "the loop is told only of the rows");
    pressure_set(&p, 480);
    cr_assert_eq(pauses_of_steps(&p, 2), 0, "on schedule");
    pressure_set(&p, 400);
    cr_assert_eq(pauses_of_steps(&p, STEPS - 2), STEPS - 2);
    cr_assert_eq(atomic_load(&p.done), 1000);
}

/* The loop uses this to pace proposals. */
Test(store_pace, reports_its_progress)
{
    struct store_pace p = { .pressure = STORE_PACE_URGENT };
    store_pace_begin(&p, 20 * ROW);
    pauses_of(&p, 5);
    cr_assert_eq(atomic_load(&p.done), 200, "as of the fourth row");
    pauses_of(&p, 15);
    cr_assert_eq(atomic_load(&p.done), 1000);
    store_pace_end(&p);
    atomic_store(&p.done, 0);
    store_pace_begin(&p, 0);
    cr_assert_eq(atomic_load(&p.done), 1000, "there are no rows to wait for");
}

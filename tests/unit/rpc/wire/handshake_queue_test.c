#include "rpc/wire/handshake_queue.h"

#include <criterion/criterion.h>

enum { ATTACKERS = 300, STEPS = 4 * ATTACKERS, ROOT = 1000 };

static struct handshake_queue queue;
static struct handshake_step steps[STEPS];
static size_t step_count;
static struct handshake_step *started;

static void start(struct handshake_step *step)
{
    started = step;
}

static struct addr_source source(uint32_t number)
{
    struct addr_source from = { { 0 } };
    memcpy(from.bytes, &number, sizeof number);
    return from;
}

static struct handshake_step *add(uint32_t from, enum handshake_stage stage)
{
    struct handshake_step *step = &steps[step_count++];
    step->start = start;
    cr_assert(handshake_queue_add(&queue, step, source(from), stage));
    return step;
}

/* Finishes a running step and returns the most recently started one. */
static struct handshake_step *finish(void)
{
    handshake_queue_finish(&queue);
    return started;
}

static void setup(void)
{
    handshake_queue_init(&queue, hash_seed_fixed(1));
}

static void teardown(void)
{
    while (queue.running_count > 0)
        finish();
    handshake_queue_done(&queue);
}

TestSuite(handshake_queue, .init = setup, .fini = teardown);

Test(handshake_queue, a_flood_from_one_source_delays_another_by_a_few_steps)
{
    for (uint32_t i = 0; i < ATTACKERS; i++) {
        add(1, HANDSHAKE_NEW);
        add(1, HANDSHAKE_BEGUN);
    }
    for (enum handshake_stage stage = 0; stage < HANDSHAKE_STAGE_COUNT; stage++) {
        struct handshake_step *root = add(ROOT, stage);
        for (int waited = 1; finish() != root; waited++) {
            cr_assert_lt(waited, 2 * (HANDSHAKE_OVERTAKES_MAX + 1));
            cr_assert_eq(queue.running_count, HANDSHAKE_RUNNING_MAX);
            add(1, stage);
        }
    }
}

Test(handshake_queue, a_handshake_in_progress_has_priority_over_new_ones)
{
    for (uint32_t i = 0; i < HANDSHAKE_RUNNING_MAX; i++)
        add(i, HANDSHAKE_NEW);
    struct handshake_step *begun = add(ROOT, HANDSHAKE_BEGUN);
    add(ROOT, HANDSHAKE_NEW);
    for (uint32_t i = 0; i < ATTACKERS; i++)
        add(i, HANDSHAKE_NEW);
    cr_assert_eq(finish(), begun);
}

Test(handshake_queue, the_newest_handshake_of_a_source_is_next_unless_withdrawn)
{
    for (uint32_t i = 0; i < 2 * HANDSHAKE_RUNNING_MAX; i++)
        add(ROOT, HANDSHAKE_NEW);
    struct handshake_step *newest = add(ROOT, HANDSHAKE_NEW);
    handshake_queue_withdraw(add(ROOT, HANDSHAKE_NEW));
    handshake_queue_withdraw(add(1, HANDSHAKE_BEGUN));
    cr_assert_eq(finish(), newest);
}

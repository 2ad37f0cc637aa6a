#include "rpc/wire/handshake_queue.h"

#include <criterion/criterion.h>

enum { ATTACKERS = 300, STEPS = 4 * ATTACKERS, ROOT = 1000, COSTLY_US = 30 * 1000 };

static uint64_t clock_ms;
static struct handshake_queue queue;
static struct handshake_step steps[STEPS];
static size_t step_count;
static bool succeeds;
static struct list running;

static uint64_t now_ms(struct io *io)
{
    (void)io;
    return clock_ms;
}

static uint64_t fixed_random(struct io *io)
{
    (void)io;
    return 1;
}

static void start(struct handshake_step *step)
{
    list_push_back(&running, &step->link);
}

static struct addr_source source(uint32_t number)
{
    struct addr_source from = { { 0 } };
    memcpy(from.bytes, &number, sizeof number);
    return from;
}

static struct handshake_step *add(uint32_t from, enum handshake_stage stage)
{
    struct handshake_step *step = &steps[step_count++ % STEPS];
    step->start = start;
    cr_assert(handshake_queue_add(&queue, step, source(from), stage));
    return step;
}

/* Finishes the oldest running step and returns the most recently started one. */
static struct handshake_step *finish(uint64_t cpu_us)
{
    handshake_queue_finish(&queue,
                           LIST_ENTRY(list_pop_front(&running), struct handshake_step, link),
                           cpu_us, succeeds);
    return list_is_empty(&running) ? NULL : LIST_ENTRY(running.prev, struct handshake_step, link);
}

static void setup(void)
{
    static const struct io_ops ops = { .now_ms = now_ms, .random = fixed_random };
    static struct io io = { .ops = &ops };
    list_init(&running);
    handshake_queue_init(&queue, &io, hash_seed_random(&io));
}

static void teardown(void)
{
    while (!list_is_empty(&running))
        finish(0);
    handshake_queue_done(&queue);
}

TestSuite(handshake_queue, .init = setup, .fini = teardown);

Test(handshake_queue, a_light_source_overtakes_hundreds_of_heavy_ones)
{
    for (uint32_t i = 0; i < ATTACKERS; i++) {
        add(i, HANDSHAKE_NEW);
        finish(COSTLY_US);
    }
    for (uint32_t i = 0; i < ATTACKERS; i++)
        add(i, HANDSHAKE_BEGUN);
    struct handshake_step *root = add(ROOT, HANDSHAKE_NEW);
    for (uint32_t i = 0; i < ATTACKERS; i++)
        add(i, HANDSHAKE_NEW);
    cr_assert_eq(finish(COSTLY_US), root);
}

Test(handshake_queue, a_handshake_in_progress_has_priority_over_new_ones)
{
    for (uint32_t i = 0; i < HANDSHAKE_RUNNING_MAX; i++)
        add(i, HANDSHAKE_NEW);
    struct handshake_step *begun = add(ROOT, HANDSHAKE_BEGUN);
    add(ROOT, HANDSHAKE_NEW);
    for (uint32_t i = 0; i < ATTACKERS; i++)
        add(i, HANDSHAKE_NEW);
    cr_assert_eq(finish(0), begun);
}

Test(handshake_queue, only_unsuccessful_handshakes_incur_a_penalty)
{
    succeeds = true;
    for (int i = 0; i < 10; i++) {
        add(ROOT, HANDSHAKE_NEW);
        finish(0);
    }
    for (uint32_t i = 0; i < ATTACKERS; i++)
        add(i, HANDSHAKE_NEW);
    struct handshake_step *root = add(ROOT, HANDSHAKE_NEW);
    for (uint32_t i = 0; i < ATTACKERS; i++)
        add(i, HANDSHAKE_NEW);
    cr_assert_eq(finish(0), root);
}

Test(handshake_queue, the_newest_handshake_of_a_source_is_next_unless_withdrawn)
{
    for (uint32_t i = 0; i < 2 * HANDSHAKE_RUNNING_MAX; i++)
        add(ROOT, HANDSHAKE_NEW);
    struct handshake_step *newest = add(ROOT, HANDSHAKE_NEW);
    handshake_queue_withdraw(&queue, add(ROOT, HANDSHAKE_NEW));
    handshake_queue_withdraw(&queue, add(1, HANDSHAKE_BEGUN));
    cr_assert_eq(finish(0), newest);
}

Test(handshake_queue, past_usage_decays_and_idle_sources_are_bounded)
{
    add(ROOT, HANDSHAKE_NEW);
    finish(COSTLY_US);
    clock_ms += 3 * HANDSHAKE_HALF_LIFE_MS;
    for (uint32_t i = 0; i <= HANDSHAKE_RUNNING_MAX; i++)
        add(i, HANDSHAKE_NEW);
    struct handshake_step *root = add(ROOT, HANDSHAKE_NEW);
    cr_assert_eq(finish(0), root);
    while (finish(0))
        continue;
    for (uint32_t i = 0; i < 2 * HANDSHAKE_IDLE_SOURCES_MAX; i++) {
        add(i, HANDSHAKE_NEW);
        finish(0);
    }
    cr_assert_eq(queue.sources.count, HANDSHAKE_IDLE_SOURCES_MAX);
}

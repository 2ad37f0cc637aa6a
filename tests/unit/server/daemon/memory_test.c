#include "server/daemon/memory.h"

#include <criterion/criterion.h>
#include <malloc.h>
#include <stdlib.h>

#include "base/thread.h"

enum { MUCH = 50 << 20 };

static struct memory_usage much(void)
{
    return (struct memory_usage){ .resident = MUCH };
}

static struct memory_usage little(void)
{
    return (struct memory_usage){ .resident = 1 << 20 };
}

static struct memory_usage much_allocated(void)
{
    return (struct memory_usage){ .resident = MUCH, .allocated = MUCH };
}

static int trims_under_load(struct memory *m, int seconds, struct memory_usage (*measure)(void))
{
    int trims = 0;
    for (int i = 0; i < seconds / 5; i++)
        trims += memory_trim_due(m, false, measure);
    return trims;
}

Test(memory, is_released_immediately_when_idle)
{
    struct memory m = { 0 };
    cr_assert_not(memory_trim_due(&m, true, little));
    cr_assert(memory_trim_due(&m, true, much));
}

Test(memory, is_released_once_a_minute_under_load)
{
    struct memory m = { 0 };
    cr_assert_eq(trims_under_load(&m, 60, much), 1);
    cr_assert_eq(trims_under_load(&m, 60, much_allocated), 0);
}

Test(memory, is_kept_if_the_load_reuses_it)
{
    struct memory m = { 0 };
    for (int i = 0; i < 6; i++)
        cr_assert_eq(trims_under_load(&m, 20, i % 2 ? little : much), 0);
}

Test(memory, is_released_although_untouched_blocks_hide_it)
{
    struct memory m = { 0 };
    cr_assert(memory_trim_due(&m, true, much_allocated));
    m.trimmed = much_allocated();
    cr_assert_not(memory_trim_due(&m, true, much_allocated), "that memory is in use");
    cr_assert(memory_trim_due(&m, true, much), "it has been freed");
}

#ifdef __GLIBC__

enum { BLOCKS = 12, BLOCK_BYTES = 1 << 20 };

static void *allocate_and_free(void *unused)
{
    void *blocks[BLOCKS];
    for (size_t i = 0; i < BLOCKS; i++)
        blocks[i] = malloc(BLOCK_BYTES);
    for (size_t i = 0; i < BLOCKS; i++)
        free(blocks[i]);
    return unused;
}

Test(memory, slow_is_released_from_the_arena_of_a_job_thread)
{
    pthread_t thread;
    memory_init();
    cr_assert_eq(thread_start(&thread, THREAD_STACK_BYTES, allocate_and_free, NULL), 0);
    pthread_join(thread, NULL);
    if (mallinfo2().fordblks < (size_t)BLOCKS * BLOCK_BYTES)
        cr_skip_test("a sanitizer has replaced the allocator");
    memory_trim();
    cr_assert_lt(mallinfo2().fordblks, (size_t)2 * BLOCK_BYTES);
}

#endif

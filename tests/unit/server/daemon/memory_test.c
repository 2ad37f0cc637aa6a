#include "server/daemon/memory.h"

#include <criterion/criterion.h>

static int64_t much(void)
{
    return 50 << 20;
}

static int64_t little(void)
{
    return 1 << 20;
}

static int trims_under_load(struct memory *m, int seconds, int64_t (*unused)(void))
{
    int trims = 0;
    for (int i = 0; i < seconds / 5; i++)
        trims += memory_trim_due(m, false, unused);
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
}

Test(memory, is_kept_if_the_load_reuses_it)
{
    struct memory m = { 0 };
    for (int i = 0; i < 6; i++)
        cr_assert_eq(trims_under_load(&m, 20, i % 2 ? little : much), 0);
}

Test(memory, is_trimmed_again_if_a_trim_leaves_much)
{
    struct memory m = { 0 };
    memory_trimmed(&m, much());
    cr_assert(memory_trim_due(&m, true, much));
    memory_trimmed(&m, much());
    cr_assert_not(memory_trim_due(&m, true, much), "that memory cannot be returned");
}

/* Which members slow down together. */
#include "tools/operate/together.h"

#include <criterion/criterion.h>

#include "base/prng.h"

static struct together t;
static struct prng chance;

/* Three members under a load that changes, and whose disks hiccup now and then: those of 0 and 1 at
 * the same times if they share one. */
static void fill(size_t steps, bool is_shared)
{
    t = (struct together){ .member_count = 3 };
    chance = prng_seeded(7);
    for (size_t step = 0; step < steps; step++) {
        uint32_t load = 100 + (uint32_t)(step % 60) * 20;
        bool hiccup = prng_below(&chance, 10) == 0;
        for (size_t i = 0; i < 3; i++) {
            bool own = is_shared && i < 2 ? hiccup : prng_below(&chance, 10) == 0;
            t.us[i][step] = (load + (uint32_t)prng_below(&chance, 50)) * (own ? 20 : 1);
        }
    }
}

Test(together, a_shared_disk_shows)
{
    fill(TOGETHER_STEPS, true);
    cr_assert_gt(together_of(&t, 0, 1), 0.9);
    cr_assert_lt(together_of(&t, 0, 2), 0.5);
    cr_assert_lt(together_of(&t, 1, 2), 0.5);
}

Test(together, a_common_load_does_not)
{
    fill(TOGETHER_STEPS, false);
    for (size_t i = 0; i < 3; i++)
        cr_assert_lt(together_of(&t, i, (i + 1) % 3), 0.5);
}

Test(together, little_says_nothing)
{
    fill(TOGETHER_STEPS_MIN - 1, true);
    cr_assert_eq(together_of(&t, 0, 1), 0);
    t = (struct together){ .member_count = 2 };
    cr_assert_eq(together_of(&t, 0, 1), 0);
}

/* Adds a member that had so many troubles of one kind, in every tenth step. */
static void member_add(enum together_sign kind, size_t troubles)
{
    static Holdfastpb__Sample samples[TOGETHER_STEPS], *sample_list[TOGETHER_STEPS];
    static Holdfastpb__Reign reigns[TOGETHER_STEPS], *reign_list[TOGETHER_STEPS];
    Holdfastpb__MemberFiguresResponse figures = { .samples = sample_list, .reigns = reign_list };
    for (size_t i = 0; i < TOGETHER_STEPS; i++) {
        uint32_t us[TOGETHER_SIGNS];
        bool is_bad = i % 10 == 0 && i / 10 < troubles;
        for (size_t k = 0; k < TOGETHER_SIGNS; k++)
            us[k] = is_bad && k == kind ? 400000 : 500 + (uint32_t)prng_below(&chance, 100);
        samples[i] = (Holdfastpb__Sample){ .unix_ms = i * 10000,
                                           .sync_p99_us = us[TOGETHER_DISK],
                                           .trip_p99_us = us[TOGETHER_TRIP],
                                           .pause_us = us[TOGETHER_PAUSE] };
        sample_list[figures.n_samples++] = &samples[i];
        reigns[i].unix_ms = i * 10000 + 5;
        if (is_bad && kind == TOGETHER_LOSS)
            reign_list[figures.n_reigns++] = &reigns[i];
    }
    together_add(&t, &figures);
}

static bool shows(enum together_sign sign, enum together_sign kind, size_t of_two, size_t of_third)
{
    t = (struct together){ .sign = sign };
    chance = prng_seeded(7);
    for (size_t i = 0; i < 3; i++)
        member_add(kind, i < 2 ? of_two : of_third);
    return together_of(&t, 0, 1) > 0.8;
}

Test(together, each_sign_shows_its_own_trouble)
{
    for (enum together_sign sign = 0; sign < TOGETHER_SIGNS; sign++) {
        for (enum together_sign kind = 0; kind < TOGETHER_SIGNS; kind++)
            cr_assert_eq(shows(sign, kind, 5, 0), sign == kind, "%d, %d", sign, kind);
        cr_assert_not(shows(sign, sign, 5, 5), "all had it: %d", sign);
    }
    cr_assert_not(shows(TOGETHER_PAUSE, TOGETHER_PAUSE, 1, 0));
    cr_assert_not(shows(TOGETHER_LOSS, TOGETHER_LOSS, 5, 4));
}

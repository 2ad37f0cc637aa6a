/* Tests the detection of members whose slowdowns are correlated. */
#include "tools/ctl/cluster/correlation.h"

#include <criterion/criterion.h>

#include "base/prng.h"

static struct correlation t;
static struct prng prng;

/* Simulates three members under a varying load, with occasional disk latency spikes. If
 * `is_shared`, members 0 and 1 share a disk and spike together. */
static void fill(size_t steps, bool is_shared)
{
    t = (struct correlation){ .member_count = 3 };
    prng = prng_seeded(7);
    for (size_t step = 0; step < steps; step++) {
        uint32_t load = 100 + (uint32_t)(step % 60) * 20;
        bool spike = prng_below(&prng, 10) == 0;
        for (size_t i = 0; i < 3; i++) {
            bool own = is_shared && i < 2 ? spike : prng_below(&prng, 10) == 0;
            t.us[i][step] = (load + (uint32_t)prng_below(&prng, 50)) * (own ? 20 : 1);
        }
    }
}

Test(correlation, a_shared_disk_is_detected)
{
    fill(CORRELATION_STEPS, true);
    cr_assert_gt(correlation_of(&t, 0, 1), 0.9);
    cr_assert_lt(correlation_of(&t, 0, 2), 0.5);
    cr_assert_lt(correlation_of(&t, 1, 2), 0.5);
}

Test(correlation, a_common_load_is_not_a_correlation)
{
    fill(CORRELATION_STEPS, false);
    for (size_t i = 0; i < 3; i++)
        cr_assert_lt(correlation_of(&t, i, (i + 1) % 3), 0.5);
}

Test(correlation, too_few_samples_yield_zero)
{
    fill(CORRELATION_STEPS_MIN - 1, true);
    cr_assert_eq(correlation_of(&t, 0, 1), 0);
    t = (struct correlation){ .member_count = 2 };
    cr_assert_eq(correlation_of(&t, 0, 1), 0);
}

/* Adds a member with `incidents` incidents of one kind, ten steps apart. */
static void member_add(enum correlation_signal kind, size_t incidents)
{
    static Holdfastpb__Sample samples[CORRELATION_STEPS], *sample_list[CORRELATION_STEPS];
    static Holdfastpb__LeaderChange leader_changes[CORRELATION_STEPS],
        *change_list[CORRELATION_STEPS];
    Holdfastpb__MemberStatsResponse stats = { .samples = sample_list,
                                              .leader_changes = change_list };
    for (size_t i = 0; i < CORRELATION_STEPS; i++) {
        uint32_t us[CORRELATION_SIGNALS];
        bool is_bad = i % 10 == 0 && i / 10 < incidents;
        for (size_t k = 0; k < CORRELATION_SIGNALS; k++)
            us[k] = is_bad && k == kind ? 400000 : 500 + (uint32_t)prng_below(&prng, 100);
        samples[i] = (Holdfastpb__Sample){ .unix_ms = i * 10000,
                                           .sync_p99_us = us[CORRELATION_DISK],
                                           .rtt_p99_us = us[CORRELATION_RTT],
                                           .pause_us = us[CORRELATION_PAUSE] };
        sample_list[stats.n_samples++] = &samples[i];
        leader_changes[i].unix_ms = i * 10000 + 5;
        if (is_bad && kind == CORRELATION_LOSS)
            change_list[stats.n_leader_changes++] = &leader_changes[i];
    }
    correlation_add(&t, &stats);
}

static bool is_detected(enum correlation_signal signal, enum correlation_signal kind, size_t of_two,
                        size_t of_third)
{
    t = (struct correlation){ .signal = signal };
    prng = prng_seeded(7);
    for (size_t i = 0; i < 3; i++)
        member_add(kind, i < 2 ? of_two : of_third);
    return correlation_of(&t, 0, 1) > 0.8;
}

Test(correlation, each_signal_detects_only_its_own_incidents)
{
    for (enum correlation_signal signal = 0; signal < CORRELATION_SIGNALS; signal++) {
        for (enum correlation_signal kind = 0; kind < CORRELATION_SIGNALS; kind++)
            cr_assert_eq(is_detected(signal, kind, 5, 0), signal == kind, "%d, %d", signal, kind);
        cr_assert_not(is_detected(signal, signal, 5, 5),
                      "an incident on all members is not a correlation: %d", signal);
    }
    cr_assert_not(is_detected(CORRELATION_PAUSE, CORRELATION_PAUSE, 1, 0));
    cr_assert_not(is_detected(CORRELATION_LOSS, CORRELATION_LOSS, 5, 4));
}

#include "server/node/flow/cold.h"

#include <criterion/criterion.h>

Test(cold, one_page_fault_on_the_loop_marks_the_store_cold)
{
    struct cold c = { 0 };
    cold_on_turn(&c, 0);
    cr_assert_not(c.is_cold);
    cold_on_turn(&c, 1);
    cr_assert(c.is_cold);
}

Test(cold, enough_consecutive_reads_without_faults_mark_it_warm)
{
    struct cold c = { 0 };
    cold_on_turn(&c, 1);
    for (int i = 0; i < COLD_WARMUP_READS - 1; i++)
        cold_on_reads(&c, 1, false);
    cold_on_reads(&c, 1, true);
    for (int i = 0; i < COLD_WARMUP_READS - 1; i++)
        cold_on_reads(&c, 1, false);
    cr_assert(c.is_cold);
    cold_on_reads(&c, 1, false);
    cr_assert_not(c.is_cold);
    cold_on_turn(&c, 1);
    cr_assert_not(c.is_cold, "the fault count has not changed");
}

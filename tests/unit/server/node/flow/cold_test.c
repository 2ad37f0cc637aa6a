#include "server/node/flow/cold.h"

#include <criterion/criterion.h>

Test(cold, one_wait_of_the_loop_is_enough)
{
    struct cold c = { 0 };
    cold_on_turn(&c, 0);
    cr_assert_not(c.is_cold);
    cold_on_turn(&c, 1);
    cr_assert(c.is_cold);
}

Test(cold, warm_again_after_enough_reads_in_a_row)
{
    struct cold c = { 0 };
    cold_on_turn(&c, 1);
    for (int i = 0; i < COLD_PROBES - 1; i++)
        cold_on_reads(&c, 1, false);
    cold_on_reads(&c, 1, true);
    for (int i = 0; i < COLD_PROBES - 1; i++)
        cold_on_reads(&c, 1, false);
    cr_assert(c.is_cold);
    cold_on_reads(&c, 1, false);
    cr_assert_not(c.is_cold);
    cold_on_turn(&c, 1);
    cr_assert_not(c.is_cold, "the count stands still");
}

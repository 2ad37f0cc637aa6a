#include "backup/format/tail.h"

#include <criterion/criterion.h>

/* The deposed leader's tail is more up to date than the first segment of the winning one. */
Test(tail, the_winning_chain_is_followed_from_its_end)
{
    static const struct tails tails = {
        .items = { { .number = 7, .previous = 5, .first_index = 151, .last = { 3, 170 } },
                   { .number = 6, .first_index = 101, .last = { 2, 200 } },
                   { .number = 5, .first_index = 101, .last = { 2, 150 } } },
        .count = 3,
    };
    cr_assert_eq(tails_next(&tails, 100)->number, 5);
    cr_assert_eq(tails_next(&tails, 150)->number, 7);
    cr_assert_null(tails_next(&tails, 170));
    cr_assert_null(tails_next(&tails, 99));
}

#include "state/members/epoch.h"

#include <criterion/criterion.h>

Test(epoch, the_first_skips_of_two_copies_rarely_coincide)
{
    for (uint64_t random = 1; random < 7900; random++)
        cr_assert_gt(epoch_skip(EPOCH_TERMS + 3, random), epoch_skip(EPOCH_TERMS + 3, random - 1));
}

Test(epoch, hundreds_of_skips_stay_within_an_epoch)
{
    uint64_t term = EPOCH_TERMS + 3, count = 0;
    for (; epoch_skippable(term) > 0; count++) {
        uint64_t next = epoch_skip(term, count * 2654435761U);
        cr_assert_geq(next, term + EPOCH_SKIP_MIN);
        term = next;
    }
    cr_assert_eq(epoch_of(term), 1);
    cr_assert_geq(count, 350);
}

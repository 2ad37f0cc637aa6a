/* A fence check that hangs is reported like one that fails. */
#include "server/archiver/fence_check.h"

#include <criterion/criterion.h>

Test(fence_check, is_overdue_until_one_succeeds)
{
    struct fence_check f = { 0 };
    fence_check_turn(&f, 1000000);
    cr_assert_str_empty(f.last_error.message, "a follower checks nothing");
    fence_check_succeed(&f, 60000);
    fence_check_expect(&f, 1000);
    fence_check_expect(&f, 2000);
    fence_check_turn(&f, 1000 + FENCE_CHECK_GRACE_MS);
    cr_assert_str_empty(f.last_error.message);
    fence_check_turn(&f, 1001 + FENCE_CHECK_GRACE_MS);
    cr_assert_not_null(strstr(f.last_error.message, "overdue"));
    fence_check_succeed(&f, 90000);
    cr_assert_str_empty(f.last_error.message);
    fence_check_turn(&f, 90001 + FENCE_CHECK_GRACE_MS);
    cr_assert_str_not_empty(f.last_error.message, "the next check has not even started");
}

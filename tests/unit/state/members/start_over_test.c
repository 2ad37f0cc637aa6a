#include "state/members/start_over.h"

#include <criterion/criterion.h>
#include <string.h>

Test(start_over, the_suggested_flag_covers_no_later_timeline)
{
    struct start_over flag;
    const struct start_over_text suggested = start_over_format(0xabc, 12);
    cr_assert(start_over_parse(strchr(suggested.text, '=') + 1, &flag));
    cr_assert(start_over_covers(flag, 0xabc, 12));
    cr_assert(start_over_covers(flag, 0xabc, 11));
    cr_assert_not(start_over_covers(flag, 0xabc, 13));
    cr_assert_not(start_over_covers(flag, 0xabd, 12));
}

Test(start_over, both_parts_are_required)
{
    struct start_over flag;
    cr_assert_not(start_over_parse("0000000000000abc", &flag));
    cr_assert_not(start_over_parse("0000000000000abc:", &flag));
    cr_assert_not(start_over_parse("0000000000000abc:-1", &flag));
    cr_assert_not(start_over_parse("0000000000000abc:4294967296", &flag));
    cr_assert_not(start_over_parse("abc:1", &flag));
}

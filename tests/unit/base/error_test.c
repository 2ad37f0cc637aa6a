#include <criterion/criterion.h>
#include <errno.h>
#include <string.h>

#include "base/error.h"

TestSuite(error, .timeout = 600);

Test(error, is_set_wrapped_appended_to_and_cleared)
{
    struct error error = { 0 };
    cr_assert_not(error_is_set(&error));
    cr_assert_not(error_set(&error, "%d bytes are missing", 3));
    cr_assert(error_is_set(&error));
    cr_assert_not(error_wrap(&error, "cannot read %s", "a"));
    cr_assert_not(error_append(&error, " (attempt %d)", 2));
    cr_assert_str_eq(error.message, "cannot read a: 3 bytes are missing (attempt 2)");
    cr_assert_eq(FAIL(&error, 7, "full"), 7);
    cr_assert_str_eq(error.message, "full");
    error_clear(&error);
    cr_assert_not(error_is_set(&error));
}

Test(error, arguments_may_point_into_the_message)
{
    struct error error;
    error_set(&error, "ab");
    error_set(&error, "<%s|%s>", error.message, error.message + 1);
    error_append(&error, "%.3s", error.message);
    cr_assert_str_eq(error.message, "<ab|b><ab");
}

Test(error, truncation_is_visible_and_keeps_characters_whole)
{
    struct error error;
    const int length_max = sizeof error.message - 1;
    error_set(&error, "%*s", length_max, "fits");
    cr_assert_str_eq(error.message + length_max - 4, "fits");
    for (int space = 0; space <= 4; space++) {
        int padding = length_max - 3 - space;
        error_set(&error, "%*s\xf0\x9f\x98\x80 and more", padding, "");
        cr_assert_str_eq(error.message + padding, space < 4 ? "..." : "\xf0\x9f\x98\x80...");
    }
    error_wrap(&error, "x");
    cr_assert_eq(strncmp(error.message, "x: ", 3), 0);
    cr_assert_str_eq(error.message + length_max - 5, " ...");
}

Test(error, preserves_errno)
{
    struct error error;
    errno = ENOSPC;
    error_set(&error, "%s", "text");
    cr_assert_eq(errno, ENOSPC);
}

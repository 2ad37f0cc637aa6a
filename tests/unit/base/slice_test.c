#include "base/slice.h"

#include <criterion/criterion.h>

Test(slice, prefixes)
{
    const struct slice empty = { 0 };
    cr_assert(slice_has_prefix(empty, empty));
    cr_assert(slice_has_prefix(slice_of_text("ab"), slice_of_text("ab")));
    cr_assert_not(slice_has_prefix(slice_of("ab", 1), slice_of_text("ab")));
    cr_assert_not(slice_has_prefix(slice_of_text("ab"), slice_of_text("b")));
}

Test(slice, copy_text_terminates)
{
    char text[4] = "xyz";
    slice_copy_text(text, slice_of("abc", 2));
    cr_assert_str_eq(text, "ab");
    slice_copy_text(text, slice_of(NULL, 0));
    cr_assert_str_eq(text, "");
}

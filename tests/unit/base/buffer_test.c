#include <criterion/criterion.h>

#include "base/buffer.h"
#include "base/prng.h"

TestSuite(buffer, .timeout = 600);

static bool holds(const struct buffer *b, const char *text)
{
    return slice_equal(buffer_slice(b), slice_of_text(text));
}

Test(buffer, overflow_is_sticky_until_a_rollback)
{
    char storage[4];
    struct buffer b = buffer_fixed(storage, sizeof storage);
    cr_assert(buffer_add_text(&b, "ab"));
    cr_assert_not(buffer_add_text(&b, "cde"));
    cr_assert_not(buffer_add_byte(&b, 'c'));
    cr_assert_not(buffer_add_text(&b, ""));
    cr_assert_not(buffer_add_format(&b, "%d", 1));
    cr_assert_null(buffer_extend(&b, 0));
    cr_assert_eq(buffer_space(&b), 0);
    cr_assert(holds(&b, "ab"));
    buffer_truncate(&b, 1);
    cr_assert(buffer_add_text(&b, "xyz"));
    cr_assert(holds(&b, "axyz"));
}

Test(buffer, text_is_truncated_and_terminated)
{
    char storage[6];
    struct buffer b = buffer_text(storage, sizeof storage);
    cr_assert_str_eq(storage, "");
    cr_assert(buffer_add_format(&b, "%d", 12345));
    buffer_truncate(&b, 2);
    cr_assert_str_eq(storage, "12");
    cr_assert_not(buffer_add_format(&b, "%s", "abcd"));
    cr_assert_str_eq(storage, "12abc");
    buffer_truncate(&b, 3);
    cr_assert_not(buffer_add_text(&b, "xyz"));
    cr_assert_str_eq(storage, "12axy");
}

Test(buffer, grows_up_to_its_cap)
{
    struct buffer b = buffer_growable(1000);
    cr_assert(buffer_add_hex(&b, slice_of("\x00\xfe", 2)));
    cr_assert_str_eq((char *)b.data, "00fe");
    cr_assert(buffer_add_format(&b, "%996d", 7));
    cr_assert_eq(b.capacity, 1000);
    cr_assert_not(buffer_add_byte(&b, 0));
    buffer_consume(&b, 998);
    cr_assert_str_eq((char *)b.data, " 7");
    buffer_done(&b);
    cr_assert(buffer_add_format(&b, "%s", "again"));
    buffer_done(&b);
}

Test(buffer, huge_sizes_do_not_wrap_around)
{
    struct buffer b = buffer_growable(SIZE_MAX);
    cr_assert(buffer_add_byte(&b, 1));
    cr_assert_not(buffer_reserve(&b, SIZE_MAX));
    buffer_truncate(&b, 1);
    cr_assert_not(buffer_add_hex(&b, slice_of("", SIZE_MAX / 2 + 1)));
    buffer_done(&b);
}

Test(buffer, a_zeroed_buffer_has_no_capacity)
{
    struct buffer b = { 0 };
    cr_assert_not(buffer_add_byte(&b, 1));
    buffer_done(&b);
    cr_assert_not(buffer_add_format(&b, "%d", 1));
}

Test(buffer, fill_leaves_the_rest_to_the_caller)
{
    char storage[3];
    struct buffer b = buffer_fixed(storage, sizeof storage);
    struct slice bytes = slice_of_text("abcde");
    buffer_fill(&b, &bytes);
    cr_assert(holds(&b, "abc"));
    cr_assert(slice_equal(bytes, slice_of_text("de")));
    cr_assert_not(b.has_overflowed);
}

Test(buffer, unchecked_appends_stay_in_bounds)
{
    enum { BYTES = 24, GUARD = 0x5a };
    struct prng prng = prng_seeded(1);
    for (size_t round = 0; round < 2000; round++) {
        char storage[2 * BYTES];
        size_t size = 1 + round / 2 % BYTES;
        memset(storage, GUARD, sizeof storage);
        struct buffer b = round % 2 ? buffer_text(storage, size) : buffer_fixed(storage, size);
        for (size_t step = 0; step < 20; step++) {
            struct slice piece = slice_of("0123456789", prng_below(&prng, 8));
            uint64_t operation = prng_below(&prng, 6);
            if (operation == 0)
                buffer_add(&b, piece);
            else if (operation == 1)
                buffer_add_hex(&b, piece);
            else if (operation == 2)
                buffer_add_format(&b, "%.*s", (int)piece.size, (const char *)piece.data);
            else if (operation == 3)
                buffer_add_byte(&b, 'x');
            else if (operation == 4)
                buffer_fill(&b, &piece);
            else
                buffer_truncate(&b, prng_below(&prng, b.size + 1));
            cr_assert(b.size <= size && (b.kind != BUFFER_TEXT || strlen(storage) == b.size));
        }
        for (size_t i = size; i < sizeof storage; i++)
            cr_assert_eq(storage[i], GUARD);
    }
}

#include "base/array.h"

#include <criterion/criterion.h>
#include <stdlib.h>

Test(array, growth_keeps_the_items)
{
    size_t *items = NULL;
    size_t capacity = 0;
    for (size_t i = 0; i < 100; i++) {
        cr_assert(ARRAY_RESERVE(items, capacity, i + 1));
        items[i] = i;
    }
    cr_assert_eq(capacity, 128);
    cr_assert(ARRAY_RESERVE(items, capacity, 1000));
    cr_assert_eq(capacity, 1024);
    for (size_t i = 0; i < 100; i++)
        cr_assert_eq(items[i], i);
    free(items);
}

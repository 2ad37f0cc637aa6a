#include "backup/repository/name_batch.h"

#include <criterion/criterion.h>
#include <stdio.h>

enum { NAMES = 1009 }; /* a prime, so that every step is a permutation */

static const char *name_of(size_t number)
{
    static char name[NAME_BATCH_NAME_BYTES];
    snprintf(name, sizeof name, "%04zu%0*d", number, (int)(number * number % 253), 0);
    return name;
}

Test(name_batch, passes_yield_every_name_once_and_in_order)
{
    static const size_t steps[] = { 1, NAMES - 1, 389 };
    for (size_t s = 0; s < sizeof steps / sizeof steps[0]; s++) {
        char from[NAME_BATCH_NAME_BYTES] = "";
        size_t seen = 0;
        do {
            struct name_batch b = name_batch_begin(0);
            for (size_t i = 0; i < NAMES; i++) {
                const char *name = name_of(i * steps[s] % NAMES);
                if (strcmp(name, from) >= 0 && !name_batch_add(&b, name))
                    cr_assert_fail("out of memory");
                if (name_batch_bytes(&b) > NAME_BATCH_BYTES_MIN)
                    cr_assert_fail("the batch exceeds its limit");
            }
            cr_assert(name_batch_sort(&b));
            for (size_t i = 0; i < b.count; i++)
                cr_assert_str_eq(b.sorted[i], name_of(seen++));
            memcpy(from, b.next, sizeof from);
            name_batch_done(&b);
        } while (from[0] != '\0');
        cr_assert_eq(seen, NAMES);
    }
}

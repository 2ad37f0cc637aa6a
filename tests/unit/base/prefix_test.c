#include "base/prefix.h"

#include <criterion/criterion.h>

Test(prefix_dominant, is_the_longest_with_more_than_two_thirds)
{
    static const struct {
        uint64_t weights[4];
        bool may_be_key;
        const char *prefix;
    } rows[] = {
        { { 1, 1, 0, 0 }, true, "/a/b:" },  { { 7, 1, 1, 1 }, true, "/a/b:job-1" },
        { { 7, 1, 1, 1 }, false, "/a/b:" }, { { 1, 1, 1, 0 }, true, "/a/" },
        { { 1, 1, 2, 2 }, true, "" },       { { 1, 1, 1, 7 }, true, "flat" },
        { { 0, 0, 0, 0 }, true, "" },
    };
    static const char *const names[] = { "/a/b:job-1", "/a/b:job-12", "/a/c/", "flat" };
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        struct weighted_key keys[4];
        for (size_t k = 0; k < 4; k++)
            keys[k] = (struct weighted_key){ slice_of_text(names[k]), rows[i].weights[k] };
        cr_assert(slice_is_text(prefix_dominant(keys, 4, rows[i].may_be_key), rows[i].prefix),
                  "row %zu", i);
    }
}

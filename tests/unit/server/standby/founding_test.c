#include "server/standby/founding.h"

#include <criterion/criterion.h>

Test(founding, standbys_that_are_behind_come_more_than_an_election_apart)
{
    static const struct membership group = {
        .member_count = 2, .members = { { .id = 1, .name = "s1" }, { .id = 2, .name = "s2" } }
    };
    for (uint64_t ms = 100; ms <= 50000; ms *= 2) {
        struct founding f = { .options = {
                                  .name = "s1", .founders = &group, .election_timeout_ms = ms } };
        uint64_t first_ms = founding_patience_ms(&f);
        f.options.name = "s2";
        cr_assert_gt(founding_patience_ms(&f), first_ms + 2 * ms);
    }
}

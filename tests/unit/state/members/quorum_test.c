#include "state/members/quorum.h"

#include <criterion/criterion.h>

#define HEALTHY(zone)    \
    {                    \
        zone, true, true \
    }
#define DOWN(zone)        \
    {                     \
        zone, true, false \
    }
#define LEARNER(zone)     \
    {                     \
        zone, false, true \
    }

static const struct {
    const char *what;
    struct quorum_member members[5];
    size_t count;
    uint32_t lost;
    bool holds;
} rows[] = {
    { "one of three", { HEALTHY(""), HEALTHY(""), HEALTHY("") }, 3, 1, true },
    { "two of three", { HEALTHY(""), HEALTHY(""), HEALTHY("") }, 3, 3, false },
    { "one while another is down", { DOWN(""), HEALTHY(""), HEALTHY("") }, 3, 2, false },
    { "the one that is down", { DOWN(""), HEALTHY(""), HEALTHY("") }, 3, 1, true },
    { "learners do not help", { HEALTHY(""), HEALTHY(""), LEARNER("") }, 3, 1, false },
    { "the only member", { HEALTHY("") }, 1, 1, false },
    { "two of five",
      { HEALTHY(""), HEALTHY(""), HEALTHY(""), HEALTHY(""), HEALTHY("") },
      5,
      0x11,
      true },
};

Test(quorum, requires_a_majority_of_the_voters)
{
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++)
        cr_assert_eq(quorum_remains(rows[i].members, rows[i].count, rows[i].lost), rows[i].holds,
                     "%s", rows[i].what);
}

Test(quorum, a_zone_fails_as_a_whole)
{
    static const struct quorum_member five[] = { HEALTHY("a"), HEALTHY("b"), HEALTHY("a"),
                                                 HEALTHY("c"), HEALTHY("") };
    cr_assert_eq(quorum_zone_mask(five, 5, 0), 0x5);
    cr_assert_eq(quorum_zone_mask(five, 5, 2), 0x5);
    cr_assert_eq(quorum_zone_mask(five, 5, 1), 0x2);
    cr_assert_eq(quorum_zone_mask(five, 5, 4), 0x10, "a member without a zone fails alone");
}

Test(quorum, a_replacement_must_not_reduce_fault_tolerance)
{
    static const struct quorum_member spread[] = { HEALTHY("a"), HEALTHY("b"), HEALTHY("c") };
    static const struct quorum_member colocated[] = { HEALTHY("a"), HEALTHY("a"), HEALTHY("c") };
    static const struct quorum_member elsewhere[] = { HEALTHY("a"), HEALTHY("d"), HEALTHY("c") };
    static const struct quorum_member no_zone[] = { HEALTHY("a"), HEALTHY(""), HEALTHY("c") };
    cr_assert(quorum_is_as_safe(spread, 3, elsewhere, 3));
    cr_assert(quorum_is_as_safe(spread, 3, no_zone, 3));
    cr_assert_not(quorum_is_as_safe(spread, 3, colocated, 3), "losing zone a would lose quorum");
    cr_assert(quorum_is_as_safe(colocated, 3, colocated, 3), "no worse than before");
    cr_assert(quorum_is_as_safe(colocated, 3, spread, 3));
}

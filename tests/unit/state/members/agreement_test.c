#include "state/members/agreement.h"

#include <criterion/criterion.h>

enum { SELF = 1 };

struct report {
    uint64_t member;
    uint64_t index;
    bool differs;
};

Test(agreement, a_member_has_diverged_if_a_majority_disagrees_with_it)
{
    static const struct {
        const char *rule;
        uint32_t voters; /* IDs 1..voters; 9 is a learner */
        struct report reports[5];
        uint64_t diverged;
    } cases[] = {
        { "all agree", 3, { { 2, 5, false }, { 3, 5, false } }, 0 },
        { "one follower", 3, { { 2, 5, true }, { 3, 5, false } }, 2 },
        { "the other follower's report is too old", 3, { { 3, 4, false }, { 2, 5, true } }, 0 },
        { "the leader itself", 3, { { 3, 4, false }, { 2, 5, true }, { 3, 6, true } }, SELF },
        { "two voters: no majority either way", 2, { { 2, 5, true } }, 0 },
        { "a learner has no vote", 3, { { 9, 5, false }, { 2, 5, true } }, 0 },
        { "a learner can diverge", 3, { { 9, 5, true }, { 2, 5, false } }, 9 },
        { "two of five",
          5,
          { { 2, 5, true }, { 3, 5, true }, { 4, 7, false }, { 5, 5, false } },
          2 },
        { "a later mismatch does not hide an earlier one",
          3,
          { { 2, 5, true }, { 2, 9, true }, { 3, 6, false } },
          2 },
        { "a restarted member replays what it agreed on",
          3,
          { { 2, 5, true }, { 2, 4, false }, { 3, 6, false } },
          2 },
        { "a sole voter does not outvote a learner", 1, { { 9, 5, true } }, 0 },
        { "a repaired member", 3, { { 2, 5, true }, { 2, 9, false }, { 3, 9, false } }, 0 },
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct membership m;
        struct agreement a = { .count = 0 };
        membership_init(&m);
        for (uint64_t id = 1; id <= cases[i].voters; id++)
            cr_assert_eq(
                membership_put(
                    &m, &(struct membership_member){ .id = id, .name = "", .roles = RAFT_VOTER }),
                MEMBERSHIP_OK);
        cr_assert_eq(
            membership_put(
                &m, &(struct membership_member){ .id = 9, .name = "", .roles = RAFT_LEARNER }),
            MEMBERSHIP_OK);
        for (size_t k = 0; k < 5 && cases[i].reports[k].member != 0; k++)
            agreement_record(&a, cases[i].reports[k].member, cases[i].reports[k].index,
                             cases[i].reports[k].differs);
        cr_assert_eq(agreement_diverged_member(&a, &m, SELF), cases[i].diverged, "%s",
                     cases[i].rule);
        membership_done(&m);
    }
}

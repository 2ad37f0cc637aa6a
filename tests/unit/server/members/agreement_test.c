#include "server/members/agreement.h"

#include <criterion/criterion.h>

enum { SELF = 1 };

struct heard {
    uint64_t member;
    uint64_t index;
    bool differs;
};

Test(agreement, the_odd_one_has_a_majority_against_it)
{
    static const struct {
        const char *rule;
        uint32_t voters; /* 1 .. voters, and learner 9 */
        struct heard heard[5];
        uint64_t odd;
    } cases[] = {
        { "all agree", 3, { { 2, 5, false }, { 3, 5, false } }, 0 },
        { "one follower", 3, { { 2, 5, true }, { 3, 5, false } }, 2 },
        { "the other has not been heard since", 3, { { 3, 4, false }, { 2, 5, true } }, 0 },
        { "the leader itself", 3, { { 3, 4, false }, { 2, 5, true }, { 3, 6, true } }, SELF },
        { "two of two: nobody can tell", 2, { { 2, 5, true } }, 0 },
        { "a learner has no say", 3, { { 9, 5, false }, { 2, 5, true } }, 0 },
        { "a learner can be wrong", 3, { { 9, 5, true }, { 2, 5, false } }, 9 },
        { "two of five",
          5,
          { { 2, 5, true }, { 3, 5, true }, { 4, 7, false }, { 5, 5, false } },
          2 },
        { "later words stay", 3, { { 2, 5, true }, { 2, 9, true }, { 3, 6, false } }, 2 },
        { "one that was repaired", 3, { { 2, 5, true }, { 2, 9, false }, { 3, 9, false } }, 0 },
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
        for (size_t k = 0; k < 5 && cases[i].heard[k].member != 0; k++)
            agreement_note(&a, cases[i].heard[k].member, cases[i].heard[k].index,
                           cases[i].heard[k].differs);
        cr_assert_eq(agreement_diverged_member(&a, &m, SELF), cases[i].odd, "%s", cases[i].rule);
        membership_done(&m);
    }
}

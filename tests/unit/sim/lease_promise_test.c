#include <criterion/criterion.h>

#include "tests/sim/lease_promise.h"

enum { FIRST = 71, SECOND = 72, THIRD = 73 }; /* request IDs */

/* Returns a lease that was granted at index 1, and lasts until 1000. */
static struct lease_promise granted(void)
{
    struct lease_promise p = { 0 };
    lease_promise_on_grant_sent(&p, FIRST, 1000);
    lease_promise_on_grant_applied(&p, FIRST, 1);
    lease_promise_on_acknowledged(&p, 1000);
    return p;
}

Test(lease_promise, lasts_until_the_latest_acknowledged_deadline)
{
    struct lease_promise p = granted();
    cr_assert_eq(lease_promise_left_us(&p, 999), 1);
    cr_assert_eq(lease_promise_left_us(&p, 1000), 0);
    lease_promise_on_acknowledged(&p, 1500);
    cr_assert_eq(lease_promise_left_us(&p, 1000), 500);
    lease_promise_on_revoke_applied(&p);
    cr_assert_eq(lease_promise_left_us(&p, 1000), 0);
}

Test(lease_promise, grant_after_a_revocation_holds_without_a_response)
{
    struct lease_promise p = granted();
    lease_promise_on_grant_sent(&p, SECOND, 2000);
    lease_promise_on_revoke_applied(&p);
    lease_promise_on_grant_applied(&p, SECOND, 3);
    cr_assert_eq(lease_promise_left_us(&p, 1100), 900);
}

Test(lease_promise, grant_of_an_existing_lease_promises_nothing)
{
    struct lease_promise p = granted();
    lease_promise_on_grant_sent(&p, SECOND, 2000);
    lease_promise_on_grant_applied(&p, SECOND, 2);
    cr_assert_eq(lease_promise_left_us(&p, 1100), 0);
}

Test(lease_promise, grant_seen_after_its_response_keeps_its_deadline)
{
    struct lease_promise p = granted();
    lease_promise_on_grant_sent(&p, SECOND, 2000);
    lease_promise_on_acknowledged(&p, 2000);
    cr_assert_eq(lease_promise_left_us(&p, 1100), 0, "the first lease may still expire");
    lease_promise_on_revoke_applied(&p);
    lease_promise_on_grant_applied(&p, SECOND, 3);
    cr_assert_eq(lease_promise_left_us(&p, 1999), 1);
    cr_assert_eq(lease_promise_left_us(&p, 2000), 0);
}

Test(lease_promise, grant_seen_after_the_next_was_sent_is_not_mistaken_for_it)
{
    struct lease_promise p = granted();
    lease_promise_on_grant_sent(&p, SECOND, 2000);
    lease_promise_on_acknowledged(&p, 2000);
    lease_promise_on_grant_sent(&p, THIRD, 3000);
    lease_promise_on_revoke_applied(&p);
    lease_promise_on_grant_applied(&p, SECOND, 3);
    cr_assert_eq(lease_promise_left_us(&p, 2100), 0, "the second lease may expire");
    lease_promise_on_revoke_applied(&p);
    lease_promise_on_grant_applied(&p, THIRD, 6);
    cr_assert_eq(lease_promise_left_us(&p, 2100), 900);
}

Test(lease_promise, grant_lost_in_a_fork_promises_nothing)
{
    struct lease_promise p = granted();
    lease_promise_on_fork(&p, 1);
    cr_assert_eq(lease_promise_left_us(&p, 100), 900);
    lease_promise_on_fork(&p, 0);
    cr_assert_eq(lease_promise_left_us(&p, 100), 0);
}

#include "server/auth/login_limit.h"

#include <criterion/criterion.h>

static struct login_limit limit;

static void charge(struct login_key key, uint32_t times, uint64_t now_ms)
{
    for (uint32_t i = 0; i < times; i++)
        login_limit_charge(&limit, key, now_ms);
}

Test(login_limit, allows_a_burst_and_then_one_per_interval)
{
    static const struct {
        struct login_key key;
        uint32_t burst;
        uint64_t interval_ms;
    } rows[] = {
        { { LOGIN_SCOPE_PAIR, 1 }, LOGIN_PAIR_BURST, LOGIN_PAIR_INTERVAL_MS },
        { { LOGIN_SCOPE_SOURCE, 2 }, LOGIN_SOURCE_BURST, LOGIN_SOURCE_INTERVAL_MS },
        { { LOGIN_SCOPE_USER, 3 }, LOGIN_USER_BURST, LOGIN_USER_INTERVAL_MS },
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct login_key key = rows[i].key;
        cr_assert_eq(login_limit_remaining(&limit, key, 1000), rows[i].burst);
        charge(key, rows[i].burst, 1000);
        cr_assert_eq(login_limit_remaining(&limit, key, 1000 + rows[i].interval_ms - 1), 0);
        cr_assert_eq(login_limit_remaining(&limit, key, 1000 + rows[i].interval_ms), 1);
        cr_assert_eq(login_limit_remaining(&limit, key, UINT32_MAX), rows[i].burst);
    }
}

Test(login_limit, eviction_does_not_forgive_charges)
{
    const struct login_key victim = { LOGIN_SCOPE_PAIR, 1 };
    charge(victim, LOGIN_PAIR_BURST, 1000);
    for (uint64_t i = 1; i <= 2 * LOGIN_LIMIT_WAYS; i++)
        charge((struct login_key){ LOGIN_SCOPE_PAIR, 1 + i * LOGIN_LIMIT_SETS }, LOGIN_PAIR_BURST,
               1001);
    cr_assert_not(login_limit_charged_recently(&limit, victim, 1001), "the entry was evicted");
    cr_assert_eq(login_limit_remaining(&limit, victim, 1001), 0);
}

Test(login_limit, remembers_recent_charges)
{
    const struct login_key key = { LOGIN_SCOPE_SOURCE, 1 };
    cr_assert_not(login_limit_charged_recently(&limit, key, 1000));
    charge(key, 1, 1000);
    cr_assert(login_limit_charged_recently(&limit, key, LOGIN_RECENT_MS));
    cr_assert_not(login_limit_charged_recently(&limit, key, 2 * LOGIN_RECENT_MS));
}

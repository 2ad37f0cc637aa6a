#include "rpc/wire/budget.h"

#include <criterion/criterion.h>

enum { ACCOUNTS = 256, CALLS = 6400 };

static struct budget budget;
static struct budget_account accounts[ACCOUNTS];
static size_t account_count;

static void setup(void)
{
    budget_init(&budget, hash_seed_fixed(1));
    budget_set_limit(&budget, BUDGET_CONNECTIONS, (struct budget_limit){ 1000, 1000 });
    budget_set_limit(&budget, BUDGET_CALLS, (struct budget_limit){ CALLS, CALLS });
}

static void teardown(void)
{
    for (size_t i = 0; i < account_count; i++) {
        budget_release(&accounts[i], BUDGET_CALLS, accounts[i].held[BUDGET_CALLS]);
        budget_close(&accounts[i]);
    }
    for (enum budget_resource r = 0; r < BUDGET_RESOURCE_COUNT; r++)
        cr_assert_eq(budget_used(&budget, r), 0);
    budget_done(&budget);
}

TestSuite(budget, .init = setup, .fini = teardown);

static struct budget_account *account(enum budget_tier tier, uint64_t id)
{
    struct budget_account *a = &accounts[account_count++];
    cr_assert(budget_open(a, &budget, (struct budget_identity){ .tier = tier, .id = id }));
    return a;
}

static uint64_t exhaust(struct budget_account *a)
{
    while (budget_take(a, BUDGET_CALLS, 1))
        continue;
    return a->held[BUDGET_CALLS];
}

Test(budget, more_connections_do_not_increase_a_principals_share)
{
    uint64_t total = 0;
    for (int i = 0; i < 100; i++)
        total += exhaust(account(BUDGET_USER, 1));
    cr_assert_eq(total, CALLS * 15 / 16 * 8 / 9 + 1);
    cr_assert_gt(exhaust(account(BUDGET_USER, 2)), CALLS / 32);
}

Test(budget, one_connection_leaves_half_for_the_others_of_its_principal)
{
    uint64_t first = exhaust(account(BUDGET_USER, 1));
    cr_assert_eq(budget_available(account(BUDGET_USER, 1), BUDGET_CALLS), first);
}

Test(budget, overcommit_takes_nothing_from_higher_tiers)
{
    budget_adjust(account(BUDGET_USER, 1), BUDGET_CALLS, &(uint64_t){ 0 }, 2 * CALLS);
    cr_assert_eq(exhaust(account(BUDGET_USER, 2)), 0);
    cr_assert_gt(exhaust(account(BUDGET_ROOT, 1)), CALLS / 64);
    budget_adjust(account(BUDGET_ROOT, 2), BUDGET_CALLS, &(uint64_t){ 0 }, 2 * CALLS);
    cr_assert_gt(exhaust(account(BUDGET_CONTROL, 1)), CALLS / 256);
}

Test(budget, each_tier_has_a_reserve_that_lower_tiers_cannot_use)
{
    for (enum budget_tier tier = 0; tier < BUDGET_TIER_COUNT; tier++) {
        cr_assert_gt(exhaust(account(tier, 0)), 0, "tier %d", tier);
        for (uint64_t id = 1; id < 50; id++)
            exhaust(account(tier, id));
        cr_assert_eq(exhaust(account(tier, 50)), 0);
    }
    cr_assert_eq(budget_used(&budget, BUDGET_CALLS), 2 * CALLS);
}

Test(budget, a_connection_moves_with_all_its_charges_or_not_at_all)
{
    struct budget_account *a = account(BUDGET_ANONYMOUS, 1);
    cr_assert(budget_take(a, BUDGET_CALLS, 100));
    for (int i = 0; i < 20; i++)
        exhaust(account(BUDGET_USER, 1));
    cr_assert_not(budget_move(a, (struct budget_identity){ .tier = BUDGET_USER, .id = 1 }));
    cr_assert_eq(budget.pools[BUDGET_POOL_ANONYMOUS].used[BUDGET_CALLS], 100);
    budget_enqueue(a, BUDGET_QUEUE_INPUT, BUDGET_BACK);
    cr_assert(budget_move(a, (struct budget_identity){ .tier = BUDGET_USER, .id = 2 }));
    cr_assert_eq(budget.pools[BUDGET_POOL_ANONYMOUS].used[BUDGET_CALLS], 0);
    cr_assert_null(budget_victim(&budget, BUDGET_CONNECTIONS));
    cr_assert_eq(budget_next(&budget, BUDGET_POOL_AUTHENTICATED, BUDGET_QUEUE_INPUT), a);
}

Test(budget, the_victim_is_the_heaviest_connection_of_the_heaviest_address)
{
    struct budget_account *login = account(BUDGET_ANONYMOUS, 1);
    struct budget_account *neighbour = account(BUDGET_ANONYMOUS, 2);
    cr_assert(budget_take(login, BUDGET_CALLS, 50) && budget_take(neighbour, BUDGET_CALLS, 1));
    for (int i = 0; i < 200; i++)
        cr_assert(budget_take(account(BUDGET_ANONYMOUS, 2), BUDGET_CALLS, 10));
    for (int i = 0; i < 100; i++) {
        struct budget_account *victim = budget_victim(&budget, BUDGET_CALLS);
        cr_assert(victim != login && victim != neighbour);
        cr_assert_neq(budget_victim(&budget, BUDGET_CONNECTIONS), &accounts[account_count - 1]);
    }
}

Test(budget, principals_take_turns_however_many_connections_they_queue)
{
    for (int i = 0; i < 100; i++)
        budget_enqueue(account(BUDGET_USER, 1), BUDGET_QUEUE_READS, BUDGET_BACK);
    struct budget_account *root = account(BUDGET_ROOT, 1);
    budget_enqueue(root, BUDGET_QUEUE_READS, BUDGET_BACK);
    const struct budget_account *order[] = { &accounts[0], root, &accounts[1], &accounts[2] };
    for (size_t i = 0; i < sizeof order / sizeof order[0]; i++)
        cr_assert_eq(budget_next(&budget, BUDGET_POOL_AUTHENTICATED, BUDGET_QUEUE_READS), order[i]);
}

Test(budget, a_detached_charge_stays_with_its_principal_across_connections)
{
    struct budget_account closed;
    struct budget_detached detached = { 0 };
    cr_assert(
        budget_open(&closed, &budget, (struct budget_identity){ .tier = BUDGET_USER, .id = 1 }));
    uint64_t share = budget_available(&closed, BUDGET_CALLS);
    cr_assert(budget_take(&closed, BUDGET_CALLS, share));
    budget_detach(&detached, &closed, BUDGET_CALLS, share);
    budget_close(&closed);
    struct budget_account *a = account(BUDGET_USER, 1);
    cr_assert_eq(budget_available(a, BUDGET_CALLS), 0);
    budget_detached_release(&detached, 10);
    cr_assert_eq(budget_available(a, BUDGET_CALLS), 10);
    budget_detached_release(&detached, share - 10);
    cr_assert_eq(budget_available(a, BUDGET_CALLS), share);
}

Test(budget, a_detached_charge_may_outlive_the_budget)
{
    struct budget_account closed;
    struct budget_detached detached = { 0 };
    cr_assert(
        budget_open(&closed, &budget, (struct budget_identity){ .tier = BUDGET_USER, .id = 1 }));
    cr_assert(budget_take(&closed, BUDGET_CALLS, 1));
    budget_detach(&detached, &closed, BUDGET_CALLS, 1);
    budget_close(&closed);
    budget_done(&budget);
    setup();
    budget_detached_release(&detached, 1);
}

static uint64_t take_threads(enum budget_tier tier, uint64_t id)
{
    struct budget_account *a = account(tier, id);
    while (budget_take(a, BUDGET_LONG_READS, 1))
        continue;
    return a->held[BUDGET_LONG_READS];
}

Test(budget, threads_are_left_for_other_users_root_and_the_control_socket)
{
    budget_set_limit(&budget, BUDGET_LONG_READS, (struct budget_limit){ .max = 8 });
    cr_assert_eq(take_threads(BUDGET_USER, 1), 2);
    cr_assert_eq(take_threads(BUDGET_USER, 1), 1);
    cr_assert_eq(take_threads(BUDGET_USER, 1), 0);
    for (uint64_t id = 2; id <= 4; id++)
        cr_assert_eq(take_threads(BUDGET_USER, id), 1);
    cr_assert_eq(take_threads(BUDGET_USER, 5), 0);
    cr_assert_eq(take_threads(BUDGET_ROOT, 1), 1);
    cr_assert_eq(take_threads(BUDGET_ROOT, 2), 0);
    cr_assert_eq(take_threads(BUDGET_CONTROL, 0), 1);
    for (size_t i = 0; i < account_count; i++)
        budget_release(&accounts[i], BUDGET_LONG_READS, accounts[i].held[BUDGET_LONG_READS]);
}

Test(budget, a_principal_is_freed_with_its_last_account)
{
    struct budget_account closed;
    cr_assert(budget_open(&closed, &budget, (struct budget_identity){ .id = 1 }));
    budget_enqueue(&closed, BUDGET_QUEUE_INPUT, BUDGET_BACK);
    budget_close(&closed);
    cr_assert_eq(budget.principals[BUDGET_ANONYMOUS].count, 0);
    cr_assert_null(budget_next(&budget, BUDGET_POOL_ANONYMOUS, BUDGET_QUEUE_INPUT));
}

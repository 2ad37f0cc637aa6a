#include "server/lease/table.h"

#include <criterion/criterion.h>

#include "base/prng.h"

static struct lease_table *table;

static void setup(void)
{
    table = lease_table_new(hash_seed_fixed(1), 1000000);
    cr_assert_not_null(table);
}

static void done(void)
{
    lease_table_free(table);
}

TestSuite(lease_table, .init = setup, .fini = done);

static struct lease_entry *add(int64_t id, uint64_t expires_ms)
{
    struct lease_entry *e = lease_table_add(table, id);
    cr_assert_not_null(e);
    e->expires_ms = expires_ms;
    lease_table_schedule(table, e);
    return e;
}

/* Returns the ID of the next lease that is due, or 0 if there is none. */
static int64_t due(uint64_t now_ms)
{
    uint32_t steps = UINT32_MAX;
    const struct lease_entry *e = lease_table_due(table, now_ms, &steps);
    return e ? e->id : 0;
}

Test(lease_table, returns_a_lease_when_it_is_due_and_not_before)
{
    cr_assert_eq(lease_table_next_ms(table), UINT64_MAX);
    add(7, 1002000);
    cr_assert_eq(due(1001999), 0);
    uint64_t next_ms = lease_table_next_ms(table);
    cr_assert(next_ms >= 1002000 && next_ms <= 1002000 + LEASE_SLOT_MS);
    cr_assert_eq(due(next_ms), 7);
    cr_assert_eq(due(next_ms), 0, "once");
    cr_assert_not_null(lease_table_find(table, 7), "it stays in the table until it is removed");
    lease_table_remove(table, lease_table_find(table, 7));
    cr_assert_null(lease_table_find(table, 7));
    cr_assert_eq(table->count, 0);
}

Test(lease_table, a_renewal_only_updates_the_expiry_time)
{
    add(7, 1002000)->expires_ms = 1009000;
    cr_assert_eq(due(1008000), 0);
    cr_assert_eq(due(1009000 + LEASE_SLOT_MS), 7);
}

Test(lease_table, a_checkpoint_may_be_due_before_the_expiry)
{
    add(7, 1900000);
    struct lease_entry *e = lease_table_find(table, 7);
    e->checkpoint_ms = 1003000;
    lease_table_schedule(table, e);
    cr_assert_eq(due(1003000 + LEASE_SLOT_MS), 7);
    e->checkpoint_ms = UINT64_MAX;
    lease_table_schedule(table, e);
    cr_assert_eq(due(1899000), 0);
    cr_assert_eq(due(1900000 + LEASE_SLOT_MS), 7);
}

Test(lease_table, steps_are_bounded)
{
    for (int64_t id = 1; id <= 100; id++)
        add(id, 1002000)->expires_ms = 1090000;
    uint32_t steps = 60;
    cr_assert_null(lease_table_due(table, 1005000, &steps));
    cr_assert_eq(steps, 0);
    cr_assert_leq(lease_table_next_ms(table), 1005000, "there are more entries to scan");
    steps = 60;
    cr_assert_null(lease_table_due(table, 1005000, &steps));
    cr_assert_eq(steps, 20);
}

/* Checks short and long TTLs, renewals, revokes and clock jumps against a plain list. */
Test(lease_table, agrees_with_a_plain_list)
{
    enum { IDS = 300 };
    uint64_t expires_ms[IDS] = { 0 };
    struct prng p = prng_seeded(3);
    uint64_t now_ms = 1000000;
    for (int round = 0; round < 20000; round++) {
        uint64_t i = prng_below(&p, IDS);
        struct lease_entry *e = lease_table_find(table, (int64_t)i + 1);
        cr_assert_eq(e != NULL, expires_ms[i] > 0);
        uint64_t ttl_ms = 1 + prng_below(&p, prng_below(&p, 10) == 0 ? 5000000 : 20000);
        if (!e) {
            expires_ms[i] = now_ms + ttl_ms;
            add((int64_t)i + 1, expires_ms[i]);
        } else if (prng_below(&p, 4) == 0) {
            lease_table_remove(table, e);
            expires_ms[i] = 0;
        } else if (now_ms + ttl_ms > e->expires_ms) {
            e->expires_ms = expires_ms[i] = now_ms + ttl_ms;
        }
        now_ms += prng_below(&p, prng_below(&p, 2000) == 0 ? 2000000 : 60);
        int64_t id;
        while ((id = due(now_ms)) != 0) {
            cr_assert(expires_ms[id - 1] > 0 && expires_ms[id - 1] <= now_ms, "never early");
            lease_table_remove(table, lease_table_find(table, id));
            expires_ms[id - 1] = 0;
        }
        uint64_t next_ms = lease_table_next_ms(table);
        for (int k = 0; k < IDS; k++) {
            if (expires_ms[k] == 0)
                continue;
            cr_assert(expires_ms[k] + LEASE_SLOT_MS > now_ms, "always");
            cr_assert(expires_ms[k] + LEASE_SLOT_MS >= next_ms, "the next wakeup is not late");
        }
    }
}

Test(lease_table, a_queue_serves_urgent_leases_first_and_the_rest_in_order)
{
    for (int64_t id = 1; id <= 4; id++)
        lease_queue_push(&table->expired, add(id, 1002000), id == 4);
    lease_table_remove(table, lease_table_find(table, 2));
    cr_assert_eq(due(1009000), 0, "queued leases have left the ring");
    const int64_t order[] = { 4, 1, 3 };
    for (size_t i = 0; i < sizeof order / sizeof order[0]; i++)
        cr_assert_eq(lease_queue_pop(&table->expired)->id, order[i]);
    cr_assert_null(lease_queue_pop(&table->expired));
}

#include "state/keyspace/growth.h"

#include <criterion/criterion.h>
#include <stdio.h>

#include "tests/support/machine_rig.h"

constexpr uint64_t QUOTA_BYTES = 1 << 20;
constexpr int PUTS_PER_QUOTA = 5000; /* about 200 bytes each */

static struct machine_rig rig;
static struct growth *growth;

static void setup(void)
{
    machine_rig_init(&rig);
    growth = keyspace_growth(rig.keyspace);
    growth->quota_bytes = QUOTA_BYTES;
}

static void done(void)
{
    machine_rig_done(&rig);
}

TestSuite(growth, .init = setup, .fini = done);

/* A negative number is left out. */
static void put(const char *stem, int number)
{
    char key[64], value[121] = {};
    snprintf(key, sizeof key, "%s%.0d", stem, number + 1);
    arena_reset(&rig.arena);
    memset(value, 'v', sizeof value - 1);
    cr_assert_eq(machine_rig_put(&rig, make_put(&rig.arena, key, value)), ETCD_OK);
}

static void expect_culprit(const char *prefix)
{
    struct slice found = growth_summarise(growth, keyspace_quotas(rig.keyspace)).prefix;
    cr_assert(slice_is_text(found, prefix), "\"%.*s\"", (int)found.size, (const char *)found.data);
}

static void compact_and_sweep(void)
{
    static struct growth_sweep sweep;
    struct keyspace_read read;
    cr_assert_eq(machine_rig_compact(&rig, machine_state(rig.machine)->revision), ETCD_OK);
    growth_sweep_begin(&sweep, growth);
    cr_assert_eq(keyspace_read_begin(rig.keyspace, nullptr, &read), KEYSPACE_READ_OK);
    cr_assert_eq(growth_sweep_run(&sweep, &read), KV_OK);
    kv_view_close(read.view);
    growth_sweep_end(&sweep, growth);
}

Test(growth, a_flood_stands_out_in_a_store_that_was_nearly_full)
{
    for (int i = 0; i < PUTS_PER_QUOTA; i++)
        put(i < PUTS_PER_QUOTA * 93 / 100 ? "/registry/secrets/old/s" : "/registry/pods/ci/job-",
            i);
    expect_culprit("/registry/pods/ci/");
}

Test(growth, history_counts)
{
    for (int i = 0; i < PUTS_PER_QUOTA; i++)
        i % 5 == 0 ? put("/registry/pods/p", i) : put("/registry/reports/one", -1);
    expect_culprit("/registry/reports/one");
}

Test(growth, a_slow_leak_stands_out_against_churn_that_is_compacted)
{
    for (int i = 0; i < 4 * PUTS_PER_QUOTA; i++) {
        i % 4 == 0 ? put("/registry/pods/leak/p", i) : put("/registry/leases/node-", i % 10);
        if (i % 200 == 50)
            compact_and_sweep();
    }
    expect_culprit("/registry/pods/leak/");
}

Test(growth, data_that_has_stopped_growing_is_not_blamed)
{
    static const char *const stems[] = { "a/", "b/", "c/", "d/" };
    for (int i = 0; i < PUTS_PER_QUOTA; i++)
        put(i < PUTS_PER_QUOTA * 93 / 100 ? "old/" : stems[i % 4], i);
    expect_culprit("");
}

Test(growth, a_last_burst_elsewhere_does_not_hide_the_culprit)
{
    for (int i = 0; i < PUTS_PER_QUOTA; i++)
        put(i < PUTS_PER_QUOTA * 975 / 1000 ? "reports/" : "shop/", i);
    expect_culprit("reports/");
}

Test(growth, a_few_writes_prove_nothing)
{
    for (int i = 0; i < 10; i++)
        put("a/", i);
    expect_culprit("");
}

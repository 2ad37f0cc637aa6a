#include "server/quota/meter.h"

#include <criterion/criterion.h>
#include <stdio.h>

#include "proto/pb_value.h"
#include "tests/support/machine_rig.h"

constexpr size_t KEYS = 300;
constexpr int64_t KEY_BYTES = 5;

static struct machine_rig rig;
static struct prng rng;
static int64_t sizes[KEYS]; /* of key and value; 0: absent */

static void change_any(void)
{
    char key[16], value[32] = {};
    size_t i = prng_below(&rng, KEYS), bytes = prng_below(&rng, sizeof value);
    int64_t deleted;
    snprintf(key, sizeof key, "t/%03zu", i);
    memset(value, 'v', bytes);
    arena_reset(&rig.arena);
    sizes[i] = bytes % 3 == 0 ? 0 : KEY_BYTES + (int64_t)bytes;
    cr_assert_eq(sizes[i]
                     ? machine_rig_put(&rig, make_put(&rig.arena, key, value))
                     : machine_rig_delete(&rig, make_delete(&rig.arena, key, nullptr), &deleted),
                 ETCD_OK);
}

static void limit(uint64_t keys_max)
{
    Holdfastpb__QuotaSetRequest r = HOLDFASTPB__QUOTA_SET_REQUEST__INIT;
    r.prefix = make_bytes("t/");
    r.keys_max = keys_max;
    cr_assert_eq(machine_rig_apply(&rig, &PB_COMMAND(QUOTA_SET, quota_set, &r), nullptr),
                 MACHINE_OK);
}

/* One step fails, and during another the quota is removed and set again. */
static void step(struct meter *m, struct quotas *quotas, int number)
{
    struct keyspace_read read;
    meter_begin(m, quotas, 7);
    cr_assert_eq(keyspace_read_begin(rig.keyspace, nullptr, &read), KEYSPACE_READ_OK);
    for (int i = 0; i < 20; i++)
        change_any();
    if (number == 9) {
        limit(0);
        limit(1);
    }
    cr_assert_eq(meter_run(m, &read), KV_OK);
    kv_view_close(read.view);
    meter_end(m, quotas, number == 4);
    change_any();
    if (number % 8 == 0) {
        cr_assert_eq(machine_rig_compact(&rig, machine_state(rig.machine)->revision), ETCD_OK);
        machine_rig_flush(&rig);
    }
}

Test(meter, is_exact_although_keys_change_during_the_scan)
{
    struct meter m = {};
    struct quota_usage expected = {};
    machine_rig_init(&rig);
    rng = prng_seeded(1);
    cr_assert_eq(machine_rig_put(&rig, make_put(&rig.arena, "t", "before")), ETCD_OK);
    cr_assert_eq(machine_rig_put(&rig, make_put(&rig.arena, "t0", "after")), ETCD_OK);
    for (size_t i = 0; i < 2 * KEYS; i++)
        change_any();
    limit(1);
    struct quotas *quotas = keyspace_quotas(rig.keyspace);
    int steps = 0;
    while (meter_has_work(quotas))
        step(&m, quotas, steps++);
    for (size_t i = 0; i < KEYS; i++) {
        expected.keys += sizes[i] > 0;
        expected.bytes += sizes[i];
    }
    cr_assert_gt(steps, 20);
    cr_assert_eq(quotas->items[0].meter.usage.keys, expected.keys);
    cr_assert_eq(quotas->items[0].meter.usage.bytes, expected.bytes);
    meter_done(&m);
    machine_rig_done(&rig);
}

#include "server/node/replica/read_pin.h"

#include <criterion/criterion.h>

#include "tests/support/machine_rig.h"

enum { PINNED = 3, COMPACTED = 5, MIB = 1 << 20 };

static struct machine_rig rig;
static struct read_pins pins;
static struct read_pin pin;
static struct export_space space = { .used_bytes = 20 * MIB,
                                     .quota_bytes = 100 * MIB,
                                     .disk_space_bytes = UINT64_MAX,
                                     .compact_revision = COMPACTED };

static void setup(void)
{
    machine_rig_init(&rig);
    list_init(&pins.held);
    read_pins_set_store(&pins, rig.store.store);
    for (int i = 1; i < COMPACTED; i++)
        cr_assert_eq(machine_rig_put(&rig, make_put(&rig.arena, "k", "v")), ETCD_OK);
    read_pin_take(&pins, &pin, PINNED, 0);
    cr_assert_eq(machine_rig_compact(&rig, COMPACTED), ETCD_OK);
    machine_rig_flush(&rig);
    read_pins_check(&pins, &space, 0);
}

static void done(void)
{
    machine_rig_done(&rig);
}

TestSuite(read_pin, .init = setup, .fini = done);

static bool holds_at(uint64_t now_ms)
{
    read_pins_check(&pins, &space, now_ms);
    bool holds = pin.revision != 0;
    cr_assert_eq(pins.revoked, !holds);
    cr_assert_eq(store_published(rig.store.store)->compacted_revision, PINNED);
    cr_assert_eq(store_may_compact(rig.store.store, COMPACTED), !holds);
    return holds;
}

Test(read_pin, lasts_for_a_limited_time)
{
    cr_assert(holds_at(READ_PIN_MS - 1));
    cr_assert_not(holds_at(READ_PIN_MS));
}

Test(read_pin, yields_sooner_to_a_request)
{
    space.is_awaited = true;
    cr_assert(holds_at(READ_PIN_AWAITED_MS - 1));
    cr_assert_not(holds_at(READ_PIN_AWAITED_MS));
}

Test(read_pin, may_take_half_of_the_free_space)
{
    space.used_bytes = 60 * MIB;
    cr_assert(holds_at(0));
    space.used_bytes++;
    cr_assert_not(holds_at(0));
}

Test(read_pin, survives_a_snapshot_only_if_that_has_its_revision)
{
    struct read_pin later = { 0 };
    read_pin_take(&pins, &later, COMPACTED, COMPACTED);
    read_pins_set_store(&pins, rig.store.store);
    cr_assert_not(holds_at(0));
    cr_assert_eq(later.revision, COMPACTED);
}

Test(read_pin, does_not_revive_a_compacted_revision)
{
    read_pin_take(&pins, &pin, PINNED, COMPACTED);
    cr_assert_eq(pin.revision, 0);
}

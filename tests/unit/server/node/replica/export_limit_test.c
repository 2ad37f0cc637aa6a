#include "server/node/replica/export_limit.h"

#include <criterion/criterion.h>

#define MIB(n) ((uint64_t)(n) << 20)

static struct export_limit limit;
static struct export_space space;

static void begin(uint64_t used, uint64_t quota, uint64_t disk_space)
{
    space.used_bytes = used;
    space.quota_bytes = quota;
    space.disk_space_bytes = disk_space;
    export_limit_begin(&limit, &space);
}

static enum export_pressure at(uint64_t used)
{
    space.used_bytes = used;
    return export_limit_check(&limit, &space);
}

Test(export_limit, allows_half_of_the_space_below_the_quota_or_on_the_disk)
{
    begin(MIB(200), MIB(1000), UINT64_MAX);
    cr_assert_eq(at(MIB(600)), EXPORT_PRESSURE_NONE);
    cr_assert_eq(at(MIB(601)), EXPORT_PRESSURE_SPACE);
    begin(MIB(200), 0, MIB(100));
    cr_assert_eq(at(MIB(250)), EXPORT_PRESSURE_NONE);
    cr_assert_eq(at(MIB(251)), EXPORT_PRESSURE_SPACE);
    begin(MIB(200), 0, UINT64_MAX);
    cr_assert_eq(at(MIB(1000000)), EXPORT_PRESSURE_NONE);
}

Test(export_limit, does_not_rise_until_compaction_has_caught_up)
{
    begin(MIB(200), MIB(1000), UINT64_MAX);
    space.compact_revision = 9;
    cr_assert_eq(at(MIB(590)), EXPORT_PRESSURE_NONE);
    begin(MIB(590), MIB(1000), UINT64_MAX);
    cr_assert_eq(at(MIB(601)), EXPORT_PRESSURE_SPACE);
    space.compacted_revision = 9;
    begin(MIB(590), MIB(1000), UINT64_MAX);
    cr_assert_eq(at(MIB(601)), EXPORT_PRESSURE_NONE);
}

Test(export_limit, a_full_store_is_exported_unless_compaction_waits)
{
    begin(MIB(950), MIB(1000), UINT64_MAX);
    cr_assert_eq(at(MIB(950)), EXPORT_PRESSURE_NONE);
    space.compact_revision = 9;
    cr_assert_eq(at(MIB(950)), EXPORT_PRESSURE_SPACE);
}

Test(export_limit, a_store_that_grows_in_its_margin_is_exported_unless_compaction_waits)
{
    space.has_alarm = true;
    begin(MIB(1000), MIB(1000), UINT64_MAX);
    cr_assert_eq(at(MIB(1050)), EXPORT_PRESSURE_NONE);
    space.compact_revision = 9;
    cr_assert_eq(at(MIB(1050)), EXPORT_PRESSURE_SPACE);
}

Test(export_limit, yields_to_requests_alarms_and_a_low_disk)
{
    begin(MIB(200), MIB(1000), MIB(1000));
    space.is_awaited = true;
    cr_assert_eq(at(MIB(200)), EXPORT_PRESSURE_NONE);
    space.compact_revision = 9;
    cr_assert_eq(at(MIB(200)), EXPORT_PRESSURE_REQUEST);
    space.has_alarm = true;
    cr_assert_eq(at(MIB(200)), EXPORT_PRESSURE_SPACE);
    space.has_alarm = false;
    space.disk_space_bytes = 0;
    cr_assert_eq(at(MIB(200)), EXPORT_PRESSURE_SPACE);
}

/* Tests what the leader concludes from its scans of the repository. */
#include <criterion/criterion.h>

#include "server/archiver/internal.h"

static const struct scan_target expected = { .slot = { .index = 30, .base_index = 10 } };
static struct observed_state observed;

/* Records the result of one scan. Entry i has a timestamp of i seconds. */
static void scan(uint64_t base_index, uint64_t index, bool is_complete)
{
    const struct scan_result found = {
        .has_timeline = true,
        .is_complete = is_complete,
        .has_base = base_index > 0,
        .base = { .pos.index = base_index, .wall_ms = base_index * 1000 },
        .last = { .last.index = index, .wall_max_ms = index * 1000 },
    };
    observed_update(&observed, &expected, &found);
}

Test(scan, a_rolled_back_log_is_incomplete_until_it_is_uploaded_again)
{
    scan(10, 20, true);
    cr_assert_eq(observed.until_ms, 20000);
    cr_assert(observed_is_incomplete(&observed, 29));
    cr_assert_not(observed_is_incomplete(&observed, 30));
}

Test(scan, a_gap_is_reported_until_there_is_a_newer_base_backup)
{
    scan(10, 30, false);
    scan(10, 30, true); /* a scan covers only new objects */
    cr_assert(observed_is_incomplete(&observed, 30));
    cr_assert_eq(observed.until_ms, 10000);
    scan(28, 30, true);
    cr_assert_not(observed_is_incomplete(&observed, 30));
    cr_assert_eq(observed.until_ms, 30000);
    scan(0, 30, true);
    cr_assert(observed_is_incomplete(&observed, 30));
    cr_assert_eq(observed.until_ms, 0);
}

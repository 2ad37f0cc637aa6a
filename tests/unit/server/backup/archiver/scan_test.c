/* What a leader makes of its looks at the repository. */
#include <criterion/criterion.h>

#include "server/backup/archiver/internal.h"

static const struct scan_target expected = { .slot = { .index = 30, .base_index = 10 } };
static struct observed_state observed;

/* Entry i is of second i. */
static void look(uint64_t base_index, uint64_t index, bool has_all)
{
    const struct scan_result found = {
        .has_timeline = true,
        .has_all = has_all,
        .has_base = base_index > 0,
        .base = { .pos.index = base_index, .wall_ms = base_index * 1000 },
        .last = { .last.index = index, .wall_max_ms = index * 1000 },
    };
    observed_update(&observed, &expected, &found);
}

Test(find, a_log_that_was_set_back_lacks_until_it_is_put_again)
{
    look(10, 20, true);
    cr_assert_eq(observed.until_ms, 20000);
    cr_assert(observed_is_incomplete(&observed, 29));
    cr_assert_not(observed_is_incomplete(&observed, 30));
}

Test(find, a_gap_counts_until_there_is_a_newer_state)
{
    look(10, 30, false);
    look(10, 30, true); /* it looks only at what is new */
    cr_assert(observed_is_incomplete(&observed, 30));
    cr_assert_eq(observed.until_ms, 10000);
    look(28, 30, true);
    cr_assert_not(observed_is_incomplete(&observed, 30));
    cr_assert_eq(observed.until_ms, 30000);
    look(0, 30, true);
    cr_assert(observed_is_incomplete(&observed, 30));
    cr_assert_eq(observed.until_ms, 0);
}

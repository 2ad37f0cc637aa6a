#include "backup/format/marker.h"

#include <criterion/criterion.h>

#include "tests/support/archive_rig.h"

static struct archive_rig rig;
static struct error error;

static void setup(void)
{
    archive_rig_begin(&rig);
}

static void teardown(void)
{
    archive_rig_end(&rig);
}

TestSuite(marker, .init = setup, .fini = teardown);

Test(marker, is_found_once_it_was_put)
{
    bool is_found = true;
    cr_assert(marker_find(rig.repository, &is_found, &error) && !is_found);
    for (int i = 0; i < 2; i++) {
        cr_assert(marker_put(rig.repository, &error), "%s", error.message);
        cr_assert(marker_find(rig.repository, &is_found, &error) && is_found);
    }
}

Test(marker, a_failure_is_not_an_answer)
{
    bool is_found;
    repository_cancel(rig.repository);
    cr_assert_not(marker_find(rig.repository, &is_found, &error));
}

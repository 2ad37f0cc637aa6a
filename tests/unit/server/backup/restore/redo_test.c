/* Tests what a recovery plan reports about the archive's recovery window. */
#include "server/backup/restore/redo.h"

#include <criterion/criterion.h>
#include <stdio.h>

#include "tests/support/archive_rig.h"

static struct archive_rig rig;

/* Creates base backups at 1, 4 and 7 s (revisions 10, 40 and 70). The log ends at 8 s. */
static void setup(void)
{
    archive_rig_begin(&rig);
    for (uint64_t second = 1; second <= 8; second++) {
        archive_rig_log(&rig, 10, second * 1000);
        if (second % 3 == 1)
            archive_rig_base(&rig, second * 1000);
    }
}

static void teardown(void)
{
    archive_rig_end(&rig);
}

TestSuite(redo, .init = setup, .fini = teardown);

static void on_warning(void *owner, const char *text)
{
    error_set(owner, "warning: %s", text);
}

static const char *message_for(uint64_t wall_ms)
{
    static struct error report;
    struct catalog catalog;
    struct plan plan;
    error_clear(&report);
    archive_rig_catalog(&rig, &catalog);
    if (plan_make(&catalog,
                  &(struct recovery_target){ .kind = RECOVERY_TARGET_TIME, .wall_ms = wall_ms },
                  &plan, &report))
        plan_warn(&catalog, &plan, on_warning, &report);
    catalog_done(&catalog);
    return report.message;
}

Test(redo, a_time_after_the_end_of_the_log_gets_a_warning)
{
    cr_assert_str_empty(message_for(2000));
    cr_assert_str_empty(message_for(8000));
    cr_assert(strstr(message_for(8001), "warning: the archive ends before this time"));
    cr_assert(strstr(message_for(8001), "00:00:08.000Z, revisions 10 to 80. "));
}

/* At first the log right after the oldest base backup is kept, as it would be for a restore
 * point. */
Test(redo, the_window_starts_after_the_pruned_segments)
{
    static const uint64_t removed[] = { 21, 31, 11, 1 };
    for (size_t i = 0; i < sizeof removed / sizeof removed[0]; i++) {
        cr_assert_eq(
            repository_remove(rig.repository, path_segment(&rig.timeline, removed[i]).text),
            REPOSITORY_OK);
        cr_assert(strstr(message_for(500), "revisions 40 to 80, and only isolated"), "%s",
                  message_for(500));
        cr_assert(strstr(message_for(3000), "warning: the archive may not cover this time"));
        cr_assert_str_empty(message_for(5000));
    }
}

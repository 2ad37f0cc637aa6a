/* Tests what a recovery plan reports about what the archive spans. */
#include "backup/restore/redo.h"

#include <criterion/criterion.h>
#include <stdio.h>

#include "backup/restore/recovery.h"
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
    cr_assert(strstr(message_for(8001), "00:00:08.000Z, revisions 10 to 80 "));
}

Test(redo, a_time_before_the_first_base_backup_is_refused)
{
    cr_assert(strstr(message_for(500), "outside the archive: it spans "), "%s", message_for(500));
}

Test(redo, a_fenced_state_does_not_pass_for_the_latest_one)
{
    const struct recovery_target latest = { .kind = RECOVERY_TARGET_LATEST };
    const struct recovery_target named = { .kind = RECOVERY_TARGET_REVISION, .revision = 80 };
    const struct succession fenced = { .fence.index = 80 };
    struct catalog catalog;
    struct error error;
    archive_rig_catalog(&rig, &catalog);
    cr_assert(recovery_check_fence(&catalog, &latest, &(struct succession){ 0 }, &error));
    cr_assert(recovery_check_fence(&catalog, &named, &fenced, &error));
    cr_assert_not(recovery_check_fence(&catalog, &latest, &fenced, &error));
    catalog_done(&catalog);
    cr_assert(catalog_open(&catalog, rig.repository, "", "1", &error), "%s", error.message);
    cr_assert(recovery_check_fence(&catalog, &latest, &fenced, &error));
    catalog_done(&catalog);
}

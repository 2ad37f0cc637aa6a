/* Tests checks against a repository that is encrypted, belongs to another cluster, or has lost
 * records. */
#include <criterion/criterion.h>

#include "server/archiver/internal.h"
#include "tests/support/archive_rig.h"

static struct archive_rig rig;
static struct timeline_id unsigned_timeline;

/* Keys were turned on after timeline 1. The handle ends up without them. */
static void setup(void)
{
    struct backup_keys keys = { .can_sign = true };
    archive_rig_begin(&rig);
    unsigned_timeline = rig.timeline;
    repository_keys_set(rig.repository, &keys);
    archive_rig_fork(&rig, (struct timeline_record){ .epoch = 1 });
    repository_keys_set(rig.repository, NULL);
}

static void teardown(void)
{
    archive_rig_end(&rig);
}

TestSuite(chain_check, .init = setup, .fini = teardown);

static void expect_no_record(struct chain_check *c, enum chain_verdict verdict)
{
    struct heartbeat heartbeat = { 0 };
    struct timeline_head head;
    struct error error;
    c->view.decides = true;
    c->next.record.id.cluster_id = ARCHIVE_RIG_CLUSTER;
    cr_assert(chain_check_run(c, &heartbeat, rig.repository, &error), "%s", error.message);
    cr_assert_eq(c->verdict, verdict);
    cr_assert_not(c->has_appended);
    cr_assert(strstr(c->keys_error.message, "--backup-keys"));
    cr_assert(timelines_head(rig.repository, ARCHIVE_RIG_CLUSTER, &head, &error));
    cr_assert_eq(head.number_max, 2);
}

Test(chain_check, a_restore_without_keys_appends_no_record)
{
    struct chain_check c = { .view = { .own = { .lineage = { ARCHIVE_RIG_HISTORY, 2, 2, 1 },
                                                .reason = EPOCH_RESTORE },
                                       .supersedes = 2 } };
    expect_no_record(&c, CHAIN_START);
}

Test(chain_check, a_leader_without_keys_is_fenced_but_saves_no_writes)
{
    struct chain_check c = { .view = { .own.lineage = { ARCHIVE_RIG_HISTORY, 0, 1, 0 },
                                       .has_timeline = true },
                             .saves_writes = true };
    expect_no_record(&c, CHAIN_SUPERSEDED);
}

Test(chain_check, only_an_unsigned_timeline_is_continued_without_keys)
{
    struct repository_job job = { .repository = rig.repository };
    const struct scan_target target = { .last_index = 0 };
    struct scan_result found;
    cr_assert(scan_timeline(&job, &unsigned_timeline, &target, &found) && found.has_timeline);
    cr_assert_not(scan_timeline(&job, &rig.timeline, &target, &found));
    cr_assert(strstr(job.error.message, "--backup-keys"), "%s", job.error.message);
}

static enum chain_verdict check(struct chain_check *c)
{
    struct error error;
    c->view.decides = c->seeks_lost = true;
    c->next.record.id.cluster_id = ARCHIVE_RIG_CLUSTER;
    cr_assert(chain_check_run(c, &(struct heartbeat){ 0 }, rig.repository, &error), "%s",
              error.message);
    return c->verdict;
}

static void records_expire(void)
{
    for (uint32_t number = 1; number <= 2; number++)
        cr_assert_eq(
            repository_remove(rig.repository, path_record(ARCHIVE_RIG_CLUSTER, number).text),
            REPOSITORY_OK);
}

Test(chain_check, an_unrelated_archive_needs_no_keys)
{
    struct chain_check c = { .view = { .own.lineage = { 7, 0, 0, 1 }, .has_writes = true } };
    cr_assert_eq(check(&c), CHAIN_UNRELATED);
    cr_assert_not(error_is_set(&c.keys_error), "that would suspend the cluster");
}

Test(chain_check, a_later_timeline_without_records_fences_any_cluster_that_has_archived)
{
    struct chain_check parent = { .view.own.lineage = { ARCHIVE_RIG_HISTORY, 0, 1, 0 } };
    struct chain_check other = { .view.own.lineage = { 7, 0, 1, 0 } };
    struct chain_check newcomer = { .view = { .own.lineage = { 7, 0, 0, 1 }, .has_writes = true } };
    archive_rig_log(&rig, 3, 1);
    records_expire();
    cr_assert_eq(check(&parent), CHAIN_SUPERSEDED);
    cr_assert_eq(check(&other), CHAIN_SUPERSEDED, "its own files may have expired too");
    cr_assert_eq(check(&newcomer), CHAIN_UNRELATED);
}

Test(chain_check, a_heartbeat_does_not_make_an_unrelated_repository_the_clusters_own)
{
    struct chain_check c = { .view = { .own.lineage = { 7, 0, 1, 0 }, .has_timeline = true },
                             .beats = true };
    struct timeline_record own = { .id.cluster_id = ARCHIVE_RIG_CLUSTER, .history = 7 };
    timeline_name(&own, 1, 0);
    c.view.timeline = timeline_id_text(&own.id);
    cr_assert_eq(check(&c), CHAIN_UNRELATED);
    cr_assert(c.beats);
}

Test(chain_check, a_mount_point_that_has_received_an_upload_gets_no_record)
{
    struct chain_check c = {
        .view = { .own.lineage = { ARCHIVE_RIG_HISTORY, 1, 2, 0 },
                  .timeline = timeline_id_text(&rig.timeline),
                  .has_timeline = true },
        .kept = { .id = rig.timeline, .number = 2, .history = ARCHIVE_RIG_HISTORY, .epoch = 1 },
        .beats = true
    };
    records_expire();
    rig.index = 3;
    archive_rig_base(&rig, 1);
    cr_assert_eq(check(&c), CHAIN_UNKNOWN);
    archive_rig_log(&rig, 3, 1);
    cr_assert_eq(check(&c), CHAIN_CURRENT);
}

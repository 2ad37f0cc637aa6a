/* Tests when a standby concludes that its repository is silent. */
#include "server/standby/silence.h"

#include <criterion/criterion.h>

#include "tests/support/archive_rig.h"

static struct archive_rig rig;
static struct heartbeat heartbeat = { .timeout_ms = 1000 };
static struct silence silence;

static void beat(void)
{
    struct error error;
    cr_assert(heartbeat_put(rig.repository, &rig.timeline, &heartbeat, &error));
}

/* Returns the duration of the silence after a poll that takes no time. */
static uint64_t poll_at(uint64_t now_ms)
{
    silence_read_prepare(&silence, true, now_ms);
    silence_read(&silence, rig.repository, &rig.timeline);
    silence_read_done(&silence, now_ms, now_ms);
    return silence_duration_ms(&silence, now_ms);
}

static void setup(void)
{
    archive_rig_begin(&rig);
    beat();
    cr_assert_eq(poll_at(5000), 0);
}

static void teardown(void)
{
    archive_rig_end(&rig);
}

TestSuite(silence, .init = setup, .fini = teardown);

Test(silence, lasts_from_the_last_new_heartbeat_to_the_next)
{
    beat();
    cr_assert_eq(poll_at(6000), 0);
    cr_assert_eq(poll_at(6999), 0);
    cr_assert_not(silence.read.has_run, "one read per timeout");
    cr_assert_eq(poll_at(7000), 1000);
    cr_assert_eq(poll_at(7500), 1500);
    beat();
    cr_assert_eq(poll_at(8000), 0);
}

Test(silence, a_segment_counts_as_a_write)
{
    silence_on_write(&silence, 5500);
    cr_assert_eq(poll_at(6000), 0);
    cr_assert_eq(poll_at(7000), 1500);
}

Test(silence, a_failed_read_is_no_evidence)
{
    cr_assert_eq(repository_put(rig.repository, path_numbered(&rig.timeline, "heartbeats", 1).text,
                                REPOSITORY_REPLACE, slice_of_text("junk")),
                 REPOSITORY_OK);
    cr_assert_eq(poll_at(9000), 0);
    cr_assert(silence.is_failing);
}

Test(silence, a_new_heartbeat_shows_life_only_after_the_previous_read)
{
    beat();
    poll_at(9000);
    cr_assert_eq(silence.alive_ms, 5000);
}

Test(silence, a_backfill_is_no_sign_of_life)
{
    silence_on_segment(&silence, 5400, 5500);
    cr_assert_lt(silence.alive_ms, 5000);
    silence_on_segment(&silence, 5600, 5700);
    cr_assert_geq(silence.alive_ms, 5000);
}

Test(silence, the_cluster_gets_time_to_write_after_an_outage_of_the_repository)
{
    silence_on_failure(&silence, 6900);
    cr_assert_eq(poll_at(7000), 2000);
    cr_assert_not(silence_is_conclusive(&silence));
    poll_at(8000);
    cr_assert(silence_is_conclusive(&silence));
}

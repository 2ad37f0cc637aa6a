#include "server/backup/archiver/anomaly.h"

#include <criterion/criterion.h>
#include <stdio.h>
#include <stdlib.h>

#include "server/backup/format/restore_point.h"
#include "storage/snapshot/format.h"
#include "tests/support/archive_rig.h"

enum { KEYS = 40, ROWS_BYTES = 64 << 10 };

static struct archive_rig rig;
static struct anomaly anomaly;
static struct error error;

static void setup(void)
{
    archive_rig_begin(&rig);
}

static void teardown(void)
{
    anomaly_done(&anomaly);
    archive_rig_end(&rig);
}

TestSuite(anomaly, .init = setup, .fini = teardown);

static size_t row_write(uint8_t *to, int number, bool is_deletion)
{
    char key[32];
    int key_bytes = snprintf(key, sizeof key, "app/%d", number);
    size_t value_bytes = is_deletion ? 0 : 100;
    const struct kv_record record = { .key = slice_of(key, (size_t)key_bytes),
                                      .value = slice_of(NULL, value_bytes),
                                      .mod.main = 10 + number + (is_deletion ? KEYS : 0),
                                      .create_revision = is_deletion ? 0 : 10 + number,
                                      .version = !is_deletion,
                                      .tombstone = is_deletion };
    snapshot_row_encode(to, &record);
    memcpy(to + SNAPSHOT_ROW_HEADER_BYTES, key, (size_t)key_bytes);
    memset(to + SNAPSHOT_ROW_HEADER_BYTES + key_bytes, 'x', value_bytes);
    return SNAPSHOT_ROW_HEADER_BYTES + (size_t)key_bytes + value_bytes;
}

static size_t chunk_write(uint8_t *to, uint64_t seq, const uint8_t *rows, size_t size)
{
    struct snapshot_chunk_header header = { .seq = seq,
                                            .flags = seq == 0 ? SNAPSHOT_FIRST : SNAPSHOT_LAST,
                                            .meta_bytes = seq == 0,
                                            .row_bytes = (uint32_t)size,
                                            .row_bytes_total = ROWS_BYTES };
    memset(to, 0, SNAPSHOT_HEADER_BYTES + 1);
    memcpy(to + SNAPSHOT_HEADER_BYTES + header.meta_bytes, rows, size);
    snapshot_chunk_finish(to, &header, 0);
    return SNAPSHOT_HEADER_BYTES + header.meta_bytes + size;
}

/* Uploads a base backup in two chunks, with one row split across them. The first `deleted` keys are
 * tombstoned. */
static void base_put(int deleted)
{
    static uint8_t rows[ROWS_BYTES], chunks[2 * ROWS_BYTES];
    size_t size = 0;
    for (int i = 0; i < KEYS; i++)
        size += row_write(rows + size, i, false);
    for (int i = 0; i < deleted; i++)
        size += row_write(rows + size, i, true);
    size_t first = chunk_write(chunks, 0, rows, size / 2 + 3);
    size_t second = chunk_write(chunks + first, 1, rows + size / 2 + 3, size - size / 2 - 3);
    archive_rig_log(&rig, 10, 1000);
    const struct base base = { .timeline = rig.timeline,
                               .pos.index = rig.index,
                               .revision = (int64_t)rig.index,
                               .wall_ms = 7000 };
    anomaly_begin(&anomaly);
    anomaly_read(&anomaly, slice_of(chunks, first + second));
    cr_assert_not_null(anomaly.profile);
    if (anomaly_end(&anomaly, rig.repository, &base, &error))
        archive_rig_base(&rig, 7000);
}

Test(anomaly, creates_a_restore_point_before_a_mass_deletion)
{
    struct restore_point *restore_points;
    size_t count;
    struct error cause = { 0 };
    base_put(0);
    base_put(3);
    cr_assert_eq(anomaly.finding.verdict, PROFILE_NORMAL);
    base_put(KEYS - 1);
    cr_assert_eq(anomaly.finding.verdict, PROFILE_DELETED);
    cr_assert_eq(anomaly.restore_point_revision, 20);
    cr_assert_eq(
        restore_points_read(rig.repository, &rig.timeline, &restore_points, &count, &cause),
        FETCH_OK, "%s", cause.message);
    cr_assert_eq(count, 1);
    cr_assert_str_eq(restore_points[0].name, "before-30");
    cr_assert_eq(restore_points[0].revision, 20);
    cr_assert_not_null(strstr(restore_points[0].reason, "were deleted"), "%s",
                       restore_points[0].reason);
    free(restore_points);
}

Test(anomaly, a_later_alarm_does_not_hide_an_earlier_one)
{
    struct anomaly_alarm alarm;
    struct error cause = { 0 };
    for (int i = 0; i < 2; i++) {
        base_put(0);
        base_put(KEYS);
    }
    cr_assert(anomaly_alarm_find(rig.repository, &rig.timeline, &alarm, &cause), "%s",
              cause.message);
    cr_assert_eq(alarm.count, 2);
    cr_assert_eq(alarm.revision, 40);
}

/* Members encrypt what they upload. They can still read the profile back, but others cannot. */
Test(anomaly, compares_against_an_encrypted_profile)
{
    struct backup_keys keys = { .can_sign = true, .recipient_count = 1 };
    struct age_identity recovery;
    cr_assert(signing_key_make(&keys.signing_key) && age_identity_make(&recovery));
    cr_assert(age_identity_recipient(&recovery, &keys.recipients[0]));
    repository_keys_set(rig.repository, &keys);
    base_put(0);
    base_put(KEYS);
    cr_assert_eq(anomaly.finding.verdict, PROFILE_DELETED);
    cr_assert(signing_key_make(&keys.signing_key)); /* another cluster's key */
    base_put(0);
    base_put(KEYS);
    cr_assert_eq(anomaly.finding.verdict, PROFILE_DELETED);
    cr_assert_eq(anomaly.restore_point_revision, 30);
}

Test(anomaly, only_a_recipient_can_read_the_reason_for_an_alarm)
{
    struct backup_keys keys = { .can_sign = true, .recipient_count = 1 };
    struct anomaly_alarm alarm;
    cr_assert(signing_key_make(&keys.signing_key) && age_identity_make(&keys.identities[0]));
    cr_assert(age_identity_recipient(&keys.identities[0], &keys.recipients[0]));
    repository_keys_set(rig.repository, &keys);
    base_put(0);
    base_put(KEYS);
    for (keys.identity_count = 0; keys.identity_count < 2; keys.identity_count++) {
        cr_assert(anomaly_alarm_find(rig.repository, &rig.timeline, &alarm, &error), "%s",
                  error.message);
        cr_assert_gt(alarm.revision, 0);
        cr_assert_eq(strstr(alarm.restore_point.reason, "prefix") != NULL, keys.identity_count > 0,
                     "%s", alarm.restore_point.reason);
    }
}

Test(anomaly, a_damaged_chunk_aborts_profiling)
{
    static const uint8_t chunk[100] = { 1, 2, 3 };
    anomaly_begin(&anomaly);
    anomaly_read(&anomaly, slice_of(chunk, sizeof chunk));
    cr_assert_null(anomaly.profile);
    cr_assert(anomaly_end(&anomaly, rig.repository,
                          &(struct base){ .timeline = rig.timeline, .pos.index = 1 }, &error));
    cr_assert_str_eq(archive_rig_names(&rig, "base"), "");
}

Test(anomaly, planted_files_do_not_suppress_an_alarm)
{
    struct anomaly_alarm alarm;
    const struct slice junk = slice_of_text("junk");
    base_put(0);
    cr_assert_eq(
        repository_create(rig.repository, path_base_file(&rig.timeline, 20, "profile").text, junk),
        REPOSITORY_OK);
    cr_assert_eq(repository_create(rig.repository,
                                   path_restore_point(&rig.timeline, "before-30").text, junk),
                 REPOSITORY_OK);
    base_put(0); /* abandoned */
    base_put(KEYS);
    cr_assert(anomaly_alarm_find(rig.repository, &rig.timeline, &alarm, &error), "%s",
              error.message);
    cr_assert_eq(alarm.restore_point.revision, 10);
}

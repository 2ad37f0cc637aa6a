#include "backup/format/demotion_record.h"

#include <criterion/criterion.h>

#include "tests/support/archive_rig.h"

enum { V = RAFT_VOTER, O = RAFT_VOTER_OUTGOING, L = RAFT_LEARNER };

static const struct raft_config_at three = { 0, { 3, { { 1, V }, { 2, V }, { 3, V } }, { 0 } } };
static struct demotion_records records;

static void add(uint64_t member_id, uint64_t term, uint64_t index, struct raft_config_at config)
{
    records.items[records.count++] = (struct demotion_record){ member_id, { term, index }, config };
}

static enum entry_fate fate(uint64_t term, uint64_t index)
{
    return demotion_records_fate(&records, (struct raft_pos){ term, index });
}

Test(demotion_record, a_deposed_leader_proves_nothing_and_loses_to_a_later_term)
{
    cr_assert_not(demotion_records_have_quorum(&records));
    add(1, 2, 20, three);
    cr_assert_not(demotion_records_have_quorum(&records));
    cr_assert_eq(fate(2, 20), ENTRY_FATE_IN_DOUBT);
    add(2, 3, 12, three);
    cr_assert(demotion_records_have_quorum(&records));
    cr_assert_eq(demotion_records_newest(&records)->member_id, 2);
    cr_assert_eq(fate(3, 12), ENTRY_FATE_IN_DOUBT, "member 3 may have it");
    add(3, 3, 11, three);
    cr_assert_eq(fate(3, 11), ENTRY_FATE_COMMITTED);
    cr_assert_eq(fate(3, 12), ENTRY_FATE_ABORTED);
}

Test(demotion_record, the_quorum_is_that_of_the_newest_configuration)
{
    const struct raft_config_at joint = {
        10, { 5, { { 1, V | O }, { 2, O }, { 3, V | O }, { 4, V }, { 5, L } }, { 0 } }
    };
    add(2, 2, 9, three);
    add(1, 2, 10, joint);
    add(5, 2, 10, joint);
    cr_assert_not(demotion_records_have_quorum(&records), "the new half has one vote of three");
    add(4, 2, 5, three);
    cr_assert(demotion_records_have_quorum(&records));
    add(3, 2, 5, three);
    cr_assert_eq(fate(2, 9), ENTRY_FATE_IN_DOUBT, "1 and 2 may have committed it");
}

Test(demotion_record, is_valid_only_under_its_own_name)
{
    struct archive_rig rig;
    struct error error;
    uint8_t *bytes;
    size_t size;
    const struct demotion_record record = { 2, { 3, 12 }, three };
    archive_rig_begin(&rig);
    for (int attempt = 0; attempt < 2; attempt++)
        cr_assert(demotion_record_put(rig.repository, &rig.timeline, &record, &error));
    cr_assert_eq(repository_get_whole(rig.repository,
                                      path_numbered(&rig.timeline, "demoted", 2).text, 1 << 20,
                                      &bytes, &size),
                 REPOSITORY_OK);
    cr_assert_eq(repository_create(rig.repository, path_numbered(&rig.timeline, "demoted", 3).text,
                                   slice_of(bytes, size)),
                 REPOSITORY_OK);
    free(bytes);
    cr_assert(demotion_records_read(&records, rig.repository, &rig.timeline, &error));
    cr_assert(records.count == 1 && records.items[0].last.index == 12);
    cr_assert_eq(records.items[0].config.config.members[2].id, 3);
    cr_assert(strstr(records.damaged.message, "does not match the file name"));
    archive_rig_end(&rig);
}

Test(demotion_record, one_site_may_have_committed_an_entry_with_the_witness)
{
    const struct raft_config_at pair = { 0, { 2, { { 1, V }, { 2, V } }, { 9, V } } };
    add(1, 3, 12, pair);
    add(2, 2, 10, pair);
    cr_assert_eq(fate(2, 10), ENTRY_FATE_COMMITTED);
    cr_assert_eq(fate(3, 12), ENTRY_FATE_IN_DOUBT);
}

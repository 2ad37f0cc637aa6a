/* Tests promotion claims, which decide which of several standbys is promoted. */
#include "server/backup/archiver/claim.h"

#include <criterion/criterion.h>
#include <stdio.h>
#include <stdlib.h>

#include "server/backup/format/timelines.h"
#include "server/members/epoch.h"
#include "tests/support/archive_rig.h"

static struct archive_rig rig;

static void setup(void)
{
    archive_rig_begin(&rig);
}

static void teardown(void)
{
    archive_rig_end(&rig);
}

TestSuite(claim, .init = setup, .fini = teardown);

/* Tries to take the claim. Returns the claim that is in effect afterwards. */
static struct claim take(uint64_t standby_id, const char *instead_of)
{
    struct error error = { 0 };
    char name[8];
    struct claim claim, ours = { .standby_id = standby_id, .first_term = 2 * EPOCH_TERMS };
    snprintf(name, sizeof name, "s%d", (int)standby_id);
    claim_set_holder(&ours, name, "http://s:2380");
    cr_assert(claim_take(rig.repository, &rig.timeline, &ours, instead_of, &claim, &error), "%s",
              error.message);
    return claim;
}

Test(claim, the_newest_claim_is_in_effect)
{
    static const struct {
        const char *rule;
        uint64_t standby_id;
        const char *instead_of;
        uint64_t winner;
        uint32_t number;
        uint64_t epoch;
    } rows[] = {
        { "the first standby wins", 1, "", 1, 1, 2 },
        { "a second standby loses", 2, "", 1, 1, 2 },
        { "the winner finds its own claim again", 1, "", 1, 1, 2 },
        { "--instead-of must name the current holder", 2, "s3", 1, 1, 2 },
        { "the operator replaces a lost standby", 2, "s1", 2, 2, EPOCH_STRIDE },
        { "the lost standby learns of its replacement when it returns", 1, "", 2, 2, EPOCH_STRIDE },
        { "a repeated call changes nothing", 2, "s1", 2, 2, EPOCH_STRIDE },
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct claim claim = take(rows[i].standby_id, rows[i].instead_of);
        cr_assert_eq(claim.standby_id, rows[i].winner, "%s", rows[i].rule);
        cr_assert_eq(claim.number, rows[i].number, "%s", rows[i].rule);
        cr_assert_eq(epoch_of(claim.first_term), rows[i].epoch, "%s", rows[i].rule);
    }
}

Test(claim, a_check_predicts_the_outcome_and_takes_nothing)
{
    struct error error = { 0 };
    cr_assert(claim_check(rig.repository, &rig.timeline, 2, "", &error), "%s", error.message);
    cr_assert_eq(take(1, "").standby_id, 1);
    cr_assert(claim_check(rig.repository, &rig.timeline, 1, "", &error), "%s", error.message);
    cr_assert(claim_check(rig.repository, &rig.timeline, 2, "s1", &error), "%s", error.message);
    cr_assert_not(claim_check(rig.repository, &rig.timeline, 2, "", &error));
    cr_assert_not_null(strstr(error.message, "--instead-of=s1"), "%s", error.message);
}

/* A member has no name until it has started. */
Test(claim, a_claim_without_a_name_is_valid)
{
    struct error error = { 0 };
    struct claim claim;
    const struct claim ours = { .standby_id = 1 };
    cr_assert(claim_take(rig.repository, &rig.timeline, &ours, "", &claim, &error), "%s",
              error.message);
    cr_assert_eq(take(2, "").standby_id, 1);
}

/* Two clusters that start without a claim, unaware of each other, must be distinguishable. */
Test(claim, each_initial_member_starts_a_different_epoch)
{
    uint64_t first = epoch_unilateral(5, 0x1234), second = epoch_unilateral(5, 0x1235);
    cr_assert_neq(epoch_of(first), epoch_of(second));
    cr_assert_gt(epoch_of(first), epoch_of(5));
    cr_assert_gt(epoch_coordinated(5), epoch_unilateral(5, EPOCH_STRIDE - 1));
}

Test(claim, the_explanation_names_the_holder_and_the_override_flag)
{
    struct error text;
    const struct claim claim = take(1, "");
    claim_explain(&claim, false, &text);
    cr_assert_not_null(strstr(text.message, "s1 (http://s:2380)"), "%s", text.message);
    cr_assert_not_null(strstr(text.message, "--instead-of=s1"), "%s", text.message);
}

/* A standby must not be promoted while the holder of the claim is unknown. */
Test(claim, a_damaged_claim_is_reported_by_path)
{
    struct error error;
    struct claim claim;
    const struct claim ours = { .standby_id = 1 };
    struct object_path name = path_claim(&rig.timeline, 1);
    cr_assert_eq(repository_put(rig.repository, name.text, REPOSITORY_IF_ABSENT,
                                slice_of_text("not a claim")),
                 REPOSITORY_OK);
    cr_assert_not(claim_take(rig.repository, &rig.timeline, &ours, "", &claim, &error));
    cr_assert_not_null(strstr(error.message, name.text), "%s", error.message);
}

/* Two standbys were promoted without the archive. The later one learns of the earlier one. */
Test(claim, a_preempted_timeline_has_a_successor)
{
    struct timeline_record successor;
    bool has_successor;
    struct error error;
    struct timeline_id old = rig.timeline;
    archive_rig_fork(&rig, (struct timeline_record){ .began_ms = 2000000, .is_failover = true });
    struct timeline_id new = rig.timeline;
    rig.timeline = old;
    archive_rig_fork(&rig, (struct timeline_record){ .began_ms = 3000000, .is_preempted = true });
    cr_assert(timelines_find_successor(rig.repository, &rig.timeline, &successor, &has_successor,
                                       &error));
    cr_assert(has_successor);
    cr_assert_str_eq(successor.id.name, new.name);
    cr_assert(timelines_find_successor(rig.repository, &new, &successor, &has_successor, &error));
    cr_assert_not(has_successor);
}

Test(claim, a_preempted_timeline_is_not_chosen_for_a_restore)
{
    struct catalog catalog;
    struct timeline_id old = rig.timeline;
    archive_rig_fork(&rig, (struct timeline_record){ .began_ms = 2000000, .is_failover = true });
    archive_rig_log(&rig, 3, 1);
    archive_rig_base(&rig, 1);
    struct timeline_id new = rig.timeline;
    rig.timeline = old;
    archive_rig_fork(&rig, (struct timeline_record){ .began_ms = 3000000, .is_preempted = true });
    archive_rig_log(&rig, 3, 1);
    archive_rig_base(&rig, 1);
    archive_rig_catalog(&rig, &catalog);
    cr_assert_str_eq(catalog.timeline.id.name, new.name);
    catalog_done(&catalog);
}

/* ---- a signed repository ---- */

static void keys_use(uint8_t secret)
{
    static struct backup_keys keys;
    keys = (struct backup_keys){ .signing_key.secret = { secret },
                                 .can_sign = true,
                                 .signer_count = 1 };
    cr_assert(signing_key_signer(&keys.signing_key, &keys.signers[0]));
    repository_keys_set(rig.repository, &keys);
}

static void copy(struct object_path from, struct object_path to)
{
    uint8_t *bytes;
    size_t size;
    cr_assert_eq(repository_get_whole(rig.repository, from.text, 1 << 20, &bytes, &size),
                 REPOSITORY_OK);
    cr_assert_eq(
        repository_put(rig.repository, to.text, REPOSITORY_IF_ABSENT, slice_of(bytes, size)),
        REPOSITORY_OK);
    free(bytes);
}

Test(claim, planted_claims_are_ignored_in_a_signed_repository)
{
    take(7, ""); /* unsigned */
    keys_use(2);
    cr_assert_eq(take(8, "").standby_id, 8); /* signed with an untrusted key */
    cr_assert_eq(repository_put(rig.repository, path_claim(&rig.timeline, PATH_CLAIM_MAX).text,
                                REPOSITORY_IF_ABSENT, slice_of_text("not a claim")),
                 REPOSITORY_OK);
    keys_use(1);
    struct claim claim = take(1, "");
    cr_assert_eq(claim.standby_id, 1);
    cr_assert_eq(claim.number, 3);
    cr_assert_eq(take(2, "").standby_id, 1, "the genuine claim still excludes others");
}

Test(claim, a_signed_claim_is_valid_only_at_its_own_path)
{
    keys_use(1);
    take(1, "");
    take(2, "s1");
    copy(path_claim(&rig.timeline, 1), path_claim(&rig.timeline, 3));
    cr_assert_eq(take(2, "").standby_id, 2, "a superseded claim cannot be replayed");
    const struct timeline_id old = rig.timeline;
    archive_rig_fork(&rig, (struct timeline_record){ .began_ms = 2000000 });
    copy(path_claim(&old, 1), path_claim(&rig.timeline, 1));
    cr_assert_eq(take(3, "").standby_id, 3, "nor can a claim from another timeline");
}

Test(claim, a_planted_successor_does_not_stop_a_cluster_that_signs)
{
    struct timeline_record successor;
    bool has_successor;
    struct error error;
    const struct timeline_id live = rig.timeline;
    archive_rig_fork(&rig, (struct timeline_record){ .began_ms = 2000000, .is_failover = true });
    keys_use(1);
    cr_assert(timelines_find_successor(rig.repository, &live, &successor, &has_successor, &error));
    cr_assert_not(has_successor);
}

static bool confirm(uint64_t first_term, bool *ret_is_preempted, struct error *error)
{
    const struct claim ours = { .standby_id = 9, .first_term = first_term };
    return claim_confirm(rig.repository, &rig.timeline, &ours, ret_is_preempted, error);
}

static bool is_preempted(uint64_t first_term)
{
    struct error error = { 0 };
    bool result;
    cr_assert(confirm(first_term, &result, &error), "%s", error.message);
    return result;
}

static void record_add(uint64_t first_term)
{
    static uint64_t now_ms = 2000000;
    const struct timeline_id old = rig.timeline;
    now_ms += 10000;
    archive_rig_fork(&rig, (struct timeline_record){
                               .began_ms = now_ms, .is_failover = true, .first_term = first_term });
    rig.timeline = old;
}

static struct claim take_reserved(const char *instead_of)
{
    struct error error = { 0 };
    struct claim claim, ours = { .standby_id = 1, .first_term = claim_first_term(1, instead_of) };
    cr_assert(claim_take(rig.repository, &rig.timeline, &ours, instead_of, &claim, &error), "%s",
              error.message);
    return claim;
}

Test(claim, deleting_a_claim_does_not_revive_the_one_that_it_replaced)
{
    const struct claim lost = take(1, ""), winner = take(2, "s1");
    record_add(lost.first_term);
    cr_assert_eq(repository_remove(rig.repository, path_claim(&rig.timeline, winner.number).text),
                 REPOSITORY_OK);
    cr_assert_not(is_preempted(winner.first_term));
    cr_assert_eq(take(3, "").first_term, winner.first_term, "the winner has rewritten its claim");
    record_add(winner.first_term);
    cr_assert(is_preempted(lost.first_term));
}

Test(claim, a_cluster_without_a_claim_is_preempted_by_any_that_has_started)
{
    record_add(take_reserved("").first_term);
    cr_assert(is_preempted(epoch_unilateral(1, 7)));
    cr_assert(is_preempted(epoch_unilateral(1, EPOCH_STRIDE - 1)));
}

Test(claim, a_cancelled_claim_fences_no_cluster)
{
    take_reserved("s7");
    cr_assert_not(is_preempted(claim_first_term(1, "")));
    cr_assert_not(is_preempted(epoch_unilateral(1, 7)));
}

Test(claim, a_cluster_is_not_preempted_by_its_own_record)
{
    record_add(epoch_unilateral(1, 7));
    cr_assert_not(is_preempted(epoch_unilateral(1, 7)));
}

Test(claim, a_second_cluster_without_a_claim_waits_for_the_record_of_the_first)
{
    struct error error = { 0 };
    bool result;
    take_reserved("");
    cr_assert_not(is_preempted(epoch_unilateral(1, 7)));
    cr_assert_not(confirm(epoch_unilateral(1, 8), &result, &error));
    cr_assert_not_null(strstr(error.message, path_claim(&rig.timeline, 2).text), "%s",
                       error.message);
    record_add(epoch_unilateral(1, 7));
    cr_assert(is_preempted(epoch_unilateral(1, 8)));
    cr_assert_not(is_preempted(epoch_unilateral(1, 7)));
}

#include "server/witness/records.h"

#include <criterion/criterion.h>
#include <stdlib.h>

#include "backup/format/keys.h"
#include "tests/support/archive_rig.h"

#define DIR "witness/0000000000000007/"

static struct archive_rig rig;
static struct error error;
static struct witness_record a = { .witness = 7 }, b = { .witness = 7 }; /* two members' caches */

static void setup(void)
{
    archive_rig_begin(&rig);
}

static void teardown(void)
{
    archive_rig_end(&rig);
}

TestSuite(witness_records, .init = setup, .fini = teardown);

enum outcome { GRANTED, REFUSED, FAILED };

static enum outcome ask(struct witness_record *cache, uint64_t term, uint64_t last_term,
                        bool pre_vote)
{
    const struct raft_witness_ask request = {
        .witness = 7,
        .pre_vote = pre_vote,
        .last_term = last_term,
        .vote = { term, { 1, { cache == &a ? 1 : 2 } } },
    };
    bool is_granted;
    if (!witness_records_vote(rig.repository, cache, &request, &is_granted, &error))
        return FAILED;
    return is_granted ? GRANTED : REFUSED;
}

static void create(void)
{
    cr_assert(witness_records_create(rig.repository, &a, &error), "%s", error.message);
}

Test(witness_records, only_one_candidate_wins_and_a_pre_vote_stores_nothing)
{
    create();
    cr_assert_eq(ask(&b, 2, 1, true), GRANTED);
    cr_assert_eq(ask(&a, 2, 1, false), GRANTED);
    cr_assert_eq(ask(&b, 2, 1, false), REFUSED);
    cr_assert_eq(ask(&b, 3, 2, false), REFUSED);
    cr_assert(b.number == 1 && b.vote.term == 2 && b.vote.half.ids[0] == 1);
    cr_assert_eq(ask(&b, 4, 3, false), GRANTED);
    cr_assert(witness_records_probe(rig.repository, &a, &error));
    cr_assert_eq(a.number, 2);
}

Test(witness_records, a_witness_that_lacks_records_does_not_vote)
{
    cr_assert_eq(ask(&b, 2, 1, false), FAILED, "it was never created");
    create();
    cr_assert_eq(ask(&a, 2, 1, false), GRANTED);
    cr_assert_eq(repository_remove(rig.repository, DIR "00000000000000000001"), REPOSITORY_OK);
    cr_assert_eq(ask(&a, 3, 2, false), FAILED);
    cr_assert(strstr(error.message, "is missing"), "%s", error.message);
}

Test(witness_records, the_probe_notices_that_the_oldest_record_has_expired)
{
    create();
    cr_assert(witness_records_repeat(rig.repository, &a, &error));
    cr_assert_eq(repository_remove(rig.repository, DIR "00000000000000000000"), REPOSITORY_OK);
    cr_assert(!witness_records_probe(rig.repository, &a, &error) && a.is_lost);
    cr_assert(!witness_records_probe(rig.repository, &b, &error) && b.is_lost);
}

Test(witness_records, the_probe_fails_once_a_vote_was_obstructed)
{
    create();
    cr_assert_eq(
        repository_create(rig.repository, DIR "00000000000000000001/x", slice_of_text("x")),
        REPOSITORY_OK);
    cr_assert_eq(ask(&a, 2, 1, false), FAILED);
    cr_assert_not(witness_records_probe(rig.repository, &a, &error));
    cr_assert(strstr(error.message, "has replaced it"), "%s", error.message);
    cr_assert_not(witness_records_repeat(rig.repository, &b, &error));
    cr_assert(b.is_obstructed, "a member that has not voted finds out too");
}

Test(witness_records, a_repeated_record_changes_no_verdict)
{
    create();
    cr_assert(witness_records_repeat(rig.repository, &a, &error));
    cr_assert_eq(ask(&b, 2, 1, false), GRANTED);
    cr_assert(witness_records_repeat(rig.repository, &a, &error));
    cr_assert(a.number == 3 && a.vote.term == 2);
    cr_assert_eq(ask(&a, 3, 2, false), REFUSED);
}

Test(witness_records, a_copy_of_an_older_record_is_rejected)
{
    uint8_t *bytes;
    size_t size;
    create();
    cr_assert_eq(ask(&a, 2, 1, false), GRANTED);
    cr_assert_eq(
        repository_get_whole(rig.repository, DIR "00000000000000000000", 4096, &bytes, &size),
        REPOSITORY_OK);
    cr_assert_eq(
        repository_create(rig.repository, DIR "00000000000000000002", slice_of(bytes, size)),
        REPOSITORY_OK);
    free(bytes);
    cr_assert_eq(ask(&b, 3, 1, true), FAILED);
}

static struct backup_keys keys_make(void)
{
    struct backup_keys keys = { .can_sign = true, .signer_count = 1 };
    cr_assert(signing_key_make(&keys.signing_key));
    cr_assert(signing_key_signer(&keys.signing_key, &keys.signers[0]));
    return keys;
}

Test(witness_records, a_record_without_the_signature_is_rejected)
{
    const struct backup_keys keys = keys_make();
    create();
    cr_assert_eq(ask(&b, 2, 1, false), GRANTED);
    repository_keys_set(rig.repository, &keys);
    cr_assert_eq(ask(&a, 4, 3, false), FAILED);
    cr_assert(strstr(error.message, "no signature"), "%s", error.message);
}

Test(witness_records, a_member_without_keys_adds_nothing_to_a_signed_witness)
{
    const struct backup_keys keys = keys_make();
    repository_keys_set(rig.repository, &keys);
    create();
    repository_keys_set(rig.repository, NULL);
    cr_assert_not(witness_records_probe(rig.repository, &b, &error));
    cr_assert(strstr(error.message, "has no --backup-keys"), "%s", error.message);
    cr_assert_not(witness_records_repeat(rig.repository, &b, &error));
    cr_assert_eq(ask(&b, 2, 1, false), FAILED);
    repository_keys_set(rig.repository, &keys);
    cr_assert_eq(ask(&a, 2, 1, false), GRANTED, "%s", error.message);
    repository_keys_set(rig.repository, NULL);
    cr_assert(witness_records_close(rig.repository, &b, &error) && b.is_closing,
              "a successor needs no keys to shut out the old members");
}

Test(witness_records, a_closed_witness_never_votes_again)
{
    cr_assert(witness_records_close(rig.repository, &b, &error) && !b.is_closing, "it is absent");
    create();
    for (int i = 0; i < 2; i++) {
        b = (struct witness_record){ .witness = 7 };
        cr_assert(witness_records_close(rig.repository, &b, &error));
        cr_assert(b.is_closing && b.number == 1);
    }
    cr_assert_eq(ask(&a, 9, 8, false), FAILED);
    cr_assert_not(witness_records_probe(rig.repository, &a, &error));
    cr_assert(a.is_closing);
}

#include "state/machine/witness_terms.h"

#include <criterion/criterion.h>

#include "tests/support/machine_rig.h"

enum { W = 7, A = 1, B = 2 };

static struct slice payload_of(struct witness_term won)
{
    static uint8_t bytes[WITNESS_TERMS_BYTES_MAX];
    return witness_terms_encode(&(struct witness_terms){ won.witness != 0, { won } }, bytes);
}

Test(witness_terms, golden_bytes_and_round_trip)
{
    static const uint8_t golden[] = { 1, 2, 0, 0, 0, 0, 0, 0, 3, 0, 0, 0,
                                      0, 0, 0, 0, 4, 0, 0, 0, 0, 0, 0, 5 };
    const struct witness_term won = { 0x0201, 3, 0x0500000000000004 };
    struct witness_terms list;
    cr_assert(slice_equal(payload_of(won), slice_of(golden, sizeof golden)));
    cr_assert(witness_terms_decode(slice_of(golden, sizeof golden), &list) && list.count == 1);
    cr_assert_arr_eq(list.items, &won, sizeof won);
}

Test(witness_terms, only_whole_items_within_the_bound_are_decoded)
{
    static const uint8_t bytes[WITNESS_TERMS_BYTES_MAX + WITNESS_TERM_BYTES];
    struct witness_terms list;
    for (size_t size = 0; size <= sizeof bytes; size++) {
        bool is_valid = size % WITNESS_TERM_BYTES == 0 && size < sizeof bytes;
        cr_assert_eq(witness_terms_decode(slice_of(bytes, size), &list), is_valid, "%zu", size);
        cr_assert_eq(list.count, is_valid ? size / WITNESS_TERM_BYTES : 0);
    }
}

Test(witness_terms, only_a_second_vote_of_one_witness_in_one_term_is_a_conflict)
{
    static const struct {
        const char *rule;
        struct witness_term theirs;
        bool conflicts;
    } rows[] = {
        { "the same leader", { W, 5, A }, false },
        { "a later term", { W, 6, B }, false },
        { "a copy of the cluster, with another witness", { W + 1, 5, B }, false },
        { "two leaders", { W, 5, B }, true },
    };
    const struct witness_terms ours = { 3, { { W, 3, B }, { W, 5, A }, { W, 8, A } } };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        const struct witness_terms theirs = { 3, { { W, 3, B }, rows[i].theirs, { W, 9, B } } };
        const struct witness_terms proof = witness_terms_conflict(&ours, &theirs);
        cr_assert_eq(proof.count, rows[i].conflicts ? 2 : 0, "%s", rows[i].rule);
        cr_assert_eq(witness_terms_conflict(&ours, &proof).count, proof.count);
        cr_assert_eq(witness_terms_conflict(&theirs, &proof).count, proof.count);
    }
}

Test(witness_terms, a_full_list_keeps_the_oldest_and_the_newest)
{
    struct witness_terms list = { .count = 0 };
    for (uint64_t term = 1; term <= 100; term++)
        witness_terms_advance(&list, payload_of((struct witness_term){ W, term, A }));
    cr_assert_eq(list.count, WITNESS_TERMS_MAX);
    for (uint32_t i = 0; i < list.count; i++)
        cr_assert_eq(list.items[i].term, i < list.count / 2 ? 1 + i : 101 - list.count + i);
}

/* Returns the list after a restart. */
static const struct witness_terms *elect(struct machine_rig *rig, struct witness_term won)
{
    const struct entry_header header = {
        .type = RAFT_ENTRY_NOOP,
        .pos = { won.term, machine_state(rig->machine)->applied.index + 1 },
    };
    cr_assert_eq(machine_batch_begin(rig->machine), KV_OK);
    cr_assert_eq(machine_apply(rig->machine, &header, payload_of(won), NULL), MACHINE_OK);
    machine_batch_end(rig->machine);
    machine_rig_restart(rig);
    return machine_witness_terms(rig->machine);
}

Test(witness_terms, the_store_keeps_them_until_the_members_elect_a_leader_alone)
{
    struct machine_rig rig;
    machine_rig_init(&rig);
    uint64_t hash = machine_state(rig.machine)->cluster_hash;
    cr_assert_eq(elect(&rig, (struct witness_term){ .term = 2 })->count, 0);
    cr_assert_eq(machine_state(rig.machine)->cluster_hash, hash, "a row was written");
    cr_assert_eq(elect(&rig, (struct witness_term){ W, 3, A })->count, 1);
    const struct witness_terms *list = elect(&rig, (struct witness_term){ W, 4, B });
    cr_assert(list->count == 2 && list->items[0].leader == A && list->items[1].leader == B);
    cr_assert_eq(elect(&rig, (struct witness_term){ .term = 5 })->count, 0);
    machine_rig_done(&rig);
}

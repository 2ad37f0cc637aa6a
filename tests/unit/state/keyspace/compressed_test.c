#include "state/keyspace/compressed.h"

#include <criterion/criterion.h>

#include "proto/pb_arena.h"
#include "proto/pb_value.h"
#include "storage/kv/changes.h"
#include "tests/support/machine_rig.h"

static struct machine_rig rig, control;
static struct arena *const arena = &rig.arena;
static char large[5001], other[901];

static void init(void)
{
    machine_rig_init(&rig);
    machine_rig_init(&control);
    memset(large, 'x', sizeof large - 1);
    memset(other, 'y', sizeof other - 1);
}

static void done(void)
{
    machine_rig_done(&control);
    machine_rig_done(&rig);
}

TestSuite(compressed, .init = init, .fini = done);

static struct slice packed(const ProtobufCMessage *message)
{
    struct slice bytes;
    cr_assert(pb_arena_pack(arena, message, &bytes));
    return bytes;
}

static Holdfastpb__Command *compress(const Holdfastpb__Command *command)
{
    struct slice bytes;
    cr_assert(compressed_encode(packed(&command->base), arena, &bytes));
    return (Holdfastpb__Command *)pb_arena_unpack(arena, command->base.descriptor, bytes);
}

static Holdfastpb__Command *large_put(void)
{
    return compress(&PB_COMMAND(PUT, put, make_put(arena, "a", large)));
}

static void expect_same_effect(make_txn *txn, bool is_local)
{
    const Holdfastpb__Command command = PB_COMMAND(TXN, txn, txn);
    struct command_reply got = { .arena = arena }, want = got;
    if (is_local)
        cr_assert(compressed_is_promising(&txn->base, &got.plain_value));
    cr_assert_eq(machine_rig_apply(&rig, compress(&command), &got), MACHINE_OK);
    cr_assert_eq(machine_rig_apply(&control, &command, &want), MACHINE_OK);
    cr_assert(want.txn->succeeded && slice_equal(packed(&got.txn->base), packed(&want.txn->base)));
    cr_assert_eq(machine_state(rig.machine)->state_hash,
                 machine_state(control.machine)->state_hash);
}

Test(compressed, has_the_effect_of_the_plain_command)
{
    make_txn *first = make_txn_empty(arena), *nested = make_txn_empty(arena);
    make_then(arena, nested, make_op_put(arena, "b", other));
    make_then(arena, first, make_op_put(arena, "a", large));
    make_then(arena, first, make_op_put(arena, "empty", ""));
    make_then(arena, first, make_op_put(arena, "tag", "\1 is no tag in a plain value"));
    make_then(arena, first, make_op_txn(arena, nested));
    make_then(arena, first, make_op_range(arena, "a", MAKE_NO_END));

    make_txn *second = make_txn_empty(arena);
    Etcdserverpb__Compare *compare =
        make_if(arena, second, "a", ETCDSERVERPB__COMPARE__COMPARE_TARGET__VALUE,
                ETCDSERVERPB__COMPARE__COMPARE_RESULT__EQUAL);
    compare->target_union_case = ETCDSERVERPB__COMPARE__TARGET_UNION_VALUE;
    compare->value = make_bytes(large);
    make_op *copy = make_op_put(arena, "a", ""), *delete = make_op_delete(arena, "b", "c");
    copy->request_put->ignore_value = copy->request_put->prev_kv = true;
    delete->request_delete_range->prev_kv = true;
    make_then(arena, second, copy);
    make_then(arena, second, delete);
    make_then(arena, second, make_op_put(arena, "c", other));
    make_then(arena, second, make_op_range(arena, "a", MAKE_NO_END));
    for (int is_local = 0; is_local < 2; is_local++) {
        expect_same_effect(first, is_local);
        expect_same_effect(second, is_local);
        machine_rig_restart(&rig);
        cr_assert_str_eq(machine_rig_value(&rig, "c"), other);
    }
}

Test(compressed, is_counted_and_read_as_its_plain_value)
{
    struct kv_view *view;
    struct kv_changes changes;
    struct kv_record record;
    bool found;
    size_t before = kv_unflushed_bytes(rig.kv);
    cr_assert_eq(machine_rig_apply(&rig, large_put(), NULL), MACHINE_OK);
    cr_assert_geq(kv_unflushed_bytes(rig.kv) - before, strlen(large));
    cr_assert_eq(kv_view_open(rig.kv, &view), KV_OK);
    kv_changes_begin(&changes, view, 2, 2);
    cr_assert_eq(kv_changes_next(&changes, arena, &record, &found), KV_OK);
    cr_assert(found && slice_equal(record.value, slice_of_text(large)));
    kv_view_close(view);
}

Test(compressed, with_a_changed_byte_or_too_much_data_is_rejected)
{
    Holdfastpb__Command *command = large_put();
    ProtobufCBinaryData value = command->compressed_put->value;
    uint32_t saved;
    cr_assert(compressed_verify(command, sizeof large, &saved));
    cr_assert_eq(saved, strlen(large) - value.len);
    cr_assert_not(compressed_verify(command, saved - 1, &saved));
    for (size_t i = 0; i < value.len; i++) {
        value.data[i] ^= 0xff;
        cr_assert_not(compressed_verify(command, 1 << 20, &saved), "byte %zu", i);
        value.data[i] ^= 0xff;
    }
}

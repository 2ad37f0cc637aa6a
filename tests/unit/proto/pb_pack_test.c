#include <criterion/criterion.h>
#include <time.h>

#include "command.pb-c.h"
#include "proto/pb_arena.h"

enum { LEVELS = 120, VALUE_BYTES = 4 << 20 };

static struct arena arena;
static uint8_t value[VALUE_BYTES];

static void setup(void)
{
    arena_init(&arena, 256 << 20);
}

static void teardown(void)
{
    arena_done(&arena);
}

TestSuite(pb_pack, .init = setup, .fini = teardown);

static void expect_same_bytes(const ProtobufCMessage *message)
{
    struct slice ours;
    cr_assert(pb_arena_pack(&arena, message, &ours));
    uint8_t *theirs = arena_alloc(&arena, ours.size);
    cr_assert(slice_equal(ours, slice_of(theirs, protobuf_c_message_pack(message, theirs))));
}

/* A response with a large previous value, inside `levels` transactions. */
static const ProtobufCMessage *response_nested(size_t levels)
{
    static Mvccpb__KeyValue kv = MVCCPB__KEY_VALUE__INIT;
    static Etcdserverpb__PutResponse put = ETCDSERVERPB__PUT_RESPONSE__INIT;
    static Etcdserverpb__TxnResponse txns[LEVELS];
    static Etcdserverpb__ResponseOp ops[LEVELS];
    static Etcdserverpb__ResponseOp *lists[LEVELS];
    kv.value = (ProtobufCBinaryData){ sizeof value, value };
    put.prev_kv = &kv;
    for (size_t i = 0; i < levels; i++) {
        etcdserverpb__txn_response__init(&txns[i]);
        etcdserverpb__response_op__init(&ops[i]);
        lists[i] = &ops[i];
        txns[i].succeeded = i % 2 == 0;
        txns[i].responses = &lists[i];
        txns[i].n_responses = 1;
        ops[i].response_case = ETCDSERVERPB__RESPONSE_OP__RESPONSE_RESPONSE_TXN;
        ops[i].response_txn = txns + i + 1;
    }
    ops[levels - 1].response_case = ETCDSERVERPB__RESPONSE_OP__RESPONSE_RESPONSE_PUT;
    ops[levels - 1].response_put = &put;
    return &txns[0].base;
}

static clock_t least_cpu_time(const ProtobufCMessage *message)
{
    clock_t least = 0;
    for (int i = 0; i < 5; i++) {
        struct slice bytes;
        clock_t began = clock();
        cr_assert(pb_arena_pack(&arena, message, &bytes));
        clock_t took = clock() - began;
        least = i == 0 || took < least ? took : least;
    }
    return least;
}

Test(pb_pack, depth_does_not_multiply_the_cost)
{
    clock_t flat = least_cpu_time(response_nested(1));
    cr_assert_lt(least_cpu_time(response_nested(LEVELS)), 4 * flat);
}

Test(pb_pack, a_nested_response_matches_protobuf_c)
{
    expect_same_bytes(response_nested(LEVELS));
}

Test(pb_pack, a_command_matches_protobuf_c)
{
    static const uint8_t txn[] = {
        0x0a, 3,    0x1a, 1, 'c',                            /* a compare */
        0x12, 9,    0x22, 7, 0x1a, 5, 0x12, 3, 0x0a, 1, 'k', /* a nested put */
        0x12, 0,                                             /* an empty operation */
        0x78, 0x05, 0x72, 1, 'u',                            /* unknown fields */
    };
    Holdfastpb__Replay replay = HOLDFASTPB__REPLAY__INIT;
    replay.revision = -1;
    replay.step_case = HOLDFASTPB__REPLAY__STEP_TXN;
    replay.txn = (Etcdserverpb__TxnRequest *)pb_arena_unpack(
        &arena, &etcdserverpb__txn_request__descriptor, slice_of(txn, sizeof txn));
    cr_assert_not_null(replay.txn);
    Holdfastpb__Command command = HOLDFASTPB__COMMAND__INIT;
    command.command_case = HOLDFASTPB__COMMAND__COMMAND_REPLAY;
    command.replay = &replay;
    expect_same_bytes(&command.base);
    replay.txn->compare[0]->key = (ProtobufCBinaryData){ sizeof value, value };
    expect_same_bytes(&command.base);
}

Test(pb_pack, responses_with_values_match_protobuf_c)
{
    Etcdserverpb__ResponseHeader header = ETCDSERVERPB__RESPONSE_HEADER__INIT;
    Mvccpb__KeyValue kv = MVCCPB__KEY_VALUE__INIT;
    Mvccpb__KeyValue *kvs[] = { &kv, &kv };
    kv.value = (ProtobufCBinaryData){ sizeof value, value };
    Etcdserverpb__RangeResponse range = ETCDSERVERPB__RANGE_RESPONSE__INIT;
    Etcdserverpb__DeleteRangeResponse deleted = ETCDSERVERPB__DELETE_RANGE_RESPONSE__INIT;
    range.header = deleted.header = &header;
    range.kvs = deleted.prev_kvs = kvs;
    range.n_kvs = deleted.n_prev_kvs = 2;
    range.count = deleted.deleted = 300;
    range.more = true;
    expect_same_bytes(&range.base);
    expect_same_bytes(&deleted.base);
}

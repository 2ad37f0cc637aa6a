#include "state/keyspace/range_size.h"

#include "proto/pb_arena.h"
#include "state/keyspace/compressed.h"
#include "state/keyspace/internal.h"
#include "state/keyspace/range.h"

struct measure {
    struct kv_view *view;
    struct arena *scratch;
    uint64_t steps;
    uint64_t bytes;
};

/* This and the next functions return false if the size is unknown. */
static bool range_measure(struct measure *m, ProtobufCBinaryData key, ProtobufCBinaryData range_end)
{
    struct key_range keys = key_range_of(key, range_end);
    if (keys.is_point || key_range_is_empty(&keys))
        return true;
    struct kv_range range = range_of_keys(&keys, INT64_MAX);
    struct kv_cursor *cursor;
    if (kv_cursor_open(m->view, &range, m->scratch, &cursor) != KV_OK)
        return false;
    bool is_known = true;
    for (bool found = true; is_known && found;) {
        struct kv_record record;
        is_known = kv_cursor_next(cursor, &record, &found) == KV_OK;
        if (is_known && found)
            m->bytes += record.key.size + record.value_bytes;
        m->steps += 1 + kv_cursor_take_steps(cursor);
        is_known = is_known && m->steps <= RANGE_SIZE_STEPS_MAX;
    }
    kv_cursor_close(cursor);
    return is_known;
}

static bool txn_measure(struct measure *m, const Etcdserverpb__TxnRequest *r);

static bool ops_measure(struct measure *m, Etcdserverpb__RequestOp *const *ops, size_t count)
{
    bool is_known = true;
    for (size_t i = 0; is_known && i < count; i++) {
        const Etcdserverpb__RequestOp *op = ops[i];
        if (op->request_case == ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_DELETE_RANGE)
            is_known = range_measure(m, op->request_delete_range->key,
                                     op->request_delete_range->range_end);
        else if (op->request_case == ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_TXN)
            is_known = txn_measure(m, op->request_txn);
    }
    return is_known;
}

static bool txn_measure(struct measure *m, const Etcdserverpb__TxnRequest *r)
{
    for (size_t i = 0; i < r->n_compare; i++) {
        if (!range_measure(m, r->compare[i]->key, r->compare[i]->range_end))
            return false;
    }
    return ops_measure(m, r->success, r->n_success) && ops_measure(m, r->failure, r->n_failure);
}

static bool command_measure(struct measure *m, const Holdfastpb__Command *command)
{
    if (command->command_case == HOLDFASTPB__COMMAND__COMMAND_DELETE_RANGE)
        return range_measure(m, command->delete_range->key, command->delete_range->range_end);
    return command_plain_case(command) == HOLDFASTPB__COMMAND__COMMAND_TXN &&
           txn_measure(m, command->txn);
}

uint64_t keyspace_range_size(struct kv_view *view, struct slice payload, struct arena *scratch)
{
    struct measure m = { .view = view, .scratch = scratch };
    ProtobufCMessage *command;
    arena_reset(scratch);
    bool is_known = pb_arena_decode(scratch, &holdfastpb__command__descriptor, payload,
                                    PB_LOG_DEPTH_MAX, &command) == PB_OK &&
                    command_measure(&m, (const Holdfastpb__Command *)command);
    return is_known ? m.bytes : RANGE_SIZE_UNKNOWN;
}

#include "state/keyspace/read_ahead.h"

#include "base/assert.h"
#include "proto/pb_arena.h"
#include "state/keyspace/compare.h"
#include "state/keyspace/internal.h"

struct read_ahead {
    struct kv_view *view;
    struct arena *scratch;
    uint64_t keys_left;
    struct arena value; /* holds one value at a time */
    uint64_t value_bytes;
    bool verifies;
    bool is_damaged;
};

/* Other errors are ignored here; apply will hit them again and handle them. */
static bool is_ok(struct read_ahead *t, enum kv_err err)
{
    t->is_damaged |= err == KV_E_CORRUPT;
    return err == KV_OK;
}

static bool value_fits(struct read_ahead *t)
{
    arena_reset(&t->value);
    return t->value_bytes < READ_AHEAD_VALUE_BYTES_MAX;
}

static void steps_use(struct read_ahead *t, uint64_t steps)
{
    t->keys_left -= steps < t->keys_left ? steps : t->keys_left;
}

static void read_ahead_key(struct read_ahead *t, ProtobufCBinaryData key, bool want_value)
{
    struct kv_record record;
    bool found;
    want_value = want_value && value_fits(t);
    enum kv_err err =
        kv_view_get(t->view, slice_of_pb(key), INT64_MAX, want_value, &t->value, &record, &found);
    if (is_ok(t, err) && want_value)
        t->value_bytes += record.value_bytes;
}

static void read_ahead_keys(struct read_ahead *t, ProtobufCBinaryData key,
                            ProtobufCBinaryData range_end, bool want_values)
{
    struct key_range keys = key_range_of(key, range_end);
    if (keys.is_point) {
        read_ahead_key(t, key, want_values);
        return;
    }
    struct kv_range range = {
        .start = keys.start,
        .end = keys.is_open ? (struct slice){ 0 } : keys.end,
        .end_is_open = keys.is_open,
        .revision = INT64_MAX,
        .shows_deleted = true,
    };
    struct kv_cursor *cursor;
    bool found = t->keys_left > 0 && !key_range_is_empty(&keys);
    if (!found || !is_ok(t, kv_cursor_open(t->view, &range, t->scratch, &cursor)))
        return;
    while (found && t->keys_left > 0) {
        struct kv_record record;
        found = is_ok(t, kv_cursor_next(cursor, &record, &found)) && found;
        steps_use(t, 1 + kv_cursor_take_steps(cursor));
        if (found && want_values && !record.tombstone && value_fits(t) &&
            is_ok(t, kv_cursor_value(cursor, &t->value, &record)))
            t->value_bytes += record.value_bytes;
    }
    kv_cursor_close(cursor);
}

static void read_ahead_lease(struct read_ahead *t, int64_t id)
{
    struct keyspace_lease lease;
    bool found;
    t->is_damaged |= keyspace_lease_find(t->view, id, &lease, &found) == KEYSPACE_E_CORRUPT;
}

static void read_ahead_put(struct read_ahead *t, const Etcdserverpb__PutRequest *r)
{
    if (t->verifies)
        is_ok(t, kv_view_verify_split(t->view, slice_of_pb(r->key)));
    read_ahead_key(t, r->key, r->prev_kv || r->ignore_value);
    if (r->lease != 0)
        read_ahead_lease(t, r->lease);
}

static void read_ahead_txn(struct read_ahead *t, const Etcdserverpb__TxnRequest *r);

static void read_ahead_ops(struct read_ahead *t, Etcdserverpb__RequestOp **ops, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        const Etcdserverpb__RequestOp *op = ops[i];
        if (op->request_case == ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_RANGE)
            read_ahead_keys(t, op->request_range->key, op->request_range->range_end,
                            !op->request_range->keys_only && !op->request_range->count_only);
        else if (op->request_case == ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_PUT)
            read_ahead_put(t, op->request_put);
        else if (op->request_case == ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_DELETE_RANGE)
            read_ahead_keys(t, op->request_delete_range->key, op->request_delete_range->range_end,
                            op->request_delete_range->prev_kv);
        else if (op->request_case == ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_TXN)
            read_ahead_txn(t, op->request_txn);
    }
}

/* Reads the keys of both branches, since another entry may still change which one is taken. */
static void read_ahead_txn(struct read_ahead *t, const Etcdserverpb__TxnRequest *r)
{
    for (size_t i = 0; i < r->n_compare; i++)
        read_ahead_keys(t, r->compare[i]->key, r->compare[i]->range_end,
                        compare_is_on_value(r->compare[i]));
    read_ahead_ops(t, r->success, r->n_success);
    read_ahead_ops(t, r->failure, r->n_failure);
}

/* Reads the keys that revoking the lease will delete. */
static void read_ahead_attached(struct read_ahead *t, int64_t lease)
{
    struct keyspace_rows scan;
    struct keyspace_lease_key attached;
    if (t->keys_left == 0)
        return;
    enum keyspace_err err =
        keyspace_lease_keys_open(&scan, t->view, lease, slice_of(NULL, 0), &t->keys_left);
    bool found = true;
    while (err == KEYSPACE_OK && found) {
        err = keyspace_lease_keys_next(&scan, &attached, &found);
        if (err == KEYSPACE_OK && found)
            read_ahead_key(t, pb_of_slice(attached.key), false);
    }
    t->is_damaged |= err == KEYSPACE_E_CORRUPT;
    keyspace_rows_close(&scan);
}

static void read_ahead_command(struct read_ahead *t, const Holdfastpb__Command *command)
{
    switch (command->command_case) {
    case HOLDFASTPB__COMMAND__COMMAND_PUT:
    case HOLDFASTPB__COMMAND__COMMAND_COMPRESSED_PUT:
        read_ahead_put(t, command->put);
        break;
    case HOLDFASTPB__COMMAND__COMMAND_DELETE_RANGE:
        read_ahead_keys(t, command->delete_range->key, command->delete_range->range_end,
                        command->delete_range->prev_kv);
        break;
    case HOLDFASTPB__COMMAND__COMMAND_TXN:
    case HOLDFASTPB__COMMAND__COMMAND_COMPRESSED_TXN:
    case HOLDFASTPB__COMMAND__COMMAND_REPAIR:
        read_ahead_txn(t, command->txn);
        break;
    case HOLDFASTPB__COMMAND__COMMAND_REPLAY:
        if (command->replay->step_case == HOLDFASTPB__REPLAY__STEP_TXN)
            read_ahead_txn(t, command->replay->txn);
        break;
    case HOLDFASTPB__COMMAND__COMMAND_LEASE_GRANT:
        read_ahead_lease(t, command->lease_grant->id);
        break;
    case HOLDFASTPB__COMMAND__COMMAND_LEASE_REVOKE:
        for (size_t i = 0; i < command->lease_revoke->n_ids; i++) {
            read_ahead_lease(t, command->lease_revoke->ids[i]);
            read_ahead_attached(t, command->lease_revoke->ids[i]);
        }
        break;
    case HOLDFASTPB__COMMAND__COMMAND_LEASE_CHECKPOINT:
        for (size_t i = 0; i < command->lease_checkpoint->n_ids; i++)
            read_ahead_lease(t, command->lease_checkpoint->ids[i]);
        break;
    case HOLDFASTPB__COMMAND__COMMAND_COMPACTION:
    case HOLDFASTPB__COMMAND__COMMAND_MEMBER_ATTRIBUTES:
    case HOLDFASTPB__COMMAND__COMMAND_FEATURE_LEVEL:
    case HOLDFASTPB__COMMAND__COMMAND_ALARM:
    case HOLDFASTPB__COMMAND__COMMAND_REPLICATION_SLOT:
    case HOLDFASTPB__COMMAND__COMMAND_ADOPT_TIMELINE:
    case HOLDFASTPB__COMMAND__COMMAND_FENCE:
    case HOLDFASTPB__COMMAND__COMMAND_UNFENCE:
    case HOLDFASTPB__COMMAND__COMMAND_INCIDENT:
    case HOLDFASTPB__COMMAND__COMMAND_QUOTA_SET:
    case HOLDFASTPB__COMMAND__COMMAND_QUOTA_VERDICTS:
    case HOLDFASTPB__COMMAND__COMMAND_BUMP_REVISION:
    case HOLDFASTPB__COMMAND__COMMAND_AUTH: /* rare */
    case HOLDFASTPB__COMMAND__COMMAND_TOKEN_KEY:
    case HOLDFASTPB__COMMAND__COMMAND__NOT_SET:
    case _HOLDFASTPB__COMMAND__COMMAND__CASE_IS_INT_SIZE:
        break;
    }
}

static void payload_read(struct read_ahead *t, struct slice payload)
{
    arena_init(&t->value, t->scratch->bytes_max);
    arena_reset(t->scratch);
    ProtobufCMessage *command;
    if (pb_arena_decode(t->scratch, &holdfastpb__command__descriptor, payload, PB_LOG_DEPTH_MAX,
                        &command) == PB_OK)
        read_ahead_command(t, (const Holdfastpb__Command *)command);
    arena_done(&t->value);
}

void keyspace_read_ahead(struct kv_view *view, struct slice payload, struct arena *scratch)
{
    struct read_ahead t = { .view = view, .scratch = scratch, .keys_left = READ_AHEAD_KEYS_MAX };
    payload_read(&t, payload);
}

bool keyspace_verify_ahead(struct kv_view *view, struct slice payload, struct arena *scratch)
{
    struct read_ahead t = {
        .view = view, .scratch = scratch, .keys_left = VERIFY_AHEAD_KEYS_MAX, .verifies = true
    };
    payload_read(&t, payload);
    return !t.is_damaged && t.keys_left > 0 && t.value_bytes < READ_AHEAD_VALUE_BYTES_MAX;
}

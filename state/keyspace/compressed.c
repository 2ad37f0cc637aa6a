#include "state/keyspace/compressed.h"

#include <stdlib.h>

#include "base/bytes.h"
#include "base/checksum.h"
#include "proto/pb_arena.h"
#include "proto/pb_value.h"
#include "storage/tree/compress.h"

enum { TAG_PLAIN, TAG_COMPRESSED };

/* Returns false to end the visit. */
typedef bool value_fn(void *owner, ProtobufCBinaryData *value);

static bool values_visit(const ProtobufCMessage *request, value_fn *fn, void *owner)
{
    if (request->descriptor == &etcdserverpb__put_request__descriptor)
        return fn(owner, &((Etcdserverpb__PutRequest *)request)->value);
    if (request->descriptor != &etcdserverpb__txn_request__descriptor)
        return true;
    const Etcdserverpb__TxnRequest *r = (const Etcdserverpb__TxnRequest *)request;
    for (size_t i = 0; i < r->n_success + r->n_failure; i++) {
        const Etcdserverpb__RequestOp *op =
            i < r->n_success ? r->success[i] : r->failure[i - r->n_success];
        /* The members of the union are pointers to messages. */
        if (op->request_case != ETCDSERVERPB__REQUEST_OP__REQUEST__NOT_SET &&
            !values_visit(&op->request_put->base, fn, owner))
            return false;
    }
    return true;
}

/* ---- decoding ---- */

bool compressed_value_decode(struct slice encoded, struct kv_record *record)
{
    record->value = record->compressed = slice_of(NULL, 0);
    if (encoded.size == 0)
        return true;
    struct slice rest = slice_of(encoded.data + 1, encoded.size - 1);
    if (encoded.data[0] == TAG_PLAIN) {
        record->value = rest;
        return true;
    }
    record->compressed = rest;
    return encoded.data[0] == TAG_COMPRESSED && rest.size > COMPRESSED_AT_FRAME &&
           get_le32(rest.data) >= encoded.size;
}

static bool value_verify(void *owner, ProtobufCBinaryData *encoded)
{
    size_t *savable_bytes = owner;
    struct kv_record r;
    if (!compressed_value_decode(slice_of_pb(*encoded), &r))
        return false;
    if (r.compressed.size == 0)
        return true;
    size_t size = get_le32(r.compressed.data);
    if (size - encoded->len > *savable_bytes)
        return false;
    *savable_bytes -= size - encoded->len;
    struct arena arena;
    arena_init(&arena, SIZE_MAX);
    bool is_valid =
        compress_restore(compressed_frame(r.compressed), size, &arena, &r.value) == STORE_OK &&
        checksum(r.value, 0) == get_le64(r.compressed.data + COMPRESSED_AT_CHECKSUM);
    arena_done(&arena);
    return is_valid;
}

bool compressed_verify(const Holdfastpb__Command *command, size_t saved_bytes_max,
                       uint32_t *ret_saved_bytes)
{
    size_t savable_bytes = saved_bytes_max;
    bool is_valid = values_visit(&command->put->base, value_verify, &savable_bytes);
    *ret_saved_bytes = (uint32_t)(saved_bytes_max - savable_bytes);
    return is_valid;
}

/* ---- encoding ---- */

struct candidates {
    size_t count;
    struct slice last;
};

static bool candidate_add(void *owner, ProtobufCBinaryData *value)
{
    struct candidates *c = owner;
    if (compress_is_promising(slice_of_pb(*value))) {
        c->count++;
        c->last = slice_of_pb(*value);
    }
    return true;
}

bool compressed_is_promising(const ProtobufCMessage *request, struct slice *ret_only)
{
    struct candidates c = { 0 };
    values_visit(request, candidate_add, &c);
    *ret_only = c.count == 1 ? c.last : slice_of(NULL, 0);
    return c.count > 0;
}

static bool value_encode(void *arena, ProtobufCBinaryData *value)
{
    struct slice plain = slice_of_pb(*value);
    if (plain.size == 0)
        return true;
    size_t frame_bytes;
    uint8_t *frame = compress_value(plain, &frame_bytes);
    value->len = 1 + (frame ? COMPRESSED_AT_FRAME + frame_bytes : plain.size);
    uint8_t *to = value->data = arena_alloc(arena, value->len);
    if (to && frame) {
        *to++ = TAG_COMPRESSED;
        put_le32(to, (uint32_t)plain.size);
        put_le64(to + COMPRESSED_AT_CHECKSUM, checksum(plain, 0));
        memcpy(to + COMPRESSED_AT_FRAME, frame, frame_bytes);
    } else if (to) {
        *to++ = TAG_PLAIN;
        slice_copy(to, plain);
    }
    free(frame);
    return to;
}

bool compressed_encode(struct slice command, struct arena *arena, struct slice *ret_command)
{
    ProtobufCMessage *message;
    uint32_t saved_bytes;
    if (pb_arena_decode(arena, &holdfastpb__command__descriptor, command, PB_LOG_DEPTH_MAX,
                        &message) != PB_OK ||
        !pb_can_be_repacked(message))
        return false;
    Holdfastpb__Command *c = (Holdfastpb__Command *)message;
    if (c->command_case == HOLDFASTPB__COMMAND__COMMAND_PUT)
        c->command_case = HOLDFASTPB__COMMAND__COMMAND_COMPRESSED_PUT;
    else if (c->command_case == HOLDFASTPB__COMMAND__COMMAND_TXN)
        c->command_case = HOLDFASTPB__COMMAND__COMMAND_COMPRESSED_TXN;
    else
        return false;
    return values_visit(&c->put->base, value_encode, arena) &&
           compressed_verify(c, command.size, &saved_bytes) &&
           pb_arena_pack(arena, message, ret_command) && ret_command->size < command.size;
}

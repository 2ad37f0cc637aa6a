/* field.h: helpers for packing messages by hand. protobuf-c's descriptor-driven packing is too slow
 * for large ranges and high event rates.
 *
 * As in proto3, a field with its default value is omitted. Field numbers must be below 16, so that
 * a tag is one byte.
 * Thread: any. */
#ifndef PROTO_FIELD_H
#define PROTO_FIELD_H

#include <string.h>

#include "base/varint.h"
#include "rpc.pb-c.h"

/* Field numbers of rpc.proto and kv.proto. */
enum { FIELD_HEADER = 1 }; /* in every response */
enum { HEADER_CLUSTER_ID = 1, HEADER_MEMBER_ID = 2, HEADER_REVISION = 3, HEADER_RAFT_TERM = 4 };
enum { KV_KEY = 1, KV_CREATE = 2, KV_MOD = 3, KV_VERSION = 4, KV_VALUE = 5, KV_LEASE = 6 };

enum { WIRE_VARINT = 0, WIRE_BYTES = 2, TAG_BYTES = 1 };

static inline size_t field_number_size(uint64_t number)
{
    return number == 0 ? 0 : TAG_BYTES + varint_size(number);
}

static inline size_t field_bytes_size(size_t size)
{
    return size == 0 ? 0 : TAG_BYTES + varint_size(size) + size;
}

/* Returns the size of a submessage with its tag and length. An empty one is not omitted. */
static inline size_t field_message_size(size_t size)
{
    return TAG_BYTES + varint_size(size) + size;
}

static inline uint8_t *field_number_put(uint8_t *to, int field, uint64_t number)
{
    if (number == 0)
        return to;
    *to++ = (uint8_t)(field << 3 | WIRE_VARINT);
    return varint_put(to, number);
}

/* Writes the tag and length of a length-delimited field. */
static inline uint8_t *field_length_put(uint8_t *to, int field, size_t size)
{
    *to++ = (uint8_t)(field << 3 | WIRE_BYTES);
    return varint_put(to, size);
}

static inline uint8_t *field_bytes_put(uint8_t *to, int field, ProtobufCBinaryData bytes)
{
    if (bytes.len == 0)
        return to;
    to = field_length_put(to, field, bytes.len);
    memcpy(to, bytes.data, bytes.len);
    return to + bytes.len;
}

static inline size_t field_header_size(const Etcdserverpb__ResponseHeader *h)
{
    return field_number_size(h->cluster_id) + field_number_size(h->member_id) +
           field_number_size((uint64_t)h->revision) + field_number_size(h->raft_term);
}

static inline uint8_t *field_header_put(uint8_t *to, const Etcdserverpb__ResponseHeader *h)
{
    to = field_length_put(to, FIELD_HEADER, field_header_size(h));
    to = field_number_put(to, HEADER_CLUSTER_ID, h->cluster_id);
    to = field_number_put(to, HEADER_MEMBER_ID, h->member_id);
    to = field_number_put(to, HEADER_REVISION, (uint64_t)h->revision);
    return field_number_put(to, HEADER_RAFT_TERM, h->raft_term);
}

static inline size_t field_kv_size(const Mvccpb__KeyValue *kv)
{
    return field_bytes_size(kv->key.len) + field_number_size((uint64_t)kv->create_revision) +
           field_number_size((uint64_t)kv->mod_revision) +
           field_number_size((uint64_t)kv->version) + field_bytes_size(kv->value.len) +
           field_number_size((uint64_t)kv->lease);
}

/* Writes everything that precedes the value's field. */
static inline uint8_t *field_kv_head_put(uint8_t *to, int field, const Mvccpb__KeyValue *kv)
{
    to = field_length_put(to, field, field_kv_size(kv));
    to = field_bytes_put(to, KV_KEY, kv->key);
    to = field_number_put(to, KV_CREATE, (uint64_t)kv->create_revision);
    to = field_number_put(to, KV_MOD, (uint64_t)kv->mod_revision);
    return field_number_put(to, KV_VERSION, (uint64_t)kv->version);
}

static inline uint8_t *field_kv_put(uint8_t *to, int field, const Mvccpb__KeyValue *kv)
{
    to = field_kv_head_put(to, field, kv);
    to = field_bytes_put(to, KV_VALUE, kv->value);
    return field_number_put(to, KV_LEASE, (uint64_t)kv->lease);
}

#endif

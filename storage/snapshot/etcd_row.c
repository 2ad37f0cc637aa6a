#include "storage/snapshot/etcd_row.h"

#include "base/bytes.h"
#include "proto/field.h"
#include "proto/pb_value.h"
#include "storage/tree/rev.h"

enum { AT_MAIN = 0, AT_SEPARATOR = 8, AT_SUB = 9, AT_TOMBSTONE = 17 };
enum { WIRE_FIXED64 = 1, WIRE_FIXED32 = 5 };

static Mvccpb__KeyValue key_value_of(const struct kv_record *record)
{
    Mvccpb__KeyValue kv = MVCCPB__KEY_VALUE__INIT;
    kv.key = pb_of_slice(record->key);
    if (record->tombstone)
        return kv;
    kv.create_revision = record->create_revision;
    kv.mod_revision = record->mod.main;
    kv.version = record->version;
    kv.value = pb_of_slice(record->value);
    kv.lease = record->lease;
    return kv;
}

size_t etcd_row_key(const struct kv_record *record, uint8_t to[ETCD_ROW_KEY_BYTES_MAX])
{
    put_be64(to + AT_MAIN, (uint64_t)record->mod.main);
    to[AT_SEPARATOR] = '_';
    put_be64(to + AT_SUB, record->mod.sub);
    to[AT_TOMBSTONE] = 't';
    return record->tombstone ? ETCD_ROW_KEY_BYTES_MAX : AT_TOMBSTONE;
}

size_t etcd_row_value_size(const struct kv_record *record)
{
    const Mvccpb__KeyValue kv = key_value_of(record);
    return field_kv_size(&kv);
}

void etcd_row_value_pack(const struct kv_record *record, uint8_t *to)
{
    const Mvccpb__KeyValue kv = key_value_of(record);
    mvccpb__key_value__pack(&kv, to);
}

/* Reads the rest of a field: its number, or else its bytes. Returns NULL if it is malformed. */
static const uint8_t *field_read(const uint8_t *at, const uint8_t *end, uint64_t type,
                                 uint64_t *ret_number, struct slice *ret_bytes)
{
    uint64_t size = type == WIRE_FIXED64 ? 8 : 4;
    if (type == WIRE_VARINT)
        return varint_get(at, end, ret_number);
    if (type == WIRE_BYTES)
        at = varint_get(at, end, &size);
    else if (type != WIRE_FIXED64 && type != WIRE_FIXED32)
        return NULL;
    if (at == NULL || size > (uint64_t)(end - at))
        return NULL;
    *ret_bytes = slice_of(at, size);
    return at + size;
}

/* Unlike protobuf-c, this copies nothing. It skips unknown fields. */
static bool key_value_parse(struct slice message, Mvccpb__KeyValue *kv)
{
    int64_t *const numbers[KV_LEASE + 1] = { [KV_CREATE] = &kv->create_revision,
                                             [KV_MOD] = &kv->mod_revision,
                                             [KV_VERSION] = &kv->version,
                                             [KV_LEASE] = &kv->lease };
    for (size_t offset = 0; offset < message.size;) {
        const uint8_t *end = message.data + message.size;
        uint64_t tag = 0, number = 0;
        struct slice bytes = {};
        const uint8_t *at = varint_get(message.data + offset, end, &tag);
        uint64_t field = tag >> 3, type = tag & 7;
        at = field > 0 ? field_read(at, end, type, &number, &bytes) : NULL;
        if (at == NULL)
            return false;
        offset = (size_t)(at - message.data);
        if (field > KV_LEASE)
            continue;
        if (type != (numbers[field] != NULL ? WIRE_VARINT : WIRE_BYTES))
            return false;
        if (numbers[field] != NULL)
            *numbers[field] = (int64_t)number;
        else
            *(field == KV_KEY ? &kv->key : &kv->value) = pb_of_slice(bytes);
    }
    return kv->key.len > 0 && kv->key.len + kv->value.len <= REV_TREE_RECORD_BYTES_MAX;
}

static bool put_is_sane(const Mvccpb__KeyValue *kv, int64_t revision)
{
    return kv->mod_revision == revision && kv->create_revision > 0 &&
           kv->create_revision <= revision && kv->version > 0;
}

enum etcd_row_kind etcd_row_parse(struct slice key, struct slice value,
                                  struct kv_record *ret_record)
{
    bool tombstone = key.size == ETCD_ROW_KEY_BYTES_MAX && key.data[AT_TOMBSTONE] == 't';
    if ((key.size != AT_TOMBSTONE && !tombstone) || key.data[AT_SEPARATOR] != '_')
        return ETCD_ROW_BAD;
    uint64_t main = get_be64(key.data + AT_MAIN);
    uint64_t sub = get_be64(key.data + AT_SUB);
    if (main == 0 || main > INT64_MAX || sub > UINT32_MAX)
        return ETCD_ROW_BAD;
    struct kv_record record = { .mod = { .main = (int64_t)main, .sub = (uint32_t)sub },
                                .tombstone = tombstone };
    if (value.size == 0 && !tombstone) {
        *ret_record = record;
        return ETCD_ROW_BUMP;
    }
    Mvccpb__KeyValue kv = MVCCPB__KEY_VALUE__INIT;
    if (!key_value_parse(value, &kv) || (!tombstone && !put_is_sane(&kv, record.mod.main)))
        return ETCD_ROW_BAD;
    record.key = slice_of_pb(kv.key);
    if (!tombstone) {
        record.value = slice_of_pb(kv.value);
        record.create_revision = kv.create_revision;
        record.version = kv.version;
        record.lease = kv.lease;
    }
    record.value_bytes = (uint32_t)record.value.size;
    record.checksum = kv_record_checksum(&record);
    *ret_record = record;
    return ETCD_ROW_CHANGE;
}

#include "storage/snapshot/etcd_row.h"

#include "base/bytes.h"
#include "kv.pb-c.h"
#include "proto/pb_arena.h"
#include "proto/pb_value.h"

enum { AT_MAIN = 0, AT_SEPARATOR = 8, AT_SUB = 9, AT_TOMBSTONE = 17 };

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
    return mvccpb__key_value__get_packed_size(&kv);
}

void etcd_row_value_pack(const struct kv_record *record, uint8_t *to)
{
    const Mvccpb__KeyValue kv = key_value_of(record);
    mvccpb__key_value__pack(&kv, to);
}

static bool put_is_sane(const Mvccpb__KeyValue *kv, int64_t revision)
{
    return kv->mod_revision == revision && kv->create_revision > 0 &&
           kv->create_revision <= revision && kv->version > 0;
}

enum etcd_row_kind etcd_row_parse(struct slice key, struct slice value, struct arena *arena,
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
    const Mvccpb__KeyValue *kv =
        (const Mvccpb__KeyValue *)pb_arena_unpack(arena, &mvccpb__key_value__descriptor, value);
    if (kv == NULL || kv->key.len == 0 || (!tombstone && !put_is_sane(kv, record.mod.main)))
        return ETCD_ROW_BAD;
    record.key = slice_of(kv->key.data, kv->key.len);
    if (!tombstone) {
        record.value = slice_of(kv->value.data, kv->value.len);
        record.create_revision = kv->create_revision;
        record.version = kv->version;
        record.lease = kv->lease;
    }
    record.value_bytes = (uint32_t)record.value.size;
    record.checksum = kv_record_checksum(&record);
    *ret_record = record;
    return ETCD_ROW_CHANGE;
}

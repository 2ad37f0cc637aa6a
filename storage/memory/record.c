#include "storage/memory/record.h"

#include "base/assert.h"
#include "base/bytes.h"
#include "base/checksum.h"

/* The layout that is hashed. The result is part of every row on disk and of HashKV, so changing it
 * requires a new row format. Key and value are hashed separately, so that a byte cannot move from
 * one to the other unnoticed. */
enum {
    AT_KEY = 0,
    AT_VALUE = 8,
    AT_KEY_BYTES = 16,
    AT_VALUE_BYTES = 20,
    AT_MAIN = 24,
    AT_SUB = 32,
    AT_TOMBSTONE = 36,
    AT_CREATE = 40,
    AT_VERSION = 48,
    AT_LEASE = 56,
    LAYOUT_BYTES = 64
};

static uint64_t checksum_with(const struct kv_record *record, size_t value_bytes,
                              uint64_t value_checksum)
{
    ASSERT(record->key.size <= UINT32_MAX);
    ASSERT(value_bytes <= UINT32_MAX);
    uint8_t bytes[LAYOUT_BYTES];
    put_le64(bytes + AT_KEY, checksum(record->key, 0));
    put_le64(bytes + AT_VALUE, value_checksum);
    put_le32(bytes + AT_KEY_BYTES, (uint32_t)record->key.size);
    put_le32(bytes + AT_VALUE_BYTES, (uint32_t)value_bytes);
    put_le64(bytes + AT_MAIN, (uint64_t)record->mod.main);
    put_le32(bytes + AT_SUB, record->mod.sub);
    put_le32(bytes + AT_TOMBSTONE, record->tombstone);
    put_le64(bytes + AT_CREATE, (uint64_t)record->create_revision);
    put_le64(bytes + AT_VERSION, (uint64_t)record->version);
    put_le64(bytes + AT_LEASE, (uint64_t)record->lease);
    return checksum(slice_of(bytes, sizeof bytes), 0);
}

uint64_t kv_record_checksum(const struct kv_record *record)
{
    return checksum_with(record, record->value.size, checksum(record->value, 0));
}

void kv_record_finalize(struct kv_record *record)
{
    const uint8_t *compressed = record->compressed.data;
    record->value_bytes = compressed ? get_le32(compressed) : (uint32_t)record->value.size;
    record->checksum = compressed ? checksum_with(record, record->value_bytes,
                                                  get_le64(compressed + COMPRESSED_AT_CHECKSUM))
                                  : kv_record_checksum(record);
}

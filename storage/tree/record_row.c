#include "storage/tree/record_row.h"

#include "base/bytes.h"
#include "base/varint.h"

enum {
    FORMAT = 2,
    FLAG_TOMBSTONE = 1,
    FLAG_LEASE = 2,
};

enum { AT_FORMAT = 0, AT_FLAGS = 1 };

enum {
    AT_NUMBERS = 2,
    VARINT32_BYTES_MAX = 5,
    LEASE_BYTES = 8,
    CHECKSUM_BYTES = 8,
    ROW_BYTES_MIN = 4, /* in any format */
};
_Static_assert(AT_NUMBERS + 2 * VARINT32_BYTES_MAX + 2 * VARINT_BYTES_MAX + LEASE_BYTES +
                       CHECKSUM_BYTES ==
                   RECORD_ROW_BYTES_MAX,
               "maximum header size");

size_t record_row_encode(const struct kv_record *record, uint32_t number,
                         uint8_t ret_bytes[RECORD_ROW_BYTES_MAX])
{
    ret_bytes[AT_FORMAT] = FORMAT;
    ret_bytes[AT_FLAGS] =
        (uint8_t)((record->tombstone ? FLAG_TOMBSTONE : 0) | (record->lease != 0 ? FLAG_LEASE : 0));
    uint8_t *to = varint_put(ret_bytes + AT_NUMBERS, number);
    to = varint_put(to, record->value_bytes);
    /* Create revisions are usually recent, so the difference is small. For a tombstone it is the
     * revision itself. Modular arithmetic makes any pair recoverable. */
    to = varint_put(to, (uint64_t)record->mod.main - (uint64_t)record->create_revision);
    to = varint_put(to, (uint64_t)record->version);
    if (record->lease != 0) { /* random, so a varint would be no shorter */
        put_le64(to, (uint64_t)record->lease);
        to += LEASE_BYTES;
    }
    put_le64(to, record->checksum);
    return (size_t)(to - ret_bytes) + CHECKSUM_BYTES;
}

static enum store_err numbers_decode(struct slice row, struct kv_record *record,
                                     uint32_t *ret_number, size_t *ret_size)
{
    const uint8_t *end = row.data + row.size;
    uint64_t number, value_bytes, age, version;
    const uint8_t *at = varint_get(row.data + AT_NUMBERS, end, &number);
    if (at != NULL)
        at = varint_get(at, end, &value_bytes);
    if (at != NULL)
        at = varint_get(at, end, &age);
    if (at != NULL)
        at = varint_get(at, end, &version);
    bool has_lease = (row.data[AT_FLAGS] & FLAG_LEASE) != 0;
    size_t lease_bytes = has_lease ? LEASE_BYTES : 0;
    if (at == NULL || (size_t)(end - at) < lease_bytes + CHECKSUM_BYTES || number > UINT32_MAX ||
        value_bytes > UINT32_MAX)
        return STORE_E_CORRUPT;
    record->lease = has_lease ? (int64_t)get_le64(at) : 0;
    if (has_lease && record->lease == 0)
        return STORE_E_CORRUPT; /* not canonical */
    at += lease_bytes;
    record->value_bytes = (uint32_t)value_bytes;
    record->create_revision = (int64_t)((uint64_t)record->mod.main - age);
    record->version = (int64_t)version;
    record->checksum = get_le64(at);
    *ret_number = (uint32_t)number;
    *ret_size = (size_t)(at - row.data) + CHECKSUM_BYTES;
    return STORE_OK;
}

enum store_err record_row_decode(struct slice row, struct kv_record *record, uint32_t *ret_number,
                                 size_t *ret_size)
{
    if (row.size < ROW_BYTES_MIN)
        return STORE_E_CORRUPT;
    uint8_t flags = row.data[AT_FLAGS];
    record->compressed = slice_of(NULL, 0);
    record->tombstone = (flags & FLAG_TOMBSTONE) != 0;
    if (row.data[AT_FORMAT] == FORMAT && (flags & ~(FLAG_TOMBSTONE | FLAG_LEASE)) == 0)
        return numbers_decode(row, record, ret_number, ret_size);
    return STORE_E_VERSION;
}

/* Run rows. A frequently changed key would fill leaves with nearly identical rows. In a run, each
 * change takes a quarter of the space of a separate row. */
#include "base/assert.h"
#include "base/bytes.h"
#include "base/varint.h"
#include "storage/tree/key_internal.h"

enum {
    AT_FORMAT = 0,
    AT_COUNT = 1,
    AT_RECORDS = 2,
    FORMAT = 3,
    CHECK_BYTES = 4,
    FLAG_TOMBSTONE = 1,
    FLAG_LEASE = 2,
    FLAG_PREV_PUT = 4,
    FLAGS = FLAG_TOMBSTONE | FLAG_LEASE | FLAG_PREV_PUT,
    LEASE_BYTES = 8,
    CHECKSUM_BYTES = 8,
};

/* Returns the preceding version, without signed overflow. */
static int64_t version_before(const struct kv_record *newer)
{
    return (int64_t)((uint64_t)newer->version - 1);
}

/* Returns whether `record` is the put directly before `newer`. */
static bool is_prev_put(const struct kv_record *record, const struct kv_record *newer)
{
    return !record->tombstone && !newer->tombstone && record->lease == newer->lease &&
           record->create_revision == newer->create_revision &&
           record->version == version_before(newer);
}

/* ---- writing ---- */

static uint8_t *fields_put(uint8_t *to, const struct kv_record *record)
{
    to = varint_put(to, (uint64_t)record->mod.main - (uint64_t)record->create_revision);
    to = varint_put(to, (uint64_t)record->version);
    if (record->lease == 0)
        return to;
    put_le64(to, (uint64_t)record->lease);
    return to + LEASE_BYTES;
}

static uint8_t *record_put(uint8_t *to, const struct kv_record *record, uint64_t distance,
                           bool is_prev)
{
    *to++ = (uint8_t)((record->tombstone ? FLAG_TOMBSTONE : 0) |
                      (record->lease != 0 && !is_prev ? FLAG_LEASE : 0) |
                      (is_prev ? FLAG_PREV_PUT : 0));
    to = varint_put(to, distance);
    to = varint_put(to, record->mod.sub);
    to = varint_put(to, record->value_bytes);
    if (!is_prev)
        to = fields_put(to, record);
    put_le64(to, record->checksum);
    return to + CHECKSUM_BYTES;
}

size_t key_tree_run_encode(struct slice row_key, const struct kv_record *records, size_t count,
                           uint8_t ret_row[KEY_TREE_RUN_ROW_BYTES_MAX])
{
    ASSERT(count > 0 && count <= KEY_TREE_RUN_MAX);
    if (count == 1)
        return key_tree_record_encode(row_key, records, ret_row);
    ret_row[AT_FORMAT] = FORMAT;
    ret_row[AT_COUNT] = (uint8_t)count;
    int64_t oldest = records[count - 1].mod.main;
    uint8_t *to = record_put(ret_row + AT_RECORDS, &records[0],
                             (uint64_t)(records[0].mod.main - oldest), false);
    for (size_t i = 1; i < count; i++) {
        const struct kv_record *newer = &records[i - 1];
        ASSERT(records[i].mod.main < newer->mod.main);
        to = record_put(to, &records[i], (uint64_t)(newer->mod.main - records[i].mod.main),
                        is_prev_put(&records[i], newer));
    }
    size_t size = (size_t)(to - ret_row) + CHECK_BYTES;
    put_le32(to, key_row_checksum(row_key, ret_row, size));
    return size;
}

/* ---- reading ---- */

static const uint8_t *fields_get(const uint8_t *at, const uint8_t *end, bool has_lease,
                                 struct kv_record *record)
{
    uint64_t age, version;
    at = varint_get(at, end, &age);
    if (at != NULL)
        at = varint_get(at, end, &version);
    if (at == NULL)
        return NULL;
    record->create_revision = (int64_t)((uint64_t)record->mod.main - age);
    record->version = (int64_t)version;
    if (!has_lease)
        return at;
    if (end - at < LEASE_BYTES)
        return NULL;
    record->lease = (int64_t)get_le64(at);
    return record->lease != 0 ? at + LEASE_BYTES : NULL;
}

/* Applies a distance to `from`: forwards for the first record, and backwards for the others. */
static bool distance_get(uint64_t distance, int64_t from, bool is_first, int64_t *ret_main)
{
    bool fits = is_first ? distance <= (uint64_t)(INT64_MAX - from) : distance <= (uint64_t)from;
    if (!fits || distance == 0)
        return false;
    *ret_main = is_first ? from + (int64_t)distance : from - (int64_t)distance;
    return true;
}

/* `newer` is NULL for the first record. Returns the address after the record, or NULL if it is
 * malformed. */
static const uint8_t *record_get(const uint8_t *at, const uint8_t *end, int64_t oldest,
                                 const struct kv_record *newer, struct kv_record *ret_record)
{
    if (at == end)
        return NULL;
    uint8_t flags = *at++;
    bool is_prev = (flags & FLAG_PREV_PUT) != 0;
    uint64_t distance, sub, value_bytes;
    at = varint_get(at, end, &distance);
    if (at != NULL)
        at = varint_get(at, end, &sub);
    if (at != NULL)
        at = varint_get(at, end, &value_bytes);
    if (at == NULL || (flags & ~FLAGS) != 0 || sub > UINT32_MAX || value_bytes > UINT32_MAX)
        return NULL;
    *ret_record = (struct kv_record){ .mod = { .sub = (uint32_t)sub },
                                      .tombstone = (flags & FLAG_TOMBSTONE) != 0,
                                      .value_bytes = (uint32_t)value_bytes };
    if (!distance_get(distance, newer != NULL ? newer->mod.main : oldest, newer == NULL,
                      &ret_record->mod.main))
        return NULL;
    if (!is_prev) {
        at = fields_get(at, end, (flags & FLAG_LEASE) != 0, ret_record);
    } else if (newer != NULL && (flags & FLAG_LEASE) == 0) {
        ret_record->create_revision = newer->create_revision;
        ret_record->version = version_before(newer);
        ret_record->lease = newer->lease;
    }
    bool is_canonical = newer == NULL ? !is_prev : is_prev == is_prev_put(ret_record, newer);
    if (at == NULL || !is_canonical || end - at < CHECKSUM_BYTES)
        return NULL;
    ret_record->checksum = get_le64(at);
    return at + CHECKSUM_BYTES;
}

static enum store_err run_get(struct slice row, int64_t oldest, struct key_tree_run *ret_run)
{
    const uint8_t *end = row.data + row.size - CHECK_BYTES;
    const uint8_t *at = row.data + AT_RECORDS;
    uint32_t count = row.data[AT_COUNT];
    if (count < 2 || count > KEY_TREE_RUN_MAX)
        return STORE_E_CORRUPT;
    for (uint32_t i = 0; i < count && at != NULL; i++)
        at = record_get(at, end, oldest, i > 0 ? &ret_run->records[i - 1] : NULL,
                        &ret_run->records[i]);
    ret_run->count = count;
    bool is_complete = at == end && ret_run->records[count - 1].mod.main == oldest;
    return is_complete ? STORE_OK : STORE_E_CORRUPT;
}

enum store_err key_tree_run_decode(struct slice row, int64_t oldest, struct key_tree_run *ret_run)
{
    if (row.data[AT_FORMAT] == FORMAT)
        return run_get(row, oldest, ret_run);
    ret_run->count = 1;
    ret_run->records[0].key = slice_of(NULL, 0);
    ret_run->records[0].mod.main = oldest;
    return key_tree_record_decode(row, &ret_run->records[0]);
}

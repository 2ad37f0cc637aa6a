#include "backup/restore/etcd_tables.h"

#include "base/bytes.h"
#include "proto/pb_arena.h"
#include "state/keyspace/auth.h"
#include "state/keyspace/lease_rows.h"
#include "state/keyspace/quota.h"

struct tables {
    struct etcd_file *file;
    bool is_conversion;
    struct memtable *rows;
    int64_t row_count;
    uint64_t auth_revision;
    size_t quota_count;
    struct memtable *keys; /* keys that ever had a lease, each with its current lease */
};

static bool row_add(struct tables *p, enum keyspace_table table, struct slice key, struct slice row)
{
    uint8_t bytes[1 + KEYSPACE_ROW_KEY_BYTES_MAX];
    bytes[0] = (uint8_t)table;
    memcpy(bytes + 1, key.data, key.size);
    const struct kv_record record = { .key = slice_of(bytes, 1 + key.size),
                                      .value = row,
                                      .mod = { .main = ++p->row_count } };
    return memtable_insert(p->rows, &record);
}

static bool lease_exists(const struct tables *p, int64_t id)
{
    const struct keyspace_lease lease = { .id = id };
    uint8_t key[1 + LEASE_KEY_BYTES] = { KEYSPACE_TABLE_LEASES };
    uint8_t row[LEASE_ROW_BYTES_MAX];
    lease_row_encode(&lease, key + 1, row);
    return memtable_get(p->rows, slice_of(key, sizeof key), INT64_MAX) != NULL;
}

/* ---- leases ---- */

static enum bolt_err leases_read(struct tables *p, bool *ret_any)
{
    struct bolt_walk walk;
    bool found;
    *ret_any = false;
    enum bolt_err err = bolt_walk_open(&walk, &p->file->bolt, "lease", &found);
    while (err == BOLT_OK && found) {
        struct slice key;
        struct slice value;
        struct keyspace_lease lease;
        uint8_t id[LEASE_KEY_BYTES];
        uint8_t row[LEASE_ROW_BYTES_MAX];
        err = bolt_walk_next(&walk, &key, &value, &found);
        if (err != BOLT_OK || !found)
            break;
        *ret_any = true;
        if (!lease_from_etcd(key, value, &lease)) {
            error_set(&p->file->bolt.error, "invalid lease record");
            err = BOLT_E_DAMAGED;
            break;
        }
        if (p->is_conversion)
            lease.remaining_s = 0;
        struct slice encoded = lease_row_encode(&lease, id, row);
        if (!row_add(p, KEYSPACE_TABLE_LEASES, slice_of(id, sizeof id), encoded))
            err = BOLT_E_NOMEM;
    }
    bolt_walk_close(&walk);
    return err;
}

/* A later change may detach a key from its lease, so changes without a lease count as well. */
static enum bolt_err leased_keys_find(struct tables *p)
{
    struct etcd_walk walk;
    enum bolt_err err = etcd_walk_open(&walk, p->file);
    for (bool found = err == BOLT_OK; found;) {
        struct kv_record record;
        err = etcd_walk_next(&walk, &record, &found);
        found = found && err == BOLT_OK;
        if (!found || (record.lease == 0 && !memtable_get(p->keys, record.key, INT64_MAX)))
            continue;
        const struct kv_record now = { .key = record.key,
                                       .mod = record.mod,
                                       .lease = record.lease };
        if (!memtable_insert(p->keys, &now)) {
            err = BOLT_E_NOMEM;
            break;
        }
    }
    etcd_walk_close(&walk);
    return err;
}

static enum bolt_err keys_attach(struct tables *p)
{
    struct slice last = { 0 };
    const struct memtable_node *at = memtable_seek(p->keys, slice_of(NULL, 0), INT64_MAX);
    for (; at; at = memtable_next(at)) {
        struct kv_record key = memtable_record(at);
        bool is_newest = last.size == 0 || !slice_equal(last, key.key);
        last = key.key;
        if (!is_newest || key.lease == 0 || !lease_exists(p, key.lease))
            continue;
        if (key.key.size > KEYSPACE_LEASE_KEY_BYTES_MAX) {
            error_set(&p->file->bolt.error, "a key with a lease is longer than %d bytes",
                      KEYSPACE_LEASE_KEY_BYTES_MAX);
            return BOLT_E_DAMAGED;
        }
        struct attached_key attached;
        struct slice row_key = attached_key_make(&attached, key.lease, key.key);
        if (!row_add(p, KEYSPACE_TABLE_LEASE_KEYS, row_key,
                     attached.is_truncated ? key.key : slice_of(NULL, 0)))
            return BOLT_E_NOMEM;
    }
    return BOLT_OK;
}

/* ---- users, roles and quotas, whose rows need no conversion ---- */

static bool row_is_valid(struct tables *p, const struct etcd_table *table, struct slice key,
                         struct slice value)
{
    if (table->number == KEYSPACE_TABLE_QUOTAS)
        return ++p->quota_count <= QUOTAS_MAX && quota_etcd_row_is_valid(key, value);
    struct arena arena;
    bool is_valid =
        key.size > 0 && key.size <= AUTH_NAME_BYTES_MAX && value.size <= KV_ROW_BYTES_MAX;
    const ProtobufCMessageDescriptor *message =
        table->number == KEYSPACE_TABLE_USERS   ? &authpb__user__descriptor
        : table->number == KEYSPACE_TABLE_ROLES ? &authpb__role__descriptor
                                                : NULL;
    arena_init(&arena, SIZE_MAX); /* as in struct auth_reader */
    if (is_valid && message)
        is_valid = pb_arena_unpack(&arena, message, value) != NULL;
    arena_done(&arena);
    return is_valid;
}

static bool converted_user_add(struct tables *p, struct slice key, struct slice value)
{
    struct arena arena;
    struct slice row;
    arena_init(&arena, SIZE_MAX);
    Authpb__User *user = (Authpb__User *)pb_arena_unpack(&arena, &authpb__user__descriptor, value);
    if (user)
        user->password_revision = AUTH_PASSWORD_CONVERTED;
    bool ok = user && pb_arena_pack(&arena, &user->base, &row) && row.size <= KV_ROW_BYTES_MAX &&
              row_add(p, KEYSPACE_TABLE_USERS, key, row);
    arena_done(&arena);
    return ok;
}

static enum bolt_err bucket_copy(struct tables *p, const struct etcd_table *table)
{
    struct bolt_walk walk;
    bool found;
    enum bolt_err err = bolt_walk_open(&walk, &p->file->bolt, table->bucket, &found);
    while (err == BOLT_OK && found) {
        struct slice key;
        struct slice value;
        err = bolt_walk_next(&walk, &key, &value, &found);
        if (err != BOLT_OK || !found)
            break;
        if (!row_is_valid(p, table, key, value)) {
            error_set(&p->file->bolt.error,
                      "bucket %s has an invalid row, or a name that is too long", table->bucket);
            err = BOLT_E_DAMAGED;
        } else if (table->number == KEYSPACE_TABLE_AUTH && value.size == sizeof p->auth_revision &&
                   slice_is_text(key, AUTH_REVISION_KEY)) {
            p->auth_revision = get_be64(value.data);
        } else if (table->number == KEYSPACE_TABLE_USERS && p->is_conversion) {
            err = converted_user_add(p, key, value) ? BOLT_OK : BOLT_E_NOMEM;
        } else if (!row_add(p, (enum keyspace_table)table->number, key, value)) {
            err = BOLT_E_NOMEM;
        }
    }
    bolt_walk_close(&walk);
    return err;
}

static enum bolt_err buckets_copy(struct tables *p)
{
    enum bolt_err err = BOLT_OK;
    for (const struct etcd_table *table = keyspace_etcd_tables; table->bucket && err == BOLT_OK;
         table++) {
        /* A converted cluster starts at a feature level that has no quotas. */
        if (table->to_etcd == auth_row_to_etcd ||
            (table->number == KEYSPACE_TABLE_QUOTAS && !p->is_conversion))
            err = bucket_copy(p, table);
    }
    /* The restored cluster must not reuse the auth revisions that followed the snapshot. */
    uint8_t row[sizeof p->auth_revision];
    put_be64(row, p->auth_revision | AUTH_RANGE_ENDED);
    if (err == BOLT_OK && !row_add(p, KEYSPACE_TABLE_AUTH, slice_of_text(AUTH_REVISION_KEY),
                                   slice_of(row, sizeof row)))
        err = BOLT_E_NOMEM;
    return err;
}

static enum bolt_err tables_read(struct tables *p, struct memtable **ret_rows)
{
    struct hash_seed seed = hash_seed_random(p->file->bolt.io);
    p->rows = memtable_new(seed);
    p->keys = memtable_new(seed);
    bool any = false;
    enum bolt_err err = p->rows && p->keys ? leases_read(p, &any) : BOLT_E_NOMEM;
    if (err == BOLT_OK && any)
        err = leased_keys_find(p);
    if (err == BOLT_OK && any)
        err = keys_attach(p);
    if (err == BOLT_OK)
        err = buckets_copy(p);
    memtable_unref(p->keys);
    if (err != BOLT_OK) {
        memtable_unref(p->rows);
        p->rows = NULL;
    }
    *ret_rows = p->rows;
    return err;
}

enum bolt_err etcd_tables_read(struct etcd_file *file, struct memtable **ret_rows)
{
    struct tables p = { .file = file };
    return tables_read(&p, ret_rows);
}

enum bolt_err etcd_tables_convert(struct etcd_file *file, struct memtable **ret_rows,
                                  uint64_t *ret_auth_revision)
{
    struct tables p = { .file = file, .is_conversion = true };
    enum bolt_err err = tables_read(&p, ret_rows);
    *ret_auth_revision = p.auth_revision;
    return err;
}

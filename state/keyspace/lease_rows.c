#include "state/keyspace/lease_rows.h"

#include <openssl/sha.h>

#include "base/assert.h"
#include "base/bytes.h"
#include "etcd_lease.pb-c.h"
#include "state/keyspace/auth.h"
#include "state/keyspace/quota.h"

/* A lease: key id (8, BE); row ttl (8) | remaining (8) | granted index (8) | owner (8). The last
 * two fields are omitted if they are trailing zeros. */
enum { AT_TTL = 0, AT_REMAINING = 8, AT_GRANTED = 16, AT_OWNER = 24 };

/* An attached key: key id (8, BE) | the client's key; the row is empty. If the client's key is too
 * long for a row key, its prefix and its SHA-256 are used instead, and the row holds the whole key.
 * The hash must be collision-resistant: clients choose the keys, and if two shared a row, one would
 * outlive the lease. */
enum { KEY_BYTES_MAX = KEYSPACE_ROW_KEY_BYTES_MAX - LEASE_KEY_BYTES };
_Static_assert(ATTACHED_KEY_PREFIX_BYTES + SHA256_DIGEST_LENGTH == KEY_BYTES_MAX,
               "a truncated key fills the row key");

struct slice lease_row_encode(const struct keyspace_lease *lease, uint8_t key[LEASE_KEY_BYTES],
                              uint8_t row[LEASE_ROW_BYTES_MAX])
{
    put_be64(key, (uint64_t)lease->id);
    put_le64(row + AT_TTL, (uint64_t)lease->ttl_s);
    put_le64(row + AT_REMAINING, (uint64_t)lease->remaining_s);
    put_le64(row + AT_GRANTED, lease->granted_index);
    put_le64(row + AT_OWNER, lease->owner);
    if (lease->owner != 0)
        return slice_of(row, LEASE_ROW_BYTES_MAX);
    return slice_of(row, lease->granted_index == 0 ? AT_GRANTED : AT_OWNER);
}

bool lease_row_decode(struct slice key, struct slice row, struct keyspace_lease *ret_lease)
{
    if (key.size != LEASE_KEY_BYTES ||
        (row.size != AT_GRANTED && row.size != AT_OWNER && row.size != LEASE_ROW_BYTES_MAX))
        return false;
    *ret_lease = (struct keyspace_lease){
        .id = (int64_t)get_be64(key.data),
        .ttl_s = (int64_t)get_le64(row.data + AT_TTL),
        .remaining_s = (int64_t)get_le64(row.data + AT_REMAINING),
        .granted_index = row.size > AT_GRANTED ? get_le64(row.data + AT_GRANTED) : 0,
        .owner = row.size > AT_OWNER ? get_le64(row.data + AT_OWNER) : 0,
    };
    return true;
}

struct slice attached_key_make(struct attached_key *to, int64_t lease, struct slice key)
{
    put_be64(to->bytes, (uint64_t)lease);
    to->is_truncated = key.size >= KEY_BYTES_MAX;
    size_t head_bytes = to->is_truncated ? ATTACHED_KEY_PREFIX_BYTES : key.size;
    if (head_bytes > 0)
        memcpy(to->bytes + LEASE_KEY_BYTES, key.data, head_bytes);
    to->size = LEASE_KEY_BYTES + head_bytes;
    if (to->is_truncated) {
        ASSERT(SHA256(key.data, key.size, to->bytes + to->size));
        to->size += SHA256_DIGEST_LENGTH;
    }
    return slice_of(to->bytes, to->size);
}

bool attached_key_read(struct slice row_key, struct slice row, int64_t *ret_lease,
                       struct slice *ret_key)
{
    if (row_key.size < LEASE_KEY_BYTES)
        return false;
    *ret_lease = (int64_t)get_be64(row_key.data);
    *ret_key = row.size > 0
                   ? row
                   : slice_of(row_key.data + LEASE_KEY_BYTES, row_key.size - LEASE_KEY_BYTES);
    return true;
}

/* ---- etcd's format ---- */

static bool lease_to_etcd(struct slice key, struct slice row, struct arena *arena,
                          struct slice *ret_key, struct slice *ret_value)
{
    struct keyspace_lease lease;
    if (!lease_row_decode(key, row, &lease))
        return false;
    Etcdleasepb__Lease message = ETCDLEASEPB__LEASE__INIT;
    message.id = lease.id;
    message.ttl = lease.ttl_s;
    message.remaining_ttl = lease.remaining_s;
    size_t size = etcdleasepb__lease__get_packed_size(&message);
    uint8_t *to = arena_alloc(arena, size);
    if (!to)
        return false;
    *ret_key = key;
    *ret_value = slice_of(to, etcdleasepb__lease__pack(&message, to));
    return true;
}

const struct etcd_table keyspace_etcd_tables[] = {
    { "auth", KEYSPACE_TABLE_AUTH, auth_row_to_etcd },
    { "authRoles", KEYSPACE_TABLE_ROLES, auth_row_to_etcd },
    { "authUsers", KEYSPACE_TABLE_USERS, auth_row_to_etcd },
    { "lease", KEYSPACE_TABLE_LEASES, lease_to_etcd },
    { "quotas", KEYSPACE_TABLE_QUOTAS, quota_row_to_etcd },
    { NULL, 0, NULL },
};

bool lease_from_etcd(struct slice key, struct slice value, struct keyspace_lease *ret_lease)
{
    Etcdleasepb__Lease *message = etcdleasepb__lease__unpack(NULL, value.size, value.data);
    if (!message)
        return false;
    *ret_lease = (struct keyspace_lease){ .id = message->id,
                                          .ttl_s = message->ttl,
                                          .remaining_s = message->remaining_ttl };
    etcdleasepb__lease__free_unpacked(message, NULL);
    return key.size == LEASE_KEY_BYTES && get_be64(key.data) == (uint64_t)ret_lease->id &&
           ret_lease->id != 0;
}

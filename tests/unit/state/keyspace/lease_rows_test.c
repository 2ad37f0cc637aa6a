#include <criterion/criterion.h>

#include "base/checksum.h"
#include "state/keyspace/lease_rows.h"

static const struct keyspace_lease lease = {
    .id = -2, .ttl_s = 60, .remaining_s = 7, .granted_index = 99, .owner = 1234
};

static void expect_same(const struct keyspace_lease *found)
{
    cr_assert_eq(found->id, lease.id);
    cr_assert_eq(found->ttl_s, lease.ttl_s);
    cr_assert_eq(found->remaining_s, lease.remaining_s);
}

Test(lease_rows, a_lease_round_trips_through_the_etcd_format)
{
    uint8_t key[LEASE_KEY_BYTES];
    uint8_t bytes[LEASE_ROW_BYTES_MAX];
    struct keyspace_lease found;
    struct slice row = lease_row_encode(&lease, key, bytes);
    cr_assert(lease_row_decode(slice_of(key, sizeof key), row, &found));
    expect_same(&found);
    cr_assert_eq(found.granted_index, lease.granted_index);
    cr_assert_eq(found.owner, lease.owner);
    struct arena arena;
    struct slice etcd_key;
    struct slice value;
    arena_init(&arena, 4096);
    const struct etcd_table *table = keyspace_etcd_tables;
    while (strcmp(table->bucket, "lease") != 0)
        table++;
    cr_assert(table->to_etcd(slice_of(key, sizeof key), row, &arena, &etcd_key, &value));
    found = (struct keyspace_lease){ 0 };
    cr_assert(lease_from_etcd(etcd_key, value, &found));
    expect_same(&found);
    key[0] ^= 1;
    cr_assert_not(lease_from_etcd(slice_of(key, sizeof key), value, &found),
                  "the key of another lease");
    cr_assert_not(lease_from_etcd(etcd_key, slice_of_text("\xff"), &found));
    cr_assert_not(lease_row_decode(slice_of(key, 7), row, &found));
    arena_done(&arena);
}

/* Members must agree on the exact bytes of these rows. */
Test(lease_rows, a_row_without_a_grant_index_is_16_bytes_long)
{
    const struct keyspace_lease old = { .id = 3, .ttl_s = 0x102, .remaining_s = 5 };
    const uint8_t golden[] = { 2, 1, 0, 0, 0, 0, 0, 0, 5, 0, 0, 0, 0, 0, 0, 0 };
    uint8_t key[LEASE_KEY_BYTES];
    uint8_t bytes[LEASE_ROW_BYTES_MAX];
    struct keyspace_lease found;
    struct slice row = lease_row_encode(&old, key, bytes);
    cr_assert(slice_equal(row, slice_of(golden, sizeof golden)));
    cr_assert(lease_row_decode(slice_of(key, sizeof key), row, &found));
    cr_assert_eq(found.granted_index, 0);
    cr_assert_eq(found.ttl_s, old.ttl_s);
}

Test(lease_rows, a_key_of_any_length_can_be_read_from_its_row)
{
    uint8_t text[2000];
    memset(text, 'k', sizeof text);
    for (size_t size = 1; size <= sizeof text; size += size < 500 ? 1 : 250) {
        struct attached_key attached;
        struct slice key = slice_of(text, size);
        struct slice row_key = attached_key_make(&attached, 5, key);
        struct slice found;
        int64_t id;
        cr_assert_leq(row_key.size, KEYSPACE_ROW_KEY_BYTES_MAX);
        cr_assert(attached_key_read(row_key, attached.is_truncated ? key : slice_of(NULL, 0), &id,
                                    &found));
        cr_assert_eq(id, 5);
        cr_assert(slice_equal(found, key));
    }
}

/* XXH3 multiplies the halves of each word after mixing in a public constant. Two words that cancel
 * its low half can trade a bit of their high halves without changing the result. */
Test(lease_rows, long_keys_with_equal_checksums_get_different_rows)
{
    uint8_t texts[2][1024];
    struct attached_key attached[2];
    struct slice keys[2];
    for (int i = 0; i < 2; i++) {
        memset(texts[i], 'k', sizeof texts[i]);
        memcpy(texts[i] + 512, (uint8_t[]){ 0x3c, 0x28, 0x52, 0xbb }, 4);
        memcpy(texts[i] + 768, (uint8_t[]){ 0xa8, 0xfa, 0x76, 0x3f }, 4);
        texts[i][i == 0 ? 516 : 772] ^= 1;
        keys[i] = slice_of(texts[i], sizeof texts[i]);
    }
    for (uint64_t seed = 0; seed < 2; seed++)
        cr_assert_eq(checksum(keys[0], seed), checksum(keys[1], seed));
    cr_assert_not(slice_equal(attached_key_make(&attached[0], 5, keys[0]),
                              attached_key_make(&attached[1], 5, keys[1])));
}

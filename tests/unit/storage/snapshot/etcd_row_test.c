#include "storage/snapshot/etcd_row.h"

#include <criterion/criterion.h>

static const struct kv_record put = { .key = { (const uint8_t *)"key", 3 },
                                      .value = { (const uint8_t *)"value", 5 },
                                      .mod = { 300, 1 },
                                      .create_revision = 200,
                                      .version = 3,
                                      .lease = -7 };

/* Parses the row of `put`, followed by these bytes. */
static enum etcd_row_kind parse_with(struct slice tail, struct kv_record *ret_record)
{
    static uint8_t key[ETCD_ROW_KEY_BYTES_MAX], value[128];
    size_t size = etcd_row_value_size(&put);
    etcd_row_value_pack(&put, value);
    slice_copy(value + size, tail);
    return etcd_row_parse(slice_of(key, etcd_row_key(&put, key)), slice_of(value, size + tail.size),
                          ret_record);
}

Test(etcd_row, unknown_fields_are_skipped)
{
    struct kv_record record;
    struct slice unknown = slice_of_text("\x38\x01"
                                         "\x41zzzzzzzz"
                                         "\x4a\x02zz"
                                         "\x85\x01zzzz");
    cr_assert_eq(parse_with(unknown, &record), ETCD_ROW_CHANGE);
    cr_assert(slice_equal(record.key, put.key) && slice_equal(record.value, put.value));
    cr_assert_eq(record.checksum, kv_record_checksum(&put));
}

Test(etcd_row, malformed_fields_are_refused)
{
    static const char *const tails[] = {
        "\x80",       /* part of a tag */
        "\x02\x01z",  /* field 0 */
        "\x38",       /* no number */
        "\x2a\x03zz", /* part of the value */
        "\x2a\xff\xff\xff\xff\xff\xff\xff\xff\xff\x01",
        "\x41zzz",   /* part of a fixed64 */
        "\x3b",      /* a group */
        "\x28\x01",  /* a number as the value */
        "\x22\x01z", /* bytes as the version */
    };
    struct kv_record record;
    for (size_t i = 0; i < sizeof tails / sizeof *tails; i++)
        cr_assert_eq(parse_with(slice_of_text(tails[i]), &record), ETCD_ROW_BAD, "%zu", i);
}

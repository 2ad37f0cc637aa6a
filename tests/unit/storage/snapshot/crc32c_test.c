#include "storage/snapshot/crc32c.h"

#include <criterion/criterion.h>

static uint32_t crc_by_bits(struct slice bytes)
{
    uint32_t crc = UINT32_MAX;
    for (size_t i = 0; i < bytes.size; i++) {
        crc ^= bytes.data[i];
        for (int bit = 0; bit < 8; bit++)
            crc = crc >> 1 ^ (crc & 1 ? 0x82f63b78 : 0);
    }
    return ~crc;
}

Test(crc32c, matches_the_definition_at_every_length_and_alignment)
{
    uint8_t bytes[40];
    for (size_t i = 0; i < sizeof bytes; i++)
        bytes[i] = (uint8_t)(i * 151 + 200);
    cr_assert_eq(crc32c(0, slice_of_text("123456789")), 0xe3069283);
    for (size_t size = 0; size <= sizeof bytes; size++) {
        for (size_t cut = 0; cut <= size; cut++) {
            uint32_t first = crc32c(0, slice_of(bytes, cut));
            cr_assert_eq(crc32c(first, slice_of(bytes + cut, size - cut)),
                         crc_by_bits(slice_of(bytes, size)));
        }
    }
}

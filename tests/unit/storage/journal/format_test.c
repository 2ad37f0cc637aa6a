#include <criterion/criterion.h>

#include "base/bytes.h"
#include "base/checksum.h"
#include "storage/journal/format.h"
#include "tests/support/fake_io.h"

enum { PAGE = JOURNAL_ALIGN_BYTES };

static const uint8_t incarnation[INCARNATION_BYTES] = { 0x10, 0x11, 0x12, 0x13, 0x14, 0x15,
                                                        0x16, 0x17, 0x18, 0x19, 0x1a, 0x1b,
                                                        0x1c, 0x1d, 0x1e, 0x1f };

static struct journal_owner test_owner(void)
{
    return journal_owner_of(0x0102030405060708, incarnation);
}

static void expect_bytes(const uint8_t *got, const uint8_t *want, size_t size, const char *what)
{
    for (size_t i = 0; i < size; i++)
        cr_assert_eq(got[i], want[i], "%s, byte %zu: %02x, not %02x", what, i, got[i], want[i]);
}

/* Page format 1. Any change requires a new format version, and this one must stay readable. */
static const uint8_t golden_pages[3][72] = {
    {
        0x96, 0x8d, 0x81, 0xad, 0x23, 0xc1, 0x79, 0xa8, 0x48, 0x46, 0x4a, 0x2d, 0x53, 0x45, 0x47,
        0x00, 0x01, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x08, 0x07, 0x06, 0x05, 0x04, 0x03,
        0x02, 0x01, 0x10, 0x11, 0x12, 0x13, 0x14, 0x15, 0x16, 0x17, 0x18, 0x19, 0x1a, 0x1b, 0x1c,
        0x1d, 0x1e, 0x1f, 0x71, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x88, 0x87, 0x86, 0x85,
        0x84, 0x83, 0x82, 0x81, 0x03, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00,
    },
    {
        0xb8, 0x7c, 0x71, 0xc6, 0x76, 0x34, 0x82, 0x40, 0x48, 0x46, 0x4a, 0x2d, 0x48, 0x41, 0x52,
        0x44, 0x01, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x08, 0x07, 0x06, 0x05, 0x04, 0x03,
        0x02, 0x01, 0x10, 0x11, 0x12, 0x13, 0x14, 0x15, 0x16, 0x17, 0x18, 0x19, 0x1a, 0x1b, 0x1c,
        0x1d, 0x1e, 0x1f, 0x72, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x88, 0x87, 0x86, 0x85,
        0x84, 0x83, 0x82, 0x81, 0x03, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00,
    },
    {
        0x4f, 0x67, 0x31, 0xfc, 0xf5, 0x97, 0xc2, 0x27, 0x48, 0x46, 0x4a, 0x2d, 0x4d, 0x41, 0x52,
        0x4b, 0x01, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x08, 0x07, 0x06, 0x05, 0x04, 0x03,
        0x02, 0x01, 0x10, 0x11, 0x12, 0x13, 0x14, 0x15, 0x16, 0x17, 0x18, 0x19, 0x1a, 0x1b, 0x1c,
        0x1d, 0x1e, 0x1f, 0x73, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x88, 0x87, 0x86, 0x85,
        0x84, 0x83, 0x82, 0x81, 0x03, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00,
    },
};

/* Format 3. */
static const uint8_t golden_batch[JOURNAL_BATCH_HEADER_BYTES + 5] = {
    0xa5, 0xd6, 0x2e, 0x4c, 0x4a, 0xff, 0xec, 0x65, 0x0a, 0x63, 0x39, 0x28, 0xcd, 0x74, 0x5a,
    0x8c, 0x48, 0x46, 0x4a, 0x42, 0x41, 0x54, 0x43, 0x48, 0x03, 0x00, 0x00, 0x00, 0x01, 0x00,
    0x00, 0x00, 0x28, 0x27, 0x26, 0x25, 0x24, 0x23, 0x22, 0x21, 0x38, 0x37, 0x36, 0x35, 0x34,
    0x33, 0x32, 0x31, 0x09, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x48, 0x47, 0x46, 0x45,
    0x44, 0x43, 0x42, 0x41, 0x0b, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x08, 0x00, 0x00,
    0x00, 0x00, 0x00, 0x00, 0x00, 0x58, 0x57, 0x56, 0x55, 0x54, 0x53, 0x52, 0x51, 0x27, 0x27,
    0x26, 0x25, 0x24, 0x23, 0x22, 0x21, 0x68, 0x67, 0x66, 0x65, 0x64, 0x63, 0x62, 0x61, 0x05,
    0x00, 0x00, 0x00, 0x02, 0x00, 0x00, 0x00, 0x07, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00,
    0x78, 0x77, 0x76, 0x75, 0x74, 0x73, 0x72, 0x71, 0x68, 0x65, 0x6c, 0x6c, 0x6f,
};

static const struct journal_batch_header batch_header = {
    .number = 0x2122232425262728,
    .generation = 0x3132333435363738,
    .hard = { .term = 9, .vote = 0x4142434445464748, .commit = 11 },
    .prev = { .term = 8, .index = 0x5152535455565758 },
    .known_durable = 0x2122232425262727,
    .prev_sum = 0x6162636465666768,
    .entry_count = 1,
    .payload_bytes = 5,
    .reset = JOURNAL_RESET_KEEP,
    .reset_pos = { .term = 7, .index = 0x7172737475767778 },
};

Test(journal_format, golden_pages)
{
    struct journal_owner owner = test_owner();
    for (size_t kind = 0; kind < 3; kind++) {
        uint8_t page[PAGE];
        struct journal_page written = { .number = 0x71 + kind, .a = 0x8182838485868788, .b = 3 };
        journal_page_encode(page, (enum journal_page_kind)kind, &owner, &written);
        expect_bytes(page, golden_pages[kind], sizeof golden_pages[kind], "page");
        cr_assert(journal_is_zero(page + 72, PAGE - 72));
        struct journal_page read = { 0 };
        cr_assert_eq(journal_page_decode(page, (enum journal_page_kind)kind, &owner, &read),
                     JOURNAL_VERDICT_OK);
        cr_assert(read.number == written.number && read.a == written.a && read.b == written.b);
    }
}

static void expect_header(const struct journal_batch_header *read)
{
    cr_assert_eq(read->number, batch_header.number);
    cr_assert_eq(read->generation, batch_header.generation);
    cr_assert_eq(read->hard.term, 9);
    cr_assert_eq(read->hard.vote, batch_header.hard.vote);
    cr_assert_eq(read->hard.commit, 11);
    cr_assert_eq(read->prev.term, 8);
    cr_assert_eq(read->prev.index, batch_header.prev.index);
    cr_assert_eq(read->known_durable, batch_header.known_durable);
    cr_assert_eq(read->prev_sum, batch_header.prev_sum);
    cr_assert_eq(read->entry_count, 1);
    cr_assert_eq(read->payload_bytes, 5);
}

Test(journal_format, golden_batch)
{
    struct journal_owner owner = test_owner();
    uint8_t batch[PAGE];
    memset(batch, 0xee, sizeof batch);
    memcpy(batch + JOURNAL_BATCH_HEADER_BYTES, "hello", 5);
    uint64_t sum = journal_batch_finalize(batch, &owner, &batch_header);
    expect_bytes(batch, golden_batch, sizeof golden_batch, "batch");
    cr_assert(journal_is_zero(batch + sizeof golden_batch, PAGE - sizeof golden_batch));
    struct journal_batch_header read;
    uint64_t read_checksum = 0;
    struct slice in = slice_of(batch, PAGE);
    cr_assert_eq(journal_batch_header_decode(in, &owner, &read), JOURNAL_VERDICT_OK);
    cr_assert_eq(journal_batch_verify(in, &owner, &read, &read_checksum), JOURNAL_VERDICT_OK);
    cr_assert_eq(read_checksum, sum);
    expect_header(&read);
    cr_assert_eq(read.reset, JOURNAL_RESET_KEEP);
    cr_assert_eq(read.reset_pos.term, 7);
    cr_assert_eq(read.reset_pos.index, batch_header.reset_pos.index);
}

Test(journal_format, distinguishes_unknown_formats_and_resets_from_damage)
{
    struct journal_owner owner = test_owner();
    struct journal_batch_header newer = batch_header;
    newer.reset = (enum journal_reset)3;
    uint8_t batch[PAGE] = { 0 };
    journal_batch_finalize(batch, &owner, &newer);
    struct journal_batch_header read;
    cr_assert_eq(journal_batch_header_decode(slice_of(batch, PAGE), &owner, &read),
                 JOURNAL_VERDICT_VERSION);
    static const uint32_t formats[] = { 0, 1, 2, 5, UINT32_MAX };
    for (size_t i = 0; i < sizeof formats / sizeof formats[0]; i++) {
        journal_batch_finalize(batch, &owner, &batch_header);
        put_le32(batch + 24, formats[i]);
        put_le64(batch + 8, checksum(slice_of(batch + 16, 112), owner.seed));
        cr_assert_eq(journal_batch_header_decode(slice_of(batch, PAGE), &owner, &read),
                     formats[i] < JOURNAL_BATCH_FORMAT ? JOURNAL_VERDICT_OLDER
                                                       : JOURNAL_VERDICT_VERSION);
    }
}

Test(journal_format, detects_every_bit_flip_in_a_page)
{
    struct journal_owner owner = test_owner();
    uint8_t page[PAGE];
    struct journal_page written = { .number = 1 };
    journal_page_encode(page, JOURNAL_PAGE_SEGMENT, &owner, &written);
    for (size_t bit = 0; bit < (size_t)PAGE * 8; bit++) {
        page[bit / 8] ^= (uint8_t)(1u << bit % 8);
        cr_assert_eq(journal_page_decode(page, JOURNAL_PAGE_SEGMENT, &owner, &written),
                     JOURNAL_VERDICT_BAD, "bit %zu", bit);
        page[bit / 8] ^= (uint8_t)(1u << bit % 8);
    }
}

Test(journal_format, detects_every_bit_flip_in_a_batch)
{
    struct journal_owner owner = test_owner();
    uint8_t batch[PAGE] = { 0 };
    journal_batch_finalize(batch, &owner, &batch_header);
    for (size_t bit = 0; bit < (size_t)PAGE * 8; bit++) {
        batch[bit / 8] ^= (uint8_t)(1u << bit % 8);
        struct journal_batch_header read;
        uint64_t sum;
        struct slice in = slice_of(batch, PAGE);
        bool whole = journal_batch_header_decode(in, &owner, &read) == JOURNAL_VERDICT_OK &&
                     journal_batch_verify(in, &owner, &read, &sum) == JOURNAL_VERDICT_OK;
        cr_assert_not(whole, "bit %zu", bit);
        batch[bit / 8] ^= (uint8_t)(1u << bit % 8);
    }
}

Test(journal_format, rejects_data_of_another_owner)
{
    struct journal_owner owner = test_owner();
    uint8_t other_incarnation[INCARNATION_BYTES] = { 1 };
    const struct journal_owner others[] = {
        journal_owner_of(owner.cluster_id + 1, owner.incarnation),
        journal_owner_of(owner.cluster_id, other_incarnation),
    };
    for (size_t i = 0; i < 2; i++) {
        uint8_t bytes[PAGE] = { 0 };
        struct journal_page page = { 0 };
        struct journal_batch_header read;
        journal_page_encode(bytes, JOURNAL_PAGE_HARD, &others[i], &page);
        cr_assert_eq(journal_page_decode(bytes, JOURNAL_PAGE_HARD, &owner, &page),
                     JOURNAL_VERDICT_FOREIGN);
        cr_assert_eq(journal_page_decode(bytes, JOURNAL_PAGE_WATERMARK, &owner, &page),
                     JOURNAL_VERDICT_BAD, "a page of another kind is rejected");
        memset(bytes, 0, sizeof bytes);
        journal_batch_finalize(bytes, &others[i], &batch_header);
        cr_assert_eq(journal_batch_header_decode(slice_of(bytes, PAGE), &owner, &read),
                     JOURNAL_VERDICT_BAD, "a client cannot forge a batch without the seed");
    }
}

Test(journal_format, rejects_a_truncated_batch)
{
    struct journal_owner owner = test_owner();
    static uint8_t batch[3 * PAGE];
    struct journal_batch_header header = batch_header;
    header.payload_bytes = 2 * PAGE;
    journal_batch_finalize(batch, &owner, &header);
    cr_assert_eq(journal_batch_bytes(header.payload_bytes), sizeof batch);
    for (size_t size = PAGE; size < sizeof batch; size += 512) {
        uint64_t sum;
        struct journal_batch_header read;
        struct slice in = slice_of(batch, size);
        cr_assert_eq(journal_batch_header_decode(in, &owner, &read), JOURNAL_VERDICT_OK);
        cr_assert_eq(journal_batch_verify(in, &owner, &read, &sum), JOURNAL_VERDICT_BAD);
    }
}

/* Format 4: the same header, followed by encrypted entries. The nonce is random, so these bytes are
 * only decoded. */
static const uint8_t golden_encrypted[JOURNAL_BATCH_HEADER_BYTES + CIPHER_BYTES + 5] = {
    0xfe, 0x77, 0xee, 0x51, 0xb2, 0xac, 0xf5, 0x00, 0x7b, 0x67, 0xf2, 0xda, 0xed, 0x6a, 0x4b, 0xcf,
    0x48, 0x46, 0x4a, 0x42, 0x41, 0x54, 0x43, 0x48, 0x04, 0x00, 0x00, 0x00, 0x01, 0x00, 0x00, 0x00,
    0x02, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x01, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00,
    0x03, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x04, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00,
    0x05, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x01, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00,
    0x06, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x01, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00,
    0x07, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x2e, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00,
    0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00,
    0x00, 0x14, 0x45, 0x2a, 0x08, 0x56, 0x97, 0xf8, 0x92, 0xa7, 0xa3, 0x66, 0xc2, 0x7b, 0x1c, 0x2e,
    0x64, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x3c, 0x2d, 0x62, 0x5c, 0xfb, 0xdf, 0xf6,
    0x6d, 0x8c, 0x9a, 0x47, 0xce, 0xbc, 0xcf, 0xfa, 0xa6, 0x65, 0xe0, 0xbd, 0xeb, 0x32,
};

Test(journal_format, reads_encrypted_entries)
{
    struct cipher_keys keys = { .count = 1 };
    memset(keys.keys[0], 3, CIPHER_KEY_BYTES);
    struct fake_io *io = fake_io_new(1);
    struct journal_owner owner = test_owner();
    owner.cipher = cipher_new(fake_io_io(io), &keys);
    uint8_t batch[PAGE] = { 0 };
    memcpy(batch, golden_encrypted, sizeof golden_encrypted);
    struct journal_batch_header read;
    struct slice in = slice_of(batch, PAGE);
    uint64_t sum;
    struct slice entries;
    cr_assert_eq(journal_batch_header_decode(in, &owner, &read), JOURNAL_VERDICT_OK);
    cr_assert_eq(journal_batch_verify(in, &owner, &read, &sum), JOURNAL_VERDICT_OK);
    cr_assert(read.is_encrypted);
    uint8_t *payload = batch + JOURNAL_BATCH_HEADER_BYTES;
    cr_assert(journal_batch_entries(&owner, &read, payload, &entries));
    cr_assert(slice_equal(entries, slice_of_text("hello")));
    memcpy(batch, golden_encrypted, sizeof golden_encrypted);
    read.number++; /* the ciphertext is bound to its header */
    cr_assert_not(journal_batch_entries(&owner, &read, payload, &entries));
    cipher_free(owner.cipher);
    fake_io_free(io);
}

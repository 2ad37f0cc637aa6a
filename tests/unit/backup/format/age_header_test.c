/* The format's published test vectors run in `make conformance SUITE=age`. */
#include "backup/format/age_header.h"

#include <criterion/criterion.h>
#include <stdlib.h>

#include "backup/format/age_stream.h"

static struct age_identity identities[3];
static struct age_recipient recipients[3];

static void setup(void)
{
    for (int i = 0; i < 3; i++)
        cr_assert(age_identity_make(&identities[i]) &&
                  age_identity_recipient(&identities[i], &recipients[i]));
}

TestSuite(age_header, .init = setup);

static struct slice header_make(size_t recipient_count, struct slice custom,
                                struct age_payload_key *ret_key)
{
    uint8_t *bytes;
    size_t size;
    const struct age_stanza options = { .type = custom.size > 0 ? "note" : NULL, .bytes = custom };
    cr_assert_eq(age_header_make(recipients, recipient_count, &options, &bytes, &size, ret_key),
                 AGE_OK);
    return slice_of(bytes, size);
}

Test(age_header, only_recipients_can_unwrap_the_key)
{
    struct age_payload_key key, opened;
    struct slice header = header_make(2, slice_of(NULL, 0), &key);
    size_t size;
    for (size_t i = 0; i < 2; i++) {
        cr_assert_eq(age_header_open(header, &identities[i], 1, &size, &opened), AGE_OK);
        cr_assert_eq(size, header.size);
        cr_assert_arr_eq(opened.key, key.key, sizeof key.key);
    }
    cr_assert_eq(age_header_open(header, &identities[2], 1, &size, &opened), AGE_E_NO_KEY);
    cr_assert_eq(age_header_open(header, NULL, 0, &size, &opened), AGE_E_NO_KEY);
    cr_assert_eq(age_header_open(header, identities, 3, &size, &opened), AGE_OK);
    free((void *)(uintptr_t)header.data);
}

Test(age_header, a_custom_stanza_is_read_without_a_key)
{
    /* Sizes around the line length, which determines the form of the last line. */
    static const size_t sizes[] = { 1, 47, 48, 49, 96, 1000 };
    uint8_t bytes[1000];
    for (size_t i = 0; i < sizeof bytes; i++)
        bytes[i] = (uint8_t)(i * 7);
    for (size_t i = 0; i < sizeof sizes / sizeof sizes[0]; i++) {
        struct age_payload_key key;
        uint8_t *custom;
        size_t size;
        struct slice header = header_make(1, slice_of(bytes, sizes[i]), &key);
        cr_assert_eq(age_header_find(header, "note", &custom, &size), AGE_OK);
        cr_assert(slice_equal(slice_of(custom, size), slice_of(bytes, sizes[i])));
        free(custom);
        cr_assert_eq(age_header_find(header, "other", &custom, &size), AGE_E_SYNTAX);
        cr_assert_eq(age_header_open(header, identities, 1, &size, &key), AGE_OK);
        free((void *)(uintptr_t)header.data);
    }
}

/* The trailing nonce is excluded, because the first chunk authenticates it. */
Test(age_header, slow_every_bit_flip_and_truncation_is_rejected)
{
    struct age_payload_key key;
    struct slice header = header_make(2, slice_of("clear", 5), &key);
    uint8_t *changed = malloc(header.size);
    size_t size;
    for (size_t bit = 0; bit < (header.size - AGE_NONCE_BYTES) * 8; bit++) {
        memcpy(changed, header.data, header.size);
        changed[bit / 8] ^= (uint8_t)(1 << bit % 8);
        cr_assert_neq(age_header_open(slice_of(changed, header.size), identities, 2, &size, &key),
                      AGE_OK, "bit %zu", bit);
    }
    for (size_t end = 0; end < header.size; end++)
        cr_assert_neq(age_header_open(slice_of(header.data, end), identities, 2, &size, &key),
                      AGE_OK, "%zu bytes", end);
    free(changed);
    free((void *)(uintptr_t)header.data);
}

Test(age_stream, a_chunk_decrypts_only_at_its_own_position)
{
    static const struct age_chunk positions[] = {
        { 0, false }, { 0, true }, { 1, false }, { 256, true }
    };
    const struct age_payload_key key = { .key = "0123456789abcdef0123456789abcde" };
    static uint8_t plain[AGE_CHUNK_BYTES], sealed[AGE_SEALED_CHUNK_BYTES], opened[AGE_CHUNK_BYTES];
    struct age_stream *stream = age_stream_open(&key);
    for (size_t i = 0; i < 4; i++) {
        cr_assert_eq(age_chunk_seal(stream, positions[i], slice_of(plain, sizeof plain), sealed),
                     AGE_OK);
        for (size_t j = 0; j < 4; j++)
            cr_assert_eq(
                age_chunk_open(stream, positions[j], slice_of(sealed, sizeof sealed), opened),
                i == j ? AGE_OK : AGE_E_DAMAGED);
    }
    cr_assert_eq(age_chunk_open(stream, positions[0], slice_of(sealed, 15), opened), AGE_E_DAMAGED);
    age_stream_close(stream);
}

Test(age_stream, converts_between_plain_and_sealed_sizes)
{
    static const uint64_t plain[] = { 0, 1, 65535, 65536, 65537, 131072, 131073, 1ull << 40 };
    uint64_t back;
    for (size_t i = 0; i < sizeof plain / sizeof plain[0]; i++) {
        cr_assert(age_plain_size(age_sealed_size(plain[i]), &back));
        cr_assert_eq(back, plain[i]);
    }
    static const uint64_t wrong[] = { 0, 15, 65552 + 1, 65552 + 16, 2 * 65552 + 9 };
    for (size_t i = 0; i < sizeof wrong / sizeof wrong[0]; i++)
        cr_assert(!age_plain_size(wrong[i], &back), "%llu", (unsigned long long)wrong[i]);
}

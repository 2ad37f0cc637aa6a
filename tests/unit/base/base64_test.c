#include "base/base64.h"

#include <criterion/criterion.h>
#include <openssl/evp.h>

#include "base/prng.h"

Test(base64, each_form_has_its_digits_and_padding)
{
    static const struct {
        enum base64_form form;
        const char *bytes, *text;
    } rows[] = {
        { BASE64_STANDARD, "", "" },
        { BASE64_STANDARD, "f", "Zg==" },
        { BASE64_STANDARD, "foobar", "Zm9vYmFy" },
        { BASE64_STANDARD, "\xfb\xff", "+/8=" },
        { BASE64_UNPADDED, "\xfb\xff", "+/8" },
        { BASE64_URL, "\xfb\xff", "-_8" },
        { BASE64_URL_PADDED, "\xfb\xff", "-_8=" },
        { BASE64_BCRYPT, "\xfb\xff", "896" },
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        char text[16];
        size_t size;
        struct buffer out = buffer_text(text, sizeof text);
        cr_assert(base64_add(&out, slice_of_text(rows[i].bytes), rows[i].form));
        cr_assert_str_eq(text, rows[i].text);
        cr_assert(base64_decode(buffer_slice(&out), rows[i].form, out.data, &size));
        cr_assert(slice_is_text(slice_of(text, size), rows[i].bytes), "row %zu", i);
    }
}

Test(base64, rejects_text_of_another_form)
{
    static const struct {
        enum base64_form form;
        const char *text;
    } rows[] = {
        { BASE64_STANDARD, "Zg" },   { BASE64_STANDARD, "Z===" },  { BASE64_STANDARD, "====" },
        { BASE64_STANDARD, "Zg=a" }, { BASE64_STANDARD, "Zm8\n" }, { BASE64_STANDARD, "Zg==Zg==" },
        { BASE64_STANDARD, "-_8=" }, { BASE64_UNPADDED, "Zg==" },  { BASE64_UNPADDED, "Zm9vY" },
        { BASE64_URL, "+/8" },       { BASE64_URL, " Zg" },
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        uint8_t bytes[8];
        size_t size;
        cr_assert_not(base64_decode(slice_of_text(rows[i].text), rows[i].form, bytes, &size), "%s",
                      rows[i].text);
    }
}

Test(base64, agrees_with_openssl_and_decodes_in_place)
{
    struct prng prng = prng_seeded(1);
    for (size_t size = 0, decoded; size < 200; size++) {
        uint8_t bytes[200];
        char text[BASE64_BYTES(sizeof bytes) + 1], expected[sizeof text];
        for (size_t i = 0; i < size; i++)
            bytes[i] = (uint8_t)prng_next(&prng);
        struct buffer out = buffer_text(text, BASE64_BYTES(size) + 1);
        EVP_EncodeBlock((uint8_t *)expected, bytes, (int)size);
        cr_assert(base64_add(&out, slice_of(bytes, size), BASE64_STANDARD));
        cr_assert_str_eq(text, expected);
        cr_assert(base64_decode(buffer_slice(&out), BASE64_STANDARD, out.data, &decoded));
        cr_assert(slice_equal(slice_of(text, decoded), slice_of(bytes, size)));
    }
}

#include "server/backup/format/age_key.h"

#include <criterion/criterion.h>
#include <stdio.h>

/* Made by age-keygen. */
static const char identity_text[] =
    "AGE-SECRET-KEY-1N8H747AV80ZJC9ADNTEGXLFWVN5TWVEK64HD90423D8WY4JR6Q6QFYD775";
static const char recipient_text[] =
    "age14mmag0cqw0qwfhe6pxf3djrasmtuzvxrheh52pp703t96l9seaqqhac6dy";

Test(age_key, text_and_key_are_equivalent)
{
    struct age_identity identity;
    struct age_recipient recipient, parsed;
    char text[AGE_IDENTITY_TEXT_BYTES];
    cr_assert(age_identity_parse(identity_text, &identity));
    age_identity_format(&identity, text);
    cr_assert_str_eq(text, identity_text);
    cr_assert(age_identity_recipient(&identity, &recipient));
    age_recipient_format(&recipient, text);
    cr_assert_str_eq(text, recipient_text);
    cr_assert(age_recipient_parse(text, &parsed));
    cr_assert_arr_eq(parsed.key, recipient.key, AGE_KEY_BYTES);
}

Test(age_key, every_typing_error_is_found)
{
    char text[sizeof identity_text + 1];
    struct age_identity identity;
    for (size_t i = 0; i < sizeof identity_text - 1; i++) {
        for (const char *c = "Q2ZLl 1"; *c != '\0'; c++) {
            memcpy(text, identity_text, sizeof identity_text);
            text[i] = *c;
            cr_assert(*c == identity_text[i] || !age_identity_parse(text, &identity), "%s", text);
        }
        memcpy(text, identity_text, i);
        text[i] = '\0';
        cr_assert(!age_identity_parse(text, &identity), "%s", text);
    }
    snprintf(text, sizeof text, "%sQ", identity_text);
    cr_assert(!age_identity_parse(text, &identity));
    cr_assert(!age_identity_parse("", &identity));
    cr_assert(!age_identity_parse(recipient_text, &identity));
}

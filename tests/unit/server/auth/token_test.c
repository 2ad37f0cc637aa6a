#include "server/auth/token.h"

#include <criterion/criterion.h>

static const struct auth_token_key keys[] = { { .id = 2, .secret = "second" },
                                              { .id = 1, .secret = "first" } };

static size_t sign(char text[TOKEN_TEXT_BYTES_MAX], size_t key)
{
    const struct token token = {
        .key_id = keys[key].id, .password_revision = 7, .random = 9, .user = slice_of_text("ann")
    };
    size_t size = token_sign(&token, &keys[key], text);
    cr_assert_gt(size, 0);
    return size;
}

Test(token, identifies_the_user)
{
    char text[TOKEN_TEXT_BYTES_MAX];
    uint8_t bytes[TOKEN_BYTES_MAX];
    struct token found;
    for (size_t key = 0; key < 2; key++) {
        size_t size = sign(text, key);
        cr_assert(token_verify(slice_of(text, size), keys, 2, bytes, &found));
        cr_assert(slice_equal(found.user, slice_of_text("ann")));
        cr_assert_eq(found.password_revision, 7);
        cr_assert_eq(found.key_id, keys[key].id);
        cr_assert_eq(token_key_id(slice_of(text, size)), keys[key].id);
    }
}

Test(token, a_modified_token_is_rejected)
{
    char text[TOKEN_TEXT_BYTES_MAX];
    uint8_t bytes[TOKEN_BYTES_MAX];
    struct token found;
    size_t size = sign(text, 1);
    cr_assert_not(token_verify(slice_of(text, size), keys, 1, bytes, &found),
                  "the key was retired");
    for (size_t i = 0; i < size; i++) {
        char kept = text[i];
        cr_assert_not(token_verify(slice_of(text, i), keys, 2, bytes, &found), "truncated at %zu",
                      i);
        text[i] = kept == '0' ? '1' : '0';
        cr_assert_not(token_verify(slice_of(text, size), keys, 2, bytes, &found), "at %zu", i);
        text[i] = 'x';
        cr_assert_not(token_verify(slice_of(text, size), keys, 2, bytes, &found), "at %zu", i);
        text[i] = kept;
    }
}

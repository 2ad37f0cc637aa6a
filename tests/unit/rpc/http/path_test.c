#include <criterion/criterion.h>

#include "base/buffer.h"
#include "rpc/http/path.h"

Test(path, is_decoded)
{
    static const char *const rows[][2] = {
        { "/a", "/a" },         { "/%6Bv%2f", "/kv/" },   { "/%zz%4", "/%zz%4" },
        { "/a%00b", "/a%00b" }, { "%C3%a9", "\xc3\xa9" }, { "", "" },
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        uint8_t path[32];
        size_t size = strlen(rows[i][0]);
        memcpy(path, rows[i][0], size);
        size = path_decode(path, size);
        cr_expect(slice_equal(slice_of(path, size), slice_of_text(rows[i][1])), "%s", rows[i][0]);
    }
}

Test(path, is_cleaned)
{
    static const char *const rows[][2] = {
        { "/", "/" },
        { "", "/" },
        { "a", "/a" },
        { "/a/b", "/a/b" },
        { "/a/b/", "/a/b/" },
        { "//a///b", "/a/b" },
        { "/./a/./b/.", "/a/b" },
        { "/a/../b", "/b" },
        { "/../../a", "/a" },
        { "/a/..", "/" },
        { "/a/b/../", "/a/" },
        { "/...", "/..." },
        { "///", "/" },
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        uint8_t to[32];
        struct buffer out = buffer_fixed(to, sizeof to);
        path_clean(slice_of_text(rows[i][0]), &out);
        cr_expect(slice_equal(buffer_slice(&out), slice_of_text(rows[i][1])), "%s: %.*s",
                  rows[i][0], (int)out.size, (const char *)to);
    }
}

Test(path, is_encoded_within_the_buffer)
{
    uint8_t to[8];
    struct buffer out = buffer_fixed(to, sizeof to);
    path_encode(slice_of_text("/a b"), &out);
    cr_assert_eq(out.size, 6);
    cr_assert_eq(memcmp(to, "/a%20b", 6), 0);
    path_encode(slice_of_text("?"), &out);
    cr_assert(out.has_overflowed);
}

#include <criterion/criterion.h>

#include "rpc/http/json_scan.h"

/* Scans the text whole, then byte by byte, and checks that result, error and remainder agree. */
static enum json_scan_result scan(const char *text, struct json_scan *s, size_t *ret_left)
{
    struct slice bytes = slice_of_text(text);
    json_scan_begin(s);
    enum json_scan_result whole = json_scan(s, &bytes);
    if (whole == JSON_SCAN_MORE)
        whole = json_scan_finish(s);
    *ret_left = bytes.size;

    struct json_scan bytewise;
    json_scan_begin(&bytewise);
    enum json_scan_result result = JSON_SCAN_MORE;
    size_t at = 0;
    while (result == JSON_SCAN_MORE && text[at] != '\0') {
        struct slice one = slice_of(text + at, 1);
        result = json_scan(&bytewise, &one);
        at += 1 - one.size;
    }
    if (result == JSON_SCAN_MORE)
        result = json_scan_finish(&bytewise);
    cr_assert_eq(result, whole, "%s", text);
    cr_assert_str_eq(bytewise.error, s->error, "%s", text);
    cr_assert_eq(strlen(text) - at, *ret_left, "%s", text);
    return whole;
}

Test(json_scan, finds_the_end_of_a_value)
{
    static const struct {
        const char *text;
        size_t left;
    } rows[] = {
        { "{}", 0 },
        { " {\"a\":[1,2,{\"b\":null}]} {}", 3 },
        { "[[],[[]]]x", 1 },
        { "\"a\\\"b\\u12aF\"1", 1 },
        { "true", 0 },
        { "falsenull", 4 },
        { "-0.5e+10 ", 1 },
        { "12,", 1 },
        { "0", 0 },
        { "01", 1 },
        { "{\"a\" : 1 , \"b\" : [ ] }\n", 1 },
        { "{\"caf\xc3\xa9\":\"\xff\"}", 0 },
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct json_scan s;
        size_t left;
        cr_assert_eq(scan(rows[i].text, &s, &left), JSON_SCAN_END, "%s: %s", rows[i].text, s.error);
        cr_assert_eq(left, rows[i].left, "%s", rows[i].text);
    }
}

/* The expected texts are Go's errors for the same input. */
Test(json_scan, error_messages_match_etcd)
{
    static const struct {
        const char *text;
        const char *error;
    } rows[] = {
        { "x", "invalid character 'x' looking for beginning of value" },
        { "{\"a\":}", "invalid character '}' looking for beginning of value" },
        { "{a:1}", "invalid character 'a' looking for beginning of object key string" },
        { "{\"a\":1,}", "invalid character '}' looking for beginning of object key string" },
        { "{\"a\" 1}", "invalid character '1' after object key" },
        { "{\"a\":1 \"b\"}", "invalid character '\"' after object key:value pair" },
        { "[1 2]", "invalid character '2' after array element" },
        { "[1,]", "invalid character ']' looking for beginning of value" },
        { "\"a\nb\"", "invalid character '\\n' in string literal" },
        { "\"\\x\"", "invalid character 'x' in string escape code" },
        { "\"\\u12g4\"", "invalid character 'g' in \\u hexadecimal character escape" },
        { "-x", "invalid character 'x' in numeric literal" },
        { "1.x", "invalid character 'x' after decimal point in numeric literal" },
        { "1e+", "unexpected EOF" },
        { "1ex", "invalid character 'x' in exponent of numeric literal" },
        { "nul ", "invalid character ' ' in literal null (expecting 'l')" },
        { "fa_", "invalid character '_' in literal false (expecting 'l')" },
        { "'a'", "invalid character '\\'' looking for beginning of value" },
        { "\x01", "invalid character '\\x01' looking for beginning of value" },
        { "\xc3\xa9", "invalid character '\xc3\x83' looking for beginning of value" },
        { "{\"a\":\"b", "unexpected EOF" },
        { "{", "unexpected EOF" },
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct json_scan s;
        size_t left;
        cr_assert_eq(scan(rows[i].text, &s, &left), JSON_SCAN_BAD, "%s", rows[i].text);
        cr_assert_str_eq(s.error, rows[i].error, "%s", rows[i].text);
    }
}

Test(json_scan, whitespace_alone_is_not_a_value)
{
    struct json_scan s;
    size_t left;
    cr_assert_eq(scan("", &s, &left), JSON_SCAN_MORE);
    cr_assert_eq(scan(" \r\n\t", &s, &left), JSON_SCAN_MORE);
}

Test(json_scan, depth_has_a_limit)
{
    char text[JSON_DEPTH_MAX + 2];
    memset(text, '[', sizeof text);
    struct json_scan s;
    json_scan_begin(&s);
    struct slice bytes = slice_of(text, JSON_DEPTH_MAX);
    cr_assert_eq(json_scan(&s, &bytes), JSON_SCAN_MORE);
    bytes = slice_of(text, 1);
    cr_assert_eq(json_scan(&s, &bytes), JSON_SCAN_BAD);
    cr_assert_str_eq(s.error, "exceeded max depth");
}

Test(json_scan, only_plain_characters_of_strings_are_unlimited)
{
    static char text[2 * JSON_STEPS_MAX];
    struct json_scan scan;
    for (int is_string = 0; is_string < 2; is_string++) {
        memset(text, ' ', sizeof text);
        text[0] = is_string ? '"' : '[';
        text[sizeof text - 1] = is_string ? '"' : ']';
        struct slice rest = slice_of(text, sizeof text);
        json_scan_begin(&scan);
        cr_assert_eq(json_scan(&scan, &rest), is_string ? JSON_SCAN_END : JSON_SCAN_BAD);
    }
}

/* Detection of malformed requests (RFC 9113 §8.1.1, §8.2, §8.3). */
#include <criterion/criterion.h>

#include "rpc/http/http2_fields.h"

enum { FIELDS_MAX = 8 };

static const struct {
    const char *rule;
    bool is_valid;
    const char *fields[FIELDS_MAX][2];
} rows[] = {
    { "a typical gRPC request",
      true,
      { { ":method", "POST" },
        { ":scheme", "http" },
        { ":path", "/a.B/C" },
        { ":authority", "host" },
        { "te", "trailers" },
        { "content-type", "application/grpc" } } },
    { "etcd clients up to 3.4 send the whole endpoint URL",
      true,
      { { ":method", "POST" },
        { ":scheme", "http" },
        { ":path", "/a.B/C" },
        { ":authority", "http://host:2379" } } },
    { "a second path",
      false,
      { { ":method", "POST" }, { ":scheme", "http" }, { ":path", "/a" }, { ":path", "/b" } } },
    { "an empty path", false, { { ":method", "POST" }, { ":scheme", "http" }, { ":path", "" } } },
    { "no path", false, { { ":method", "POST" }, { ":scheme", "http" } } },
    { "no method", false, { { ":path", "/a" }, { ":scheme", "http" } } },
    { "no scheme", false, { { ":method", "POST" }, { ":path", "/a" } } },
    { "an unknown pseudo-header field",
      false,
      { { ":method", "POST" }, { ":scheme", "http" }, { ":path", "/a" }, { ":test", "x" } } },
    { "a response pseudo-header field",
      false,
      { { ":method", "POST" }, { ":scheme", "http" }, { ":path", "/a" }, { ":status", "200" } } },
    { "a pseudo-header field after a regular one",
      false,
      { { ":method", "POST" }, { ":scheme", "http" }, { "x", "y" }, { ":path", "/a" } } },
    { "an uppercase name",
      false,
      { { ":method", "POST" }, { ":scheme", "http" }, { ":path", "/a" }, { "X-Y", "z" } } },
    { "connection",
      false,
      { { ":method", "POST" }, { ":scheme", "http" }, { ":path", "/a" }, { "connection", "x" } } },
    { "transfer-encoding",
      false,
      { { ":method", "POST" },
        { ":scheme", "http" },
        { ":path", "/a" },
        { "transfer-encoding", "chunked" } } },
    { "te with anything but trailers",
      false,
      { { ":method", "POST" }, { ":scheme", "http" }, { ":path", "/a" }, { "te", "gzip" } } },
    { "a non-numeric length",
      false,
      { { ":method", "POST" },
        { ":scheme", "http" },
        { ":path", "/a" },
        { "content-length", "1x" } } },
};

Test(http2_fields, malformed_requests_are_detected)
{
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct http2_fields f = { 0 };
        bool is_valid = true;
        for (size_t j = 0; j < FIELDS_MAX && rows[i].fields[j][0]; j++)
            is_valid &= http2_fields_take(&f, slice_of_text(rows[i].fields[j][0]),
                                          slice_of_text(rows[i].fields[j][1]));
        is_valid &= http2_fields_are_complete(&f);
        cr_assert_eq(is_valid, rows[i].is_valid, "%s", rows[i].rule);
    }
}

Test(http2_fields, body_must_match_content_length)
{
    struct http2_fields f = { 0 };
    cr_assert(http2_fields_take_body(&f, 1000), "no length was declared");
    cr_assert(http2_fields_body_is_whole(&f));
    cr_assert(http2_fields_take(&f, slice_of_text("content-length"), slice_of_text("10")));
    cr_assert(http2_fields_take_body(&f, 6));
    cr_assert_not(http2_fields_body_is_whole(&f));
    cr_assert(http2_fields_take_body(&f, 4));
    cr_assert(http2_fields_body_is_whole(&f));
    cr_assert_not(http2_fields_take_body(&f, 1));
}

/* Covers every position, both within a full eight-byte word and in the tail. */
Test(http2_fields, control_characters_are_found_anywhere)
{
    for (size_t size = 1; size < 20; size++) {
        for (size_t at = 0; at < size; at++) {
            for (int byte = 0; byte < 256; byte++) {
                char value[20];
                memset(value, 'v', size);
                value[at] = (char)byte;
                struct http2_fields f = { 0 };
                bool is_valid = http2_fields_take(&f, slice_of_text("x"), slice_of(value, size));
                bool is_text = (byte >= 0x20 && byte != 0x7f) || byte == '\t';
                bool is_edge = (byte == ' ' || byte == '\t') && (at == 0 || at == size - 1);
                cr_assert_eq(is_valid, is_text || is_edge, "0x%02x at %zu of %zu", byte, at, size);
            }
        }
    }
}

/* Resets of streams that were never opened are filtered out. All other bytes reach the session. */
#include <criterion/criterion.h>
#include <stdio.h>

#include "rpc/http/http2_resets.h"

enum { LAST_ID = 5, BYTES_MAX = 512 };

struct text {
    uint8_t bytes[BYTES_MAX];
    size_t size;
};

static void add(struct text *t, const void *bytes, size_t size)
{
    memcpy(t->bytes + t->size, bytes, size);
    t->size += size;
}

/* The payload bytes equal the RST_STREAM frame type, to catch a parser that loses its place. */
static void add_frame(struct text *t, uint8_t type, uint8_t id, uint8_t size)
{
    static const uint8_t payload[64] = { [0 ... 63] = 3 };
    add(t, (const uint8_t[]){ 0, 0, size, type, 0, 0, 0, 0, id }, HTTP2_FRAME_HEAD_BYTES);
    add(t, payload, size);
}

static struct text passed(struct slice all, size_t step)
{
    struct http2_resets r = http2_resets_begin();
    struct text out = { .size = 0 };
    for (size_t at = 0; at < all.size; at += step) {
        struct slice bytes = slice_of(all.data + at, step < all.size - at ? step : all.size - at);
        struct slice part;
        while ((part = http2_resets_next(&r, &bytes, LAST_ID)).size > 0)
            add(&out, part.data, part.size);
        cr_assert_eq(bytes.size, 0);
    }
    return out;
}

Test(http2_resets, only_resets_of_unopened_streams_are_dropped)
{
    static const struct {
        uint8_t type, id, size;
        bool passes;
    } rows[] = {
        { 4, 0, 0, true }, { 3, 7, 4, false }, { 0, 1, 60, true }, { 3, 5, 4, true },
        { 3, 0, 4, true }, { 3, 7, 4, false }, { 3, 9, 4, false }, { 1, 5, 13, true },
        { 3, 7, 5, true }, { 3, 7, 0, true },  { 0, 7, 4, true },  { 3, 255, 4, false },
        { 6, 0, 8, true },
    };
    struct text all = { .size = 0 };
    add(&all, "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n", HTTP2_PREFACE_BYTES);
    struct text expected = all;
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        add_frame(&all, rows[i].type, rows[i].id, rows[i].size);
        if (rows[i].passes)
            add_frame(&expected, rows[i].type, rows[i].id, rows[i].size);
    }
    for (size_t step = 1; step <= all.size; step++) {
        struct text out = passed(slice_of(all.bytes, all.size), step);
        cr_assert_eq(out.size, expected.size, "in steps of %zu", step);
        cr_assert_eq(memcmp(out.bytes, expected.bytes, out.size), 0, "in steps of %zu", step);
    }
}

#include <criterion/criterion.h>
#include <malloc.h>
#include <stdlib.h>
#include <zlib.h>

#include "base/prng.h"
#include "rpc/http/gunzip.h"

enum { PLAIN_BYTES_MAX = 100000, DEFLATED_BYTES_MAX = PLAIN_BYTES_MAX + 1000 };

static uint8_t plain[PLAIN_BYTES_MAX];
static uint8_t deflated[DEFLATED_BYTES_MAX];

/* Compresses `size` random bytes below `values`. Fewer distinct values compress better. */
static struct slice pack(size_t size, uint8_t values, struct prng *p)
{
    for (size_t i = 0; i < size; i++)
        plain[i] = (uint8_t)prng_below(p, values);
    z_stream z = {
        .next_in = plain, .avail_in = (uInt)size, .next_out = deflated, .avail_out = sizeof deflated
    };
    cr_assert_eq(deflateInit2(&z, 6, Z_DEFLATED, 16 + MAX_WBITS, 8, Z_DEFAULT_STRATEGY), Z_OK);
    cr_assert_eq(deflate(&z, Z_FINISH), Z_STREAM_END);
    struct slice result = slice_of(deflated, z.total_out);
    deflateEnd(&z);
    return result;
}

Test(gunzip, slow_round_trip)
{
    struct prng p = prng_seeded(3);
    for (int i = 0; i < 300; i++) {
        size_t size = prng_below(&p, i % 3 == 0 ? PLAIN_BYTES_MAX : 600);
        struct slice compressed = pack(size, i % 2 == 0 ? 2 : 255, &p);
        uint8_t *bytes;
        size_t got;
        cr_assert_eq(gunzip(compressed, size, &bytes, &got), GUNZIP_OK);
        cr_assert_eq(got, size);
        cr_assert_leq(malloc_usable_size(bytes), size + 64, "allocates no more than is charged");
        cr_assert(slice_equal(slice_of(bytes, got), slice_of(plain, size)));
        free(bytes);
        if (size > 0)
            cr_assert_eq(gunzip(compressed, size - 1, &bytes, &got), GUNZIP_E_TOO_LARGE);
    }
}

Test(gunzip, rejects_every_truncated_stream)
{
    struct prng p = prng_seeded(4);
    struct slice compressed = pack(500, 40, &p);
    uint8_t *bytes;
    size_t got;
    for (size_t size = 0; size < compressed.size; size++)
        cr_assert_eq(gunzip(slice_of(compressed.data, size), 1000, &bytes, &got), GUNZIP_E_CORRUPT,
                     "%zu bytes", size);
}

Test(gunzip, rejects_a_stream_of_empty_blocks)
{
    z_stream z = { .next_out = deflated, .avail_out = sizeof deflated };
    cr_assert_eq(deflateInit2(&z, 6, Z_DEFLATED, 16 + MAX_WBITS, 8, Z_DEFAULT_STRATEGY), Z_OK);
    for (int i = 0; i < 100; i++) {
        z.next_in = plain;
        z.avail_in = 1;
        cr_assert_eq(deflate(&z, Z_SYNC_FLUSH), Z_OK);
    }
    cr_assert_eq(deflate(&z, Z_FINISH), Z_STREAM_END);
    uint8_t *bytes;
    size_t size;
    cr_assert_eq(gunzip(slice_of(deflated, z.total_out), 1000, &bytes, &size), GUNZIP_E_CORRUPT);
    deflateEnd(&z);
}

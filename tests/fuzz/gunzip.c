/* Fuzzes compressed requests. The output must never exceed the limit, and must round-trip. */
#include <stdlib.h>
#include <zlib.h>

#include "base/assert.h"
#include "rpc/http/gunzip.h"
#include "tests/fuzz/fuzz.h"

static struct slice gzip(struct slice plain)
{
    static uint8_t bytes[2 * FUZZ_INPUT_BYTES_MAX];
    z_stream z = { .next_in = (uint8_t *)(uintptr_t)plain.data,
                   .avail_in = (uInt)plain.size,
                   .next_out = bytes,
                   .avail_out = sizeof bytes };
    ASSERT(deflateInit2(&z, 1, Z_DEFLATED, 16 + 9, 1, Z_DEFAULT_STRATEGY) == Z_OK);
    ASSERT(deflate(&z, Z_FINISH) == Z_STREAM_END && deflateEnd(&z) == Z_OK);
    return slice_of(bytes, z.total_out);
}

/* An input is the limit (2 bytes) followed by data. The data is decompressed twice: once as is, and
 * once after being compressed. */
static void run(struct slice input)
{
    struct fuzz_reader r = { input };
    size_t bytes_max = fuzz_u16(&r);
    uint8_t *bytes;
    size_t size;
    if (gunzip(r.left, bytes_max, &bytes, &size) == GUNZIP_OK) {
        ASSERT(size <= bytes_max);
        free(bytes);
    }
    enum gunzip_err err = gunzip(gzip(r.left), bytes_max, &bytes, &size);
    ASSERT(err == (r.left.size <= bytes_max ? GUNZIP_OK : GUNZIP_E_TOO_LARGE));
    if (err == GUNZIP_OK) {
        ASSERT(slice_equal(slice_of(bytes, size), r.left));
        free(bytes);
    }
}

static void seeds(fuzz_seed_fn *add, void *owner)
{
    static const uint8_t plain[5000] = "mostly zeros";
    static struct fuzz_writer w;
    w.size = 0;
    fuzz_put_u16(&w, sizeof plain);
    fuzz_put(&w, gzip(slice_of(plain, sizeof plain)));
    add(owner, "zeros", slice_of(w.bytes, w.size));
}

const struct fuzz_target fuzz_gunzip = { "gunzip", 4000, run, seeds, NULL };

#include "storage/snapshot/compress.h"

#include <criterion/criterion.h>
#include <stdlib.h>

#include "base/prng.h"

static uint8_t chunk[SNAPSHOT_CHUNK_BYTES_MAX + 1];
static uint8_t original[sizeof chunk];

Test(snapshot_compress, only_a_whole_frame_round_trips)
{
    for (size_t i = 0; i < sizeof chunk; i++)
        chunk[i] = original[i] = (uint8_t)(i % 7);
    size_t frame_bytes = snapshot_compress(chunk, SNAPSHOT_CHUNK_BYTES_MAX);
    cr_assert_lt(frame_bytes, 1000);
    uint8_t *back;
    size_t size;
    for (size_t cut = 0; cut <= frame_bytes + 1; cut++)
        cr_assert_eq(snapshot_decompress(slice_of(chunk, cut), &back, &size),
                     cut == frame_bytes ? SNAPSHOT_OK : SNAPSHOT_E_BAD);
    cr_assert(slice_equal(slice_of(back, size), slice_of(original, SNAPSHOT_CHUNK_BYTES_MAX)));
    free(back);
}

Test(snapshot_compress, random_bytes_stay_plain)
{
    struct prng rng = prng_seeded(1);
    for (size_t i = 0; i < 4096; i++)
        chunk[i] = original[i] = (uint8_t)prng_next(&rng);
    cr_assert_eq(snapshot_compress(chunk, 4096), 4096);
    cr_assert_arr_eq(chunk, original, 4096);
}

Test(snapshot_compress, an_oversized_chunk_is_rejected)
{
    struct slice frame = slice_of(chunk, snapshot_compress(chunk, sizeof chunk));
    uint8_t *back;
    size_t size;
    cr_assert_eq(snapshot_decompress(frame, &back, &size), SNAPSHOT_E_BAD);
}

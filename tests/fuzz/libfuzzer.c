/* Runs the target named by the environment variable FUZZ_TARGET under libFuzzer. */
#include <stdlib.h>

#include "base/assert.h"
#include "tests/fuzz/fuzz.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);
size_t LLVMFuzzerCustomMutator(uint8_t *data, size_t size, size_t capacity, unsigned seed);
size_t LLVMFuzzerMutate(uint8_t *data, size_t size, size_t capacity);

static const struct fuzz_target *target_get(void)
{
    static const struct fuzz_target *target;
    if (!target) {
        const char *name = getenv("FUZZ_TARGET");
        target = fuzz_target_find(name ? name : "");
    }
    ASSERT(target);
    return target;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (size <= FUZZ_INPUT_BYTES_MAX)
        target_get()->run(slice_of(data, size));
    return 0;
}

size_t LLVMFuzzerCustomMutator(uint8_t *data, size_t size, size_t capacity, unsigned seed)
{
    size_t mutated = 0;
    if (target_get()->mutate && seed % 2 == 0) {
        struct prng prng = prng_seeded(seed);
        mutated = target_get()->mutate(&prng, data, size, capacity);
    }
    return mutated > 0 ? mutated : LLVMFuzzerMutate(data, size, capacity);
}

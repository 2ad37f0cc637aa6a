/* Linked into the unit tests of the ThreadSanitizer build. Criterion shares memory with its workers
 * at a random address, 0x200000000000 + (rand_r() << 24), which nearly always lies in a range that
 * the sanitizer has reserved. These values place it in the range left for the executable on x86-64.
 * Holdfast itself does not call rand_r. */
#include <stdlib.h>

int rand_r(unsigned *seed)
{
    return (int)(0x350000 + ++*seed % 0x4000);
}

/* Turns holdfastd and holdfastctl into those of the next release, in BUILD/next. */
#include "tests/support/next_release.h"

bool next_release_is_active(void)
{
    return true;
}

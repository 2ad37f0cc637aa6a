/* Makes holdfastd and holdfastctl in BUILD/next behave like the next release. */
#include "tests/support/next_release.h"

bool next_release_is_active(void)
{
    return true;
}

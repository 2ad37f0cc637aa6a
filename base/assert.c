#include "base/assert.h"

#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/log.h"

static atomic_bool is_failing;

bool assert_is_failing(void)
{
    return atomic_load(&is_failing);
}

_Noreturn void assert_fail(const char *expr, const char *file, int line, const char *func)
{
    atomic_store(&is_failing, true);
    char text[1024];
    snprintf(text, sizeof text,
             "holdfast: assertion failed: %s (%s:%d, %s); aborting, please report this bug\n", expr,
             file, line, func);
    log_fatal_text(text);
    abort();
}

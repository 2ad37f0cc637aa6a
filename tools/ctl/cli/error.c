#include "tools/ctl/cli/error.h"

bool ctl_fail(struct ctl_error *ret_error, enum ctl_exit code, const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    error_vset(&ret_error->cause, format, arguments);
    va_end(arguments);
    ret_error->code = code;
    return false;
}

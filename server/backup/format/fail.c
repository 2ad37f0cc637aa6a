#include "server/backup/format/fail.h"

#include <stdarg.h>
#include <stdio.h>

bool backup_fail(char detail[BACKUP_DETAIL_BYTES], const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(detail, BACKUP_DETAIL_BYTES, format, arguments);
    va_end(arguments);
    return false;
}

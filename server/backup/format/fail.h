/* fail.h: one line for the operator: what is wrong, and what to do. */
#ifndef SERVER_BACKUP_FORMAT_FAIL_H
#define SERVER_BACKUP_FORMAT_FAIL_H

#include "base/assert.h"

#include <stdbool.h>

enum { BACKUP_DETAIL_BYTES = 1024 };

/* Writes the line. Returns false. */
bool backup_fail(char detail[BACKUP_DETAIL_BYTES], const char *format, ...) PRINTF_FORMAT(2, 3);

#endif

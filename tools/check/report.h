/* report.h: the result of checking a history. A plain value. */
#ifndef TOOLS_CHECK_REPORT_H
#define TOOLS_CHECK_REPORT_H

#include <stdint.h>

enum { CHECK_REPORT_TEXT_BYTES = 2048 };

enum check_verdict {
    CHECK_VALID,
    CHECK_INVALID,
    CHECK_UNKNOWN, /* the budget or the memory ran out, or the history does not show it */
};

struct check_report {
    enum check_verdict verdict;
    const char *rule; /* static: a few words; NULL for a valid history */
    uint32_t op;      /* the operation that is impossible, or UINT32_MAX */
    char text[CHECK_REPORT_TEXT_BYTES];
};

#endif

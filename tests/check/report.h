/* report.h: the result of checking a history. A plain value. */
#ifndef TESTS_CHECK_REPORT_H
#define TESTS_CHECK_REPORT_H

#include <stdint.h>

enum { CHECK_REPORT_TEXT_BYTES = 2048 };

enum check_verdict {
    CHECK_VALID,
    CHECK_INVALID,
    CHECK_UNKNOWN, /* out of budget or memory, or the history is inconclusive */
};

struct check_report {
    enum check_verdict verdict;
    const char *rule; /* static: the violation in a few words; NULL if valid */
    uint32_t op;      /* the offending operation, or UINT32_MAX */
    char text[CHECK_REPORT_TEXT_BYTES];
};

#endif

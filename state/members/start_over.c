#include "state/members/start_over.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { HISTORY_DIGITS = 16, TIMELINE_DIGITS_MAX = 9 };

struct start_over_text start_over_format(uint64_t history, uint32_t timeline)
{
    struct start_over_text flag;
    snprintf(flag.text, sizeof flag.text, "--start-over=%016" PRIx64 ":%" PRIu32, history,
             timeline);
    return flag;
}

bool start_over_parse(const char *text, struct start_over *ret_flag)
{
    if (strspn(text, "0123456789abcdef") != HISTORY_DIGITS || text[HISTORY_DIGITS] != ':')
        return false;
    const char *timeline = text + HISTORY_DIGITS + 1;
    size_t digits = strspn(timeline, "0123456789");
    if (digits == 0 || digits > TIMELINE_DIGITS_MAX || timeline[digits] != '\0')
        return false;
    *ret_flag = (struct start_over){ .history = strtoull(text, NULL, 16),
                                     .timeline = (uint32_t)strtoul(timeline, NULL, 10) };
    return true;
}

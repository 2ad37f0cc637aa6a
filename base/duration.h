/* duration.h: human-readable durations such as 5s, 1m30s and 1.5h.
 * Thread: any. */
#ifndef BASE_DURATION_H
#define BASE_DURATION_H

#include <stdbool.h>
#include <stdint.h>

/* Parses the syntax of Go's ParseDuration, rounding up to a millisecond. On failure, returns false
 * and sets *ret_why to a static error message. */
bool duration_parse(const char *text, uint64_t *ret_ms, const char **ret_why);

enum { DURATION_TEXT_BYTES = 32 };

/* Formats a duration as Go does: 2.215501ms, 1m0.5s. */
void duration_format(char ret_text[DURATION_TEXT_BYTES], uint64_t ns);

#endif

/* duration.h: times as people write them: 5s, 1m30s, 1.5h.
 * Thread: any. */
#ifndef BASE_DURATION_H
#define BASE_DURATION_H

#include <stdbool.h>
#include <stdint.h>

/* Reads what Go's ParseDuration does, rounded up to a millisecond. False: *ret_why is a static text
 * that says what is wrong. */
bool duration_parse(const char *text, uint64_t *ret_ms, const char **ret_why);

enum { DURATION_TEXT_BYTES = 32 };

/* Formats a duration as Go does: 2.215501ms, 1m0.5s. */
void duration_format(char ret_text[DURATION_TEXT_BYTES], uint64_t ns);

#endif

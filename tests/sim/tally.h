/* tally.h: counts named events, to show what a batch of runs has exercised.
 *
 * Plain data, so that it can be copied between processes. Bounds: TALLY_ROWS_MAX names. */
#ifndef TESTS_SIM_TALLY_H
#define TESTS_SIM_TALLY_H

#include <stdint.h>
#include <stdio.h>

#include "base/assert.h"

enum { TALLY_ROWS_MAX = 128, TALLY_NAME_BYTES = 60 };

struct tally {
    uint32_t count;
    struct tally_row {
        char name[TALLY_NAME_BYTES];
        uint32_t count;
    } rows[TALLY_ROWS_MAX]; /* sorted by name */
};

void tally_add(struct tally *t, const char *format, ...) PRINTF_FORMAT(2, 3);
void tally_merge(struct tally *t, const struct tally *other);
void tally_print(const struct tally *t, FILE *to);

#endif

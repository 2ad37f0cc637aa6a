/* describe.h: formats one operation of a history as a human-readable line. */
#ifndef TESTS_CHECK_DESCRIBE_H
#define TESTS_CHECK_DESCRIBE_H

#include "base/buffer.h"
#include "tests/check/history.h"

void check_describe(const struct check_history *h, uint32_t op, struct buffer *out);

#endif

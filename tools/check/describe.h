/* describe.h: formats one operation of a history as a human-readable line. */
#ifndef TOOLS_CHECK_DESCRIBE_H
#define TOOLS_CHECK_DESCRIBE_H

#include "base/buffer.h"
#include "tools/check/history.h"

void check_describe(const struct check_history *h, uint32_t op, struct buffer *out);

#endif

/* byte_size.h: parses sizes as people write them, such as 8GB and 1.5 GiB.
 * Thread: any. */
#ifndef BASE_BYTE_SIZE_H
#define BASE_BYTE_SIZE_H

#include <stdint.h>

#include "base/assert.h"

#define BYTE_SIZE_SYNTAX "a number of bytes, or a size such as 8GB or 8GiB"

/* The unit is optional and ignores case. kB to TB are powers of 1000, and KiB to TiB and
 * Kubernetes' Ki to Ti are powers of 1024. A lone G could mean either, and is refused, like a size
 * of 2^63. */
bool byte_size_parse(const char *text, uint64_t *ret_bytes) MUST_USE;

#endif

/* size.h: parses a number of bytes, as people write it.
 *
 * Thread: any; no state. */
#ifndef BASE_SIZE_H
#define BASE_SIZE_H

#include <stdint.h>

#include "base/assert.h"

/* Accepts 4096, 500MB, 1.5GiB and, as in Kubernetes, 500M and 2Gi. Units with an "i" are powers of
 * 1024, and the others of 1000. Rounds down. Returns false for anything else, or above INT64_MAX.
 */
bool size_parse(const char *text, uint64_t *ret_bytes) MUST_USE;

#endif

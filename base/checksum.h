/* checksum.h: XXH3-64, the checksum used by all our formats.
 *
 * To chain records, pass each record's checksum as the next one's `seed`. Thread: any. */
#ifndef BASE_CHECKSUM_H
#define BASE_CHECKSUM_H

#include "base/slice.h"

uint64_t checksum(struct slice bytes, uint64_t seed);

/* Extends a running hash by one number; order matters. */
uint64_t checksum_u64(uint64_t hash, uint64_t value);

#endif

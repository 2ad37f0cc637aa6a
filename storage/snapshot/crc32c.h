/* crc32c.h: CRC-32C (Castagnoli), which etcd uses for its hashes. Holdfast's own checksums are in
 * base/checksum.h.
 *
 * Thread: any. `crc` is the result of the previous call, or 0 for the first. */
#ifndef STORAGE_SNAPSHOT_CRC32C_H
#define STORAGE_SNAPSHOT_CRC32C_H

#include "base/slice.h"

uint32_t crc32c(uint32_t crc, struct slice bytes);

#endif

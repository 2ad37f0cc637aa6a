/* address_space.h: how large a store's map can be in this process.
 *
 * LMDB reserves its whole map when it opens. That is free with 47 address bits, but some arm64 and
 * RISC-V kernels have only 39, and RLIMIT_AS counts reservations too. Every environment must be
 * given a map size, since the default is the largest that any machine has used for the file.
 *
 * Thread: any. */
#ifndef STORAGE_STORE_ADDRESS_SPACE_H
#define STORAGE_STORE_ADDRESS_SPACE_H

#include <stdint.h>

#define STORE_MAP_BYTES_MAX ((uint64_t)4 << 40)

/* Returns at most STORE_MAP_BYTES_MAX, in whole MiB. Measured once, at the first call. */
uint64_t store_map_bytes_max(void);

#endif

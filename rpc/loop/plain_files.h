/* plain_files.h: the blocking subset of struct io, for tools that use files but have no loop.
 *
 * It does not need io_uring, which containers often forbid. The asynchronous functions are NULL.
 *
 * Thread: any; stateless. */
#ifndef RPC_LOOP_PLAIN_FILES_H
#define RPC_LOOP_PLAIN_FILES_H

#include "base/io.h"

struct io *plain_files_io(void);

#endif

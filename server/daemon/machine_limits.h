/* machine_limits.h: fits the daemon's sizes to the file descriptors and memory that it may use.
 *
 * Thread: before the event loop runs. */
#ifndef SERVER_DAEMON_MACHINE_LIMITS_H
#define SERVER_DAEMON_MACHINE_LIMITS_H

#include "server/daemon/daemon.h"

/* Scales the defaults to the memory of the machine or container, and applies the flags that
 * override them. A small machine gets fewer calls and watches, and less memory for requests,
 * responses and memtables, so that together they fit in 512 MiB or more
 * (docs/internals/limits.md#worst-case-memory). A large one admits more clients. Pure. */
void machine_limits_fit_memory(struct daemon_sizes *sizes, const struct options *flags,
                               uint64_t memory_bytes);

/* Call this next. Each client needs a file descriptor, so raise the limit as far as the hard limit
 * allows. If that is too low, admit fewer clients and unknown peers, and keep enough descriptors
 * for the node's files and established peers. Returns the limit if it deserves a warning, and
 * otherwise 0. */
uint64_t machine_limits_fit_files(struct daemon_sizes *sizes, const struct options *flags);

/* Logs the result of machine_limits_fit_files, once there is a log. */
void machine_limits_warn(const struct daemon_sizes *sizes, uint64_t low_file_limit);

#endif

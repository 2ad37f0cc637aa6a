/* machine_limits.h: fits the daemon's sizes to the file descriptors and memory that it may use.
 *
 * Thread: before the event loop runs. */
#ifndef SERVER_DAEMON_MACHINE_LIMITS_H
#define SERVER_DAEMON_MACHINE_LIMITS_H

#include "server/daemon/daemon.h"

/* Each client needs a file descriptor, so raise the limit as far as the hard limit allows. If that
 * is too low, admit fewer clients and unknown peers, and keep enough descriptors for the node's
 * files and established peers. Returns the limit in that case, and otherwise 0. */
uint64_t machine_limits_fit_files(struct daemon_sizes *sizes);

/* Scales down the memory for requests, responses and memtables on a small machine or container,
 * where a burst would otherwise get the process killed. */
void machine_limits_fit_memory(struct daemon_sizes *sizes);

/* Logs the result of machine_limits_fit_files, once there is a log. */
void machine_limits_warn(const struct daemon_sizes *sizes, uint64_t low_file_limit);

#endif

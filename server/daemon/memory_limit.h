/* memory_limit.h: how much memory this process may use: the machine's, or less in a control group,
 * such as that of a container, or with `ulimit -d`.
 *
 * Thread: any; blocks for a moment. */
#ifndef SERVER_DAEMON_MEMORY_LIMIT_H
#define SERVER_DAEMON_MEMORY_LIMIT_H

#include <stdint.h>

/* groups: /proc/self/cgroup; root: /sys/fs/cgroup. */
uint64_t memory_limit(const char *groups, const char *root);

#endif

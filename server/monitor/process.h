/* process.h: this process's resource usage.
 *
 * Thread: any. Reads only from procfs, so it does not wait for a disk. */
#ifndef SERVER_MONITOR_PROCESS_H
#define SERVER_MONITOR_PROCESS_H

#include <stdint.h>

/* A field is 0 if the kernel does not report it. */
struct process_usage {
    uint64_t cpu_us;
    uint64_t virtual_bytes;
    uint64_t resident_bytes;
    uint64_t fds_open;
    uint64_t fds_max;
};

struct process_usage process_usage(void);
uint64_t process_cpu_us(void);

#endif

/* process.h: what this process takes of the machine.
 *
 * Reads only the kernel's own files, which are not on a disk. Thread: any. */
#ifndef SERVER_MONITOR_PROCESS_H
#define SERVER_MONITOR_PROCESS_H

#include <stdint.h>

/* 0: the kernel does not say. */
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

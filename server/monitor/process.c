#include "server/monitor/process.h"

#include <inttypes.h>
#include <stdio.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <unistd.h>

uint64_t process_cpu_us(void)
{
    struct rusage usage;
    if (getrusage(RUSAGE_SELF, &usage) != 0)
        return 0;
    return (uint64_t)(usage.ru_utime.tv_sec + usage.ru_stime.tv_sec) * 1000000 +
           (uint64_t)(usage.ru_utime.tv_usec + usage.ru_stime.tv_usec);
}

struct process_usage process_usage(void)
{
    struct process_usage u = { .cpu_us = process_cpu_us() };
    struct rlimit fds;
    if (getrlimit(RLIMIT_NOFILE, &fds) == 0)
        u.fds_max = fds.rlim_cur;
    struct stat fd_dir; /* its size is the number of open files (Linux 6.2) */
    if (stat("/proc/self/fd", &fd_dir) == 0)
        u.fds_open = (uint64_t)fd_dir.st_size;
    FILE *statm = fopen("/proc/self/statm", "re");
    uint64_t pages;
    uint64_t resident_pages;
    if (statm && fscanf(statm, "%" SCNu64 " %" SCNu64, &pages, &resident_pages) == 2) {
        uint64_t page_bytes = (uint64_t)sysconf(_SC_PAGESIZE);
        u.virtual_bytes = pages * page_bytes;
        u.resident_bytes = resident_pages * page_bytes;
    }
    if (statm)
        fclose(statm);
    return u;
}

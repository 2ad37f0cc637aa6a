#include "server/daemon/machine_limits.h"

#include <sys/resource.h>

#include "base/log.h"
#include "server/daemon/memory_limit.h"

enum { RESERVED_FILES = 512 };

static void limit_unidentified(struct daemon_sizes *sizes, uint64_t max)
{
    if (max < sizes->peer_unidentified_max)
        sizes->peer_unidentified_max =
            max > PEER_UNIDENTIFIED_MIN ? (uint32_t)max : PEER_UNIDENTIFIED_MIN;
}

uint64_t machine_limits_fit_files(struct daemon_sizes *sizes)
{
    enum { UNIDENTIFIED_SHARE = 16 };
    struct rlimit limit;
    if (getrlimit(RLIMIT_NOFILE, &limit) != 0)
        return 0;
    rlim_t wanted = sizes->connections_max + RESERVED_FILES +
                    peer_unidentified_fds(sizes->peer_unidentified_max);
    limit.rlim_cur = limit.rlim_max < wanted ? limit.rlim_max : wanted;
    if (setrlimit(RLIMIT_NOFILE, &limit) != 0 || limit.rlim_cur >= wanted)
        return 0;
    rlim_t reserve = limit.rlim_cur / 2 < RESERVED_FILES ? limit.rlim_cur / 2 : RESERVED_FILES;
    limit_unidentified(sizes, (limit.rlim_cur - reserve) / UNIDENTIFIED_SHARE);
    reserve += peer_unidentified_fds(sizes->peer_unidentified_max);
    sizes->connections_max = (uint32_t)(limit.rlim_cur - reserve);
    return limit.rlim_cur;
}

void machine_limits_fit_memory(struct daemon_sizes *sizes)
{
    enum { REQUESTS_SHARE = 32, RESPONSES_SHARE = 4, MEMTABLE_SHARE = 24, UNIDENTIFIED_SHARE = 4 };
    uint64_t limit = memory_limit("/proc/self/cgroup", "/sys/fs/cgroup");
    limit_unidentified(sizes, limit / UNIDENTIFIED_SHARE / PEER_HANDSHAKE_BYTES_MAX);
    if (limit / REQUESTS_SHARE < sizes->requests_bytes_max)
        sizes->requests_bytes_max = limit / REQUESTS_SHARE;
    if (limit / RESPONSES_SHARE < sizes->responses_bytes_max)
        sizes->responses_bytes_max = limit / RESPONSES_SHARE;
    if (limit / MEMTABLE_SHARE < sizes->memtable_bytes_max)
        sizes->memtable_bytes_max = limit / MEMTABLE_SHARE;
    /* A member that catches up fills its window of entries, and applies all of them. */
    if (limit / MEMTABLE_SHARE < sizes->unflushed_bytes_max)
        sizes->unflushed_bytes_max = limit / MEMTABLE_SHARE;
}

void machine_limits_warn(const struct daemon_sizes *sizes, uint64_t low_file_limit)
{
    if (low_file_limit == 0)
        return;
    uint32_t connections = sizes->connections_max;
    LOG_WARNF(
        "the file descriptor limit is low; raise the hard limit (ulimit -Hn) to allow more clients",
        log_number("limit", low_file_limit),
        log_number("kept-for-the-node", low_file_limit - connections),
        log_number("connections-max", connections));
}

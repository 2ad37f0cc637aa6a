#include "server/daemon/machine_limits.h"

#include <sys/resource.h>

#include "base/log.h"
#include "base/number.h"
#include "rpc/wire/conn.h"
#include "storage/store/address_space.h"

enum { RESERVED_FILES = 512 };

constexpr uint64_t WATCH_BYTES = 500;
constexpr uint64_t KEY_BYTES_PER_WATCH = 256;

static void limit_unidentified(struct daemon_sizes *sizes, uint64_t max)
{
    if (max < sizes->peer_unidentified_max)
        sizes->peer_unidentified_max =
            max > PEER_UNIDENTIFIED_MIN ? (uint32_t)max : PEER_UNIDENTIFIED_MIN;
}

uint64_t machine_limits_fit_files(struct daemon_sizes *sizes, const struct options *flags)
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
    /* A default that has grown with the memory is no reason for a warning. */
    uint64_t expected =
        flags->max_connections ? flags->max_connections : daemon_sizes_default().connections_max;
    return sizes->connections_max < expected ? limit.rlim_cur : 0;
}

static void shrink(struct daemon_sizes *sizes, uint64_t limit)
{
    enum { REQUESTS_SHARE = 32, RESPONSES_SHARE = 16, MEMTABLE_SHARE = 24, UNIDENTIFIED_SHARE = 4 };
    enum { STORE_SHARE = 32 }; /* for what only a large store needs */
    limit_unidentified(sizes, limit / UNIDENTIFIED_SHARE / PEER_HANDSHAKE_BYTES_MAX);
    uint64_t handshakes = limit / UNIDENTIFIED_SHARE / PEER_HANDSHAKE_BYTES_MAX;
    if (handshakes < CONN_HANDSHAKES_MAX)
        sizes->handshakes_max = (uint32_t)max_u64(handshakes, PEER_UNIDENTIFIED_MIN);
    if (limit / REQUESTS_SHARE < sizes->requests_bytes_max)
        sizes->requests_bytes_max = limit / REQUESTS_SHARE;
    uint64_t responses_bytes = max_u64(limit / RESPONSES_SHARE, min_u64(limit / 4, 32 << 20));
    sizes->responses_bytes_max = min_u64(sizes->responses_bytes_max, responses_bytes);
    if (limit / MEMTABLE_SHARE < sizes->memtable_bytes_max)
        sizes->memtable_bytes_max = limit / MEMTABLE_SHARE;
    sizes->sweep_bytes_max = min_u64(sizes->sweep_bytes_max, limit / STORE_SHARE);
    uint64_t grown_bytes = max_u64(sizes->memtable_bytes_max, limit / STORE_SHARE);
    sizes->memtable_growth_bytes =
        min_u64(sizes->memtable_growth_bytes, grown_bytes - sizes->memtable_bytes_max);
    /* Only a grown memtable needs the whole window, which counts against `ulimit -d` even unused.
     */
    if (sizes->memtable_growth_bytes == 0)
        sizes->window_entries_max /= 4;
    /* A member that catches up fills its window of entries, and applies all of them. */
    if (limit / MEMTABLE_SHARE < sizes->unflushed_bytes_max)
        sizes->unflushed_bytes_max = limit / MEMTABLE_SHARE;
}

/* Returns the memory that clients can fill, apart from that of their calls
 * (docs/internals/limits.md#worst-case-memory). */
static uint64_t committed_bytes(const struct daemon_sizes *sizes)
{
    enum { UNCOMMITTED_BYTES = 30 << 20, REQUESTS_BYTES_MIN = 18 << 20 };
    /* In eighths of the response limit: queued, being built, being packed, and watch events. */
    enum { RESPONSE_EIGHTHS = 8 + 13 + 8 + 5 };
    return sizes->responses_bytes_max / 8 * RESPONSE_EIGHTHS +
           max_u64(sizes->requests_bytes_max, REQUESTS_BYTES_MIN) + sizes->headers_bytes_max +
           (uint64_t)sizes->watches_max * WATCH_BYTES + sizes->watch_keys_bytes_max +
           3 * (sizes->memtable_bytes_max + sizes->memtable_growth_bytes) + sizes->sweep_bytes_max +
           3 * sizes->unflushed_bytes_max + UNCOMMITTED_BYTES;
}

/* Calls get the memory that the other limits leave. If that is little, watches give up some of
 * theirs: a request needs a call to wait in, so a fleet runs out of calls first. */
static void shrink_clients(struct daemon_sizes *sizes, uint64_t memory_bytes)
{
    enum { CALL_BYTES = 12 << 10, CALLS_MIN = 4096, MEMORY_PER_WATCH = 4096 };
    enum { HEADERS_SHARE = 64, WATCH_KEYS_SHARE = 16, MEMORY_MIN = 128 << 20 };
    constexpr uint64_t MEMORY_PER_CALL = 64 << 10;
    uint64_t limit = max_u64(memory_bytes, MEMORY_MIN);
    sizes->headers_bytes_max = min_u64(sizes->headers_bytes_max, limit / HEADERS_SHARE);
    sizes->watches_max = (uint32_t)min_u64(sizes->watches_max, limit / MEMORY_PER_WATCH);
    sizes->watch_keys_bytes_max = min_u64(sizes->watch_keys_bytes_max, limit / WATCH_KEYS_SHARE);
    uint64_t left_bytes = memory_bytes - min_u64(memory_bytes, committed_bytes(sizes));
    uint64_t calls_bytes = max_u64(left_bytes, (uint64_t)CALLS_MIN * CALL_BYTES);
    uint64_t wanted_bytes = min_u64(sizes->calls_max, limit / MEMORY_PER_CALL) * CALL_BYTES;
    if (wanted_bytes > calls_bytes) {
        uint64_t watches = (wanted_bytes - calls_bytes) / (WATCH_BYTES + KEY_BYTES_PER_WATCH) + 1;
        sizes->watches_max -= (uint32_t)watches;
        sizes->watch_keys_bytes_max -= watches * KEY_BYTES_PER_WATCH;
        calls_bytes = wanted_bytes;
    }
    sizes->calls_max = (uint32_t)min_u64(sizes->calls_max, calls_bytes / CALL_BYTES);
}

/* Returns the flag if it is set. Otherwise `value` grows in proportion to the memory above
 * base_mib, by a factor of at most GROWTH_MAX. */
static uint64_t grown(uint64_t flag, uint64_t value, uint64_t memory_bytes, uint64_t base_mib)
{
    enum { GROWTH_MAX = 8 };
    uint64_t mib = min_u64(max_u64(memory_bytes >> 20, base_mib), GROWTH_MAX * base_mib);
    return flag != 0 ? flag : value * mib / base_mib;
}

void machine_limits_fit_memory(struct daemon_sizes *sizes, const struct options *flags,
                               uint64_t memory_bytes)
{
    /* Anyone can open connections, and with full socket buffers the default number takes 6 GiB. */
    enum { BASE_MIB = 8 << 10, CONNECTIONS_BASE_MIB = 32 << 10 };
    uint64_t bytes = flags->sizing_memory_bytes ? min_u64(flags->sizing_memory_bytes, memory_bytes)
                                                : memory_bytes;
    shrink(sizes, bytes);
    shrink_clients(sizes, bytes);
    uint64_t calls = grown(flags->max_open_calls, sizes->calls_max, bytes, BASE_MIB);
    sizes->headers_bytes_max =
        max_u64(sizes->headers_bytes_max, sizes->headers_bytes_max * calls / sizes->calls_max);
    sizes->calls_max = (uint32_t)calls;
    sizes->connections_max = (uint32_t)grown(flags->max_connections, sizes->connections_max, bytes,
                                             CONNECTIONS_BASE_MIB);
    sizes->watches_max = (uint32_t)grown(flags->max_watches, sizes->watches_max, bytes, BASE_MIB);
    sizes->watch_keys_bytes_max =
        max_u64(sizes->watch_keys_bytes_max, (uint64_t)sizes->watches_max * KEY_BYTES_PER_WATCH);
    sizes->requests_bytes_max =
        grown(flags->max_request_memory_bytes, sizes->requests_bytes_max, bytes, BASE_MIB);
    sizes->responses_bytes_max =
        grown(flags->max_response_memory_bytes, sizes->responses_bytes_max, bytes, BASE_MIB);
    /* The end of a larger store would evict its beginning, since the process needs memory too. */
    sizes->prewarm_bytes_max = bytes / 4 * 3;
    sizes->requests_max = (uint32_t)flags->max_pending_requests;
}

void machine_limits_warn(const struct daemon_sizes *sizes, uint64_t low_file_limit)
{
    if (store_map_bytes_max() < sizes->map_bytes)
        LOG_WARNF("the address space limits the size of the store, as a full disk would; keep the "
                  "quota well below it, or raise `ulimit -v`",
                  log_number("store-bytes-max", store_map_bytes_max()));
    if (low_file_limit == 0)
        return;
    uint32_t connections = sizes->connections_max;
    LOG_WARNF(
        "the file descriptor limit is low; raise the hard limit (ulimit -Hn) to allow more clients",
        log_number("limit", low_file_limit),
        log_number("kept-for-the-node", low_file_limit - connections),
        log_number("connections-max", connections));
}

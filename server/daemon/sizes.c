/* Default sizes of queues, buffers and files. machine_limits.c adjusts some of them. */
#include "server/daemon/daemon.h"

#include "storage/store/address_space.h"

struct daemon_sizes daemon_sizes_default(void)
{
    return (struct daemon_sizes){
        .connections_max = 16384,
        .peer_unidentified_max = 1024,
        .calls_max = 50000,
        .headers_bytes_max = 32 << 20,
        .requests_max = 8192,   /* 0.1 s of work; more would be served too late */
        .watches_max = 2 << 20, /* under a KiB each, except with long keys */
        .watch_keys_bytes_max = 512 << 20,
        .window_entries_max = 1 << 20,
        .views_max = 160,
        .window_bytes_keep = 4 << 20,
        .store_dirty_bytes_max = 8 << 20, /* larger syncs delay the journal */
        .compact_rows_max = 50000,        /* about half a second, if in memory */
        .compress_bytes_max = 4 << 20,    /* about 20 ms of work */
        .read_jobs_max = 8, /* each has a thread; two are reserved (rpc/wire/budget.c) */
        .lease_checkpoint_ms = 5 * 60 * 1000,
        .journal_segment_count_max = 16,
        .journal_segment_bytes = 16 << 20,
        .sweep_bytes_max = 128 << 20, /* a million changes */
        .memtable_bytes_max = 32 << 20,
        .memtable_growth_bytes = 96 << 20,
        .unflushed_bytes_max = 64 << 20,
        .slices = KEYSPACE_SLICES_DEFAULT,
        .map_bytes = STORE_MAP_BYTES_MAX,
        .log_retain_factor = 10,
        .log_retain_bytes_max = (uint64_t)1 << 30,
        .log_archive_bytes_max = (uint64_t)4 << 30,
        .snapshot_bytes_per_s = 64 << 20,
        .snapshot_chunk_bytes = 256 << 10,
        .requests_bytes_max = 256 << 20,
        .responses_bytes_max = 512 << 20,
        .watch_waiting_bytes = 30 << 10, /* a stalled stream costs less than 64 KiB */
    };
}

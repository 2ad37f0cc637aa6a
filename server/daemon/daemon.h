/* daemon.h: a whole member except for its loop, its signals and its log: node, services, gRPC.
 *
 * holdfastd runs one daemon over the real loop; the simulator runs many, each over its own struct
 * io.
 * Owner:    main, or the simulator.
 * Lifetime: open .. the callback of close.
 * Thread:   the loop's; only daemon_open blocks.
 * Bounds:   daemon_sizes, and the limits in the flags.
 * Errors:   one line for the operator in error; later errors go through on_fatal (node.h). */
#ifndef SERVER_DAEMON_DAEMON_H
#define SERVER_DAEMON_DAEMON_H

#include "base/error.h"
#include "server/backup/archiver/archive.h"
#include "server/backup/standby/role.h"
#include "server/daemon/options.h"
#include "server/monitor/endpoints.h"
#include "server/node/node.h"
#include "server/services/services.h"

/* The version that Status reports to clients: the etcd release whose API this is. */
#define DAEMON_API_VERSION "3.7.1"

/* Limits on a member's memory and disk that have no flag. */
struct daemon_sizes {
    uint32_t connections_max;
    uint32_t peer_strangers_max; /* handshakes of unfamiliar hosts at the peer port */
    uint32_t calls_max;          /* of clients, open at once */
    uint64_t headers_bytes_max;  /* of their metadata */
    uint32_t requests_max;
    uint32_t window_entries_max;
    uint32_t views_max;
    uint64_t window_bytes_keep;
    uint64_t store_dirty_bytes_max;
    uint32_t compact_rows_max;
    uint32_t read_jobs_max;
    uint32_t lease_checkpoint_ms;
    uint32_t journal_segment_count_max;
    uint64_t journal_segment_bytes; /* minimum; larger if --max-request-bytes needs it */
    uint64_t memtable_bytes_max;
    uint64_t unflushed_bytes_max;
    struct keyspace_slices slices;
    uint64_t map_bytes;
    uint64_t log_retain_factor; /* times --snapshot-count: entries kept for absent members */
    uint64_t log_retain_bytes_max;
    uint64_t log_archive_bytes_max; /* of log that the archive does not have yet */
    uint64_t snapshot_bytes_per_s;
    uint32_t snapshot_chunk_bytes;
    uint64_t requests_bytes_max;
    uint32_t watch_waiting_bytes; /* limit for a client that has taken little so far */
    uint64_t responses_bytes_max; /* of one answer, and of all that wait */
};

struct daemon_sizes daemon_sizes_default(void);

/* A member that was added to a cluster, and starts on a blank disk. */
struct daemon_join {
    uint64_t cluster_id;
    uint64_t member_id;
    const char *const *peer_urls;
    size_t peer_url_count;
};

struct daemon_options {
    struct io *io;               /* borrowed, like all that follows */
    const struct options *flags; /* as parsed */
    const char *store_path;      /* NULL: "store" below --data-dir */
    const char *control_socket;  /* the path of a socket for the operator; NULL: none */
    const struct keyring_owner
        *encryption;                /* for the data directory; only while it opens; NULL: none */
    const struct daemon_join *join; /* not NULL: used instead of --initial-cluster */
    struct daemon_sizes sizes;
    const struct loop_counters *loop; /* for the metrics; NULL: there are none */
    int64_t (*disk_space)(
        const char *path); /* see disk_space.h; NULL: free space is not measured */
    uint64_t (*old_data)(const char *data_dir); /* old_data_bytes; NULL: not measured */
    archive_open_fn *open_repository;           /* for --backup-repository */
    promotion_ask_fn *ask;                      /* other standbys of a group */
    standby_copy_fn *copy;                      /* a standby's new data; may be NULL */
    void (*on_fatal)(void *owner, enum exit_code code, const char *text);
    void (*on_serving)(void *owner);
    void *owner;
};

struct daemon;

/* Blocking. Whatever it returns: when *ret_daemon is not NULL, it must be ended with
 * daemon_close. */
enum exit_code daemon_open(struct daemon **ret_daemon, const struct daemon_options *options,
                           struct error *error) MUST_USE;

/* Call at the end of each turn of the loop. After daemon_close, this may free the daemon. */
void daemon_turn_end(struct daemon *d);

/* Stops everything that the member sends. After that it can only be closed. */
void daemon_halt(struct daemon *d);

/* Clients have until the deadline to finish. Then the node closes, and `fn` runs when everything is
 * released. */
void daemon_close(struct daemon *d, uint32_t grace_ms, void (*fn)(void *owner), void *owner);

/* NULL once the node is closed, or if it never opened. */
struct node *daemon_node(const struct daemon *d);
const struct pages *daemon_pages(const struct daemon *d);

#endif

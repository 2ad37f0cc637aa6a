/* metrics_values.h: a consistent snapshot of everything that the metrics report.
 *
 * Owner:    the caller; it points into the node, and is valid until control returns to the loop.
 * Thread:   the event loop. */
#ifndef SERVER_MONITOR_METRICS_VALUES_H
#define SERVER_MONITOR_METRICS_VALUES_H

#include "rpc/http/grpc.h"
#include "rpc/loop/loop.h"
#include "server/archiver/archives.h"
#include "server/lease/rpc.h"
#include "server/monitor/endpoints.h"
#include "server/monitor/process.h"
#include "server/node/witness.h"
#include "server/standby/log_sender.h"
#include "state/members/placement.h"

struct metrics_values {
    struct node_status status;
    struct node_db_size db;
    uint64_t spares;
    struct node_counters node;
    struct grpc_counters grpc;
    struct grpc_usage usage;
    struct loop_counters loop;
    uint64_t has_leader;
    uint64_t is_leader;
    uint64_t is_suspended;
    uint64_t is_learner;
    uint64_t is_spare;
    uint64_t alarm_nospace;
    uint64_t alarm_moved;
    uint64_t state_differs;
    struct lease_rpc_stats lease_rpcs;
    uint64_t alarm_corrupt;
    uint64_t disk_us;
    enum placement_cause degradation;
    uint64_t disk_low;
    uint64_t store_format;
    uint64_t disk_free_bytes;
    uint64_t old_data_bytes;
    uint64_t revision;
    uint64_t compact_revision;
    uint64_t writes_waiting;
    uint64_t reads_waiting;
    uint64_t waiting_max;
    uint64_t cold_reads;
    uint64_t jobs_running;
    uint64_t jobs_refused;
    uint64_t slow_calls;
    uint64_t read_waits;
    uint64_t views_open;
    uint64_t views_refused;
    uint64_t snapshots_refused;
    uint64_t lock_cleanups_refused;
    uint64_t auth_revision;
    uint64_t auth_is_known;
    uint64_t auth_unknown_refused;
    uint64_t low_disk_aborts;
    uint64_t read_pins_revoked;
    uint64_t sessions;
    uint64_t logins_failed;
    uint64_t logins_refused;
    uint64_t logins_waiting;
    uint64_t password_guesses;
    uint64_t passwords_refused;
    struct hub_counters hub;
    uint64_t watches_max;
    uint64_t watches_refused;
    uint64_t memtable_bytes;
    uint64_t health_passed;
    uint64_t health_failed;
    struct audit_counters audit;
    uint64_t peer_failures;
    struct archive_status archive;
    uint64_t archive_behind_us;
    uint64_t is_standby;
    uint64_t standby_behind_us;
    uint64_t standby_silent_us;
    uint64_t standby_ready;
    uint64_t standby_follows_member;
    uint64_t is_promotion_pending, is_switchover_pending, is_unfence_pending;
    uint64_t timeline_in_doubt;
    struct log_sender_counters log_sender;
    uint64_t faulty_archives;
    uint64_t is_first_archive_faulty;
    uint64_t has_backup_lease;
    uint64_t witness_faulty;
    uint64_t witness_wanted;
    uint64_t witness_usable;
    uint64_t witness_probe_pending;
    uint64_t witness_in_use;
    uint64_t split_brain;
    struct node_witness_counters witness;
    uint64_t archive_base_age_us;
    uint64_t archive_verification_age_us;
    uint64_t archive_failed_verification_age_us;
    uint64_t archive_damage_age_us;
    struct incidents_open incidents;
    uint64_t archive_seen_s;
    struct process_usage process;
    uint64_t started_s;
    uint64_t log_lines_dropped;
};

void metrics_values_read(const struct monitor *p, struct metrics_values *v);

#endif

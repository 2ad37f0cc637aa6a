#include "server/monitor/metrics.h"

#include <inttypes.h>

#include "base/log.h"
#include "rpc/http/grpc_codec.h"
#include "rpc/wire/tls.h"
#include "server/cluster/measure.h"
#include "server/monitor/libraries.h"
#include "server/monitor/metrics_internal.h"
#include "server/monitor/metrics_values.h"
#include "server/monitor/quotas.h"
#include "server/services/methods.h"

/* ---- the metrics ---- */

enum metric_type {
    COUNTER,
    GAUGE,
    SECONDS, /* a counter of microseconds */
    AGE,     /* a gauge of microseconds */
    HISTOGRAM,
};

struct metric {
    const char *name;
    enum metric_type type;
    size_t offset; /* in struct metrics_values: a uint64_t, or a struct histogram */
    const char *help;
};

#define AT(member) offsetof(struct metrics_values, member)

static const struct metric metrics[] = {
    { "etcd_server_has_leader", GAUGE, AT(has_leader), "Whether a leader is known (1 or 0)." },
    { "etcd_server_is_leader", GAUGE, AT(is_leader),
      "Whether this member is the leader (1 or 0)." },
    { "etcd_server_is_learner", GAUGE, AT(is_learner),
      "Whether this member is a learner (1 or 0)." },
    { "etcd_server_leader_changes_seen_total", COUNTER, AT(node.leader_changes),
      "Number of leader changes seen by this member." },
    { "etcd_server_proposals_committed_total", GAUGE, AT(status.commit_index),
      "Index of the last committed log entry." },
    { "etcd_server_proposals_applied_total", GAUGE, AT(status.applied_index),
      "Index of the last log entry applied by this member." },
    { "etcd_server_proposals_pending", GAUGE, AT(writes_waiting), "Number of pending writes." },
    { "etcd_server_proposals_failed_total", COUNTER, AT(node.proposals_failed),
      "Number of writes that ended without a result." },
    { "etcd_server_health_success", COUNTER, AT(health_passed),
      "Number of successful /health checks." },
    { "etcd_server_health_failures", COUNTER, AT(health_failed),
      "Number of failed /health checks." },
    { "etcd_disk_wal_fsync_duration_seconds", HISTOGRAM, AT(node.journal_times),
      "Latency of journal writes, including fsync." },
    { "holdfast_disk_latency_seconds", AGE, AT(disk_us),
      "Recent latency of journal writes, including an unfinished one, as used to place the "
      "leader." },
    { "etcd_disk_backend_commit_duration_seconds", HISTOGRAM, AT(node.commit_times),
      "Latency of store commits, excluding deliberate pauses." },
    { "etcd_disk_wal_write_bytes_total", GAUGE, AT(node.journal_written_bytes),
      "Bytes written to the journal." },
    { "etcd_mvcc_db_total_size_in_bytes", GAUGE, AT(db.bytes),
      "Size of the data in bytes, including free pages but not the Raft log." },
    { "etcd_mvcc_db_total_size_in_use_in_bytes", GAUGE, AT(db.in_use_bytes),
      "Bytes of that size that are in use, and count against the quota." },
    { "holdfast_log_store_bytes", GAUGE, AT(db.log_bytes),
      "Bytes of the store file that hold the Raft log." },
    { "holdfast_store_format", GAUGE, AT(store_format), "Version of the store's format." },
    { "etcd_server_quota_backend_bytes", GAUGE, AT(status.quota_bytes),
      "Store size in use at which NOSPACE is raised; 0 if there is no quota." },
    { "etcd_mvcc_db_open_read_transactions", GAUGE, AT(views_open), "Number of open read views." },
    { "etcd_debugging_mvcc_current_revision", GAUGE, AT(revision), "Current revision." },
    { "etcd_debugging_mvcc_compact_revision", GAUGE, AT(compact_revision),
      "Revision of the last compaction." },
    { "holdfast_compaction_backlog_revisions", GAUGE, AT(node.compaction_backlog),
      "Compacted revisions whose superseded versions are still in the store." },
    { "etcd_network_client_grpc_received_bytes_total", COUNTER, AT(grpc.connections.received_bytes),
      "Bytes received from clients." },
    { "etcd_network_client_grpc_sent_bytes_total", COUNTER, AT(grpc.connections.sent_bytes),
      "Bytes sent to clients." },
    { "etcd_network_peer_received_bytes_total", COUNTER, AT(node.peers.received_bytes),
      "Bytes received from peers." },
    { "etcd_network_peer_sent_bytes_total", COUNTER, AT(node.peers.sent_bytes),
      "Bytes sent to peers." },
    { "etcd_network_peer_sent_failures_total", COUNTER, AT(peer_failures),
      "Number of peer connections that could not be established or timed out." },
    { "etcd_network_peer_round_trip_time_seconds", HISTOGRAM, AT(node.round_trips),
      "Round-trip time of pings to each peer." },
    { "process_cpu_seconds_total", SECONDS, AT(process.cpu_us),
      "Total user and system CPU time in seconds." },
    { "process_start_time_seconds", GAUGE, AT(started_s),
      "Start time of the process, in seconds since the Unix epoch." },
    { "process_virtual_memory_bytes", GAUGE, AT(process.virtual_bytes),
      "Virtual memory size in bytes; mostly LMDB's map, which reserves only address space." },
    { "process_resident_memory_bytes", GAUGE, AT(process.resident_bytes),
      "Resident memory size in bytes." },
    { "process_open_fds", GAUGE, AT(process.fds_open), "Number of open file descriptors." },
    { "process_max_fds", GAUGE, AT(process.fds_max), "Maximum number of open file descriptors." },

    { "holdfast_apply_duration_seconds", HISTOGRAM, AT(node.apply_times),
      "Time spent applying committed entries, per event loop turn." },
    { "holdfast_flush_duration_seconds", HISTOGRAM, AT(node.flush_times),
      "Duration of memtable flushes, which are paced and run in the background." },
    { "holdfast_background_deletes_total", COUNTER, AT(node.background_deletes),
      "Number of large range deletes and lease revocations that later writes could overtake." },
    { "holdfast_flushes_total", COUNTER, AT(node.flushes), "Number of memtable flushes." },
    { "holdfast_journal_writes_total", COUNTER, AT(node.journal_writes),
      "Number of journal writes." },
    { "holdfast_journal_segments", GAUGE, AT(node.journal_segments),
      "Number of journal segments in use." },
    { "holdfast_lease_requests_in_transit", GAUGE, AT(lease_rpcs.in_transit),
      "Number of renewals and TTL queries in transit to the leader and back; at most 1024." },
    { "holdfast_lease_retransmissions_total", COUNTER, AT(lease_rpcs.overdue),
      "Number of times that a renewal or TTL query was due to be sent to the leader again." },
    { "holdfast_memtable_bytes", GAUGE, AT(memtable_bytes),
      "Bytes in memtables, not yet flushed." },
    { "holdfast_state_differs", GAUGE, AT(state_differs),
      "Whether this member's state is in doubt, because its hash differs from another member's." },
    { "holdfast_alarm_corrupt", GAUGE, AT(alarm_corrupt),
      "Whether this member has the CORRUPT alarm and rejects client requests." },
    { "holdfast_alarm_moved", GAUGE, AT(alarm_moved),
      "Whether the cluster rejects writes after a failover or migration to another cluster." },
    { "holdfast_incidents_open", GAUGE, AT(incidents.count),
      "Alerting incidents of the last 24 hours that have been neither undone nor dismissed." },
    { "holdfast_incident_id", GAUGE, AT(incidents.newest_id),
      "The newest alerting incident, for holdfastctl undo ID (0 if there is none)." },
    { "holdfast_incident_checks_total", COUNTER, AT(node.incident_steps),
      "Times that this member, as the leader, examined recent changes for incidents." },
    { "holdfast_incident_skipped_revisions_total", COUNTER, AT(node.incident_skipped),
      "Revisions that incident detection skipped, because it fell behind or could not read them." },
    { "holdfast_alarm_nospace", GAUGE, AT(alarm_nospace),
      "Whether the NOSPACE alarm is on, for all keys or only for a prefix." },
    { "holdfast_disk_low", GAUGE, AT(disk_low), "Whether this member's disk is nearly full." },
    { "holdfast_disk_free_bytes", GAUGE, AT(disk_free_bytes),
      "Free space on the disk that holds the data directory; 0 if unknown." },
    { "holdfast_old_data_bytes", GAUGE, AT(old_data_bytes),
      "Disk space used by former data directories that were set aside and not yet deleted." },
    { "holdfast_writes_waiting", GAUGE, AT(writes_waiting), "Number of pending writes." },
    { "holdfast_reads_waiting", GAUGE, AT(reads_waiting), "Number of pending linearizable reads." },
    { "holdfast_reads_served_total", COUNTER, AT(node.reads_served), "Linearizable reads served." },
    { "holdfast_waiting_max", GAUGE, AT(waiting_max),
      "Limit on pending writes, and on pending reads." },
    { "holdfast_requests_refused_total", COUNTER, AT(node.requests_refused),
      "Writes and reads refused because too many were pending." },
    { "holdfast_requests_timed_out_total", COUNTER, AT(node.requests_timed_out),
      "Writes and reads that timed out." },
    { "holdfast_forwards_refused_total", COUNTER, AT(node.forwards_refused),
      "Forwarded writes refused because this member was not the leader or had no capacity." },
    { "holdfast_raft_refused_total", COUNTER, AT(node.raft_refused),
      "Events rejected by Raft: proposals over capacity, and invalid messages." },
    { "holdfast_configs_applied_total", COUNTER, AT(node.configs_applied),
      "Membership changes applied; a joint consensus change counts twice." },
    { "holdfast_spare", GAUGE, AT(is_spare), "Whether this node is waiting as a spare (1 or 0)." },
    { "holdfast_spares", GAUGE, AT(spares), "Spares that are available to this leader." },
    { "holdfast_scrub_completed_timestamp_seconds", GAUGE, AT(node.scrub_completed_s),
      "Unix time at which this process last finished verifying its store; 0 if it has not." },
    { "holdfast_scrub_damage_found", GAUGE, AT(node.store_is_damaged),
      "1 if the store is damaged, and the other voters cannot spare this member for a repair." },
    { "holdfast_members_replaced_total", COUNTER, AT(node.members_replaced),
      "Members with a blank disk that this member replaced while it was the leader." },
    { "holdfast_member_replacements_deferred_total", COUNTER, AT(node.replacements_deferred),
      "Times that this leader found a member with a blank disk, and could not replace it yet." },
    { "holdfast_leader_transfers_total", COUNTER, AT(node.transfers),
      "Successful leadership transfers requested on this member." },
    { "holdfast_removed_members_refused_total", COUNTER, AT(node.removed_refused),
      "Connections refused from removed members." },
    { "holdfast_repairs_started_total", COUNTER, AT(node.repairs_started),
      "Repairs of damaged data from the leader that were started." },
    { "holdfast_repairs_finished_total", COUNTER, AT(node.repairs_finished),
      "Repairs of damaged data that were completed." },
    { "holdfast_snapshots_sent_total", COUNTER, AT(node.snapshots_sent), "Snapshots sent." },
    { "holdfast_snapshots_received_total", COUNTER, AT(node.snapshots_received),
      "Snapshots received and installed." },
    { "holdfast_snapshots_failed_total", COUNTER, AT(node.snapshots_failed),
      "Snapshots that failed while being sent or received." },
    { "holdfast_prewarm_bytes_total", COUNTER, AT(node.prewarm_bytes),
      "Bytes of the store that were read into the page cache after the start, or found there." },
    { "holdfast_prewarm_skipped", GAUGE, AT(node.prewarm_skipped),
      "1 if the store was not prewarmed, because it exceeded three quarters of the memory." },
    { "holdfast_cold_reads_total", COUNTER, AT(cold_reads),
      "Short reads that ran on a worker thread because their pages were not in memory." },
    { "holdfast_cold_writes_total", COUNTER, AT(node.entries_read_ahead),
      "Writes whose pages were read ahead before they were applied." },
    { "holdfast_compression_saved_bytes_total", COUNTER, AT(node.compression_saved_bytes),
      "Bytes by which this member compressed the writes that it received." },
    { "holdfast_compression_skipped_total", COUNTER, AT(node.compression_skipped),
      "Writes that were replicated uncompressed because the compression queue was full." },
    { "holdfast_read_jobs_running", GAUGE, AT(jobs_running), "Long reads in progress." },
    { "holdfast_read_jobs_waiting", GAUGE, AT(read_waits), "Long reads waiting for a permit." },
    { "holdfast_read_jobs_refused_total", COUNTER, AT(jobs_refused),
      "Long reads refused because too many were waiting." },
    { "holdfast_views_refused_total", COUNTER, AT(views_refused),
      "Reads refused because too many views were open." },
    { "holdfast_snapshots_refused_total", COUNTER, AT(snapshots_refused),
      "Snapshot downloads refused because too many were in progress." },
    { "holdfast_lock_cleanups_refused_total", COUNTER, AT(lock_cleanups_refused),
      "Keys of cancelled lock or election requests left to expire because of write overload." },

    { "holdfast_auth_state_known", GAUGE, AT(auth_is_known),
      "Whether this node has an authentication state that lets it serve clients (1 or 0)." },
    { "holdfast_auth_state_refused_total", COUNTER, AT(auth_unknown_refused),
      "Requests refused while holdfast_auth_state_known was 0." },
    { "holdfast_low_disk_reads_aborted_total", COUNTER, AT(low_disk_aborts),
      "Long reads aborted because they kept a nearly full disk from reusing space." },
    { "holdfast_read_pins_revoked_total", COUNTER, AT(read_pins_revoked),
      "Streamed ranges whose compacted revision could no longer be kept for them." },
    { "etcd_debugging_auth_revision", GAUGE, AT(auth_revision),
      "Current revision of the users and roles." },
    { "holdfast_sessions", GAUGE, AT(sessions), "Auth tokens recently used on this member." },
    { "holdfast_logins_failed_total", COUNTER, AT(logins_failed),
      "Logins with a wrong user name or password." },
    { "holdfast_password_guesses_total", COUNTER, AT(password_guesses),
      "Distinct wrong passwords. A client that repeats a stale password counts once." },
    { "holdfast_logins_waiting", GAUGE, AT(logins_waiting),
      "Logins waiting for a rate limit or for bcrypt." },
    { "holdfast_logins_refused_total", COUNTER, AT(logins_refused),
      "Logins refused after too many wrong passwords for the user or from the address." },
    { "holdfast_passwords_refused_total", COUNTER, AT(passwords_refused),
      "Logins and new passwords refused because too many were in progress." },

    { "etcd_debugging_mvcc_watcher_total", GAUGE, AT(hub.watchers), "Watches." },
    { "etcd_debugging_mvcc_slow_watcher_total", GAUGE, AT(hub.behind),
      "Number of watchers that are catching up on past events." },
    { "holdfast_watches_max", GAUGE, AT(watches_max), "Maximum number of watches." },
    { "holdfast_watches_refused_total", COUNTER, AT(watches_refused),
      "Watches refused by the limit on their number or on the size of their keys." },
    { "holdfast_watches_lost_total", COUNTER, AT(hub.lost),
      "Watches cancelled because their next events had been compacted." },
    { "holdfast_watch_events_total", COUNTER, AT(hub.events), "Events delivered to watchers." },
    { "holdfast_watch_history_reads_total", COUNTER, AT(hub.history_reads),
      "History reads for watchers that are catching up; one read can serve several." },

    { "holdfast_connections_open", GAUGE, AT(grpc.connections.open), "Open client connections." },
    { "holdfast_connections_max", GAUGE, AT(usage.connections_max),
      "Maximum number of client connections." },
    { "holdfast_connections_accepted_total", COUNTER, AT(grpc.connections.accepted),
      "Client connections accepted." },
    { "holdfast_connections_refused_total", COUNTER, AT(grpc.connections.refused),
      "Client connections refused because too many were open." },
    { "holdfast_connections_evicted_total", COUNTER, AT(grpc.connections.evicted),
      "Connections closed to reclaim resources, anonymous ones first." },
    { "holdfast_connections_deferred_total", COUNTER, AT(grpc.connections.deferred),
      "Times a connection's input had to wait for its share of the event loop." },
    { "holdfast_connections_protocol_errors_total", COUNTER, AT(grpc.connections.protocol_errors),
      "Connections closed because of a protocol error." },
    { "holdfast_connections_stalled_total", COUNTER, AT(grpc.connections.stalled),
      "Connections closed because the client stopped reading." },
    { "holdfast_connections_timed_out_total", COUNTER, AT(grpc.connections.timed_out),
      "Connections closed because of a handshake or keepalive timeout." },
    { "holdfast_connections_too_many_pings_total", COUNTER, AT(grpc.connections.too_many_pings),
      "Connections closed because the client sent too many pings." },
    { "holdfast_connections_throttled_total", COUNTER, AT(grpc.connections.throttled),
      "Times reading from a connection was paused for backpressure." },
    { "holdfast_calls_open", GAUGE, AT(grpc.calls_open), "RPCs in progress." },
    { "holdfast_calls_max", GAUGE, AT(usage.calls_max), "Maximum number of concurrent RPCs." },
    { "holdfast_calls_slow_total", COUNTER, AT(slow_calls),
      "Unary RPCs that took longer than --warning-unary-request-duration." },
    { "holdfast_calls_started_total", COUNTER, AT(grpc.calls_started), "RPCs started." },
    { "holdfast_calls_busy_total", COUNTER, AT(grpc.calls_busy),
      "RPCs refused with a too-many-requests error." },
    { "holdfast_calls_too_large_total", COUNTER, AT(grpc.calls_too_large),
      "RPCs refused because a message was too large." },
    { "holdfast_calls_refused_total", COUNTER, AT(grpc.calls_refused),
      "RPCs refused by a limit on concurrent RPCs, streams per connection or buffer memory." },
    { "holdfast_responses_refused_total", COUNTER, AT(grpc.responses_refused),
      "Responses that could not wait for memory, or would never fit in it." },
    { "holdfast_responses_delayed_total", COUNTER, AT(grpc.responses_delayed),
      "Responses that waited for memory, or for their client to read earlier ones." },
    { "holdfast_responses_evicted_total", COUNTER, AT(grpc.responses_evicted),
      "Streams ended because their client had paused while other responses needed the memory." },
    { "holdfast_request_bytes", GAUGE, AT(usage.request_bytes),
      "Bytes of requests that are being received or are awaiting a response." },
    { "holdfast_request_bytes_max", GAUGE, AT(usage.request_bytes_max),
      "Limit on holdfast_request_bytes." },
    { "holdfast_response_bytes", GAUGE, AT(usage.response_bytes),
      "Bytes of responses queued for clients." },
    { "holdfast_response_bytes_max", GAUGE, AT(usage.response_bytes_max),
      "Limit on holdfast_response_bytes." },
    { "holdfast_calls_malformed_total", COUNTER, AT(grpc.calls_malformed),
      "Requests reset because of invalid headers or an invalid length." },
    { "holdfast_calls_delayed_total", COUNTER, AT(grpc.calls_delayed),
      "Requests that had to wait for request memory." },
    { "holdfast_calls_stalled_total", COUNTER, AT(grpc.calls_stalled),
      "Requests aborted because the client stopped sending them." },
    { "holdfast_calls_anonymous_expired_total", COUNTER, AT(grpc.calls_anonymous),
      "RPCs without valid credentials that were aborted at their deadline." },
    { "holdfast_calls_cancelled_total", COUNTER, AT(grpc.calls_cancelled),
      "RPCs that ended without a response: cancelled, timed out or disconnected." },

    { "holdfast_log_lines_dropped_total", COUNTER, AT(log_lines_dropped),
      "Log lines dropped because an output was full or failed." },
    { "holdfast_audit_lines_total", COUNTER, AT(audit.lines), "Audit log lines written." },
    { "holdfast_audit_lines_lost_total", COUNTER, AT(audit.lost),
      "Audit log lines dropped because they could not be written." },
    { "holdfast_audit_lines_suppressed_total", COUNTER, AT(audit.suppressed),
      "Audit log lines of anonymous or denied requests suppressed by the rate limit." },
    { "holdfast_audit_calls_refused_total", COUNTER, AT(audit.refused),
      "Requests refused because the audit log could not be written." },
    { "holdfast_audit_failing", GAUGE, AT(audit.is_failing),
      "Whether the last write to the audit log failed." },

    { "holdfast_peer_frames_sent_total", COUNTER, AT(node.peers.frames_sent),
      "Frames sent to peers." },
    { "holdfast_peer_frames_received_total", COUNTER, AT(node.peers.frames_received),
      "Frames received from peers." },
    { "holdfast_peer_frames_dropped_total", COUNTER, AT(node.peers.frames_dropped),
      "Frames dropped because a peer's send queue was full." },
    { "holdfast_peer_frames_bad_total", COUNTER, AT(node.peers.frames_bad),
      "Malformed frames received from peers." },
    { "holdfast_peer_hellos_refused_total", COUNTER, AT(node.peers.hellos_refused),
      "Peer handshakes refused." },
    { "holdfast_peer_connects_total", COUNTER, AT(node.peers.connects),
      "Peer connections established." },
    { "holdfast_peer_dials_failed_total", COUNTER, AT(node.peers.dials_failed),
      "Failed attempts to connect to a peer." },
    { "holdfast_peer_authentications_failed_total", COUNTER, AT(node.peers.authentications_failed),
      "Requests on the peer port that failed authentication." },
    { "holdfast_peer_accepts_refused_total", COUNTER, AT(node.peers.accepts_refused),
      "Peer connections refused because too many were open." },
    { "holdfast_peer_connections_timed_out_total", COUNTER, AT(node.peers.connections_timed_out),
      "Peer connections closed because of a timeout." },

    { "holdfast_witness_wanted", GAUGE, AT(witness_wanted),
      "Whether the cluster is meant to have a witness (1 or 0)." },
    { "holdfast_witness_usable", GAUGE, AT(witness_usable),
      "Whether there is a witness, and this member's last request to it succeeded (1 or 0)." },
    { "holdfast_witness_probe_pending", GAUGE, AT(witness_probe_pending),
      "Whether a command or a membership change is waiting for this member to probe the witness." },
    { "holdfast_witness_in_use", GAUGE, AT(witness_in_use),
      "Whether this member leads with the witness's vote, without the other site (1 or 0)." },
    { "holdfast_split_brain", GAUGE, AT(split_brain),
      "Whether this member has stopped because the witness elected two leaders (1 or 0)." },
    { "holdfast_witness_faulty", GAUGE, AT(witness_faulty),
      "On the leader: whether the witness's repository has broken conditional writes (1 or 0)." },
    { "holdfast_witness_votes_total", COUNTER, AT(witness.votes),
      "Votes that this member has won from the witness." },
    { "holdfast_witness_refusals_total", COUNTER, AT(witness.refusals),
      "Votes and pre-votes that the witness has refused this member." },
    { "holdfast_witness_failures_total", COUNTER, AT(witness.failures),
      "Failed operations on the witness's repository." },

    { "holdfast_promotion_pending", GAUGE, AT(is_promotion_pending),
      "Whether this standby is being promoted (1 or 0)." },
    { "holdfast_switchover_pending", GAUGE, AT(is_switchover_pending),
      "Whether a switchover has stopped writes, and is still undecided (1 or 0)." },
    { "holdfast_unfence_pending", GAUGE, AT(is_unfence_pending),
      "Whether holdfastctl unfence is waiting for the backup repository (1 or 0)." },
    { "holdfast_timeline_record_in_doubt", GAUGE, AT(timeline_in_doubt),
      "The number of a timeline record that was sent without a response; 0 if there is none." },
    { "holdfast_standby", GAUGE, AT(is_standby), "Whether this node is a standby (1 or 0)." },
    { "holdfast_standby_behind_seconds", AGE, AT(standby_behind_us),
      "Time since this standby last caught up with its source, or started; 0 on members." },
    { "holdfast_standby_archive_silent_seconds", AGE, AT(standby_silent_us),
      "Time since this standby saw a write to its repository; 0 while heartbeats arrive." },
    { "holdfast_standby_ready", GAUGE, AT(standby_ready),
      "Whether this standby passes the checks of a promotion (1 or 0); 0 on members." },
    { "holdfast_standby_follows_member", GAUGE, AT(standby_follows_member),
      "Whether this standby streams the log from a member, ahead of the archive (1 or 0)." },
    { "holdfast_standby_sent_bytes_total", COUNTER, AT(log_sender.sent_bytes),
      "Bytes of log sent to standbys, as transmitted." },
    { "holdfast_standby_refused_total", COUNTER, AT(log_sender.refused),
      "Standby requests refused because too many were in progress." },
    { "holdfast_archive_behind_seconds", AGE, AT(archive_behind_us),
      "Age of the oldest change that is not yet archived; 0 without --backup-repository." },
    { "holdfast_archive_base_age_seconds", AGE, AT(archive_base_age_us),
      "Age of the newest base backup in the repository; 0 if there is none." },
    { "holdfast_archive_verification_age_seconds", AGE, AT(archive_verification_age_us),
      "On the leader: time since the last successful verification, or else the timeline's start." },
    { "holdfast_archive_failed_verification_age_seconds", AGE,
      AT(archive_failed_verification_age_us),
      "On the leader: time since the latest state failed verification; 0 once it has passed." },
    { "holdfast_archive_damage_age_seconds", AGE, AT(archive_damage_age_us),
      "On the leader: time since damage was found anywhere in the archive; 0 once it is gone." },
    { "holdfast_archive_unpruned_seconds", GAUGE, AT(archive.unpruned_s),
      "On the leader: time for which files beyond the retention window have accumulated." },
    { "holdfast_archive_seen_timestamp_seconds", GAUGE, AT(archive_seen_s),
      "On the leader: latest restorable time found by its last scan of the repository." },
    { "holdfast_archive_waiting_bytes", GAUGE, AT(archive.waiting_bytes),
      "On the leader: bytes of log waiting to be archived." },
    { "holdfast_archive_segments_total", COUNTER, AT(archive.counters.segments),
      "Log segments uploaded to the backup repository." },
    { "holdfast_archive_segment_bytes_total", COUNTER, AT(archive.counters.segment_bytes),
      "Bytes of log segments uploaded to the backup repository." },
    { "holdfast_archive_bases_total", COUNTER, AT(archive.counters.bases),
      "Base backups uploaded to the backup repository." },
    { "holdfast_archive_base_bytes_total", COUNTER, AT(archive.counters.base_bytes),
      "Bytes of base backups uploaded to the backup repository." },
    { "holdfast_archive_bases_abandoned_total", COUNTER, AT(archive.counters.bases_abandoned),
      "Base backups abandoned so that the store could reclaim space." },
    { "holdfast_archive_fence_check_failing", GAUGE, AT(archive.failing_fence_checks),
      "On the leader: repositories whose check for a promoted standby fails or is overdue." },
    { "holdfast_archive_faulty_repositories", GAUGE, AT(faulty_archives),
      "On the leader: backup repositories that have broken conditional writes." },
    { "holdfast_archive_fence_faulty", GAUGE, AT(is_first_archive_faulty),
      "On the leader: whether the first, which decides failovers, is one of them (1 or 0)." },
    { "holdfast_archive_lease_enabled", GAUGE, AT(has_backup_lease),
      "Whether this member runs with --backup-lease (1 or 0)." },
    { "holdfast_suspended", GAUGE, AT(is_suspended),
      "On the leader: whether clients have to wait for the backup repository (1 or 0)." },
    { "holdfast_archive_failures_total", COUNTER, AT(archive.counters.failures),
      "Backup repository operations that failed and were retried." },
    { "holdfast_archive_leader_transfers_total", COUNTER, AT(archive.counters.handovers),
      "Leadership transfers from this member because it could not reach a backup repository." },
    { "holdfast_archive_conflicts_total", COUNTER, AT(archive.counters.conflicts),
      "Log segments that another leader had already uploaded." },
    { "holdfast_archive_gaps_total", COUNTER, AT(archive.counters.gaps),
      "Times the log had to be trimmed before it was archived." },

    { "holdfast_loop_turns_total", COUNTER, AT(loop.turns), "Event loop iterations." },
    { "holdfast_loop_turn_duration_seconds", HISTOGRAM, AT(loop.turn_times),
      "Duration of an event loop iteration. A long one delays all requests." },
    { "holdfast_loop_completions_total", COUNTER, AT(loop.completions),
      "I/O operations completed." },
    { "holdfast_loop_operations_refused_total", COUNTER, AT(loop.operations_refused),
      "I/O operations refused because too many were in flight." },
    { "holdfast_loop_recv_without_buffer_total", COUNTER, AT(loop.recv_without_buffer),
      "Receives that found all shared buffers in use." },
    { "holdfast_loop_accept_pauses_total", COUNTER, AT(loop.accept_pauses),
      "Times the event loop backed off after a failed accept." },
    { "holdfast_loop_jobs_total", COUNTER, AT(loop.jobs_started),
      "Jobs started on worker threads." },
    { "holdfast_loop_threads_refused_total", COUNTER, AT(loop.threads_refused),
      "Times the system refused another worker thread." },
};

static uint64_t value_of(const struct metrics_values *v, const struct metric *m)
{
    uint64_t value;
    memcpy(&value, (const uint8_t *)v + m->offset, sizeof value);
    return value;
}

static const struct histogram *histogram_of(const struct metrics_values *v, const struct metric *m)
{
    return (const void *)((const uint8_t *)v + m->offset);
}

/* Returns whether the value is stored in microseconds and shown in seconds. */
static bool is_time(const struct metric *m)
{
    return m->type == SECONDS || m->type == AGE;
}

static void write_value(FILE *out, const struct metric *m, const struct metrics_values *v)
{
    uint64_t value = value_of(v, m);
    if (is_time(m))
        fprintf(out, "%" PRIu64 ".%06" PRIu64, value / 1000000, value % 1000000);
    else
        fprintf(out, "%" PRIu64, value);
}

/* ---- Prometheus text format ---- */

void metrics_write_help(FILE *out, const char *name, const char *type, const char *help)
{
    fprintf(out, "# HELP %s %s\n# TYPE %s %s\n", name, help, name, type);
}

/* `labels` is empty, or a list in which each label is followed by a comma. */
static void write_hist(FILE *out, const char *name, const char *labels, const struct histogram *h)
{
    uint64_t count = 0;
    uint64_t bound_ns = HISTOGRAM_FIRST_NS;
    int labels_size = (int)strlen(labels) - (labels[0] != '\0'); /* without the last comma */
    for (size_t i = 0; i < HISTOGRAM_BOUNDS; i++) {
        count += h->counts[i];
        fprintf(out, "%s_bucket{%sle=\"%g\"} %" PRIu64 "\n", name, labels, (double)bound_ns / 1e9,
                count);
        bound_ns *= 2;
    }
    count += h->counts[HISTOGRAM_BOUNDS];
    fprintf(out, "%s_bucket{%sle=\"+Inf\"} %" PRIu64 "\n", name, labels, count);
    const char *open = labels[0] ? "{" : "";
    const char *close = labels[0] ? "}" : "";
    fprintf(out, "%s_sum%s%.*s%s %" PRIu64 ".%06" PRIu64 "\n", name, open, labels_size, labels,
            close, h->sum_us / 1000000, h->sum_us % 1000000);
    fprintf(out, "%s_count%s%.*s%s %" PRIu64 "\n", name, open, labels_size, labels, close, count);
}

struct method_labels {
    char text[160];
};

static const char *type_of(const struct api_method *method)
{
    if (method->traits & API_CLIENT_STREAMS)
        return "bidi_stream";
    return method->traits & API_SERVER_STREAMS ? "server_stream" : "unary";
}

static struct method_labels labels_of(const struct api_method *method)
{
    struct method_labels labels = { "" };
    struct slice service;
    struct slice name;
    if (grpc_path_split(slice_of_text(method->grpc_path), &service, &name))
        snprintf(labels.text, sizeof labels.text,
                 "grpc_method=\"%.*s\",grpc_service=\"%.*s\",grpc_type=\"%s\",", (int)name.size,
                 (const char *)name.data, (int)service.size, (const char *)service.data,
                 type_of(method));
    return labels;
}

struct method_metric {
    const char *name;
    size_t offset; /* in struct grpc_method_counters */
    const char *help;
};

static void write_method_counter(FILE *out, const struct method_metric *m,
                                 const struct grpc_method_counters *counters)
{
    size_t count;
    const struct api_method *methods = service_methods(&count);
    metrics_write_help(out, m->name, "counter", m->help);
    for (size_t i = 0; i < count; i++) {
        uint64_t value;
        memcpy(&value, (const uint8_t *)&counters[i] + m->offset, sizeof value);
        struct method_labels labels = labels_of(&methods[i]);
        fprintf(out, "%s{%.*s} %" PRIu64 "\n", m->name, (int)strlen(labels.text) - 1, labels.text,
                value);
    }
}

/* `counters` has one element for each of service_methods. */
static void write_methods(FILE *out, const struct grpc_method_counters *counters)
{
    static const struct method_metric rows[] = {
        { "grpc_server_started_total", offsetof(struct grpc_method_counters, started),
          "RPCs started." },
        { "grpc_server_msg_received_total", offsetof(struct grpc_method_counters, received),
          "Messages received." },
        { "grpc_server_msg_sent_total", offsetof(struct grpc_method_counters, sent),
          "Messages sent." },
    };
    size_t count;
    const struct api_method *methods = service_methods(&count);
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++)
        write_method_counter(out, &rows[i], counters);

    metrics_write_help(out, "grpc_server_handled_total", "counter", "RPCs completed, by status.");
    for (size_t i = 0; i < count; i++) {
        for (size_t status = 0; status < GRPC_STATUS_COUNT; status++)
            if (status == GRPC_OK || counters[i].finished[status] > 0)
                fprintf(out, "grpc_server_handled_total{grpc_code=\"%s\",%.*s} %" PRIu64 "\n",
                        grpc_status_name((enum grpc_status)status),
                        (int)strlen(labels_of(&methods[i]).text) - 1, labels_of(&methods[i]).text,
                        counters[i].finished[status]);
    }
    metrics_write_help(out, "grpc_server_handling_seconds", "histogram",
                       "Latency of RPCs, from start to completion.");
    for (size_t i = 0; i < count; i++) {
        if (counters[i].started > 0)
            write_hist(out, "grpc_server_handling_seconds", labels_of(&methods[i]).text,
                       &counters[i].times);
    }
}

/* As in etcd, Prometheus gets a series for each peer instead of their sum. */
static void write_round_trips(FILE *out, const char *name, const struct node *node)
{
    const struct membership *m = node_membership(node);
    for (uint32_t i = 0; i < m->member_count; i++) {
        char label[32];
        const struct histogram *h = node_measure_round_trips(node, m->members[i].id);
        snprintf(label, sizeof label, "To=\"%" PRIx64 "\",", m->members[i].id);
        if (h)
            write_hist(out, name, label, h);
    }
}

static void write_degradation(FILE *out, enum placement_cause degradation)
{
    static const enum placement_cause causes[] = { PLACEMENT_DISK, PLACEMENT_LINK,
                                                   PLACEMENT_REACH };
    metrics_write_help(out, "holdfast_member_degraded", "gauge",
                       "Whether this member's disk or links are much slower than those of the "
                       "others, or one of its links is broken (1 or 0).");
    for (size_t i = 0; i < sizeof causes / sizeof causes[0]; i++)
        fprintf(out, "holdfast_member_degraded{cause=\"%s\"} %d\n", placement_cause_name(causes[i]),
                degradation == causes[i]);
}

static void write_metric(FILE *out, const struct monitor *p, const struct metric *m,
                         const struct metrics_values *v)
{
    static const char *const types[] = { [COUNTER] = "counter",
                                         [GAUGE] = "gauge",
                                         [SECONDS] = "counter",
                                         [AGE] = "gauge",
                                         [HISTOGRAM] = "histogram" };
    metrics_write_help(out, m->name, types[m->type], m->help);
    if (m->offset == AT(node.round_trips)) {
        write_round_trips(out, m->name, p->api->options.node);
    } else if (m->type == HISTOGRAM) {
        write_hist(out, m->name, "", histogram_of(v, m));
    } else {
        fprintf(out, "%s ", m->name);
        write_value(out, m, v);
        fputc('\n', out);
    }
}

static void write_library(FILE *out, const char *name, const char *version)
{
    fprintf(out, "holdfast_library_info{library=\"%s\",version=\"%s\"} 1\n", name, version);
}

static void write_identity(FILE *out, const struct monitor *p, const struct metrics_values *v)
{
    metrics_write_help(out, "etcd_server_id", "gauge", "Always 1; the label has this member's ID.");
    fprintf(out, "etcd_server_id{server_id=\"%" PRIx64 "\"} 1\n", v->status.member_id);
    metrics_write_help(out, "etcd_server_version", "gauge",
                       "Always 1; the label has the API version.");
    fprintf(out, "etcd_server_version{server_version=\"%s\"} 1\n", p->api->options.version);
    metrics_write_help(out, "etcd_cluster_version", "gauge",
                       "Always 1; the label has the cluster version.");
    fprintf(out, "etcd_cluster_version{cluster_version=\"%.3s\"} 1\n", SERVICE_STORAGE_VERSION);
    metrics_write_help(out, "holdfast_version", "gauge",
                       "Always 1; the label has Holdfast's version.");
    fprintf(out, "holdfast_version{version=\"%s\"} 1\n", HOLDFAST_VERSION);
    metrics_write_help(out, "holdfast_library_info", "gauge",
                       "Always 1; the labels have a third-party library and its version.");
    libraries_print(out, write_library);
}

static void write_days_left(FILE *out, const char *name, const char *of, const struct tls *tls,
                            enum tls_file which)
{
    int64_t days = tls_file_status(tls, which).days_left;
    if (days != TLS_NO_EXPIRY)
        fprintf(out, "%s{of=\"%s\"} %" PRId64 "\n", name, of, days);
}

static void write_urgency(FILE *out, const struct monitor *p, enum tls_file which, const char *name,
                          const char *help)
{
    const struct tls_file_status clients = tls_file_status(p->tls_clients, which);
    const struct tls_file_status members = tls_file_status(p->tls_members, which);
    metrics_write_help(out, name, "gauge", help);
    if (clients.is_loaded)
        fprintf(out, "%s{of=\"clients\"} %d\n", name, (int)clients.urgency);
    if (members.is_loaded)
        fprintf(out, "%s{of=\"members\"} %d\n", name, (int)members.urgency);
}

static void write_tls(FILE *out, const struct monitor *p)
{
    static const struct {
        const char *name;
        const char *help;
    } expiries[TLS_FILE_COUNT] = {
        [TLS_FILE_CERT] = { "holdfast_tls_certificate_days_left",
                            "Days until the first certificate in use expires, including "
                            "intermediates; negative if one has expired." },
        [TLS_FILE_CA] = { "holdfast_tls_ca_days_left", "Days until the first trusted CA expires; "
                                                       "negative if one has expired." },
        [TLS_FILE_CRL] = { "holdfast_tls_crl_days_left", "Days until the first CRL is due for an "
                                                         "update; negative if one is overdue." },
    };
    if (!p->tls_clients && !p->tls_members)
        return;
    for (enum tls_file i = 0; i < TLS_FILE_COUNT; i++) {
        metrics_write_help(out, expiries[i].name, "gauge", expiries[i].help);
        write_days_left(out, expiries[i].name, "clients", p->tls_clients, i);
        write_days_left(out, expiries[i].name, "members", p->tls_members, i);
    }
    write_urgency(out, p, TLS_FILE_CERT, "holdfast_tls_certificate_urgency",
                  "1 if a certificate in use expires within 90 days, 2 within 14, otherwise 0. The "
                  "periods are proportionally shorter if it is valid for less than a year.");
    write_urgency(
        out, p, TLS_FILE_CA, "holdfast_tls_ca_urgency",
        "1 if a trusted CA expires within 90 days, 2 if all do within 14, otherwise 0. The "
        "periods are proportionally shorter if it is valid for less than a year.");
}

static void write_transfers(FILE *out, const struct node_counters *counters)
{
    static const char name[] = "holdfast_leader_automatic_transfers_total";
    metrics_write_help(out, name, "counter",
                       "Number of leadership transfers that this member began, by cause.");
    for (enum placement_cause cause = PLACEMENT_NONE + 1; cause < PLACEMENT_CAUSES; cause++)
        fprintf(out, "%s{cause=\"%s\"} %" PRIu64 "\n", name, placement_cause_name(cause),
                counters->automatic_transfers[cause]);
}

void metrics_write(const struct monitor *p, FILE *out)
{
    struct metrics_values v;
    metrics_values_read(p, &v);
    for (size_t i = 0; i < sizeof metrics / sizeof metrics[0]; i++)
        write_metric(out, p, &metrics[i], &v);
    write_degradation(out, v.degradation);
    write_identity(out, p, &v);
    write_tls(out, p);
    write_transfers(out, &v.node);
    quotas_write_metrics(p->api->options.node, out);
    write_methods(out, grpc_server_method_counters(p->gateway.grpc));
    metrics_write_etcd(p, out);
}

/* ---- JSON ---- */

void metrics_write_json(const struct monitor *p, FILE *out)
{
    static const char *const roles[] = { [RAFT_FOLLOWER] = "StateFollower",
                                         [RAFT_PRE_CANDIDATE] = "StatePreCandidate",
                                         [RAFT_CANDIDATE] = "StateCandidate",
                                         [RAFT_LEADER] = "StateLeader" };
    struct metrics_values v;
    metrics_values_read(p, &v);
    fprintf(out, "{\n\"metrics\": {");
    const char *comma = "";
    for (size_t i = 0; i < sizeof metrics / sizeof metrics[0]; i++) {
        if (metrics[i].type == HISTOGRAM)
            continue;
        fprintf(out, "%s\"%s\":", comma, metrics[i].name);
        write_value(out, &metrics[i], &v);
        comma = ",";
    }
    fprintf(out,
            "},\n\"raft.status\": {\"id\":\"%" PRIx64 "\",\"term\":%" PRIu64 ",\"commit\":%" PRIu64
            ",\"lead\":\"%" PRIx64 "\",\"raftState\":\"%s\",\"applied\":%" PRIu64 "}\n}\n",
            v.status.member_id, v.status.raft.term, v.status.commit_index, v.status.raft.leader,
            roles[v.status.raft.role], v.status.applied_index);
}

/* ---- protobuf ---- */

bool metrics_fill(const struct monitor *p, struct arena *a, Holdfastpb__MemberStatsResponse *to)
{
    enum { ROWS = sizeof metrics / sizeof metrics[0] };
    struct metrics_values *v = arena_alloc(a, sizeof *v); /* the response points into it */
    Holdfastpb__Statistic *stats = arena_alloc(a, ROWS * sizeof *stats);
    Holdfastpb__Histogram *times = arena_alloc(a, ROWS * sizeof *times);
    to->stats = arena_alloc(a, ROWS * sizeof *to->stats);
    to->times = arena_alloc(a, ROWS * sizeof *to->times);
    if (!v || !stats || !times || !to->stats || !to->times)
        return false;
    metrics_values_read(p, v);
    for (size_t i = 0; i < ROWS; i++) {
        char *name = (char *)(uintptr_t)metrics[i].name; /* packing only reads it */
        if (metrics[i].type == HISTOGRAM) {
            Holdfastpb__Histogram *entry = &times[to->n_times];
            metrics_fill_hist(entry, histogram_of(v, &metrics[i]));
            entry->name = name;
            to->times[to->n_times++] = entry;
        } else {
            Holdfastpb__Statistic *entry = &stats[to->n_stats];
            holdfastpb__statistic__init(entry);
            entry->name = name;
            entry->value = value_of(v, &metrics[i]);
            to->stats[to->n_stats++] = entry;
        }
    }
    return true;
}

void metrics_fill_hist(Holdfastpb__Histogram *to, const struct histogram *from)
{
    holdfastpb__histogram__init(to);
    to->counts = (uint64_t *)(uintptr_t)from->counts; /* packing only reads them */
    to->n_counts = HISTOGRAM_BOUNDS + 1;
    to->sum_us = from->sum_us;
}

/* ---- the log ---- */

void metrics_log(const struct monitor *p)
{
    enum { LINE_FIELDS = 20 }; /* so that no line is truncated */
    struct log_field fields[LINE_FIELDS + 1];
    size_t count = 0;
    struct metrics_values v;
    if (!log_is_on(LOG_INFO))
        return;
    metrics_values_read(p, &v);
    for (size_t i = 0; i < sizeof metrics / sizeof metrics[0]; i++) {
        uint64_t value = metrics[i].type == HISTOGRAM ? 0 : value_of(&v, &metrics[i]);
        if (is_time(&metrics[i]))
            fields[count++] = log_seconds(metrics[i].name, value);
        else if (metrics[i].type != HISTOGRAM)
            fields[count++] = log_number(metrics[i].name, value);
        if (count < LINE_FIELDS && i + 1 < sizeof metrics / sizeof metrics[0])
            continue;
        fields[count] = (struct log_field){ 0 };
        log_event(LOG_INFO, __FILE__, __LINE__, "metrics", fields);
        count = 0;
    }
}

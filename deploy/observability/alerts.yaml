# Prometheus alerting rules. Each alert has a section of the same name in docs/runbook.md.
#
# The rules work with any job name. Targets that have the same `cluster`, `job` and `namespace` labels form a cluster;
# `cluster` and `namespace` may be absent. To restrict the rules to one job, replace every job!="" with job="NAME".
#
# etcd exports metrics of the same names, and standbys export all metrics of a member, so many rules have a filter:
#   and holdfast_standby         keeps Holdfast's members and standbys
#   and holdfast_standby == 0    keeps only its members
groups:
  - name: holdfast
    rules:
      - alert: HoldfastNoLeader
        expr: etcd_server_has_leader{job!=""} == 0 and holdfast_standby{job!=""} == 0 unless holdfast_spare{job!=""} == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has no leader and cannot accept writes"
          runbook: docs/runbook.md#holdfastnoleader

      # A target that is down exports nothing, so this rule and HoldfastMemberDown look back a week to identify it.
      # Standbys, spares and learners do not vote.
      - alert: HoldfastQuorumLost
        expr: |
          sum by (cluster, job, namespace) (
            up{job!=""} unless on (cluster, job, namespace, instance) (
              last_over_time(holdfast_standby{job!=""}[1w]) == 1
                or last_over_time(holdfast_spare{job!=""}[1w]) == 1
                or last_over_time(etcd_server_is_learner{job!=""}[1w]) == 1
            )
          ) <= count by (cluster, job, namespace) (
            up{job!=""} unless on (cluster, job, namespace, instance) (
              last_over_time(holdfast_standby{job!=""}[1w]) == 1
                or last_over_time(holdfast_spare{job!=""}[1w]) == 1
                or last_over_time(etcd_server_is_learner{job!=""}[1w]) == 1
            )
          ) / 2
            and on (cluster, job, namespace) last_over_time(holdfast_version{job!=""}[1w])
            unless on (cluster, job, namespace) holdfast_witness_in_use{job!=""} == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "quorum is lost and writes are failing (members up: {{ $value }})"
          runbook: docs/runbook.md#holdfastquorumlost

      # A target that service discovery has dropped has no `up` series either, so no other rule would fire.
      - alert: HoldfastTargetsMissing
        expr: |
          count by (cluster, job, namespace) (last_over_time(holdfast_version{job!=""}[1d]))
            unless count by (cluster, job, namespace) (up{job!=""})
        for: 3m
        labels: {severity: critical}
        annotations:
          summary: "Prometheus has no targets for this cluster: it may be down, and no other alert can fire"
          runbook: docs/runbook.md#holdfasttargetsmissing

      - alert: HoldfastMoved
        expr: |
          max by (cluster, job, namespace) (
            holdfast_alarm_moved{job!=""} and holdfast_standby{job!=""} == 0
          ) == 1
        labels: {severity: critical}
        annotations:
          summary: "the cluster is fenced and rejects clients: another cluster has replaced it"
          runbook: docs/runbook.md#holdfastmoved

      - alert: HoldfastSuspended
        expr: |
          max by (cluster, job, namespace) (
            holdfast_suspended{job!=""} and holdfast_standby{job!=""} == 0
          ) == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "the cluster serves no writes or linearizable reads: its leader is waiting for the backup repository"
          runbook: docs/runbook.md#holdfastsuspended

      - alert: HoldfastNoSpace
        expr: |
          max by (cluster, job, namespace) (
            holdfast_alarm_nospace{job!=""} and holdfast_standby{job!=""} == 0
          ) == 1
        labels: {severity: critical}
        annotations:
          summary: "the cluster rejects puts: a store has reached its quota, or disks are full"
          runbook: docs/runbook.md#holdfastnospace

      - alert: HoldfastStateDiffers
        expr: holdfast_state_differs{job!=""} == 1
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has different data from another member"
          runbook: docs/runbook.md#holdfaststatediffers

      - alert: HoldfastStoreFillsUp
        expr: |
          etcd_mvcc_db_total_size_in_use_in_bytes{job!=""}
            / (etcd_server_quota_backend_bytes{job!=""} > 0) > 0.8
            and holdfast_standby{job!=""}
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is using {{ $value | humanizePercentage }} of its quota"
          runbook: docs/runbook.md#holdfaststorefillsup

      - alert: HoldfastQuotaFull
        expr: |
          max by (cluster, job, namespace, prefix) (
            holdfast_quota_full{job!=""} and ignoring (prefix) holdfast_standby{job!=""} == 0
          ) == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.prefix }} has reached its quota, and refuses new keys"
          runbook: docs/runbook.md#holdfastquotafull

      - alert: HoldfastDiskLow
        expr: holdfast_disk_free_bytes{job!=""} > 0 < 2e9
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has only {{ $value | humanize }}B of free disk space"
          runbook: docs/runbook.md#holdfastdisklow

      - alert: HoldfastMemberDown
        expr: up{job!=""} == 0 and on (cluster, job, namespace) last_over_time(holdfast_version{job!=""}[1w])
        for: 3m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is down or unreachable"
          runbook: docs/runbook.md#holdfastmemberdown

      - alert: HoldfastMemberBehind
        expr: |
          max by (cluster, job, namespace) (etcd_server_proposals_committed_total{job!=""})
            - on (cluster, job, namespace) group_right () etcd_server_proposals_applied_total{job!=""} > 10000
            and holdfast_standby{job!=""} == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is {{ $value }} entries behind"
          runbook: docs/runbook.md#holdfastmemberbehind

      - alert: HoldfastLeaderChanges
        expr: increase(etcd_server_leader_changes_seen_total{job!=""}[15m]) >= 4 and holdfast_standby{job!=""} == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} saw {{ $value }} leader changes in 15 minutes"
          runbook: docs/runbook.md#holdfastleaderchanges

      # The links of a member in a distant site are always slower, so links count only if they are usually fast.
      - alert: HoldfastMemberDegraded
        expr: |
          avg_over_time(holdfast_member_degraded{job!=""}[10m]) > 0.5
            unless avg_over_time(holdfast_member_degraded{job!="",cause="link"}[1d]) > 0.5
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} is degraded: {{ if eq $labels.cause "disk" }}its disk is slow{{ else if eq $labels.cause "link" }}its links are slow{{ else }}one of its links is broken{{ end }}'
          runbook: docs/runbook.md#holdfastmemberdegraded

      - alert: HoldfastDiskSlow
        expr: |
          histogram_quantile(0.99, rate(etcd_disk_wal_fsync_duration_seconds_bucket{job!=""}[5m]))
            > 0.1
            and holdfast_standby{job!=""}
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "p99 journal fsync latency on {{ $labels.instance }} is {{ $value }} s"
          runbook: docs/runbook.md#holdfastdiskslow

      - alert: HoldfastNetworkSlow
        expr: |
          histogram_quantile(0.99, rate(etcd_network_peer_round_trip_time_seconds_bucket{job!=""}[5m]))
            > 0.15
            and ignoring (To) holdfast_standby{job!=""} == 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "p99 round-trip time from {{ $labels.instance }} to member {{ $labels.To }} is {{ $value }} s"
          runbook: docs/runbook.md#holdfastnetworkslow

      - alert: HoldfastPeerUnreachable
        expr: rate(etcd_network_peer_sent_failures_total{job!=""}[5m]) > 0.01 and holdfast_standby{job!=""} == 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot reach a peer"
          runbook: docs/runbook.md#holdfastpeerunreachable

      - alert: HoldfastOverloaded
        expr: |
          rate(holdfast_requests_refused_total{job!=""}[5m])
            + rate(holdfast_calls_busy_total{job!=""}[5m])
            + rate(holdfast_calls_refused_total{job!=""}[5m]) > 0.1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is rejecting {{ $value }} requests per second"
          runbook: docs/runbook.md#holdfastoverloaded

      - alert: HoldfastRequestsTimeOut
        expr: rate(holdfast_requests_timed_out_total{job!=""}[5m]) > 0.1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} requests per second to {{ $labels.instance }} are timing out"
          runbook: docs/runbook.md#holdfastrequeststimeout

      - alert: HoldfastConnectionsRefused
        expr: increase(holdfast_connections_refused_total{job!=""}[10m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has reached a connection limit"
          runbook: docs/runbook.md#holdfastconnectionsrefused

      - alert: HoldfastDataRepaired
        expr: increase(holdfast_repairs_started_total{job!=""}[1d]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} detected corrupt data on its disk and started a repair"
          runbook: docs/runbook.md#holdfastdatarepaired

      - alert: HoldfastDataDamaged
        expr: holdfast_scrub_damage_found{job!=""} > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has corrupt data on its disk, and cannot be spared for a repair"
          runbook: docs/runbook.md#holdfastdatadamaged

      - alert: HoldfastSnapshotsFail
        expr: increase(holdfast_snapshots_failed_total{job!=""}[1h]) > 3
        labels: {severity: warning}
        annotations:
          summary: "snapshots to or from {{ $labels.instance }} are failing: a member cannot catch up"
          runbook: docs/runbook.md#holdfastsnapshotsfail

      - alert: HoldfastNotCompacted
        expr: |
          delta(etcd_debugging_mvcc_current_revision{job!=""}[2d]) > 1e6
            and changes(etcd_debugging_mvcc_compact_revision{job!=""}[2d]) == 0
            and holdfast_standby{job!=""} == 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "the history has not been compacted for two days: the store keeps growing"
          runbook: docs/runbook.md#holdfastnotcompacted

      - alert: HoldfastWatchesLost
        expr: increase(holdfast_watches_lost_total{job!=""}[1h]) > 10
        labels: {severity: info}
        annotations:
          summary: "watches on {{ $labels.instance }} were canceled because their revisions had been compacted"
          runbook: docs/runbook.md#holdfastwatcheslost

      - alert: HoldfastVersionsDiffer
        expr: |
          count by (cluster, job, namespace) (
            count by (cluster, job, namespace, version) (holdfast_version{job!=""})
          ) > 1
        for: 1d
        labels: {severity: info}
        annotations:
          summary: "members are running {{ $value }} different versions: an upgrade is incomplete"
          runbook: docs/runbook.md#holdfastversionsdiffer

      - alert: HoldfastCertificateExpires
        expr: holdfast_tls_certificate_days_left{job!=""} and holdfast_tls_certificate_urgency{job!=""} > 0
        labels: {severity: warning}
        annotations:
          summary: "the certificate of {{ $labels.instance }} for {{ $labels.of }} expires in {{ $value }} days"
          runbook: docs/runbook.md#holdfastcertificateexpires

      - alert: HoldfastCAExpires
        expr: holdfast_tls_ca_days_left{job!=""} and holdfast_tls_ca_urgency{job!=""} > 0
        labels: {severity: warning}
        annotations:
          summary: "a CA that {{ $labels.instance }} trusts for {{ $labels.of }} expires in {{ $value }} days"
          runbook: docs/runbook.md#holdfastcaexpires

      - alert: HoldfastExpiryImminent
        expr: holdfast_tls_certificate_urgency{job!=""} == 2 or holdfast_tls_ca_urgency{job!=""} == 2
        labels: {severity: critical}
        annotations:
          summary: "the certificate or CA of {{ $labels.instance }} for {{ $labels.of }} is about to expire, or has expired"
          runbook: docs/runbook.md#holdfastexpiryimminent

      # No advance warning, because a CRL may be valid for only a day, and stays in force after that.
      - alert: HoldfastCRLExpired
        expr: holdfast_tls_crl_days_left{job!=""} < 0
        labels: {severity: warning}
        annotations:
          summary: "a CRL of {{ $labels.instance }} for {{ $labels.of }} has expired: it may lack recent revocations"
          runbook: docs/runbook.md#holdfastcrlexpired

      - alert: HoldfastArchiveBehind
        expr: |
          max by (cluster, job, namespace) (
            holdfast_archive_behind_seconds{job!=""} and holdfast_standby{job!=""} == 0
          ) > 60
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "the archive is {{ $value }} seconds behind the cluster"
          runbook: docs/runbook.md#holdfastarchivebehind

      - alert: HoldfastArchiveGap
        expr: increase(holdfast_archive_gaps_total{job!=""}[1h]) > 0
        labels: {severity: warning}
        annotations:
          summary: "the archive has a gap after a long repository outage: some points in time cannot be restored"
          runbook: docs/runbook.md#holdfastarchivegap

      - alert: HoldfastFenceCheckFailing
        expr: |
          max by (cluster, job, namespace) (
            holdfast_archive_fence_check_failing{job!=""} and holdfast_standby{job!=""} == 0
          ) > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "the leader cannot check whether a standby has been promoted"
          runbook: docs/runbook.md#holdfastfencecheckfailing

      - alert: HoldfastRepositoryFaulty
        expr: |
          max by (cluster, job, namespace) (
            holdfast_archive_faulty_repositories{job!=""} + holdfast_witness_faulty{job!=""}
          ) > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "a repository's conditional writes are not atomic: it is not safe for a witness, standbys or the lease"
          runbook: docs/runbook.md#holdfastrepositoryfaulty

      - alert: HoldfastOperationPending
        expr: |
          max by (cluster, job, namespace) (
            holdfast_promotion_pending{job!=""} + holdfast_switchover_pending{job!=""} + holdfast_unfence_pending{job!=""}
          ) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "a promotion, switchover or unfence has not finished"
          runbook: docs/runbook.md#holdfastoperationpending

      - alert: HoldfastTimelineRecordInDoubt
        expr: max by (cluster, job, namespace) (holdfast_timeline_record_in_doubt{job!=""}) > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "an abandoned promotion or unfence may still take effect"
          runbook: docs/runbook.md#holdfasttimelinerecordindoubt

      - alert: HoldfastIncident
        expr: max by (cluster, job, namespace) (holdfast_incident_id{job!=""}) > 0
        labels: {severity: warning}
        annotations:
          summary: "many keys were deleted or overwritten; run holdfastctl undo {{ $value }}"
          runbook: docs/runbook.md#holdfastincident

      - alert: HoldfastArchiveVerificationFailed
        expr: |
          max by (cluster, job, namespace) (
            holdfast_archive_failed_verification_age_seconds{job!=""}
              and holdfast_standby{job!=""} == 0
          ) > 0
        labels: {severity: critical}
        annotations:
          summary: "the backup has failed verification: the latest state may be impossible to restore"
          runbook: docs/runbook.md#holdfastarchiveverificationfailed

      - alert: HoldfastArchiveDamaged
        expr: |
          max by (cluster, job, namespace) (
            holdfast_archive_damage_age_seconds{job!=""} and holdfast_standby{job!=""} == 0
          ) > 0
        labels: {severity: warning}
        annotations:
          summary: "the archive is damaged: some points in time may be lost"
          runbook: docs/runbook.md#holdfastarchivedamaged

      - alert: HoldfastArchiveUnverified
        expr: |
          max by (cluster, job, namespace) (
            holdfast_archive_verification_age_seconds{job!=""} and holdfast_standby{job!=""} == 0
          ) > 7 * 86400
        labels: {severity: warning}
        annotations:
          summary: "the backup has not been verified for a week: check the holdfast-backup jobs"
          runbook: docs/runbook.md#holdfastarchiveunverified

      - alert: HoldfastWitnessUnusable
        expr: |
          holdfast_witness_wanted{job!=""} == 1 and holdfast_witness_usable{job!=""} == 0
            and holdfast_standby{job!=""} == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot use the witness: losing a site may lose quorum"
          runbook: docs/runbook.md#holdfastwitnessunusable

      - alert: HoldfastOneSite
        expr: |
          max by (cluster, job, namespace) (
            holdfast_witness_in_use{job!=""} and holdfast_standby{job!=""} == 0
          ) == 1
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "the cluster is running on one site, which alone has the latest writes"
          runbook: docs/runbook.md#holdfastonesite

      - alert: HoldfastSplitBrain
        expr: holdfast_split_brain{job!=""} == 1
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has stopped writes: the witness elected two leaders"
          runbook: docs/runbook.md#holdfastsplitbrain

      - alert: HoldfastStandbyBehind
        expr: holdfast_standby_behind_seconds{job!=""} > 60
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "standby {{ $labels.instance }} has not caught up for {{ $value }} seconds"
          runbook: docs/runbook.md#holdfaststandbybehind

      - alert: HoldfastStandbyNotReady
        expr: holdfast_standby_ready{job!=""} == 0 and holdfast_standby{job!=""} == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "standby {{ $labels.instance }} cannot be promoted"
          runbook: docs/runbook.md#holdfaststandbynotready

      - alert: HoldfastStandbyArchiveSilent
        expr: holdfast_standby_archive_silent_seconds{job!=""} > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "the cluster has not written to the repository of standby {{ $labels.instance }} for {{ $value }} seconds"
          runbook: docs/runbook.md#holdfaststandbyarchivesilent

      - alert: HoldfastAuditFails
        expr: holdfast_audit_failing{job!=""} == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot write its audit log"
          runbook: docs/runbook.md#holdfastauditfails

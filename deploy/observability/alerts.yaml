# Prometheus alerting rules. They assume that the job that scrapes the members is named "holdfast".
# Each alert has a section of the same name in docs/runbook.md.
groups:
  - name: holdfast
    rules:
      - alert: HoldfastNoLeader
        expr: etcd_server_has_leader{job="holdfast"} == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has no leader and cannot accept writes"
          runbook: docs/runbook.md#holdfastnoleader

      - alert: HoldfastQuorumLost
        expr: >-
          sum by (job) (up{job="holdfast"}) <= count by (job) (up{job="holdfast"}) / 2
          unless max by (job) (holdfast_witness_in_use{job="holdfast"}) == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "quorum is lost and writes are failing (members up: {{ $value }})"
          runbook: docs/runbook.md#holdfastquorumlost

      - alert: HoldfastMoved
        expr: max by (job) (holdfast_alarm_moved{job="holdfast"}) == 1
        labels: {severity: critical}
        annotations:
          summary: "the cluster is fenced and rejects clients: another cluster has replaced it"
          runbook: docs/runbook.md#holdfastmoved

      - alert: HoldfastNoSpace
        expr: max by (job) (holdfast_alarm_nospace{job="holdfast"}) == 1
        labels: {severity: critical}
        annotations:
          summary: "the cluster rejects puts: a store has reached its quota, or disks are full"
          runbook: docs/runbook.md#holdfastnospace

      - alert: HoldfastStateDiffers
        expr: holdfast_alarm_corrupt{job="holdfast"} == 1
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has diverged from its peers and rejects client requests"
          runbook: docs/runbook.md#holdfaststatediffers

      - alert: HoldfastStoreFillsUp
        expr: |
          etcd_mvcc_db_total_size_in_use_in_bytes{job="holdfast"}
            / (etcd_server_quota_backend_bytes{job="holdfast"} > 0) > 0.8
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is using {{ $value | humanizePercentage }} of its quota"
          runbook: docs/runbook.md#holdfaststorefillsup

      - alert: HoldfastDiskLow
        expr: holdfast_disk_free_bytes{job="holdfast"} < 2e9
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has only {{ $value | humanize }}B of free disk space"
          runbook: docs/runbook.md#holdfastdisklow

      - alert: HoldfastMemberDown
        expr: up{job="holdfast"} == 0
        for: 3m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is down or unreachable"
          runbook: docs/runbook.md#holdfastmemberdown

      - alert: HoldfastMemberBehind
        expr: |
          max by (job) (etcd_server_proposals_committed_total{job="holdfast"})
            - on (job) group_right () etcd_server_proposals_applied_total > 10000
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is {{ $value }} entries behind"
          runbook: docs/runbook.md#holdfastmemberbehind

      - alert: HoldfastLeaderChanges
        expr: increase(etcd_server_leader_changes_seen_total{job="holdfast"}[15m]) >= 4
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} saw {{ $value }} leader changes in 15 minutes"
          runbook: docs/runbook.md#holdfastleaderchanges

      - alert: HoldfastDiskSlow
        expr: |
          histogram_quantile(0.99, rate(etcd_disk_wal_fsync_duration_seconds_bucket{job="holdfast"}[5m]))
            > 0.1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "p99 journal fsync latency on {{ $labels.instance }} is {{ $value }} s"
          runbook: docs/runbook.md#holdfastdiskslow

      - alert: HoldfastNetworkSlow
        expr: |
          histogram_quantile(0.99, rate(etcd_network_peer_round_trip_time_seconds_bucket{job="holdfast"}[5m]))
            > 0.15
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "p99 round-trip time from {{ $labels.instance }} to its peers is {{ $value }} s"
          runbook: docs/runbook.md#holdfastnetworkslow

      - alert: HoldfastPeerUnreachable
        expr: rate(etcd_network_peer_sent_failures_total{job="holdfast"}[5m]) > 0.01
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot reach a peer"
          runbook: docs/runbook.md#holdfastpeerunreachable

      - alert: HoldfastOverloaded
        expr: |
          rate(holdfast_requests_refused_total{job="holdfast"}[5m])
            + rate(holdfast_calls_busy_total{job="holdfast"}[5m])
            + rate(holdfast_calls_refused_total{job="holdfast"}[5m]) > 0.1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is rejecting {{ $value }} requests per second"
          runbook: docs/runbook.md#holdfastoverloaded

      - alert: HoldfastRequestsTimeOut
        expr: rate(holdfast_requests_timed_out_total{job="holdfast"}[5m]) > 0.1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} requests per second to {{ $labels.instance }} are timing out"
          runbook: docs/runbook.md#holdfastrequeststimeout

      - alert: HoldfastConnectionsRefused
        expr: increase(holdfast_connections_refused_total{job="holdfast"}[10m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has reached a connection limit"
          runbook: docs/runbook.md#holdfastconnectionsrefused

      - alert: HoldfastDataRepaired
        expr: increase(holdfast_repairs_started_total{job="holdfast"}[1d]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} detected corrupt data on its disk and started a repair"
          runbook: docs/runbook.md#holdfastdatarepaired

      - alert: HoldfastDataDamaged
        expr: holdfast_scrub_damage_found{job="holdfast"} > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has corrupt data on its disk, and cannot be spared for a repair"
          runbook: docs/runbook.md#holdfastdatadamaged

      - alert: HoldfastSnapshotsFail
        expr: increase(holdfast_snapshots_failed_total{job="holdfast"}[1h]) > 3
        labels: {severity: warning}
        annotations:
          summary: "snapshots to or from {{ $labels.instance }} are failing: a member cannot catch up"
          runbook: docs/runbook.md#holdfastsnapshotsfail

      - alert: HoldfastNotCompacted
        expr: |
          delta(etcd_debugging_mvcc_current_revision{job="holdfast"}[2d]) > 1e6
            and changes(etcd_debugging_mvcc_compact_revision{job="holdfast"}[2d]) == 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "the history has not been compacted for two days: the store keeps growing"
          runbook: docs/runbook.md#holdfastnotcompacted

      - alert: HoldfastWatchesLost
        expr: increase(holdfast_watches_lost_total{job="holdfast"}[1h]) > 10
        labels: {severity: info}
        annotations:
          summary: "watches on {{ $labels.instance }} were canceled because their revisions had been compacted"
          runbook: docs/runbook.md#holdfastwatcheslost

      - alert: HoldfastVersionsDiffer
        expr: count by (job) (count by (job, version) (holdfast_version{job="holdfast"})) > 1
        for: 1d
        labels: {severity: info}
        annotations:
          summary: "members are running {{ $value }} different versions: an upgrade is incomplete"
          runbook: docs/runbook.md#holdfastversionsdiffer

      - alert: HoldfastCertificateExpires
        expr: holdfast_tls_certificate_days_left{job="holdfast"} < 14
        labels: {severity: warning}
        annotations:
          summary: "the certificate of {{ $labels.instance }} for {{ $labels.of }} expires in {{ $value }} days"
          runbook: docs/runbook.md#holdfastcertificateexpires

      - alert: HoldfastArchiveBehind
        expr: max by (job) (holdfast_archive_behind_seconds{job="holdfast"}) > 60
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "the archive is {{ $value }} seconds behind the cluster"
          runbook: docs/runbook.md#holdfastarchivebehind

      - alert: HoldfastArchiveGap
        expr: increase(holdfast_archive_gaps_total{job="holdfast"}[1h]) > 0
        labels: {severity: warning}
        annotations:
          summary: "the archive has a gap after a long repository outage: some points in time cannot be restored"
          runbook: docs/runbook.md#holdfastarchivegap

      - alert: HoldfastFenceCheckFailing
        expr: max by (job) (holdfast_archive_fence_check_failing{job="holdfast"}) > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "the leader cannot check whether a standby has been promoted"
          runbook: docs/runbook.md#holdfastfencecheckfailing

      - alert: HoldfastArchiveAnomaly
        expr: holdfast_archive_alarm{job="holdfast"} > 0 or increase(holdfast_archive_anomalies_total{job="holdfast"}[1h]) > 0
        labels: {severity: critical}
        annotations:
          summary: "most keys under a prefix were deleted or rewritten, or a prefix has grown tenfold"
          runbook: docs/runbook.md#holdfastarchiveanomaly

      - alert: HoldfastArchiveUnverified
        expr: max by (job) (holdfast_archive_verification_age_seconds{job="holdfast"}) > 7 * 86400
        labels: {severity: warning}
        annotations:
          summary: "the backup has not been verified for a week: check that the recovery key is still available"
          runbook: docs/runbook.md#holdfastarchiveunverified

      - alert: HoldfastWitnessUnusable
        expr: holdfast_witness_wanted{job="holdfast"} == 1 and holdfast_witness_usable{job="holdfast"} == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot use the witness: losing a site may lose quorum"
          runbook: docs/runbook.md#holdfastwitnessunusable

      - alert: HoldfastOneSite
        expr: max by (job) (holdfast_witness_in_use{job="holdfast"}) == 1
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "the cluster is running on one site, which alone has the latest writes"
          runbook: docs/runbook.md#holdfastonesite

      # Matches any job. Scrape standbys in a separate job, or HoldfastQuorumLost counts them as members.
      - alert: HoldfastStandbyBehind
        expr: holdfast_standby_behind_seconds > 60
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "standby {{ $labels.instance }} has not caught up for {{ $value }} seconds"
          runbook: docs/runbook.md#holdfaststandbybehind

      - alert: HoldfastStandbyArchiveSilent
        expr: holdfast_standby_archive_silent_seconds > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "the cluster has not written to the repository of standby {{ $labels.instance }} for {{ $value }} seconds"
          runbook: docs/runbook.md#holdfaststandbyarchivesilent

      - alert: HoldfastAuditFails
        expr: holdfast_audit_failing{job="holdfast"} == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot write its audit log"
          runbook: docs/runbook.md#holdfastauditfails

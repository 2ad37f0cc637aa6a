# The conditions that fire the alerts: promtool test rules tests/e2e/data/alerts_test.yaml
rule_files: [../../../deploy/observability/alerts.yaml]
evaluation_interval: 1m
tests:
  - name: one of three members is down
    interval: 1m
    input_series:
      - {series: 'up{job="kv",instance="n1"}', values: '1x10'}
      - {series: 'up{job="kv",instance="n2"}', values: '1x10'}
      - {series: 'up{job="kv",instance="n3"}', values: '1 0x9'}
      - {series: 'holdfast_version{job="kv",instance="n1",version="1.0.0"}', values: '1x20'}
      - {series: 'holdfast_standby{job="kv",instance="n1"}', values: '0x20'}
    alert_rule_test:
      - eval_time: 5m
        alertname: HoldfastMemberDown
        exp_alerts:
          - exp_labels: {severity: warning, job: kv, instance: n3}
            exp_annotations:
              summary: n3 is down or unreachable
              runbook: docs/runbook.md#holdfastmemberdown
      - {eval_time: 5m, alertname: HoldfastQuorumLost}

  - name: two of three members are down
    interval: 1m
    input_series:
      - {series: 'up{job="kv",instance="n1"}', values: '1x10'}
      - {series: 'up{job="kv",instance="n2"}', values: '0x10'}
      - {series: 'up{job="kv",instance="n3"}', values: '0x10'}
      - {series: 'holdfast_version{job="kv",instance="n1",version="1.0.0"}', values: '1x20'}
      - {series: 'holdfast_standby{job="kv",instance="n1"}', values: '0x20'}
    alert_rule_test:
      - eval_time: 5m
        alertname: HoldfastQuorumLost
        exp_alerts:
          - exp_labels: {severity: critical, job: kv}
            exp_annotations:
              summary: 'quorum is lost and writes are failing (members up: 1)'
              runbook: docs/runbook.md#holdfastquorumlost

  - name: a member falls behind
    interval: 1m
    input_series:
      - {series: 'etcd_server_proposals_committed_total{job="kv",instance="n1"}', values: '0+9000x20'}
      - {series: 'etcd_server_proposals_committed_total{job="kv",instance="n2"}', values: '0x20'}
      - {series: 'etcd_server_proposals_applied_total{job="kv",instance="n1"}', values: '0+9000x20'}
      - {series: 'etcd_server_proposals_applied_total{job="kv",instance="n2"}', values: '0x20'}
      - {series: 'holdfast_standby{job="kv",instance="n1"}', values: '0x20'}
      - {series: 'holdfast_standby{job="kv",instance="n2"}', values: '0x20'}
    alert_rule_test:
      - eval_time: 10m
        alertname: HoldfastMemberBehind
        exp_alerts:
          - exp_labels: {severity: warning, job: kv, instance: n2}
            exp_annotations:
              summary: n2 is 90000 entries behind
              runbook: docs/runbook.md#holdfastmemberbehind

  - name: a damaged store is found, and the process restarts itself
    interval: 1m
    input_series:
      - {series: 'holdfast_repairs_started_total{job="kv",instance="n1"}', values: '0x5 1x5'}
    alert_rule_test:
      - eval_time: 9m
        alertname: HoldfastDataRepaired
        exp_alerts:
          - exp_labels: {severity: warning, job: kv, instance: n1}
            exp_annotations:
              summary: n1 detected corrupt data on its disk and started a repair
              runbook: docs/runbook.md#holdfastdatarepaired

  - name: the store of one member fills up, and the other has no quota
    interval: 1m
    input_series:
      - {series: 'etcd_mvcc_db_total_size_in_use_in_bytes{job="kv",instance="n1"}', values: '90x20'}
      - {series: 'etcd_server_quota_backend_bytes{job="kv",instance="n1"}', values: '100x20'}
      - {series: 'etcd_mvcc_db_total_size_in_use_in_bytes{job="kv",instance="n2"}', values: '90x20'}
      - {series: 'etcd_server_quota_backend_bytes{job="kv",instance="n2"}', values: '0x20'}
      - {series: 'holdfast_standby{job="kv",instance="n1"}', values: '0x20'}
      - {series: 'holdfast_standby{job="kv",instance="n2"}', values: '0x20'}
    alert_rule_test:
      - eval_time: 15m
        alertname: HoldfastStoreFillsUp
        exp_alerts:
          - exp_labels: {severity: warning, job: kv, instance: n1}
            exp_annotations:
              summary: n1 is using 90% of its quota
              runbook: docs/runbook.md#holdfaststorefillsup

  - name: one of two members continues with the witness
    interval: 1m
    input_series:
      - {series: 'up{job="kv",instance="n1"}', values: '1x10'}
      - {series: 'up{job="kv",instance="n2"}', values: '0x10'}
      - {series: 'holdfast_witness_in_use{job="kv",instance="n1"}', values: '1x10'}
      - {series: 'holdfast_version{job="kv",instance="n1",version="1.0.0"}', values: '1x20'}
      - {series: 'holdfast_standby{job="kv",instance="n1"}', values: '0x20'}
    alert_rule_test:
      - eval_time: 5m
        alertname: HoldfastQuorumLost
      - eval_time: 5m
        alertname: HoldfastOneSite
        exp_alerts:
          - exp_labels: {severity: critical, job: kv}
            exp_annotations:
              summary: the cluster is running on one site, which alone has the latest writes
              runbook: docs/runbook.md#holdfastonesite

  - name: the witness has elected two leaders
    interval: 1m
    input_series:
      - {series: 'holdfast_split_brain{job="kv",instance="n1"}', values: '0 1'}
    alert_rule_test:
      - eval_time: 1m
        alertname: HoldfastSplitBrain
        exp_alerts:
          - exp_labels: {severity: critical, job: kv, instance: n1}
            exp_annotations:
              summary: "n1 has stopped writes: the witness elected two leaders"
              runbook: docs/runbook.md#holdfastsplitbrain

  - name: one of two standbys keeps lagging
    interval: 1m
    input_series:
      - {series: 'holdfast_standby_behind_seconds{job="standby",instance="s1"}', values: '0+60x10'}
      - {series: 'holdfast_standby_behind_seconds{job="standby",instance="s2"}', values: '0.2x10'}
    alert_rule_test:
      - eval_time: 5m
        alertname: HoldfastStandbyBehind
        exp_alerts:
          - exp_labels: {severity: warning, job: standby, instance: s1}
            exp_annotations:
              summary: standby s1 has not caught up for 300 seconds
              runbook: docs/runbook.md#holdfaststandbybehind

  - name: a standby cannot be promoted, and a member need not be
    interval: 1m
    input_series:
      - {series: 'holdfast_standby_ready{job="kv",instance="s1"}', values: '0x10'}
      - {series: 'holdfast_standby{job="kv",instance="s1"}', values: '1x10'}
      - {series: 'holdfast_standby_ready{job="kv",instance="n1"}', values: '0x10'}
      - {series: 'holdfast_standby{job="kv",instance="n1"}', values: '0x10'}
    alert_rule_test:
      - eval_time: 6m
        alertname: HoldfastStandbyNotReady
        exp_alerts:
          - exp_labels: {severity: warning, job: kv, instance: s1}
            exp_annotations:
              summary: standby s1 cannot be promoted
              runbook: docs/runbook.md#holdfaststandbynotready

  - name: the repository of one standby stays silent, and that of another recovers
    interval: 1m
    input_series:
      - {series: 'holdfast_standby_archive_silent_seconds{job="standby",instance="s1"}', values: '0+60x10'}
      - {series: 'holdfast_standby_archive_silent_seconds{job="standby",instance="s2"}', values: '0 0 0 30 0 30 0'}
    alert_rule_test:
      - eval_time: 5m
        alertname: HoldfastStandbyArchiveSilent
        exp_alerts:
          - exp_labels: {severity: warning, job: standby, instance: s1}
            exp_annotations:
              summary: the cluster has not written to the repository of standby s1 for 300 seconds
              runbook: docs/runbook.md#holdfaststandbyarchivesilent

  - name: one of two sites continues with the witness, which then becomes unreachable
    interval: 1m
    input_series:
      - {series: 'up{job="kv",instance="n1"}', values: '1x10'}
      - {series: 'up{job="kv",instance="n2"}', values: '0x10'}
      - {series: 'holdfast_witness_in_use{job="kv",instance="n1"}', values: '1x10'}
      - {series: 'holdfast_witness_wanted{job="kv",instance="n1"}', values: '1x10'}
      - {series: 'holdfast_witness_usable{job="kv",instance="n1"}', values: '1x5 0x4'}
      - {series: 'holdfast_version{job="kv",instance="n1",version="1.0.0"}', values: '1x20'}
      - {series: 'holdfast_standby{job="kv",instance="n1"}', values: '0x20'}
    alert_rule_test:
      - eval_time: 5m
        alertname: HoldfastOneSite
        exp_alerts:
          - exp_labels: {severity: critical, job: kv}
            exp_annotations:
              summary: the cluster is running on one site, which alone has the latest writes
              runbook: docs/runbook.md#holdfastonesite
      - {eval_time: 5m, alertname: HoldfastQuorumLost}
      - {eval_time: 5m, alertname: HoldfastWitnessUnusable}
      - eval_time: 9m
        alertname: HoldfastWitnessUnusable
        exp_alerts:
          - exp_labels: {severity: warning, job: kv, instance: n1}
            exp_annotations:
              summary: 'n1 cannot use the witness: losing a site may lose quorum'
              runbook: docs/runbook.md#holdfastwitnessunusable

  - name: the leader finds a repository faulty
    interval: 1m
    input_series:
      - {series: 'holdfast_archive_faulty_repositories{job="kv",instance="n1"}', values: '0x10'}
      - {series: 'holdfast_witness_faulty{job="kv",instance="n1"}', values: '0x3 1x6'}
    alert_rule_test:
      - {eval_time: 3m, alertname: HoldfastRepositoryFaulty}
      - eval_time: 8m
        alertname: HoldfastRepositoryFaulty
        exp_alerts:
          - exp_labels: {severity: warning, job: kv}
            exp_annotations:
              summary: "a repository's conditional writes are not atomic: it is not safe for a witness, standbys or the lease"
              runbook: docs/runbook.md#holdfastrepositoryfaulty

  - name: a member has no leader after many elections
    interval: 1m
    input_series:
      - {series: 'holdfast_standby{job="kv",instance="n1"}', values: '0x20'}
      - {series: 'etcd_server_has_leader{job="kv",instance="n1"}', values: '0x20'}
      - {series: 'etcd_server_leader_changes_seen_total{job="kv",instance="n1"}', values: '0+1x20'}
    alert_rule_test:
      - eval_time: 5m
        alertname: HoldfastNoLeader
        exp_alerts:
          - exp_labels: {severity: critical, job: kv, instance: n1}
            exp_annotations:
              summary: n1 has no leader and cannot accept writes
              runbook: docs/runbook.md#holdfastnoleader
      - eval_time: 20m
        alertname: HoldfastLeaderChanges
        exp_alerts:
          - exp_labels: {severity: warning, job: kv, instance: n1}
            exp_annotations:
              summary: n1 saw 15 leader changes in 15 minutes
              runbook: docs/runbook.md#holdfastleaderchanges

  - name: the leader is suspended briefly after a failover, and later for good
    interval: 1m
    input_series:
      - {series: 'holdfast_standby{job="kv",instance="n1"}', values: '0x20'}
      - {series: 'holdfast_suspended{job="kv",instance="n1"}', values: '0 1 0 1x5'}
    alert_rule_test:
      - {eval_time: 1m, alertname: HoldfastSuspended}
      - eval_time: 5m
        alertname: HoldfastSuspended
        exp_alerts:
          - exp_labels: {severity: critical, job: kv}
            exp_annotations:
              summary: 'the cluster serves no writes or linearizable reads: its leader is waiting for the backup repository'
              runbook: docs/runbook.md#holdfastsuspended

  - name: a promotion hangs, and its record is in doubt
    interval: 1m
    input_series:
      - {series: 'holdfast_promotion_pending{job="kv",instance="s1"}', values: '0 1x6 0x5'}
      - {series: 'holdfast_switchover_pending{job="kv",instance="s1"}', values: '0x12'}
      - {series: 'holdfast_unfence_pending{job="kv",instance="s1"}', values: '0x12'}
      - {series: 'holdfast_timeline_record_in_doubt{job="kv",instance="s1"}', values: '0x6 2x5'}
    alert_rule_test:
      - eval_time: 7m
        alertname: HoldfastOperationPending
        exp_alerts:
          - exp_labels: {severity: warning, job: kv}
            exp_annotations:
              summary: 'a promotion, switchover or unfence has not finished'
              runbook: docs/runbook.md#holdfastoperationpending
      - eval_time: 10m
        alertname: HoldfastTimelineRecordInDoubt
        exp_alerts:
          - exp_labels: {severity: critical, job: kv}
            exp_annotations:
              summary: 'an abandoned promotion or unfence may still take effect'
              runbook: docs/runbook.md#holdfasttimelinerecordindoubt

  - name: alarms are raised
    interval: 1m
    input_series:
      - {series: 'holdfast_standby{job="kv",instance="n1"}', values: '0x20'}
      - {series: 'holdfast_alarm_moved{job="kv",instance="n1"}', values: '0 1x5'}
      - {series: 'holdfast_alarm_nospace{job="kv",instance="n1"}', values: '0 1x5'}
      - {series: 'holdfast_state_differs{job="kv",instance="n1"}', values: '0 1x5'}
    alert_rule_test:
      - eval_time: 2m
        alertname: HoldfastMoved
        exp_alerts:
          - exp_labels: {severity: critical, job: kv}
            exp_annotations:
              summary: 'the cluster is fenced and rejects clients: another cluster has replaced it'
              runbook: docs/runbook.md#holdfastmoved
      - eval_time: 2m
        alertname: HoldfastNoSpace
        exp_alerts:
          - exp_labels: {severity: critical, job: kv}
            exp_annotations:
              summary: 'the cluster rejects puts: a store has reached its quota, or disks are full'
              runbook: docs/runbook.md#holdfastnospace
      - eval_time: 2m
        alertname: HoldfastStateDiffers
        exp_alerts:
          - exp_labels: {severity: critical, job: kv, instance: n1}
            exp_annotations:
              summary: n1 has different data from another member
              runbook: docs/runbook.md#holdfaststatediffers

  - name: one of two prefixes has reached its quota
    interval: 1m
    input_series:
      - {series: 'holdfast_standby{job="kv",instance="n1"}', values: '0x20'}
      - {series: 'holdfast_standby{job="kv",instance="n2"}', values: '0x20'}
      - {series: 'holdfast_quota_full{job="kv",instance="n1",prefix="a/"}', values: '1x20'}
      - {series: 'holdfast_quota_full{job="kv",instance="n2",prefix="a/"}', values: '1x20'}
      - {series: 'holdfast_quota_full{job="kv",instance="n1",prefix="b/"}', values: '0x20'}
    alert_rule_test:
      - eval_time: 10m
        alertname: HoldfastQuotaFull
        exp_alerts:
          - exp_labels: {severity: warning, job: kv, prefix: a/}
            exp_annotations:
              summary: a/ has reached its quota, and refuses new keys
              runbook: docs/runbook.md#holdfastquotafull

  - name: a disk is full, slow and damaged
    interval: 1m
    input_series:
      - {series: 'holdfast_standby{job="kv",instance="n1"}', values: '0x20'}
      - {series: 'holdfast_disk_free_bytes{job="kv",instance="n1"}', values: '1000000000x20'}
      - {series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="kv",instance="n1",le="0.5"}', values: '0x20'}
      - {series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="kv",instance="n1",le="+Inf"}', values: '0+60x20'}
      - {series: 'holdfast_scrub_damage_found{job="kv",instance="n1"}', values: '1x20'}
      - {series: 'holdfast_audit_failing{job="kv",instance="n1"}', values: '1x20'}
    alert_rule_test:
      - eval_time: 15m
        alertname: HoldfastDiskLow
        exp_alerts:
          - exp_labels: {severity: warning, job: kv, instance: n1}
            exp_annotations:
              summary: n1 has only 1GB of free disk space
              runbook: docs/runbook.md#holdfastdisklow
      - eval_time: 15m
        alertname: HoldfastDiskSlow
        exp_alerts:
          - exp_labels: {severity: warning, job: kv, instance: n1}
            exp_annotations:
              summary: p99 journal fsync latency on n1 is 0.5 s
              runbook: docs/runbook.md#holdfastdiskslow
      - eval_time: 15m
        alertname: HoldfastDataDamaged
        exp_alerts:
          - exp_labels: {severity: warning, job: kv, instance: n1}
            exp_annotations:
              summary: n1 has corrupt data on its disk, and cannot be spared for a repair
              runbook: docs/runbook.md#holdfastdatadamaged
      - eval_time: 15m
        alertname: HoldfastAuditFails
        exp_alerts:
          - exp_labels: {severity: warning, job: kv, instance: n1}
            exp_annotations:
              summary: n1 cannot write its audit log
              runbook: docs/runbook.md#holdfastauditfails

  - name: members stay degraded, but a distant member and a short spell do not count
    interval: 1m
    input_series:
      - {series: 'holdfast_member_degraded{job="kv",instance="n1",cause="disk"}', values: '1x55 0 1x5'}
      - {series: 'holdfast_member_degraded{job="kv",instance="n2",cause="link"}', values: '0x40 1x20'}
      - {series: 'holdfast_member_degraded{job="kv",instance="n3",cause="reach"}', values: '1x60'}
      - {series: 'holdfast_member_degraded{job="kv",instance="distant",cause="link"}', values: '0 1x60'}
      - {series: 'holdfast_member_degraded{job="kv",instance="busy",cause="disk"}', values: '0x50 1x3 0x6'}
    alert_rule_test:
      - eval_time: 1h
        alertname: HoldfastMemberDegraded
        exp_alerts:
          - exp_labels: {severity: warning, job: kv, instance: n1, cause: disk}
            exp_annotations:
              summary: "n1 is degraded: its disk is slow"
              runbook: docs/runbook.md#holdfastmemberdegraded
          - exp_labels: {severity: warning, job: kv, instance: n2, cause: link}
            exp_annotations:
              summary: "n2 is degraded: its links are slow"
              runbook: docs/runbook.md#holdfastmemberdegraded
          - exp_labels: {severity: warning, job: kv, instance: n3, cause: reach}
            exp_annotations:
              summary: "n3 is degraded: one of its links is broken"
              runbook: docs/runbook.md#holdfastmemberdegraded

  - name: the network is slow and loses connections
    interval: 1m
    input_series:
      - {series: 'holdfast_standby{job="kv",instance="n1"}', values: '0x20'}
      - {series: 'etcd_network_peer_round_trip_time_seconds_bucket{job="kv",instance="n1",To="b2",le="0.5"}', values: '0x20'}
      - {series: 'etcd_network_peer_round_trip_time_seconds_bucket{job="kv",instance="n1",To="b2",le="+Inf"}', values: '0+60x20'}
      - {series: 'etcd_network_peer_sent_failures_total{job="kv",instance="n1"}', values: '0+60x20'}
      - {series: 'holdfast_snapshots_failed_total{job="kv",instance="n1"}', values: '0+1x20'}
    alert_rule_test:
      - eval_time: 15m
        alertname: HoldfastNetworkSlow
        exp_alerts:
          - exp_labels: {severity: warning, job: kv, instance: n1, To: b2}
            exp_annotations:
              summary: p99 round-trip time from n1 to member b2 is 0.5 s
              runbook: docs/runbook.md#holdfastnetworkslow
      - eval_time: 15m
        alertname: HoldfastPeerUnreachable
        exp_alerts:
          - exp_labels: {severity: warning, job: kv, instance: n1}
            exp_annotations:
              summary: n1 cannot reach a peer
              runbook: docs/runbook.md#holdfastpeerunreachable
      - eval_time: 15m
        alertname: HoldfastSnapshotsFail
        exp_alerts:
          - exp_labels: {severity: warning, job: kv, instance: n1}
            exp_annotations:
              summary: 'snapshots to or from n1 are failing: a member cannot catch up'
              runbook: docs/runbook.md#holdfastsnapshotsfail

  - name: a member is overloaded
    interval: 1m
    input_series:
      - {series: 'holdfast_requests_refused_total{job="kv",instance="n1"}', values: '0+60x20'}
      - {series: 'holdfast_calls_busy_total{job="kv",instance="n1"}', values: '0+60x20'}
      - {series: 'holdfast_calls_refused_total{job="kv",instance="n1"}', values: '0+60x20'}
      - {series: 'holdfast_requests_timed_out_total{job="kv",instance="n1"}', values: '0+60x20'}
      - {series: 'holdfast_connections_refused_total{job="kv",instance="n1"}', values: '0+60x20'}
      - {series: 'holdfast_watches_lost_total{job="kv",instance="n1"}', values: '0+60x20'}
    alert_rule_test:
      - eval_time: 15m
        alertname: HoldfastOverloaded
        exp_alerts:
          - exp_labels: {severity: warning, job: kv, instance: n1}
            exp_annotations:
              summary: n1 is rejecting 3 requests per second
              runbook: docs/runbook.md#holdfastoverloaded
      - eval_time: 15m
        alertname: HoldfastRequestsTimeOut
        exp_alerts:
          - exp_labels: {severity: warning, job: kv, instance: n1}
            exp_annotations:
              summary: 1 requests per second to n1 are timing out
              runbook: docs/runbook.md#holdfastrequeststimeout
      - eval_time: 15m
        alertname: HoldfastConnectionsRefused
        exp_alerts:
          - exp_labels: {severity: warning, job: kv, instance: n1}
            exp_annotations:
              summary: n1 has reached a connection limit
              runbook: docs/runbook.md#holdfastconnectionsrefused
      - eval_time: 15m
        alertname: HoldfastWatchesLost
        exp_alerts:
          - exp_labels: {severity: info, job: kv, instance: n1}
            exp_annotations:
              summary: watches on n1 were canceled because their revisions had been compacted
              runbook: docs/runbook.md#holdfastwatcheslost

  - name: the TLS files for clients are expiring, and those for members are not
    interval: 1m
    input_series:
      - {series: 'holdfast_tls_certificate_days_left{job="kv",instance="n1",of="clients"}', values: '13x5'}
      - {series: 'holdfast_tls_certificate_days_left{job="kv",instance="n1",of="members"}', values: '0x5'} # valid for 24 hours
      - {series: 'holdfast_tls_ca_days_left{job="kv",instance="n1",of="clients"}', values: '29x5'}
      - {series: 'holdfast_tls_ca_days_left{job="kv",instance="n1",of="members"}', values: '30x5'}
      - {series: 'holdfast_tls_certificate_urgency{job="kv",instance="n1",of="clients"}', values: '2x5'}
      - {series: 'holdfast_tls_certificate_urgency{job="kv",instance="n1",of="members"}', values: '0x5'}
      - {series: 'holdfast_tls_ca_urgency{job="kv",instance="n1",of="clients"}', values: '1x5'}
      - {series: 'holdfast_tls_ca_urgency{job="kv",instance="n1",of="members"}', values: '0x5'}
      - {series: 'holdfast_tls_crl_days_left{job="kv",instance="n1",of="clients"}', values: '-1x5'}
      - {series: 'holdfast_tls_crl_days_left{job="kv",instance="n1",of="members"}', values: '0x5'}
    alert_rule_test:
      - eval_time: 1m
        alertname: HoldfastCertificateExpires
        exp_alerts:
          - exp_labels: {severity: warning, job: kv, instance: n1, of: clients}
            exp_annotations:
              summary: the certificate of n1 for clients expires in 13 days
              runbook: docs/runbook.md#holdfastcertificateexpires
      - eval_time: 1m
        alertname: HoldfastCAExpires
        exp_alerts:
          - exp_labels: {severity: warning, job: kv, instance: n1, of: clients}
            exp_annotations:
              summary: a CA that n1 trusts for clients expires in 29 days
              runbook: docs/runbook.md#holdfastcaexpires
      - eval_time: 1m
        alertname: HoldfastExpiryImminent
        exp_alerts:
          - exp_labels: {severity: critical, job: kv, instance: n1, of: clients}
            exp_annotations:
              summary: the certificate or CA of n1 for clients is about to expire, or has expired
              runbook: docs/runbook.md#holdfastexpiryimminent
      - eval_time: 1m
        alertname: HoldfastCRLExpired
        exp_alerts:
          - exp_labels: {severity: warning, job: kv, instance: n1, of: clients}
            exp_annotations:
              summary: 'a CRL of n1 for clients has expired: it may lack recent revocations'
              runbook: docs/runbook.md#holdfastcrlexpired

  - name: the repository is unreachable
    interval: 1m
    input_series:
      - {series: 'holdfast_standby{job="kv",instance="n1"}', values: '0x20'}
      - {series: 'holdfast_archive_behind_seconds{job="kv",instance="n1"}', values: '0+60x10'}
      - {series: 'holdfast_archive_gaps_total{job="kv",instance="n1"}', values: '0 0 1x8'}
      - {series: 'holdfast_archive_fence_check_failing{job="kv",instance="n1"}', values: '1x10'}
      - {series: 'holdfast_archive_verification_age_seconds{job="kv",instance="n1"}', values: '700000x10'}
    alert_rule_test:
      - eval_time: 5m
        alertname: HoldfastArchiveBehind
        exp_alerts:
          - exp_labels: {severity: warning, job: kv}
            exp_annotations:
              summary: the archive is 300 seconds behind the cluster
              runbook: docs/runbook.md#holdfastarchivebehind
      - eval_time: 5m
        alertname: HoldfastArchiveGap
        exp_alerts:
          - exp_labels: {severity: warning, job: kv, instance: n1}
            exp_annotations:
              summary: 'the archive has a gap after a long repository outage: some points in time cannot be restored'
              runbook: docs/runbook.md#holdfastarchivegap
      - eval_time: 5m
        alertname: HoldfastFenceCheckFailing
        exp_alerts:
          - exp_labels: {severity: warning, job: kv}
            exp_annotations:
              summary: the leader cannot check whether a standby has been promoted
              runbook: docs/runbook.md#holdfastfencecheckfailing
      - eval_time: 5m
        alertname: HoldfastArchiveUnverified
        exp_alerts:
          - exp_labels: {severity: warning, job: kv}
            exp_annotations:
              summary: 'the backup has not been verified for a week: check the holdfast-backup jobs'
              runbook: docs/runbook.md#holdfastarchiveunverified

  - name: a verification fails, and the new base backup passes
    interval: 1m
    input_series:
      - {series: 'holdfast_standby{job="kv",instance="n1"}', values: '0x10'}
      - {series: 'holdfast_archive_failed_verification_age_seconds{job="kv",instance="n1"}', values: '0 30 90 0x7'}
      - {series: 'holdfast_archive_damage_age_seconds{job="kv",instance="n1"}', values: '0 30+60x9'}
    alert_rule_test:
      - eval_time: 2m
        alertname: HoldfastArchiveVerificationFailed
        exp_alerts:
          - exp_labels: {severity: critical, job: kv}
            exp_annotations:
              summary: 'the backup has failed verification: the latest state may be impossible to restore'
              runbook: docs/runbook.md#holdfastarchiveverificationfailed
      - eval_time: 5m
        alertname: HoldfastArchiveVerificationFailed
        exp_alerts: []
      - eval_time: 5m
        alertname: HoldfastArchiveDamaged
        exp_alerts:
          - exp_labels: {severity: warning, job: kv}
            exp_annotations:
              summary: 'the archive is damaged: some points in time may be lost'
              runbook: docs/runbook.md#holdfastarchivedamaged

  - name: all members report the same incident
    interval: 1m
    input_series:
      - {series: 'holdfast_incident_id{job="kv",instance="n1"}', values: '0 7x4'}
      - {series: 'holdfast_incident_id{job="kv",instance="n2"}', values: '0 7x4'}
    alert_rule_test:
      - eval_time: 3m
        alertname: HoldfastIncident
        exp_alerts:
          - exp_labels: {severity: warning, job: kv}
            exp_annotations:
              summary: many keys were deleted or overwritten; run holdfastctl undo 7
              runbook: docs/runbook.md#holdfastincident

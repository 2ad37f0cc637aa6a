# Which targets the alerts apply to: several clusters, standbys, and other programs in the same Prometheus.
rule_files: [../../../deploy/observability/alerts.yaml]
evaluation_interval: 1m
tests:
  - name: one of two clusters in a job loses all its members, of which one was never up
    interval: 1m
    input_series:
      - {series: 'up{job="kv",instance="n1",cluster="a"}', values: '1 1 0x30'}
      - {series: 'up{job="kv",instance="n2",cluster="a"}', values: '1 1 0x30'}
      - {series: 'up{job="kv",instance="n3",cluster="a"}', values: '0x32'}
      - {series: 'holdfast_version{job="kv",instance="n1",version="1.0.0",cluster="a"}', values: '1 1 stale'}
      - {series: 'up{job="kv",instance="n4",cluster="b"}', values: '1x32'}
      - {series: 'up{job="kv",instance="n5",cluster="b"}', values: '1x32'}
      - {series: 'up{job="kv",instance="n6",cluster="b"}', values: '1x32'}
      - {series: 'up{job="kv",instance="n7",cluster="b"}', values: '1x32'}
      - {series: 'holdfast_version{job="kv",instance="n4",version="1.0.0",cluster="b"}', values: '1x32'}
    alert_rule_test:
      - eval_time: 30m
        alertname: HoldfastQuorumLost
        exp_alerts:
          - exp_labels: {severity: critical, job: kv, cluster: a}
            exp_annotations:
              summary: 'quorum is lost and writes are failing (members up: 0)'
              runbook: docs/runbook.md#holdfastquorumlost
      - eval_time: 30m
        alertname: HoldfastMemberDown
        exp_alerts:
          - exp_labels: {severity: warning, job: kv, cluster: a, instance: n1}
            exp_annotations:
              summary: n1 is down or unreachable
              runbook: docs/runbook.md#holdfastmemberdown
          - exp_labels: {severity: warning, job: kv, cluster: a, instance: n2}
            exp_annotations:
              summary: n2 is down or unreachable
              runbook: docs/runbook.md#holdfastmemberdown
          - exp_labels: {severity: warning, job: kv, cluster: a, instance: n3}
            exp_annotations:
              summary: n3 is down or unreachable
              runbook: docs/runbook.md#holdfastmemberdown

  - name: clusters in different namespaces are not compared
    interval: 1m
    input_series:
      - {series: 'etcd_server_proposals_committed_total{job="kv",instance="n1",namespace="one"}', values: '90000x10'}
      - {series: 'etcd_server_proposals_applied_total{job="kv",instance="n1",namespace="one"}', values: '90000x10'}
      - {series: 'holdfast_standby{job="kv",instance="n1",namespace="one"}', values: '0x20'}
      - {series: 'etcd_server_proposals_committed_total{job="kv",instance="n1",namespace="two"}', values: '5x10'}
      - {series: 'etcd_server_proposals_applied_total{job="kv",instance="n1",namespace="two"}', values: '5x10'}
      - {series: 'holdfast_standby{job="kv",instance="n1",namespace="two"}', values: '0x20'}
    alert_rule_test:
      - {eval_time: 10m, alertname: HoldfastMemberBehind}

  - name: a standby needs no leader, and does not count towards the quorum
    interval: 1m
    input_series:
      - {series: 'up{job="kv",instance="n1"}', values: '1x10'}
      - {series: 'up{job="kv",instance="n2"}', values: '0x10'}
      - {series: 'up{job="kv",instance="n3"}', values: '0x10'}
      - {series: 'holdfast_version{job="kv",instance="n1",version="1.0.0"}', values: '1x20'}
      - {series: 'holdfast_standby{job="kv",instance="n1"}', values: '0x20'}
      - {series: 'up{job="kv",instance="s1"}', values: '1x10'}
      - {series: 'holdfast_standby{job="kv",instance="s1"}', values: '1x10'}
      - {series: 'up{job="kv",instance="s2"}', values: '1x10'}
      - {series: 'holdfast_standby{job="kv",instance="s2"}', values: '1x10'}
      - {series: 'etcd_server_has_leader{job="kv",instance="s1"}', values: '0x10'}
      - {series: 'holdfast_alarm_moved{job="kv",instance="s1"}', values: '1x10'}
    alert_rule_test:
      - eval_time: 5m
        alertname: HoldfastQuorumLost
        exp_alerts:
          - exp_labels: {severity: critical, job: kv}
            exp_annotations:
              summary: 'quorum is lost and writes are failing (members up: 1)'
              runbook: docs/runbook.md#holdfastquorumlost
      - {eval_time: 5m, alertname: HoldfastNoLeader}
      - {eval_time: 5m, alertname: HoldfastMoved}

  - name: a standby that is down does not count against the quorum
    interval: 1m
    input_series:
      - {series: 'up{job="kv",instance="n1"}', values: '1x20'}
      - {series: 'holdfast_version{job="kv",instance="n1",version="1.0.0"}', values: '1x20'}
      - {series: 'holdfast_standby{job="kv",instance="n1"}', values: '0x20'}
      - {series: 'up{job="kv",instance="s1"}', values: '1 0x19'}
      - {series: 'holdfast_standby{job="kv",instance="s1"}', values: '1 stale'}
    alert_rule_test:
      - {eval_time: 15m, alertname: HoldfastQuorumLost}
      - eval_time: 15m
        alertname: HoldfastMemberDown
        exp_alerts:
          - exp_labels: {severity: warning, job: kv, instance: s1}
            exp_annotations:
              summary: s1 is down or unreachable
              runbook: docs/runbook.md#holdfastmemberdown

  - name: a spare needs no leader, and neither it nor a learner counts towards the quorum
    interval: 1m
    input_series:
      - {series: 'up{job="kv",instance="n1"}', values: '1x20'}
      - {series: 'up{job="kv",instance="n2"}', values: '1x20'}
      - {series: 'up{job="kv",instance="n3"}', values: '1x9 0x10'}
      - {series: 'up{job="kv",instance="n4"}', values: '1x9 0x10'}
      - {series: 'holdfast_version{job="kv",instance="n1",version="1.0.0"}', values: '1x20'}
      - {series: 'up{job="kv",instance="spare"}', values: '1x20'}
      - {series: 'holdfast_spare{job="kv",instance="spare"}', values: '1x20'}
      - {series: 'holdfast_standby{job="kv",instance="spare"}', values: '0x20'}
      - {series: 'etcd_server_has_leader{job="kv",instance="spare"}', values: '0x20'}
      - {series: 'up{job="kv",instance="learner"}', values: '1x20'}
      - {series: 'etcd_server_is_learner{job="kv",instance="learner"}', values: '1x20'}
    alert_rule_test:
      - {eval_time: 5m, alertname: HoldfastNoLeader}
      - {eval_time: 5m, alertname: HoldfastQuorumLost}
      - eval_time: 15m
        alertname: HoldfastQuorumLost
        exp_alerts:
          - exp_labels: {severity: critical, job: kv}
            exp_annotations:
              summary: 'quorum is lost and writes are failing (members up: 2)'
              runbook: docs/runbook.md#holdfastquorumlost

  - name: a spare and a learner that are down do not count against the quorum, but a former spare does
    interval: 1m
    input_series:
      - {series: 'up{job="kv",instance="n1"}', values: '1x20'}
      - {series: 'holdfast_version{job="kv",instance="n1",version="1.0.0"}', values: '1x20'}
      - {series: 'up{job="kv",instance="spare"}', values: '1 0x19'}
      - {series: 'holdfast_spare{job="kv",instance="spare"}', values: '1 stale'}
      - {series: 'up{job="kv",instance="learner"}', values: '1 0x19'}
      - {series: 'etcd_server_is_learner{job="kv",instance="learner"}', values: '1 stale'}
      - {series: 'up{job="kv",instance="promoted"}', values: '1x11 0x8'}
      - {series: 'holdfast_spare{job="kv",instance="promoted"}', values: '1x9 0 0 stale'}
    alert_rule_test:
      - {eval_time: 9m, alertname: HoldfastQuorumLost}
      - eval_time: 15m
        alertname: HoldfastQuorumLost
        exp_alerts:
          - exp_labels: {severity: critical, job: kv}
            exp_annotations:
              summary: 'quorum is lost and writes are failing (members up: 1)'
              runbook: docs/runbook.md#holdfastquorumlost

  - name: service discovery drops every target of one cluster, and one target of another
    interval: 1m
    input_series:
      - {series: 'up{job="kv",instance="n1",namespace="one"}', values: '1x5 stale'}
      - {series: 'holdfast_version{job="kv",instance="n1",version="1.0.0",namespace="one"}', values: '1x5 stale'}
      - {series: 'up{job="kv",instance="n1",namespace="two"}', values: '1x5 stale'}
      - {series: 'holdfast_version{job="kv",instance="n1",version="1.0.0",namespace="two"}', values: '1x5 stale'}
      - {series: 'up{job="kv",instance="n2",namespace="two"}', values: '1x20'}
      - {series: 'up{job="web",instance="web"}', values: '1x5 stale'}
    alert_rule_test:
      - {eval_time: 7m, alertname: HoldfastTargetsMissing}
      - eval_time: 10m
        alertname: HoldfastTargetsMissing
        exp_alerts:
          - exp_labels: {severity: critical, job: kv, namespace: one}
            exp_annotations:
              summary: 'Prometheus has no targets for this cluster: it may be down, and no other alert can fire'
              runbook: docs/runbook.md#holdfasttargetsmissing

  - name: etcd and other jobs are ignored
    interval: 1m
    input_series:
      - {series: 'up{job="kv",instance="n1"}', values: '1x20'}
      - {series: 'holdfast_version{job="kv",instance="n1",version="1.0.0"}', values: '1x20'}
      - {series: 'holdfast_standby{job="kv",instance="n1"}', values: '0x20'}
      - {series: 'up{job="web",instance="web"}', values: '0x20'}
      - {series: 'etcd_server_has_leader{job="etcd",instance="e1"}', values: '0x20'}
      - {series: 'etcd_mvcc_db_total_size_in_use_in_bytes{job="etcd",instance="e1"}', values: '90x20'}
      - {series: 'etcd_server_quota_backend_bytes{job="etcd",instance="e1"}', values: '100x20'}
    alert_rule_test:
      - {eval_time: 15m, alertname: HoldfastQuorumLost}
      - {eval_time: 15m, alertname: HoldfastMemberDown}
      - {eval_time: 15m, alertname: HoldfastNoLeader}
      - {eval_time: 15m, alertname: HoldfastStoreFillsUp}

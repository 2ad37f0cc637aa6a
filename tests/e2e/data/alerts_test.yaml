# The conditions that fire the alerts: promtool test rules tests/e2e/data/alerts_test.yaml
rule_files: [../../../deploy/observability/alerts.yaml]
evaluation_interval: 1m
tests:
  - name: one of three members is down
    interval: 1m
    input_series:
      - {series: 'up{job="holdfast",instance="n1"}', values: '1x10'}
      - {series: 'up{job="holdfast",instance="n2"}', values: '1x10'}
      - {series: 'up{job="holdfast",instance="n3"}', values: '1 0x9'}
    alert_rule_test:
      - eval_time: 5m
        alertname: HoldfastMemberDown
        exp_alerts:
          - exp_labels: {severity: warning, job: holdfast, instance: n3}
            exp_annotations:
              summary: n3 is down or unreachable
              runbook: docs/runbook.md#holdfastmemberdown
      - {eval_time: 5m, alertname: HoldfastQuorumLost}

  - name: two of three members are down
    interval: 1m
    input_series:
      - {series: 'up{job="holdfast",instance="n1"}', values: '1x10'}
      - {series: 'up{job="holdfast",instance="n2"}', values: '0x10'}
      - {series: 'up{job="holdfast",instance="n3"}', values: '0x10'}
    alert_rule_test:
      - eval_time: 5m
        alertname: HoldfastQuorumLost
        exp_alerts:
          - exp_labels: {severity: critical, job: holdfast}
            exp_annotations:
              summary: 'quorum is lost and writes are failing (members up: 1)'
              runbook: docs/runbook.md#holdfastquorumlost

  - name: a member falls behind
    interval: 1m
    input_series:
      - {series: 'etcd_server_proposals_committed_total{job="holdfast",instance="n1"}', values: '0+9000x20'}
      - {series: 'etcd_server_proposals_committed_total{job="holdfast",instance="n2"}', values: '0x20'}
      - {series: 'etcd_server_proposals_applied_total{job="holdfast",instance="n1"}', values: '0+9000x20'}
      - {series: 'etcd_server_proposals_applied_total{job="holdfast",instance="n2"}', values: '0x20'}
    alert_rule_test:
      - eval_time: 10m
        alertname: HoldfastMemberBehind
        exp_alerts:
          - exp_labels: {severity: warning, job: holdfast, instance: n2}
            exp_annotations:
              summary: n2 is 90000 entries behind
              runbook: docs/runbook.md#holdfastmemberbehind

  - name: a damaged store is found, and the process restarts itself
    interval: 1m
    input_series:
      - {series: 'holdfast_repairs_started_total{job="holdfast",instance="n1"}', values: '0x5 1x5'}
    alert_rule_test:
      - eval_time: 9m
        alertname: HoldfastDataRepaired
        exp_alerts:
          - exp_labels: {severity: warning, job: holdfast, instance: n1}
            exp_annotations:
              summary: n1 detected corrupt data on its disk and started a repair
              runbook: docs/runbook.md#holdfastdatarepaired

  - name: the store of one member fills up, and the other has no quota
    interval: 1m
    input_series:
      - {series: 'etcd_mvcc_db_total_size_in_use_in_bytes{job="holdfast",instance="n1"}', values: '90x20'}
      - {series: 'etcd_server_quota_backend_bytes{job="holdfast",instance="n1"}', values: '100x20'}
      - {series: 'etcd_mvcc_db_total_size_in_use_in_bytes{job="holdfast",instance="n2"}', values: '90x20'}
      - {series: 'etcd_server_quota_backend_bytes{job="holdfast",instance="n2"}', values: '0x20'}
    alert_rule_test:
      - eval_time: 15m
        alertname: HoldfastStoreFillsUp
        exp_alerts:
          - exp_labels: {severity: warning, job: holdfast, instance: n1}
            exp_annotations:
              summary: n1 is using 90% of its quota
              runbook: docs/runbook.md#holdfaststorefillsup

  - name: one of two members continues with the witness
    interval: 1m
    input_series:
      - {series: 'up{job="holdfast",instance="n1"}', values: '1x10'}
      - {series: 'up{job="holdfast",instance="n2"}', values: '0x10'}
      - {series: 'holdfast_witness_in_use{job="holdfast",instance="n1"}', values: '1x10'}
    alert_rule_test:
      - eval_time: 5m
        alertname: HoldfastQuorumLost
      - eval_time: 5m
        alertname: HoldfastOneSite
        exp_alerts:
          - exp_labels: {severity: critical, job: holdfast}
            exp_annotations:
              summary: the cluster is running on one site, which alone has the latest writes
              runbook: docs/runbook.md#holdfastonesite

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
      - {series: 'up{job="holdfast",instance="n1"}', values: '1x10'}
      - {series: 'up{job="holdfast",instance="n2"}', values: '0x10'}
      - {series: 'holdfast_witness_in_use{job="holdfast",instance="n1"}', values: '1x10'}
      - {series: 'holdfast_witness_wanted{job="holdfast",instance="n1"}', values: '1x10'}
      - {series: 'holdfast_witness_usable{job="holdfast",instance="n1"}', values: '1x5 0x4'}
    alert_rule_test:
      - eval_time: 5m
        alertname: HoldfastOneSite
        exp_alerts:
          - exp_labels: {severity: critical, job: holdfast}
            exp_annotations:
              summary: the cluster is running on one site, which alone has the latest writes
              runbook: docs/runbook.md#holdfastonesite
      - {eval_time: 5m, alertname: HoldfastQuorumLost}
      - {eval_time: 5m, alertname: HoldfastWitnessUnusable}
      - eval_time: 9m
        alertname: HoldfastWitnessUnusable
        exp_alerts:
          - exp_labels: {severity: warning, job: holdfast, instance: n1}
            exp_annotations:
              summary: 'n1 cannot use the witness: losing a site may lose quorum'
              runbook: docs/runbook.md#holdfastwitnessunusable

# Alerts with windows of days. Evaluating them every minute, as alerts_test.yaml does, would be slow.
rule_files: [../../../deploy/observability/alerts.yaml]
evaluation_interval: 1h
tests:
  - name: many writes and no compaction for two days
    interval: 1h
    input_series:
      - {series: 'etcd_debugging_mvcc_current_revision{job="kv",instance="n1"}', values: '0+50000x72'}
      - {series: 'etcd_debugging_mvcc_compact_revision{job="kv",instance="n1"}', values: '0x72'}
      - {series: 'etcd_debugging_mvcc_current_revision{job="kv",instance="n2"}', values: '0+50000x72'}
      - {series: 'etcd_debugging_mvcc_compact_revision{job="kv",instance="n2"}', values: '0+50000x72'}
      - {series: 'holdfast_standby{job="kv",instance="n1"}', values: '0x72'}
      - {series: 'holdfast_standby{job="kv",instance="n2"}', values: '0x72'}
    alert_rule_test:
      - eval_time: 60h
        alertname: HoldfastNotCompacted
        exp_alerts:
          - exp_labels: {severity: warning, job: kv, instance: n1}
            exp_annotations:
              summary: 'the history has not been compacted for two days: the store keeps growing'
              runbook: docs/runbook.md#holdfastnotcompacted

  - name: one of two clusters is left half upgraded
    interval: 1h
    input_series:
      - {series: 'holdfast_version{job="kv",instance="n1",version="1.0.0",cluster="a"}', values: '1x30'}
      - {series: 'holdfast_version{job="kv",instance="n2",version="1.1.0",cluster="a"}', values: '1x30'}
      - {series: 'holdfast_version{job="kv",instance="n3",version="1.2.0",cluster="b"}', values: '1x30'}
    alert_rule_test:
      - eval_time: 25h
        alertname: HoldfastVersionsDiffer
        exp_alerts:
          - exp_labels: {severity: info, job: kv, cluster: a}
            exp_annotations:
              summary: 'members are running 2 different versions: an upgrade is incomplete'
              runbook: docs/runbook.md#holdfastversionsdiffer

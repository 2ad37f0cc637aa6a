# Alerts with windows of days. Evaluating them every minute, as alerts_test.yaml does, would be slow.
rule_files: [../../../deploy/observability/alerts.yaml]
evaluation_interval: 1h
tests:
  - name: many writes and no compaction for two days
    interval: 1h
    input_series:
      - {series: 'etcd_debugging_mvcc_current_revision{job="holdfast",instance="n1"}', values: '0+50000x72'}
      - {series: 'etcd_debugging_mvcc_compact_revision{job="holdfast",instance="n1"}', values: '0x72'}
      - {series: 'etcd_debugging_mvcc_current_revision{job="holdfast",instance="n2"}', values: '0+50000x72'}
      - {series: 'etcd_debugging_mvcc_compact_revision{job="holdfast",instance="n2"}', values: '0+50000x72'}
    alert_rule_test:
      - eval_time: 60h
        alertname: HoldfastNotCompacted
        exp_alerts:
          - exp_labels: {severity: warning, job: holdfast, instance: n1}
            exp_annotations:
              summary: 'the history has not been compacted for two days: the store keeps growing'
              runbook: docs/runbook.md#holdfastnotcompacted

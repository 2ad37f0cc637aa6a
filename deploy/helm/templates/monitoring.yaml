{{- if .Values.serviceMonitor.enabled }}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ include "holdfast.name" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- merge dict .Values.serviceMonitor.labels (include "holdfast.labels" . | fromYaml) | toYaml | nindent 4 }}
spec:
  selector: # the headless Service, which also has the members that are not ready
    matchLabels:
      {{- include "holdfast.memberLabels" . | nindent 6 }}
  endpoints:
    - port: metrics
      interval: {{ .Values.serviceMonitor.interval }}
      relabelings:
        - {action: replace, targetLabel: job, replacement: {{ include "holdfast.job" . | quote }}}
        - {action: replace, targetLabel: instance, sourceLabels: [__meta_kubernetes_pod_name]}
{{- end }}
{{- if .Values.prometheusRule.enabled }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ include "holdfast.name" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- merge dict .Values.prometheusRule.labels (include "holdfast.labels" . | fromYaml) | toYaml | nindent 4 }}
spec:
  groups:
    {{- range (.Files.Get "alerts.yaml" | required "the chart lacks alerts.yaml" | fromYaml).groups }}
    - name: {{ .name }}
      rules:
        {{- range .rules }}
        {{- $_ := set . "expr" (replace `job!=""` (printf "job=%q" (include "holdfast.job" $)) .expr) }}
        {{- $_ := set .labels "namespace" $.Release.Namespace }}
        {{- list . | toYaml | nindent 8 }}
        {{- end }}
    {{- end }}
{{- end }}

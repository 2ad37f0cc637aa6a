{{- /* A single member has no quorum to protect, and a budget would only block drains. */ -}}
{{- if gt (int .Values.replicas) 1 }}
# One member at a time keeps a quorum at every size, and leaves a margin from five members on.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "holdfast.name" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "holdfast.labels" . | nindent 4 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      {{- include "holdfast.memberLabels" . | nindent 6 }}
{{- end }}

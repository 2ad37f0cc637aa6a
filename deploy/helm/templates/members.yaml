{{- $name := include "holdfast.name" . -}}
{{- $members := list }}
{{- range until (int .Values.replicas) }}
{{- $pod := printf "%s-%d" $name . }}
{{- $members = append $members (printf "%s=%s" $pod (include "holdfast.peerUrls" $ | replace "*" $pod)) }}
{{- end -}}
# The value of --initial-cluster. An empty cluster forms only if every pod in it is blank, so it lists
# them all. It is not in the pod template, because scaling would then restart the members.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}-members
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "holdfast.labels" . | nindent 4 }}
  annotations:
    holdfast/scale-down-to: {{ int .Values.scaleDownTo | quote }}
data:
  initial-cluster: {{ join "," $members | quote }}

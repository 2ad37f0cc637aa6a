{{- /*
The time of the latest scale-up, for --added-at. A removed member stays out however often its pod
restarts, unless the release has been scaled up since. Like the list of members, the time is not in
the pod template, because scaling would then restart the members.

Tools that only render the chart cannot tell a scale-up from any other sync, and get no time.
*/ -}}
{{- $name := include "holdfast.name" . }}
{{- $time := dig "data" "time" "" (lookup "v1" "ConfigMap" .Release.Namespace (printf "%s-scale-up" $name)) }}
{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace $name }}
{{- if gt (int $.Values.replicas) (int .spec.replicas) }}
{{- $time = (now).UnixMilli }}
{{- end }}
{{- end }}
{{- if $time }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}-scale-up
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "holdfast.labels" . | nindent 4 }}
data:
  time: {{ quote $time }}
{{- end }}

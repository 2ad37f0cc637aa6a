{{- $name := include "holdfast.name" . -}}
{{- $members := list }}
{{- range until (int .Values.replicas) }}
{{- $pod := printf "%s-%d" $name . }}
{{- $members = append $members (printf "%s=%s" $pod (include "holdfast.peerUrls" $ | replace "*" $pod)) }}
{{- end -}}
# The value of --initial-cluster. An empty cluster forms only if every pod in it is blank, so it must
# list every pod that may have data, even after a rollback to fewer replicas. Each size therefore has a
# ConfigMap of its own, which is kept like the volumes, and the pods use the longest list that exists.
# The list is not in the pod template, because scaling would then restart the members.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}-members-{{ int .Values.replicas }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "holdfast.labels" . | nindent 4 }}
  annotations:
    helm.sh/resource-policy: keep
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
    argocd.argoproj.io/compare-options: IgnoreExtraneous
    kustomize.toolkit.fluxcd.io/prune: disabled
data:
  INITIAL_CLUSTER: {{ join "," $members | quote }}

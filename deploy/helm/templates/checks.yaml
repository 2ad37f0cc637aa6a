{{- /* Renders nothing. Refuses combinations of values that the schema cannot explain. */ -}}
{{- $replicas := int .Values.replicas }}
{{- $isConfirmed := eq (int .Values.scaleDownTo) $replicas }}
{{- $tls := .Values.tls }}

{{- if and (eq $replicas 2) (not .Values.witness.repository) }}
{{- fail "two replicas tolerate no failure without a witness: set replicas to 3, or set witness.repository" }}
{{- end }}
{{- if and .Values.witness.repository (eq (mod $replicas 2) 1) (not $isConfirmed) }}
{{- fail "a witness needs an even number of replicas, such as 2 or 4" }}
{{- end }}
{{- if and $tls.enabled (eq (empty $tls.existingSecret) (not $tls.certManager.enabled)) }}
{{- fail "tls.enabled needs either tls.existingSecret or tls.certManager.enabled" }}
{{- end }}
{{- if and (not $tls.enabled) (or $tls.existingSecret $tls.certManager.enabled) }}
{{- fail "tls.existingSecret and tls.certManager.enabled need tls.enabled" }}
{{- end }}
{{- if and (not .Values.auth.enabled) .Values.auth.existingSecret }}
{{- fail "auth.existingSecret needs auth.enabled" }}
{{- end }}
{{- if and .Values.backup.keysSecret (not .Values.backup.repository) }}
{{- fail "backup.keysSecret needs backup.repository" }}
{{- end }}
{{- if and .Values.prometheusRule.enabled (not .Values.serviceMonitor.enabled) }}
{{- fail "prometheusRule.enabled needs serviceMonitor.enabled, whose series the rules select" }}
{{- end }}
{{- /* A rollback would set the flag again, and any pod with old data would act on it. */}}
{{- $flags := .Values.extraArgs }}
{{- range .Values.extraEnv }}
{{- $flags = append $flags (.name | toString | lower | replace "_" "-" | replace "etcd-" "--") }}
{{- end }}
{{- range $flags }}
{{- if regexMatch "^--force-new-cluster(=|$)" (toString .) }}
{{- fail "--force-new-cluster must not be set for all pods, or kept in Helm's history: see \"Recover from a lost majority\" in docs/kubernetes.md" }}
{{- end }}
{{- end }}

{{- /* `helm template` finds nothing here, which is what admission-policy.yaml is for. */}}
{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace (include "holdfast.name" $) }}
{{- /* The list still has the members that `kubectl scale` has stopped. */}}
{{- $members := lookup "v1" "ConfigMap" $.Release.Namespace (printf "%s-members" .metadata.name) }}
{{- $running := max .spec.replicas (dig "data" "initial-cluster" "" $members | splitList "," | len) }}
{{- $peerUrls := dig "metadata" "annotations" "holdfast/peer-urls" "" . }}
{{- if not $peerUrls }}
{{- fail (printf "the StatefulSet %s does not belong to this chart: see docs/moving-from-bitnami.md" .metadata.name) }}
{{- end }}
{{- if ne $peerUrls (include "holdfast.peerUrls" $) }}
{{- fail (printf "tls.enabled and clusterDomain cannot change, because the members are registered as %s: install a new release and migrate to it" $peerUrls) }}
{{- end }}
{{- if lt $replicas $running }}
{{- if or (not $isConfirmed) (ne (add1 $replicas) $running) (eq $replicas 1) }}
{{- fail (printf "refusing to scale down from %d to %d replicas, which could lose quorum: remove one member at a time and confirm it with scaleDownTo, as docs/kubernetes.md describes" $running $replicas) }}
{{- end }}
{{- range until $replicas }}
{{- $pod := printf "%s-%d" (include "holdfast.name" $) . }}
{{- $isReady := false }}
{{- range dig "status" "conditions" list (lookup "v1" "Pod" $.Release.Namespace $pod) }}
{{- $isReady = or $isReady (and (eq .type "Ready") (eq .status "True")) }}
{{- end }}
{{- if not $isReady }}
{{- fail (printf "refusing to scale down while the pod %s is not ready" $pod) }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}

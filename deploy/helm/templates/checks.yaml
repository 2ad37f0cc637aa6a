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
{{- $name := include "holdfast.name" . }}
{{- $statefulSet := lookup "apps/v1" "StatefulSet" .Release.Namespace $name }}
{{- with $statefulSet }}
{{- $peerUrls := dig "metadata" "annotations" "holdfast/peer-urls" "" . }}
{{- if not $peerUrls }}
{{- fail (printf "the StatefulSet %s does not belong to this chart: see docs/moving-from-bitnami.md" $name) }}
{{- end }}
{{- if ne $peerUrls (include "holdfast.peerUrls" $) }}
{{- fail (printf "tls.enabled and clusterDomain cannot change, because the members are registered as %s: install a new release and migrate to it" $peerUrls) }}
{{- end }}
{{- end }}

{{- /* The longest list has every pod that may be a member, whether or not it is running. */}}
{{- $listed := 0 }}
{{- range include "holdfast.sizes" . | splitList " " }}
{{- if lookup "v1" "ConfigMap" $.Release.Namespace (printf "%s-members-%s" $name .) }}
{{- $listed = int . }}
{{- end }}
{{- end }}
{{- if lt $replicas $listed }}
{{- if not $statefulSet }}
{{- fail (printf "an earlier installation had %d members: set replicas to %d to resume it, or delete its volumes and the ConfigMap %s-members-%d to start afresh" $listed $listed $name $listed) }}
{{- end }}
{{- if or (not $isConfirmed) (ne (add1 $replicas) $listed) (eq $replicas 1) }}
{{- fail (printf "refusing to scale down from %d to %d replicas, which could lose quorum: confirm it with scaleDownTo, one member at a time, and then remove that member and the ConfigMap %s-members-%d, as docs/kubernetes.md describes" $listed $replicas $name $listed) }}
{{- end }}
{{- range until $replicas }}
{{- $pod := printf "%s-%d" $name . }}
{{- $isReady := false }}
{{- range dig "status" "conditions" list (lookup "v1" "Pod" $.Release.Namespace $pod) }}
{{- $isReady = or $isReady (and (eq .type "Ready") (eq .status "True")) }}
{{- end }}
{{- if not $isReady }}
{{- fail (printf "refusing to scale down while the pod %s is not ready" $pod) }}
{{- end }}
{{- end }}
{{- end }}

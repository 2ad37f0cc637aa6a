{{- /* Renders nothing. Refuses combinations of values that the schema cannot explain. */ -}}
{{- $replicas := int .Values.replicas }}
{{- $isConfirmed := eq (int .Values.scaleDownTo) $replicas }}
{{- $tls := .Values.tls }}

{{- if and (eq $replicas 2) (not .Values.witness.repository) }}
{{- fail "two replicas tolerate no failure without a witness: set replicas to 3, or set witness.repository" }}
{{- end }}
{{- if and .Values.witness.repository (eq (mod $replicas 2) 1) (not (int .Values.scaleDownTo)) }}
{{- fail "a witness needs an even number of replicas, such as 2 or 4" }}
{{- end }}
{{- if and $tls.existingSecret $tls.certManager.enabled }}
{{- fail "set either tls.existingSecret or tls.certManager.enabled, not both" }}
{{- end }}
{{- if and (not $tls.enabled) (or $tls.existingSecret $tls.certManager.enabled) }}
{{- fail "tls.existingSecret and tls.certManager.enabled need tls.enabled" }}
{{- end }}
{{- if and (eq (toString .Values.auth.enabled) "false") .Values.auth.existingSecret }}
{{- fail "auth.existingSecret needs auth.enabled" }}
{{- end }}
{{- $repository := include "holdfast.repository" . }}
{{- if and (include "holdfast.keysSecret" .) (not $repository) }}
{{- fail "backup.keysSecret needs backup.repository" }}
{{- end }}
{{- if not .Values.backup.repository }}
{{- fail "backup.repository is required: set it to a URL such as s3://bucket/holdfast, or to `none` to run without a backup" }}
{{- end }}
{{- if and (include "holdfast.keysSecret" .) (eq .Values.backup.jobs.keysSecret "none") }}
{{- fail "backup.jobs.keysSecret cannot be `none` for a backup that has keys: name a Secret, or remove it to use the members' keys" }}
{{- end }}
{{- if and $repository (not .Values.backup.keysSecret) }}
{{- fail "backup.keysSecret is required: name the Secret with the keys from `holdfastctl backup init`, or set it to `none` for a backup that is neither encrypted nor signed" }}
{{- end }}
{{- if and $repository (eq .Values.backup.keysSecret "none") (has .Values.image.tag (list "1.0.0-rc.1" "1.0.0-rc.2")) }}
{{- fail (printf "the members of version %s would not start with backup.keysSecret=none: remove image.tag, or raise it" .Values.image.tag) }}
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
{{- fail "--force-new-cluster must not be set for all pods, or kept in Helm's history: see docs/kubernetes.md#recover-from-a-lost-majority" }}
{{- end }}
{{- end }}

{{- /* `helm template` finds nothing here, which is what admission-policy.yaml is for. */}}
{{- $name := include "holdfast.name" . }}
{{- $statefulSet := lookup "apps/v1" "StatefulSet" .Release.Namespace $name }}
{{- $settingsHash := dig "metadata" "annotations" "holdfast/settings-hash" "" $statefulSet }}
{{- if and $statefulSet (not $settingsHash) }}
{{- fail (printf "the StatefulSet %s does not belong to this chart: see docs/moving-from-etcd.md#bitnamis-chart" $name) }}
{{- end }}

{{- /* The longest list has every pod that may be a member, whether or not it is running. */}}
{{- $listed := 0 }}
{{- range $size := include "holdfast.sizes" . | splitList " " }}
{{- with lookup "v1" "ConfigMap" $.Release.Namespace (printf "%s-members-%s" $name $size) }}
{{- $listed = int $size }}
{{- $members := dig "data" "INITIAL_CLUSTER" "" . }}
{{- if ne $members (include "holdfast.members" (list $ $size)) }}
{{- fail (printf "tls.enabled, peerServices and clusterDomain cannot change, because the members are registered like %s: install a new release and migrate to it, or start afresh by uninstalling this one and deleting its volumes and the ConfigMap %s" ($members | splitList "," | first) .metadata.name) }}
{{- end }}
{{- end }}
{{- end }}

{{- if lt $replicas $listed }}
{{- if not $statefulSet }}
{{- fail (printf "an earlier installation had %d members: set replicas to %d to resume it, or delete its volumes and the ConfigMap %s-members-%d to start afresh" $listed $listed $name $listed) }}
{{- end }}
{{- if or (not $isConfirmed) (ne (add1 $replicas) $listed) (eq $replicas 1) }}
{{- fail (printf "refusing to scale down from %d to %d replicas, which could lose quorum: confirm it with scaleDownTo, one member at a time, and then remove that member and the ConfigMap %s-members-%d, as docs/kubernetes.md#scale-down describes" $listed $replicas $name $listed) }}
{{- end }}
{{- /* Until the stopped member is removed, the cluster may not tolerate a restart. */}}
{{- if ne $settingsHash (include "holdfast.settingsHash" .) }}
{{- fail (printf "refusing to scale down and change other values or the chart's version at once: apply those first, with %d replicas" $listed) }}
{{- end }}
{{- range until $replicas }}
{{- $pod := lookup "v1" "Pod" $.Release.Namespace (printf "%s-%d" $name .) }}
{{- $isReady := false }}
{{- range dig "status" "conditions" list $pod }}
{{- $isReady = or $isReady (and (eq .type "Ready") (eq .status "True")) }}
{{- end }}
{{- if not (and $isReady (eq (dig "metadata" "labels" "controller-revision-hash" "" $pod) $statefulSet.status.updateRevision)) }}
{{- fail (printf "refusing to scale down while the pod %s-%d is not ready or has yet to restart: wait for it, or repair it with %d replicas" $name . $listed) }}
{{- end }}
{{- end }}
{{- end }}

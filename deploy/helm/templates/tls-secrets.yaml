{{- /*
A CA, the members' certificate and one for clients. Each is generated only if its Secret is missing.
Tools that only render the chart find nothing with `lookup`, and would replace the CA under a running
cluster at every sync, so the Secrets are immutable.
*/ -}}
{{- if and .Values.tls.enabled (not .Values.tls.existingSecret) (not .Values.tls.certManager.enabled) }}
{{- $name := include "holdfast.name" . }}
{{- $days := 3650 }}
{{- $ca := "" }}
{{- range $part := list "ca" "tls" "client" }}
{{- $secret := printf "%s-%s" $name $part }}
{{- $data := lookup "v1" "Secret" $.Release.Namespace $secret | dig "data" dict }}
{{- if not $data }}
{{- $pair := "" }}
{{- if $ca }}
{{- $hosts := eq $part "tls" | ternary (include "holdfast.dnsNames" $ | fromYamlArray) list }}
{{- $pair = genSignedCertWithKey $secret nil $hosts $days $ca (genPrivateKey "ecdsa") }}
{{- else }}
{{- $pair = genCAWithKey $secret $days (genPrivateKey "ecdsa") }}
{{- end }}
{{- $data = dict "tls.crt" (b64enc $pair.Cert) "tls.key" (b64enc $pair.Key) "ca.crt" (b64enc (or $ca $pair).Cert) }}
{{- end }}
{{- $ca = or $ca (buildCustomCert (get $data "tls.crt") (get $data "tls.key")) }}
{{- if ne (get $data "ca.crt") (b64enc $ca.Cert) }}
{{- fail (printf "the Secret %s was not issued by the CA in the Secret %s-ca: restore that, or set tls.existingSecret" $secret $name) }}
{{- end }}
---
apiVersion: v1
kind: Secret
metadata:
  name: {{ $secret }}
  namespace: {{ $.Release.Namespace | quote }}
  labels:
    {{- include "holdfast.labels" $ | nindent 4 }}
  annotations:
    helm.sh/resource-policy: keep # clients still trust the CA after a reinstallation
type: kubernetes.io/tls
immutable: true
data:
  {{- toYaml $data | nindent 2 }}
{{- end }}
{{- end }}

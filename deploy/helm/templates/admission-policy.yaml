{{- if .Values.admissionPolicy.enabled }}
{{- $name := include "holdfast.name" . }}
{{- $policy := printf "%s.%s.holdfast" $name .Release.Namespace }}
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: {{ $policy }}
  labels:
    {{- include "holdfast.labels" . | nindent 4 }}
spec:
  failurePolicy: Fail
  matchConstraints:
    namespaceSelector:
      matchLabels:
        kubernetes.io/metadata.name: {{ .Release.Namespace | quote }}
    resourceRules:
      - apiGroups: [apps]
        apiVersions: [v1]
        operations: [UPDATE]
        resources: [statefulsets, statefulsets/scale]
        resourceNames: [{{ $name }}]
  variables:
    # A Scale object omits a count of 0, and has no annotations, so `kubectl scale` cannot confirm.
    - name: wanted
      expression: int(dyn(object).spec.?replicas.orValue(0))
    - name: running
      expression: int(dyn(oldObject).spec.?replicas.orValue(0))
    - name: confirmed
      expression: object.metadata.?annotations[?'holdfast/scale-down-to'].orValue('0')
  validations:
    # Stopping all members is safe.
    - expression: >-
        variables.wanted >= variables.running || variables.wanted == 0 ||
        (variables.wanted == variables.running - 1 && variables.wanted > 1 &&
         variables.confirmed == string(variables.wanted) && dyn(object).spec.template == dyn(oldObject).spec.template)
      message: >-
        refusing to scale down, which could lose quorum: remove one member at a time, change nothing else,
        and confirm it with the chart's scaleDownTo, as docs/kubernetes.md#scale-down describes
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: {{ $policy }}
  labels:
    {{- include "holdfast.labels" . | nindent 4 }}
spec:
  policyName: {{ $policy }}
  validationActions: [Deny]
{{- end }}

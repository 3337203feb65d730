{{- if eq .Values.mode "addon" }}
{{- $name := printf "%s-%s-mirrors" (include "peerd.name" .) .Release.Namespace }}
{{- $metadata := dict "name" $name "labels" (include "peerd.labels" . | fromYaml) | toYaml }}
# Kubernetes would fill a Secret of another type with the token of any account, and peerd may read this one.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  {{- $metadata | nindent 2 }}
spec:
  matchConstraints:
    namespaceSelector:
      matchLabels: {kubernetes.io/metadata.name: {{ .Release.Namespace | quote }}}
    resourceRules:
      - apiGroups: [""]
        apiVersions: [v1]
        resources: [secrets]
        resourceNames: [{{ include "peerd.mirrorSecret" . }}]
        operations: [CREATE]
  validations:
    - message: the Secret of peerd's mirrors must have the type Opaque
      reason: Forbidden
      expression: object.type == "Opaque"
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  {{- $metadata | nindent 2 }}
spec:
  policyName: {{ $name }}
  validationActions: [Deny]
{{- end }}

{{- if eq .Values.mode "addon" }}
{{- /* A global name reaches other networks by a synthetic waypoint: a Gateway in its namespace, whose Service is in the mirrors. */}}
{{- $name := printf "%s-%s-detours" (include "peerd.name" .) .Release.Namespace }}
{{- $metadata := dict "name" $name "labels" (include "peerd.labels" . | fromYaml) | toYaml }}
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  {{- $metadata | nindent 2 }}
rules:
  - apiGroups: [gateway.networking.k8s.io]
    resources: [gateways]
    verbs: [get, create, patch, delete]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  {{- $metadata | nindent 2 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: {{ $name }}
subjects:
  - kind: ServiceAccount
    name: peerd
    namespace: {{ .Release.Namespace }}
---
# A role cannot be limited to a prefix of names. This policy keeps peerd from all other Gateways.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  {{- $metadata | nindent 2 }}
spec:
  matchConstraints:
    resourceRules:
      - apiGroups: [gateway.networking.k8s.io]
        apiVersions: ["*"]
        resources: [gateways]
        operations: [CREATE, UPDATE, DELETE]
  matchConditions:
    - name: by-peerd
      expression: request.userInfo.username == "system:serviceaccount:{{ .Release.Namespace }}:peerd"
    {{- if hasKey .Values.settings "linking" }}
    # Another role lets peerd write links in its own namespaces.
    - name: not-by-another-role
      expression: >-
        !(request.namespace in {{ prepend .Values.gateways.namespaces .Release.Namespace | toJson }})
    {{- end }}
  validations:
    - message: peerd may write only its own synthetic waypoints in this namespace
      reason: Forbidden
      expression: >-
        request.name.startsWith("autogen-") &&
        (object == null || object.spec.?gatewayClassName.orValue("") == "peerd-detour")
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  {{- $metadata | nindent 2 }}
spec:
  policyName: {{ $name }}
  validationActions: [Deny]
{{- end }}

{{- if eq .Values.mode "addon" }}
{{- /* A global name reaches other networks by a detour: a Gateway in its namespace, whose Service is in the mirrors. */}}
{{- /* Other roles let peerd write these kinds in its own namespaces. */}}
{{- $ownKinds := list (ternary "Service" "" .Values.gateways.create) (ternary "Gateway" "" (hasKey .Values.settings "linking")) }}
{{- $name := printf "%s-%s-detours" (include "peerd.name" .) .Release.Namespace }}
{{- $metadata := dict "name" $name "labels" (include "peerd.labels" . | fromYaml) | toYaml }}
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  {{- $metadata | nindent 2 }}
rules:
  # Earlier releases wrote a Service for each detour.
  - apiGroups: [""]
    resources: [services]
    verbs: [get, delete]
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
# A role cannot be limited to a prefix of names. This policy keeps peerd from all other Services and Gateways.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  {{- $metadata | nindent 2 }}
spec:
  matchConstraints:
    resourceRules:
      - apiGroups: ["", gateway.networking.k8s.io]
        apiVersions: ["*"]
        resources: [services, gateways]
        operations: [CREATE, UPDATE, DELETE]
  matchConditions:
    - name: by-peerd
      expression: request.userInfo.username == "system:serviceaccount:{{ .Release.Namespace }}:peerd"
    - name: not-by-another-role
      expression: >-
        !(request.kind.kind in {{ toJson $ownKinds }} &&
        request.namespace in {{ prepend .Values.gateways.namespaces .Release.Namespace | toJson }})
    {{- if .Values.gateways.create }}
    # In a trusted namespace, only the Role from `peerd multicluster expose` lets peerd create Services.
    - name: not-for-an-exposed-gateway
      expression: >-
        !(request.kind.kind == "Service" && request.namespace in {{ toJson (.Values.gateways.trustedNamespaces | default list) }} &&
        authorizer.group("").resource("services").namespace(request.namespace).check("create").allowed())
    {{- end }}
  validations:
    - message: peerd may write only its own detours in this namespace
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

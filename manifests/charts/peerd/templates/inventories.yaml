{{- with .Values.inventories }}
{{- $name := printf "%s-inventories" (include "peerd.name" $) }}
# It is a Secret because the URL of a source may have a password. The kubelet reads it, so peerd needs no right on it.
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  namespace: {{ $.Release.Namespace }}
  labels:
    {{- include "peerd.labels" $ | nindent 4 }}
data:
  inventories.yaml: {{ toJson . | b64enc }}
{{- $namespaces := list }}
{{- range . }}{{ $namespaces = concat $namespaces (keys .namespaces) }}{{ end }}
{{- if has $.Release.Namespace $namespaces }}
{{- fail "inventories: an inventory cannot have the system namespace; give it another one" }}
{{- end }}
{{- range $namespaces | uniq | sortAlpha }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ $name }}
  namespace: {{ quote . }}
  labels:
    {{- include "peerd.labels" $ | nindent 4 }}
rules:
  - apiGroups: [networking.istio.io]
    resources: [serviceentries, workloadentries]
    verbs: [get, create, update, delete]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ $name }}
  namespace: {{ quote . }}
  labels:
    {{- include "peerd.labels" $ | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: {{ $name }}
subjects:
  - kind: ServiceAccount
    name: peerd
    namespace: {{ $.Release.Namespace }}
{{- end }}
{{- end }}

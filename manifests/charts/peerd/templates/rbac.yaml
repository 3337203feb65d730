{{- /* The rules come from manifests/base, or from manifests/beside in mode beside. Tests run peerd with them. */}}
{{- $labels := include "peerd.labels" . }}
{{- $name := include "peerd.name" . }}
{{- $namespace := .Release.Namespace }}
{{- /* A peerd that serves ztunnels and also writes for an istiod needs both sets of rules. */}}
{{- $sets := ternary (list "files/beside-") (list "files/") (eq .Values.mode "beside") }}
{{- if has .Values.mode (list "split" "both") }}{{ $sets = list "files/" "files/beside-" }}{{ end }}
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ $name }}-{{ $namespace }}
  labels:
    {{- $labels | nindent 4 }}
rules:
  {{- range $sets }}
  {{- ($.Files.Get (print . "clusterrole.yaml") | fromYaml).rules | toYaml | nindent 2 }}
  {{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: {{ $name }}-{{ $namespace }}
  labels:
    {{- $labels | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: {{ $name }}-{{ $namespace }}
subjects:
  - kind: ServiceAccount
    name: peerd
    namespace: {{ $namespace }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ $name }}
  namespace: {{ $namespace }}
  labels:
    {{- $labels | nindent 4 }}
rules:
  {{- range $sets }}
  {{- ($.Files.Get (print . "role.yaml") | fromYaml).rules | toYaml | nindent 2 }}
  {{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ $name }}
  namespace: {{ $namespace }}
  labels:
    {{- $labels | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: {{ $name }}
subjects:
  - kind: ServiceAccount
    name: peerd
    namespace: {{ $namespace }}
{{- if .Values.gateways.create }}
{{- $gateways := (.Files.Get "files/gateways-role.yaml" | fromYaml).rules }}
{{- range prepend .Values.gateways.namespaces $namespace | uniq }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ $name }}-gateways
  namespace: {{ . }}
  labels:
    {{- $labels | nindent 4 }}
rules:
  {{- $gateways | toYaml | nindent 2 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ $name }}-gateways
  namespace: {{ . }}
  labels:
    {{- $labels | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: {{ $name }}-gateways
subjects:
  - kind: ServiceAccount
    name: peerd
    namespace: {{ $namespace }}
{{- end }}
{{- end }}
{{- /* Also with linking: manual, so that peerd can delete the links that it made before. */}}
{{- if hasKey .Values.settings "linking" }}
{{- $linking := (.Files.Get "files/linking-role.yaml" | fromYaml).rules }}
{{- range prepend .Values.gateways.namespaces $namespace | uniq }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ $name }}-linking
  namespace: {{ . }}
  labels:
    {{- $labels | nindent 4 }}
rules:
  {{- $linking | toYaml | nindent 2 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ $name }}-linking
  namespace: {{ . }}
  labels:
    {{- $labels | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: {{ $name }}-linking
subjects:
  - kind: ServiceAccount
    name: peerd
    namespace: {{ $namespace }}
{{- end }}
{{- end }}

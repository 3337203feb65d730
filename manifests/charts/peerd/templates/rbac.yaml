{{- /* The rules come from manifests/base, or from manifests/beside in mode addon. Tests run peerd with them. */}}
{{- $labels := include "peerd.labels" . }}
{{- $name := include "peerd.name" . }}
{{- $namespace := .Release.Namespace }}
{{- $files := ternary "files/" "files/addon-" (eq .Values.mode "standalone") }}
{{- /* With --reuse-values, an upgrade from an older chart has no value rights. */}}
{{- $rights := .Values.rights | default dict }}
{{- /* An external CA has the key, and writes the roots. */}}
{{- $signs := not .Values.caAddress }}
{{- $createCa := and $signs (ne (toString $rights.createCaSecret) "never") }}
{{- if and $createCa (include "peerd.standalone" .) (ne (toString $rights.createCaSecret) "always") }}
{{- $createCa = not (or (lookup "v1" "Secret" $namespace "cacerts") (lookup "v1" "Secret" $namespace "istio-ca-secret")) }}
{{- end }}
{{- $exports := not (has (toString (get .Values.settings "service-exports")) (list "off" "false")) }}
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ $name }}-{{ $namespace }}
  labels:
    {{- $labels | nindent 4 }}
rules:
  {{- range (include "peerd.role" (list $ (print $files "clusterrole.yaml")) | fromYaml).rules }}
  {{- /* Without ServiceExports, peerd only removes what it wrote for them before. */}}
  {{- if and (not $exports) (eq (first .resources) "serviceimports") }}{{ $_ := set . "verbs" (list "get" "delete") }}{{ end }}
  {{- $forRoots := has "istio-ca-root-cert" (.resourceNames | default list) }}
  {{- if and (or $signs (not $forRoots)) (or $exports (not (has "serviceimports/status" .resources))) }}
  {{- list . | toYaml | nindent 2 }}
  {{- end }}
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
  {{- range (include "peerd.role" (list $ (print $files "role.yaml")) | fromYaml).rules }}
  {{- if has "peerd-succession" (.resourceNames | default list) }}
  {{- list (set . "resourceNames" (list (include "peerd.successionSecret" $))) | toYaml | nindent 2 }}
  {{- else if and (has "leases" .resources) (has "update" .verbs) }}
  {{- list (set . "resourceNames" (list $name)) | toYaml | nindent 2 }}
  {{- else if or (not (has "secrets" .resources)) (ternary $createCa $signs (has "create" .verbs)) }}
  {{- list . | toYaml | nindent 2 }}
  {{- end }}
  {{- end }}
  {{- if eq .Values.mode "addon" }}
  # The Secret that leads istiod to the mirrors. Server-side apply needs both create and patch.
  - apiGroups: [""]
    resources: [secrets]
    resourceNames: [{{ include "peerd.mirrorSecret" . }}]
    verbs: [list, watch, create, patch]
  {{- end }}
  {{- if $rights.listSecrets }}
  - apiGroups: [""]
    resources: [secrets]
    verbs: [list]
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
{{- $gateways := (include "peerd.role" (list $ "files/gateways-role.yaml") | fromYaml).rules }}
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
{{- $linking := (include "peerd.role" (list $ "files/linking-role.yaml") | fromYaml).rules }}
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

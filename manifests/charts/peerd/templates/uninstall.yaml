{{- if .Values.uninstall.hook }}
{{- $name := printf "%s-uninstall" (include "peerd.name" .) }}
{{- /* The account of the uninstall Job exists only while that Job runs. */}}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "peerd.labels" . | nindent 4 }}
  annotations:
    {{- include "peerd.hook" . | nindent 4 }}
    helm.sh/hook-weight: "-1"
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ $name }}-{{ .Release.Namespace }}
  labels:
    {{- include "peerd.labels" . | nindent 4 }}
  annotations:
    {{- include "peerd.hook" . | nindent 4 }}
    helm.sh/hook-weight: "-1"
rules:
  {{- $rules := (.Files.Get "files/uninstall.yaml" | fromYaml).rules }}
  {{- toYaml $rules | nindent 2 }}
  {{- if eq .Values.mode "addon" }}
  - apiGroups: [""]
    resources: [secrets]
    resourceNames: [{{ include "peerd.mirrorSecret" . }}]
    verbs: [list, delete]
  {{- end }}
  {{- if .Values.uninstall.purge }}
  - apiGroups: [""]
    resources: [secrets]
    resourceNames: [istio-ca-secret]
    verbs: [list, delete]
  - apiGroups: [""]
    resources: [configmaps]
    resourceNames: [istio-ca-root-cert, istio-ca-crl]
    verbs: [list, delete]
  {{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: {{ $name }}-{{ .Release.Namespace }}
  labels:
    {{- include "peerd.labels" . | nindent 4 }}
  annotations:
    {{- include "peerd.hook" . | nindent 4 }}
    helm.sh/hook-weight: "-1"
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: {{ $name }}-{{ .Release.Namespace }}
subjects:
  - kind: ServiceAccount
    name: {{ $name }}
    namespace: {{ .Release.Namespace }}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "peerd.labels" . | nindent 4 }}
  annotations:
    {{- include "peerd.hook" . | nindent 4 }}
spec:
  backoffLimit: 3
  template:
    metadata:
      labels:
        {{- $labels := dict "app.kubernetes.io/name" "peerd-uninstall" "istio.io/dataplane-mode" "none" "sidecar.istio.io/inject" "false" }}
        {{- include "peerd.labelsWith" (list . $labels) | nindent 8 }}
    spec:
      serviceAccountName: {{ $name }}
      restartPolicy: Never
      securityContext:
        {{- include "peerd.podSecurity" . | nindent 8 }}
      {{- with .Values.imagePullSecrets }}
      imagePullSecrets:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.nodeSelector }}
      nodeSelector:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.tolerations }}
      tolerations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      containers:
        - name: uninstall
          image: {{ include "peerd.image" . }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          args:
            - uninstall
            - --yes
            - --system-namespace={{ .Release.Namespace }}
            - --deployment={{ include "peerd.name" . }}
            {{- if .Values.uninstall.purge }}
            - --purge
            {{- end }}
          # A quota or LimitRange that admits one more Pod of peerd also admits this one.
          resources:
            {{- include "peerd.resources" . | nindent 12 }}
          securityContext:
            {{- include "peerd.containerSecurity" . | nindent 12 }}
{{- end }}

{{/* These take the context and the last part of a name. Each ends inside the object's spec. */}}
{{- define "peerd.policy" -}}
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: {{ include "peerd.policyName" . }}
  labels:
    {{- include "peerd.labels" (first .) | nindent 4 }}
spec:
  matchConditions:
    - name: by-peerd
      expression: request.userInfo.username == "system:serviceaccount:{{ (first .).Release.Namespace }}:peerd"
{{- end }}

{{- define "peerd.binding" -}}
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: {{ include "peerd.policyName" . }}
  labels:
    {{- include "peerd.labels" (first .) | nindent 4 }}
spec:
  policyName: {{ include "peerd.policyName" . }}
  validationActions: [Deny]
{{- end }}

{{- define "peerd.policyName" -}}
{{ include "peerd.name" (first .) }}-{{ (first .).Release.Namespace }}-{{ last . }}
{{- end }}

{{/* Without a namespace, the parameters come from that of the request. */}}
{{- define "peerd.forEachOfOthers" -}}
paramRef:
  selector: {matchExpressions: [{key: peerd.io/generated, operator: NotIn, values: ["true"]}]}
  parameterNotFoundAction: Allow
{{- end }}

{{/* Also without gateways.create, because a Role from `peerd multicluster expose` may have stayed. */}}
{{- define "peerd.guardsGateways" -}}
{{- $isOpen := eq (get .Values.settings "gateway-parameters" | toString | lower) "any" }}
{{- if and (semverCompare ">=1.30.0-0" .Capabilities.KubeVersion.Version) (not $isOpen) }}true{{ end }}
{{- end }}

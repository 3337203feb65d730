{{- /* peerd takes an entry's creation time as the time when the trust began. So a changed entry gets a new name. */}}
{{- range .Values.trustedDomains | default list | uniq }}
{{- $entry := ternary (dict "name" .) . (kindIs "string" .) }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "peerd.name" $ }}-trust-{{ regexReplaceAll "[^a-z0-9]+" (lower $entry.name) "-" | trunc 100 }}-{{ print $entry.name "\n" (get $entry "roots") | sha256sum | trunc 8 }}
  namespace: {{ $.Release.Namespace }}
  labels:
    {{- include "peerd.labels" $ | nindent 4 }}
    peerd.io/trusted-domain: "true"
immutable: true
data:
  trustDomain: {{ $entry.name | quote }}
  {{- with get $entry "roots" }}
  roots: {{ . | quote }}
  {{- end }}
{{- end }}

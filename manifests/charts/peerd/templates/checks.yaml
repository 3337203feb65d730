{{- /* Mistakes for which peerd would not start, and which the schema cannot find. This file renders nothing. */}}
{{- $settings := dict }}
{{- range $name, $value := .Values.settings }}{{ $_ := set $settings $name (include "peerd.setting" $value) }}{{ end }}

{{- /* Commands have the same rule in peerd/operate/oldest_release.py. */}}
{{- $running := lookup "apps/v1" "Deployment" .Release.Namespace (include "peerd.name" .) }}
{{- $release := dig "metadata" "labels" "helm.sh/chart" "" $running | regexFind `^peerd-[0-9]+\.[0-9]+\.[0-9]+` | trimPrefix "peerd-" }}
{{- if and $release (semverCompare "<0.12.0" $release) }}
{{- fail (printf "peerd %s runs here, which is too old for this release; first bring all clusters to 0.12.0" $release) }}
{{- end }}

{{- if and (include "peerd.standalone" .) (has (lower (get $settings "global-names")) (list "asked" "off")) }}
{{- fail "settings.global-names: mode standalone needs global names; remove the setting, or set mode to addon" }}
{{- end }}

{{- if and .Values.caAddress (get $settings "ca-dir") }}
{{- fail "settings.ca-dir: gives peerd a CA of its own, and caAddress names an external one; remove one of the two" }}
{{- end }}

{{- $service := ternary (include "peerd.name" . | replace "peerd" "istiod") (include "peerd.name" .) (eq .Values.mode "standalone") }}
{{- $caHost := regexReplaceAll ":[0-9]+$" (.Values.caAddress | default "") "" | trimSuffix (print "." (.Values.clusterDomain | default "cluster.local")) }}
{{- if eq $caHost (printf "%s.%s.svc" $service .Release.Namespace) }}
{{- fail "caAddress: is peerd's own Service; name another CA, or leave it empty" }}
{{- end }}

{{- with get $settings "insecure-plaintext-addr" }}
{{- if not (regexMatch `^(localhost|127(\.[0-9]{1,3}){3}|\[[0:]+:1\]):` .) }}
{{- fail "settings.insecure-plaintext-addr: has no authentication, so it must be on loopback; use 127.0.0.1:PORT" }}
{{- end }}
{{- end }}

{{- range regexFindAll `[0-9]+(\.[0-9]+){3}/[0-9]+\b` (get $settings "endpoint-ranges") -1 }}
{{- $number := 0 }}
{{- range splitList "." (dir .) }}{{ $number = add (mul $number 256) (atoi .) }}{{ end }}
{{- $size := 1 }}
{{- range until (int (sub 32 (atoi (base .)))) }}{{ $size = mul $size 2 }}{{ end }}
{{- if mod $number $size }}
{{- fail (printf "settings.endpoint-ranges: %s is not a range; write the first address of the block, as in 10.9.0.0/24" .) }}
{{- end }}
{{- end }}

{{- range .Values.extraEnv }}
{{- if hasPrefix "PEERD_" .name }}
{{- fail (printf "extraEnv: the chart cannot check %s, nor give peerd the rights for it; write it below settings" .name) }}
{{- end }}
{{- end }}

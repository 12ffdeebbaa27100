{{- /*
An upgrade that merely omits tls.enabled or sasl.enabled must not open the listeners. The brokers cannot notice such an
omission, because the chart then gives them a complete configuration. Where lookup finds nothing, as under Argo CD, the
check is a hook that collides with an immutable ConfigMap, as in scale-guard.yaml.
*/ -}}
{{- $name := include "jocko.name" . -}}
{{- $hasLookup := lookup "apps/v1" "StatefulSet" .Release.Namespace "" -}}
{{- $installed := lookup "v1" "ConfigMap" .Release.Namespace $name | dig "data" (printf "%s-0.properties" $name) "" -}}
{{- range $feature, $protocol := dict "sasl" "SASL_" "tls" "(SASL_)?SSL" -}}
{{- $isEnabled := (get $.Values $feature).enabled -}}
{{- $isOmitted := kindIs "invalid" $isEnabled -}}
{{- if and $isOmitted (regexMatch (printf "(?m)^listener.security.protocol.map=INTERNAL:%s" $protocol) $installed) -}}
  {{- fail (printf "the values lack %[1]s.enabled, which the release has: set it to true to keep %[2]s, or to false to turn %[2]s off" $feature (upper $feature)) -}}
{{- end -}}
{{- if or $isEnabled (and $isOmitted (not $hasLookup)) }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}-{{ $feature }}-enabled-must-be-set
  namespace: {{ $.Release.Namespace | quote }}
{{- if $isEnabled }}
  labels: {{- include "jocko.labels" $ | nindent 4 }}
immutable: true
data: {value: enabled}
{{- else }}
  annotations:
    helm.sh/hook: pre-upgrade
    helm.sh/hook-delete-policy: hook-succeeded
data: {value: omitted}
{{- end }}
{{- end }}
{{- end }}

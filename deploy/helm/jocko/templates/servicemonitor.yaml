{{- if .Values.serviceMonitor.enabled -}}
{{- $endpoint := dict "port" "admin" "scheme" (include "jocko.adminScheme" .) -}}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ include "jocko.name" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{ merge (dict) (include "jocko.labels" . | fromYaml) (.Values.serviceMonitor.labels | default dict) | toJson }}
spec:
  # Of the selected Services, only the headless one has the port admin.
  selector:
    matchLabels: {{- include "jocko.selector" . | nindent 6 }}
  endpoints:
    {{- /* The alert rules aggregate by job, so clusters with the same name in different namespaces must differ in it. */}}
    {{- $job := dict "action" "replace" "targetLabel" "job" "replacement" (printf "%s/%s" .Release.Namespace (include "jocko.name" .)) }}
    {{- $endpoint = mergeOverwrite $endpoint (.Values.serviceMonitor.endpoint | default dict) }}
    {{- $_ := set $endpoint "relabelings" (prepend ($endpoint.relabelings | default list) $job) }}
    - {{ toJson $endpoint }}
{{- end }}

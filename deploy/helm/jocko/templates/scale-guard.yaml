{{- /*
helm rollback and Argo CD skip the check of replicas in validate.yaml, but they run hooks. Each broker has an immutable
ConfigMap, and the hook is a different ConfigMap with the name of the first broker beyond replicas. The API server
rejects the hook while that broker exists, so the check needs no pod, no credentials and no running cluster.
*/ -}}
{{- $format := printf "%s-%%d-must-be-decommissioned-first" (include "jocko.name" .) -}}
{{- $next := int .Values.replicas -}}
{{- range $id := until $next }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ printf $format $id }}
  namespace: {{ $.Release.Namespace | quote }}
  labels: {{- include "jocko.labels" $ | nindent 4 }}
immutable: true
data: {broker: exists}
---
{{- end }}
{{- /* An old revision's list of decommissioned brokers says nothing about the present ones, so a rollback ignores it. */ -}}
{{- $events := "pre-rollback" -}}
{{- if not (lookup "apps/v1" "StatefulSet" .Release.Namespace "") -}}
  {{- $events = "pre-rollback,pre-upgrade" -}}
  {{- $decommissioned := list -}}
  {{- range .Values.decommissioned }}{{ $decommissioned = append $decommissioned (int .) }}{{ end -}}
  {{- range $decommissioned }}{{ if has $next $decommissioned }}{{ $next = add1 $next | int }}{{ end }}{{ end -}}
{{- end }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ printf $format $next }}
  namespace: {{ .Release.Namespace | quote }}
  annotations:
    helm.sh/hook: {{ $events }}
    helm.sh/hook-delete-policy: hook-succeeded
data: {broker: absent}

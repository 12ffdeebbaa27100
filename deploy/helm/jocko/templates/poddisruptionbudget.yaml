{{- if .Values.podDisruptionBudget.enabled -}}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "jocko.name" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "jocko.labels" . | nindent 4 }}
spec:
  maxUnavailable: {{ int .Values.podDisruptionBudget.maxUnavailable }}
  selector:
    matchLabels: {{- include "jocko.selector" . | nindent 6 }}
{{- end }}

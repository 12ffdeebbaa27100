{{- if not .Values.serviceAccount.existingName -}}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ include "jocko.name" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "jocko.labels" . | nindent 4 }}
  {{- with .Values.serviceAccount.annotations }}
  annotations: {{ toJson . }}
  {{- end }}
automountServiceAccountToken: false
{{- end }}

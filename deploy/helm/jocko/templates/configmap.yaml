{{- $name := include "jocko.name" . -}}
{{- $domain := include "jocko.domain" . -}}
{{- $replicas := int .Values.replicas -}}
# One file per pod. A pod that Helm does not know of has no file and exits, instead of bootstrapping a second cluster.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "jocko.labels" . | nindent 4 }}
data:
{{- with include "jocko.apply" . }}
  apply.yaml: | {{- . | nindent 4 }}
{{- end }}
{{- range $id := until $replicas }}
  {{ $name }}-{{ $id }}.properties: |
    node.id={{ $id }}
    cluster.advertised.host={{ $name }}-{{ $id }}.{{ $domain }}
    advertised.listeners=INTERNAL://{{ $name }}-{{ $id }}.{{ $domain }}:9092
    {{- if $.Values.external.enabled }},EXTERNAL://{{ include "jocko.externalAddress" (list $ $id) }}{{ end }}
    cluster.bootstrap.expect={{ $replicas }}
    {{- /* With cluster.join and cluster.bootstrap.expect=1, a node only joins and never bootstraps. */}}
    {{- if gt $replicas 1 }}
    cluster.join={{ $domain }}
    {{- end }}
    {{- if include "jocko.apply" $ }}
    apply.file=/etc/jocko/config/apply.yaml
    {{- end }}
    {{- if $.Values.schemaRegistry.enabled }}
    schema.registry.listener=:8081
    {{- end }}
    {{- include "jocko.properties" $ | trimSuffix "\n" | nindent 4 }}
{{- end }}

{{- $clients := .Values.networkPolicy.clients -}}
{{- $monitoring := .Values.networkPolicy.monitoring -}}
{{- $ownNamespace := list (dict "podSelector" dict) -}}
{{- if include "jocko.admitsOnlyNamespace" . }}{{ $clients = $ownNamespace }}{{ end -}}
{{- /* Metrics stay open to a Prometheus in another namespace, unless their port also has a console without a login. */ -}}
{{- $hasConsole := eq (dig "console.enable" "" (.Values.config | default dict) | toString) "true" -}}
{{- if and $hasConsole (not $monitoring) (not .Values.sasl.enabled) (not .Values.networkPolicy.allowUnauthenticated) -}}
  {{- $monitoring = $ownNamespace -}}
{{- end -}}
{{- if or .Values.networkPolicy.enabled $clients $monitoring -}}
# Outgoing traffic is not restricted, because the brokers need DNS and may need an identity provider.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "jocko.name" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "jocko.labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels: {{- include "jocko.selector" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    # The console and the CLI in a broker's pod are clients of the other brokers, so this includes port 9092.
    - ports: [{port: 9092}, {port: 9093}, {port: 7946}, {port: 7946, protocol: UDP}]
      from:
        - podSelector:
            matchLabels: {{- include "jocko.selector" . | nindent 14 }}
    - ports: [{port: 9092}{{ if .Values.schemaRegistry.enabled }}, {port: 8081}{{ end }}]
      {{- with $clients }}
      from: {{ toJson . }}
      {{- end }}
    - ports: [{port: 9680}]
      {{- with $monitoring }}
      from: {{ toJson . }}
      {{- end }}
    {{- if .Values.external.enabled }}
    # Services usually replace the client's address. external.loadBalancerSourceRanges restricts these clients.
    - ports: [{port: 9094}]
    {{- end }}
{{- end }}

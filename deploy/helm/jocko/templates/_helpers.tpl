{{/* The limit of 48 characters leaves space for the suffixes of Services and controller revisions. */}}
{{- define "jocko.name" -}}
{{- $name := contains "jocko" .Release.Name | ternary .Release.Name (printf "%s-jocko" .Release.Name) -}}
{{- .Values.fullnameOverride | default $name | trunc 48 | trimSuffix "-" -}}
{{- end -}}

{{- define "jocko.selector" -}}
app.kubernetes.io/name: jocko
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end -}}

{{- define "jocko.labels" -}}
{{ include "jocko.selector" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
{{- end -}}

{{/* The DNS name of the headless Service. Each pod has a name below it. */}}
{{- define "jocko.domain" -}}
{{ include "jocko.name" . }}-nodes.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end -}}

{{- define "jocko.protocol" -}}
{{ if .Values.sasl.enabled }}SASL_{{ end }}{{ if .Values.tls.enabled }}SSL{{ else }}PLAINTEXT{{ end }}
{{- end -}}

{{/* The scheme of the admin endpoint: http or https. */}}
{{- define "jocko.adminScheme" -}}
{{ eq (dig "admin.ssl.enable" false (.Values.config | default dict) | toString | lower) "true" | ternary "https" "http" }}
{{- end -}}

{{/* Not empty if the cluster has a first SCRAM user. */}}
{{- define "jocko.scram" -}}
{{ if and .Values.sasl.enabled (join "," .Values.sasl.mechanisms | contains "SCRAM") }}true{{ end }}
{{- end -}}

{{/* Not empty if clients do not log in, and the values name no clients, so that only the release's namespace is admitted. */}}
{{- define "jocko.admitsOnlyNamespace" -}}
{{- $hasLogin := or .Values.sasl.enabled (eq .Values.tls.clientAuth "required") -}}
{{- $hasOtherClients := or .Values.networkPolicy.clients .Values.networkPolicy.allowUnauthenticated .Values.external.enabled -}}
{{ if not (or $hasLogin $hasOtherClients) }}true{{ end }}
{{- end -}}

{{- define "jocko.clusterSecret" -}}
{{ .Values.clusterSecret.existingSecret | default (printf "%s-cluster" (include "jocko.name" .)) }}
{{- end -}}

{{- define "jocko.adminSecret" -}}
{{ .Values.sasl.admin.existingSecret | default (printf "%s-admin" (include "jocko.name" .)) }}
{{- end -}}

{{/* The host:port of a broker's external listener. The argument is a list of the root context and the broker's ID. */}}
{{- define "jocko.externalAddress" -}}
{{- $external := (first .).Values.external -}}
{{- $id := last . -}}
{{- $host := replace "{id}" (toString $id) $external.host -}}
{{- if $external.hosts }}{{ $host = index $external.hosts $id }}{{ end -}}
{{- if contains ":" $host }}{{ $host = printf "[%s]" $host }}{{ end -}}
{{ $host }}:{{ eq $external.type "NodePort" | ternary (add $external.firstNodePort $id) (int $external.port) }}
{{- end -}}

{{/* The lines of server.properties that all brokers share and that do not depend on the number of brokers. */}}
{{- define "jocko.properties" -}}
{{- $protocol := include "jocko.protocol" . -}}
{{- $own := dict
  "log.dirs" "/var/lib/jocko"
  "listeners" (ternary "INTERNAL://:9092,EXTERNAL://:9094" "INTERNAL://:9092" .Values.external.enabled)
  "listener.security.protocol.map" (printf "INTERNAL:%s,EXTERNAL:%s" $protocol $protocol)
  "inter.broker.listener.name" "INTERNAL"
  "cluster.listener" ":9093"
  "serf.listener" ":7946"
  "cluster.secret.file" "/etc/jocko/cluster/secret" -}}
{{- $superUsers := .Values.authorization.superUsers -}}
{{- if .Values.tls.enabled -}}
  {{- $_ := set $own "ssl.keystore.location" "/etc/jocko/tls/tls.crt" -}}
  {{- $_ = set $own "ssl.key.location" "/etc/jocko/tls/tls.key" -}}
  {{- if ne .Values.tls.clientAuth "none" -}}
    {{- $_ = set $own "ssl.truststore.location" "/etc/jocko/tls/ca.crt" -}}
    {{- /* SASL_SSL listeners ignore ssl.client.auth without their prefix. */ -}}
    {{- $_ = set $own "listener.name.internal.ssl.client.auth" .Values.tls.clientAuth -}}
    {{- if .Values.external.enabled -}}
      {{- $_ = set $own "listener.name.external.ssl.client.auth" .Values.tls.clientAuth -}}
    {{- end -}}
  {{- end -}}
{{- end -}}
{{- if .Values.sasl.enabled -}}
  {{- $_ := set $own "sasl.enabled.mechanisms" (join "," .Values.sasl.mechanisms) -}}
{{- end -}}
{{- if include "jocko.scram" . -}}
  {{- $_ := set $own "sasl.bootstrap.user" .Values.sasl.admin.username -}}
  {{- $_ = set $own "sasl.bootstrap.password.file" "/etc/jocko/admin/password" -}}
  {{- $superUsers = prepend $superUsers (printf "User:%s" .Values.sasl.admin.username) -}}
{{- end -}}
{{- if .Values.authorization.enabled -}}
  {{- $_ := set $own "authorizer.class.name" "org.apache.kafka.metadata.authorizer.StandardAuthorizer" -}}
  {{- $_ = set $own "super.users" (join ";" $superUsers) -}}
{{- end -}}
{{- with (.Values.backup).url }}{{ $_ := set $own "remote.storage.url" . }}{{ end -}}
{{- $reserved := concat (keys $own) (list "node.id" "broker.id" "advertised.listeners" "admin.listener"
  "log.dir" "cluster.advertised.host" "cluster.join" "cluster.bootstrap.expect" "cluster.secret") -}}
{{- if .Values.racks.enabled }}{{ $reserved = append $reserved "broker.rack" }}{{ end -}}
{{- if include "jocko.apply" . }}{{ $reserved = append $reserved "apply.file" }}{{ end -}}
{{- /* A default, which config may override. */ -}}
{{- $_ := set $own "audit.log.file" "/var/lib/jocko/audit.log" -}}
{{- range $key, $value := .Values.config -}}
  {{- if has $key $reserved }}{{ fail (printf "config: the chart sets %s; remove it" $key) }}{{ end -}}
  {{- $_ := set $own $key $value -}}
{{- end -}}
{{- range $key, $value := $own -}}
{{- /* toString would print large numbers with an exponent. */ -}}
{{- if not (kindIs "string" $value) }}{{ $value = toJson $value }}{{ end -}}
{{- if regexMatch "[^[:ascii:]]" $value -}}
  {{- fail (printf "%s is not ASCII, and properties files are Latin-1: set it in extraEnv instead" $key) -}}
{{- end -}}
{{ $key }}={{ $value | replace "\\" "\\\\" | replace "\n" "\\n" | replace "\r" "\\r" }}
{{ end -}}
{{- end -}}

{{/*
A Secret with one random value that upgrades keep. The argument is a dict: root, name, key, and setting, the name of
the value that selects an existing Secret instead.
*/}}
{{- define "jocko.generatedSecret" -}}
{{- $namespace := .root.Release.Namespace -}}
{{- /* With an API server, a list is returned even if it has no items. Without one, lookup returns nothing. */ -}}
{{- if not (lookup "apps/v1" "StatefulSet" $namespace "") -}}
  {{- fail (printf "set %s: without access to the cluster (helm template, Argo CD), each rendering would generate a different secret" .setting) -}}
{{- end -}}
{{- $value := randAlphaNum 43 | b64enc -}}
{{- with lookup "v1" "Secret" $namespace .name -}}
  {{- $value = dig "data" $.key "" . | required (printf "Secret %s has no key %q" $.name $.key) -}}
{{- end -}}
apiVersion: v1
kind: Secret
metadata:
  name: {{ .name }}
  namespace: {{ $namespace | quote }}
  labels: {{- include "jocko.labels" .root | nindent 4 }}
  annotations:
    # The volumes outlive the release, and so must their credentials.
    helm.sh/resource-policy: keep
data:
  {{ .key }}: {{ $value | quote }}
{{- end -}}

{{/* The file of declared resources, or nothing if there are none. */}}
{{- define "jocko.apply" -}}
{{- if .Values.apply | default dict | values | compact }}{{ toYaml .Values.apply }}{{ end -}}
{{- end -}}

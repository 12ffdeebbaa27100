{{- /* Checks that involve several values or the installed release. values.schema.json checks single values. */ -}}
{{- $replicas := int .Values.replicas -}}

{{- with .Values.tls -}}
  {{- if and .enabled (not .existingSecret) }}{{ fail "tls.enabled requires tls.existingSecret" }}{{ end -}}
  {{- if and (not .enabled) (or .existingSecret (ne .clientAuth "none")) -}}
    {{- fail "tls.existingSecret and tls.clientAuth require tls.enabled" -}}
  {{- end -}}
{{- end -}}

{{- if and .Values.sasl.admin.existingSecret (not (include "jocko.scram" .)) -}}
  {{- fail "sasl.admin.existingSecret requires sasl.enabled and a SCRAM mechanism" -}}
{{- end -}}

{{- with .Values.authorization -}}
  {{- if and .enabled (not .superUsers) (not (include "jocko.scram" $)) -}}
    {{- fail "authorization.enabled requires authorization.superUsers or SCRAM: no user could create ACLs" -}}
  {{- end -}}
  {{- if and .superUsers (not .enabled) }}{{ fail "authorization.superUsers requires authorization.enabled" }}{{ end -}}
{{- end -}}

{{- with .Values.apply -}}
  {{- if and .acls (not $.Values.authorization.enabled) }}{{ fail "apply.acls requires authorization.enabled" }}{{ end -}}
  {{- /* The administrator is created only in a cluster without users. */ -}}
  {{- if and .users (not (include "jocko.scram" $)) }}{{ fail "apply.users requires sasl.enabled and a SCRAM mechanism" }}{{ end -}}
{{- end -}}

{{- with .Values.external -}}
{{- if .enabled -}}
  {{- if not (or $.Values.sasl.enabled (eq $.Values.tls.clientAuth "required") .allowUnauthenticated) -}}
    {{- fail "external.enabled requires sasl.enabled, tls.clientAuth=required or external.allowUnauthenticated" -}}
  {{- end -}}
  {{- if eq (empty .host) (empty .hosts) }}{{ fail "set exactly one of external.host and external.hosts" }}{{ end -}}
  {{- if and .hosts (lt (len .hosts) $replicas) -}}
    {{- fail (printf "external.hosts has %d entries for %d brokers" (len .hosts) $replicas) -}}
  {{- end -}}
  {{- if and .loadBalancerSourceRanges (ne .type "LoadBalancer") -}}
    {{- fail "external.loadBalancerSourceRanges requires external.type=LoadBalancer" -}}
  {{- end -}}
  {{- $addresses := list -}}
  {{- range until $replicas }}{{ $addresses = append $addresses (include "jocko.externalAddress" (list $ .)) }}{{ end -}}
  {{- if ne (len (uniq $addresses)) $replicas -}}
    {{- fail "each broker needs its own external address: use {id} in external.host, or distinct external.hosts" -}}
  {{- end -}}
{{- end -}}
{{- end -}}

{{- /* The schema's error would repeat the URL, which may hold a secret. */ -}}
{{- with (.Values.backup).url -}}
  {{- if not (regexMatch "^(file:///.+|s3://[^@?&]+([?&](endpoint|region|addressing|checksum|sse|sse-kms-key-id)=[^@&]+)*)$" .) -}}
    {{- fail "backup.url must be file:///DIRECTORY, or s3://BUCKET/PREFIX with the optional parameters endpoint, region, addressing, checksum, sse and sse-kms-key-id; put credentials in backup.existingSecret" -}}
  {{- end -}}
{{- end -}}

{{- with .Values.networkPolicy -}}
  {{- if and (not .enabled) (or .clients .monitoring) -}}
    {{- fail "networkPolicy.clients and networkPolicy.monitoring require networkPolicy.enabled" -}}
  {{- end -}}
{{- end -}}

{{- with .Values.serviceAccount -}}
  {{- if and .existingName .annotations -}}
    {{- fail "serviceAccount.annotations cannot be used with serviceAccount.existingName: annotate that account instead" -}}
  {{- end -}}
{{- end -}}

{{- range $label := list "app.kubernetes.io/name" "app.kubernetes.io/instance" -}}
  {{- if hasKey ($.Values.podLabels | default dict) $label -}}
    {{- fail (printf "podLabels: the chart sets %s; remove it" $label) -}}
  {{- end -}}
{{- end -}}

{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace (include "jocko.name" .) -}}
  {{- $decommissioned := list -}}
  {{- range $.Values.decommissioned }}{{ $decommissioned = append $decommissioned (int .) }}{{ end -}}
  {{- range untilStep $replicas (int .spec.replicas) 1 -}}
    {{- if not (has . $decommissioned) -}}
      {{- fail (printf "replicas=%d would remove broker %d: run jocko broker decommission %d, then add it to decommissioned" $replicas . .) -}}
    {{- end -}}
  {{- end -}}
  {{- $secret := include "jocko.clusterSecret" $ -}}
  {{- if not (or $.Values.clusterSecret.existingSecret (lookup "v1" "Secret" $.Release.Namespace $secret)) -}}
    {{- fail (printf "Secret %s is missing, and a new one would disconnect the running brokers: restore it or set clusterSecret.existingSecret" $secret) -}}
  {{- end -}}
{{- end -}}

{{- if not .Values.clusterSecret.existingSecret }}
---
{{ include "jocko.generatedSecret" (dict "root" . "name" (include "jocko.clusterSecret" .) "key" "secret" "setting" "clusterSecret.existingSecret") }}
{{- end }}
{{- if and (include "jocko.scram" .) (not .Values.sasl.admin.existingSecret) }}
---
{{ include "jocko.generatedSecret" (dict "root" . "name" (include "jocko.adminSecret" .) "key" "password" "setting" "sasl.admin.existingSecret") }}
{{- end }}

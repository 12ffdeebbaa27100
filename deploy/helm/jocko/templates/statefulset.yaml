{{- $name := include "jocko.name" . -}}
{{- $scheme := include "jocko.adminScheme" . | upper -}}
{{- $zoneLabel := "topology.kubernetes.io/zone" -}}
{{- $zone := dict "fieldRef" (dict "fieldPath" (printf "metadata.labels['%s']" $zoneLabel)) -}}
{{- $spread := .Values.topologySpreadConstraints | default list -}}
{{- $spreadKeys := list -}}
{{- range $spread }}{{ $spreadKeys = append $spreadKeys .topologyKey }}{{ end -}}
{{- if and .Values.racks.enabled (not (has $zoneLabel $spreadKeys)) -}}
  {{- /* DoNotSchedule also excludes the nodes that have no zone. */ -}}
  {{- $spread = append $spread (dict "topologyKey" $zoneLabel "maxSkew" 1 "whenUnsatisfiable" "DoNotSchedule"
    "labelSelector" (dict "matchLabels" (include "jocko.selector" . | fromYaml))) -}}
{{- end -}}
{{- $image := printf "%s:%s" .Values.image.repository .Values.image.tag -}}
{{- $restartOn := list (include "jocko.properties" .) .Values.clusterDomain -}}
{{- with include "jocko.apply" . }}{{ $restartOn = append $restartOn . }}{{ end -}}
{{- if .Values.external.enabled -}}
  {{- $restartOn = append $restartOn (pick .Values.external "type" "host" "hosts" "port" "firstNodePort") -}}
{{- end -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "jocko.labels" . | nindent 4 }}
spec:
  serviceName: {{ $name }}-nodes
  replicas: {{ int .Values.replicas }}
  # Start all pods together, because none becomes ready until a quorum forms. Updates still replace one at a time.
  podManagementPolicy: Parallel
  selector:
    matchLabels: {{- include "jocko.selector" . | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "jocko.selector" . | nindent 8 }}
        {{- with .Values.podLabels }}{{ toYaml . | nindent 8 }}{{ end }}
      annotations:
        # A config change restarts the brokers. A change of replicas does not.
        checksum/config: {{ toJson $restartOn | sha256sum | quote }}
        {{- with .Values.podAnnotations }}{{ toYaml . | nindent 8 }}{{ end }}
    spec:
      # Service links would set JOCKO_* environment variables, which the broker reads as configs.
      enableServiceLinks: false
      serviceAccountName: {{ .Values.serviceAccount.existingName | default $name | quote }}
      automountServiceAccountToken: false
      terminationGracePeriodSeconds: {{ int .Values.terminationGracePeriodSeconds }}
      securityContext: {{ toJson .Values.podSecurityContext }}
      {{- range $key := list "affinity" "imagePullSecrets" "nodeSelector" "priorityClassName" "tolerations" }}
      {{- with get $.Values $key }}
      {{ $key }}: {{ toJson . }}
      {{- end }}
      {{- end }}
      {{- with $spread }}
      topologySpreadConstraints: {{ toJson . }}
      {{- end }}
      {{- if not .Values.affinity }}
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: {{- include "jocko.selector" . | nindent 20 }}
      {{- end }}
      {{- if .Values.racks.enabled }}
      # A missing label becomes an empty variable, with which the broker would silently run without a rack.
      initContainers:
        - name: check-zone
          image: {{ quote $image }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          command:
            - /bin/sh
            - -c
            - |
              [ -z "$ZONE" ] || exit 0
              echo "racks.enabled is set, but this pod has no label {{ $zoneLabel }}. Kubernetes 1.35 and later" \
                "copies it from the node. Upgrade Kubernetes, or set racks.enabled=false." >&2
              exit 1
          env:
            - {name: ZONE, valueFrom: {{ toJson $zone }}}
          terminationMessagePolicy: FallbackToLogsOnError
          resources: {{ toJson .Values.resources }}
          securityContext: {{ toJson .Values.securityContext }}
      {{- end }}
      containers:
        - name: jocko
          image: {{ quote $image }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          command: [/usr/bin/jocko]
          args: [server, /etc/jocko/config/$(POD_NAME).properties]
          env:
            - {name: POD_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            # The image sets this variable, which would override the properties file.
            - {name: JOCKO_ADMIN_LISTENER, value: ":9680"}
            {{- if .Values.racks.enabled }}
            - {name: JOCKO_BROKER_RACK, valueFrom: {{ toJson $zone }}}
            {{- end }}
            {{- with $secret := (.Values.backup).existingSecret }}
            {{- range list "AWS_ACCESS_KEY_ID" "AWS_SECRET_ACCESS_KEY" }}
            - {name: {{ . }}, valueFrom: {secretKeyRef: {name: {{ quote $secret }}, key: {{ . }}}}}
            {{- end }}
            {{- end }}
            {{- if (.Values.backup).caSecret }}
            - {name: AWS_CA_BUNDLE, value: /etc/jocko/backup-ca/ca.crt}
            {{- end }}
            {{- with .Values.extraEnv }}{{ toYaml . | nindent 12 }}{{ end }}
          ports:
            - {name: kafka, containerPort: 9092}
            {{- if .Values.external.enabled }}
            - {name: external, containerPort: 9094}
            {{- end }}
            {{- if .Values.schemaRegistry.enabled }}
            - {name: schemas, containerPort: 8081}
            {{- end }}
            - {name: admin, containerPort: 9680}
            - {name: cluster, containerPort: 9093}
            - {name: serf, containerPort: 7946}
            - {name: serf-udp, containerPort: 7946, protocol: UDP}
          # Live: the process responds, including during log recovery.
          livenessProbe:
            httpGet: {path: /healthz, port: admin, scheme: {{ $scheme }}}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          # Ready: the broker serves clients, and its replicas have rejoined the ISR where min.insync.replicas depends
          # on them. Rolling updates and the PodDisruptionBudget rely on this, so do not replace it with a TCP probe.
          readinessProbe:
            httpGet: {path: /readyz, port: admin, scheme: {{ $scheme }}}
            periodSeconds: 5
            timeoutSeconds: 3
          resources: {{ toJson .Values.resources }}
          securityContext: {{ toJson .Values.securityContext }}
          # Without subPath, so that the broker sees rotated secrets and certificates.
          volumeMounts:
            - {name: data, mountPath: /var/lib/jocko}
            - {name: config, mountPath: /etc/jocko/config, readOnly: true}
            - {name: cluster-secret, mountPath: /etc/jocko/cluster, readOnly: true}
            {{- if .Values.tls.enabled }}
            - {name: tls, mountPath: /etc/jocko/tls, readOnly: true}
            {{- end }}
            {{- if include "jocko.scram" . }}
            - {name: admin-password, mountPath: /etc/jocko/admin, readOnly: true}
            {{- end }}
            {{- if (.Values.backup).caSecret }}
            - {name: backup-ca, mountPath: /etc/jocko/backup-ca, readOnly: true}
            {{- end }}
            {{- with .Values.extraVolumeMounts }}{{ toYaml . | nindent 12 }}{{ end }}
      # Mode 288 is 0440: the broker reads Secrets through fsGroup.
      volumes:
        - {name: config, configMap: {name: {{ $name }}}}
        - {name: cluster-secret, secret: {secretName: {{ include "jocko.clusterSecret" . | quote }}, defaultMode: 288}}
        {{- if .Values.tls.enabled }}
        - {name: tls, secret: {secretName: {{ .Values.tls.existingSecret | quote }}, defaultMode: 288}}
        {{- end }}
        {{- if include "jocko.scram" . }}
        - {name: admin-password, secret: {secretName: {{ include "jocko.adminSecret" . | quote }}, defaultMode: 288}}
        {{- end }}
        {{- with (.Values.backup).caSecret }}
        # The Secret may also have the S3 server's private key, which the brokers must not get.
        - {name: backup-ca, secret: {secretName: {{ quote . }}, items: [{key: ca.crt, path: ca.crt}], defaultMode: 288}}
        {{- end }}
        {{- with .Values.extraVolumes }}{{ toYaml . | nindent 8 }}{{ end }}
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.persistence.storageClass }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests: {storage: {{ .Values.persistence.size }}}

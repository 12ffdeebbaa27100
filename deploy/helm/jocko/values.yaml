# See docs/reference/helm-chart.md.

# Number of brokers. A broker's node.id is the ordinal of its pod. Change this with Helm, not with kubectl scale.
replicas: 3
# IDs of the brokers that jocko broker decommission has emptied. Lowering replicas fails unless this lists every
# broker that it would remove.
decommissioned: []

image:
  # A published chart names its own image. With a checkout, build one as deploy/README.md describes.
  repository: localhost/jocko
  tag: dev
  pullPolicy: IfNotPresent
imagePullSecrets: []

# Name of the StatefulSet and prefix of the other objects. Defaults to the release name, followed by "-jocko" unless
# it contains "jocko".
fullnameOverride: ""
clusterDomain: cluster.local

clusterSecret:
  # Secret whose key "secret" authenticates and encrypts inter-node traffic. If empty, the chart generates one and
  # keeps it across upgrades. Required with helm template and Argo CD.
  existingSecret: ""

# TLS on the client listeners.
tls:
  # Off unless it is true. Once it has been true, an upgrade must set it to true or false.
  enabled:
  # Secret with the keys tls.crt and tls.key, and ca.crt if clientAuth is not none. Renewal needs no restart.
  existingSecret: ""
  # Whether clients must present a certificate: none, requested or required.
  clientAuth: none

# SASL authentication on the client listeners.
sasl:
  # Off unless it is true. Once it has been true, an upgrade must set it to true or false.
  enabled:
  # PLAIN and OAUTHBEARER also need settings in config or extraEnv.
  mechanisms: [SCRAM-SHA-256, SCRAM-SHA-512]
  # The first SCRAM user, which is created if the cluster has none.
  admin:
    username: admin
    # Secret with the key "password". If empty, the chart generates one. Required with helm template and Argo CD.
    existingSecret: ""

# Authorization with ACLs.
authorization:
  enabled: false
  # Principals that ACLs do not restrict, such as User:ops. The first SCRAM user is added.
  superUsers: []

# A schema registry on port 8081 of the Service. It has the same TLS and SASL settings as the internal listener.
schemaRegistry:
  enabled: false

# The online backup, which is a preview.
backup:
  # The brokers' remote.storage.url, such as s3://backups/prod?region=eu-west-1. If empty, the backup is off.
  url: ""
  # Secret with the keys AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY. To use a role instead, set serviceAccount.annotations.
  existingSecret: ""
  # Secret whose key ca.crt has the private CA of the S3 server's certificate, in PEM format.
  caSecret: ""

# A second listener for clients outside Kubernetes, with one Service per broker. It has the same TLS and SASL
# settings as the internal listener. In host and annotations, {id} is replaced with the broker's ID.
external:
  enabled: false
  # LoadBalancer or NodePort.
  type: LoadBalancer
  # Name or address at which clients reach a broker, such as kafka-{id}.example.com.
  host: ""
  # Instead of host: one name or address per broker, in order of ID.
  hosts: []
  # LoadBalancer: the port of each load balancer.
  port: 9094
  # NodePort: the port of broker 0. Broker N uses firstNodePort + N. Kubernetes assigns the ports up to 30085 to other
  # Services only when it has no others left.
  firstNodePort: 30010
  annotations: {}
  loadBalancerSourceRanges: []
  # Allow external access without SASL or required client certificates.
  allowUnauthenticated: false

# Spread the brokers over zones, and each partition's replicas too. A broker's rack is its pod's label
# topology.kubernetes.io/zone, which Kubernetes 1.35 and later copies from the node.
racks:
  enabled: false

# Accept inter-node traffic only from the brokers. Each list holds NetworkPolicy peers, such as
# {namespaceSelector: {matchLabels: {team: orders}}}. An empty list allows every source that must log in.
networkPolicy:
  enabled: false
  # Even if enabled is false, a port on which clients do not log in admits only the release's namespace, unless a list
  # below names its sources. This lifts that restriction.
  allowUnauthenticated: false
  # Sources of the ports 9092 and 8081.
  clients: []
  # Sources of port 9680: metrics, health checks and the web console.
  monitoring: []

# Scraping by the Prometheus Operator, whose CRDs must be installed.
serviceMonitor:
  enabled: false
  # The labels by which your Prometheus selects ServiceMonitors, such as "release: prometheus".
  labels: {}
  # Further fields of the endpoint, such as interval, basicAuth and tlsConfig.
  endpoint: {}

# The brokers do not call the Kubernetes API, so the account has no permissions and its token is not mounted.
serviceAccount:
  # Name of an account to use. If empty, the chart creates one.
  existingName: ""
  annotations: {}

# Broker configs, such as "log.retention.hours: 72". They are stored in a ConfigMap, so pass passwords in extraEnv.
# A full volume rejects writes. With "log.retention.disk.usage.percent: 85", new records displace the oldest ones instead.
config: {}
# Topics, users, ACLs and quotas, in the format of "jocko apply". A broker applies what has changed before it is ready, so a change
# restarts the brokers one at a time. Nothing is deleted. A password such as ${env:ALICE_PASSWORD} needs extraEnv.
apply:
  topics: []
  users: []
  acls: []
  quotas: []
# Additional environment variables. JOCKO_* and KAFKA_* variables override broker configs.
extraEnv: []
extraVolumes: []
extraVolumeMounts: []

# Kubernetes does not allow changing these after installation.
persistence:
  size: 50Gi
  # If empty, the default storage class. Choose a class that formats its volumes with XFS, through the parameter
  # csi.storage.k8s.io/fstype: xfs. Most classes use ext4, whose journal can stall writes for seconds on a slow disk.
  storageClass: ""

# The broker sizes its buffers and Go's memory limit from limits.memory.
resources:
  requests: {cpu: "1", memory: 2Gi}
  limits: {memory: 2Gi}

podDisruptionBudget:
  enabled: true
  maxUnavailable: 1

# A clean shutdown flushes all logs. Killing the broker is safe, but the next startup runs log recovery.
terminationGracePeriodSeconds: 300

podAnnotations:
  prometheus.io/scrape: "true"
  prometheus.io/port: "9680"
podLabels: {}
# The image runs as any user. fsGroup gives it access to the volume and the Secrets.
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}

# If empty, brokers prefer separate hosts.
affinity: {}
nodeSelector: {}
tolerations: []
topologySpreadConstraints: []
priorityClassName: ""

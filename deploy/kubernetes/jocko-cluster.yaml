# A three-broker cluster as a StatefulSet with one volume per broker. Clients inside Kubernetes bootstrap from
# jocko.default.svc:9092; replace "default" if you use another namespace. Create the cluster secret first:
#
#   kubectl create secret generic jocko-cluster --from-literal=secret="$(head -c 32 /dev/urandom | base64)"
#   kubectl apply -f deploy/kubernetes/jocko-cluster.yaml
#
# To add brokers, increase replicas. Leave JOCKO_CLUSTER_BOOTSTRAP_EXPECT unchanged; it applies only to the first startup.
apiVersion: v1
kind: Service
metadata:
  name: jocko
  labels: {app: jocko}
spec:
  # Without a controller no broker is ready, but they all keep serving. A starting broker refuses connections.
  publishNotReadyAddresses: true
  selector: {app: jocko}
  ports:
    - {name: kafka, port: 9092}
---
apiVersion: v1
kind: Service
metadata:
  name: jocko-nodes
  labels: {app: jocko}
spec:
  clusterIP: None
  # Brokers must discover each other before any is ready, and metrics must be available while a broker is not ready.
  publishNotReadyAddresses: true
  selector: {app: jocko}
  ports:
    - {name: admin, port: 8080}
    - {name: cluster, port: 9093}
    - {name: serf, port: 7946}
    - {name: serf-udp, port: 7946, protocol: UDP}
---
# Voluntary disruptions, such as node drains, evict at most one broker at a time.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: jocko
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app: jocko}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: jocko
  labels: {app: jocko}
spec:
  serviceName: jocko-nodes
  replicas: 3
  # Start all pods together, because none becomes ready until a quorum forms.
  podManagementPolicy: Parallel
  selector:
    matchLabels: {app: jocko}
  template:
    metadata:
      labels: {app: jocko}
      annotations:
        prometheus.io/scrape: "true"
        prometheus.io/port: "8080"
    spec:
      # Service links would set JOCKO_* environment variables, which the broker reads as configs.
      enableServiceLinks: false
      # A clean shutdown flushes all logs. Killing the broker is safe, but the next startup runs log recovery.
      terminationGracePeriodSeconds: 300
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      # Spread brokers across hosts, so that a host failure affects only one.
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: {app: jocko}
      containers:
        - name: jocko
          # No image is published: build this one as deploy/README.md describes.
          image: localhost/jocko:dev
          imagePullPolicy: IfNotPresent
          args: [server]
          env:
            - {name: JOCKO_LOG_DIRS, value: /var/lib/jocko}
            - {name: JOCKO_LISTENERS, value: "PLAINTEXT://:9092"}
            # The pod's ordinal (Kubernetes 1.28 or later), so a pod with a new volume rebuilds its replicas.
            - name: JOCKO_NODE_ID
              valueFrom: {fieldRef: {fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']"}}
            - {name: POD, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: JOCKO_ADVERTISED_LISTENERS, value: "PLAINTEXT://$(POD).jocko-nodes.default.svc:9092"}
            - {name: JOCKO_CLUSTER_ADVERTISED_HOST, value: "$(POD).jocko-nodes.default.svc"}
            - {name: JOCKO_CLUSTER_JOIN, value: jocko-nodes.default.svc}
            - {name: JOCKO_CLUSTER_BOOTSTRAP_EXPECT, value: "3"}
            - {name: JOCKO_CLUSTER_SECRET, valueFrom: {secretKeyRef: {name: jocko-cluster, key: secret}}}
            - {name: JOCKO_ADMIN_LISTENER, value: ":8080"}
            - {name: GOMEMLIMIT, value: 1500MiB}
          ports:
            - {name: kafka, containerPort: 9092}
            - {name: admin, containerPort: 8080}
            - {name: cluster, containerPort: 9093}
            - {name: serf, containerPort: 7946}
            - {name: serf-udp, containerPort: 7946, protocol: UDP}
          # Live: the process responds, including during log recovery.
          livenessProbe:
            httpGet: {path: /healthz, port: admin}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          # Ready: the broker serves clients, and its replicas have rejoined the ISR where min.insync.replicas depends on them.
          # Rolling updates and the PodDisruptionBudget rely on this, so do not replace it with a TCP probe.
          readinessProbe:
            httpGet: {path: /readyz, port: admin}
            periodSeconds: 5
            timeoutSeconds: 3
          resources:
            requests: {cpu: "1", memory: 2Gi}
            limits: {memory: 2Gi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /var/lib/jocko}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 50Gi}

# One broker as a StatefulSet with a disk of its own. Several replicas of it are no cluster, so replicas stays 1:
# jocko-cluster.yaml is for three. Clients inside the cluster reach it at jocko.default.svc:9092; change the namespace where it differs.
#
#   kubectl apply -f deploy/kubernetes/jocko.yaml
apiVersion: v1
kind: Service
metadata:
  name: jocko
  labels: {app: jocko}
spec:
  selector: {app: jocko}
  ports:
    - {name: kafka, port: 9092}
---
apiVersion: v1
kind: Service
metadata:
  name: jocko-admin
  labels: {app: jocko}
spec:
  clusterIP: None
  # Metrics are of most interest while the broker isn't ready.
  publishNotReadyAddresses: true
  selector: {app: jocko}
  ports:
    - {name: admin, port: 8080}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: jocko
  labels: {app: jocko}
spec:
  serviceName: jocko-admin
  replicas: 1
  selector:
    matchLabels: {app: jocko}
  template:
    metadata:
      labels: {app: jocko}
      annotations:
        prometheus.io/scrape: "true"
        prometheus.io/port: "8080"
    spec:
      # The variables that Kubernetes makes of a Service named jocko begin with JOCKO_, as those of configs do.
      enableServiceLinks: false
      # An orderly stop flushes all logs. One that is cut short is as safe, and makes the next start check them.
      terminationGracePeriodSeconds: 300
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: jocko
          # No image is published: build this one as deploy/README.md describes.
          image: localhost/jocko:dev
          imagePullPolicy: IfNotPresent
          args: [server]
          env:
            - {name: JOCKO_LOG_DIRS, value: /var/lib/jocko}
            - {name: JOCKO_LISTENERS, value: "PLAINTEXT://:9092"}
            - {name: JOCKO_ADVERTISED_LISTENERS, value: "PLAINTEXT://jocko.default.svc:9092"}
            - {name: JOCKO_ADMIN_LISTENER, value: ":8080"}
            - {name: GOMEMLIMIT, value: 1500MiB}
          ports:
            - {name: kafka, containerPort: 9092}
            - {name: admin, containerPort: 8080}
          # Alive: the process answers, also while it recovers its logs. A broker that isn't is started again.
          livenessProbe:
            httpGet: {path: /healthz, port: admin}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          # Ready: it serves clients. It isn't while it starts and stops, and when every log directory has failed.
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

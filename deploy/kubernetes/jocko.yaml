# A standalone broker as a StatefulSet with one volume. Keep replicas at 1, because more pods would not form a cluster;
# use jocko-cluster.yaml for that. Clients inside Kubernetes connect to jocko.default.svc:9092; replace "default" if
# you use another namespace.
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
  # Keep metrics available while the broker is not ready.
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
          # Live: the process responds, including during log recovery.
          livenessProbe:
            httpGet: {path: /healthz, port: admin}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          # Ready: the broker serves clients. The probe fails during startup and shutdown, and if all log directories are offline.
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

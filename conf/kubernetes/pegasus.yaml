# Generated from chart/ by render.sh; do not edit. See conf/docs/operate/kubernetes.md.
---
# Source: pegasus/templates/meta.yaml
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: pegasus-meta
  labels:
    app.kubernetes.io/name: pegasus
    app.kubernetes.io/instance: pegasus
    app.kubernetes.io/component: meta
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: pegasus
      app.kubernetes.io/instance: pegasus
      app.kubernetes.io/component: meta
---
# Source: pegasus/templates/replica.yaml
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: pegasus-replica
  labels:
    app.kubernetes.io/name: pegasus
    app.kubernetes.io/instance: pegasus
    app.kubernetes.io/component: replica
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: pegasus
      app.kubernetes.io/instance: pegasus
      app.kubernetes.io/component: replica
---
# Source: pegasus/templates/meta.yaml
apiVersion: v1
kind: ConfigMap
metadata:
  name: pegasus-meta
  labels:
    app.kubernetes.io/name: pegasus
    app.kubernetes.io/instance: pegasus
    app.kubernetes.io/component: meta
data:
  meta.toml: |
    cluster_name = "pegasus"

    [node]
    listen = "0.0.0.0:34601"
    advertise = "${POD_NAME}.pegasus-meta.${POD_NAMESPACE}.svc.cluster.local:34601"
    raft_listen = "0.0.0.0:34611"
    data_dir = "/var/lib/pegasus/data"

    [[peers]]
    address = "pegasus-meta-0.pegasus-meta.${POD_NAMESPACE}.svc.cluster.local:34601"
    raft = "pegasus-meta-0.pegasus-meta.${POD_NAMESPACE}.svc.cluster.local:34611"

    [[peers]]
    address = "pegasus-meta-1.pegasus-meta.${POD_NAMESPACE}.svc.cluster.local:34601"
    raft = "pegasus-meta-1.pegasus-meta.${POD_NAMESPACE}.svc.cluster.local:34611"

    [[peers]]
    address = "pegasus-meta-2.pegasus-meta.${POD_NAMESPACE}.svc.cluster.local:34601"
    raft = "pegasus-meta-2.pegasus-meta.${POD_NAMESPACE}.svc.cluster.local:34611"
---
# Source: pegasus/templates/replica.yaml
apiVersion: v1
kind: ConfigMap
metadata:
  name: pegasus-replica
  labels:
    app.kubernetes.io/name: pegasus
    app.kubernetes.io/instance: pegasus
    app.kubernetes.io/component: replica
data:
  replica.toml: |
    cluster_name = "pegasus"
    metas = [
      "pegasus-meta-0.pegasus-meta.${POD_NAMESPACE}.svc.cluster.local:34601",
      "pegasus-meta-1.pegasus-meta.${POD_NAMESPACE}.svc.cluster.local:34601",
      "pegasus-meta-2.pegasus-meta.${POD_NAMESPACE}.svc.cluster.local:34601",
    ]

    [node]
    listen = "0.0.0.0:34801"
    advertise = "${POD_NAME}.pegasus-replica.${POD_NAMESPACE}.svc.cluster.local:34801"
    data_dirs = [
      "/var/lib/pegasus/disk1/data",
    ]
    shard_port_base = 24810

    [replication]
    transfer_listen = "0.0.0.0:24801"
---
# Source: pegasus/templates/meta.yaml
apiVersion: v1
kind: Service
metadata:
  name: pegasus-meta
  labels:
    app.kubernetes.io/name: pegasus
    app.kubernetes.io/instance: pegasus
    app.kubernetes.io/component: meta
spec:
  clusterIP: None
  # The servers need each other's names before they can be ready, and until they have stopped.
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: pegasus
    app.kubernetes.io/instance: pegasus
    app.kubernetes.io/component: meta
  ports:
    - {name: client, port: 34601}
    - {name: raft, port: 34611}
---
# Source: pegasus/templates/replica.yaml
apiVersion: v1
kind: Service
metadata:
  name: pegasus-replica
  labels:
    app.kubernetes.io/name: pegasus
    app.kubernetes.io/instance: pegasus
    app.kubernetes.io/component: replica
spec:
  clusterIP: None
  # The servers need each other's names before they can be ready, and until they have stopped.
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: pegasus
    app.kubernetes.io/instance: pegasus
    app.kubernetes.io/component: replica
  ports:
    - {name: client, port: 34801}
---
# Source: pegasus/templates/meta.yaml
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: pegasus-meta
  labels:
    app.kubernetes.io/name: pegasus
    app.kubernetes.io/instance: pegasus
    app.kubernetes.io/component: meta
spec:
  serviceName: pegasus-meta
  replicas: 3
  # A group that was lost as a whole starts as a whole. Updates still go from pod to pod.
  podManagementPolicy: Parallel
  # Time for nodes and clients to find a server that is back. Some versions of Kubernetes do not wait
  # for it here, but all wait until the server is ready.
  minReadySeconds: 10
  selector:
    matchLabels:
      app.kubernetes.io/name: pegasus
      app.kubernetes.io/instance: pegasus
      app.kubernetes.io/component: meta
  template:
    metadata:
      labels:
        app.kubernetes.io/component: meta
        app.kubernetes.io/instance: pegasus
        app.kubernetes.io/name: pegasus
      annotations:
        # A new configuration restarts the servers, one after the other.
        pegasus/configuration: "de1a2368b2993933"
        prometheus.io/path: /metrics
        prometheus.io/port: "34601"
        prometheus.io/scrape: "true"
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels:
                  app.kubernetes.io/name: pegasus
                  app.kubernetes.io/instance: pegasus
                  app.kubernetes.io/component: meta
      # On SIGTERM a leader hands over to another server before it ends.
      terminationGracePeriodSeconds: 60
      containers:
        - name: meta
          command: [pegasus-meta, --config, /etc/pegasus/meta.toml]
          image: "pegasus:latest"
          imagePullPolicy: IfNotPresent
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          env:
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: POD_NAMESPACE
              valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
            # For pegasus-shell. Kubernetes fills in $(NAME).
            - name: PEGASUS_METAS
              value: "pegasus-meta-0.pegasus-meta.$(POD_NAMESPACE).svc.cluster.local:34601,pegasus-meta-1.pegasus-meta.$(POD_NAMESPACE).svc.cluster.local:34601,pegasus-meta-2.pegasus-meta.$(POD_NAMESPACE).svc.cluster.local:34601"
          startupProbe:
            httpGet: {path: /version, port: client}
            periodSeconds: 5
            timeoutSeconds: 5
            # An hour, for a long log to be replayed.
            failureThreshold: 720
          readinessProbe:
            httpGet: {path: /ready, port: client}
            periodSeconds: 5
            timeoutSeconds: 5
          # Not /ready: a restart does not cure isolation.
          livenessProbe:
            httpGet: {path: /version, port: client}
            periodSeconds: 20
            timeoutSeconds: 10
            failureThreshold: 6
            # A server that does not answer has no partitions to hand over.
            terminationGracePeriodSeconds: 60
          resources:
            limits:
              memory: 512Mi
            requests:
              cpu: 250m
              memory: 512Mi
          ports:
            - {name: client, containerPort: 34601}
            - {name: raft, containerPort: 34611}
          volumeMounts:
            - {name: configuration, mountPath: /etc/pegasus, readOnly: true}
            - {name: tmp, mountPath: /tmp}
            - {name: data, mountPath: /var/lib/pegasus}
      volumes:
        - name: configuration
          configMap: {name: pegasus-meta}
        - name: tmp
          emptyDir: {}
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests:
            storage: 10Gi

---
# Source: pegasus/templates/replica.yaml
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: pegasus-replica
  labels:
    app.kubernetes.io/name: pegasus
    app.kubernetes.io/instance: pegasus
    app.kubernetes.io/component: replica
spec:
  serviceName: pegasus-replica
  replicas: 3
  # Partitions need several servers. Updates still go from pod to pod.
  podManagementPolicy: Parallel
  # Time for a server to return to service before the next one is restarted.
  minReadySeconds: 10
  selector:
    matchLabels:
      app.kubernetes.io/name: pegasus
      app.kubernetes.io/instance: pegasus
      app.kubernetes.io/component: replica
  template:
    metadata:
      labels:
        app.kubernetes.io/component: replica
        app.kubernetes.io/instance: pegasus
        app.kubernetes.io/name: pegasus
      annotations:
        # A new configuration restarts the servers, one after the other.
        pegasus/configuration: "40c9731b327b1dac"
        prometheus.io/path: /metrics
        prometheus.io/port: "34801"
        prometheus.io/scrape: "true"
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels:
                  app.kubernetes.io/name: pegasus
                  app.kubernetes.io/instance: pegasus
                  app.kubernetes.io/component: replica
      terminationGracePeriodSeconds: 600
      containers:
        - name: replica
          command: [pegasus-replica, --config, /etc/pegasus/replica.toml]
          image: "pegasus:latest"
          imagePullPolicy: IfNotPresent
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          env:
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: POD_NAMESPACE
              valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
            # For pegasus-shell. Kubernetes fills in $(NAME).
            - name: PEGASUS_METAS
              value: "pegasus-meta-0.pegasus-meta.$(POD_NAMESPACE).svc.cluster.local:34601,pegasus-meta-1.pegasus-meta.$(POD_NAMESPACE).svc.cluster.local:34601,pegasus-meta-2.pegasus-meta.$(POD_NAMESPACE).svc.cluster.local:34601"
            # The server sizes itself by the CPU request, rounded up, instead of the CPUs of the host.
            - name: GOMAXPROCS
              valueFrom: {resourceFieldRef: {resource: requests.cpu, divisor: "1"}}
          startupProbe:
            httpGet: {path: /version, port: client}
            periodSeconds: 5
            timeoutSeconds: 5
            # An hour, for a long log to be replayed.
            failureThreshold: 720
          readinessProbe:
            httpGet: {path: /ready, port: client}
            periodSeconds: 1
            timeoutSeconds: 5
          # Not /ready: a restart does not cure isolation.
          livenessProbe:
            httpGet: {path: /version, port: client}
            periodSeconds: 20
            timeoutSeconds: 10
            failureThreshold: 6
            # A server that does not answer has no partitions to hand over.
            terminationGracePeriodSeconds: 60
          resources:
            limits:
              memory: 8Gi
            requests:
              cpu: "2"
              memory: 8Gi
          # Other servers take the partitions over before this one stops, so that clients notice
          # nothing. It waits while too few others are up to date, unless they all stop. After the
          # restart the server returns to service by itself.
          lifecycle:
            preStop:
              exec:
                command:
                  - sh
                  - -c
                  - exec timeout 540 pegasus-shell drain --stopping --yes "${POD_NAME}.pegasus-replica.${POD_NAMESPACE}.svc.cluster.local:34801"
          ports:
            - {name: client, containerPort: 34801}
            - {name: copies, containerPort: 24801}
          volumeMounts:
            - {name: configuration, mountPath: /etc/pegasus, readOnly: true}
            - {name: tmp, mountPath: /tmp}
            - {name: disk1, mountPath: /var/lib/pegasus/disk1}
      volumes:
        - name: configuration
          configMap: {name: pegasus-replica}
        - name: tmp
          emptyDir: {}
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: disk1
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests:
            storage: 100Gi

# All settings with their defaults. See conf/docs/operate/kubernetes.md.

image:
  repository: pegasus
  # "" means the appVersion of the chart.
  tag: ""
  pullPolicy: IfNotPresent
  # Names of secrets for a registry that wants a login.
  pullSecrets: []

# Name of the cluster; servers with another name are rejected.
clusterName: pegasus

# Domain of the Kubernetes cluster, as in /etc/resolv.conf of any pod.
clusterDomain: cluster.local

# "required" never puts two meta servers, or two replica servers, on one host, where both would be
# lost at once. "preferred" does when there are too few hosts, for a cluster to try things out.
antiAffinity: required

# Values of the node label topology.kubernetes.io/zone to spread the servers over. Only a new cluster
# can have them. replica.count must be a multiple of their number.
zones: []

# The port 6379 for Redis clients, behind the Service RELEASE-redis.
redis:
  enabled: false
  # The tables that are the databases 0, 1 and so on. Create them with the shell. A later database needs
  # no change here: pegasus-shell create db1 -e redis.layout=spread,redis.numbered=true
  tables: [db0]
  serviceType: ClusterIP
  # For that Service, such as the annotation that makes a load balancer internal.
  serviceAnnotations: {}
  # Further lines for the section [redis] of the configuration file, such as flush = "yes" for FLUSHDB.
  config: ""

nodeSelector: {}
tolerations: []
priorityClassName: ""
podAnnotations: {}
podLabels: {}

# The servers do not use the Kubernetes API. An account can give them a cloud role for backups.
serviceAccount:
  create: false
  # "" means the name of the release if create is true, and otherwise the namespace's default account.
  name: ""
  annotations: {}

# Additions to all pods in the format of Kubernetes, such as key files or a shared volume for backups.
extraEnv: []
extraEnvFrom: []
extraVolumes: []
extraVolumeMounts: []

# Backup storage providers, for both kinds of server.
backup:
  # The sections [backup.provider.NAME] of the configuration files, see conf/docs/operate/storage-providers.md.
  config: ""
  # Name of a secret with environment variables for the servers, such as AWS_ACCESS_KEY_ID and
  # AWS_SECRET_ACCESS_KEY for a provider with credentials = "environment".
  secret: ""

# Encrypted connections, see conf/docs/operate/tls.md.
tls:
  # "off", "allowed" or "required". Go from one to the next, and wait until all pods are restarted.
  mode: "off"
  # Name of a secret with tls.crt, tls.key and ca.crt, as cert-manager makes it.
  secret: ""
  # Name in its certificate. Pods share the certificate, and their addresses change.
  serverName: pegasus

# Authentication, see conf/docs/operate/authentication.md. It requires tls, because pods identify each other by their certificate.
login:
  # "off", "allowed" or "required". Go from one to the next, and wait until all pods are restarted.
  mode: "off"
  # Users who may do everything. The shell in a pod may, too.
  administrators: [admin]

# Kubernetes refuses to change disk, disks and storageClass of an existing cluster.

meta:
  # 1, 3 or 5. It cannot change later.
  count: 3
  disk: 10Gi
  # "" means the default class of the Kubernetes cluster.
  storageClass: ""
  resources:
    requests: {cpu: 250m, memory: 512Mi}
    limits: {memory: 512Mi}
  # Lines for the section [node] of the configuration file.
  node: ""
  # Further sections, as in conf/pegasus-meta.toml.
  config: ""

replica:
  count: 3
  # Each server has this many volumes of this size.
  disks: 1
  disk: 100Gi
  storageClass: ""
  # The number of event loops follows from the CPU request, the sizes of the caches from the memory
  # limit. A CPU limit takes the place of the request, and makes latency unsteady: the kernel stops
  # the whole server whenever it has used up its quota.
  resources:
    requests: {cpu: "2", memory: 8Gi}
    limits: {memory: 8Gi}
  # How long a server may take to drain and stop.
  terminationGracePeriodSeconds: 600
  node: ""
  # Further sections, as in conf/pegasus-replica.toml.
  config: ""
